// A reference model of the store: a list of changes that is replayed from the start for every
// query. It is slow but easy to verify. Tests compare both the real store and a real etcd with it,
// and it shares no code with either.

/** One put or delete of a key. */
interface ModelChange {
  readonly key: string;
  readonly main: number;
  readonly sub: number;
  /** The result of a put, or undefined for a delete. */
  readonly kv: ModelKeyValue | undefined;
}

/** A KeyValue whose key and value are latin1 strings. */
export interface ModelKeyValue {
  readonly key: string;
  readonly createRevision: number;
  readonly modRevision: number;
  readonly version: number;
  readonly value: string;
  readonly lease: bigint;
}

export interface ModelRange {
  readonly key: string;
  /** Exclusive upper bound. If absent, the range is the single key. "\0" means no upper bound. */
  readonly rangeEnd?: string;
  readonly revision?: number;
  readonly limit?: number;
  readonly countOnly?: boolean;
  readonly keysOnly?: boolean;
  readonly sortOrder?: number;
  readonly sortTarget?: number;
  readonly minModRevision?: number;
  readonly maxModRevision?: number;
  readonly minCreateRevision?: number;
  readonly maxCreateRevision?: number;
}

export type ModelRangeResult =
  | { kvs: ModelKeyValue[]; count: number; more: boolean; revision: number }
  | { error: "compacted" | "future" };

/** One operation of a command. All operations of a command share a revision. */
export type ModelOperation =
  | { readonly kind: "put"; readonly key: string; readonly value: string; readonly lease: bigint }
  | { readonly kind: "delete"; readonly key: string; readonly rangeEnd?: string };

export type ModelOutcome = { deleted: number; previous: ModelKeyValue[] };

export interface ModelEvent {
  readonly type: 0 | 1;
  readonly key: string;
  readonly main: number;
  readonly kv: ModelKeyValue | undefined;
  readonly prevKv: ModelKeyValue | undefined;
}

export class StoreModel {
  readonly #changes: ModelChange[] = [];
  currentRevision = 1;
  compactRevision = -1;

  /**
   * Executes the operations of one command in order. The returned `revision` is the one in the
   * command's response.
   */
  execute(operations: readonly ModelOperation[]): { revision: number; outcomes: ModelOutcome[] } {
    const main = this.currentRevision + 1;
    const first = this.#changes.length;
    const outcomes = operations.map((operation) => {
      const { key } = operation;
      const rangeEnd = operation.kind === "delete" ? operation.rangeEnd : undefined;
      const previous = this.#live(main, key, rangeEnd);
      const sub = this.#changes.length - first;
      if (operation.kind === "put") {
        const old = previous[0];
        const kv = {
          key,
          createRevision: old?.createRevision ?? main,
          modRevision: main,
          version: (old?.version ?? 0) + 1,
          value: operation.value,
          lease: operation.lease,
        };
        this.#changes.push({ key, main, sub, kv });
      } else {
        for (const [i, old] of previous.entries()) {
          this.#changes.push({ key: old.key, main, sub: sub + i, kv: undefined });
        }
      }
      return { deleted: operation.kind === "delete" ? previous.length : 0, previous };
    });
    if (this.#changes.length > first) this.currentRevision = main;
    return { revision: this.currentRevision, outcomes };
  }

  range(range: ModelRange): ModelRangeResult {
    const asked = range.revision ?? 0;
    if (asked > this.currentRevision) return { error: "future" };
    const at = asked <= 0 ? this.currentRevision : asked;
    if (at < this.compactRevision) return { error: "compacted" };
    const inRange = this.#live(at, range.key, range.rangeEnd);
    const count = inRange.length;
    const revision = this.currentRevision;
    if (range.countOnly) return { kvs: [], count, more: false, revision };
    const { limit = 0, sortOrder = 0, sortTarget = 0 } = range;
    const { minModRevision, maxModRevision, minCreateRevision, maxCreateRevision } = range;
    let kvs = inRange.filter(
      (kv) =>
        (!maxModRevision || kv.modRevision <= maxModRevision) &&
        (!minModRevision || kv.modRevision >= minModRevision) &&
        (!maxCreateRevision || kv.createRevision <= maxCreateRevision) &&
        (!minCreateRevision || kv.createRevision >= minCreateRevision),
    );
    const fields = ["key", "version", "createRevision", "modRevision", "value"] as const;
    const field = fields[sortTarget] as (typeof fields)[number];
    const direction = sortOrder === 2 ? -1 : 1;
    if (sortTarget !== 0 || sortOrder === 2) {
      kvs = kvs.toSorted((a, b) =>
        a[field] < b[field] ? -direction : a[field] > b[field] ? direction : 0,
      );
    }
    const more = limit > 0 && kvs.length > limit;
    if (more) kvs = kvs.slice(0, limit);
    if (range.keysOnly) kvs = kvs.map((kv) => ({ ...kv, value: "" }));
    return { kvs, count, more, revision };
  }

  compact(revision: number): { error?: "compacted" | "future" } {
    if (revision <= this.compactRevision) return { error: "compacted" };
    if (revision > this.currentRevision) return { error: "future" };
    this.compactRevision = revision;
    return {};
  }

  /** Returns the events from `revision` onward that compaction has retained. */
  eventsSince(revision: number): ModelEvent[] | { error: "compacted" } {
    if (revision < this.compactRevision) return { error: "compacted" };
    return this.#changes
      .filter((change) => change.main >= revision && this.#isKept(change, this.compactRevision))
      .map(({ key, main, sub, kv }) => {
        const before = this.#changes.filter(
          (c) => c.key === key && (c.main < main || (c.main === main && c.sub < sub)),
        );
        const previous = before[before.length - 1];
        const isReadable = previous && this.#isKept(previous, this.compactRevision);
        return { type: kv ? 0 : 1, key, main, kv, prevKv: isReadable ? previous.kv : undefined };
      });
  }

  /** Returns the changes that HashKV covers, in order. */
  hashed(
    revision: number,
  ): { main: number; sub: number; key: string; kv: ModelKeyValue | undefined }[] {
    const kept = this.#changes.filter((c) => c.kv && this.#isLatest(c, revision));
    return this.#changes.filter((change) => {
      if (change.main > revision) return false;
      if (change.main > this.compactRevision) return true;
      if (!change.kv) return false;
      return kept.length > 0 ? kept.includes(change) : this.#isLatest(change, this.compactRevision);
    });
  }

  /** Returns the keys of a range that are live at a revision, in ascending order. */
  #live(main: number, start: string, end: string | undefined): ModelKeyValue[] {
    const latest = new Map<string, ModelKeyValue | undefined>();
    for (const change of this.#changes) {
      if (change.main <= main && isWithin(change.key, start, end))
        latest.set(change.key, change.kv);
    }
    return [...latest.values()]
      .filter((kv) => kv !== undefined)
      .sort((a, b) => (a.key < b.key ? -1 : 1));
  }

  /** Returns whether `change` is its key's newest change at or before revision `main`. */
  #isLatest(change: ModelChange, main: number): boolean {
    if (change.main > main) return false;
    const ofKey = this.#changes.filter((c) => c.key === change.key && c.main <= main);
    return ofKey[ofKey.length - 1] === change;
  }

  /**
   * Returns whether a compaction at `main` keeps a change. It keeps later changes, versions live at
   * `main` and deletes made exactly at `main`.
   */
  #isKept(change: ModelChange, main: number): boolean {
    if (change.main > main) return true;
    return this.#isLatest(change, main) && (change.kv !== undefined || change.main === main);
  }
}

function isWithin(key: string, start: string, end: string | undefined): boolean {
  if (end === undefined || end === "") return key === start;
  return key >= start && (end === "\0" || key < end);
}
