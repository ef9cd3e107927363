// Tests that the Portal implementations accept the same unusual inputs as the in-memory ones.

import { expect, onTestFinished, test, vi } from "vitest";
import { logTo } from "../../src/base/log/text-log.ts";
import { Config } from "../../src/micro/config/config.ts";
import { fromKeys } from "../../src/micro/config/sources.ts";
import { Events } from "../../src/micro/events/events.ts";
import { PortalStore } from "../../src/micro/store/portal-store.ts";
import { PortalTopics } from "../../src/micro/topics/portal/portal-topics.ts";
import { Portal } from "../../src/portal.ts";

async function startClient() {
  const portal = await Portal.start({ memory: true });
  onTestFinished(() => portal.close());
  return portal.client;
}

test("accepts a huge TTL and a numeric prefix", async () => {
  const store = new PortalStore(await startClient());
  await store.write("12/cart", "tea", { ttlMs: Number.MAX_SAFE_INTEGER });
  expect(await store.list({ prefix: 12 as never })).toEqual(["12/cart"]);
});

test("accepts a fractional messagesMax", async () => {
  await using topics = new PortalTopics(await startClient(), { messagesMax: 2.5 });
  const events = new Events({ topics });
  for (let i = 0; i < 8; i++) await events.publish("a", i);
  expect(await events.read("a")).toHaveLength(4);
});

test("decodes keys like text files and ignores keys under a longer prefix", async () => {
  const client = await startClient();
  await client.put("/shop/marked", '\uFEFF{"a":1}');
  await client.put("/shop/wide", Buffer.from("\uFEFFcafé", "utf16le"));
  await client.put("/shop/old", Buffer.from("café", "latin1"));
  await client.put("/shopping/port", "1");
  const error = vi.fn();
  const log = logTo({ warn: error, error });
  await using config = await Config.open([fromKeys(client, { prefix: "/shop" })], { log });
  expect(config.get("")).toEqual({ marked: { a: 1 }, wide: "café" });
  expect(error.mock.calls).toEqual([[expect.stringContaining("/shop/old: line 1 is not UTF-8")]]);
});
