// Tests server reflection with grpcurl. Its description of each symbol must be the same through
// reflection as from the .proto file. It then calls methods of every kind using only the reflected
// schema.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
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
import { afterAll, beforeAll, describe, test } from "vitest";
import { packageCommand } from "../../../tools/support.mjs";
import { binary } from "../binaries.mjs";
import { outputOf } from "../programs/run-program.mjs";

const protoFolder = fileURLToPath(new URL(".", import.meta.url));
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

// Generated code without descriptors needs the second variant.
describe.each([
  ["with descriptors from the loaded .proto files", false],
  ["with a descriptor set that buf built", true],
])("%s", (_, usesDescriptorSet) => {
  let address;
  let stop;
  beforeAll(async () => {
    ({ address, stop } = await startServer(usesDescriptorSet));
  });
  afterAll(() => stop?.());

  const call = async (method, ...messages) => {
    const data = messages.map((message) => JSON.stringify(message)).join("\n");
    const output = await grpcurl("-d", data, address, method);
    return JSON.parse(`[${output.trim().replaceAll(/^}\n{$/gm, "},{")}]`);
  };

  test("lists the services", async () => {
    assert.deepEqual((await grpcurl(address, "list")).trim().split("\n"), services);
  });

  describe.each(Object.entries(symbols))("%s", (file, names) => {
    test.each(names)("describes %s as its source does", async (symbol) => {
      const expected = await grpcurl(
        "-import-path",
        protoFolder,
        "-proto",
        file,
        "describe",
        symbol,
      );
      assert.equal(await grpcurl(address, "describe", symbol), expected);
    });
  });

  test.each(services)("describes %s as a service", async (symbol) => {
    assert.match(await grpcurl(address, "describe", symbol), /is a service:/);
  });

  test("makes a unary call with every kind of field", async () => {
    assert.deepEqual(await call("shop.v1.Orders/Get", order), [order]);
  });

  test("makes a unary call with a message defined in an editions file", async () => {
    const note = { text: "a", rank: 0, marks: [1, 2], files: { b: "AQI=" }, mood: "MOOD_GOOD" };
    assert.deepEqual(await call("editions.Notes/Get", note), [note]);
  });

  test("makes streaming calls of each kind", async () => {
    const [one, two] = [{ serial: "1" }, { serial: "2" }];
    const ranked = await call("shop.v1.Orders/Watch", { orderId: "a" });
    assert.deepEqual(
      ranked.map((reply) => reply.rank),
      [1, 2],
    );
    assert.deepEqual(await call("shop.v1.Orders/Put", one, two), [{ serial: "3" }]);
    assert.deepEqual(await call("shop.v1.Orders/Trade", one, two), [one, two]);
  });

  test("calls the health and channelz services", async () => {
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
});

/** Starts a server, and makes one call through a channel that channelz reports. */
async function startServer(usesDescriptorSet) {
  const load = async (file, name) => {
    const service = (await loadProto(join(protoFolder, file))).service(name);
    const { files: _, ...withoutFiles } = service;
    return usesDescriptorSet ? withoutFiles : service;
  };
  const server = new GrpcServer();
  server.addService(await load("shop.proto", "Orders"), handlers);
  server.addService(await load("library.proto", "Books"), { get: (request) => request });
  server.addService(await load("editions.proto", "Notes"), { get: (request) => request });
  const options = usesDescriptorSet
    ? { descriptors: execFileSync(packageCommand("buf"), ["build", protoFolder, "-o", "-"]) }
    : {};
  const channelz = new ChannelzService();
  for (const one of [new HealthService(), new ReflectionService(options), channelz]) {
    one.register(server);
  }
  const { address } = await server.listen({ port: 0 });
  const channel = new Channel(address);
  channelz.addChannel(channel);
  await channel.rawUnary("/shop.v1.Orders/Get", Buffer.alloc(0));
  return { address, stop: () => channel.close().then(() => server.shutdown(0)) };
}

function grpcurl(...args) {
  return outputOf(binary("grpcurl"), "-plaintext", ...args);
}
