// The leader's view of one member's log, and the flow control for appends to it. There are three
// states:
//
// - `probe`: The leader does not know where the logs match, and sends one append at a time.
// - `replicate`: The leader pipelines appends, up to the in-flight window.
// - `snapshot`: The member needs compacted entries, and appends are paused until the snapshot
//   transfer ends.
//
// Invariant: match < next.

import { assert } from "../../../base/assert.ts";
import type { ProgressState, ProgressStatus } from "../ready.ts";
import { Inflights } from "./inflights.ts";

export interface WindowLimits {
  readonly maxInflightMessages: number;
  /** 0 means unlimited. */
  readonly maxInflightBytes: number;
}

export class Progress {
  readonly id: bigint;
  readonly inflights: Inflights;
  isLearner: boolean;
  /** True if the leader has heard from the member since the last quorum check. */
  recentActive: boolean;
  /**
   * True while a probe is in flight or the window is full. A heartbeat response or a new
   * acknowledgement clears it.
   */
  appendsPaused = false;
  #state: ProgressState = "probe";
  #match = 0;
  #next: number;
  /** The highest commit index that the leader has sent to the member and does not consider lost. */
  #sentCommit = 0;
  #pendingSnapshot = 0;

  /** Starts a new member in the probe state. It counts as active until the next quorum check. */
  constructor(id: bigint, next: number, isLearner: boolean, limits: WindowLimits) {
    this.id = id;
    this.#next = next;
    this.isLearner = isLearner;
    this.recentActive = true;
    this.inflights = new Inflights(limits.maxInflightMessages, limits.maxInflightBytes);
  }

  get state(): ProgressState {
    return this.#state;
  }

  /** The highest index at which the member's log is known to match the leader's. */
  get match(): number {
    return this.#match;
  }

  /**
   * The index of the next entry to send. In the replicate state, the entries between `match` and
   * `next` are in flight.
   */
  get next(): number {
    return this.#next;
  }

  /** The index of the snapshot that is being sent, or 0 outside the snapshot state. */
  get pendingSnapshot(): number {
    return this.#pendingSnapshot;
  }

  /** True if no append may be sent now. */
  get isPaused(): boolean {
    return this.#state === "snapshot" || this.appendsPaused;
  }

  /** Resets the progress for a new term. `match` is 0 except for the local member. */
  reset(match: number, next: number): void {
    this.#enter("probe");
    this.#match = match;
    this.#next = next;
    this.#sentCommit = 0;
    this.recentActive = false;
  }

  /**
   * Enters the probe state. Probing starts after `match`, or after the pending snapshot if that was
   * delivered.
   */
  becomeProbe(): void {
    const snapshot = this.#pendingSnapshot;
    this.#enter("probe");
    this.#next = Math.max(this.#match, snapshot) + 1;
    this.#lowerSentCommit();
  }

  becomeReplicate(): void {
    this.#enter("replicate");
    this.#next = this.#match + 1;
  }

  /** Enters the snapshot state for a snapshot at `index`. */
  becomeSnapshot(index: number): void {
    this.#enter("snapshot");
    this.#pendingSnapshot = index;
    this.#next = index + 1;
    this.#sentCommit = index;
  }

  /**
   * Clears the pending snapshot after a failed transfer, so that the next probe starts after
   * `match`.
   */
  snapshotFailed(): void {
    this.#pendingSnapshot = 0;
  }

  /** Records that `count` entries with `bytes` of payload were sent, starting at `next`. */
  sentEntries(count: number, bytes: number): void {
    assert(this.#state !== "snapshot", "cannot send entries while a snapshot is in flight");
    if (this.#state === "probe") {
      if (count > 0) this.appendsPaused = true;
      return;
    }
    if (count > 0) {
      this.#next += count;
      this.inflights.add(this.#next - 1, bytes);
    }
    this.appendsPaused = this.inflights.isFull;
  }

  /** Records the commit index in a message that was sent. */
  sentCommit(commit: number): void {
    this.#sentCommit = commit;
  }

  /**
   * Returns whether sending `commit` could advance the member's commit index beyond the value last
   * sent.
   */
  canBumpCommit(commit: number): boolean {
    return commit > this.#sentCommit && this.#sentCommit < this.#next - 1;
  }

  /** Records an acknowledgement up to `index`. Returns false if it is stale. */
  acknowledge(index: number): boolean {
    if (index <= this.#match) return false;
    this.#match = index;
    if (index >= this.#next) this.#next = index + 1;
    this.appendsPaused = false;
    return true;
  }

  /**
   * Records that the member rejected the append after index `rejected`, and that its log may match
   * up to `hint`. Returns false if the rejection is stale.
   */
  reject(rejected: number, hint: number): boolean {
    if (this.#state === "replicate") {
      if (rejected <= this.#match) return false;
      this.#next = this.#match + 1;
      this.#lowerSentCommit();
      return true;
    }
    // Only one probe is in flight, so a rejection of any other index responds to an earlier one.
    if (rejected !== this.#next - 1) return false;
    this.#next = Math.max(Math.min(rejected, hint + 1), this.#match + 1);
    this.#lowerSentCommit();
    this.appendsPaused = false;
    return true;
  }

  /** Returns a copy of the progress for status reports. */
  status(): ProgressStatus {
    return {
      id: this.id,
      match: this.#match,
      next: this.#next,
      state: this.#state,
      isLearner: this.isLearner,
      recentActive: this.recentActive,
      pendingSnapshot: this.#pendingSnapshot,
      inflight: this.inflights.count,
      isWindowFull: this.inflights.isFull,
      isPaused: this.isPaused,
    };
  }

  #enter(state: ProgressState): void {
    this.#state = state;
    this.#pendingSnapshot = 0;
    this.appendsPaused = false;
    this.inflights.clear();
  }

  #lowerSentCommit(): void {
    if (this.#sentCommit > this.#next - 1) this.#sentCommit = this.#next - 1;
  }
}
