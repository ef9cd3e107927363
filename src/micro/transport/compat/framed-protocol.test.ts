// Tests the framed protocol against peers that use another protocol, send garbage, stall, never
// read or ignore flow control.

import { connect, createServer, type Socket as NetSocket } from "node:net";
import {
  array,
  asyncProperty,
  assert as check,
  constantFrom,
  integer,
  tuple,
  uint8Array,
} from "fast-check";
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import {
  bytesOf,
  codeOf,
  EchoService,
  errorOf,
  headOf,
  textOf,
} from "../../../../test/contracts/echo-service.ts";
import { disableTimeouts } from "../../../../test/support/disable-timeouts.ts";
import { ignoreStalls } from "../../../../test/support/ignore-stalls.ts";
import { scaled } from "../../../../test/support/length.ts";
import { Status } from "../../../base/status.ts";
import { patience } from "../../../base/testing/patience.ts";
import { systemNetwork } from "../../../io/net/network.ts";
import { fastClock } from "../../../io/testing/fast-clock.ts";
import { TcpTransport } from "../tcp-transport.ts";
import type { TransportListener } from "../transport.ts";
import { encodeHead, FrameKind, protocolName, windowBytes } from "./frames.ts";

ignoreStalls();

const transport = new TcpTransport();
let service: EchoService;
let listener: TransportListener;
const closers: (() => unknown)[] = [];

beforeEach(async () => {
  service = new EchoService();
  listener = await transport.listen("127.0.0.1:0", service);
});

afterEach(async () => {
  for (const close of closers.splice(0)) await close();
  await listener.close();
});

function frame(kind: number, id: number, ...parts: readonly Uint8Array[]): Buffer {
  const payload = Buffer.concat(parts);
  const header = Buffer.alloc(8);
  header.writeUInt32BE(((kind << 24) | id) >>> 0);
  header.writeUInt32BE(payload.length, 4);
  return Buffer.concat([header, payload]);
}

interface RawPeer {
  readonly socket: NetSocket;
  readonly received: () => Buffer;
  /** Returns the most recently received bytes. */
  readonly latest: () => Buffer;
  readonly isClosed: () => boolean;
}

async function dialRaw(): Promise<RawPeer> {
  const [host = "", port] = listener.address.split(":");
  const socket = connect(Number(port), host);
  const chunks: Buffer[] = [];
  let isClosed = false;
  socket.on("data", (chunk) => chunks.push(chunk));
  socket.on("error", () => undefined);
  socket.on("close", () => {
    isClosed = true;
  });
  closers.push(() => socket.destroy());
  const peer = {
    socket,
    received: () => Buffer.concat(chunks),
    latest: () => Buffer.concat(chunks.slice(-3)),
    isClosed: () => isClosed,
  };
  await vi.waitFor(() => expect(peer.received().length).toBeGreaterThan(8), patience);
  return peer;
}

async function expectService(): Promise<void> {
  const connection = transport.dial(listener.address);
  const reply = await connection.call(headOf("echo"), bytesOf("still here"));
  expect(textOf(reply.body)).toBe("still here");
  await connection.close();
}

test("disconnects a client that uses another protocol", async () => {
  disableTimeouts();
  const peer = await dialRaw();
  peer.socket.write("POST /test.Echo/echo HTTP/1.1\r\nhost: x\r\ncontent-length: 0\r\n\r\n");
  await vi.waitFor(() => expect(peer.isClosed()).toBe(true), patience);
  await expectService();
});

test("reports a call as not executed if the server uses another protocol", async () => {
  const server = createServer((socket) => {
    socket.on("error", () => undefined);
    socket.end("SSH-2.0-OpenSSH_9.9\r\n");
  });
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  const { port } = server.address() as { port: number };
  const connection = transport.dial(`127.0.0.1:${port}`, { connectTimeoutMs: 2_000 });
  closers.push(
    () => connection.close(),
    () => server.close(),
  );
  const error = await errorOf(connection.call(headOf("echo"), bytesOf("")));
  expect(error).toMatchObject({ code: Status.UNAVAILABLE });
  expect(transport.wasNotExecuted(error)).toBe(true);
});

test("pings a silent server and disconnects if it does not respond", async () => {
  const chunks: Buffer[] = [];
  const server = createServer((socket) => {
    socket.on("error", () => undefined);
    socket.on("data", (chunk) => chunks.push(chunk));
    socket.write(frame(FrameKind.hello, 0, protocolName));
  });
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  const { port } = server.address() as { port: number };
  // The clock runs 60 times faster than real time.
  const fast = fastClock(60);
  // The readings are coarse, so the call is sent at the same clock time at which the server's hello arrives.
  const clock = { ...fast, now: () => Math.ceil(fast.now() / 5_000) * 5_000 };
  const options = { connectTimeoutMs: 600_000 };
  const connection = new TcpTransport(systemNetwork, clock).dial(`127.0.0.1:${port}`, options);
  closers.push(
    () => connection.close(),
    () => server.close(),
  );
  const head = headOf("echo", { timeoutMs: Number.POSITIVE_INFINITY });
  const error = await errorOf(connection.call(head, bytesOf("")));
  expect(error).toMatchObject({ code: Status.UNAVAILABLE });
  expect((error as Error).message).toContain("does not answer");
  expect(transport.wasNotExecuted(error)).toBe(false);
  expect(Buffer.concat(chunks).includes(frame(FrameKind.ping, 0))).toBe(true);
});

test("fails only the call, not the connection, for a malformed head", async () => {
  const peer = await dialRaw();
  const before = peer.received().length;
  const heads = [Buffer.alloc(3), Buffer.alloc(12, 0xff), Buffer.alloc(12), Buffer.from("x")];
  for (const [i, head] of heads.entries()) peer.socket.write(frame(FrameKind.call, i + 1, head));
  const odd = JSON.stringify(["s", "e", "t", { a: 1 }]);
  const head = Buffer.alloc(12);
  head.writeUInt32BE(odd.length, 8);
  peer.socket.write(frame(FrameKind.call, 9, head, Buffer.from(odd)));
  peer.socket.write(frame(FrameKind.call, 10, encodeHead(headOf("echo"), 1_000), bytesOf("fine")));
  await vi.waitFor(() => expect(peer.received().includes("fine")).toBe(true), patience);
  expect(
    peer
      .received()
      .subarray(before)
      .toString()
      .match(/malformed/g),
  ).toHaveLength(5);
});

test("keeps serving after random frames", async () => {
  const frames = array(
    tuple(integer({ min: 0, max: 14 }), constantFrom(0, 1, 2), uint8Array({ maxLength: 40 })),
    { minLength: 1, maxLength: 30 },
  );
  await check(
    asyncProperty(frames, async (list) => {
      const peer = await dialRaw();
      const opening = ["chat", "echo"].map((endpoint, i) =>
        frame(i === 0 ? FrameKind.open : FrameKind.call, i + 1, encodeHead(headOf(endpoint), 1e6)),
      );
      peer.socket.end(Buffer.concat([...opening, ...list.map((one) => frame(...one))]));
      await vi.waitFor(() => expect(peer.isClosed()).toBe(true), patience);
    }),
    { numRuns: scaled(40) },
  );
  await expectService();
});

test("ends a stream that exceeds its flow-control window", async () => {
  const peer = await dialRaw();
  peer.socket.write(frame(FrameKind.open, 1, encodeHead(headOf("sink"), 60_000)));
  const message = frame(FrameKind.message, 1, Buffer.alloc(10_000));
  const count = Math.ceil(windowBytes / 10_000) + 20;
  for (let i = 0; i < count; i++) peer.socket.write(message);
  await vi.waitFor(() => {
    expect(peer.received().includes("exceeded its flow-control window")).toBe(true);
  }, patience);
  await expectService();
});

test("stops reading from a client that does not read its replies", async () => {
  const peer = await dialRaw();
  peer.socket.pause();
  const head = encodeHead(headOf("large"), Number.POSITIVE_INFINITY);
  let sent = 0;
  const isTaken = async (): Promise<boolean> => {
    peer.socket.write(frame(FrameKind.call, ++sent, head, bytesOf("1000000")));
    const taken = vi.waitFor(() => expect(service.heads).toHaveLength(sent), { timeout: 1_000 });
    return (await errorOf(taken)) === undefined;
  };
  while (await isTaken()) expect(sent).toBeLessThan(100);
  await expectService();
  peer.socket.resume();
  await vi.waitFor(() => expect(service.heads).toHaveLength(sent + 1), patience);
});

test("fails calls when too many reply bytes are unread", async () => {
  const peer = await dialRaw();
  peer.socket.pause();
  const head = encodeHead(headOf("large"), Number.POSITIVE_INFINITY);
  const calls = Array.from({ length: 100 }, (_, i) =>
    frame(FrameKind.call, i + 1, head, bytesOf("1000000")),
  );
  // Send all calls at once, so that the server reads them before its first reply.
  peer.socket.write(Buffer.concat(calls));
  await vi.waitFor(() => expect(service.heads.length).toBe(100), patience);
  peer.socket.resume();
  await vi.waitFor(() => {
    expect(peer.latest().includes("earlier replies have not been read")).toBe(true);
  }, patience);
});

test("ignores a reply with an unknown id and a repeated hello", async () => {
  const server = createServer((socket) => {
    socket.on("error", () => undefined);
    socket.write(frame(FrameKind.hello, 0, protocolName));
    socket.on("data", () => {
      const reply = [Buffer.alloc(4), bytesOf("hi")];
      socket.write(Buffer.concat([frame(FrameKind.reply, 77, ...reply), frame(FrameKind.ping, 0)]));
      socket.write(frame(FrameKind.hello, 0, protocolName));
      socket.write(frame(FrameKind.reply, 1, ...reply));
      socket.write(frame(FrameKind.reply, 2, Buffer.alloc(4, 0xff)));
    });
  });
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  const { port } = server.address() as { port: number };
  const connection = transport.dial(`127.0.0.1:${port}`);
  closers.push(
    () => connection.close(),
    () => server.close(),
  );
  const [first, second] = [1, 2].map(() => connection.call(headOf("echo"), bytesOf("")));
  const code = codeOf(second as Promise<unknown>);
  expect(textOf((await first)?.body as Uint8Array)).toBe("hi");
  expect(await code).toBe(Status.INVALID_ARGUMENT);
});
