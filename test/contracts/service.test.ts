// The contract of the toolkit's clients, servers and services, over a network and in process.

import { AsyncLocalStorage } from "node:async_hooks";
import { afterEach, describe, expect, test, vi } from "vitest";
import { z } from "zod";
import { createLogger } from "../../src/base/log/logger.ts";
import { Status, StatusError } from "../../src/base/status.ts";
import { patience } from "../../src/base/testing/patience.ts";
import { type Call, currentCall, detached } from "../../src/micro/call/call.ts";
import type { Middleware } from "../../src/micro/call/middleware.ts";
import { createClient } from "../../src/micro/client/create-client.ts";
import type { OutgoingOptions } from "../../src/micro/client/outgoing-calls.ts";
import { defineService, defineTopic } from "../../src/micro/contract/contract.ts";
import type { ServerOptions } from "../../src/micro/server/handler-table.ts";
import type { Server } from "../../src/micro/server/server.ts";
import { Service } from "../../src/micro/service/service.ts";
import { KVDefinition } from "../../src/wire/generated/rpc.ts";
import { neverMs } from "../support/disable-timeouts.ts";
import { ignoreStalls } from "../support/ignore-stalls.ts";
import { fixtures } from "./service-fixtures.ts";

ignoreStalls();

const text = z.object({ text: z.string() });
const greeter = defineService("greeter", {
  hello: {
    request: z.object({ name: z.string().min(1), polite: z.boolean().default(false) }),
    response: text,
  },
  ping: {},
  count: { request: z.object({ to: z.int() }), response: z.int(), stream: "response" },
  sum: { request: z.int(), response: z.int(), stream: "request" },
  shout: { request: z.string(), response: z.string(), stream: "both" },
  wait: { response: z.coerce.date() },
  fail: { request: z.object({ how: z.string() }), response: text },
});
const handlers = {
  hello: ({ name, polite }: { name: string; polite: boolean }) => ({
    text: polite ? `Good day, ${name}` : `Hello ${name}`,
  }),
  ping: () => {},
  async *count({ to }: { to: number }) {
    for (let i = 1; i <= to; i++) yield i;
  },
  async sum(numbers: AsyncIterable<number>) {
    let sum = 0;
    for await (const number of numbers) sum += number;
    return sum;
  },
  async *shout(words: AsyncIterable<string>) {
    for await (const word of words) yield word.toUpperCase();
  },
  wait: (_: undefined, call: Call) =>
    new Promise<Date>((_resolve, reject) => {
      call.signal.addEventListener("abort", () => reject(call.signal.reason));
    }),
  fail({ how }: { how: string }): { text: string } {
    if (how === "status") throw new StatusError(Status.ALREADY_EXISTS, "it is there");
    if (how === "reply") return { text: 5 } as never;
    throw new Error("a secret");
  },
};

async function* from<Item>(...items: Item[]): AsyncGenerator<Item> {
  yield* items;
}

async function all<Item>(items: AsyncIterable<Item>): Promise<Item[]> {
  const list: Item[] = [];
  for await (const item of items) list.push(item);
  return list;
}

describe.each(Object.entries(fixtures))("%s", (_name, createFixture) => {
  const cleanups: (() => Promise<void>)[] = [];
  afterEach(async () => {
    for (const end of cleanups.splice(0).reverse()) await end();
  });

  function setUp() {
    const fixture = createFixture();
    cleanups.push(() => fixture.close());
    return {
      async serve(options?: ServerOptions, more: (server: Server) => void = () => {}) {
        const server = fixture.server(options);
        server.handle(greeter, handlers);
        more(server);
        await server.start();
        cleanups.push(() => server.stop());
        return server;
      },
      client(options?: OutgoingOptions) {
        const client = fixture.client(options);
        cleanups.push(() => client.close());
        return client;
      },
    };
  }

  test("calls use the contract's types and defaults", async () => {
    const { serve, client } = setUp();
    await serve();
    const { hello, ping } = createClient(greeter, client());
    const reply: { text: string } = await hello({ name: "Ann" });
    expect(reply).toEqual({ text: "Hello Ann" });
    expect(await hello({ name: "Ann", polite: true })).toEqual({ text: "Good day, Ann" });
    expect(await ping()).toBeUndefined();
    // @ts-expect-error the name must be a string
    await expect(hello({ name: 5 })).rejects.toMatchObject({ code: Status.INVALID_ARGUMENT });
  });

  test("supports server, client and bidirectional streams", async () => {
    const { serve, client } = setUp();
    await serve();
    const { count, sum, shout } = createClient(greeter, client());
    expect(await all(count({ to: 5 }))).toEqual([1, 2, 3, 4, 5]);
    expect(await sum(from(1, 2, 3))).toBe(6);
    expect(await all(shout(from("a", "b")))).toEqual(["A", "B"]);
    for await (const number of count({ to: 1e9 })) if (number === 3) break;
  });

  test("the error for an invalid request names the invalid fields", async () => {
    const { serve, client } = setUp();
    await serve();
    const { hello, sum } = createClient(greeter, client());
    await expect(hello({ name: "", polite: 1 as never })).rejects.toMatchObject({
      code: Status.INVALID_ARGUMENT,
      message: expect.stringMatching(/greeter\/hello is not valid: name: .*; polite: /),
    });
    await expect(sum(from(1, "two" as never))).rejects.toMatchObject({
      code: Status.INVALID_ARGUMENT,
    });
  });

  test("status errors keep their code, and other errors reveal no details to the client", async () => {
    const { serve, client } = setUp();
    await serve();
    const { fail } = createClient(greeter, client());
    await expect(fail({ how: "status" })).rejects.toMatchObject({
      code: Status.ALREADY_EXISTS,
      message: expect.stringContaining("it is there"),
    });
    await expect(fail({ how: "crash" })).rejects.toMatchObject({
      code: Status.INTERNAL,
      message: expect.not.stringContaining("secret"),
    });
    await expect(fail({ how: "reply" })).rejects.toMatchObject({
      code: Status.INTERNAL,
      message: expect.stringContaining("does not match the contract: text"),
    });
    const fallback = (error: StatusError) => ({ text: `code ${error.code}` });
    expect(await fail({ how: "status" }, { fallback })).toEqual({ text: "code 6" });
  });

  test("a reply that cannot be encoded fails with INTERNAL and is logged", async () => {
    const { serve, client } = setUp();
    const order: Record<string, unknown> = { id: 1 };
    order.items = [{ order }];
    const shop = defineService("shop", {
      order: { response: z.any() },
      orders: { response: z.any(), stream: "response" },
    });
    const lines: string[] = [];
    const write = (line: string) => void lines.push(line);
    const log = createLogger({ level: "error", format: "json", write, now: () => 0 });
    await serve({ log } as ServerOptions, (server) =>
      server.handle(shop, {
        order: () => order,
        async *orders() {
          yield order;
        },
      }),
    );
    const { order: ask, orders } = createClient(shop, client());
    const fault = { code: Status.INTERNAL };
    await expect(ask()).rejects.toMatchObject(fault);
    await expect(all(orders())).rejects.toMatchObject(fault);
    expect(lines.filter((line) => line.includes("contains itself"))).toHaveLength(2);
  });

  test("replies omit fields that the contract does not declare", async () => {
    const { serve, client } = setUp();
    const users = defineService("users", { get: { response: text }, set: {} });
    await serve({ checkReplies: true }, (server) =>
      server.handle(users, {
        get: () => ({ text: "Ann", password: "secret" }),
        set: () => ({ password: "secret" }) as never,
      }),
    );
    const { get, set } = createClient(users, client({ checkReplies: false }));
    expect(await get()).toEqual({ text: "Ann" });
    expect(await set()).toBeUndefined();
  });

  test("a call to an unknown service fails with NOT_FOUND and names the service", async () => {
    const { serve, client } = setUp();
    await serve();
    const { buy } = createClient(defineService("shop", { buy: {} }), client());
    await expect(buy()).rejects.toMatchObject({
      code: Status.NOT_FOUND,
      message: expect.stringMatching(/shop.*greeter/s),
    });
  });

  test("a call fails when it times out or its caller cancels it", async () => {
    const { serve, client } = setUp();
    await serve();
    const { wait } = createClient(greeter, client({ timeoutMs: 30 }));
    const late = { code: Status.DEADLINE_EXCEEDED };
    await expect(wait()).rejects.toMatchObject(late);
    const caller = new AbortController();
    const { signal } = caller;
    const cancelled = wait(undefined, { signal, timeoutMs: 60_000 });
    caller.abort();
    await expect(cancelled).rejects.toMatchObject({ code: Status.CANCELLED });
    await expect(wait(undefined, { signal })).rejects.toMatchObject({ code: Status.CANCELLED });
  });

  test("nested calls inherit the deadline, the cancellation and the forwarded headers", async () => {
    const { serve, client } = setUp();
    const outer = defineService("outer", { ask: { response: z.string() }, leave: {} });
    const seen: Call[] = [];
    let ended = 0;
    const { hello, wait } = createClient(
      greeter,
      client({
        forwardHeaders: ["X-Tenant"],
        middleware: [
          (call, next) => {
            seen.push(call);
            return next();
          },
        ],
      }),
    );
    await serve({}, (server) =>
      server.handle(outer, {
        ask: async () => (await hello({ name: "Ann" })).text,
        leave: async () => {
          await wait(undefined, { timeoutMs: neverMs }).finally(() => ended++);
        },
      }),
    );
    const { ask, leave } = createClient(outer, client());
    const headers = { "x-tenant": "blue", "x-secret": "1" };
    expect(await ask(undefined, { headers, timeoutMs: 20_000 })).toBe("Hello Ann");
    expect(seen[0]?.headers).toEqual({ "x-tenant": "blue" });
    expect(seen[0]?.timeLeftMs()).toBeLessThanOrEqual(20_000);
    const caller = new AbortController();
    const { signal } = caller;
    const left = leave(undefined, { signal, timeoutMs: neverMs });
    await vi.waitFor(() => expect(seen.length).toBe(2), patience);
    caller.abort();
    await expect(left).rejects.toMatchObject({ code: Status.CANCELLED });
    await vi.waitFor(() => expect(ended).toBe(1), patience);
  });

  test("middleware wraps the handler, sees the call and can answer it directly", async () => {
    const { serve, client } = setUp();
    const steps: string[] = [];
    await serve({
      middleware: [
        async (call, next) => {
          steps.push(`in ${call.side} ${call.service}/${call.endpoint}`);
          call.replyHeaders["x-by"] = "test";
          expect(currentCall()).toBe(call);
          expect(detached(currentCall)).toBeUndefined();
          const reply = await next();
          steps.push("out");
          return reply;
        },
        async (call, next) => {
          if (call.headers["x-refuse"] === undefined) return next();
          throw new StatusError(Status.PERMISSION_DENIED, "not you");
        },
      ],
    });
    const replyHeaders: unknown[] = [];
    const { hello } = createClient(
      greeter,
      client({
        middleware: [
          async (call, next) => {
            const reply = await next();
            replyHeaders.push(call.replyHeaders["x-by"]);
            return reply;
          },
        ],
      }),
    );
    await hello({ name: "Ann" });
    expect(steps).toEqual(["in server greeter/hello", "out"]);
    expect(replyHeaders).toEqual(["test"]);
    const refuse = { "X-Refuse": "1" };
    for (const headers of [refuse, new Map(Object.entries(refuse)), new Headers(refuse)]) {
      const refused = hello({ name: "Ann" }, { headers: headers as never });
      await expect(refused).rejects.toMatchObject({ code: Status.PERMISSION_DENIED });
    }
    for (const wrong of [{ headers: Promise.resolve({}) }, { timeoutMs: "soon" }] as never[]) {
      await expect(hello({ name: "Ann" }, wrong)).rejects.toMatchObject({ code: 3 });
    }
  });

  test("an async context that middleware enters reaches that call's handler and no other", async () => {
    const { serve, client } = setUp();
    const user = new AsyncLocalStorage<string>();
    const userNow = () => user.getStore() ?? "nobody";
    const asUser: Middleware = async (call, next) => {
      const { "x-enter": entered, "x-run": run } = call.headers;
      if (entered !== undefined) user.enterWith(entered);
      return run === undefined ? next() : user.run(run, next);
    };
    const who = defineService("who", {
      once: { response: z.string() },
      twice: { response: z.string(), stream: "response" },
    });
    await serve({ middleware: [asUser] }, (server) =>
      server.handle(who, {
        once: userNow,
        async *twice() {
          yield userNow();
          yield userNow();
        },
      }),
    );
    const { once, twice } = createClient(who, client());
    const ask = async (headers: Record<string, string>) => {
      const both = await Promise.all([
        once(undefined, { headers }),
        all(twice(undefined, { headers })),
      ]);
      return both.flat();
    };
    const asked = [{ "x-enter": "Ann" }, {}, { "x-run": "Bob" }, {}];
    const wanted = ["Ann", "nobody", "Bob", "nobody"].map((name) => [name, name, name]);
    for (const [i, headers] of asked.entries()) expect(await ask(headers)).toEqual(wanted[i]);
    expect(await Promise.all(asked.map(ask))).toEqual(wanted);
    expect(userNow()).toBe("nobody");
  });

  test("client middleware and request streams run in the caller's async context without changing it", async () => {
    const { serve, client } = setUp();
    const user = new AsyncLocalStorage<string>();
    await serve();
    const seen: unknown[] = [];
    const middleware: Middleware = async (_call, next) => {
      seen.push(user.getStore());
      user.enterWith("middleware");
      return next();
    };
    const { sum, ping } = createClient(greeter, client({ middleware: [middleware] }));
    async function* numbers() {
      for (const number of [1, 2]) {
        seen.push(user.getStore());
        yield number;
      }
    }
    await user.run("Ann", async () => {
      await ping();
      expect(user.getStore()).toBe("Ann");
      expect(await sum(numbers())).toBe(3);
      const adding = sum([4, 5] as never);
      expect(user.getStore()).toBe("Ann");
      expect(await adding).toBe(9);
    });
    expect(seen).toEqual(["Ann", "Ann", "Ann", "Ann", "Ann"]);
  });

  test("rejects calls beyond callsMax, and counts open streams", async () => {
    const { serve, client } = setUp();
    const holder = defineService("holder", { hold: { response: z.int(), stream: "response" } });
    await serve({ callsMax: 1 }, (server) =>
      server.handle(holder, {
        async *hold(_, { signal }) {
          yield 1;
          if (!signal.aborted) await new Promise((end) => signal.addEventListener("abort", end));
        },
      }),
    );
    const shared = client({});
    const { ping } = createClient(greeter, shared);
    for await (const _ of createClient(holder, shared).hold()) {
      await expect(ping(undefined, { timeoutMs: 15_000 })).rejects.toMatchObject({
        code: Status.UNAVAILABLE,
      });
      break;
    }
    await vi.waitFor(() => ping(), patience);
  });

  test("subscribers receive decoded messages", async () => {
    const { serve, client } = setUp();
    const created = defineTopic("user.created", z.object({ id: z.string() }));
    const received: unknown[] = [];
    await serve({}, (server) =>
      server.subscribe(created, ({ id }, call) => {
        received.push([id, call.side, call.headers["x-from"]]);
      }),
    );
    await client().publish(created, { id: "7" }, { headers: { "x-from": "test" } });
    await vi.waitFor(() => expect(received).toEqual([["7", "subscriber", "test"]]), patience);
  });

  test("a protobuf service definition works as a contract", async () => {
    const { serve, client } = setUp();
    const kv = defineService(KVDefinition);
    const none = () => {
      throw new StatusError(Status.UNIMPLEMENTED, "not here");
    };
    await serve({}, (server) =>
      server.handle(kv, {
        range: none,
        deleteRange: none,
        txn: none,
        compact: none,
        rangeStream: none,
        put: ({ key }) => ({ prevKv: { key, value: Buffer.from("old") } }),
      }),
    );
    const reply = await createClient(kv, client()).put({ key: Buffer.from("a") });
    expect(Buffer.from(reply.prevKv?.value ?? []).toString()).toBe("old");
  });

  test("a service runs its lifecycle hooks in order, even if one fails", async () => {
    const fixture = createFixture();
    cleanups.push(() => fixture.close());
    const steps: string[] = [];
    const service = new Service(greeter, handlers).init({
      server: fixture.server(),
      beforeStart: () => void steps.push("before start"),
      afterStart: () => void steps.push("after start"),
      beforeStop: () => {
        steps.push("before stop");
        throw new Error("oh");
      },
      afterStop: () => void steps.push("after stop"),
    });
    const caller = new AbortController();
    const { signal } = caller;
    const running = service.run({ signal });
    await vi.waitFor(() => expect(steps.length).toBe(2), patience);
    const theirs = fixture.client();
    cleanups.push(() => theirs.close());
    expect(await createClient(greeter, theirs).hello({ name: "Ann" })).toEqual({
      text: "Hello Ann",
    });
    caller.abort();
    await expect(running).rejects.toThrow("oh");
    expect(steps).toEqual(["before start", "after start", "before stop", "after stop"]);
    await expect(createClient(greeter, theirs).ping()).rejects.toMatchObject({
      code: Status.NOT_FOUND,
    });
    await expect(service.start()).rejects.toThrow("create a new one");
  });
});
