// Tests server reflection with grpcurl. Its description of each symbol must be the same through
// reflection as from the .proto file. It then calls methods of every kind using only the reflected
// schema.
//
//     node test/interop/reflection.mjs
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import {
  Channel,
  ChannelzService,
  GrpcServer,
  HealthService,
  loadProto,
  ReflectionService,
} from "portal-kv/grpc";
import { binary } from "./binaries.mjs";
import { runProgram } from "./programs/harness.mjs";
import { Suite } from "./support/suite.mjs";

const here = fileURLToPath(new URL(".", import.meta.url));
const protoFolder = join(here, "reflected");
const suite = new Suite("reflection");
const services = [
  "editions.Notes",
  "grpc.channelz.v1.Channelz",
  "grpc.health.v1.Health",
  "grpc.reflection.v1.ServerReflection",
  "grpc.reflection.v1alpha.ServerReflection",
  "library.Books",
  "shop.v1.Orders",
];
/** The symbols to describe, by the file that defines them. */
const symbols = {
  "shop.proto": [
    "shop.v1.Orders",
    "shop.v1.Orders.Trade",
    "shop.v1.Order",
    "shop.v1.Order.Line",
    "shop.v1.Order.Line.Kind",
    "shop.v1.State",
    "shop.v1.Money",
    "google.protobuf.Timestamp",
  ],
  "library.proto": [
    "library.Books",
    "library.Book",
    "library.Book.Kind",
    "library.Book.Cover",
    "library.shelf",
    "library.Book.sequel",
    "google.protobuf.Struct",
  ],
  "editions.proto": ["editions.Notes", "editions.Mood"],
};

const load = async (file, name) => (await loadProto(join(protoFolder, file))).service(name);
const loaded = [
  await load("shop.proto", "Orders"),
  await load("library.proto", "Books"),
  await load("editions.proto", "Notes"),
];
const handlers = {
  get: (order) => order,
  async *watch(order) {
    for (const rank of [1, 2]) yield { ...order, rank };
  },
  async put(orders) {
    let serial = 0n;
    for await (const order of orders) serial += order.serial;
    return { serial };
  },
  async *trade(orders) {
    yield* orders;
  },
};

/**
 * The suite runs twice: with descriptors from the loaded .proto files, and with a descriptor set
 * built by buf, as generated code without descriptors would need.
 */
const buf = join(here, "../../node_modules/.bin/buf");
const image = join(tmpdir(), `portal-shop-${process.pid}.binpb`);
execFileSync(buf, ["build", protoFolder, "-o", image], { stdio: "inherit" });
const withoutFiles = loaded.map(({ files, ...service }) => service);
for (const [name, [orders, books, notes], options] of [
  ["loaded", loaded, {}],
  ["given", withoutFiles, { descriptors: readFileSync(image) }],
]) {
  const server = new GrpcServer();
  server.addService(orders, handlers);
  for (const service of [books, notes]) server.addService(service, { get: (request) => request });
  const channelz = new ChannelzService();
  for (const one of [new HealthService(), new ReflectionService(options), channelz]) {
    one.register(server);
  }
  const { address } = await server.listen({ port: 0 });
  const channel = new Channel(address);
  channelz.addChannel(channel);
  await channel.rawUnary("/shop.v1.Orders/Get", Buffer.alloc(0));
  await testServer(name, address);
  await channel.close();
  await server.shutdown(0);
}
suite.finish();

async function grpcurl(...args) {
  const { code, output } = await runProgram(binary("grpcurl"), ["-plaintext", ...args]);
  assert.equal(code, 0, output);
  return output;
}

async function testServer(name, address) {
  const test = (what, body) => suite.test(`${name}: ${what}`, body);
  const call = async (method, ...messages) => {
    const data = messages.map((message) => JSON.stringify(message)).join("\n");
    const output = await grpcurl("-d", data, address, method);
    return JSON.parse(`[${output.trim().replaceAll(/^}\n{$/gm, "},{")}]`);
  };

  await test("lists the services", async () => {
    assert.deepEqual((await grpcurl(address, "list")).trim().split("\n"), services);
  });
  for (const [file, names] of Object.entries(symbols)) {
    for (const symbol of names) {
      await test(`describe ${symbol}`, async () => {
        const source = ["-import-path", protoFolder, "-proto", file];
        const expected = await grpcurl(...source, "describe", symbol);
        assert.equal(await grpcurl(address, "describe", symbol), expected);
      });
    }
  }
  for (const symbol of services) {
    await test(`describe ${symbol}`, async () => {
      assert.match(await grpcurl(address, "describe", symbol), /is a service:/);
    });
  }

  const order = {
    orderId: "o1",
    serial: "-9007199254740993",
    lines: [{ what: "tea", count: 2, kind: "KIND_SERVICE" }],
    pricesByName: { full: { currency: "EUR", cents: "5" } },
    states: { "-3": "STATE_SENT" },
    rank: 0,
    boxNumber: "7",
    at: "2026-01-02T03:04:05.000000006Z",
    takes: "1.500s",
    note: "by hand",
    state: "STATE_OPEN",
    signature: "AQI=",
    weights: [0.5, 2],
    book: { title: "A", marks: [1, 2], cover: { colour: "red" }, notes: { a: [1, "b"] } },
  };
  await test("makes a unary call with every kind of field", async () => {
    assert.deepEqual(await call("shop.v1.Orders/Get", order), [order]);
  });
  await test("makes a unary call with a message defined in an editions file", async () => {
    const note = { text: "a", rank: 0, marks: [1, 2], files: { b: "AQI=" }, mood: "MOOD_GOOD" };
    assert.deepEqual(await call("editions.Notes/Get", note), [note]);
  });
  await test("makes streaming calls of each kind", async () => {
    const [one, two] = [{ serial: "1" }, { serial: "2" }];
    const ranked = await call("shop.v1.Orders/Watch", { orderId: "a" });
    assert.deepEqual(
      ranked.map((reply) => reply.rank),
      [1, 2],
    );
    assert.deepEqual(await call("shop.v1.Orders/Put", one, two), [{ serial: "3" }]);
    assert.deepEqual(await call("shop.v1.Orders/Trade", one, two), [one, two]);
  });
  await test("calls the health and channelz services", async () => {
    assert.deepEqual(await call("grpc.health.v1.Health/Check", {}), [{ status: "SERVING" }]);
    const ask = async (method, message = {}) =>
      (await call(`grpc.channelz.v1.Channelz/${method}`, message))[0];
    const { server } = await ask("GetServers");
    assert.equal(server[0].ref.name, address);
    const { channel } = await ask("GetTopChannels");
    const [{ data, subchannelRef }] = channel;
    assert.deepEqual([data.target, data.state.state], [address, "READY"]);
    assert.deepEqual([data.callsStarted, data.callsSucceeded], ["1", "1"]);
    const { subchannelId } = subchannelRef[0];
    const { subchannel } = await ask("GetSubchannel", { subchannelId });
    const { socketId } = subchannel.socketRef[0];
    const { socket } = await ask("GetSocket", { socketId });
    assert.equal(String(socket.remote.tcpipAddress.port), address.split(":")[1]);
  });
}
