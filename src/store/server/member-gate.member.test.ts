// Holds a member before it has opened its data, or before it has a quorum, and checks how clients
// fare. test/cluster/starting-member.process.test.ts tries every kind of request.

import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { connect } from "node:http2";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { connect as connectTls } from "node:tls";
import { expect, onTestFinished, test, vi } from "vitest";
import { connect as connectGrpcJs } from "../../../test/support/etcd-client.mjs";
import { freePorts } from "../../../test/support/free-ports.mjs";
import { silentLogger } from "../../base/log/logger.ts";
import { Client } from "../../client/client.ts";
import { Portal } from "../../portal.ts";
import { MessageType } from "../../wire/generated/portal.ts";
import { buildServerConfig } from "../config/server-config.ts";
import { GatedServices } from "./gated-services.ts";
import { MemberGate } from "./member-gate.ts";
import { plainGet, plainSet, RawPeer } from "./native/testing/raw-peer.ts";
import { type StartOptions, startServer } from "./start-server.ts";
import { Caller, type Flags } from "./testing/auth-fixture.ts";

/** Starts a member that stays in its start until `hold` releases it, and waits until it is alive. */
async function startHeld(flags: Flags, hold: StartOptions, secondUrl?: string) {
  const [port, nativePort, peerPort] = await freePorts(3);
  const url = `http://127.0.0.1:${port}`;
  const nativeUrl = `tcp://127.0.0.1:${nativePort}`;
  const dataDir = mkdtempSync(join(tmpdir(), "portal-gate-"));
  const all: Flags = {
    "data-dir": dataDir,
    "listen-client-urls": [url, secondUrl ?? []].flat().join(),
    "advertise-client-urls": url,
    "listen-native-urls": nativeUrl,
    "listen-peer-urls": `http://127.0.0.1:${peerPort}`,
    ...flags,
  };
  const { config } = buildServerConfig("portal", new Map(Object.entries(all)) as never);
  const abort = new AbortController();
  const started = startServer(config, silentLogger, { ...hold, signal: abort.signal });
  const closed = started.catch(() => undefined);
  onTestFinished(async () => {
    abort.abort();
    await (await closed)?.close();
    rmSync(dataDir, { recursive: true });
  });
  const status = async (path: string) => (await fetch(url + path)).status;
  await expect.poll(() => status("/livez")).toBe(200);
  return { url, nativeUrl, status, started, abort };
}

/** Holds the start once the replica is open. */
function holdOpened() {
  let release = () => {};
  const released = new Promise<void>((resolve) => {
    release = resolve;
  });
  const peerExtension = {
    path: "/unused",
    answer: () => Promise.reject(),
    onOpened: () => released,
  };
  return { peerExtension, release };
}

test("is alive and not ready during discovery, also over HTTP/2", async () => {
  const flags = { "discovery-token": "t", "discovery-endpoints": "http://127.0.0.1:1" };
  let fail = (_error: Error) => {};
  const registry = new Promise<never>((_, reject) => {
    fail = reject;
  });
  // The member may reach discovery only after the registry has failed.
  registry.catch(() => {});
  const { url, status, started } = await startHeld(flags, { openRegistry: () => registry });
  const paths = ["/health?serializable=true", "/readyz", "/readyz/non_learner", "/health"];
  expect(await Promise.all(paths.map(status))).toEqual([200, 503, 503, 503]);
  const session = connect(url).on("error", () => {});
  const [headers] = await once(session.request({ ":path": "/livez" }), "response");
  expect(headers[":status"]).toBe(200);
  session.destroy();
  fail(new Error("no registry"));
  await expect(started).rejects.toThrow("no registry");
  await expect(status("/livez")).rejects.toThrow();
});

test.each(["0", "1"])(
  "serves early clients once it has started (%s I/O threads)",
  async (threads) => {
    const { release, ...hold } = holdOpened();
    const flags = { "election-timeout": "50000", "io-threads": threads };
    const { url, nativeUrl, status } = await startHeld(flags, hold);
    const grpcJs = connectGrpcJs(url.replace("http://", ""));
    onTestFinished(() => grpcJs.close());
    await using client = new Client({ endpoints: [url], timeoutMs: Number.POSITIVE_INFINITY });
    const native = await RawPeer.connect(nativeUrl);
    onTestFinished(() => native.destroy());
    native.send(plainSet("native", "1"), plainGet("native"));
    // Like Rust's client, this one sends its call without waiting for SETTINGS.
    const eager = connect(url).on("error", () => {});
    onTestFinished(() => eager.destroy());
    const put = eager.request({
      ":method": "POST",
      ":path": "/etcdserverpb.KV/Put",
      "content-type": "application/grpc",
    });
    put.end(Buffer.from("00000000030a0161", "hex"));
    let answered = 0;
    const requests = [
      once(put, "response").then(([headers]) => headers["grpc-status"] === undefined),
      grpcJs.call("put", { key: Buffer.from("grpc-js") }),
      client.put("client", "1"),
      fetch(`${url}/v3/kv/put`, { method: "POST", body: '{"key":"YQ=="}' }).then(({ ok }) => ok),
      native.take(2).then((frames) => frames.at(-1)?.type === MessageType.MsgGetRsp),
    ].map((request) => request.finally(() => answered++));
    for (let i = 0; i < 10; i++) expect(await status("/readyz")).toBe(503);
    expect(answered).toBe(0);
    release();
    for (const result of await Promise.all(requests)) expect(result).toBeTruthy();
  },
);

test.each([
  [["http/1.1"], "0"],
  [["http/1.1"], "1"],
  [[], "0"],
])("answers a probe over TLS with ALPN %j (%s I/O threads)", async (ALPNProtocols, threads) => {
  const [port] = await freePorts(1);
  const flags = { "auto-tls": "true", "io-threads": threads };
  await startHeld(flags, holdOpened(), `https://127.0.0.1:${port}`);
  const ask = async () => {
    const socket = connectTls({
      host: "127.0.0.1",
      port,
      ALPNProtocols,
      rejectUnauthorized: false,
    });
    socket.write("GET /livez HTTP/1.1\r\nHost: localhost\r\n\r\n");
    return String(await once(socket, "data").finally(() => socket.destroy()));
  };
  await expect.poll(ask).toMatch(/^HTTP\/1.1 200/);
});

test("a client writes to its next endpoint while the first one is starting", async () => {
  const { url } = await startHeld({}, holdOpened());
  await using other = await Portal.start({ memory: true });
  await using client = new Client({ endpoints: [url, ...other.endpoints], timeoutMs: 60_000 });
  await client.put("key", "1");
  expect((await other.client.get("key"))?.version).toBe(1);
});

test("a client that knows only a starting member names the cause", async () => {
  const { url } = await startHeld({}, holdOpened());
  const caller = new Caller(url, {}, { connectTimeoutMs: 200 });
  onTestFinished(() => caller.channel.close());
  await expect.poll(() => caller.get("key")).toContain("may still be starting");
});

test("a JSON call waits for a repair instead of failing, so that its client can move or succeed", async () => {
  const services = new GatedServices(buildServerConfig("portal", new Map()).config);
  const [client, send] = [vi.fn(), vi.fn()];
  const { signal } = new AbortController();
  services.gate.onSuspended();
  const handled = services.clientHttp(
    { path: "/v3/kv/txn", body: [], signal } as never,
    { send } as never,
  );
  await new Promise(setImmediate);
  services.services = { http: { client } } as never;
  services.gate.onComplete();
  await handled;
  expect([client.mock.calls.length, send.mock.calls]).toEqual([1, []]);
});

test("decides each waiting request once if the first one finds damage", () => {
  const gate = new MemberGate();
  const waiter = { bytes: 0, signal: new AbortController().signal };
  const decisions: boolean[] = [];
  gate.admit("other", waiter, () => gate.onSuspended());
  gate.admit("other", waiter, (isServed) => decisions.push(isServed));
  gate.onComplete();
  expect(decisions).toEqual([false]);
});

test.each([
  ["move", "is waiting for other members"],
  ["powerCut", "is waiting for other members"],
  [undefined, "is repairing damaged data"],
] as const)("a member whose log is in doubt (cause: %s) says that it %s", (cause, text) => {
  const services = new GatedServices({} as never);
  services.gate.repairStatus.onFound("log", "a finding", 0, cause);
  const stream = { sendHeaders: vi.fn(), session: { goAway() {} } };
  services.onGrpcStream(stream as never, {} as never, true);
  expect(stream.sendHeaders.mock.calls.join()).toContain(text);
});

test("limits the waiting requests, and refuses them when their client leaves or the start fails", () => {
  const gate = new MemberGate();
  const decisions: string[] = [];
  const send = (name: string, signal = new AbortController().signal) =>
    gate.admit("other", { bytes: 12 << 20, signal }, (isServed) =>
      decisions.push(`${name} ${isServed}`),
    );
  const leaving = new AbortController();
  send("a", leaving.signal);
  send("b");
  send("c");
  leaving.abort();
  send("d");
  expect(decisions).toEqual(["c false", "a false"]);
  gate.onClosing();
  expect(decisions.slice(2)).toEqual(["b false", "d false"]);
});
