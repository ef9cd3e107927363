// Tests the WebSockets of the JSON gateway over real sockets. test/interop/gateway/ compares their
// messages with etcd's, and test/cluster/starting-member.process.test.ts tries them during a start.

import { on, once } from "node:events";
import { request as httpRequest } from "node:http";
import { connect } from "node:net";
import { expect, onTestFinished, test } from "vitest";
import { type ClientOptions, WebSocket } from "ws";
import { listen } from "../../rpc/http2/listener.ts";
import { AuthFixture, type Flags } from "./testing/auth-fixture.ts";

const key = btoa("key");
const watchKey = { create_request: { key } };

async function start(flags: Flags = {}) {
  const fixture = await AuthFixture.start(flags);
  onTestFinished(() => fixture.close());
  const open = async (path: string, options: ClientOptions = {}, protocols: string[] = []) => {
    const socket = new WebSocket(fixture.url + path, protocols, options);
    onTestFinished(() => socket.terminate());
    const messages = on(socket, "message");
    const closed = new Promise<number>((resolve) => socket.on("close", resolve));
    await once(socket, "open");
    const next = async () => JSON.parse(String((await messages.next()).value[0]));
    const ask = (request: object) => {
      socket.send(JSON.stringify(request));
      return next();
    };
    return { socket, closed, next, ask };
  };
  const call = async (path: string, request: object, ...rest: [ClientOptions?, string[]?]) =>
    (await open(path, ...rest)).ask(request);
  const post = (path: string, body: object) =>
    fetch(fixture.url + path, { method: "POST", body: JSON.stringify(body) });
  return { fixture, open, call, post };
}

test.each(["0", "1"])("carries a watch in both directions (%s I/O threads)", async (threads) => {
  const { fixture, open } = await start({ "io-threads": threads });
  const { socket, ask, next, closed } = await open("/v3/watch");
  const create = { create_request: { key, progress_notify: true } };
  expect(await ask(create)).toMatchObject({ result: { created: true } });
  await fixture.caller().put("key");
  expect(await next()).toMatchObject({ result: { events: [{ kv: { key } }] } });
  expect(await ask({ progress_request: {} })).toMatchObject({ result: { watch_id: "-1" } });
  socket.ping("hello");
  expect(String(await once(socket, "pong"))).toBe("hello");
  await fixture.caller().put("other");
  await fixture.close();
  expect(await next()).toMatchObject({ result: { header: { revision: "3" } } });
  expect(await next()).toMatchObject({ error: { code: 14 } });
  expect(await closed).toBe(1000);
});

test("answers a unary call with one message, however large, and closes", async () => {
  const { open, call } = await start();
  const value = btoa("v".repeat(1_000_000));
  expect(await call("/v3/kv/put", { key, value })).toHaveProperty("header");
  const { ask, closed } = await open("/v3beta/kv/range");
  expect((await ask({ key })).kvs[0].value === value).toBe(true);
  expect(await closed).toBe(1000);
});

test("reports an unknown path and a malformed first request in a message", async () => {
  const { open, call } = await start();
  expect(await (await open("/v3/nothing")).next()).toEqual({ code: 5, message: "Not Found" });
  expect(await call("/v3/watch", { create_request: { key: 5 } })).toMatchObject({ code: 3 });
  await expect(open("/version")).rejects.toThrow("Unexpected server response: 200");
});

test("a socket that closes cancels its call", async () => {
  const { fixture, open } = await start();
  const { socket, ask } = await open("/v3/watch");
  await ask(watchKey);
  const metrics = async () => (await fetch(`${fixture.url}/metrics`)).text();
  expect(await metrics()).toContain("mvcc_watcher_total 1");
  socket.terminate();
  await expect.poll(metrics).toContain("mvcc_watcher_total 0");
});

test("takes a token as etcd does, but no cookie from a page of another origin", async () => {
  const { fixture, open, call } = await start();
  await fixture.enable();
  const token = await fixture.caller().logIn("root", "r");
  const range = async (options: ClientOptions, protocols: string[] = []) =>
    (await call("/v3/kv/range", { key }, options, protocols)).message ?? "ok";
  const cookie = `theme=dark; token=${token}`;
  expect(await range({})).toContain("user name is empty");
  expect(await range({ headers: { authorization: token } })).toBe("ok");
  expect(await range({ origin: "http://other.example" }, ["Bearer", token])).toBe("ok");
  expect(await range({ headers: { cookie } })).toBe("ok");
  expect(await range({ headers: { cookie }, origin: fixture.url })).toBe("ok");
  expect(await range({ headers: { cookie }, origin: "http://other.example" })).not.toBe("ok");
  expect((await open("/v3/watch", {}, ["Bearer", token])).socket.protocol).toBe("Bearer");
});

test("applies --cors, --host-whitelist and the rules for untrusted pages", async () => {
  const origin = "http://other.example";
  const strict = await start({ cors: "http://good.example", "host-whitelist": "127.0.0.1" });
  await expect(strict.open("/v3/watch", { origin })).rejects.toThrow("403");
  const headers = { host: "other.example" };
  await expect(strict.open("/v3/watch", { headers })).rejects.toThrow("421");
  await strict.open("/v3/watch", { origin: "http://good.example" });
  const { call } = await start({ cors: "*" });
  const reserved = { key: btoa("scheduler/workers/a") };
  expect(await call("/v3/kv/put", reserved, { origin })).toMatchObject({ code: 7 });
  expect(await call("/v3/kv/put", { key }, { origin })).toHaveProperty("header");
});

test("applies the limits on calls and on the size of a request", async () => {
  const { open } = await start({ "limit-calls": "1" });
  const first = await open("/v3/watch");
  expect(await (await open("/v3/watch")).next()).toMatchObject({ error: { code: 8 } });
  first.socket.send(Buffer.alloc(5 << 20, " "));
  expect(await first.closed).toBe(1009);
});

test("counts unfinished messages against the budget for bodies, until their sockets close", async () => {
  const { open, post } = await start();
  const part = Buffer.alloc(4_000_000, " ");
  const all = await Promise.all(Array.from({ length: 17 }, () => open("/v3/watch")));
  for (const { socket } of all) socket.on("error", () => {}).send(part, { fin: false });
  await Promise.race(all.map(({ closed }) => closed));
  for (const { socket } of all) socket.terminate();
  const value = btoa("v".repeat(1_000_000));
  await expect.poll(async () => (await post("/v3/kv/put", { key, value })).status).toBe(200);
  // Handled messages give their share back.
  const { socket, ask } = await open("/v3/watch");
  for (let i = 0; i < 17; i++) socket.send(part);
  expect(await ask(watchKey)).toMatchObject({ result: { created: true } });
});

test("stops reading from a client that does not read, and continues when it does", async () => {
  const { fixture, open, post } = await start();
  const { socket, ask, next } = await open("/v3/watch");
  await ask(watchKey);
  socket.pause();
  const value = btoa("v".repeat(1_000_000));
  for (let i = 0; i < 12; i++) await post("/v3/kv/put", { key, value });
  for (let i = 0; i < 50; i++) socket.send(JSON.stringify({ create_request: { key: btoa("b") } }));
  const metrics = await (await fetch(`${fixture.url}/metrics`)).text();
  expect(metrics).toMatch(/mvcc_watcher_total [12]\n/);
  socket.resume();
  const seen = { events: 0, created: 0 };
  while (seen.events < 12 || seen.created < 50) {
    const { result } = await next();
    seen.events += result.events?.length ?? 0;
    seen.created += Number(result.created ?? 0);
  }
  expect(seen).toEqual({ events: 12, created: 50 });
});

test("an offer of h2c leaves a POST and its body alone", async () => {
  const { fixture } = await start();
  const headers = { connection: "Upgrade, HTTP2-Settings", upgrade: "h2c", "http2-settings": "" };
  const request = httpRequest(`${fixture.url}/v3/kv/put`, { method: "POST", headers });
  const [response] = await once(request.end(JSON.stringify({ key })), "response");
  expect(response.resume().statusCode).toBe(200);
});

test("survives an invalid handshake, and one that is pipelined behind an open stream", async () => {
  const { fixture, call } = await start();
  const upgrade =
    "GET /v3/watch HTTP/1.1\r\nHost: a\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n";
  const body = JSON.stringify(watchKey);
  const watch = `POST /v3/watch HTTP/1.1\r\nHost: a\r\nContent-Length: ${body.length}\r\n\r\n${body}`;
  for (const text of [upgrade, watch + upgrade]) {
    const socket = connect(Number(new URL(fixture.url).port), "127.0.0.1").on("error", () => {});
    socket.resume().write(text);
    await new Promise((resolve) => socket.on("close", resolve));
  }
  expect(await call("/v3/kv/range", { key })).toHaveProperty("header");
});

test("a repair disconnects WebSockets, which would otherwise keep the old services", async () => {
  let onUpgrade = () => {};
  const httpHandler = Object.assign(() => onUpgrade(), { takesWebSockets: true });
  const listener = await listen({ host: "127.0.0.1", httpHandler });
  onTestFinished(() => listener.close(0));
  onUpgrade = () => listener.disconnect();
  const socket = new WebSocket(`ws://127.0.0.1:${listener.port}/v3/watch`);
  await expect(once(socket, "open")).rejects.toThrow();
});
