import { describe, expect, test } from "vitest";
import { Status } from "../../../base/status.ts";
import { settle } from "../testing/fake-stream-call.ts";
import { Bench } from "../testing/watch-bench.ts";
import { stallMs } from "./unread-responses.ts";

describe("watch ids", () => {
  test("assigns ids from 0, skips ids chosen by the client and refuses duplicates", async () => {
    const client = new Bench().open();
    client.create({ key: "a" });
    client.create({ key: "a", watchId: 1 });
    client.create({ key: "a" });
    client.create({ key: "a", watchId: 1 });
    client.create({ key: "a", watchId: -7 });
    expect(await client.received()).toEqual([
      { id: 0, rev: 1, created: true },
      { id: 1, rev: 1, created: true },
      { id: 2, rev: 1, created: true },
      {
        id: -1,
        rev: 1,
        created: true,
        canceled: true,
        cancelReason: "mvcc: duplicate watch ID provided on the WatchStream",
      },
      { id: -7, rev: 1, created: true },
    ]);
    expect(client.call.writes).toBe(1);
  });

  test("answers a cancel once, ignores an unknown id and frees the id", async () => {
    const bench = new Bench();
    const client = bench.open();
    client.create({ key: "a", watchId: 5 });
    client.cancel(5);
    client.cancel(5);
    client.cancel(9);
    client.create({ key: "a", watchId: 5 });
    expect(await client.received()).toEqual([
      { id: 5, rev: 1, created: true },
      { id: 5, rev: 1, canceled: true },
      { id: 5, rev: 1, created: true },
    ]);
    expect(bench.hub.watcherCount).toBe(1);
  });

  test("refuses an empty range and a negative start revision", async () => {
    const client = new Bench().open();
    client.create({ key: "b", rangeEnd: "a" });
    client.create({ key: "b", rangeEnd: "b" });
    client.create({ key: "a", startRevision: -1 });
    const refused = { id: -1, rev: 1, created: true, canceled: true };
    const compacted = "etcdserver: mvcc: required revision has been compacted";
    expect(await client.received()).toEqual([
      { ...refused, cancelReason: "mvcc: watcher range is empty" },
      { ...refused, cancelReason: "mvcc: watcher range is empty" },
      { ...refused, cancelReason: compacted },
    ]);
  });
});

describe("events", () => {
  test("sends a batch in one write, with one response per watcher", async () => {
    const bench = new Bench();
    const client = bench.open();
    client.create({ key: "a" });
    client.create({ key: "a", rangeEnd: "\0", prevKv: true });
    client.create({ key: "a", filters: [0] });
    await client.received();
    client.call.writes = 0;
    bench.history.put("a", "1");
    bench.history.put("b", "2");
    bench.history.put("a", "3");
    bench.history.delete("a");
    expect(await client.received()).toEqual([
      { id: 0, rev: 5, events: ["2 a=1", "4 a=3", "5 a deleted"] },
      { id: 1, rev: 5, events: ["2 a=1", "3 b=2", "4 a=3 was 1", "5 a deleted was 3"] },
      { id: 2, rev: 5, events: ["5 a deleted"] },
    ]);
    expect(client.call.writes).toBe(1);
  });

  test("an empty key means the zero-byte key, or all keys with an open range end", async () => {
    const bench = new Bench();
    const client = bench.open();
    client.create({});
    client.create({ rangeEnd: "\0" });
    bench.history.put("\0", "z");
    bench.history.put("x", "y");
    const events = (await client.received()).slice(2);
    expect(events).toEqual([
      { id: 0, rev: 3, events: ["2 \0=z"] },
      { id: 1, rev: 3, events: ["2 \0=z", "3 x=y"] },
    ]);
  });

  test("a watch from a past revision gets created, then history, then live events", async () => {
    const bench = new Bench();
    for (const value of ["2", "3", "4"]) bench.history.put("a", value);
    const client = bench.open();
    client.create({ key: "a", startRevision: 3 });
    expect(await client.received()).toEqual([
      { id: 0, rev: 4, created: true },
      { id: 0, rev: 4, events: ["3 a=3", "4 a=4"] },
    ]);
    bench.history.put("a", "5");
    expect(await client.received()).toEqual([{ id: 0, rev: 5, events: ["5 a=5"] }]);
  });

  test("a watch from a compacted revision is created and then cancelled", async () => {
    const bench = new Bench();
    for (const value of ["2", "3", "4"]) bench.history.put("a", value);
    bench.history.compact(4);
    const client = bench.open();
    client.create({ key: "a", startRevision: 2 });
    expect(await client.received()).toEqual([
      { id: 0, rev: 4, created: true },
      { id: 0, rev: 0, canceled: true, compactRevision: 4 },
    ]);
    expect(bench.hub.watcherCount).toBe(0);
  });

  test("fragments a large revision only for watchers that allow it", async () => {
    const bench = new Bench({ fragmentBytes: 800 });
    const client = bench.open();
    client.create({ key: "a", rangeEnd: "z", fragment: true });
    client.create({ key: "a", rangeEnd: "z" });
    await client.received();
    const value = "x".repeat(300);
    bench.history.apply(["a", "b", "c", "d", "e", "f"].map((key) => ({ key, value })));
    const responses = await client.received();
    const shape = responses.map(({ id, fragment, events }) => [
      id,
      fragment === true,
      (events as string[]).length,
    ]);
    expect(shape).toEqual([
      [0, true, 2],
      [0, true, 2],
      [0, false, 2],
      [1, false, 6],
    ]);
  });
});

describe("progress", () => {
  test("a progress request gets one response per stream, and none without watchers", async () => {
    const bench = new Bench();
    const client = bench.open();
    client.progress();
    expect(await client.received()).toEqual([]);
    client.create({ key: "a" });
    client.create({ key: "b" });
    await client.received();
    bench.history.put("c", "1");
    bench.history.put("a", "1");
    client.progress();
    expect(await client.received()).toEqual([
      { id: 0, rev: 3, events: ["3 a=1"] },
      { id: -1, rev: 3 },
    ]);
  });

  test("a progress request waits for lagging watchers and is dropped for a future start revision", async () => {
    const bench = new Bench();
    for (const value of ["2", "3"]) bench.history.put("a", value);
    const client = bench.open();
    client.create({ key: "a", startRevision: 2 });
    client.progress();
    expect(await client.received()).toEqual([
      { id: 0, rev: 3, created: true },
      { id: 0, rev: 3, events: ["2 a=2", "3 a=3"] },
      { id: -1, rev: 3 },
    ]);
    client.create({ key: "a", startRevision: 9 });
    client.progress();
    expect(await client.received()).toEqual([{ id: 1, rev: 3, created: true }]);
  });

  test("periodic notifications go to idle watchers that asked for them", async () => {
    const bench = new Bench({ progressIntervalMs: 1000 });
    const client = bench.open();
    client.create({ key: "a", progressNotify: true });
    client.create({ key: "b", progressNotify: true });
    client.create({ key: "c" });
    await client.received();
    bench.clock.advance(1100);
    expect(await client.received()).toEqual([
      { id: 0, rev: 1 },
      { id: 1, rev: 1 },
    ]);
    bench.history.put("a", "1");
    await client.received();
    bench.clock.advance(1100);
    expect(await client.received()).toEqual([{ id: 1, rev: 2 }]);
    bench.clock.advance(1100);
    expect(await client.received()).toEqual([
      { id: 0, rev: 2 },
      { id: 1, rev: 2 },
    ]);
    client.stream.onCancel();
    bench.clock.advance(1100);
    expect(await client.received()).toEqual([]);
  });

  test("a compaction and a stop tell the watchers that asked for progress where to resume", async () => {
    const bench = new Bench();
    const client = bench.open();
    client.create({ key: "a", progressNotify: true });
    client.create({ key: "b" });
    await client.received();
    bench.history.put("a", "1");
    bench.history.put("other", "1");
    bench.hub.history.onCompacted?.(3);
    expect(await client.received()).toEqual([
      { id: 0, rev: 3, events: ["2 a=1"] },
      { id: 0, rev: 3 },
    ]);
    bench.history.put("other", "2");
    bench.service.close();
    expect(await client.received()).toEqual([{ id: 0, rev: 4 }]);
  });

  test("a compaction does not notify a watcher that can resume from its last event", async () => {
    const bench = new Bench();
    const client = bench.open();
    client.create({ key: "a", progressNotify: true });
    await client.received();
    bench.history.put("a", "1");
    bench.history.put("other", "1");
    await client.received();
    bench.hub.history.onCompacted?.(2);
    expect(await client.received()).toEqual([]);
    bench.hub.history.onCompacted?.(3);
    expect(await client.received()).toEqual([{ id: 0, rev: 3 }]);
  });

  test("a full stream gets one notification for all compactions, once it has room", async () => {
    const bench = new Bench();
    const client = bench.open();
    client.create({ key: "quiet", progressNotify: true });
    client.call.stalled = true;
    client.call.bufferedBytes = 1 << 30;
    await client.received();
    for (const value of ["1", "2"]) {
      bench.history.put("other", value);
      bench.hub.history.onCompacted?.(2);
    }
    expect(await client.received()).toEqual([]);
    client.call.stalled = false;
    client.drain();
    expect(await client.received()).toEqual([{ id: 0, rev: 3 }]);
  });

  test("periodic notifications are timed from the opening of the stream", async () => {
    const bench = new Bench({ progressIntervalMs: 1000 });
    const client = bench.open();
    bench.clock.advance(900);
    client.create({ key: "a", progressNotify: true });
    await client.received();
    bench.clock.advance(99);
    expect(await client.received()).toEqual([]);
    bench.clock.advance(101);
    expect(await client.received()).toEqual([{ id: 0, rev: 1 }]);
    bench.clock.advance(9900);
    expect(await client.received()).toHaveLength(9);
  });
});

describe("slow and disconnected clients", () => {
  test("a stalled stream buffers a bounded amount and later receives everything in order", async () => {
    const bench = new Bench();
    const [slow, quick] = [bench.open(), bench.open()];
    for (const client of [slow, quick]) {
      client.create({ key: "a" });
      client.create({ key: "a" });
      await client.received();
    }
    slow.call.stalled = true;
    const value = "v".repeat(10_000);
    let quickEvents = 0;
    for (let i = 0; i < 1000; i++) {
      bench.history.put("a", value);
      if (i % 10 === 9) {
        for (const response of await quick.received()) {
          quickEvents += (response.events as string[]).length;
        }
      }
    }
    expect(quickEvents).toBe(2000);
    expect(slow.call.bufferedBytes).toBeLessThan(200_000);
    expect(bench.hub.slowWatcherCount).toBe(2);
    // The stream also stops accepting requests whose responses are not read.
    let requests = 0;
    while (!slow.call.isPaused && requests < 50_000) {
      slow.create({ key: "b", rangeEnd: "a" });
      requests++;
    }
    expect(slow.call.isPaused).toBe(true);
    expect(slow.call.bufferedBytes).toBeLessThan(1_200_000);
    slow.progress();
    slow.call.stalled = false;
    slow.call.bufferedBytes = 0;
    slow.stream.onDrain();
    await settle(300);
    const revisions = new Map<unknown, number[]>();
    let last: Record<string, unknown> = {};
    for (const response of await slow.received()) {
      last = response;
      const seen = revisions.get(response.id) ?? [];
      revisions.set(response.id, seen);
      for (const event of (response.events as string[] | undefined) ?? []) {
        seen.push(Number.parseInt(event, 10));
      }
    }
    const all = Array.from({ length: 1000 }, (_, i) => i + 2);
    expect(revisions.get(0)).toEqual(all);
    expect(revisions.get(1)).toEqual(all);
    expect(last).toEqual({ id: -1, rev: 1001 });
    expect(slow.call.isPaused).toBe(false);
  });

  test("a cancelled stream releases its watchers", async () => {
    const bench = new Bench();
    const client = bench.open();
    client.create({ key: "a" });
    client.create({ key: "a", startRevision: 100 });
    bench.history.put("a", "1");
    client.stream.onCancel();
    await settle();
    expect(bench.hub.watcherCount).toBe(0);
    expect(bench.service.streamCount).toBe(0);
  });

  test("closing the service ends its streams", async () => {
    const bench = new Bench();
    const client = bench.open();
    client.create({ key: "a" });
    bench.service.close();
    expect(client.call.status).toEqual({ code: 14, message: "etcdserver: server stopped" });
    expect(await client.received()).toEqual([{ id: 0, rev: 1, created: true }]);
  });
});

test("a half-closed stream ends when it has no watchers left", async () => {
  const bench = new Bench();
  for (const value of ["1", "2"]) bench.history.put("k", value);
  bench.history.compact(3);
  const [none, cancelled, refused, compacted, live] = [
    bench.open(),
    bench.open(),
    bench.open(),
    bench.open(),
    bench.open(),
  ];
  cancelled.create({ key: "k" });
  cancelled.cancel(0);
  refused.create({ key: "b", rangeEnd: "a" });
  compacted.create({ key: "k", startRevision: 2 });
  live.create({ key: "k" });
  const over = [none, cancelled, refused, compacted];
  for (const { stream } of [...over, live]) stream.onHalfClose();
  bench.history.put("k", "3");
  expect((await compacted.received()).at(-1)).toMatchObject({ compactRevision: 3 });
  expect((await live.received()).at(-1)).toMatchObject({ events: ["4 k=3"] });
  for (const { call } of over) expect(call.status?.code).toBe(Status.OK);
  expect(bench.service.streamCount).toBe(1);
});

describe("large events", () => {
  const value = "v".repeat(100_000);
  const watching = (bench: Bench, key: string, stalled: boolean) => {
    const client = bench.open();
    client.create({ key });
    client.call.stalled = stalled;
    return client;
  };

  test("are held in memory once however many clients are stalled", async () => {
    const bench = new Bench();
    const clients = Array.from({ length: 50 }, () => watching(bench, "k", true));
    for (let i = 0; i < 5; i++) bench.history.put("k", value);
    await settle();
    expect(Math.round(bench.service.unread.bytes / value.length)).toBe(1);
    for (const { stream } of clients) stream.onCancel();
    expect(bench.service.unread.bytes).toBe(0);
  });

  test("are written to a few streams per turn and stay in order", async () => {
    const bench = new Bench();
    const clients = Array.from({ length: 50 }, () => watching(bench, "k", false));
    bench.history.put("k", value);
    bench.hub.flush();
    expect(clients.filter(({ call }) => call.messages.length > 1).length).toBeLessThan(25);
    bench.history.put("k", "small");
    await settle(10);
    for (const client of clients) {
      expect(await client.received()).toMatchObject([
        { created: true },
        { events: [`2 k=${value}`] },
        { events: ["3 k=small"] },
      ]);
    }
    expect(bench.service.unread.bytes).toBe(0);
  });

  test("abort a stalled stream at the memory limit without losing other streams' events", async () => {
    const bench = new Bench({ maxUnreadBytes: 150_000 });
    const [deaf, slow, quick] = [
      watching(bench, "a", true),
      watching(bench, "b", true),
      watching(bench, "c", false),
    ];
    for (const key of ["a", "b", "c"]) bench.history.put(key, value);
    expect(await quick.received()).toMatchObject([{ created: true }]);
    slow.call.bufferedBytes -= 1;
    bench.clock.advance(stallMs);
    expect(await quick.received()).toMatchObject([{ events: [`4 c=${value}`] }]);
    expect([deaf.call.status?.code, slow.call.status]).toEqual([Status.INTERNAL, undefined]);
  });
});
