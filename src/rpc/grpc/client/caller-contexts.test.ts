// A call's callbacks run in the caller's async context, regardless of which call opened the
// connection.

import { AsyncLocalStorage } from "node:async_hooks";
import { afterEach, expect, it } from "vitest";
import { Status, StatusError } from "../../../base/status.ts";
import type { CallOptions, ClientInterceptor } from "../client-types.ts";
import { Metadata } from "../metadata.ts";
import type { ResolverListener } from "../resolver/resolver.ts";
import { GrpcServer } from "../server/server.ts";
import { TextDefinition } from "../testing/text-service.ts";
import { Channel, type ChannelOptions } from "./channel.ts";
import { createClient } from "./client.ts";

const storage = new AsyncLocalStorage<string>();
const users = ["Ann", "Bob", "Cid"];
const closers: (() => Promise<void>)[] = [];

afterEach(async () => {
  for (const close of closers.splice(0).reverse()) await close();
});

/** Starts a server that fails each distinct unary request once before answering it. */
async function serve(): Promise<number> {
  const server = new GrpcServer();
  const asked = new Set<string>();
  server.addService(TextDefinition, {
    one(text, context) {
      if (asked.has(text)) return context.metadata.get("authorization") ?? "";
      asked.add(text);
      throw new StatusError(Status.UNAVAILABLE, "not yet");
    },
    async *down(text) {
      yield text;
      yield text;
    },
  });
  const { port } = await server.listen({ port: 0 });
  closers.push(() => server.shutdown(0));
  return port;
}

function open(target: string, options: ChannelOptions = {}) {
  const channel = new Channel(target, { allowPlainCredentials: true, ...options });
  closers.push(() => channel.close());
  return { channel, client: createClient(TextDefinition, channel) };
}

/** Returns call options whose callbacks record the async context that they run in. */
function watching() {
  const seen = new Map<string, Set<string | undefined>>();
  const note = (name: string) => {
    seen.set(name, (seen.get(name) ?? new Set()).add(storage.getStore()));
  };
  const options: CallOptions = {
    onHeaders: () => note("headers"),
    onTrailers: () => note("trailers"),
    onFinish: () => note("finish"),
    async credentials() {
      note("credentials");
      return new Metadata({ authorization: storage.getStore() ?? "nobody" });
    },
  };
  return { seen, options };
}

const toSeen = (names: readonly string[], user: string) =>
  new Map(names.map((name) => [name, new Set([user])]));

it("runs callbacks and credentials in the caller's context, even for queued calls", async () => {
  const port = await serve();
  let listener: ResolverListener | undefined;
  const { client } = open("late:///name", {
    resolvers: {
      late(_, its) {
        listener = its;
        return { resolveNow() {}, close() {} };
      },
    },
  });
  const ask = (user: string) =>
    storage.run(user, async () => {
      const { seen, options } = watching();
      const texts: string[] = [];
      for await (const text of client.down(user, options)) texts.push(text);
      expect(texts).toEqual([user, user]);
      expect(seen).toEqual(toSeen(["credentials", "headers", "trailers", "finish"], user));
    });
  const waiting = users.map(ask);
  storage.run("the resolver", () =>
    listener?.onResolved({ endpoints: [{ address: `127.0.0.1:${port}` }] }),
  );
  await Promise.all(waiting);
  for (const user of users) await ask(user);
});

it("runs interceptors and their listeners in the caller's context", async () => {
  const port = await serve();
  const seen: (string | undefined)[] = [];
  const interceptor: ClientInterceptor = (next) => (method, options, listener) => {
    seen.push(storage.getStore());
    return next(method, options, {
      onHeaders: (headers) => listener.onHeaders(headers),
      onMessage(...message) {
        seen.push(storage.getStore());
        listener.onMessage(...message);
      },
      onDrain: () => listener.onDrain(),
      onEnd(...end) {
        seen.push(storage.getStore());
        listener.onEnd(...end);
      },
    });
  };
  const { client } = open(`127.0.0.1:${port}`, { interceptors: [interceptor] });
  for (const user of users) {
    await storage.run(user, async () => {
      for await (const text of client.down(user)) expect(text).toBe(user);
    });
    expect(seen.splice(0)).toEqual([user, user, user, user]);
  }
});

it("runs a raw listener in the caller's context, and onStateChange in the channel creator's", async () => {
  const port = await serve();
  const states = new Set<string | undefined>();
  const { channel } = storage.run("the owner", () =>
    open(`127.0.0.1:${port}`, { onStateChange: () => states.add(storage.getStore()) }),
  );
  for (const user of users) {
    const seen = await storage.run(user, () => {
      const names: (string | undefined)[] = [];
      const note = () => names.push(storage.getStore());
      return new Promise<typeof names>((resolve) => {
        const call = channel.rawStream("/test.Text/Down", {
          onHeaders: note,
          onMessage: note,
          onDrain: note,
          onEnd() {
            note();
            resolve(names);
          },
        });
        call.write(Buffer.from(user), 0, user.length);
        call.halfClose();
      });
    });
    expect(seen).toEqual([user, user, user, user]);
  }
  expect(states).toEqual(new Set(["the owner"]));
});

it("invokes credentials in the caller's context on each attempt", async () => {
  const port = await serve();
  const retryPolicy = {
    maxAttempts: 3,
    initialBackoff: "0.01s",
    maxBackoff: "0.01s",
    backoffMultiplier: 1,
    retryableStatusCodes: ["UNAVAILABLE"],
  } as const;
  const asked: (string | undefined)[] = [];
  const { client } = open(`127.0.0.1:${port}`, {
    serviceConfig: { methodConfig: [{ name: [{}], retryPolicy }] },
    credentials() {
      asked.push(storage.getStore());
      return new Metadata({ authorization: storage.getStore() ?? "nobody" });
    },
  });
  const answers = users.map((user) => storage.run(user, () => client.one(user)));
  expect(await Promise.all(answers)).toEqual(users);
  expect(asked.sort()).toEqual(users.flatMap((user) => [user, user]));
});
