// Tests listeners on I/O threads with real sockets. client-tls.member.test.ts covers TLS.

import { createHash } from "node:crypto";
import { once } from "node:events";
import { connect } from "node:net";
import { afterAll, expect, onTestFinished, test, vi } from "vitest";
import { Random } from "../../../base/random.ts";
import { patience } from "../../../base/testing/patience.ts";
import { installation } from "../../installation.ts";
import type { Connection, ConnectionHandler } from "../network.ts";
import { maxBacklogBytes } from "./linked-connection.ts";
import { ThreadedNetwork } from "./threaded-network.ts";

const network = new ThreadedNetwork(2);
afterAll(() => network.close());

const ignore: ConnectionHandler = { onData() {}, onWritable() {}, onEnd() {}, onClose() {} };
const hash = (parts: Uint8Array[]) => createHash("sha1").update(Buffer.concat(parts)).digest("hex");

async function listen(onConnection: (connection: Connection) => void) {
  const listener = await network.listen({}, onConnection);
  onTestFinished(() => listener.close());
  return listener;
}

function dial(port: number) {
  const socket = connect({ host: "127.0.0.1", port, allowHalfOpen: true }).on("error", () => {});
  onTestFinished(() => void socket.destroy());
  return socket;
}

/** Returns both ends of a new connection. */
async function pair() {
  let accept: (connection: Connection) => void;
  const accepted = new Promise<Connection>((resolve) => {
    accept = resolve;
  });
  const { port } = await listen((connection) => accept(connection));
  return { socket: dial(port), connection: await accepted };
}

test("keeps the bytes of concurrent connections apart and in order while both sides pause", async () => {
  const random = new Random(1);
  const pool = random.bytes(1_000_000);
  const { port } = await listen((connection) => {
    connection.handler = {
      ...ignore,
      onData: (chunk) => {
        const isTaken = connection.write(chunk);
        if (isTaken && random.chance(0.7)) return;
        connection.pause();
        if (isTaken) setImmediate(() => connection.resume());
      },
      onWritable: () => connection.resume(),
      onEnd: () => connection.end(),
    };
  });
  const echo = async () => {
    const socket = dial(port);
    const sent = Array.from({ length: 30 }, () =>
      pool.subarray(random.below(1000)).subarray(0, random.pick([1, 100, 70_000, 900_000])),
    );
    for (const part of sent) socket.write(part);
    socket.end();
    const received = [];
    for await (const chunk of socket) received.push(chunk);
    expect(hash(received)).toBe(hash(sent));
  };
  await Promise.all(Array.from({ length: 4 }, echo));
});

test("holds a bounded number of bytes for a paused connection", async () => {
  const { socket, connection } = await pair();
  const sizes: number[] = [];
  connection.handler = { ...ignore, onData: ({ length }) => sizes.push(length) };
  connection.pause();
  socket.write(Buffer.alloc(32_000_000));
  // Another connection's round trips give the threads time to read ahead.
  for (let i = 0; i < 10; i++) await pair();
  expect(sizes).toEqual([]);
  connection.resume();
  await vi.waitFor(() => expect(sizes.reduce((a, b) => a + b, 0)).toBe(32_000_000), patience);
  expect(sizes[0]).toBeLessThan(2 * maxBacklogBytes);
});

test("sends everything that was written before a graceful close to a slow client", async () => {
  const { socket, connection } = await pair();
  let writtenBytes = 0;
  const write = (bytes: number) => {
    writtenBytes += bytes;
    return connection.write(Buffer.alloc(bytes));
  };
  expect(write(20_000_000)).toBe(false);
  connection.end();
  connection.destroy();
  let readBytes = 0;
  for await (const chunk of socket) readBytes += chunk.length;
  expect(readBytes).toBe(writtenBytes);
});

test("reports a reset by the client, and closes the socket on destroy", async () => {
  const reset = await pair();
  const onClose = vi.fn();
  reset.connection.handler = { ...ignore, onClose };
  expect(reset.connection.remoteAddress).toBe(`127.0.0.1:${reset.socket.localPort}`);
  reset.socket.resetAndDestroy();
  await vi.waitFor(() => expect(onClose).toHaveBeenCalledOnce(), patience);
  expect(onClose.mock.calls[0]?.[0]).toMatchObject({ code: "ECONNRESET" });

  const { socket, connection } = await pair();
  connection.destroy();
  await once(socket.resume(), "end");
});

test("rejects with the system's error if the address is in use", async () => {
  const { port } = await listen(() => {});
  await expect(network.listen({ port }, () => {})).rejects.toMatchObject({ code: "EADDRINUSE" });
});

test("names the remedy if the thread cannot start", async () => {
  const entry = vi.spyOn(installation, "threadEntry").mockReturnValue(new URL("file:///absent.js"));
  onTestFinished(() => entry.mockRestore());
  const broken = new ThreadedNetwork(1);
  await expect(broken.listen({}, () => {})).rejects.toThrow("Set --io-threads to 0");
  await broken.close();
});
