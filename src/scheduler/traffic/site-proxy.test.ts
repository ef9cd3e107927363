// Sends real HTTP requests through the stable address of a site.

import { once } from "node:events";
import {
  createServer,
  type IncomingMessage,
  type RequestListener,
  type RequestOptions,
  request,
} from "node:http";
import net, { type AddressInfo } from "node:net";
import { text } from "node:stream/consumers";
import { expect, onTestFinished, test } from "vitest";
import { freePorts } from "../../../test/support/free-ports.mjs";
import { Wakeup } from "../../base/async/wakeup.ts";
import { silentLogger as log } from "../../base/log/logger.ts";
import { systemNetwork as network } from "../../io/net/network.ts";
import { ManualClock } from "../../io/testing/manual-clock.ts";
import type { EndpointRecord } from "../model/endpoint-records.ts";
import type { Site } from "../model/site.ts";
import { StableAddress } from "./stable-address.ts";

const host = "127.0.0.1";
const handshake = "GET / HTTP/1.1\r\nHost: a\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n";

async function open(site: Site = {}) {
  const [port = 0] = await freePorts(1);
  const clock = new ManualClock();
  const changed = new Wakeup();
  const address = new StableAddress(
    { worker: "web", machine: "here" },
    { network, clock, log, onChange: () => changed.wake() },
  );
  onTestFinished(() => address.close());
  const until = async (isDone: () => unknown) => {
    while (!isDone()) await changed.wait();
  };
  const add = async (
    id: string,
    listener: RequestListener = (_, reply) => reply.end(id),
    generation = 1,
  ) => {
    const server = createServer(listener);
    await once(server.listen(0, host), "listening");
    onTestFinished(() => server.close().closeAllConnections());
    const place = { machine: "here", host, port: (server.address() as AddressInfo).port };
    const record = {
      ...place,
      generation,
      fencingToken: 1,
      keys: [],
      site,
      expose: { host, port },
    };
    const set = (state?: EndpointRecord["state"]) =>
      address.update({ id, agent: "one" }, state && { ...record, state }, 7);
    set("ready");
    await until(() => address.report?.addresses.length);
    return { server, set };
  };
  const start = async (options: RequestOptions = {}, body?: string) => {
    const sent = request({ host, port, agent: false, ...options }).end(body);
    return ((await once(sent, "response")) as [IncomingMessage])[0];
  };
  const ask = async (options?: RequestOptions, body?: string) => text(await start(options, body));
  const raw = (bytes: string) => {
    const socket = net.connect(port, host).on("error", () => {});
    socket.write(bytes);
    return socket;
  };
  const drained = () => until(() => address.report?.busy.length === 0);
  return { address, clock, add, start, ask, raw, drained };
}

test("replaces the client's forwarding headers in every spelling", async () => {
  const { add, ask } = await open();
  await add("a", ({ headers }, reply) => reply.end(JSON.stringify(headers)));
  const names = ["X-Forwarded-For", "X_Forwarded_For", "x-forwarded-ssl", "Forwarded", "X-Real-IP"];
  const seen = await ask({ headers: Object.fromEntries(names.map((name) => [name, "forged"])) });
  expect(seen).not.toContain("forged");
  expect(JSON.parse(seen)).toMatchObject({ "x-forwarded-for": host, "x-forwarded-proto": "http" });
});

test("a client without cookies keeps its instance while others are added", async () => {
  const { add, ask } = await open();
  for (const id of "abcdefgh") {
    await add(id);
    expect(await ask()).toBe("a");
  }
});

test("a cookie outranks the address, without moving other clients of that address", async () => {
  const { add, ask, start } = await open();
  const first = await add("a");
  const headers = { cookie: `x=1; ${(await start()).resume().headers["set-cookie"]?.[0]}` };
  await add("b");
  first.set("unready");
  expect(await ask({ headers })).toBe("b");
  first.set("ready");
  expect([await ask({ headers }), await ask()]).toEqual(["a", "b"]);
});

test("keeps the app's cookies, and adds none to a cacheable response", async () => {
  const { add, start } = await open();
  await add("a", ({ url = "" }, reply) =>
    reply.writeHead(200, { "set-cookie": ["a=1", "b=2"], "cache-control": url.slice(1) }).end(),
  );
  expect((await start({ path: "/private" })).resume().headers["set-cookie"]).toHaveLength(3);
  expect((await start({ path: "/public" })).resume().headers["set-cookie"]).toHaveLength(2);
});

test("without sticky sessions, requests rotate", async () => {
  const { add, ask } = await open({ sticky: false });
  await add("a");
  await add("b");
  expect([await ask(), await ask()]).toEqual(["a", "b"]);
});

test.each([404, 200])(
  "finds a script in the other generation after a page with status %i",
  async (status) => {
    const { address, clock, add, ask, drained } = await open();
    const version =
      (name: string): RequestListener =>
      ({ url }, reply) => {
        if (url === `/${name}.js`) reply.end(name);
        else reply.writeHead(status, { "content-type": "text/html" }).end(`page of ${name}`);
      };
    const old = await add("old", version("old"));
    await ask();
    await add("new", version("new"), 2);
    expect(await ask({ path: "/new.js" })).toBe("new");
    expect(await ask({ path: "/none.js" })).toBe("page of old");
    expect(await ask({ path: "/new.js", method: "POST" })).toBe("page of old");
    old.set("draining");
    expect(await ask({ path: "/old.js" })).toBe("old");
    expect(address.report?.busy).toEqual(["old"]);
    await clock.advance(3_000);
    await drained();
    expect(await ask({ path: "/old.js" })).toBe("page of new");
  },
);

test("a body skips an instance that refuses, and survives an offer of h2c", async () => {
  const { add, ask } = await open({ sticky: false });
  (await add("a")).server.close();
  await add("b", async (sent, reply) =>
    reply.end(`${(await text(sent)).length} ${sent.headers.upgrade}`),
  );
  for (const headers of [
    {},
    { "transfer-encoding": "chunked" },
    { connection: "upgrade", upgrade: "h2c" },
  ]) {
    expect(await ask({ method: "POST", headers }, "x".repeat(300_000))).toBe("300000 undefined");
  }
});

test.each([
  ["GET", 2],
  ["POST", 1],
])("a dropped %s request reaches %i instances", async (method, expected) => {
  const { add, start } = await open();
  let count = 0;
  for (const id of "abc") await add(id, ({ socket }) => socket.destroy() && count++);
  expect((await start({ method })).resume().statusCode).toBe(502);
  expect(count).toBe(expected);
});

test("repeats a request whose instance vanished with its machine", async () => {
  const { add, ask } = await open({ sticky: false });
  const lost = await add("a", () => lost.set(undefined));
  await add("b");
  expect(await ask()).toBe("b");
});

test("a drain waits for an event stream, whose head arrives before its data", async () => {
  const { address, clock, add, start, drained } = await open();
  const { set } = await add("a", (_, reply) => reply.flushHeaders());
  const stream = await start();
  set("draining");
  await clock.advance(3_000);
  expect(address.report?.busy).toEqual(["a"]);
  stream.destroy();
  await drained();
});

test("a truncated or invalid response does not look complete", async () => {
  const { add, ask, start } = await open();
  const { server } = await add("a", ({ url, socket }, reply) =>
    url === "/" ? reply.write("part") : socket.end("HTTP/1.1 007 X\r\n\r\n"),
  );
  const response = await start();
  server.closeAllConnections();
  await expect(text(response)).rejects.toThrow("aborted");
  expect(await ask({ path: "/invalid" })).toContain("valid response");
});

test("tunnels a WebSocket with its first bytes, and relays a refused handshake", async () => {
  const { add, raw, drained } = await open();
  const { server, set } = await add("a", (_, reply) => reply.writeHead(403).end("no"));
  expect(await text(raw(handshake))).toMatch(/^HTTP\/1.1 403.*no/s);
  server.on("upgrade", (_, socket) => {
    socket.write("HTTP/1.1 101 OK\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\nhello ");
    socket.once("data", (chunk) => socket.end(chunk));
  });
  expect(await text(raw(`${handshake}ping`))).toMatch(/^HTTP\/1.1 101.*\r\n\r\nhello ping$/s);
  set("unready");
  await drained();
});

test.each([handshake, "GET / HTTP/1.1\r\nHost: a\r\n\r\n".repeat(2)])(
  "a client that leaves frees its instance: %j",
  async (bytes) => {
    const { add, raw, drained } = await open();
    const { server, set } = await add("a", () => {});
    const socket = raw(bytes);
    await once(server, "request");
    set("unready");
    socket.end().resume();
    await drained();
  },
);

test("survives unusual requests", async () => {
  const { add, ask, raw } = await open();
  await add("a");
  expect(await text(raw("GET / HTTP/1.0\r\n\r\n"))).toMatch(/ 200 .*a$/s);
  for (const line of ["CONNECT a:1", "GET http://b/", "nonsense"]) {
    expect(await text(raw(`${line} HTTP/1.1\r\nHost: a\r\n\r\n`))).toContain(" 400 ");
  }
  await text(raw(`GET / HTTP/1.1\r\nHost: a\r\n\r\n${handshake}`)).catch(() => {});
  expect(await ask()).toBe("a");
});

test("passes on header bytes outside ASCII unchanged, in both directions", async () => {
  const { add, raw } = await open();
  await add("a", ({ headers, socket }) => {
    const name = headers["content-disposition"];
    socket.write(
      `HTTP/1.1 200 OK\r\nContent-Length: 1\r\nContent-Disposition: ${name}\r\n\r\n`,
      "latin1",
    );
  });
  const header = "Content-Disposition: attachment; filename=ü日.pdf\r\n";
  const socket = raw(`POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 1\r\n${header}\r\nx`);
  const [head] = await once(socket, "data");
  socket.destroy();
  expect(String(head)).toContain(header);
});

// Other systems may discard the unread response when the connection is reset.
test.runIf(process.platform === "linux")(
  "relays the response of an instance that closes during an upload",
  async () => {
    const { add, raw } = await open();
    await add("a", ({ socket }) => {
      client.write("x".repeat(1_000));
      socket.write("HTTP/1.1 413 Too Large\r\nContent-Length: 0\r\n\r\n");
      socket.resetAndDestroy();
    });
    const client = raw("POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 9999\r\n\r\nx").setNoDelay();
    const [head] = await once(client, "data");
    client.destroy();
    expect(String(head)).toContain(" 413 ");
  },
);
