// Tests that a service's own errors are logged and are never reported as the caller's mistake.

import { Readable } from "node:stream";
import { expect, onTestFinished, test } from "vitest";
import { z } from "zod";
import { createLogger } from "../../base/log/logger.ts";
import { Status, StatusError } from "../../base/status.ts";
import { PortalError } from "../../client/errors.ts";
import { GroupCache } from "../../groupcache/group-cache.ts";
import { asAccount } from "../auth/as-account.ts";
import { MemoryAuth } from "../auth/memory-auth.ts";
import type { Call } from "../call/call.ts";
import { createClient } from "../client/create-client.ts";
import { Config } from "../config/config.ts";
import { defineService } from "../contract/contract.ts";
import { Events } from "../events/events.ts";
import { createTestClient } from "../local/local-client.ts";
import { MemoryRegistry } from "../registry/memory-registry.ts";
import { Service } from "../service/service.ts";
import { MemoryStore } from "../store/memory-store.ts";
import { MemoryTopics } from "../topics/memory-topics.ts";

const front = defineService("front", { ask: { response: z.string() } });
const back = defineService("back", {
  take: { request: z.number() },
  count: { request: z.number(), response: z.number(), stream: "response" },
  add: { request: z.number(), stream: "request" },
});
const behind = createTestClient(back, {
  take: () => {
    throw new StatusError(Status.INVALID_ARGUMENT, "not so many");
  },
  async *count() {},
  add() {},
});

async function outcomeOf(work: (call: Call) => unknown) {
  const lines: string[] = [];
  const log = createLogger({
    level: "warn",
    format: "json",
    write: (line) => lines.push(line),
    now: Date.now,
  });
  const service = new Service(
    front,
    { ask: (_, call) => work(call) as string },
    { log, checkReplies: true },
  );
  await service.start();
  onTestFinished(() => service.stop());
  await using client = createClient(front);
  const { code, notExecuted } = await client
    .ask(undefined, { address: service.address })
    .catch((error) => error);
  expect(notExecuted).toBe(false);
  return { code, lines };
}

test.each<[string, (call: Call) => unknown]>([
  ["does not match the contract", () => 5],
  ["printable ASCII", (call) => Object.assign(call.replyHeaders, { "x-name": "Zoë" })["x-name"]],
  ["await it first", () => behind.take(Promise.resolve(1) as never)],
  ["back/take is not valid", () => behind.take("one" as never)],
  ["its value is a number", () => new MemoryStore().write("views", 5 as never)],
  ["A key must be well-formed Unicode text", () => new MemoryStore().read(["a"] as never)],
  ["524288 are allowed", () => new MemoryStore().write("a", "x".repeat(600_000))],
  ["The name of a topic", () => new Events({ topics: new MemoryTopics() }).publish("", 1)],
  [
    "configuration of a is not valid",
    async () => (await Config.open([{ a: 1 }])).get("a", z.string()),
  ],
  [
    "back/count is not valid",
    () =>
      behind
        .count("one" as never)
        [Symbol.asyncIterator]()
        .next(),
  ],
  ["Cannot stream a Promise", () => behind.add(Promise.resolve([1]) as never)],
  [
    "permission denied",
    () => Promise.reject(new PortalError(Status.PERMISSION_DENIED, "permission denied")),
  ],
  ["lease not found", () => Promise.reject(new PortalError(Status.NOT_FOUND, "lease not found"))],
  ["throw it: No such order", () => new StatusError(Status.NOT_FOUND, "No such order")],
  ["a stream as one reply", () => Readable.from(["a"])],
  [
    "id or secret is wrong",
    () => {
      const auth = new MemoryAuth({ key: "k".repeat(32) });
      const middleware = [asAccount({ auth, id: "front", secret: "s".repeat(32) })];
      return createClient(back, { middleware }).take(1);
    },
  ],
  ["no code of gRPC", () => Promise.reject(new StatusError(404 as never, "no code of gRPC"))],
])("returns INTERNAL to the caller and logs: %s", async (text, work) => {
  expect(await outcomeOf(work)).toEqual({
    code: Status.INTERNAL,
    lines: [expect.stringContaining(text)],
  });
});

test("returns UNAVAILABLE instead of NOT_FOUND when a dependency is missing", async () => {
  await using nobody = createClient(back, { registry: new MemoryRegistry() });
  expect(await outcomeOf(() => nobody.take(1))).toEqual({
    code: Status.UNAVAILABLE,
    lines: [expect.stringContaining("Cannot find the service")],
  });
});

test("passes on an error thrown by another service's handler", async () => {
  expect(await outcomeOf(() => behind.take(99))).toEqual({
    code: Status.INVALID_ARGUMENT,
    lines: [],
  });
});

test("logs a full store and passes the error on", async () => {
  const full = new PortalError(Status.RESOURCE_EXHAUSTED, "database space exceeded");
  expect(await outcomeOf(() => Promise.reject(full))).toEqual({
    code: Status.RESOURCE_EXHAUSTED,
    lines: [expect.stringContaining("database space exceeded")],
  });
});

test("returns UNAVAILABLE when the service has closed its own client", async () => {
  const closed = createClient(back);
  await closed.close();
  expect(await outcomeOf(() => closed.take(1))).toEqual({
    code: Status.UNAVAILABLE,
    lines: [expect.stringContaining("The client is closed")],
  });
});

test.each<[string, () => unknown]>([
  ["the database is down", () => Promise.reject(new Error("the database is down"))],
  ["its value is a number", () => 5],
])("returns INTERNAL for a failed cache load on either peer: %s", async (text, load) => {
  await using one = await GroupCache.start({});
  await using other = await GroupCache.start({});
  const group = one.group("prices", { load: load as never });
  other.group("prices", { load: load as never });
  for (const cache of [one, other]) cache.setPeers([one.address, other.address]);
  for (let key = 0; group.stats.peerErrors === 0 || group.stats.localLoadErrs === 0; key++) {
    expect(await outcomeOf(() => group.get(String(key)))).toEqual({
      code: Status.INTERNAL,
      lines: [expect.stringContaining(text)],
    });
  }
});
