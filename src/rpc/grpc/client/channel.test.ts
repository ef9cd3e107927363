// Tests which endpoint a channel sends a call to, and how it handles failed and lost connections.

import { afterEach, describe, expect, it } from "vitest";
import { ignoreStalls } from "../../../../test/support/ignore-stalls.ts";
import { Status } from "../../../base/status.ts";
import { patienceMs } from "../../../base/testing/patience.ts";
import { makeSelfSigned } from "../../../store/config/tls/self-signed.ts";
import type { ChannelState } from "../client-types.ts";
import { Metadata } from "../metadata.ts";
import { RpcError } from "../rpc-error.ts";
import { GrpcServer } from "../server/server.ts";
import { TextDefinition } from "../testing/text-service.ts";
import { Channel, type ChannelOptions } from "./channel.ts";
import { createClient } from "./client.ts";

ignoreStalls();

const closers: (() => Promise<unknown>)[] = [];

afterEach(async () => {
  for (const close of closers.splice(0).reverse()) await close();
});

/** Starts a server that responds with its name. */
async function startServer(name: string, port = 0) {
  const server = new GrpcServer();
  server.addRawUnary("/t.T/Name", (call) => call.reply(Buffer.from(name), 0, name.length));
  server.addRawUnary("/t.T/Slow", (call) => {
    setTimeout(() => call.reply(Buffer.from(name), 0, name.length), 100);
  });
  server.addRawUnary("/t.T/Never", () => {});
  const listener = await server.listen({ port });
  closers.push(() => server.shutdown(0));
  return { port: listener.port, stop: (graceMs = 0) => server.shutdown(graceMs) };
}

function open(ports: number[], options: ChannelOptions = {}) {
  const targets = ports.map((port) => `127.0.0.1:${port}`);
  const states: ChannelState[] = [];
  const channel = new Channel(targets, {
    backoff: { initialMs: 20, maxMs: 50 },
    onStateChange: (state) => states.push(state),
    ...options,
  });
  closers.push(() => channel.close());
  return { channel, states };
}

const ask = async (channel: Channel, options = {}) =>
  (await channel.rawUnary("/t.T/Name", new Uint8Array(0), options)).toString();

async function codeOf(promise: Promise<unknown>): Promise<number> {
  try {
    await promise;
    return Status.OK;
  } catch (error) {
    expect(error).toBeInstanceOf(RpcError);
    return (error as RpcError).code;
  }
}

/** Returns a port on which nothing listens. */
async function deadPort(): Promise<number> {
  const { port, stop } = await startServer("dead");
  await stop();
  return port;
}

describe("Channel", () => {
  it("connects with the first call", async () => {
    const { port } = await startServer("a");
    const { channel, states } = open([port]);
    expect(channel.state).toBe("IDLE");
    expect(await ask(channel)).toBe("a");
    expect(states).toEqual(["CONNECTING", "READY"]);
    await channel.close();
    expect(await codeOf(ask(channel))).toBe(Status.CANCELLED);
    expect(channel.state).toBe("SHUTDOWN");
  });

  it("fails with UNAVAILABLE, or waits for a server if waitForReady is set", async () => {
    const port = await deadPort();
    const { channel } = open([port]);
    expect(await codeOf(ask(channel))).toBe(Status.UNAVAILABLE);
    expect(channel.state).toBe("TRANSIENT_FAILURE");
    expect(await codeOf(ask(channel, { waitForReady: true, timeoutMs: 50 }))).toBe(
      Status.DEADLINE_EXCEEDED,
    );
    const waiting = ask(channel, { waitForReady: true, timeoutMs: 5_000 });
    await startServer("late", port);
    expect(await waiting).toBe("late");
  });

  it("limits the number of queued calls", async () => {
    const { channel } = open([await deadPort()], { pendingCallsMax: 2 });
    const options = { waitForReady: true, timeoutMs: 60 };
    const codes = await Promise.all([1, 2, 3].map(() => codeOf(ask(channel, options))));
    expect(codes.sort()).toEqual([4, 4, 8]);
  });

  it("uses the first reachable endpoint with pick_first, and fails over when it is lost", async () => {
    const first = await startServer("first");
    const second = await startServer("second");
    const { channel } = open([await deadPort(), first.port, second.port]);
    expect([await ask(channel), await ask(channel)]).toEqual(["first", "first"]);
    await first.stop();
    await expect.poll(() => ask(channel).catch(() => "")).toBe("second");
  });

  it("rotates through the endpoints with round_robin, skipping lost ones", async () => {
    const servers = [await startServer("a"), await startServer("b"), await startServer("c")];
    const { channel } = open(
      servers.map((server) => server.port),
      { balancer: "round_robin" },
    );
    const seen = async () => {
      const names = new Set<string>();
      for (let i = 0; i < 6; i++) names.add(await ask(channel).catch(() => "failed"));
      return [...names].sort().join();
    };
    await expect.poll(seen).toBe("a,b,c");
    await servers[1]?.stop();
    await expect.poll(seen).toBe("a,c");
    await startServer("b", servers[1]?.port);
    await expect.poll(seen).toBe("a,b,c");
  });

  it("loses no calls when a server shuts down gracefully", async () => {
    const first = await startServer("first");
    const second = await startServer("second");
    const { channel } = open([first.port, second.port]);
    await ask(channel);
    const slow = channel.rawUnary("/t.T/Slow", new Uint8Array(0));
    const answers: Promise<string>[] = [ask(channel)];
    const timer = setInterval(() => answers.push(ask(channel)), 1);
    await expect.poll(() => answers.length).toBeGreaterThan(10);
    await answers[0];
    await first.stop(patienceMs);
    answers.push(ask(channel));
    clearInterval(timer);
    expect((await slow).toString()).toBe("first");
    const names = await Promise.all(answers);
    expect(new Set(names)).toEqual(new Set(["first", "second"]));
  });

  it("ends calls with UNAVAILABLE when the connection is cut", async () => {
    const server = await startServer("a");
    const { channel } = open([server.port]);
    await ask(channel);
    const call = codeOf(channel.rawUnary("/t.T/Never", new Uint8Array(0)));
    // Calls arrive in order, so once this one is answered the server has the previous one.
    await ask(channel);
    await server.stop(0);
    expect(await call).toBe(Status.UNAVAILABLE);
  });

  it("closes an idle connection and opens another when needed", async () => {
    const { port } = await startServer("a");
    const { channel, states } = open([port], { idleTimeoutMs: 40 });
    await ask(channel);
    await expect.poll(() => channel.state).toBe("IDLE");
    expect(await ask(channel)).toBe("a");
    expect(states).toEqual(["CONNECTING", "READY", "IDLE", "CONNECTING", "READY"]);
  });

  it("lets interceptors see and change calls", async () => {
    const { port } = await startServer("a");
    const ends: string[] = [];
    const { channel } = open([port], {
      interceptors: [
        (next) => (method, options, listener) =>
          next(method, options, {
            onHeaders: (headers) => listener.onHeaders(headers),
            onMessage: (...message) => listener.onMessage(...message),
            onDrain: () => listener.onDrain(),
            onEnd(code, text, trailers) {
              ends.push(`${method.path} ${code}`);
              listener.onEnd(code, text, trailers);
            },
          }),
        (next) => (method, options, listener) =>
          next({ ...method, path: method.path.replace("Alias", "Name") }, options, listener),
      ],
    });
    expect((await channel.rawUnary("/t.T/Alias", new Uint8Array(0))).toString()).toBe("a");
    expect(ends).toEqual(["/t.T/Alias 0"]);
  });
});

describe("Channel with TLS", () => {
  it("verifies the certificate against the resolved host name, and sends call credentials", async () => {
    const { key, certificate: cert } = await makeSelfSigned(["localhost"], 1, new Date());
    const server = new GrpcServer();
    server.addRawUnary("/t.T/Name", (call) => {
      const name = call.metadata.get("authorization") ?? "";
      call.reply(Buffer.from(name), 0, name.length);
    });
    const { port } = await server.listen({ port: 0, tls: { key, cert } });
    closers.push(() => server.shutdown(0));
    const openTo = (host: string) => {
      const channel = new Channel(
        `dns:///${host}:${port}`,
        { tls: { ca: cert } },
        { hostNames: { addressesOf: async () => ["127.0.0.1"], namesOf: async () => [] } },
      );
      closers.push(() => channel.close());
      return channel;
    };
    const credentials = async () => new Metadata({ authorization: "Bearer x" });
    expect(await ask(openTo("localhost"), { credentials })).toBe("Bearer x");
    await expect(ask(openTo("elsewhere"), { credentials })).rejects.toThrow(/elsewhere/);
  });
});

it("resumes a blocked writer even if http2Options sets a different high-water mark", async () => {
  const server = new GrpcServer();
  let read = () => {};
  const mayRead = new Promise<void>((resolve) => {
    read = resolve;
  });
  server.addService(TextDefinition, {
    async up(requests) {
      await mayRead;
      let length = 0;
      for await (const request of requests) length += request.length;
      return String(length);
    },
  });
  const { port } = await server.listen({ port: 0 });
  closers.push(() => server.shutdown(0));
  const { channel } = open([port], { http2Options: { streamHighWaterBytes: 10_000_000 } });
  const call = createClient(TextDefinition, channel).up();
  // Write more than the server buffers while the handler is not reading.
  const writes = Array.from({ length: 15 }, () => call.write("x".repeat(100_000)));
  await writes[0];
  read();
  await Promise.all(writes);
  call.end();
  expect(await call.response).toBe("1500000");
});
