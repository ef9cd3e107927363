// The contract that every transport of the service toolkit must satisfy.

import { afterEach, describe, expect, it, vi } from "vitest";
import { Status } from "../../src/base/status.ts";
import { patience } from "../../src/base/testing/patience.ts";
import { type Network, systemNetwork } from "../../src/io/net/network.ts";
import { GrpcTransport } from "../../src/micro/transport/grpc-transport.ts";
import { HttpTransport } from "../../src/micro/transport/http-transport.ts";
import { MemoryTransport } from "../../src/micro/transport/memory-transport.ts";
import { TcpTransport } from "../../src/micro/transport/tcp-transport.ts";
import type {
  Connection,
  DialOptions,
  ListenOptions,
  Transport,
  TransportListener,
  TransportTls,
} from "../../src/micro/transport/transport.ts";
import { TestAuthority } from "../../src/store/config/testing/test-authority.ts";
import { neverMs } from "../support/disable-timeouts.ts";
import { ignoreStalls } from "../support/ignore-stalls.ts";
import {
  allOf,
  bytesOf,
  codeOf,
  EchoService,
  errorOf,
  headOf,
  storage,
  textOf,
} from "./echo-service.ts";

ignoreStalls();

/**
 * A network that erases the HTTP/2 offer from a server's greeting, so that clients behave like
 * those of version 0.1.
 */
const withoutHttp2Offer: Network = {
  ...systemNetwork,
  async connect(options) {
    const connection = await systemNetwork.connect(options);
    connection.pause();
    setImmediate(() => {
      const { handler } = connection;
      connection.handler = { ...handler, onData: (hello) => handler.onData(hello.fill(0, 3, 4)) };
      connection.resume();
    });
    return connection;
  },
};

const transports: Readonly<Record<string, () => Transport>> = {
  memory: () => new MemoryTransport(),
  tcp: () => new TcpTransport(),
  "portal-micro/1": () => new TcpTransport(withoutHttp2Offer),
  grpc: () => new GrpcTransport(),
  http: () => new HttpTransport(),
};

describe.each(Object.keys(transports))("the %s transport", (name) => {
  const transport = (transports[name] as () => Transport)();
  const opened: (Connection | TransportListener)[] = [];

  afterEach(async () => {
    await Promise.all(opened.splice(0).map((one) => one.close(0)));
  });

  async function listen(
    address = "127.0.0.1:0",
    options?: ListenOptions,
  ): Promise<{ service: EchoService; listener: TransportListener }> {
    const service = new EchoService();
    const listener = await transport.listen(address, service, options);
    opened.push(listener);
    return { service, listener };
  }

  function dial(address: string, options?: DialOptions): Connection {
    const connection = transport.dial(address, options);
    opened.push(connection);
    return connection;
  }

  async function connect(options?: ListenOptions & DialOptions) {
    const { service, listener } = await listen(undefined, options);
    return { service, listener, connection: dial(listener.address, options) };
  }

  it("delivers a call with its head, headers and timeout, and returns the reply", async () => {
    const { service, connection } = await connect();
    const head = headOf("echo", { headers: { "x-id": "7 ~!" }, timeoutMs: 50_000 });
    const reply = await connection.call(head, bytesOf("héllo"));
    expect(textOf(reply.body)).toBe("héllo");
    expect(reply.headers).toMatchObject({ "x-seen": "7 ~!" });
    const [seen] = service.heads;
    expect(seen).toMatchObject({ ...head, timeoutMs: expect.any(Number) });
    expect(seen?.timeoutMs).toBeGreaterThan(0);
    expect(seen?.timeoutMs).toBeLessThanOrEqual(50_000);
    expect(service.peers[0]).toMatch(name === "memory" ? /^memory$/ : /^127\.0\.0\.1:\d+$/);
  });

  it("preserves the content type, and supports calls without a timeout", async () => {
    const { service, connection } = await connect();
    for (const contentType of ["application/protobuf", "text/plain", "application/octet-stream"]) {
      const head = headOf("echo", { contentType, timeoutMs: Number.POSITIVE_INFINITY });
      await connection.call(head, new Uint8Array(0));
      expect(service.heads.at(-1)).toMatchObject({ contentType, timeoutMs: Infinity });
    }
  });

  it("accepts fractional and very large timeouts", async () => {
    const { connection } = await connect();
    for (const timeoutMs of [0.5 + 1e10, Number.MAX_SAFE_INTEGER, 1e300]) {
      const reply = await connection.call(headOf("echo", { timeoutMs }), bytesOf("a"));
      expect(textOf(reply.body)).toBe("a");
    }
  });

  it("runs each handler in its own async context, separate from the caller's", async () => {
    const { connection } = await connect();
    const enter = (text: string) =>
      storage.run(`caller ${text}`, async () => {
        const reply = await connection.call(headOf("enter"), bytesOf(text));
        expect(storage.getStore()).toBe(`caller ${text}`);
        return textOf(reply.body);
      });
    const stream = () =>
      storage.run("streaming caller", () => {
        const socket = connection.open(headOf("enterStream"));
        socket.end();
        return allOf(socket);
      });
    for (let i = 0; i < 3; i++) {
      expect(await enter(String(i))).toBe("nothing");
      expect(await stream()).toEqual(["nothing"]);
    }
    const together = [enter("a"), stream(), enter("b"), stream(), enter("c")];
    expect((await Promise.all(together)).flat()).toEqual(Array(5).fill("nothing"));
  });

  it("runs a handler's abort listeners in that handler's async context", async () => {
    const { service, connection } = await connect();
    const caller = new AbortController();
    const calls = ["a", "b", "c"].map((text) =>
      codeOf(connection.call(headOf("hang"), bytesOf(text), { signal: caller.signal })),
    );
    await vi.waitFor(() => expect(service.heads).toHaveLength(3), patience);
    caller.abort();
    expect(await Promise.all(calls)).toEqual(Array(3).fill(Status.CANCELLED));
    await vi.waitFor(() => expect(service.abortContexts.sort()).toEqual(["a", "b", "c"]), patience);
  });

  it("shares no memory between the two ends", async () => {
    const { connection } = await connect();
    const sent = bytesOf("abc");
    const reply = await connection.call(headOf("echo"), sent);
    reply.body.fill(0);
    expect(textOf(sent)).toBe("abc");
  });

  it("propagates the code and message of a status error, and hides other errors", async () => {
    const { connection } = await connect();
    for (let code = 1; code <= Status.UNAUTHENTICATED; code++) {
      const error = await errorOf(connection.call(headOf("fail"), bytesOf(String(code))));
      expect(error).toMatchObject({ code, message: "as asked: 100 % ü" });
      expect(transport.wasNotExecuted(error)).toBe(false);
    }
    const crashed = connection.call(headOf("crash"), bytesOf(""));
    await expect(crashed).rejects.toMatchObject({
      code: Status.INTERNAL,
      message: "internal error",
    });
  });

  it("answers UNIMPLEMENTED for an unknown endpoint or service", async () => {
    const { connection } = await connect();
    const body = bytesOf("");
    expect(await codeOf(connection.call(headOf("nothing"), body))).toBe(Status.UNIMPLEMENTED);
    const other = headOf("echo", { service: "other" });
    expect(await codeOf(connection.call(other, body))).toBe(Status.UNIMPLEMENTED);
    expect(await codeOf(allOf(connection.open(headOf("nothing"))))).toBe(Status.UNIMPLEMENTED);
  });

  it("rejects invalid call heads", async () => {
    const { connection } = await connect();
    const heads = [
      headOf("a/b"),
      headOf("echo", { headers: { "X-Upper": "1" } }),
      headOf("echo", { headers: { host: "elsewhere" } }),
      headOf("echo", { headers: { text: "two\r\nlines" } }),
      headOf("echo", { headers: { long: "x".repeat(10_000) } }),
    ];
    for (const head of heads) {
      expect(await codeOf(connection.call(head, bytesOf("")))).toBe(Status.INVALID_ARGUMENT);
    }
  });

  it("supports bidirectional, server and client streams", async () => {
    const { connection } = await connect();
    const chat = connection.open(headOf("chat"));
    const replies = chat.messages[Symbol.asyncIterator]();
    for (const text of ["one", "", "three"]) {
      await chat.send(bytesOf(text));
      expect(textOf((await replies.next()).value as Uint8Array)).toBe(text);
    }
    chat.end();
    expect((await replies.next()).done).toBe(true);

    const count = connection.open(headOf("count"));
    await count.send(bytesOf("200"));
    count.end();
    expect(await allOf(count)).toEqual(Array.from({ length: 200 }, (_, i) => String(i)));

    const sum = connection.open(headOf("sum"));
    for (const one of ["1", "2", "3"]) await sum.send(bytesOf(one));
    sum.end();
    expect(await allOf(sum)).toEqual(["6"]);
  });

  it("lets a handler reply before it has read the whole stream", async () => {
    const { connection } = await connect();
    const stream = connection.open(headOf("first"));
    await stream.send(bytesOf("hello"));
    expect(await allOf(stream)).toEqual(["hello", "and no more"]);
    expect(await codeOf(stream.send(bytesOf("late")))).toBe(Status.CANCELLED);
  });

  it("delivers the messages that precede a stream's failure, and then the failure", async () => {
    const { connection } = await connect();
    const messages = connection.open(headOf("refuse")).messages[Symbol.asyncIterator]();
    expect(textOf((await messages.next()).value as Uint8Array)).toBe("before");
    await expect(messages.next()).rejects.toMatchObject({
      code: Status.FAILED_PRECONDITION,
      message: "not now",
    });
  });

  it("ends a call at both ends when its deadline passes", async () => {
    const { service, connection } = await connect();
    const head = headOf("hang", { timeoutMs: 100 });
    expect(await codeOf(connection.call(head, bytesOf("")))).toBe(Status.DEADLINE_EXCEEDED);
    const waiting = connection.open(headOf("wait", { timeoutMs: 100 }));
    expect(await codeOf(allOf(waiting))).toBe(Status.DEADLINE_EXCEEDED);
    await vi.waitFor(() => expect(service.aborts).toHaveLength(2), patience);
  });

  it("aborts the handler's signal when the caller cancels", async () => {
    const { service, connection } = await connect();
    const controller = new AbortController();
    const call = codeOf(
      connection.call(headOf("hang", { timeoutMs: neverMs }), bytesOf(""), controller),
    );
    const stream = connection.open(headOf("wait", { timeoutMs: neverMs }), controller);
    const read = codeOf(allOf(stream));
    const left = connection.open(headOf("count"));
    await left.send(bytesOf("1000000"));
    left.end();
    for await (const _ of left.messages) break;
    await vi.waitFor(() => expect(service.heads).toHaveLength(3), patience);
    controller.abort();
    expect(await call).toBe(Status.CANCELLED);
    expect(await read).toBe(Status.CANCELLED);
    const cancelled = connection.open(headOf("wait", { timeoutMs: neverMs }));
    cancelled.cancel();
    expect(await codeOf(allOf(cancelled))).toBe(Status.CANCELLED);
    await vi.waitFor(() => expect(service.aborts.length).toBeGreaterThanOrEqual(2), patience);
    expect(await codeOf(connection.call(headOf("echo"), bytesOf(""), controller))).toBe(
      Status.CANCELLED,
    );
  });

  it("reports calls to an unreachable address as not executed", async () => {
    const { listener } = await listen();
    await listener.close();
    await listener.close();
    const connection = dial(listener.address);
    const errors = await Promise.all([
      errorOf(connection.call(headOf("echo"), bytesOf(""))),
      errorOf(allOf(connection.open(headOf("chat")))),
      errorOf(dial("no address").call(headOf("echo"), bytesOf(""))),
    ]);
    for (const error of errors) {
      expect(error).toMatchObject({ code: Status.UNAVAILABLE });
      expect(transport.wasNotExecuted(error)).toBe(true);
    }
  });

  it("reconnects to a restarted server, and does not report interrupted calls as not executed", async () => {
    const { service, listener, connection } = await connect();
    const lost = errorOf(connection.call(headOf("hang"), bytesOf("")));
    const stream = errorOf(allOf(connection.open(headOf("wait"))));
    await vi.waitFor(() => expect(service.heads).toHaveLength(2), patience);
    // A second close() with a shorter grace period overrides the first.
    await Promise.all([listener.close(600_000), listener.close(0)]);
    for (const error of [await lost, await stream]) {
      expect(error).toMatchObject({ code: Status.UNAVAILABLE });
      expect(transport.wasNotExecuted(error)).toBe(false);
    }
    await vi.waitFor(() => expect(service.aborts).toHaveLength(2), patience);
    await listen(listener.address);
    await vi.waitFor(async () => {
      const reply = await connection.call(headOf("echo"), bytesOf("again"));
      expect(textOf(reply.body)).toBe("again");
    }, patience);
  });

  it("handles a thousand concurrent calls that start before the connection is ready", async () => {
    const { connection } = await connect();
    const calls = Array.from({ length: 1_000 }, async (_, i) => {
      const { body } = await connection.call(headOf("echo"), bytesOf(String(i)));
      return Number(textOf(body));
    });
    const replies = await Promise.all(calls);
    expect(replies).toEqual(Array.from({ length: 1_000 }, (_, i) => i));
  });

  it("handles concurrent large messages, and rejects those over the limit", async () => {
    const { connection } = await connect({ messageBytesMax: 1_000_000 });
    const body = Buffer.alloc(1_000_000, "0123456789");
    const replies = await Promise.all(
      Array.from({ length: 6 }, () => connection.call(headOf("echo"), body)),
    );
    for (const reply of replies) expect(body.equals(reply.body)).toBe(true);
    const { RESOURCE_EXHAUSTED } = Status;
    const longer = Buffer.alloc(1_000_001);
    expect(await codeOf(connection.call(headOf("echo"), longer))).toBe(RESOURCE_EXHAUSTED);
    const much = bytesOf("1000001");
    expect(await codeOf(connection.call(headOf("large"), much))).toBe(RESOURCE_EXHAUSTED);
    const stream = connection.open(headOf("chat"));
    void stream.send(longer);
    expect(await codeOf(allOf(stream))).toBe(RESOURCE_EXHAUSTED);
    expect((await connection.call(headOf("echo"), body)).body).toHaveLength(1_000_000);
  });

  it("applies backpressure to a fast sender without slowing other calls", async () => {
    const { service, connection } = await connect();
    const flood = connection.open(headOf("flood"));
    const messages = flood.messages[Symbol.asyncIterator]();
    await messages.next();
    let sent = -1;
    await vi.waitFor(
      () => {
        const before = sent;
        sent = service.sent;
        expect(sent).toBe(before);
      },
      { ...patience, interval: 200 },
    );
    expect(sent * 10_000).toBeLessThan(8_000_000);
    const sink = connection.open(headOf("sink"));
    let taken = 0;
    const total = 1_200;
    const filled = (async () => {
      for (; taken < total; taken++) await sink.send(Buffer.alloc(10_000));
      sink.end();
    })();
    await vi.waitFor(
      () => {
        const before = sent;
        sent = taken;
        expect(taken).toBe(before);
      },
      { ...patience, interval: 200 },
    );
    expect(taken * 10_000).toBeLessThan(8_000_000);
    expect((await connection.call(headOf("echo"), bytesOf("quick"))).body).toHaveLength(5);
    service.release();
    await filled;
    expect(await allOf(sink)).toEqual([String(total)]);
    flood.cancel();
  });

  it("completes calls while many streams are not being read", async () => {
    const { service, connection } = await connect();
    // The gRPC transport has a connection window of 8 MiB, which more unread streams would fill.
    const count = name === "grpc" ? 2 : 40;
    for (let i = 0; i < count; i++) connection.open(headOf("flood"));
    await vi.waitFor(() => expect(service.sent).toBeGreaterThan(count * 25), patience);
    const reply = await connection.call(headOf("large"), bytesOf("2000000"));
    expect(reply.body).toHaveLength(2_000_000);
  });

  it("does not mix up the headers of nearly identical calls", async () => {
    const { connection } = await connect();
    const ids = ["a", "a", "a", "b", "a", "b", "b", "b"];
    const replies = await Promise.all(
      ids.map((id) => connection.call(headOf("echo", { headers: { "x-id": id } }), bytesOf(""))),
    );
    expect(replies.map(({ headers }) => headers["x-seen"])).toEqual(ids);
  });

  it("closes under load without a failed call", async () => {
    const first = await listen();
    const second = await listen();
    const connections = [dial(first.listener.address), dial(second.listener.address)];
    let isDone = false;
    let calls = 0;
    let repeated = 0;
    const [short, long] = [bytesOf("x"), Buffer.alloc(300_000)];
    const callers = Array.from({ length: 50 }, async () => {
      while (!isDone) {
        for (const connection of connections) {
          try {
            // Some requests are large, so that they are still in transit when the server closes.
            const body = calls % 50 === 0 ? long : short;
            await connection.call(headOf("echo"), body);
            calls++;
            break;
          } catch (error) {
            // A call may be retried on the next node only if it was certainly not executed.
            if (!transport.wasNotExecuted(error)) throw error;
            repeated++;
          }
        }
      }
    });
    await vi.waitFor(() => expect(calls).toBeGreaterThan(500), patience);
    await first.listener.close(neverMs);
    const before = calls;
    await vi.waitFor(() => expect(calls).toBeGreaterThan(before + 200), patience);
    isDone = true;
    await Promise.all(callers);
    expect(repeated).toBeGreaterThan(0);
    expect(first.service.heads.length + second.service.heads.length).toBe(calls);
  });

  it.skipIf(name === "memory")(
    "supports TLS and verifies server and client certificates",
    async () => {
      const authority = await TestAuthority.create("authority");
      const [server, client] = await Promise.all([authority.issue("a"), authority.issue("b")]);
      const call = async (address: string, tls?: TransportTls): Promise<unknown> => {
        // A TLS server never greets a plaintext client, so that connection must time out.
        const connection = dial(address, tls === undefined ? { connectTimeoutMs: 500 } : { tls });
        const failed = connection.call(headOf("echo", { timeoutMs: 15_000 }), bytesOf(""));
        const error = await errorOf(failed);
        expect(error === undefined || transport.wasNotExecuted(error)).toBe(true);
        return error;
      };
      const { cert, key } = server;
      const open = await listen(undefined, { tls: { cert, key } });
      const { address } = open.listener;
      expect(await call(address, { ca: authority.cert })).toBeUndefined();
      expect(await call(address, { rejectUnauthorized: false })).toBeUndefined();
      expect(await call(address, {})).toMatchObject({ code: Status.UNAVAILABLE });
      expect(await call(address)).toMatchObject({ code: Status.UNAVAILABLE });
      const closed = await listen(undefined, { tls: { cert, key, ca: authority.cert } });
      const known = { ca: authority.cert, cert: client.cert, key: client.key };
      expect(await call(closed.listener.address, known)).toBeUndefined();
      const unknown = await call(closed.listener.address, { ca: authority.cert });
      expect(unknown).toMatchObject({ code: Status.UNAVAILABLE });
    },
  );

  it("lets calls in flight finish when either end closes, and cancels them after the grace period", async () => {
    const { service, listener, connection } = await connect();
    const sink = connection.open(headOf("sink"));
    await sink.send(bytesOf("1"));
    sink.end();
    await vi.waitFor(() => expect(service.heads).toHaveLength(1), patience);
    const closing = listener.close(neverMs);
    service.release();
    expect(await allOf(sink)).toEqual(["1"]);
    await closing;

    const other = await connect();
    const late = other.connection.call(headOf("hang"), bytesOf(""));
    const codes = codeOf(late);
    await vi.waitFor(() => expect(other.service.heads).toHaveLength(1), patience);
    await other.connection.close(50);
    expect(await codes).toBe(Status.CANCELLED);
    const error = await errorOf(other.connection.call(headOf("echo"), bytesOf("")));
    expect(error).toMatchObject({ code: Status.UNAVAILABLE });
    expect(transport.wasNotExecuted(error)).toBe(true);
  });
});
