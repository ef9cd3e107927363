// Tests that the transport waits for a peer that is distant or behind a narrow link. The sockets are
// real, and the peer advances the transport's clock before each of its steps.

import { once } from "node:events";
import http from "node:http";
import https from "node:https";
import net from "node:net";
import tls from "node:tls";
import { expect, onTestFinished, test, vi } from "vitest";
import { silentLogger } from "../../base/log/logger.ts";
import { Random } from "../../base/random.ts";
import { systemDisk } from "../../io/disk/disk.ts";
import { ManualClock } from "../../io/testing/manual-clock.ts";
import { MessageType } from "../raft/message.ts";
import { peerLimitsFor } from "./peer-context.ts";
import { paths } from "./peer-protocol.ts";
import { PeerTransport } from "./peer-transport.ts";
import { probeReply } from "./prober.ts";
import { aMessage } from "./testing/any-message.ts";
import { makeCertificate } from "./testing/certificates.ts";
import { RecordingHandler } from "./testing/test-member.ts";

async function connectTo(server: net.Server, electionTimeoutMs: number, ca?: string | Buffer) {
  await once(server.listen(0, "127.0.0.1"), "listening");
  const clock = new ManualClock();
  const identity = { memberId: 1n, clusterId: 1n, peerUrls: [], serverVersion: "3.7.3" };
  const transport = new PeerTransport(
    { identity, tls: ca ? { ca } : undefined, limits: peerLimitsFor(electionTimeoutMs) },
    { clock, disk: systemDisk, random: new Random(1), log: silentLogger },
  );
  onTestFinished(() => transport.close().then(() => void server.close()));
  transport.start(new RecordingHandler());
  const { port } = server.address() as net.AddressInfo;
  transport.addPeer(2n, [`${ca ? "https" : "http"}://127.0.0.1:${port}`]);
  return { clock, transport };
}

function nextResponse(server: net.Server, path: string): Promise<http.ServerResponse> {
  return new Promise((resolve) =>
    server.on("request", (request, response) => request.resume().url === path && resolve(response)),
  );
}

test.each([
  { electionTimeoutMs: 1000, roundTripMs: 1200 },
  { electionTimeoutMs: 1000, roundTripMs: 1990 },
  { electionTimeoutMs: 10_000, roundTripMs: 8000 },
])("the first TLS dial opens a stream: %o", async ({ electionTimeoutMs, roundTripMs }) => {
  const pair = await makeCertificate("peer");
  const [link, peer] = [net.createServer(), https.createServer(pair)];
  const { clock, transport } = await connectTo(link, electionTimeoutMs, pair.cert);
  // No socket connects before the next turn of the event loop.
  await new Promise(process.nextTick);
  clock.advance(roundTripMs);
  const [socket] = await once(link, "connection");
  await once(socket, "readable");
  clock.advance(roundTripMs);
  peer.emit("connection", socket);
  peer.once("request", (_, response) => {
    clock.advance(roundTripMs);
    response.writeHead(200, { "X-Server-Version": "3.7.3" }).flushHeaders();
  });
  await expect.poll(() => transport.streamsWith(2n)).toBe(1);
});

test.each([
  { electionTimeoutMs: 1000, bytes: 1_000_000, tookMs: 30_000, failures: 0 },
  { electionTimeoutMs: 5000, bytes: 1, tookMs: 15_000, failures: 0 },
  { electionTimeoutMs: 1000, bytes: 1, tookMs: 11_000, failures: 1 },
])("the timeout of a POST allows for size and distance: %o", async (row) => {
  const peer = http.createServer();
  const { clock, transport } = await connectTo(peer, row.electionTimeoutMs);
  const context = Buffer.alloc(row.bytes);
  transport.send([aMessage({ type: MessageType.heartbeat, from: 1n, to: 2n, context })]);
  const response = await nextResponse(peer, paths.raft);
  clock.advance(row.tookMs);
  response.writeHead(204).end();
  const { sentBytes, sendFailures } = transport.metrics.of(2n);
  await expect.poll(() => sentBytes.value + sendFailures.value).toBeGreaterThan(0);
  expect(sendFailures.value).toBe(row.failures);
});

test("a probe measures a distant peer", async () => {
  const peer = http.createServer();
  const { clock, transport } = await connectTo(peer, 5000);
  clock.advance(1000);
  const response = await nextResponse(peer, paths.probing);
  clock.advance(12_000);
  response.end(probeReply(clock.wallNow()));
  await expect.poll(() => transport.health()[0]?.roundTripMs).toBe(12_000);
});

test("a probe does not take a slow handshake for clock drift", async () => {
  const pair = await makeCertificate("peer");
  const peer = https.createServer(pair);
  const { clock, transport } = await connectTo(peer, 1000, pair.cert);
  peer.on("connection", () => clock.advance(800));
  clock.advance(1000);
  (await nextResponse(peer, paths.probing)).end(probeReply(clock.wallNow()));
  await expect.poll(() => transport.health()[0]?.clockDriftMs).toBeDefined();
  expect(transport.health()[0]?.clockDriftMs).toBeCloseTo(0, -1);
});

test("all dials share one TLS context", async () => {
  const { cert } = await makeCertificate("peer");
  const create = vi.spyOn(tls, "createSecureContext");
  onTestFinished(() => create.mockRestore());
  const { transport } = await connectTo(
    net.createServer((socket) => socket.destroy()),
    1000,
    cert,
  );
  transport.send([aMessage({ type: MessageType.heartbeat, from: 1n, to: 2n })]);
  expect(create).toHaveBeenCalledOnce();
});
