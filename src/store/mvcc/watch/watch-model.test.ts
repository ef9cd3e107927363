// Runs random histories against a simple model. Each watcher must get exactly the events of its
// range from its start revision onward, once, in order and in whole revisions. The only alternative
// is a prefix of those events followed by "compacted".

import fc from "fast-check";
import { expect, test } from "vitest";
import { scaled } from "../../../../test/support/length.ts";
import { runSteps } from "../../../base/async/steps.ts";
import { MemoryBackend } from "../../storage/memory-backend.ts";
import { Store } from "../store.ts";
import { ArrayHistory, type Change, RecordingSink, runHub } from "../testing/watch-fakes.ts";
import { WatchHub, type WatchHubLimits } from "./watch-hub.ts";
import type { Watcher } from "./watcher.ts";

/** The store operations that the test uses. */
interface Subject {
  readonly hub: WatchHub;
  readonly currentRevision: number;
  readonly compactRevision: number;
  apply(changes: readonly Change[]): void;
  compact(revision: number): void;
  /** Flushes the store and runs some compaction steps. */
  settle(): Promise<void>;
  close(): Promise<void>;
}

const smallSteps: Limits = { maxRunBytes: 60, chunkBytes: 80, maxCohortWatchers: 3 };
/** Most transactions exceed these limits, and are delivered in parts. */
const smallResponses: Limits = {
  ...smallSteps,
  maxResponseBytes: 25,
  maxHeldBytes: 70,
  partBytes: 10,
};
type Limits = Partial<WatchHubLimits>;

function arraySubject(limits: Limits): Subject {
  const history = new ArrayHistory();
  const hub = new WatchHub(history, limits);
  history.onBatch = (batch) => hub.publish(batch);
  return Object.assign(history, { hub, settle: async () => {}, close: async () => {} });
}

function storeSubject(limits: Limits): Subject {
  const backend = new MemoryBackend();
  const store = Store.open({}, { backend });
  const hub = new WatchHub(store, limits);
  store.onEvents = (batch) => hub.publish(batch);
  let index = 0;
  return {
    hub,
    get currentRevision() {
      return store.currentRevision;
    },
    get compactRevision() {
      return store.compactRevision;
    },
    apply(changes) {
      const txn = store.begin();
      for (const { key, value } of changes) {
        if (value === undefined) runSteps(txn.deleteInSteps(Buffer.from(key), undefined));
        else txn.put(Buffer.from(key), Buffer.from(value), 0n, false);
      }
      txn.end();
    },
    compact: (revision) => void store.compact(revision),
    async settle() {
      await store.flush(++index);
      for (let i = 0; i < 5; i++) store.compactionStep();
    },
    async close() {
      await store.close();
      await backend.close();
    },
  };
}

const keyName = fc.constantFrom("a", "b", "c", "d");
const slot = fc.nat({ max: 7 });
const step = fc.oneof(
  {
    weight: 6,
    arbitrary: fc.record({
      kind: fc.constant("txn" as const),
      keys: fc.uniqueArray(keyName, { minLength: 1, maxLength: 3 }),
      deletes: fc.nat({ max: 7 }),
    }),
  },
  {
    weight: 3,
    arbitrary: fc.record({
      kind: fc.constant("watch" as const),
      range: fc.constantFrom(["a"], ["b"], ["a", "c"], ["b", "d"], ["a", ""], ["c", ""]),
      back: fc.integer({ min: -3, max: 8 }),
      isNow: fc.boolean(),
      filter: fc.constantFrom("none", "noPut", "noDelete"),
      prevKv: fc.boolean(),
    }),
  },
  { weight: 1, arbitrary: fc.record({ kind: fc.constant("cancel" as const), slot }) },
  { weight: 2, arbitrary: fc.record({ kind: fc.constant("stall" as const), slot }) },
  { weight: 2, arbitrary: fc.record({ kind: fc.constant("drain" as const), slot }) },
  { weight: 3, arbitrary: fc.record({ kind: fc.constant("flush" as const) }) },
  { weight: 3, arbitrary: fc.record({ kind: fc.constant("catchUp" as const) }) },
  { weight: 1, arbitrary: fc.record({ kind: fc.constant("settle" as const) }) },
  {
    weight: 1,
    arbitrary: fc.record({ kind: fc.constant("compact" as const), back: fc.nat({ max: 6 }) }),
  },
);
type Step = typeof step extends fc.Arbitrary<infer T> ? T : never;

interface ModelEvent {
  readonly revision: number;
  readonly key: string;
  readonly isDelete: boolean;
  readonly line: string;
  readonly was: string | undefined;
}

/** A watcher with a description of the events that it should get. */
interface Watched {
  readonly watcher: Watcher;
  readonly sink: RecordingSink;
  readonly from: number;
  readonly matches: (event: ModelEvent) => boolean;
  readonly prevKv: boolean;
  isCancelled: boolean;
}

class Model {
  readonly events: ModelEvent[] = [];
  readonly #live = new Map<string, string>();

  apply(changes: readonly Change[], revision: number): void {
    for (const { key, value } of changes) {
      const was = this.#live.get(key);
      const isDelete = value === undefined;
      if (isDelete && was === undefined) continue;
      if (isDelete) this.#live.delete(key);
      else this.#live.set(key, value);
      const line = isDelete ? `${revision} delete ${key}` : `${revision} put ${key}=${value}`;
      this.events.push({ revision, key, isDelete, line, was });
    }
  }
}

class Run {
  readonly subject: Subject;
  readonly model = new Model();
  readonly watched: Watched[] = [];
  #values = 0;

  constructor(subject: Subject) {
    this.subject = subject;
  }

  async take(action: Step): Promise<void> {
    const { subject } = this;
    switch (action.kind) {
      case "txn":
        this.#txn(action.keys, action.deletes);
        break;
      case "watch":
        this.#watch(action);
        break;
      case "cancel":
        this.#cancel(this.watched[action.slot]);
        break;
      case "stall": {
        const chosen = this.watched[action.slot];
        if (chosen) chosen.sink.full = true;
        break;
      }
      case "drain":
        this.#drain(this.watched[action.slot]);
        break;
      case "flush":
        subject.hub.flush();
        break;
      case "catchUp":
        subject.hub.catchUp();
        break;
      case "settle":
        await subject.settle();
        break;
      case "compact": {
        const revision = subject.currentRevision - action.back;
        if (revision > subject.compactRevision) subject.compact(revision);
        break;
      }
    }
  }

  /** Lets all watchers catch up and compares their events with the model. */
  check(): void {
    for (const watched of this.watched) this.#drain(watched);
    runHub(this.subject.hub);
    for (const watched of this.watched) this.#checkOne(watched);
    const open = this.watched.filter(
      (watched) => !watched.isCancelled && watched.sink.compactedAt === undefined,
    );
    expect(this.subject.hub.watcherCount).toBe(open.length);
    expect(this.subject.hub.slowWatcherCount).toBe(0);
    for (const { watcher, from } of open) {
      const { currentRevision, hub } = this.subject;
      expect(hub.progressRevision([watcher])).toBe(
        from <= currentRevision || watcher.startRevision === 0 ? currentRevision : undefined,
      );
    }
  }

  #txn(keys: readonly string[], deletes: number): void {
    const changes = keys.map((key, i): Change => {
      if ((deletes >> i) & 1) return { key };
      return { key, value: `v${this.#values++}` };
    });
    this.model.apply(changes, this.subject.currentRevision + 1);
    this.subject.apply(changes);
  }

  #watch(action: Extract<Step, { kind: "watch" }>): void {
    const { subject } = this;
    const [start = "", end] = action.range;
    const startRevision = action.isNow ? 0 : Math.max(1, subject.currentRevision - action.back);
    const noPut = action.filter === "noPut";
    const noDelete = action.filter === "noDelete";
    const sink = new RecordingSink();
    sink.maxMeasuredBytes = [0, 40, 1000][this.watched.length % 3] as number;
    const rangeEnd = end === undefined ? undefined : Buffer.from(end);
    const spec = { key: Buffer.from(start), rangeEnd, startRevision, noPut, noDelete };
    const watcher = subject.hub.watch({ ...spec, prevKv: action.prevKv }, sink);
    const isInRange = (key: string) =>
      end === undefined ? key === start : key >= start && (end === "" || key < end);
    this.watched.push({
      watcher,
      sink,
      from: startRevision === 0 ? subject.currentRevision + 1 : startRevision,
      matches: (event) => isInRange(event.key) && !(event.isDelete ? noDelete : noPut),
      prevKv: action.prevKv,
      isCancelled: false,
    });
  }

  #cancel(watched: Watched | undefined): void {
    if (!watched) return;
    watched.watcher.cancel();
    watched.isCancelled = true;
  }

  #drain(watched: Watched | undefined): void {
    if (!watched) return;
    watched.sink.full = false;
    watched.watcher.resume();
  }

  #checkOne(watched: Watched): void {
    const { sink, from } = watched;
    const wanted = this.model.events.filter(
      (event) => event.revision >= from && watched.matches(event),
    );
    const got = sink.events.map((text) => text.split(" was ") as [string, string?]);
    const isWhole = !watched.isCancelled && sink.compactedAt === undefined;
    expect(got.map(([line]) => line)).toEqual(
      wanted.slice(0, isWhole ? wanted.length : got.length).map((event) => event.line),
    );
    for (const [i, [, was]] of got.entries()) {
      // A previous value that is already compacted when it is read is omitted, as in etcd.
      if (was !== undefined) expect(was).toBe((wanted[i] as ModelEvent).was);
      else if (watched.prevKv && this.subject.compactRevision <= 0) {
        expect((wanted[i] as ModelEvent).was).toBeUndefined();
      }
    }
    if (sink.compactedAt !== undefined) expect(from).toBeLessThan(sink.compactedAt);
    // No revision is split across two deliveries, and a prefix ends at a revision boundary.
    const firsts = sink.revisionRuns.map((run) => run[0] as number);
    const lasts = sink.revisionRuns.map((run) => run[run.length - 1] as number);
    for (let i = 1; i < firsts.length; i++) {
      expect(firsts[i]).toBeGreaterThan(lasts[i - 1] as number);
    }
    const following = wanted[got.length];
    if (following !== undefined && got.length > 0) {
      expect(following.revision).toBeGreaterThan(lasts[lasts.length - 1] as number);
    }
  }
}

async function play(subject: Subject, steps: readonly Step[]): Promise<void> {
  const run = new Run(subject);
  for (const action of steps) await run.take(action);
  run.check();
  await subject.close();
}

const steps = fc.array(step, { maxLength: 80, size: "max" });

const sizes: [string, Limits][] = [
  ["whole revisions", smallSteps],
  ["revisions in parts", smallResponses],
];

test.each(sizes)("watchers of an array history match the model: %s", async (_, limits) => {
  await fc.assert(
    fc.asyncProperty(steps, (actions) => play(arraySubject(limits), actions)),
    { seed: 11, numRuns: scaled(400) },
  );
});

test.each(sizes)("watchers of a real store match the model: %s", async (_, limits) => {
  await fc.assert(
    fc.asyncProperty(steps, (actions) => play(storeSubject(limits), actions)),
    { seed: 12, numRuns: scaled(250) },
  );
});
