// Tests how a stream delivers revisions that are too large to hold in memory.

import { expect, test } from "vitest";
import { Status } from "../../../base/status.ts";
import { settle } from "../testing/fake-stream-call.ts";
import { Bench, type Client } from "../testing/watch-bench.ts";
import { fragmentAboveName, type WatchServiceOptions } from "./watch-service.ts";

const value = "v".repeat(50_000);
const keys = Array.from({ length: 60 }, (_, i) => `k${String(i).padStart(2, "0")}`);
const revision = 3;
const deleted = keys.map((key) => `${revision} ${key} deleted was ${value}`);
const all = { key: "k", rangeEnd: "l", prevKv: true };

/** Opens a stream on a history in which `deleteAll` produces 3 MB of previous values. */
function open(options: WatchServiceOptions = {}) {
  const bench = new Bench(options, { maxResponseBytes: 100_000, partBytes: 80_000 });
  bench.history.apply(keys.map((key) => ({ key, value })));
  const deleteAll = () => bench.history.apply(keys.map((key) => ({ key })));
  return { bench, client: bench.open(), deleteAll };
}

async function readAll(bench: Bench, client: Client) {
  do {
    client.drain();
    await settle();
  } while (bench.hub.slowWatcherCount > 0);
  client.drain();
  return (await client.received()).filter(({ created }) => !created);
}

async function untilStalled(client: Client): Promise<void> {
  while (client.call.bufferedBytes < 1024 * 1024) await settle();
  await settle(100);
}

test.each([
  ["live", false],
  ["live", true],
  ["from history", false],
  ["from history", true],
])(
  "a large revision is read only as fast as the client receives it (%s, fragment %s)",
  async (path, fragment) => {
    const { bench, client, deleteAll } = open();
    client.call.stalled = true;
    if (path !== "live") deleteAll();
    client.create({ ...all, fragment, startRevision: revision });
    if (path === "live") deleteAll();
    await untilStalled(client);
    expect(bench.hub.deliveredEvents).toBeLessThan(keys.length / 2);
    const responses = await readAll(bench, client);
    expect(responses.flatMap(({ events }) => events)).toEqual(deleted);
    expect(responses.map((one) => one.fragment === true)).toEqual(
      fragment ? responses.map((_, i) => i < responses.length - 1) : [false],
    );
    expect(bench.service.unread.bytes).toBe(0);
  },
);

test("a large revision reserves its stream without delaying other streams", async () => {
  const { bench, client, deleteAll } = open({ progressIntervalMs: 1000 });
  const other = bench.open();
  other.create({ key: "a" });
  client.create({ ...all, fragment: true });
  client.create(all);
  client.create({ key: "a", progressNotify: true });
  client.call.stalled = true;
  deleteAll();
  client.progress();
  await untilStalled(client);
  client.drain();
  expect(client.call.isPaused).toBe(true);
  bench.clock.advance(1100);
  bench.history.put("a", "1");
  expect((await other.received()).at(-1)).toMatchObject({ events: ["4 a=1"] });
  const ids = (await readAll(bench, client)).map(({ id }) => id);
  const turns = ids.filter((id, i) => id !== ids[i - 1]);
  expect(turns.toSorted()).toEqual([-1, 0, 1, 2]);
  expect(turns.at(-1)).toBe(-1);
  expect(client.call.isPaused).toBe(false);
});

test("a revision over the response limit cancels only the watch that allows no fragments", async () => {
  const { bench, client, deleteAll } = open({ maxResponseBytes: 1_000_000 });
  client.create(all);
  client.create({ ...all, fragment: true });
  deleteAll();
  const responses = await readAll(bench, client);
  const cancelReason = expect.stringMatching(/revision 3 .* 1000000 bytes.*fragment/);
  expect(responses.filter(({ id }) => id === 0)).toEqual([
    { id: 0, rev: 0, canceled: true, compactRevision: revision + 1, cancelReason },
  ]);
  expect(responses.flatMap(({ events }) => events ?? [])).toEqual(deleted);
  expect(bench.hub.watcherCount).toBe(1);
});

test.each([
  [1_000_000, true],
  [4_000_000, false],
])(
  "a large revision is fragmented for a caller that can hold %d bytes: %s",
  async (bytes, isFragmented) => {
    const { bench, client, deleteAll } = open();
    client.call.metadata.set(fragmentAboveName, String(bytes));
    client.create(all);
    deleteAll();
    const responses = await readAll(bench, client);
    expect(responses.flatMap(({ events }) => events)).toEqual(deleted);
    expect(responses.length > 1).toBe(isFragmented);
  },
);

test.each([false, true])(
  "a large revision that is compacted midway is never completed (fragment %s)",
  async (fragment) => {
    const { bench, client, deleteAll } = open();
    client.create({ ...all, fragment });
    client.call.stalled = true;
    deleteAll();
    await untilStalled(client);
    bench.history.put("a", "1");
    bench.history.compact(revision + 1);
    bench.hub.history.release();
    const responses = await readAll(bench, client);
    if (fragment) {
      expect(responses.pop()).toMatchObject({ canceled: true, compactRevision: revision + 1 });
      expect(responses.every((one) => one.fragment)).toBe(true);
      expect([client.call.status, client.call.isPaused]).toEqual([undefined, false]);
    } else expect([responses, client.call.status?.code]).toEqual([[], Status.INTERNAL]);
    expect([bench.hub.watcherCount, bench.service.unread.bytes]).toEqual([0, 0]);
  },
);
