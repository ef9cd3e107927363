// Exports a database as etcd rows and imports them into a new one. Both must give the same answers
// at every revision, and must stay equal under further commands.

import fc from "fast-check";
import { expect, test } from "vitest";
import { byLength, scaled } from "../../../../test/support/length.ts";
import { runSteps } from "../../../base/async/steps.ts";
import { encodeUint64 } from "../../../base/bytes.ts";
import { updateCrc32c } from "../../../base/encoding/crc32c.ts";
import { MemoryDisk } from "../../../io/testing/memory-disk.ts";
import { encodeKeyValueHead } from "../../../wire/key-value.ts";
import { LsmDatabaseFiles } from "../../storage/lsm/lsm-database-files.ts";
import { MemoryBackend } from "../../storage/memory-backend.ts";
import type { RangeScan } from "../range/range-scan.ts";
import { Store } from "../store.ts";
import { readMetadata } from "../tables/meta-table.ts";
import { StoreModel } from "../testing/store-model.ts";
import { RecordingSink, runHub } from "../testing/watch-fakes.ts";
import { WatchHub } from "../watch/watch-hub.ts";
import { HistoryExport } from "./history-export.ts";
import { StoreImporter } from "./store-importer.ts";

const bytes = (text: string) => Buffer.from(text, "latin1");
const turn = () => new Promise<void>((resolve) => setImmediate(resolve));

/** A store and the reference model, which receive the same commands. */
class Subject {
  backend = new MemoryBackend();
  readonly model = new StoreModel();
  readonly store = Store.open({}, { backend: this.backend });
  index = 0;

  apply(command: Command): void {
    this.index++;
    if (command.kind === "compact") {
      const revision = Math.max(0, this.model.currentRevision - command.ago);
      expect(this.store.compact(revision)).toEqual(this.model.compact(revision));
      return;
    }
    if (command.kind !== "txn") return;
    applyTo(this.store, command.operations);
    this.model.execute(command.operations);
  }

  async flush(): Promise<void> {
    await this.store.flush(this.index);
  }
}

type Operation =
  | { kind: "put"; key: string; value: string; lease: bigint }
  | { kind: "delete"; key: string; rangeEnd?: string };
type Command =
  | { kind: "txn"; operations: Operation[] }
  | { kind: "compact"; ago: number }
  | { kind: "flush" }
  | { kind: "steps"; count: number };

function applyTo(store: Store, operations: readonly Operation[]): void {
  const txn = store.begin();
  for (const operation of operations) {
    if (operation.kind === "put") {
      txn.put(bytes(operation.key), bytes(operation.value), operation.lease, false);
    } else {
      const { rangeEnd } = operation;
      runSteps(
        txn.deleteInSteps(
          bytes(operation.key),
          rangeEnd === undefined ? undefined : bytes(rangeEnd),
        ),
      );
    }
  }
  txn.end();
}

/** Returns everything observable about a store, for comparison. */
function describeStore(store: Store): unknown {
  const { currentRevision, compactRevision, keyCount } = store;
  const first = Math.max(1, compactRevision);
  const states: unknown[] = [];
  for (let revision = first; revision <= currentRevision; revision++) {
    const options = { key: bytes("\0"), rangeEnd: bytes("\0"), revision };
    states.push(store.range(options as never), store.hashKv(revision));
  }
  const events = store.eventsSince(first, Number.MAX_SAFE_INTEGER);
  const past =
    "error" in events
      ? events
      : events.events.map(({ kv, prevKv, main, type }) => ({
          main,
          type,
          kv: Buffer.from(kv).toString("latin1"),
          prevKv: prevKv && Buffer.from(prevKv).toString("latin1"),
        }));
  return { currentRevision, compactRevision, keyCount, states, past, hash: store.hash() };
}

async function copy(
  subject: Subject,
  groupRows: number,
  limitBytes: number,
): Promise<MemoryBackend> {
  const snapshot = subject.backend.snapshot();
  const target = new MemoryBackend();
  const importer = new StoreImporter(target, {
    groupRows,
    pause: turn,
    leaseKeys: {
      has: (lease) => lease === 7n,
      add: (lease, key) => ({ name: bytes(`${lease}/${key}`), value: Buffer.alloc(0) }),
      remove: (lease, key) => bytes(`${lease}/${key}`),
    },
  });
  const history = new HistoryExport(snapshot);
  const rows: [Buffer, Buffer][] = [];
  let hasMore = true;
  while (hasMore) {
    hasMore = history.next(limitBytes, (key, source, start, end) => {
      rows.push([Buffer.from(key), Buffer.from(source.subarray(start, end))]);
    });
  }
  for (const [key, value] of rows) {
    if (importer.add(key, value, 0, value.length)) await importer.write();
  }
  await importer.finish(readMetadata(snapshot));
  snapshot.close();
  return target;
}

const long = "l".repeat(949);
const key = fc.constantFrom(
  "a",
  "a\0",
  "b",
  "b\xff",
  "c",
  "\xff",
  ...["", "m", "mm", "n"].map((end) => long + end),
);
const value = fc.oneof(
  { weight: 8, arbitrary: fc.string({ unit: fc.constantFrom("x", "y"), maxLength: 3 }) },
  { weight: 1, arbitrary: fc.integer({ min: 1000, max: 9000 }).map((n) => "v".repeat(n)) },
);
const put = fc.record({
  kind: fc.constant("put" as const),
  key,
  value,
  lease: fc.constantFrom(0n, 0n, 7n, 9n),
});
const remove = fc
  .record({
    kind: fc.constant("delete" as const),
    key,
    rangeEnd: fc.option(fc.constantFrom("c", "\0"), { nil: undefined, freq: 3 }),
  })
  .map(({ rangeEnd, ...rest }) => (rangeEnd === undefined ? rest : { ...rest, rangeEnd }));
const txn = fc
  .array(fc.oneof({ weight: 3, arbitrary: put }, remove), { minLength: 1, maxLength: 3 })
  .map((operations) => ({ kind: "txn" as const, operations }));
const command: fc.Arbitrary<Command> = fc.oneof(
  { weight: 12, arbitrary: txn },
  {
    weight: 2,
    arbitrary: fc.record({ kind: fc.constant("compact" as const), ago: fc.nat({ max: 5 }) }),
  },
  { weight: 3, arbitrary: fc.constant({ kind: "flush" as const }) },
  {
    weight: 2,
    arbitrary: fc.record({
      kind: fc.constant("steps" as const),
      count: fc.integer({ min: 1, max: 6 }),
    }),
  },
);

async function run(subject: Subject, commands: readonly Command[]): Promise<void> {
  for (const one of commands) {
    subject.apply(one);
    if (one.kind === "flush") await subject.flush();
    if (one.kind !== "steps") continue;
    for (let i = 0; i < one.count; i++) {
      subject.store.compactionStep();
      await turn();
    }
  }
}

async function finishCompaction(store: Store, index: number): Promise<void> {
  await store.flush(index);
  while (store.compactionStep()) await turn();
}

test("an imported database gives the same answers as the one that was exported", async () => {
  await fc.assert(
    fc.asyncProperty(
      fc.array(command, { maxLength: 40 }),
      fc.array(command, { maxLength: 15 }),
      fc.integer({ min: 1, max: 12 }),
      fc.constantFrom(1, 200, 100_000),
      async (before, after, groupRows, limitBytes) => {
        const subject = new Subject();
        await run(subject, before);
        await subject.flush();
        const backend = await copy(subject, groupRows, limitBytes);
        const copied = Store.open({}, { backend });
        // Reopen the original, to discard the compaction hashes that it keeps only in memory.
        const original = Store.open({}, { backend: subject.backend });
        expect(describeStore(copied)).toEqual(describeStore(original));
        expect(copied.consistentIndex).toBe(subject.index);
        // Apply the same further commands to both, and check that they stay equal.
        let index = subject.index;
        for (const one of after) {
          index++;
          if (one.kind === "txn") {
            applyTo(copied, one.operations);
            applyTo(original, one.operations);
          } else if (one.kind === "compact") {
            const revision = Math.max(0, copied.currentRevision - one.ago);
            expect(copied.compact(revision)).toEqual(original.compact(revision));
          } else if (one.kind === "flush") {
            await copied.flush(index);
            await original.flush(index);
          }
        }
        await finishCompaction(copied, index);
        await finishCompaction(original, index);
        expect(describeStore(copied)).toEqual(describeStore(original));
      },
    ),
    { numRuns: byLength({ short: 4, full: 40, long: 300 }) },
  );
});

test("writes leaseKeys rows only for live keys on existing leases", async () => {
  const subject = new Subject();
  const put = (key: string, lease: bigint): Command => ({
    kind: "txn",
    operations: [{ kind: "put", key, value: "v", lease }],
  });
  const commands = [
    put("a", 7n),
    put("b", 7n),
    put("c", 9n),
    put("b", 0n),
    put("d", 7n),
    put("a", 7n),
  ];
  await run(subject, [...commands, { kind: "txn", operations: [{ kind: "delete", key: "d" }] }]);
  await subject.flush();
  for (const groupRows of [1, 3, 100]) {
    const backend = await copy(subject, groupRows, 1000);
    const rows: string[] = [];
    backend.scanKeys("leaseKeys", {}, (row) => {
      rows.push(row.toString());
      return undefined;
    });
    expect(rows).toEqual(["7/a"]);
  }
});

test("watchers get every event exactly once when the store adopts another database", async () => {
  await fc.assert(
    fc.asyncProperty(
      fc.array(txn, { minLength: 1, maxLength: 12 }),
      fc.array(txn, { maxLength: 12 }),
      fc.array(txn, { maxLength: 6 }),
      fc.array(
        fc.record({
          back: fc.integer({ min: -8, max: 8 }),
          isNow: fc.boolean(),
          stalls: fc.boolean(),
        }),
        {
          minLength: 1,
          maxLength: 6,
        },
      ),
      fc.option(fc.nat({ max: 20 }), { nil: undefined }),
      async (shared, missed, later, watches, compactAgo) => {
        const leader = new Subject();
        const all = new RecordingSink();
        const leaderHub = new WatchHub(leader.store);
        leader.store.onEvents = (batch) => leaderHub.publish(batch);
        leaderHub.watch({ key: bytes("\0"), rangeEnd: Buffer.alloc(0), startRevision: 0 }, all);
        await run(leader, shared);
        await leader.flush();
        const follower = Store.open({}, { backend: await copy(leader, 5, 500) });
        const hub = new WatchHub(follower, {
          maxRunBytes: 60,
          chunkBytes: 80,
          maxCohortWatchers: 3,
        });
        follower.onEvents = (batch) => hub.publish(batch);
        const watchers = watches.map(({ back, isNow, stalls }) => {
          const sink = new RecordingSink();
          const startRevision = isNow ? 0 : Math.max(1, follower.currentRevision + 1 - back);
          const from = isNow ? follower.currentRevision + 1 : startRevision;
          const watcher = hub.watch(
            { key: bytes("\0"), rangeEnd: Buffer.alloc(0), startRevision },
            sink,
          );
          return { sink, watcher, from, stalls };
        });
        runHub(hub);
        for (const watched of watchers) watched.sink.full = watched.stalls;
        // The follower applies one command without flushing or delivering it. The adopted database
        // contains it too.
        await run(leader, missed);
        if (missed[0]) applyTo(follower, missed[0].operations);
        if (compactAgo !== undefined) leader.apply({ kind: "compact", ago: compactAgo });
        await finishCompaction(leader.store, leader.index);
        follower.adopt(await copy(leader, 5, 500));
        hub.adopt();
        runHub(hub);
        for (const { operations } of later) {
          applyTo(follower, operations);
          applyTo(leader.store, operations);
        }
        for (const { sink, watcher } of watchers) {
          sink.full = false;
          watcher.resume();
        }
        runHub(hub);
        expect(follower.hash()).toEqual(leader.store.hash());
        leaderHub.flush();
        const compacted = leader.store.compactRevision;
        for (const { sink, from } of watchers) checkWatched(all.events, sink, from, compacted);
        await Promise.all([follower.close(), leader.store.close()]);
      },
    ),
    { numRuns: scaled(100) },
  );
});

/**
 * Checks that a watcher got all events from its start revision, or a prefix of them if it ended as
 * compacted.
 */
function checkWatched(
  all: readonly string[],
  sink: RecordingSink,
  from: number,
  compacted: number,
): void {
  const revisionOf = (line: string) => Number(line.split(" ")[0]);
  const expected = all.filter((line) => revisionOf(line) >= from);
  if (sink.compactedAt !== undefined) {
    expect(sink.compactedAt).toBe(compacted);
    expect(sink.events).toEqual(expected.slice(0, sink.events.length));
    expect(revisionOf(expected[sink.events.length] as string)).toBeLessThan(compacted);
    return;
  }
  // Skip the compaction revision itself, where a change that the same revision superseded may be
  // gone.
  const isSure = (line: string) => revisionOf(line) !== compacted;
  expect(sink.events.filter(isSure)).toEqual(expected.filter(isSure));
}

const noLeases = {
  has: () => false,
  add: () => ({ name: bytes("x"), value: Buffer.alloc(0) }),
  remove: () => bytes("x"),
};

test("rejects rows that etcd could not have written", async () => {
  const importer = () =>
    new StoreImporter(new MemoryBackend(), { pause: turn, leaseKeys: noLeases });
  const revision = (main: number, sub: number) => {
    const row = Buffer.alloc(17);
    row.writeBigUInt64BE(BigInt(main), 0);
    row[8] = 0x5f;
    row.writeBigUInt64BE(BigInt(sub), 9);
    return row;
  };
  const kv = Buffer.from([0x0a, 1, 0x61, 0x10, 2, 0x18, 2, 0x20, 1]);
  const good = importer();
  expect(() => good.add(revision(2, 0), kv, 0, kv.length)).not.toThrow();
  expect(() => good.add(revision(2, 0), kv, 0, kv.length)).toThrow(/out of order/);
  expect(() => good.add(revision(1, 0), kv, 0, kv.length)).toThrow(/out of order/);
  expect(() => importer().add(revision(3, 0), kv, 0, kv.length)).toThrow(
    /does not match its revision/,
  );
  expect(() => importer().add(revision(2, 0), kv, 0, 2)).toThrow(/cannot be decoded/);
  expect(() => importer().add(Buffer.alloc(17), kv, 0, kv.length)).toThrow(/not a revision/);
  expect(() => importer().add(Buffer.alloc(3), kv, 0, kv.length)).toThrow(/not a revision/);
  const marked = Buffer.concat([revision(2, 0), Buffer.from("x")]);
  expect(() => importer().add(marked, kv, 0, kv.length)).toThrow(/not a revision/);
  const huge = Buffer.alloc(17, 0xff);
  huge[8] = 0x5f;
  expect(() => importer().add(huge, kv, 0, kv.length)).toThrow(/not a revision/);
});

test("a row without a key only raises the revision", async () => {
  const backend = new MemoryBackend();
  const importer = new StoreImporter(backend, { pause: turn, leaseKeys: noLeases });
  const row = Buffer.alloc(17);
  row.writeBigUInt64BE(1_000_000n, 0);
  row[8] = 0x5f;
  importer.add(row, Buffer.alloc(0), 0, 0);
  await importer.finish({
    consistentIndex: 4,
    revision: 1,
    scheduledCompaction: 1_000_000,
    finishedCompaction: -1,
  });
  const store = Store.open({}, { backend });
  expect(store.currentRevision).toBe(1_000_000);
  expect(store.keyCount).toBe(0);
  expect(store.compactRevision).toBe(1_000_000);
  await finishCompaction(store, 5);
  applyTo(store, [{ kind: "put", key: "a", value: "b", lease: 0n }]);
  expect(store.currentRevision).toBe(1_000_001);
});

test("long keys end a group of rows early, because a group keeps its keys in memory", () => {
  const options = { pause: turn, leaseKeys: noLeases, groupRows: 50 };
  const importer = new StoreImporter(new MemoryBackend(), options);
  const isGroupFull = [2, 3].map((main) => {
    const revision = Buffer.alloc(17);
    revision.writeUInt32BE(main, 4);
    revision.write("_", 8);
    const numbers = { createRevision: main, modRevision: main, version: 1, lease: 0n };
    const row = encodeKeyValueHead(String(main).repeat(8000), numbers);
    return importer.add(revision, row, 0, row.length);
  });
  expect(isGroupFull).toEqual([false, true]);
});

test("keys with equal hashes stay distinct, and end a group before its lookups become slow", async () => {
  const backend = new MemoryBackend();
  const importer = new StoreImporter(backend, { pause: turn, leaseKeys: noLeases });
  let groups = 0;
  for (let main = 2 ** 40; main < 2 ** 40 + 600; main++) {
    // All keys that end with their own checksum have the same checksum.
    const key = Buffer.from(`${main}....`);
    key.writeUInt32LE(updateCrc32c(0, key, 0, key.length - 4), key.length - 4);
    const revision = Buffer.alloc(17);
    revision.write("_", revision.writeBigUInt64BE(BigInt(main)));
    const numbers = { createRevision: main, modRevision: main, version: 1, lease: 0n };
    const row = encodeKeyValueHead(key.toString("latin1"), numbers);
    if (!importer.add(revision, row, 0, row.length)) continue;
    groups++;
    await importer.write();
  }
  await importer.finish(readMetadata(new MemoryBackend()));
  expect(groups).toBe(2);
  expect(Store.open({}, { backend }).keyCount).toBe(600);
});

test("counts the keys of several buckets exactly, although LSM runs hold tombstones", async () => {
  const backend = await new LsmDatabaseFiles({}, { disk: new MemoryDisk(1) }).open("/db");
  const importer = new StoreImporter(backend, {
    pause: turn,
    leaseKeys: noLeases,
    groupRows: 4000,
  });
  const nameOf = (i: number) => String(10_000 + i);
  for (let i = 0; i < 4500; i++) {
    const isDelete = i >= 4000;
    const revision = Buffer.concat([
      encodeUint64(i + 2),
      bytes("_"),
      encodeUint64(0),
      bytes(isDelete ? "t" : ""),
    ]);
    const main = isDelete ? 0 : i + 2;
    const numbers = {
      createRevision: main,
      modRevision: main,
      version: isDelete ? 0 : 1,
      lease: 0n,
    };
    const row = encodeKeyValueHead(nameOf(isDelete ? i - 3200 : (i * 773) % 4000), numbers);
    if (importer.add(revision, row, 0, row.length)) await importer.write();
  }
  await importer.finish(readMetadata(new MemoryBackend()));
  const store = Store.open({}, { backend });
  expect(store.keyCount).toBe(3500);
  for (let from = 1300; from < 4000; from += 245) {
    const range = { key: bytes(nameOf(from)), rangeEnd: bytes("2"), countOnly: true };
    const scan = store.scan(range) as RangeScan;
    runSteps(scan.read(() => {}));
    expect(scan.count).toBe(4000 - from);
  }
  await store.close();
  await backend.close();
});
