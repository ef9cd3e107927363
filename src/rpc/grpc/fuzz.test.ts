// Seeded fuzzing of the client and the server with malformed headers, framing, compression and
// protobuf. Every call must end, no exception may go uncaught, and no partial message may stay
// charged to the budget. A failure prints its seed, which can be replayed with PORTAL_TEST_SEED=<seed>.

import { gzipSync } from "node:zlib";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { HealthDefinition } from "../../wire/generated/health.ts";
import { connect } from "../http2/connect.ts";
import { type Listener, listen } from "../http2/listener.ts";
import type { ClientHttp2Session, StreamReceiver } from "../http2/types.ts";
import { Channel } from "./client/channel.ts";
import { createClient } from "./client/client.ts";
import { RpcError } from "./rpc-error.ts";
import { HealthService } from "./server/health.ts";
import { GrpcServer } from "./server/server.ts";

const seed = Number(process.env.PORTAL_TEST_SEED ?? 20_261_121);
const callsPerTest = 400;

/** The mulberry32 generator, which is small and gives the same sequence on every platform. */
class Random {
  #state: number;

  constructor(state: number) {
    this.#state = state;
  }

  below(limit: number): number {
    this.#state = (this.#state + 0x6d2b79f5) | 0;
    let t = Math.imul(this.#state ^ (this.#state >>> 15), 1 | this.#state);
    t = (t + Math.imul(t ^ (t >>> 7), 61 | t)) ^ t;
    return ((t ^ (t >>> 14)) >>> 0) % limit;
  }

  pick<Value>(values: readonly Value[]): Value {
    return values[this.below(values.length)] as Value;
  }

  bytes(maxLength: number): Buffer {
    const bytes = Buffer.alloc(this.below(maxLength + 1));
    for (let i = 0; i < bytes.length; i++) bytes[i] = this.below(256);
    return bytes;
  }

  text(): string {
    return this.bytes(12)
      .toString("latin1")
      .replaceAll(/[^!-~]/g, "x");
  }
}

const goodRequest = Buffer.from("0a06706f7274616c", "hex");

/** Returns a message body that is either slightly malformed or random. */
function body(random: Random): Buffer {
  const frame = (flag: number, payload: Buffer, length = payload.length) => {
    const head = Buffer.alloc(5);
    head[0] = flag;
    head.writeUInt32BE(length >>> 0, 1);
    return Buffer.concat([head, payload]);
  };
  const broken = Buffer.from(goodRequest);
  broken[random.below(broken.length)] = random.below(256);
  switch (random.below(9)) {
    case 0:
      return random.bytes(300);
    case 1:
      return frame(0, goodRequest, random.pick([0, 3, 9, 100, 0x7fffffff, 0xffffffff]));
    case 2:
      return frame(random.below(256), goodRequest);
    case 3:
      return frame(0, broken);
    case 4:
      return frame(1, gzipSync(broken));
    case 5:
      return frame(1, random.bytes(60));
    case 6:
      return frame(1, gzipSync(Buffer.alloc(300_000)));
    case 7:
      return Buffer.concat([frame(0, goodRequest), frame(0, random.bytes(20))]);
    default:
      return frame(0, random.bytes(30_000));
  }
}

function extraHeaders(random: Random): string[] {
  const headers: string[] = [];
  const add = (name: string, values: readonly string[]) => {
    if (random.below(3) === 0) headers.push(name, random.pick(values));
  };
  add("grpc-timeout", ["1m", "50m", "0n", "99999999H", "", "x", "-1S", random.text()]);
  add("grpc-encoding", ["gzip", "identity", "br", "", random.text()]);
  add("grpc-accept-encoding", ["gzip", "gzip,identity", ",", random.text()]);
  add("x-data-bin", ["AQ", "AQ==,Ag", "!!!", "====", random.text()]);
  add("grpc-message", ["%", "%zz", random.text()]);
  return headers;
}

const uncaught: unknown[] = [];
const onUncaught = (error: unknown) => uncaught.push(error);

beforeAll(() => {
  process.on("uncaughtException", onUncaught);
  process.on("unhandledRejection", onUncaught);
});

afterAll(() => {
  process.off("uncaughtException", onUncaught);
  process.off("unhandledRejection", onUncaught);
});

describe("a server that receives malformed requests", () => {
  const unexpected: unknown[] = [];
  let server: GrpcServer;
  let listener: Listener;
  let session: ClientHttp2Session;

  beforeAll(async () => {
    server = new GrpcServer({
      maxReceiveMessageBytes: 100_000,
      partialMessageBytesMax: 2_000_000,
      onHandlerError: (error) => unexpected.push(error),
    });
    new HealthService().register(server);
    server.addRawUnary("/f.F/Raw", (call, message, start, end) => call.reply(message, start, end));
    server.addRawStream("/f.F/Stream", (call) => ({
      onMessage: (message, start, end) => call.write(message, start, end),
      onHalfClose: () => call.end(0, ""),
      onCancel() {},
      onDrain() {},
    }));
    listener = await server.listen({ port: 0 });
    const options = { port: listener.port, host: "127.0.0.1" };
    session = await connect(options, {});
  });

  afterAll(async () => {
    session.destroy();
    await server.shutdown(100);
  });

  /** Sends one random request, and resolves when either side has ended the stream. */
  function call(random: Random): Promise<void> {
    return new Promise((resolve) => {
      const receiver: StreamReceiver = {
        onHeaders: (_headers, endStream) => endStream && resolve(),
        onData: (_source, start, end, endStream) => {
          stream.consume(end - start);
          if (endStream) resolve();
        },
        onTrailers: () => resolve(),
        onReset: () => resolve(),
        onWritable() {},
      };
      const path = random.pick([
        "/grpc.health.v1.Health/Check",
        "/grpc.health.v1.Health/List",
        "/f.F/Raw",
        "/f.F/Stream",
        "/f.F/Stream",
        `/${random.text()}`,
      ]);
      const headers = [":method", "POST", ":scheme", "http", ":path", path, ":authority", "fuzz"];
      headers.push("content-type", random.pick(["application/grpc", "application/grpc+proto"]));
      headers.push("te", "trailers", ...extraHeaders(random));
      const stream = session.request(headers, false, receiver);
      const bytes = body(random);
      for (let from = 0; from < bytes.length; ) {
        const to = Math.min(bytes.length, from + 1 + random.below(9_000));
        stream.sendData(bytes, from, to, false);
        from = to;
      }
      if (random.below(10) === 0) {
        stream.reset(random.below(14));
        resolve();
      } else {
        stream.sendData(bytes, 0, 0, true);
      }
    });
  }

  it(`ends every call (seed ${seed})`, async () => {
    const random = new Random(seed);
    for (let i = 0; i < callsPerTest; i++) {
      await call(random);
      expect(session.closed, `the connection ended at call ${i}`).toBe(false);
    }
    expect([unexpected, uncaught]).toEqual([[], []]);
  });

  it("releases the budget of messages that were never completed", async () => {
    const channel = new Channel(`127.0.0.1:${listener.port}`);
    // Together, these requests need almost the whole budget for partial messages.
    const large = new Uint8Array(99_000);
    const replies = new Array(18).fill(0).map(() => channel.rawUnary("/f.F/Raw", large));
    for (const reply of await Promise.all(replies)) expect(reply.length).toBe(99_000);
    await channel.close();
  });
});

describe("a client that receives malformed responses", () => {
  it(`settles every call (seed ${seed})`, async () => {
    const random = new Random(seed);
    const listener = await listen({
      port: 0,
      onGrpcStream(stream) {
        const status = random.pick(["200", "200", "200", "204", "404", "503"]);
        const type = random.pick(["application/grpc", "application/grpc", "text/html"]);
        const headers = [":status", status, "content-type", type, ...extraHeaders(random)];
        const trailers = ["grpc-status", random.pick(["0", "5", "99", "x", ""])];
        if (random.below(8) === 0) {
          stream.sendHeaders([...headers, ...trailers], true);
        } else {
          stream.sendHeaders(headers, false);
          const bytes = body(random);
          stream.sendData(bytes, 0, bytes.length, false);
          const end = random.below(4);
          if (end === 0) stream.sendData(bytes, 0, 0, true);
          else if (end === 1) stream.reset(random.below(14));
          else stream.sendTrailers([...(end === 2 ? trailers : []), ...extraHeaders(random)]);
        }
        return { onData() {}, onTrailers() {}, onReset() {}, onWritable() {} };
      },
    });
    const channel = new Channel(`127.0.0.1:${listener.port}`, { maxReceiveMessageBytes: 100_000 });
    const client = createClient(HealthDefinition, channel);
    const settle = async (run: Promise<unknown>) => {
      try {
        await run;
      } catch (error) {
        expect(error).toBeInstanceOf(RpcError);
      }
    };
    const readAll = async () => {
      for await (const _reply of client.watch({}, { timeoutMs: 2_000 }));
    };
    for (let i = 0; i < callsPerTest; i++) {
      await settle(i % 2 === 0 ? client.check({}, { timeoutMs: 2_000 }) : readAll());
    }
    expect(channel.statistics().bufferedBytes).toBe(0);
    expect(uncaught).toEqual([]);
    await channel.close();
    await listener.close(100);
  });
});
