import { expect, onTestFinished, test, vi } from "vitest";
import { ManualClock } from "../../../io/testing/manual-clock.ts";
import { MemoryStore } from "../../shared/store/testing/memory-store.ts";
import { WatchFeeds } from "./watch-feeds.ts";

async function openFeed(timeoutMs = 5_000) {
  const clock = new ManualClock();
  const store = new MemoryStore(clock);
  const network = { delayMs: 0 };
  const client = store.client({ timeoutMs, delayMs: () => network.delayMs });
  const feeds = new WatchFeeds(clock);
  onTestFinished(() => feeds.close());
  const listen = () => {
    const states: string[] = [];
    const send = (text: string) => states.push(...(/(?<="connected":)\w+/.exec(text) ?? []));
    feeds.add("", client, { send, end: () => states.push("ended") });
    return states;
  };
  const pass = async (seconds: number) => {
    for (let step = 0; step < 2 * seconds; step++) await clock.pass(500);
  };
  const states = listen();
  await pass(3);
  return { store, client, network, states, listen, pass };
}

test.each([
  ["fail", 100],
  ["hang", 20_000],
])("reports an outage in which reads %s, and its end", async (_, timeoutMs) => {
  const { client, states, listen, pass } = await openFeed(timeoutMs);
  client.cut();
  await pass(8);
  expect([states, listen()]).toEqual([["false"], ["false"]]);
  client.heal();
  await pass(20);
  expect(states).toEqual(["false", "true"]);
});

test("does not report a store that is merely slow", async () => {
  const { network, states, pass } = await openFeed();
  network.delayMs = 1_500;
  await pass(20);
  expect(states).toEqual([]);
});

test("keeps a stream whose token has expired, and rarely repeats the refused read", async () => {
  const { store, client, states, pass } = await openFeed();
  const reads = vi.spyOn(client, "readKeys");
  store.users = new Set();
  await pass(20);
  expect(states).toEqual([]);
  expect(reads.mock.calls.length).toBeLessThan(2);
});
