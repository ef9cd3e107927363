// The unstable log holds the tail of the Raft log that is not yet known to be durable: entries,
// optionally preceded by a snapshot from the leader.
//
// Entry `i` is at `entries[i - offset]`. The entries below `offsetInProgress` have been submitted
// to storage, and the rest go into the next Ready. `offset` can be at or below the last index of
// LogStorage. The unstable entries then take precedence, and writing them overwrites the stored
// ones.
//
// Invariant: an entry leaves the unstable log only when it is durable and no submitted write can
// still overwrite it. The core relies on this when it reads the entries below `offset` from
// LogStorage, and when it applies them.
//
// With asynchronous storage writes, the core keeps running while writes are queued, so a response
// can describe entries that have since been replaced. Storage completes writes in order, and two
// checks reject stale responses:
//
// 1. A response names the index and term of the last entry at the time of submission. `stableTo`
//    ignores the response unless the log still has that entry. If it does, Log Matching implies
//    that the earlier entries are the same too.
// 2. A response also carries the member's own term at the time of submission, and `step` ignores
//    its entries if that term has ended.
//
// The first check alone is not enough, because a replaced entry can come back (an ABA problem):
//
// - In term 1, the leader sends an entry, and the follower queues write A.
// - In term 2, a new leader replaces that entry, and the follower queues write B.
// - In term 3, a leader that still has the original sends it again, which queues write C.
//
// The response to A now matches the log. If the core accepted it, the entry would leave the
// unstable log while B is still about to overwrite it. Between B and C, the core would read the
// entry of term 2 from storage and could apply it. An entry can come back only in a later term,
// because a term has one leader and a leader never changes its own entries. The second check
// therefore rejects A's response.
//
// Ignored responses do not strand entries here. A term change alters the hard state, which causes a
// write, and every response covers the whole log instead of only the entries in its own write (see
// `storageAppendResponse`). The cost is that entries stay unstable for one more write. Snapshots
// are exempt from the second check, because they hold committed state that no leader can replace.
//
// The invariant would break if storage reordered writes, if it responded before a write was both
// durable and visible in LogStorage, or if a response were stamped with the term at completion.
// `RawNode.abandonUnstable` lets an index be reused within one term, which neither check can
// detect. Its caller must therefore discard the responses of the failed writes.

import { assert } from "../../base/assert.ts";
import type { Snapshot } from "./message.ts";
import type { Entry, Proposal } from "./types.ts";

const noEntries: readonly Entry[] = [];

export class UnstableLog {
  entries: Entry[] = [];
  offset: number;
  /** Entries below this index have been submitted to storage. */
  offsetInProgress: number;
  snapshot: Snapshot | undefined;
  #snapshotInProgress = false;

  constructor(offset: number) {
    this.offset = offset;
    this.offsetInProgress = offset;
  }

  /**
   * Returns the index of the last unstable entry or of the snapshot, or undefined if there is
   * neither.
   */
  lastIndex(): number | undefined {
    if (this.entries.length > 0) return this.offset + this.entries.length - 1;
    return this.snapshot?.metadata.index;
  }

  /** Returns the term at `index` if that is an unstable entry or the snapshot's index. */
  term(index: number): number | undefined {
    if (index >= this.offset) return this.entries[index - this.offset]?.term;
    const metadata = this.snapshot?.metadata;
    return metadata?.index === index ? metadata.term : undefined;
  }

  hasNext(): boolean {
    return this.entries.length > this.offsetInProgress - this.offset;
  }

  /**
   * Returns the entries that have not been submitted to storage. The array is not shared with the
   * log.
   */
  next(): readonly Entry[] {
    return this.hasNext() ? this.entries.slice(this.offsetInProgress - this.offset) : noEntries;
  }

  nextSnapshot(): Snapshot | undefined {
    return this.#snapshotInProgress ? undefined : this.snapshot;
  }

  /** Marks all entries and the snapshot as submitted to storage. */
  accept(): void {
    if (this.entries.length > 0) this.offsetInProgress = this.offset + this.entries.length;
    if (this.snapshot !== undefined) this.#snapshotInProgress = true;
  }

  /**
   * Removes the entries up to `index`, which are durable. Does nothing if the entry at `index` is
   * no longer here or has another term. The caller must ensure that no pending write can overwrite
   * these entries.
   */
  stableTo(index: number, term: number): void {
    if (index < this.offset || this.term(index) !== term) return;
    const count = index + 1 - this.offset;
    if (count === this.entries.length) this.entries = [];
    else this.entries.splice(0, count);
    this.offset = index + 1;
    if (this.offsetInProgress < this.offset) this.offsetInProgress = this.offset;
  }

  stableSnapshotTo(index: number): void {
    if (this.snapshot?.metadata.index !== index) return;
    this.snapshot = undefined;
    this.#snapshotInProgress = false;
  }

  /** Replaces all unstable state with a snapshot. */
  restore(snapshot: Snapshot): void {
    this.offset = snapshot.metadata.index + 1;
    this.offsetInProgress = this.offset;
    this.entries = [];
    this.snapshot = snapshot;
    this.#snapshotInProgress = false;
  }

  /**
   * Appends the entries from position `start` on, replacing any existing entries at the same or
   * later indexes.
   */
  append(entries: readonly Entry[], start: number): void {
    const from = (entries[start] as Entry).index;
    if (from <= this.offset && this.entries.length > 0) this.entries = [];
    if (from <= this.offset) {
      this.offset = from;
      this.offsetInProgress = from;
    } else {
      assert(
        from <= this.offset + this.entries.length,
        `appending entry ${from} would leave a gap in the log`,
      );
      this.truncate(from);
    }
    for (let i = start; i < entries.length; i++) this.entries.push(entries[i] as Entry);
  }

  /** Appends proposals as entries. `firstIndex` must directly follow the last index of the log. */
  appendProposals(term: number, firstIndex: number, proposals: readonly Proposal[]): void {
    if (this.entries.length === 0) {
      this.offset = firstIndex;
      this.offsetInProgress = firstIndex;
    }
    for (let i = 0; i < proposals.length; i++) {
      const { type, data } = proposals[i] as Proposal;
      this.entries.push({ term, index: firstIndex + i, type, data });
    }
  }

  /**
   * Removes and returns the entries from index `from` on, even if they were already submitted to
   * storage.
   */
  truncate(from: number): readonly Entry[] {
    if (from >= this.offset + this.entries.length) return noEntries;
    if (this.offsetInProgress > from) this.offsetInProgress = from;
    return this.entries.splice(from - this.offset);
  }
}
