import { afterEach, expect, test, vi } from "vitest";
import { z } from "zod";
import { ignoreStalls } from "../../../test/support/ignore-stalls.ts";
import { Status, StatusError } from "../../base/status.ts";
import { patience } from "../../base/testing/patience.ts";
import { ManualClock } from "../../io/testing/manual-clock.ts";
import type { Call } from "../call/call.ts";
import { defineService } from "../contract/contract.ts";
import { MemoryRegistry } from "../registry/memory-registry.ts";
import { byLabel } from "../selector/filters.ts";
import { NetworkServer } from "../server/network-server.ts";
import { MemoryTransport } from "../transport/memory-transport.ts";
import { createClient } from "./create-client.ts";
import { createReplyCache, type NetworkClientOptions } from "./network-client.ts";

ignoreStalls();

const contract = defineService("jobs", {
  /** Returns the id of the instance that handles the call. */
  who: { request: z.object({ n: z.number() }).optional(), response: z.string() },
  look: { response: z.string(), idempotent: true },
  collect: { request: z.string(), response: z.string(), stream: "both" },
});

const cleanups: (() => Promise<void>)[] = [];
afterEach(async () => {
  for (const end of cleanups.splice(0).reverse()) await end();
});

type Answer = (name: string, call: Call) => string | Promise<string>;

function setUp() {
  const registry = new MemoryRegistry();
  const transport = new MemoryTransport();
  const calls: string[] = [];
  return {
    transport,
    registry,
    calls,
    async serve(id: string, answer: Answer = (name) => name): Promise<NetworkServer> {
      const server = new NetworkServer({
        registry,
        transport,
        id,
        propagateMs: 1,
        metadata: { zone: id },
      });
      const who = (call: Call) => {
        calls.push(id);
        return answer(id, call);
      };
      server.handle(contract, {
        who: (_, call) => who(call),
        look: (_, call) => who(call),
        async *collect(words, call) {
          yield await who(call);
          for await (const word of words) yield `${id}: ${word}`;
        },
      });
      await server.start();
      cleanups.push(() => server.stop());
      return server;
    },
    client(options: NetworkClientOptions = {}) {
      const client = createClient(contract, { registry, transports: [transport], ...options });
      cleanups.push(() => client.close());
      return client;
    },
  };
}

function failing(code: (typeof Status)[keyof typeof Status]): Answer {
  return () => {
    throw new StatusError(code, "no");
  };
}

test("skips a node that refuses the connection, even with retries disabled", async () => {
  const { serve, client, transport, calls } = setUp();
  const dead = await serve("a");
  await serve("b");
  transport.cut(dead.address);
  const { who } = client({ retries: 0, selector: "roundRobin" });
  for (let i = 0; i < 6; i++) expect(await who()).toBe("b");
  expect(calls).toEqual(["b", "b", "b", "b", "b", "b"]);
});

test("retries a call with an unknown outcome only if it is idempotent", async () => {
  const { serve, client, calls } = setUp();
  await serve("a", failing(Status.UNAVAILABLE));
  const { who, look } = client({ retries: 1 });
  await expect(who()).rejects.toMatchObject({ code: Status.UNAVAILABLE });
  expect(calls.length).toBe(1);
  await expect(look()).rejects.toMatchObject({ code: Status.UNAVAILABLE });
  expect(calls.length).toBe(3);
  await serve("b");
  expect(await look()).toBe("b");
  expect(await who(undefined, { idempotent: true })).toBe("b");
});

test("does not retry a permanent error", async () => {
  const { serve, client, calls } = setUp();
  await serve("a", failing(Status.NOT_FOUND));
  await expect(client().look()).rejects.toMatchObject({ code: Status.NOT_FOUND });
  expect(calls.length).toBe(1);
});

test("interrupts the backoff on cancellation or timeout", async () => {
  const { serve, client, calls } = setUp();
  await serve("a", failing(Status.UNAVAILABLE));
  const caller = new AbortController();
  const call = client({ retries: 1_000 }).look(undefined, { signal: caller.signal });
  await vi.waitFor(() => expect(calls.length).toBeGreaterThan(1), patience);
  caller.abort();
  await expect(call).rejects.toMatchObject({ code: Status.CANCELLED });
  const late = client({ retries: 1_000 }).look(undefined, { timeoutMs: 250 });
  await expect(late).rejects.toMatchObject({ code: Status.DEADLINE_EXCEEDED });
});

test("fails over from a hung instance after attemptMs", async () => {
  const { serve, client } = setUp();
  await serve("a", (_, { signal }) => {
    const hanging = new Promise<string>((_resolve, reject) => {
      signal.addEventListener("abort", () => reject(signal.reason));
    });
    return hanging;
  });
  await serve("b");
  const { look } = client({ selector: "roundRobin" });
  for (let i = 0; i < 4; i++) expect(await look(undefined, { attemptMs: 300 })).toBe("b");
});

test("says in a timeout error what the call was waiting for", async () => {
  const { serve, client, registry } = setUp();
  // The handler ends before the server stops, which would otherwise wait for it.
  const hang = () => new Promise<string>((resolve) => cleanups.push(async () => resolve("")));
  const { address } = await serve("hangs", hang);
  const { who } = client({ timeoutMs: 50 });
  await expect(who()).rejects.toThrow(`took longer than its 50 ms, waiting for ${address}`);
  vi.spyOn(registry, "getService").mockReturnValue(new Promise(() => {}));
  await expect(client({ timeoutMs: 50 }).who()).rejects.toThrow(
    "took longer than its 50 ms, waiting for the memory registry",
  );
});

test("replays a stream's requests on another node", async () => {
  const { serve, client, transport } = setUp();
  const dead = await serve("a");
  await serve("b");
  const { collect } = client({ selector: "roundRobin" });
  transport.cut(dead.address);
  async function* words() {
    yield "one";
    yield "two";
  }
  for (let i = 0; i < 2; i++) {
    const replies: string[] = [];
    for await (const reply of collect(words())) replies.push(reply);
    expect(replies).toEqual(["b", "b: one", "b: two"]);
  }
});

test("propagates an error from the request stream to the caller", async () => {
  const { serve, client } = setUp();
  await serve("a");
  async function* words() {
    yield "one";
    throw new RangeError("mine");
  }
  await expect(async () => {
    for await (const _ of client().collect(words()));
  }).rejects.toThrow("mine");
});

test("opens the circuit when most calls fail and closes it after a success", async () => {
  const { serve, client, calls } = setUp();
  let isBroken = true;
  await serve("a", () => {
    if (isBroken) throw new StatusError(Status.INTERNAL, "broken");
    return "well";
  });
  const { who } = client({ retries: 0, breaker: { callsMin: 4, pauseMs: 200 } });
  for (let i = 0; i < 4; i++) await expect(who()).rejects.toMatchObject({ message: /broken/ });
  await expect(who()).rejects.toMatchObject({
    code: Status.UNAVAILABLE,
    message: expect.stringContaining("circuit breaker is open"),
  });
  expect(calls.length).toBe(4);
  isBroken = false;
  await vi.waitFor(async () => expect(await who()).toBe("well"), patience);
  expect(await who()).toBe("well");
});

test("serves an identical request from the cache", async () => {
  const { serve, client, calls } = setUp();
  await serve("a");
  const { who } = client();
  const cacheMs = 60_000;
  for (let i = 0; i < 3; i++) await who({ n: 1 }, { cacheMs });
  expect(calls.length).toBe(1);
  await who({ n: 2 }, { cacheMs });
  await who({ n: 1 }, { cacheMs, headers: { authorization: "someone else" } });
  await who({ n: 1 });
  expect(calls.length).toBe(4);
  // Different instances may reply differently.
  const { address } = await serve("b");
  expect(await who({ n: 1 }, { cacheMs, address })).toBe("b");
  expect(await who({ n: 1 }, { cacheMs, filters: [byLabel("zone", "b")] })).toBe("b");
  expect(await who({ n: 1 }, { cacheMs })).toBe("a");
});

test("routes a call by address, label or key", async () => {
  const { serve, client } = setUp();
  const servers = [await serve("a"), await serve("b"), await serve("c")];
  const { who } = client({ selector: "hash" });
  expect(await who(undefined, { address: servers[2]?.address ?? "" })).toBe("c");
  expect(await who(undefined, { filters: [byLabel("zone", "b")] })).toBe("b");
  const first = await who(undefined, { key: "ann" });
  for (let i = 0; i < 5; i++) expect(await who(undefined, { key: "ann" })).toBe(first);
});

test("lets many calls share a signal without a listener warning", async () => {
  const { serve, client } = setUp();
  await serve("a", async (name, call) => {
    if (call.headers.depth === "2") return name;
    // These nested calls all listen to the parent call's signal.
    await Promise.all(
      Array.from({ length: 20 }, () => who(undefined, { headers: { depth: "2" } })),
    );
    return name;
  });
  const { who } = client();
  const warn = vi.spyOn(process, "emitWarning").mockImplementation(() => {});
  try {
    const { signal } = new AbortController();
    await Promise.all(Array.from({ length: 20 }, () => who(undefined, { signal })));
    expect(warn).not.toHaveBeenCalled();
  } finally {
    warn.mockRestore();
  }
});

test("rejects calls when the client is closed or has no registry", async () => {
  const closed = setUp().client();
  await closed.close();
  await expect(closed.who()).rejects.toMatchObject({ code: Status.CANCELLED });
  const lost = createClient(contract);
  await expect(lost.who()).rejects.toMatchObject({ code: Status.FAILED_PRECONDITION });
  await lost.close();
});

const replyOf = (bytes: number) => ({ headers: {}, body: new Uint8Array(bytes) });

test("the reply cache returns a reply until its TTL expires", () => {
  const clock = new ManualClock();
  const cache = createReplyCache(clock);
  const reply = replyOf(1);
  cache.set("a", reply, { ttl: 1_000 });
  clock.advance(999);
  expect(cache.get("a")).toBe(reply);
  clock.advance(2);
  expect(cache.get("a")).toBeUndefined();
});

test("the reply cache evicts the least recently used replies", () => {
  const cache = createReplyCache(new ManualClock());
  const forMs = 3_600_000;
  const part = 10 << 20;
  for (const key of ["a", "b", "c"]) cache.set(key, replyOf(part), { ttl: forMs });
  cache.get("a");
  cache.set("d", replyOf(part), { ttl: forMs });
  cache.set("too large", replyOf(4 * part), { ttl: forMs });
  const kept = ["a", "b", "c", "d", "too large"].filter((key) => cache.get(key) !== undefined);
  expect(kept).toEqual(["a", "c", "d"]);
});
