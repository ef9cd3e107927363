// Compares stepwise operations with the reference model, using steps of a few keys. Ranges are read
// one step at a time between transactions, flushes and compactions. Transactions pause at every
// step while other callers read and start watches.

import { expect, test } from "vitest";
import { byLength } from "../../../test/support/length.ts";
import { runSteps, type Steps } from "../../base/async/steps.ts";
import { latin1Bytes } from "../../base/bytes.ts";
import { Random } from "../../base/random.ts";
import { MemoryDisk } from "../../io/testing/memory-disk.ts";
import { KeyValue } from "../../wire/generated/kv.ts";
import { WatchResponse } from "../../wire/generated/rpc.ts";
import type { Backend } from "../storage/backend.ts";
import { LsmDatabaseFiles } from "../storage/lsm/lsm-database-files.ts";
import { MemoryBackend } from "../storage/memory-backend.ts";
import { tinyTuning } from "../storage/testing/tiny-tuning.ts";
import { copyInto } from "./state/reader.ts";
import { Store } from "./store.ts";
import { checkTables } from "./tables/check-tables.ts";
import { type ModelOperation, type ModelRange, StoreModel } from "./testing/store-model.ts";
import type { EventRun } from "./watch/event-run.ts";
import type { EventChunk } from "./watch/watch-event.ts";
import { WatchHub } from "./watch/watch-hub.ts";

const text = (bytes: Uint8Array) => Buffer.from(bytes).toString("latin1");
const keys = ["a", "a\0", "b", "l".repeat(950), "m", "\xff"].flatMap((head) =>
  ["", "\0", "1", "2", "3", "\xff"].map((tail) => head + tail),
);

class World {
  readonly #random: Random;
  readonly #store: Store;
  readonly #hub: WatchHub;
  readonly #model = new StoreModel();
  readonly #reads = new Set<Steps>();
  readonly #watches: { start: string; from: number; seen: string[]; isCompacted: boolean }[] = [];
  readonly #events: { key: string; main: number; line: string }[] = [];
  readonly #compactions = new Set<number>();
  #index = 0;

  constructor(seed: number, backend: Backend) {
    this.#random = new Random(BigInt(seed));
    this.#store = Store.open(
      {
        stepKeys: this.#random.pick([1, 2, 3, 8, 40]),
        packAfterBytes: this.#random.pick([0, 1000, 1e9]),
      },
      { backend },
    );
    this.#store.onLargeRevision = () => this.#hub.publishFromHistory();
    this.#hub = new WatchHub(this.#store, {
      maxRunBytes: 100,
      chunkBytes: 100,
      maxCohortWatchers: 3,
      ...(seed % 2 === 0 && { maxResponseBytes: 50, maxHeldBytes: 2000, partBytes: 30 }),
    });
    this.#store.onEvents = (batch) => this.#hub.publish(batch);
    this.#store.onManyEvents = (batch, stepKeys) => this.#hub.prepare(batch, stepKeys);
  }

  async run(): Promise<void> {
    const [store, random] = [this.#store, this.#random];
    for (let round = 0; round < 40; round++) {
      for (const _ of this.#write()) {
        store.openTxn?.pause();
        if (random.chance(0.3)) await this.#others();
        store.openTxn?.resume();
      }
      if (random.chance(0.3)) void store.flush(++this.#index);
      if (random.chance(0.1)) {
        const revision = Math.max(1, store.currentRevision - random.below(3));
        expect(store.compact(revision)).toEqual(this.#model.compact(revision));
        this.#compactions.add(revision);
      }
      for (let i = 0; i < 3; i++) await this.#others();
      checkTables(store.backend);
    }
    for (const read of this.#reads) runSteps(read);
    while (this.#hub.catchUp());
    this.#hub.flush();
    await store.close();
    for (const { start, from, seen, isCompacted } of this.#watches) {
      const events = this.#events.filter(({ key, main }) => key >= start && main >= from);
      const due = this.#lasting(events.map(({ line }) => line));
      const kept = this.#lasting(seen);
      expect(kept).toEqual(isCompacted ? due.slice(0, kept.length) : due);
    }
  }

  /**
   * Omits what a compaction may remove from its own revision: the previous values, and the events of
   * a key that changed twice. The API allows no such transaction.
   */
  #lasting(lines: readonly string[]): string[] {
    return lines.flatMap((line) => {
      const [key, main, type] = line.split(",");
      if (!this.#compactions.has(Number(main))) return line;
      const changes = this.#events.filter((one) => one.key === key && one.main === Number(main));
      return changes.length > 1 ? [] : [key, main, type].join();
    });
  }

  *#write(): Steps {
    const random = this.#random;
    const operations: ModelOperation[] = [];
    const txn = this.#store.begin();
    for (let left = random.pick([1, 2, 12]); left > 0; left--) {
      const [key, rangeEnd, value] = [
        random.pick(keys),
        random.pick(keys),
        random.pick(["x", "y", "z"]),
      ];
      if (random.chance(0.9)) {
        operations.push({ kind: "put", key, value, lease: 0n });
        txn.put(latin1Bytes(key), latin1Bytes(value), 0n, false);
      } else {
        operations.push({ kind: "delete", key, rangeEnd });
        yield* txn.deleteInSteps(latin1Bytes(key), latin1Bytes(rangeEnd));
      }
      yield;
    }
    const range = { ...this.#drawRange(), revision: 0 };
    const own = yield* this.#scan(range);
    yield* this.#store.prepareEvents() ?? [];
    const before = this.#store.currentRevision;
    expect(txn.end()).toBe(this.#model.execute(operations).revision);
    const { events } = this.#store.eventsSince(before + 1, Number.POSITIVE_INFINITY) as EventChunk;
    for (const { keyText: key, main, type, prevKv } of events) {
      this.#events.push({
        key,
        main,
        line: [key, main, type, prevKv && KeyValue.decode(prevKv).modRevision].join(),
      });
    }
    expect(own).toEqual(this.#model.range(range));
  }

  async #others(): Promise<void> {
    const [store, random] = [this.#store, this.#random];
    expect(this.#model.range({ key: "\0", rangeEnd: "\0" })).toMatchObject({
      count: store.keyCount,
    });
    const key = random.pick(keys);
    const current = store.getCurrentText(key);
    expect(this.#model.range({ key })).toMatchObject({ kvs: current ? [decode(current)] : [] });
    if (random.chance(0.7)) runSteps(this.#read());
    else this.#reads.add(this.#read());
    for (const read of this.#reads) {
      for (let steps = random.below(12); steps > 0; steps--)
        if (read.next().done) this.#reads.delete(read);
    }
    if (random.chance(0.08)) this.#watch();
    this.#hub.flush(1);
    for (let steps = random.below(8); steps > 0; steps--) {
      this.#hub.catchUp();
      store.compactionStep();
    }
    if (random.chance(0.5)) await new Promise((resolve) => setImmediate(resolve));
  }

  *#read(): Steps {
    const range = this.#drawRange();
    const expected = this.#model.range(range);
    const release = this.#store.hold(range.revision || this.#store.currentRevision);
    expect(yield* this.#scan(range)).toEqual(expected);
    release();
  }

  *#scan(range: ModelRange): Steps<unknown> {
    const { revision } = this.#store.point;
    const scan = this.#store.scan({
      ...range,
      key: latin1Bytes(range.key),
      rangeEnd: latin1Bytes(range.rangeEnd ?? ""),
    });
    if ("error" in scan) return scan;
    const kvs: Uint8Array[] = [];
    const failure = yield* scan.read(copyInto(kvs));
    return failure ?? { kvs: kvs.map(decode), count: scan.count, more: scan.more, revision };
  }

  #drawRange(): ModelRange {
    const random = this.#random;
    const revision = () =>
      random.chance(0.15) ? Math.max(1, this.#model.currentRevision - random.below(8)) : 0;
    return {
      key: random.pick(["\0", random.pick(keys)]),
      rangeEnd: random.pick(["\0", random.pick(keys)]),
      revision: revision(),
      limit: random.pick([0, 1, 1, 2, 9]),
      countOnly: random.chance(0.05),
      sortOrder: random.below(3),
      sortTarget: random.pick([0, 0, 1, 2, 3, 4]),
      minModRevision: revision(),
      maxModRevision: revision(),
      minCreateRevision: revision(),
      maxCreateRevision: revision(),
    };
  }

  #watch(): void {
    const from = Math.max(1, this.#store.currentRevision + this.#random.pick([-5, -1, 1, 1, 2]));
    const watch = {
      start: this.#random.pick(keys),
      from,
      seen: [] as string[],
      isCompacted: false,
    };
    this.#watches.push(watch);
    const take = (run: EventRun, first: number, to: number) => {
      const { events } = WatchResponse.decode(
        run.buffer.subarray(run.startOf(first), run.startOf(to)),
      );
      for (const { kv, type, prevKv } of events) {
        watch.seen.push([kv && text(kv.key), kv?.modRevision, type, prevKv?.modRevision].join());
      }
      return true;
    };
    this.#hub.watch(
      {
        key: latin1Bytes(watch.start),
        rangeEnd: Buffer.alloc(0),
        startRevision: from,
        prevKv: true,
      },
      {
        maxMeasuredBytes: this.#random.pick([0, 1e6]),
        deliver: take,
        deliverPart: (run) => take(run, 0, run.count),
        compacted: () => {
          watch.isCompacted = true;
          return true;
        },
        caughtUp: () => {},
      },
    );
  }
}

function decode(bytes: Uint8Array) {
  const kv = KeyValue.decode(bytes);
  return { ...kv, key: text(kv.key), value: text(kv.value) };
}

const length = Number(process.env.STORE_RUNS ?? byLength({ short: 2, full: 10, long: 30 }));

test.each(Array.from({ length }, (_, seed) => seed))(
  "matches the model under any interleaving of steps, seed %i",
  async (seed) => {
    const databases = new LsmDatabaseFiles(
      { ...tinyTuning, isAlwaysCold: seed % 4 === 0 },
      { disk: new MemoryDisk(seed) },
    );
    await new World(seed, seed % 2 ? new MemoryBackend() : await databases.open("/data/db")).run();
  },
);
