// Tests a member's HTTP behaviour as proxies, scripts and Prometheus see it.

import { once } from "node:events";
import http2 from "node:http2";
import { connect } from "node:net";
import { json, text } from "node:stream/consumers";
import { afterAll, expect, onTestFinished, test } from "vitest";
import { silentLogger } from "../../base/log/logger.ts";
import type { FlagName } from "../config/flags/flag-table.ts";
import { buildServerConfig } from "../config/server-config.ts";
import { startServer } from "./start-server.ts";

const flags = new Map<FlagName, string>([
  ["listen-client-urls", "http://127.0.0.1:0"],
  ["host-whitelist", "127.0.0.1"],
  ["cors", "http://good.example"],
  ["limit-range-bytes", "2_000_000"],
]);
const { config } = buildServerConfig("portal", flags);
const server = await startServer(config, silentLogger, { memory: true, embedded: true });
afterAll(() => server.close());
const url = server.clientUrls[0] as string;
const open = () => connect(Number(new URL(url).port), "127.0.0.1");
const post = (path: string, body: string) => fetch(url + path, { method: "POST", body });

/** Sends a whole request before reading the response, as simple clients do. */
async function exchange(head: string, body = ""): Promise<string> {
  const socket = open();
  const request = `${head}\r\nhost: 127.0.0.1\r\nconnection: close\r\n\r\n${body}`;
  await new Promise((resolve, reject) => socket.on("error", reject).write(request, resolve));
  return text(socket);
}

function overHttp2(path: string, body: string, headers = {}) {
  const session = http2.connect(url, { maxSendHeaderBlockLength: 4 << 20 });
  onTestFinished(() => session.destroy());
  return session.request({ ":method": "POST", ":path": path, ...headers }).end(body);
}

const blanks = " ".repeat(0x600000);

test.each([
  [413, 8, /\d+ bytes.*--max-request-bytes/, `content-length: ${blanks.length}`, blanks],
  [413, 8, /too large/, "transfer-encoding: chunked", `600000\r\n${blanks}\r\n0\r\n\r\n`],
  [431, 8, /1 MiB/, `cookie: ${"a".repeat(2 << 20)}`, ""],
  [417, 3, /100-continue/, "expect: more", ""],
  [421, 7, /--host-whitelist/, "host: other.example", ""],
  [403, 7, /--cors/, "origin: http://other.example", ""],
  [400, 3, /Content-Length/, "content-length: many", ""],
])(
  "sends HTTP error %i as JSON with code %i and a message matching %s",
  async (status, code, reason, header, body) => {
    const reply = await exchange(`POST /v3/kv/put HTTP/1.1\r\n${header}`, body);
    const [head, object = ""] = reply.split("\r\n\r\n");
    expect(head).toMatch(new RegExp(`^HTTP/1.1 ${status} .*application/json`, "s"));
    expect(JSON.parse(object)).toEqual({ code, message: expect.stringMatching(reason) });
  },
);

test("sends a JSON error for a request without a Host header", async () => {
  const reply = await text(open().end("POST /v3/kv/put HTTP/1.1\r\n\r\n"));
  expect(reply).toMatch(/ 400 .*"code":3.*Host header/s);
});

test("sends a JSON error for an oversized body over HTTP/2", async () => {
  const [body] = await once(overHttp2("/v3/kv/put", blanks), "data");
  expect(JSON.parse(body)).toMatchObject({ code: 8 });
});

test("accepts 1 MiB of headers over HTTP/2, and rejects more with a JSON error", async () => {
  const ask = (bytes: number) =>
    json(overHttp2("/v3/kv/range", '{"key":"YQ=="}', { cookie: "~".repeat(bytes) }));
  expect(await ask(1 << 20)).toHaveProperty("header");
  expect(await ask(2_000_000)).toEqual({ code: 8, message: expect.stringContaining("headers") });
});

test("redirects to the normalized path without leaving the host", async () => {
  expect((await post("//v3/kv/range", '{"key":"YQ=="}')).status).toBe(200);
  expect(await exchange("GET //a/../health?b=// HTTP/1.1")).toMatch(/ 307 .*: \/health\?b=\/\/\r/s);
  expect(await exchange("GET //\\other.example HTTP/1.1")).toContain("location: /%5Cother");
  expect(await exchange(`GET ${url}/health HTTP/1.1`)).toContain(" 200 ");
});

test("advertises no keep-alive timeout", async () => {
  const { headers } = await fetch(`${url}/health`);
  expect([headers.get("connection"), headers.get("keep-alive")]).toEqual(["keep-alive", null]);
});

test("accepts 1 MB of headers per request, but limits their total across connections", async () => {
  const head = `GET /health HTTP/1.1\r\ncookie: ${"a".repeat(1_000_000)}`;
  const sockets = Array.from({ length: 80 }, () => open().on("error", () => {}));
  for (const socket of sockets) socket.resume().write(head);
  await expect.poll(() => sockets.some((socket) => socket.destroyed)).toBe(true);
  for (const socket of sockets) socket.destroy();
  await expect.poll(() => exchange(head)).toContain(" 200 ");
});

test("returns a complete range that exceeds the response memory budget", async () => {
  const value = btoa("v".repeat(700_001));
  for (let i = 0; i < 9; i++) {
    await post("/v3/kv/put", `\uFEFF${JSON.stringify({ key: btoa(`l/${i}`), value })}`);
  }
  const range = JSON.stringify({ key: btoa("l/"), range_end: btoa("l0") });
  const lists = [
    (await post("/v3/kv/range", range)).json(),
    json(overHttp2("/v3/kv/range", range)),
  ];
  for (const { kvs } of (await Promise.all(lists)) as { kvs: { value: string }[] }[]) {
    expect(kvs.map((kv) => kv.value === value)).toEqual(Array(9).fill(true));
  }
});

test("responds to each of many requests in one body", async () => {
  const lines = await (await post("/v3/lease/keepalive", '{"ID":7}'.repeat(5000))).text();
  expect(lines.match(/^\{"result":.*"ID":"7"\}\}$/gm)).toHaveLength(5000);
});

test("cancels a watch when its client disconnects", async () => {
  const create = '{"create_request":{"key":"YQ=="}}';
  const watchers = async () =>
    /^\w+mvcc_watcher_total (\d+)/m.exec(await (await fetch(`${url}/metrics`)).text())?.[1];
  const [first, second] = [await post("/v3/watch", create), overHttp2("/v3/watch", create)];
  await expect.poll(watchers).toBe("2");
  await first.body?.cancel();
  second.close(http2.constants.NGHTTP2_CANCEL);
  await expect.poll(watchers).toBe("0");
});

test("exports the series for alert rules before any failure, with gzip on request", async () => {
  await post("/v3/maintenance/hashkv", "{}");
  const scrape = (accepted: string) =>
    fetch(`${url}/metrics`, { headers: { "accept-encoding": accepted } });
  expect((await scrape("gzip;q=0")).headers.get("content-encoding")).toBeNull();
  const packed = await scrape("zstd, gzip");
  expect(packed.headers.get("content-encoding")).toBe("gzip");
  const page = await packed.text();
  for (const series of [
    /^grpc_server_handled_total\{grpc_code="Unavailable",grpc_method="Txn".* 0$/m,
    /^grpc_server_handling_seconds_bucket\{grpc_method="Txn".* 0$/m,
    /^etcd_server_request_duration_seconds_count\{success="false",type="Txn"\} 0$/m,
    /^etcd_disk_wal_write_duration_seconds_count [1-9]/m,
    /^etcd_mvcc_hash_rev_duration_seconds_count 1$/m,
  ]) {
    expect(series.test(page), series.source).toBe(true);
  }
});
