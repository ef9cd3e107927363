// Tests a server's lifecycle: connection age and idle limits, stream limits, certificate rotation,
// shutdown and statistics.

import { afterEach, expect, it, vi } from "vitest";
import { Status } from "../../../base/status.ts";
import { patience } from "../../../base/testing/patience.ts";
import { fastClock } from "../../../io/testing/fast-clock.ts";
import { ManualClock } from "../../../io/testing/manual-clock.ts";
import { makeCertificate } from "../../../store/peer/testing/certificates.ts";
import { HealthDefinition } from "../../../wire/generated/health.ts";
import { Channel, type ChannelOptions } from "../client/channel.ts";
import { createClient } from "../client/client.ts";
import type { ServiceHandlers } from "../server-types.ts";
import { TextDefinition } from "../testing/text-service.ts";
import { HealthService } from "./health.ts";
import { type GrpcListenOptions, GrpcServer, type GrpcServerOptions } from "./server.ts";

const closers: (() => Promise<void>)[] = [];

afterEach(async () => {
  for (const close of closers.splice(0).reverse()) await close();
});

/**
 * Starts a server whose `One` calls block until the test releases them. The request "now" is
 * answered immediately.
 */
async function open(options: GrpcServerOptions = {}, listenOptions: GrpcListenOptions = {}) {
  const clock = new ManualClock();
  const server = new GrpcServer(options, { clock, random: () => 0.5 });
  const waiting: (() => void)[] = [];
  const cancelled: string[] = [];
  server.addService(TextDefinition, {
    one(request, context) {
      if (request === "now") return "done";
      context.signal.addEventListener("abort", () => cancelled.push(request));
      return new Promise((resolve) => waiting.push(() => resolve(`late ${request}`)));
    },
  });
  const { port } = await server.listen({ port: 0, ...listenOptions });
  closers.push(() => server.shutdown(0));
  const dial = (channelOptions: ChannelOptions = {}) => {
    const channel = new Channel(`127.0.0.1:${port}`, channelOptions);
    closers.push(() => channel.close());
    return createClient(TextDefinition, channel);
  };
  return { clock, server, waiting, cancelled, dial };
}

function idsOf(server: GrpcServer): number[] {
  return server.statistics().connections.map((connection) => connection.id);
}

it("maximum connection age: moves the client to a new connection and lets its open call finish", async () => {
  const { clock, server, waiting, dial } = await open({ maxConnectionAgeMs: 60_000 });
  const client = dial();
  const late = client.one("a");
  await vi.waitFor(() => expect(waiting.length).toBe(1), patience);
  clock.advance(59_999);
  expect(await client.one("now")).toBe("done");
  expect(idsOf(server)).toEqual([1]);
  clock.advance(1);
  await vi.waitFor(async () => {
    expect(await client.one("now")).toBe("done");
    expect(idsOf(server)).toEqual([1, 2]);
  }, patience);
  waiting[0]?.();
  expect(await late).toBe("late a");
  await vi.waitFor(() => expect(idsOf(server)).toEqual([2]), patience);
});

it("maximum connection age: fails no calls under load while connections rotate", async () => {
  const server = new GrpcServer({ maxConnectionAgeMs: 20 });
  server.addService(TextDefinition, {
    one: (request) => request,
    async *down(request) {
      yield* [...request];
    },
  });
  const { address } = await server.listen({ port: 0 });
  closers.push(() => server.shutdown(0));
  // The client's clock runs 100 times faster, because it throttles reconnects after connections
  // that last less than a second.
  const channel = new Channel(address, { connectTimeoutMs: 6_000_000 }, { clock: fastClock(100) });
  closers.push(() => channel.close());
  const client = createClient(TextDefinition, channel);
  let lastId = 0;
  const work = async () => {
    // Run until the eighth connection, however fast the machine is.
    while (lastId < 8) {
      expect(await client.one("abc")).toBe("abc");
      let letters = "";
      for await (const letter of client.down("abc")) letters += letter;
      expect(letters).toBe("abc");
      lastId = Math.max(lastId, ...idsOf(server));
    }
  };
  await Promise.all(Array.from({ length: 20 }, work));
});

it("maximum connection age: cancels calls that outlast the grace period", async () => {
  const limits = { maxConnectionAgeMs: 60_000, maxConnectionAgeGraceMs: 5_000 };
  const { clock, waiting, cancelled, dial } = await open(limits);
  const late = dial().one("a");
  const failure = expect(late).rejects.toMatchObject({ code: Status.UNAVAILABLE });
  await vi.waitFor(() => expect(waiting.length).toBe(1), patience);
  clock.advance(60_000);
  expect(cancelled).toEqual([]);
  clock.advance(5_000);
  expect(cancelled).toEqual(["a"]);
  clock.advance(5_000);
  await failure;
});

it("maximum connection idle: closes a connection only when it is unused", async () => {
  const { clock, server, waiting, dial } = await open({ maxConnectionIdleMs: 1_000 });
  const client = dial();
  const late = client.one("a");
  await vi.waitFor(() => expect(waiting.length).toBe(1), patience);
  clock.advance(10_000);
  expect(idsOf(server)).toEqual([1]);
  waiting[0]?.();
  await late;
  clock.advance(900);
  expect(await client.one("now")).toBe("done");
  expect(idsOf(server)).toEqual([1]);
  clock.advance(1_500);
  await vi.waitFor(() => expect(idsOf(server)).toEqual([]), patience);
  expect(await client.one("now")).toBe("done");
  expect(idsOf(server)).toEqual([2]);
});

it("graceful stop: lets calls in flight finish, rejects new ones and cancels the rest after the grace period", async () => {
  const { clock, server, waiting, cancelled, dial } = await open();
  const client = dial();
  const first = client.one("a");
  const second = client.one("b");
  const failure = expect(second).rejects.toMatchObject({ code: Status.UNAVAILABLE });
  await vi.waitFor(() => expect(waiting.length).toBe(2), patience);
  const stopped = server.shutdown(30_000);
  waiting[0]?.();
  expect(await first).toBe("late a");
  await vi.waitFor(
    () => expect(client.one("now")).rejects.toMatchObject({ code: Status.UNAVAILABLE }),
    patience,
  );
  expect(cancelled).toEqual([]);
  clock.advance(30_000);
  await stopped;
  await failure;
  expect(cancelled).toEqual(["b"]);
});

it("graceful stop: does not wait for health watchers", async () => {
  const { server } = await open();
  const health = new HealthService();
  health.register(server);
  const channel = new Channel(server.statistics().addresses[0] as string);
  closers.push(() => channel.close());
  const client = createClient(HealthDefinition, channel);
  const watch = async (service: string): Promise<void> => {
    for await (const { status } of client.watch({ service })) seen.push([service, status]);
  };
  const seen: [string, number][] = [];
  const watches = Promise.allSettled([watch(""), watch("unknown")]);
  await vi.waitFor(() => expect(seen.length).toBe(2), patience);
  health.shutdown();
  // The clock does not advance, so the shutdown completes only if all calls end.
  await server.shutdown(10_000);
  expect(await watches).toMatchObject(
    Array(2).fill({ reason: { code: Status.UNAVAILABLE, message: "the server is shutting down" } }),
  );
  expect(seen.slice(2)).toEqual([["", 2]]);
});

it("maximum concurrent streams: queues further calls at the client", async () => {
  const { waiting, dial } = await open({ maxConcurrentStreams: 2 });
  const client = dial();
  expect(await client.one("now")).toBe("done");
  const calls = ["a", "b", "c"].map((name) => client.one(name));
  await vi.waitFor(() => expect(waiting.length).toBe(2), patience);
  waiting[0]?.();
  await calls[0];
  await vi.waitFor(() => expect(waiting.length).toBe(3), patience);
  for (const go of waiting) go();
  expect(await Promise.all(calls)).toEqual(["late a", "late b", "late c"]);
});

it("TLS: uses a new certificate for new connections and keeps existing ones open", async () => {
  const [first, second] = await Promise.all([makeCertificate("one"), makeCertificate("two")]);
  const { server, dial } = await open({}, { tls: first });
  const old = dial({ tls: { ca: first.cert } });
  expect(await old.one("now")).toBe("done");
  server.setSecureContext(second);
  expect(await old.one("now")).toBe("done");
  expect(await dial({ tls: { ca: second.cert } }).one("now")).toBe("done");
  const stranger = dial({ tls: { ca: first.cert } });
  await expect(stranger.one("now")).rejects.toMatchObject({ code: Status.UNAVAILABLE });
});

it("statistics: counts calls by method and status, messages and connections", async () => {
  const { server, waiting, dial } = await open();
  const client = dial();
  await client.one("now");
  await expect(client.up().response).rejects.toMatchObject({ code: Status.UNIMPLEMENTED });
  const late = client.one("a");
  await vi.waitFor(() => expect(waiting.length).toBe(1), patience);
  const { calls, methods, connections, addresses } = server.statistics();
  expect(calls).toEqual({ started: 3, succeeded: 1, failed: 1 });
  const one = methods.find((method) => method.path === "/test.Text/One");
  expect(one).toMatchObject({ kind: "unary", started: 2, messagesReceived: 2, bytesSent: 4 });
  const up = methods.find((method) => method.path === "/test.Text/Up");
  expect(up?.byStatus[Status.UNIMPLEMENTED]).toBe(1);
  expect(connections).toMatchObject([{ id: 1, secure: false, openCalls: 1 }]);
  expect(addresses).toEqual([connections[0]?.localAddress]);
  waiting[0]?.();
  await late;
});

it("registration: rejects a duplicate service and a handler that matches no method", () => {
  const server = new GrpcServer();
  server.addService(TextDefinition, {});
  expect(() => server.addService(TextDefinition, {})).toThrow("it is already registered");
  const misspelt = { oen: () => "" } as ServiceHandlers<typeof TextDefinition>;
  expect(() => new GrpcServer().addService(TextDefinition, misspelt)).toThrow(
    "Cannot register service test.Text: it has no method oen (methods: one, down, up, both)",
  );
});

it("hides a handler's exception from the client and emits a rate-limited warning", async () => {
  const clock = new ManualClock();
  const server = new GrpcServer({}, { clock });
  server.addService(TextDefinition, {
    one() {
      throw new TypeError("secret");
    },
  });
  const { address } = await server.listen({ port: 0 });
  closers.push(() => server.shutdown(0));
  const channel = new Channel(address);
  closers.push(() => channel.close());
  const client = createClient(TextDefinition, channel);
  const warn = vi.spyOn(process, "emitWarning").mockImplementation(() => {});
  try {
    const failure = { code: Status.INTERNAL, message: "internal error" };
    for (let i = 0; i < 5; i++) await expect(client.one("a")).rejects.toMatchObject(failure);
    clock.advance(1_000);
    await expect(client.one("a")).rejects.toMatchObject(failure);
    const texts = warn.mock.calls.map(([text]) => text);
    expect(texts).toEqual([
      'the handler of /test.Text/One failed; the client received "internal error"',
      'the handler of /test.Text/One failed (4 earlier warnings suppressed); the client received "internal error"',
    ]);
    expect(warn.mock.calls[0]?.[1]).toMatchObject({
      detail: expect.stringContaining("TypeError: secret"),
    });
  } finally {
    warn.mockRestore();
  }
});
