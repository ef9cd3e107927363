// Keeps the log available to followers that catch up from a snapshot, or that need evicted entries.
//
// Clients keep writing while a snapshot is built, sent and installed, and the follower needs all of those entries
// afterwards. If the leader discarded them, the follower would need one snapshot after another. The backlog can be
// far larger than the log in memory, but it is already in the WAL. The leader therefore keeps the segments after the
// follower's position (`retainedIndex`) and reads the entries back from them, one page per follower at a time.
//
// Invariant: while a follower has a catch-up, the WAL holds every entry after its `index`. A snapshot's catch-up begins
// at the leader's applied index, and the WAL is never released past that index or past `retainedIndex`. Any other
// catch-up begins earlier, and is abandoned at its first read if the entries have been released.
//
// A catch-up ends when the follower has all committed entries. It is abandoned when the follower is silent, when it
// makes no progress, or when the backlog exceeds its disk budget. Abandoning one is always safe: the core then finds
// the entries missing and sends another snapshot.

import type { Logger } from "../../../base/log/logger.ts";
import type { Clock } from "../../../io/time/clock.ts";
import { endWithin } from "../../raft/entry-size.ts";
import type { Backlog, LogStorage } from "../../raft/log-storage.ts";
import type { RawNode } from "../../raft/raw-node.ts";
import type { ProgressStatus } from "../../raft/ready.ts";
import type { Entry } from "../../raft/types.ts";
import type { Log, LogReader } from "./log.ts";

/** A silent follower is given as much time as the transport gives a stalled snapshot transfer. */
const maxSilenceMs = 30_000;
/** Applies after the transfer, to a follower that answers heartbeats but acknowledges no entries. */
const maxStallMs = 120_000;
const maxRepairMs = 600_000;
/**
 * The backlog may reach `budgetBaseBytes + budgetPerSnapshotByte * snapshot size`. On a link that is faster than the
 * writes, less than one snapshot size is written during the transfer. The rest covers building and installing.
 */
const budgetBaseBytes = 1024 * 1024 * 1024;
const budgetPerSnapshotByte = 4;

export interface CatchUpDependencies {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly raw: Pick<RawNode, "status" | "applied">;
  readonly storage: Pick<LogStorage, "pastTerm" | "firstIndex" | "evictedAfter">;
  readonly retention: { readonly snapshotCatchupEntries: number; readonly keptBytes: number };
  readonly log: Pick<Log, "bytesAfter" | "openReader">;
  readonly databaseBytes: () => number;
  /** Free space on the disk of the WAL. */
  readonly freeBytes: () => Promise<number>;
}

interface CatchUp {
  readonly reader: LogReader;
  /** The follower has every entry up to this index, or will once its snapshot is installed. */
  index: number;
  snapshotBytes: number;
  lastActiveMs: number;
  progressMs: number;
  /** The entries most recently read from the WAL. */
  page: readonly Entry[];
  reading: Promise<void> | undefined;
  isCheckingSpace: boolean;
}

export class CatchUps implements Backlog {
  /** Called when a page for this follower is ready to be sent. */
  onRead: ((id: bigint) => void) | undefined;
  readonly #dependencies: CatchUpDependencies;
  readonly #catchUps = new Map<bigint, CatchUp>();
  readonly #repairEndsMs = new Map<bigint, number>();
  /** These followers get no evicted entries until their next snapshot, or a failure would repeat. */
  readonly #abandoned = new Set<bigint>();

  constructor(dependencies: CatchUpDependencies) {
    this.#dependencies = dependencies;
  }

  /** The WAL must keep the entries after this index. Infinity when no follower is catching up. */
  get retainedIndex(): number {
    return Math.min(...Array.from(this.#catchUps.values(), ({ index }) => index));
  }

  /**
   * Starts retaining entries for a follower that is about to be sent a snapshot at `index` or
   * later.
   */
  begin(id: bigint, index: number): void {
    this.#abandoned.delete(id);
    this.#repairEndsMs.delete(id);
    this.#begin(id, index);
  }

  /**
   * Notes that a follower is repairing its database. It pauses twice and accepts no snapshot in
   * between, so it is served from the WAL until that fails, for example because entries are released.
   */
  onRepairing(id: bigint): void {
    this.#repairEndsMs.set(id, this.#dependencies.clock.now() + maxRepairMs);
  }

  #begin(id: bigint, index: number): void {
    const { clock, log, databaseBytes } = this.#dependencies;
    this.end(id);
    this.#catchUps.set(id, {
      reader: log.openReader(),
      index,
      snapshotBytes: databaseBytes(),
      lastActiveMs: clock.now(),
      progressMs: clock.now(),
      page: [],
      reading: undefined,
      isCheckingSpace: false,
    });
  }

  /**
   * Raises the backlog budget to match the snapshot's real size. A snapshot in etcd's format can be
   * much larger than the database, and takes that much longer to send.
   */
  onSnapshotBuilt(id: bigint, sizeBytes: number): void {
    const catchUp = this.#catchUps.get(id);
    if (catchUp) catchUp.snapshotBytes = Math.max(catchUp.snapshotBytes, sizeBytes);
  }

  /** Stops retaining entries for this follower. */
  end(id: bigint): void {
    const catchUp = this.#catchUps.get(id);
    if (catchUp === undefined) return;
    this.#catchUps.delete(id);
    // The file was only read, so a failure to close it loses nothing.
    Promise.resolve(catchUp.reading)
      .then(() => catchUp.reader.close())
      .catch(() => {});
  }

  endAll(): void {
    for (const id of this.#catchUps.keys()) this.end(id);
  }

  holds(id: bigint, index: number): boolean {
    if (index >= (this.#catchUps.get(id)?.index ?? Number.POSITIVE_INFINITY)) return true;
    const endMs = this.#repairEndsMs.get(id) ?? Number.NEGATIVE_INFINITY;
    if (endMs < this.#dependencies.clock.now() && !this.#needsEvicted(id, index)) return false;
    this.#begin(id, index);
    return true;
  }

  /** Returns whether a live follower needs evicted entries within the retention limits. */
  #needsEvicted(id: bigint, index: number): boolean {
    const { raw, storage, log, retention } = this.#dependencies;
    const oldest = raw.applied - 2 * retention.snapshotCatchupEntries;
    return (
      !this.#abandoned.has(id) &&
      index >= Math.max(storage.evictedAfter, oldest) &&
      index < storage.firstIndex() - 1 &&
      log.bytesAfter(index) <= retention.keptBytes &&
      raw.status().progress.some((one) => one.id === id && one.recentActive)
    );
  }

  entries(id: bigint, first: number, maxBytes: number): readonly Entry[] | undefined {
    const catchUp = this.#catchUps.get(id) as CatchUp;
    const { page } = catchUp;
    const start = first - (page[0]?.index ?? 0);
    if (start >= 0 && start < page.length) {
      return page.slice(start, endWithin(page, start, page.length, maxBytes));
    }
    catchUp.reading ??= this.#read(id, catchUp, first);
    return undefined;
  }

  /**
   * Updates each follower's progress. Call it before each tick of the Raft core, which resets
   * `recentActive`.
   */
  tick(): void {
    if (this.#catchUps.size === 0) return;
    const { progress, commit } = this.#dependencies.raw.status();
    for (const [id, catchUp] of this.#catchUps) {
      // The progress record is missing once the follower is removed or this member is no longer the
      // leader.
      const follower = progress.find((one) => one.id === id);
      if (follower === undefined || follower.match >= commit) this.end(id);
      else this.#check(catchUp, follower);
    }
  }

  #check(catchUp: CatchUp, { id, match, state, recentActive }: ProgressStatus): void {
    const { clock, log } = this.#dependencies;
    const nowMs = clock.now();
    if (recentActive) catchUp.lastActiveMs = nowMs;
    // A running transfer counts as progress, because the transport detects stalled transfers
    // itself.
    if (state === "snapshot" || match > catchUp.index) catchUp.progressMs = nowMs;
    catchUp.index = Math.max(catchUp.index, match);
    const backlogBytes = log.bytesAfter(catchUp.index);
    if (nowMs - catchUp.lastActiveMs >= maxSilenceMs) {
      this.#abandon(id, catchUp, "the member does not answer; check its process and network");
    } else if (nowMs - catchUp.progressMs >= maxStallMs) {
      this.#abandon(id, catchUp, "the member acknowledges no entries; check its disk");
    } else if (backlogBytes > budgetBaseBytes + budgetPerSnapshotByte * catchUp.snapshotBytes) {
      this.#abandon(id, catchUp, "the member is slower than the writes; check its link and disk");
    } else if (backlogBytes > 0 && !catchUp.isCheckingSpace) {
      void this.#checkSpace(id, catchUp, backlogBytes);
    }
  }

  /**
   * Abandons the catch-up if its backlog takes more than half of the space that would be free
   * without it.
   */
  async #checkSpace(id: bigint, catchUp: CatchUp, backlogBytes: number): Promise<void> {
    catchUp.isCheckingSpace = true;
    // The byte budget still applies on a file system that does not report its free space.
    const freeBytes = await this.#dependencies.freeBytes().catch(() => Number.POSITIVE_INFINITY);
    catchUp.isCheckingSpace = false;
    if (backlogBytes > freeBytes) {
      this.#abandon(id, catchUp, "the disk of this member's WAL is too full; free space on it");
    }
  }

  async #read(id: bigint, catchUp: CatchUp, first: number): Promise<void> {
    const { raw, storage } = this.#dependencies;
    try {
      // Applied entries are durable here, and no leader can replace them.
      const page = await catchUp.reader.read(first, raw.applied, (at) => storage.pastTerm(at));
      catchUp.page = page;
    } catch (error) {
      this.#abandon(id, catchUp, `the WAL cannot be read: ${String(error)}`);
    }
    catchUp.reading = undefined;
    this.onRead?.(id);
  }

  #abandon(id: bigint, catchUp: CatchUp, reason: string): void {
    if (this.#catchUps.get(id) !== catchUp) return;
    this.#abandoned.add(id);
    this.#repairEndsMs.delete(id);
    this.end(id);
    this.#dependencies.logger
      .named("node/catch-ups")
      .warn("stopped retaining the log for a lagging member, which may need another snapshot", {
        "remote-peer-id": id.toString(16),
        "retained-index": catchUp.index,
        reason,
      });
  }
}
