// An in-memory mirror of the keys under a set of prefixes. It reads them once and then applies
// changes from a watch, in order and one whole transaction at a time.
//
// If the watch fails or its revision is compacted, the view reads all keys again. While watches
// keep failing, this amounts to polling with a backoff of up to five seconds.

import { Backoff } from "../../base/async/backoff.ts";
import { Wakeup } from "../../base/async/wakeup.ts";
import { withResolvers } from "../../base/async/with-resolvers.ts";
import { inspectable } from "../../base/encoding/printable.ts";
import type { Logger } from "../../base/log/logger.ts";
import { warningLog } from "../../base/log/text-log.ts";
import { Kind } from "../../base/options/option-rules.ts";
import { type Clock, systemClock } from "../../io/time/clock.ts";
import { clientOptionRules } from "../call-options.ts";
import { hasReason, invalidArgument, isCompacted, RolledBackError } from "../errors.ts";
import type { Entry, KeyChange, KeySource, Snapshot } from "./key-source.ts";

/** Selects the keys that a `LiveView` mirrors, and limits their size. */
export interface LiveViewOptions {
  /** The prefixes to mirror. A single watch on their longest common prefix covers all of them. */
  readonly prefixes: readonly string[];
  /**
   * Maximum total size of keys and values. If the data exceeds it, the view keeps its previous
   * contents and sets `failure`. Defaults to 256 MiB.
   */
  readonly bytesMax?: number;
  /**
   * Called after changes have been applied to the view. After a full re-read, it receives only the
   * differences, so it sees the latest state of every key but may miss intermediate states. If it
   * throws, the error is logged, by default as a process warning, and the view continues.
   */
  readonly onChange?: (changes: readonly KeyChange[]) => void;
}

/** The source, clock and logger of a `LiveView`. */
export interface LiveViewDependencies {
  /** The source of the keys, usually `new ClientKeySource(client)`. */
  readonly store: KeySource;
  /** A replacement for the system clock, intended for tests. */
  readonly clock?: Clock;
  /** Receives reports of problems. By default, errors become process warnings. */
  readonly log?: Logger;
  /** @internal Called when a read or a watch has failed. It may close the view. */
  readonly onFailure?: (error: unknown) => void;
}

const rules = clientOptionRules<LiveViewOptions>("LiveView", {
  prefixes: Kind.listOf(Kind.text),
  bytesMax: Kind.number,
  onChange: Kind.function,
});

/**
 * An in-memory mirror of the keys under a set of prefixes, kept current by a watch. For a single
 * prefix of text or JSON values, `client.live` is simpler.
 *
 * ```ts
 * const view = new LiveView({ prefixes: ["jobs/"] }, { store: new ClientKeySource(client) });
 * await view.ready;
 * for (const entry of view.under("jobs/").values()) ...
 * await view.close();
 * ```
 */
export class LiveView implements AsyncDisposable {
  /** Resolves after the initial read, or when the view is closed if that happens first. */
  readonly ready: Promise<void>;
  readonly #options: LiveViewOptions;
  readonly #store: KeySource;
  readonly #clock: Clock;
  readonly #log: Logger;
  readonly #byPrefix = new Map<string, Map<string, Entry>>();
  readonly #abort = new AbortController();
  readonly #wakeup = new Wakeup();
  readonly #running: Promise<void>;
  #bytes = 0;
  #revision = 0;
  #failure: unknown;
  #wasRolledBack = false;
  readonly #readiness = withResolvers();

  constructor(rawOptions: LiveViewOptions, dependencies: LiveViewDependencies) {
    const options = rules.read(rawOptions);
    if (typeof dependencies?.store?.read !== "function") {
      throw invalidArgument(
        "Cannot create a LiveView: pass { store: new ClientKeySource(client) } as the second argument",
      );
    }
    this.#options = options;
    this.#store = dependencies.store;
    this.#clock = dependencies.clock ?? systemClock;
    this.#log = (dependencies.log ?? warningLog(this.#clock)).named("live-view");
    for (const prefix of options.prefixes) this.#byPrefix.set(prefix, new Map());
    this.ready = this.#readiness.promise;
    this.#running = this.#run(dependencies);
  }

  /** The store revision that the view reflects, or 0 before the initial read. */
  get revision(): number {
    return this.#revision;
  }

  /** @internal True once the view has found that the store was restored or replaced. */
  get wasRolledBack(): boolean {
    return this.#wasRolledBack;
  }

  /** The error that currently prevents updates, or undefined while the view is healthy. */
  get failure(): unknown {
    return this.#failure;
  }

  /**
   * Returns the entries under one of the view's prefixes. The map is not a copy and changes with
   * the view.
   */
  under(prefix: string): ReadonlyMap<string, Entry> {
    const entries = this.#byPrefix.get(prefix);
    if (!entries) throw new TypeError(`${prefix} is not one of the view's prefixes`);
    return entries;
  }

  /** Looks up a whole key in memory. Returns undefined if the view does not contain it. */
  get(key: string): Entry | undefined {
    return this.#mapOf(key)?.get(key);
  }

  /**
   * Waits until the view reflects `revision`, for example to read back a write under one of its
   * prefixes. Resolves to false if `timeoutMs` elapses or the view is closed first. `timeoutMs`
   * defaults to 5,000.
   */
  async reaches(revision: number, timeoutMs = 5_000): Promise<boolean> {
    const deadlineMs = this.#clock.now() + timeoutMs;
    while (this.#revision < revision) {
      const leftMs = deadlineMs - this.#clock.now();
      if (leftMs <= 0 || this.#abort.signal.aborted) return false;
      await this.#waitForChange(leftMs);
    }
    return true;
  }

  /** Stops the view and resolves when its background work has finished. */
  async close(): Promise<void> {
    this.#abort.abort();
    this.#wakeup.wake();
    this.#readiness.resolve();
    await this.#running;
  }

  /** Calls `close` at the end of an `await using` block. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  async #run({ onFailure }: LiveViewDependencies): Promise<void> {
    const { signal } = this.#abort;
    const backoff = new Backoff({ initialMs: 100, maxMs: 5_000 });
    while (!signal.aborted) {
      try {
        const snapshot = await this.#store.read(this.#options.prefixes);
        if (signal.aborted) return;
        this.#replace(snapshot);
        this.#failure = undefined;
        this.#readiness.resolve();
        const prefix = commonPrefix(this.#options.prefixes);
        for await (const events of this.#store.watch(prefix, snapshot.revision, signal)) {
          backoff.reset();
          this.#apply(events);
        }
      } catch (error) {
        onFailure?.(error);
        if (signal.aborted) return;
        if (error instanceof RolledBackError) {
          this.#wasRolledBack = true;
          this.#log.info("the store was restored or replaced; reading all keys again", { error });
        } else if (!isCompacted(error)) {
          this.#log.warn("cannot keep the view up to date; reading all keys again", { error });
          this.#failure = error;
        }
      }
      if (!signal.aborted) await this.#waitForChange(backoff.nextDelayMs());
    }
  }

  #replace({ entries, revision }: Snapshot): void {
    const changes: KeyChange[] = [];
    const seen = new Set<string>();
    for (const entry of entries) {
      seen.add(entry.key);
      if (!isSame(this.get(entry.key), entry)) changes.push({ type: "put", entry });
    }
    for (const map of this.#byPrefix.values()) {
      for (const { key } of map.values()) {
        if (seen.has(key)) continue;
        const value = new Uint8Array(0);
        const entry = inspectable({ key, value, createRevision: 0, modRevision: revision });
        changes.push({ type: "delete", entry });
      }
    }
    this.#change(changes, revision);
  }

  #apply(events: readonly KeyChange[]): void {
    const last = events.at(-1);
    if (!last) return;
    const ours = events.filter(({ entry }) => this.#mapOf(entry.key) !== undefined);
    this.#change(ours, last.entry.modRevision);
  }

  #change(changes: readonly KeyChange[], revision: number): void {
    const bytes = this.#bytes + this.#growth(changes);
    const { bytesMax = 256 * 1024 * 1024, prefixes } = this.#options;
    if (bytes > bytesMax) {
      const what = `${prefixes.join(", ") || "the prefix"}: ${bytes} bytes, and the limit is ${bytesMax}`;
      throw new RangeError(
        `There is too much data under ${what}. Delete keys that are no longer needed`,
      );
    }
    this.#bytes = bytes;
    for (const { type, entry } of changes) {
      const map = this.#mapOf(entry.key);
      if (type === "put") map?.set(entry.key, entry);
      else map?.delete(entry.key);
    }
    this.#revision = revision;
    if (changes.length > 0) void this.#notify(changes);
    this.#wakeup.wake();
  }

  async #notify(changes: readonly KeyChange[]): Promise<void> {
    try {
      await this.#options.onChange?.(changes);
    } catch (error) {
      this.#log.error("the view's onChange callback failed", { error });
    }
  }

  #growth(changes: readonly KeyChange[]): number {
    const last = new Map<string, number>();
    for (const { type, entry } of changes) last.set(entry.key, type === "put" ? sizeOf(entry) : 0);
    let growth = 0;
    for (const [key, size] of last) growth += size - sizeOf(this.get(key));
    return growth;
  }

  #mapOf(key: string): Map<string, Entry> | undefined {
    for (const [prefix, map] of this.#byPrefix) if (key.startsWith(prefix)) return map;
    return undefined;
  }

  /** Resolves at the next change, when the view is closed, or after `timeoutMs`. */
  #waitForChange(timeoutMs: number): Promise<void> {
    // Like the watch that it replaces, the backoff timer keeps the process alive unless the client
    // is closed.
    const unref = hasReason(this.#failure, "closed");
    return this.#wakeup.waitAtMost(this.#clock, timeoutMs, { unref });
  }
}

/** Compares the values too, because a restored store reuses revisions for other changes. */
function isSame(known: Entry | undefined, entry: Entry): boolean {
  return (
    known?.modRevision === entry.modRevision &&
    known.createRevision === entry.createRevision &&
    Buffer.compare(known.value, entry.value) === 0
  );
}

function sizeOf(entry: Entry | undefined): number {
  return entry === undefined ? 0 : entry.key.length + entry.value.length;
}

function commonPrefix(prefixes: readonly string[]): string {
  let common = prefixes[0] ?? "";
  for (const prefix of prefixes) {
    while (!prefix.startsWith(common)) common = common.slice(0, -1);
  }
  // The prefixes may differ within a surrogate pair.
  return common.replace(/\p{Surrogate}$/u, "");
}
