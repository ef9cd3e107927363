import { once } from "node:events";
import { mkdtemp, rm, writeFile } from "node:fs/promises";
import { createServer } from "node:http";
import { type AddressInfo, connect, type Server, type Socket } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type Duplex, pipeline } from "node:stream";
import { createServer as createTlsServer } from "node:tls";
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { makeCertificate } from "../../../store/peer/testing/certificates.ts";
import { S3Bucket } from "./s3-bucket.ts";
import { MockS3 } from "./testing/mock-s3.ts";

const pair = await makeCertificate("s3");
const bytes = Buffer.alloc(300_000, "backup");
const servers: Server[] = [];
const sockets: Socket[] = [];
let folder: string;
let mock: MockS3;
let bucket: S3Bucket;
/** The port of a TLS server in front of the mock. */
let tlsPort: number;
/** The targets that the proxy was asked for. */
let targets: unknown[];
/** The statuses with which the proxy refuses the next tunnels. */
let refusals: number[];

async function listen(server: Server): Promise<number> {
  servers.push(server.on("connection", (socket) => sockets.push(socket.on("error", () => {}))));
  await once(server.listen(0, "127.0.0.1"), "listening");
  return (server.address() as AddressInfo).port;
}

function forward(socket: Duplex, port: number): void {
  pipeline(socket, connect(port, "127.0.0.1"), socket, () => {});
}

/** Sets an endpoint that drops direct connections, so that only the proxy leads to the mock. */
async function requireProxy(host = "127.0.0.1"): Promise<string> {
  const port = await listen(createServer().on("connection", (socket) => socket.destroy()));
  vi.stubEnv("AWS_ENDPOINT_URL", `https://${host}:${port}`);
  return `${host}:${port}`;
}

beforeEach(async () => {
  folder = await mkdtemp(join(tmpdir(), "s3-proxy-"));
  mock = await MockS3.start(folder);
  [targets, refusals] = [[], []];
  const mockPort = Number(new URL(mock.url).port);
  tlsPort = await listen(createTlsServer(pair, (socket) => forward(socket, mockPort)));
  const proxy = createServer().on("connect", ({ url, headers }, socket) => {
    targets.push(url);
    const isKnown = headers["proxy-authorization"] === `Basic ${btoa("ann:hunter2")}`;
    const status = isKnown ? (refusals.shift() ?? 200) : 407;
    socket.write(`HTTP/1.1 ${status} Text\r\n\r\n`);
    if (status === 200) forward(socket, tlsPort);
  });
  await writeFile(join(folder, "ca.pem"), pair.cert);
  vi.stubEnv("AWS_CA_BUNDLE", join(folder, "ca.pem"));
  vi.stubEnv("HTTPS_PROXY", `http://ann:hunter2@127.0.0.1:${await listen(proxy)}`);
  const options = { backoff: { initialMs: 1, maxMs: 1 } };
  bucket = new S3Bucket("bucket", options, new AbortController().signal);
});

afterEach(async () => {
  await bucket.close();
  for (const server of servers.splice(0)) server.close();
  for (const socket of sockets.splice(0)) socket.destroy();
  mock.close();
  await rm(folder, { recursive: true });
});

test("requests for a role and for objects go through the proxy, which may fail for a while", async () => {
  const target = await requireProxy();
  await writeFile(join(folder, "token"), "a.jwt.token");
  vi.stubEnv("AWS_ACCESS_KEY_ID", undefined);
  vi.stubEnv("AWS_SECRET_ACCESS_KEY", undefined);
  vi.stubEnv("AWS_WEB_IDENTITY_TOKEN_FILE", join(folder, "token"));
  vi.stubEnv("AWS_ROLE_ARN", "arn:aws:iam::123456789012:role/backup");
  await bucket.put("key", bytes, true);
  expect(mock.count("assumeRole")).toBe(1);
  mock.failNext("get", "drop");
  refusals = [503, 502];
  expect((await bucket.read("key", 0, bytes.length))?.bytes.equals(bytes)).toBe(true);
  expect([refusals, new Set(targets)]).toEqual([[], new Set([target])]);
});

test("an idle tunnel that the proxy has closed is not used again", async () => {
  await requireProxy();
  await bucket.remove("key");
  // The proxy is the first server to accept a connection.
  const tunnel = (sockets[0] as Socket).end();
  await expect.poll(() => tunnel.readableEnded).toBe(true);
  await bucket.remove("key");
  expect([mock.count("delete"), targets.length]).toEqual([2, 2]);
});

test("a proxy's refusal is reported at once, and without the password", async () => {
  await requireProxy();
  vi.stubEnv("HTTPS_PROXY", process.env.HTTPS_PROXY?.replace("ann", "bob"));
  await expect(bucket.remove("key")).rejects.toMatchObject({
    message: expect.stringMatching(/^(?!.*hunter2).*\(from HTTPS_PROXY\): it answered 407/),
    hint: expect.stringContaining("NO_PROXY"),
  });
  expect(targets).toHaveLength(1);
});

test("the certificate behind a proxy must match the server's name", async () => {
  await requireProxy("localhost");
  await expect(bucket.remove("key")).rejects.toThrow("does not match");
});

test("a CA bundle that was replaced is read again after a failure", async () => {
  await requireProxy();
  await writeFile(join(folder, "ca.pem"), (await makeCertificate("other")).cert);
  await expect(bucket.remove("key")).rejects.toThrow("certificate");
  await writeFile(join(folder, "ca.pem"), pair.cert);
  await bucket.remove("key");
});

test("a server in NO_PROXY is reached directly", async () => {
  vi.stubEnv("AWS_ENDPOINT_URL", `https://127.0.0.1:${tlsPort}`);
  vi.stubEnv("NO_PROXY", "example.invalid, 127.0.0.0/8");
  await bucket.remove("key");
  expect([mock.count("delete"), targets]).toEqual([1, []]);
});

test.each(["", "*"])("a server needs AWS_CA_BUNDLE if NO_PROXY is %j", async (exceptions) => {
  vi.stubEnv("AWS_ENDPOINT_URL", `https://127.0.0.1:${tlsPort}`);
  vi.stubEnv("NO_PROXY", exceptions);
  vi.stubEnv("AWS_CA_BUNDLE", undefined);
  const hint = expect.stringContaining("AWS_CA_BUNDLE");
  await expect(bucket.remove("key")).rejects.toMatchObject({ hint });
  expect(mock.requests).toEqual([]);
});
