// Keeps reads of cold data, which is not in the kernel's page cache, from blocking the event loop.
//
// The engine reads synchronously, because a read from the page cache takes 2 µs and one through
// libuv's thread pool takes ten times as much CPU time. Node cannot ask whether a block is cached,
// so this class times every read. When several reads in close succession have waited for the disk,
// the database counts as cold for 200 times as long as they waited. The next read after that is
// synchronous again, so a database that stays cold blocks for about 0.5% of the time. An isolated
// miss does not make it cold, and it is warm again as soon as loads stop reaching the disk.
//
// While the database is cold, a caller that can wait first passes its read to `prefetch`, which
// makes a dry run of it. If the dry run needs a block that is not known to be cached, it is
// aborted, `PageLoader` loads the block, and the dry run is repeated. The real read then finds
// everything cached. A loaded page counts as cached until a read of such a page waits for the disk.
// A file that this process has written counts as cached until it or a newer file has a miss. Keys
// that change often therefore need no loads, even if most of the database is cold.
//
// Writes are applied in order, so a load delays the later ones as much as a blocking read does, and
// a dry run doubles the lookups of each. On a fast disk they therefore prefetch only once misses block
// for a large share of the time. A list of cold keys then does not slow the writes of hot ones.
// Pages of keys follow the same rule, because their dry runs are long and their misses are few.
//
// The database also counts as cold while the disk is slow or hung, because one miss could then
// block for any length of time.
//
// Invariant: prefetching affects only timing. Its bytes are discarded and its errors are ignored,
// so every result and every error still comes from a synchronous, verified read. A caller that does
// not prefetch, or does not wait, merely blocks.

import type { DiskMonitor } from "../../../../io/disk/disk-monitor.ts";
import type { DiskReadCounters } from "../../../../io/runtime/process-stats.ts";
import type { Clock } from "../../../../io/time/clock.ts";
import type { Tuning } from "../tuning.ts";
import { type LoadableFile, PageLoader } from "./page-loader.ts";

export type ColdReadsOptions = Pick<Tuning, "isAlwaysCold">;

export interface ColdReadsDependencies {
  readonly clock: Pick<Clock, "now">;
  readonly diskMonitor?: Pick<DiskMonitor, "state"> | undefined;
  readonly counters?: DiskReadCounters | undefined;
}

/** A read is slow if it takes longer than this, plus its length at `cachedBytesPerMs`. */
const slowReadMs = 0.04;
const cachedBytesPerMs = 1_000_000;
/**
 * A read is also slow if the thread was preempted. It counts as a miss only if the thread's counter
 * has grown, or if it is the third slow read with few fast ones in between. The second rule is for
 * systems and file systems without counters.
 */
const minSlowReads = 3;
const maxFastReadsBetween = 4;
/** Once the counter has proved to work, the second rule ignores faster reads than this. */
const minUncountedMissMs = 0.5;
/** A miss makes the database cold if earlier ones have blocked for this long. */
const maxBlockedMs = 1;
/** Each fast read multiplies the time of earlier misses by this. */
const decayPerFastRead = 0.98;
/** The database is warm again after this many loads during which the process read no disk. */
const cachedLoadsUntilWarm = 64;
const coldMsPerBlockedMs = 200;
const maxColdMs = 2000;
/** Blocking is costly once misses have blocked for `maxExcessMs` beyond this share of the time. */
const maxBlockedShare = 0.3;
const maxExcessMs = 20;
const maxFastDiskReadMs = 0.75;

/** After this many dry runs, the read is left to block. */
const maxDryRuns = 256;

/** Aborts a dry run. It is allocated once, because capturing a stack trace is slow. */
const abortedDryRun = new Error("the block is not known to be in the page cache");

export class ColdReads {
  readonly #isAlwaysCold: boolean;
  readonly #clock: Pick<Clock, "now">;
  readonly #counters: DiskReadCounters | undefined;
  readonly #diskMonitor: ColdReadsDependencies["diskMonitor"];
  #threadReads = 0;
  #isLastMissCounted = false;
  /** The process's counter, and the number of finished loads at which it was read. */
  #processReads = 0;
  #checkedLoads = 0;
  #slowReads = 0;
  /** Number of fast reads since the last slow one, and since the last miss. */
  #fastReads = 0;
  #readsSinceMiss = 0;
  #blockedMs = 0;
  #coldUntilMs: number | undefined;
  #lastUncachedId: number | undefined;
  /** The time at which the misses so far will amount to `maxBlockedShare`. */
  #amortizedAtMs = 0;
  #costlyUntilMs = 0;
  #dryRun: "none" | "normal" | "urgent" = "none";
  /** The load for which the last dry run was aborted, or undefined if it could not be queued. */
  #awaited: Promise<void> | undefined;
  readonly #loader = new PageLoader();

  constructor({ isAlwaysCold }: ColdReadsOptions, dependencies: ColdReadsDependencies) {
    this.#isAlwaysCold = isAlwaysCold;
    this.#clock = dependencies.clock;
    this.#counters = dependencies.counters;
    this.#diskMonitor = dependencies.diskMonitor;
  }

  get isCold(): boolean {
    if (this.#coldUntilMs !== undefined && this.#clock.now() >= this.#coldUntilMs)
      this.#coldUntilMs = undefined;
    return this.#coldUntilMs !== undefined || this.#mustNotBlock;
  }

  get isBlockingCostly(): boolean {
    if (!this.isCold) return false;
    if (this.#mustNotBlock || this.#loader.diskReadMs > maxFastDiskReadMs) return true;
    return this.#clock.now() < this.#costlyUntilMs;
  }

  get #mustNotBlock(): boolean {
    return this.#isAlwaysCold || (this.#diskMonitor?.state ?? "well") !== "well";
  }

  /** Implements `Backend.prefetch`. */
  prefetch(read: () => void, isUrgent: boolean): Promise<void> | undefined {
    if (this.#loader.finished >= this.#checkedLoads + cachedLoadsUntilWarm) this.#checkLoads();
    const load = this.#tryDry(read, isUrgent);
    return load && this.#repeat(load, read, isUrgent);
  }

  /**
   * Must be called before each read of a file. During a dry run, throws unless the range is known to
   * be cached. `aheadBytes` is how much of the following data the caller is likely to need too.
   */
  admit(file: LoadableFile, position: number, length: number, aheadBytes: number): void {
    if (this.#dryRun === "none" || this.#loader.has(file, position, length)) return;
    if (file.id > (this.#lastUncachedId ?? file.id) && !this.#mustNotBlock) return;
    this.#awaited = this.#loader.load(
      file,
      position,
      length + aheadBytes,
      this.#dryRun === "urgent",
    );
    throw abortedDryRun;
  }

  /** Calls `readNow` on the file, and measures how long it blocks. */
  readNow(file: LoadableFile, buffer: Uint8Array, length: number, position: number): number {
    const startMs = this.#clock.now();
    const count = file.handle.readNow(buffer, length, position);
    const tookMs = this.#clock.now() - startMs;
    if (tookMs < slowReadMs + length / cachedBytesPerMs) {
      if (this.#fastReads <= maxFastReadsBetween) this.#fastReads++;
      if (this.#coldUntilMs === undefined) this.#readsSinceMiss++;
    } else if (this.#isMiss(tookMs)) {
      if (this.#loader.has(file, position, length)) this.#loader.forget();
      this.noteUncached(file.id);
      this.#loader.noteDiskRead(tookMs);
      this.#noteMiss(tookMs);
    }
    return count;
  }

  /** Stops assuming that the files up to this id are cached. */
  noteUncached(fileId: number): void {
    this.#lastUncachedId = Math.max(fileId, this.#lastUncachedId ?? 0);
  }

  /** See `PageLoader.whenUnused`. */
  whenUnused(file: LoadableFile): Promise<void> {
    return this.#loader.whenUnused(file);
  }

  #isMiss(tookMs: number): boolean {
    const before = this.#threadReads;
    this.#threadReads = this.#counters?.ofThread() ?? 0;
    const isCounted = this.#threadReads > before;
    if (!isCounted && before > 0 && tookMs < minUncountedMissMs) return false;
    this.#slowReads = this.#fastReads > maxFastReadsBetween ? 1 : this.#slowReads + 1;
    this.#fastReads = 0;
    if (!isCounted && this.#slowReads < minSlowReads) return false;
    this.#isLastMissCounted = isCounted;
    return true;
  }

  #noteMiss(tookMs: number): void {
    const nowMs = this.#clock.now();
    const costMs = Math.min(tookMs, maxExcessMs / 4) / maxBlockedShare;
    this.#amortizedAtMs = Math.max(this.#amortizedAtMs, nowMs) + costMs;
    if ((this.#amortizedAtMs - nowMs) * maxBlockedShare > maxExcessMs)
      [this.#amortizedAtMs, this.#costlyUntilMs] = [nowMs, nowMs + maxColdMs];
    const earlierMs = this.#blockedMs * decayPerFastRead ** this.#readsSinceMiss;
    this.#readsSinceMiss = 0;
    this.#blockedMs = Math.min(maxColdMs / coldMsPerBlockedMs, earlierMs + tookMs);
    if (earlierMs >= maxBlockedMs) this.#coldUntilMs = nowMs + this.#blockedMs * coldMsPerBlockedMs;
  }

  #checkLoads(): void {
    const before = this.#processReads;
    this.#processReads = this.#counters?.ofProcess() ?? 0;
    this.#checkedLoads = this.#loader.finished;
    if (!this.#isLastMissCounted || this.#processReads > before) return;
    this.#coldUntilMs = undefined;
    this.#blockedMs = 0;
  }

  /** Makes one dry run. Returns the load that it needs, if any. */
  #tryDry(read: () => void, isUrgent: boolean): Promise<void> | undefined {
    this.#dryRun = isUrgent ? "urgent" : "normal";
    try {
      read();
      return undefined;
    } catch (error) {
      // Any other error is left for the real read to report.
      return error === abortedDryRun ? this.#awaited : undefined;
    } finally {
      this.#dryRun = "none";
    }
  }

  async #repeat(first: Promise<void>, read: () => void, isUrgent: boolean): Promise<void> {
    let load: Promise<void> | undefined = first;
    for (let runs = 1; load && runs < maxDryRuns; runs++) {
      await load;
      load = this.#tryDry(read, isUrgent);
    }
  }
}
