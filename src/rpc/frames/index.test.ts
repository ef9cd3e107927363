import { AsyncLocalStorage } from "node:async_hooks";
import { once } from "node:events";
import net from "node:net";
import { afterEach, expect, test, vi } from "vitest";
import { patience } from "../../base/testing/patience.ts";
import {
  connectFrames,
  type Frame,
  type FrameConnection,
  type FrameListener,
  type FrameListenOptions,
  listenFrames,
  Status,
} from "./index.ts";

const open: (FrameListener | FrameConnection)[] = [];
afterEach(async () => {
  await Promise.all(open.splice(0).map((one) => one.close()));
});

async function echo(connection: FrameConnection): Promise<void> {
  for await (const { type, payload } of connection) await connection.send(type, payload);
}

async function listen(serve = echo, more: Partial<FrameListenOptions> = {}) {
  const listener = await listenFrames({ port: 0, ...more }, serve);
  open.push(listener);
  return listener;
}

async function connect(port: number): Promise<FrameConnection> {
  const connection = await connectFrames({ port });
  open.push(connection);
  return connection;
}

const texts = (frames: readonly Frame[]) => frames.map(({ payload }) => payload.toString());

test("echoes frames of any length intact and in order", async () => {
  const client = await connect((await listen()).port);
  const sent = ["", "a", "grüße", "b".repeat(300_000), "c".repeat(1024 * 1024), "d"];
  const sending = (async () => {
    for (const [type, text] of sent.entries()) await client.send(type, text);
    client.end();
  })();
  const received: Frame[] = [];
  for await (const frame of client) received.push(frame);
  await sending;
  expect(texts(received)).toEqual(sent);
  expect(received.map(({ type }) => type)).toEqual([0, 1, 2, 3, 4, 5]);
});

test("applies backpressure while the receiver does not read, and delivers all frames later", async () => {
  let served: FrameConnection | undefined;
  const { port } = await listen(async (connection) => {
    served = connection;
    await new Promise(() => {});
  });
  const client = await connect(port);
  const payload = Buffer.alloc(100_000, 1);
  let sent = 0;
  const sending = (async () => {
    for (; sent < 200; sent++) await client.send(1, payload);
    client.end();
  })();
  await vi.waitFor(() => expect(served).toBeDefined(), patience);
  let before = -1;
  await vi.waitFor(() => {
    const isStuck = sent === before;
    before = sent;
    expect(isStuck).toBe(true);
  }, patience);
  expect(sent).toBeLessThan(200);
  let received = 0;
  while ((await served?.receive()) !== undefined) received++;
  await sending;
  expect(received).toBe(200);
});

test("eventually rejects sends that are never awaited", async () => {
  const { port } = await listen(() => new Promise(() => {}));
  const client = await connect(port);
  const payload = Buffer.alloc(1024 * 1024);
  const sending = Array.from({ length: 20 }, () => client.send(1, payload));
  await expect(Promise.all(sending)).rejects.toThrow("wait for each call of send");
  client.destroy();
  await Promise.allSettled(sending);
});

test("an oversized frame or another protocol closes only that connection, with one clear error", async () => {
  const errors: string[] = [];
  const { port } = await listen(echo, {
    payloadBytesMax: 10,
    onError: ({ message }, { remoteAddress }) => errors.push(message.replace(remoteAddress, "X")),
  });
  const stays = await connect(port);
  const client = await connect(port);
  await client.send(1, "more than ten");
  await expect(client.receive()).resolves.toBeUndefined();
  const browser = net.connect(port, "127.0.0.1").on("error", () => {});
  browser.write("GET / HTTP/1.1\r\n\r\n");
  const advice = "The peer may be using a different protocol";
  await vi.waitFor(() => {
    expect(errors).toEqual([
      `A frame from X is too long: 13 bytes, at most 10 are allowed. ${advice}`,
      `A frame from X is too long: 790644820 bytes, at most 10 are allowed. ${advice}`,
    ]);
  }, patience);
  await stays.send(1, "still here");
  expect((await stays.receive())?.payload.toString()).toBe("still here");
});

test("distinguishes an end in the middle of a frame from an end between frames", async () => {
  const ends: string[] = [];
  const { port } = await listen(
    async (connection) => {
      await echo(connection);
      ends.push("orderly");
    },
    { onError: ({ message }) => ends.push(message) },
  );
  net.connect(port, "127.0.0.1").end(Buffer.from("0000000100000001ff", "hex"));
  await vi.waitFor(() => expect(ends).toEqual(["orderly"]), patience);
  net.connect(port, "127.0.0.1").end(Buffer.from("0000000100000003ff", "hex"));
  await vi.waitFor(
    () => expect(ends[1]).toContain("lost: it ended in the middle of a frame"),
    patience,
  );
});

test("explains why a frame cannot be sent", async () => {
  const client = await connect((await listen()).port);
  for (const other of [5, null, undefined, [1], Promise.resolve("x")] as never[]) {
    await expect(client.send(1, other)).rejects.toThrow("pass a string, or bytes");
  }
  await client.send(1, Uint16Array.of(300) as never);
  expect([...((await client.receive())?.payload ?? [])]).toEqual([44, 1]);
  await expect(client.send(-1, "")).rejects.toThrow("invalid type -1");
  await expect(client.send(1, Buffer.alloc(2 ** 20 + 1))).rejects.toThrow("at most 1048576");
  const waiting = client.receive();
  await expect(client.receive()).rejects.toThrow("another receive() call is already pending");
  client.end();
  await expect(client.send(1, "")).rejects.toThrow("the connection has ended");
  await expect(waiting).resolves.toBeUndefined();
});

test("suggests a remedy for a port in use and for a refused connection", async () => {
  const listener = await listen();
  const { port } = listener;
  await expect(listenFrames({ port }, echo)).rejects.toMatchObject({
    code: Status.UNAVAILABLE,
    message: `Cannot listen on 127.0.0.1:${port}: the port is already in use. Stop the program that uses it, or choose another port`,
  });
  await listener.close();
  await expect(connectFrames({ port })).rejects.toThrow("Start the server first");
  await expect(connectFrames({ port: 70_000 })).rejects.toThrow("a number up to 65535");
});

test("a failing onError callback causes a process warning", async () => {
  const warned = once(process, "warning");
  const fail = async () => {
    throw new Error("a bug");
  };
  const { port } = await listen(fail, { onError: fail });
  expect(await (await connect(port)).receive()).toBeUndefined();
  expect((await warned)[0]).toMatchObject({ message: "a bug" });
});

test("closing the listener ends every connection", async () => {
  const listener = await listen();
  const client = await connect(listener.port);
  await client.send(1, "a");
  await client.receive();
  const ended = client.receive();
  await Promise.all([listener.close(), ended.then(() => client.close())]);
  await expect(ended).resolves.toBeUndefined();
});

test("runs each connection's handler in its own async context", async () => {
  const storage = new AsyncLocalStorage<string>();
  const { port } = await listen((connection) => {
    if (storage.getStore() === undefined) storage.enterWith(connection.remoteAddress);
    return connection.send(1, storage.getStore() ?? "");
  });
  const greeting = async () => (await (await connect(port)).receive())?.payload.toString();
  expect(await greeting()).not.toBe(await greeting());
});

test("a send after close rejects without causing an unhandled rejection", async () => {
  const client = await connect((await listen()).port);
  await client.close();
  client.send(1, "too late");
  await new Promise((resolve) => setImmediate(resolve));
  await expect(client.send(1, "too late")).rejects.toMatchObject({ code: Status.UNAVAILABLE });
});

test("connectFrames does not use the default host if another option names one", async () => {
  const { port } = await listen();
  for (const name of ["hostname", "address", "Host"]) {
    await expect(connectFrames({ port, [name]: "prod.invalid" })).rejects.toMatchObject({
      code: Status.INVALID_ARGUMENT,
      message: expect.stringContaining("use host"),
    });
  }
});
