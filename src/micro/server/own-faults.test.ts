// Whose fault a failed call is: what the service got wrong is in its log, and never looks like the caller's mistake.

import { expect, onTestFinished, test } from "vitest";
import { z } from "zod";
import { createLogger } from "../../base/log.ts";
import { Status, StatusError } from "../../base/status.ts";
import type { Call } from "../call/call.ts";
import { createClient } from "../client/create-client.ts";
import { defineService } from "../contract/contract.ts";
import { createTestClient } from "../local/local-client.ts";
import { MemoryRegistry } from "../registry/memory-registry.ts";
import { Service } from "../service/service.ts";
import { MemoryStore } from "../store/memory-store.ts";

const front = defineService("front", { ask: { response: z.string() } });
const back = defineService("back", { take: { request: z.number() } });
const behind = createTestClient(back, {
  take: () => {
    throw new StatusError(Status.INVALID_ARGUMENT, "not so many");
  },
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
  ["breaks the contract", () => 5],
  ["printable ASCII", (call) => Object.assign(call.replyHeaders, { "x-name": "Zoë" })["x-name"]],
  ["await it first", () => behind.take(Promise.resolve(1) as never)],
  ["back/take is not valid", () => behind.take("one" as never)],
  ["its value is a number", () => new MemoryStore().write("views", 5 as never)],
  ["no code of gRPC", () => Promise.reject(new StatusError(404 as never, "no code of gRPC"))],
])("the caller gets INTERNAL, and the log says: %s", async (text, work) => {
  expect(await outcomeOf(work)).toEqual({
    code: Status.INTERNAL,
    lines: [expect.stringContaining(text)],
  });
});

test("a service that misses another one is unavailable, and does not say NOT_FOUND", async () => {
  await using nobody = createClient(back, { registry: new MemoryRegistry() });
  expect(await outcomeOf(() => nobody.take(1))).toEqual({
    code: Status.UNAVAILABLE,
    lines: [expect.stringContaining("Cannot find the service")],
  });
});

test("what the handler of another service has said is handed on", async () => {
  expect(await outcomeOf(() => behind.take(99))).toEqual({
    code: Status.INVALID_ARGUMENT,
    lines: [],
  });
});
