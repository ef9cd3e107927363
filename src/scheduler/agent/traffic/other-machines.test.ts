// Traffic between two machines: its tunnels, and the loss of the instance's machine.

import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { createServer, type RequestListener } from "node:http";
import net from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { buffer, text } from "node:stream/consumers";
import { describe, expect, onTestFinished, test, vi } from "vitest";
import {
  allWays,
  Forwarding,
  handshake,
  host,
  listen,
  readUntil,
} from "../../../../test/support/forwarding.ts";
import { freePorts } from "../../../../test/support/free-ports.mjs";
import { withResolvers } from "../../../base/async/with-resolvers.ts";
import { silentLogger as log } from "../../../base/log/logger.ts";
import { patience } from "../../../base/testing/patience.ts";
import { type NetworkConnectOptions, systemNetwork as network } from "../../../io/net/network.ts";
import { ManualClock } from "../../../io/testing/manual-clock.ts";
import { type EndpointRecord, placeholderRecord } from "../../shared/model/endpoint-records.ts";
import type { Site } from "../../shared/model/site.ts";
import { AddressTable } from "../forwarder/address-table.ts";

/** The address 127.0.0.1 would mark a machine as unreachable. */
const there = { machine: "there", host: "localhost" };
const newKey = () => randomBytes(32).toString("base64");

/** Runs `server` behind the forwarder of another machine, and returns the fields of its record. */
async function remote(server: net.Server, more: Partial<EndpointRecord> = {}, siteSocket?: string) {
  const port = await listen(server);
  const tunnel = { port: (await freePorts(1))[0] as number, key: newKey() };
  const clock = new ManualClock();
  const table = new AddressTable("there", { network, clock, log, onReport() {}, siteSocket });
  await table.listenForDomains();
  const fields = { ...there, ...more, tunnel };
  const record = { ...placeholderRecord, state: "ready" as const, site: {}, port, ...fields };
  table.update([{ id: "far", agent: "far", worker: "web", record, modRevision: 1 }]);
  onTestFinished(async () => void (await Promise.all([table.close(), clock.pass(3_000)])));
  const connects = () => network.connect({ host: there.host, port: tunnel.port });
  await vi.waitUntil(
    () =>
      connects().then(
        (it) => it.destroy() ?? true,
        () => false,
      ),
    patience,
  );
  return { port, fields, table, clock };
}

async function addRemote(door: Forwarding, listener: RequestListener | net.Server) {
  const far = await remote(listener instanceof net.Server ? listener : createServer(listener));
  door.set("far", far.port, far.fields);
  return far;
}

/**
 * Makes new connections to the other machine hang, until the result is called. `isSpared` exempts the
 * machine's own connections.
 */
function silence(isSpared = (_: NetworkConnectOptions) => false): () => void {
  const connect = network.connect;
  const spy = vi.spyOn(network, "connect").mockImplementation(async (options) => {
    if (options.host !== there.host || isSpared(options)) return connect(options);
    await once(options.signal as AbortSignal, "abort");
    throw new Error("timed out");
  });
  onTestFinished(() => spy.mockRestore());
  return () => spy.mockRestore();
}

describe.each(allWays)("through a %s", (way) => {
  test("large bodies pass a tunnel intact, and are not readable on the wire", async () => {
    const door = await Forwarding.open(way);
    const { port, fields } = await remote(
      createServer(async (sent, reply) => reply.end(await buffer(sent))),
    );
    let wire = "";
    const tap = net.createServer((client) => {
      const server = net.connect(fields.tunnel.port, there.host);
      for (const side of [client, server])
        side.on("error", () => {}).on("data", (chunk) => (wire += chunk.toString("latin1")));
      client.pipe(server).pipe(client);
    });
    door.set("far", port, { ...fields, tunnel: { ...fields.tunnel, port: await listen(tap) } });
    const body = `secret${randomBytes(1_000_000).toString("hex")}`;
    for (const _ of ["new", "reused"])
      expect((await door.ask({ method: "POST" }, body)) === body).toBe(true);
    expect([wire.length > 4 * body.length, wire.includes("secret")]).toEqual([true, false]);
  });

  test("a POST skips a tunnel with another key, and one whose instance refuses", async () => {
    const door = await Forwarding.open(way);
    const wrong = await remote(createServer((_, reply) => reply.end("wrong")));
    const tunnel = { ...wrong.fields.tunnel, key: newKey() };
    door.set("wrong", wrong.port, { ...wrong.fields, tunnel });
    const closed = createServer();
    await addRemote(door, closed);
    closed.close();
    await door.add("good");
    for (let i = 0; i < 3; i++) expect(await door.ask({ method: "POST" }, "x")).toBe("good");
  });

  test("an instance without a tunnel is reached directly, as on an agent of 0.3.0", async () => {
    const door = await Forwarding.open(way);
    door.set("old", await listen(createServer((_, reply) => reply.end("old"))), there);
    expect(await door.ask()).toBe("old");
  });

  test("an early response survives an instance that closes without reading the upload", async () => {
    const door = await Forwarding.open(way, { streamRequests: true });
    const refusal = "HTTP/1.1 413 Too Large\r\nContent-Length: 2\r\nConnection: close\r\n\r\nno";
    await addRemote(
      door,
      net.createServer((socket) =>
        socket.once("data", () => socket.write(refusal, () => socket.destroy())),
      ),
    );
    const sent = door.begin({ method: "POST" }).on("error", () => {});
    sent.write(Buffer.alloc(4_000_000));
    expect(await text((await once(sent, "response"))[0])).toBe("no");
  });

  test("within four seconds of a machine's loss, a GET moves and a POST fails", async () => {
    const door = await Forwarding.open(way);
    let [received, isUp] = [0, true];
    await addRemote(door, (_, reply) => (isUp ? reply.end("far") : received++));
    expect(await door.ask()).toBe("far");
    isUp = false;
    const get = door.ask();
    const post = door.start({ method: "POST" }).then((it) => `${it.statusCode}`, String);
    await vi.waitUntil(() => received === 2, patience);
    const heal = silence();
    await door.add("near");
    await door.clock.pass(4_000);
    expect(await get).toBe("near");
    expect(await post).toMatch(/^502$|hang up|ECONNRESET/);
    // No later request waits for the lost machine, however long its lease lasts.
    await door.clock.pass(60_000);
    for (let i = 0; i < 3; i++) expect(await door.ask()).toBe("near");
    heal();
    isUp = true;
    await vi.waitUntil(
      () => door.clock.pass(500).then(async () => (await door.ask()) === "far"),
      patience,
    );
  });
});

test("a WebSocket to a lost machine closes, so that its client reconnects", async () => {
  const door = await Forwarding.open("site port");
  const accept = "HTTP/1.1 101 OK\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n";
  await addRemote(
    door,
    net.createServer((socket) =>
      socket.on("error", () => {}).once("data", () => socket.write(accept)),
    ),
  );
  const socket = door.raw(handshake);
  await readUntil(socket, /101/);
  silence();
  await Promise.all([once(socket.resume(), "end"), door.clock.pass(4_000)]);
});

test("another protocol speaks first, survives a partition and half-closes", async () => {
  const door = await Forwarding.open("plain port");
  const server = net.createServer({ allowHalfOpen: true }, (socket) => {
    let received = "";
    socket.on("data", (chunk) => (received += chunk)).on("end", () => socket.end(received));
    socket.write("hello");
  });
  const { table } = await addRemote(door, server);
  const socket = door.raw("");
  await readUntil(socket, /hello/);
  const heal = silence();
  await door.clock.pass(20_000);
  heal();
  // A forwarder that has been replaced stays until its tunnels have closed.
  expect(table.shedConnections()).toBeGreaterThan(0);
  expect(await text(socket.end("bye"))).toBe("bye");
  await vi.waitUntil(() => table.shedConnections() === 0, patience);
});

test("a tunnel serves no client without TLS", async () => {
  const server = createServer((_, reply) => reply.end("served"));
  const { fields } = await remote(server);
  const socket = net.connect(fields.tunnel.port, there.host).end("GET / HTTP/1.0\r\n\r\n");
  expect(await text(socket).catch(() => "")).not.toContain("served");
});

test("static files come through a tunnel, from any machine that has the serving copy", async () => {
  const site = { sticky: false, static: { "/static": "out" } };
  const door = await Forwarding.open("site port", site);
  const add = async (id: string, files: string, generation: number) => {
    const caddy = createServer((sent, reply) => reply.end(`${id} ${sent.headers.host}`));
    const filesAt = { host, port: await listen(caddy) };
    const far = await remote(
      createServer((_, reply) => reply.end("app")),
      { files, filesAt },
    );
    door.set(id, far.port, { ...far.fields, generation });
    return caddy;
  };
  await add("old", "one", 1);
  (await add("closed", "two", 2)).close();
  await add("new", "two", 2);
  for (let i = 0; i < 3; i++) expect(await door.ask({ path: "/static/a" })).toBe("new two.invalid");
  expect(await door.ask({ path: "/page" })).toBe("app");
});

describe.skipIf(process.platform === "win32")("while the private network is down", () => {
  /** Returns a door whose only instance is behind a public address, where a pipe takes the place of Caddy. */
  async function cutOff(listener: RequestListener, site: Site = { domains: ["http://a"] }) {
    const folder = mkdtempSync(join(tmpdir(), "portal-detour-"));
    onTestFinished(() => rmSync(folder, { recursive: true }));
    const path = join(folder, "sites");
    const { port, fields } = await remote(createServer(listener), { site }, path);
    const wire = { text: "" };
    const caddy = net.createServer((client) => {
      const server = net.connect(path);
      for (const side of [client, server])
        side.on("error", () => {}).on("data", (chunk) => (wire.text += chunk.toString("latin1")));
      client.pipe(server).pipe(client);
    });
    const door = await Forwarding.open("domain");
    const detour = { host, port: await listen(caddy) };
    const route = (more = {}) => door.set("far", port, { ...fields, detour, ...more });
    route();
    const heal = silence(({ proxyBuffer }) => proxyBuffer !== undefined);
    /** Holds the clock once the detour is dialled, so that a slow machine causes no timeout. */
    const untilDetour = async () => {
      while (!wire.text) await door.clock.pass(100);
    };
    return { door, wire, heal, route, untilDetour, tunnel: fields.tunnel };
  }

  test("a request takes the public address, encrypted and with its visitor's address", async () => {
    const release = withResolvers();
    const arrived = withResolvers();
    const { door, wire, heal, untilDetour } = await cutOff(async (sent, reply) => {
      if (sent.url === "/slow") await Promise.all([arrived.resolve(), release.promise]);
      reply.end(`${sent.headers["x-forwarded-for"]} ${await text(sent)}`);
    });
    const body = `secret${"x".repeat(1_000_000)}`;
    const first = door.ask({ method: "POST", headers: { "X-Forwarded-For": "192.0.2.9" } }, body);
    await untilDetour();
    expect((await first) === `192.0.2.9 ${body}`).toBe(true);
    expect([wire.text.length > 2 * body.length, wire.text.includes("secret")]).toEqual([
      true,
      false,
    ]);
    // The private address keeps missing its probes, which must not cut a request on the detour.
    const slow = door.ask({ method: "POST", path: "/slow" }, "slow");
    await arrived.promise;
    await door.clock.pass(4_000);
    release.resolve();
    expect(await slow).toBe(`${host} slow`);
    heal();
    await vi.waitUntil(async () => {
      await door.clock.pass(200);
      const before = wire.text.length;
      await door.ask();
      return wire.text.length === before;
    }, patience);
  });

  test.each(["has no domain", "has another key"])(
    "no request reaches a site that %s",
    async (why) => {
      const served = vi.fn();
      const { door, wire, route, tunnel } = await cutOff(
        served,
        why === "has no domain" ? {} : undefined,
      );
      route({ site: { domains: ["http://a"] } });
      if (why === "has another key") route({ tunnel: { ...tunnel, key: newKey() } });
      expect((await door.passUntil(door.start())).statusCode).toBe(503);
      expect([wire.text.startsWith("GET /web/"), served.mock.calls]).toEqual([true, []]);
    },
  );
});
