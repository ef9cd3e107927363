// History as the watch hub reads it, with a grace period for watchers that the hub itself has made fall behind.
//
// A watcher that was up to date when a large revision was committed has to read that revision from history. It must not
// be cancelled because a compaction follows at once, as one often does after a large delete. So the history from just
// before that revision is held: compactions are accepted and hide it from clients, but free nothing of it yet.
// Watchers that fall behind during the hold join it, because they may share a stream with the large revision.
// The hold ends when all of these watchers have caught up. The hub's owner ends it earlier if they take too long.

import type { EventHistory, HoldableHistory } from "./watch-event.ts";
import type { Watcher } from "./watcher.ts";

export class HeldHistory implements EventHistory {
  /** The hub's owner calls this when `announcedCompactRevision` has risen. */
  onCompacted: ((compactRevision: number) => void) | undefined;
  readonly #history: HoldableHistory;
  readonly #watchers = new Set<Watcher>();
  #hold: { readonly revision: number; readonly release: () => void } | undefined;

  constructor(history: HoldableHistory) {
    this.#history = history;
  }

  get prefetcher(): EventHistory["prefetcher"] {
    return this.#history.prefetcher;
  }

  get currentRevision(): number {
    return this.#history.currentRevision;
  }

  /**
   * The lowest revision that the hub can read. It is below the store's compact revision while a
   * compaction waits for the hold.
   */
  get compactRevision(): number {
    return Math.min(
      this.#history.compactRevision,
      this.#hold?.revision ?? Number.POSITIVE_INFINITY,
    );
  }

  /** The store's compact revision, which is the one reported to clients. */
  get announcedCompactRevision(): number {
    return this.#history.compactRevision;
  }

  get isIncomplete(): boolean {
    return this.#history.unapplied !== undefined;
  }

  get isHeld(): boolean {
    return this.#hold !== undefined;
  }

  get delaysCompaction(): boolean {
    return this.compactRevision < this.announcedCompactRevision;
  }

  eventsSince(
    revision: number,
    limitBytes: number,
    sub?: number,
  ): ReturnType<EventHistory["eventsSince"]> {
    if (revision < this.compactRevision) return { error: "compacted" };
    return this.#history.eventsSince(revision, limitBytes, sub, this.isHeld);
  }

  /** Keeps the hold until the watcher has caught up. A new hold starts one revision early, for the previous values. */
  holdFor(watcher: Watcher): void {
    const revision = watcher.nextRevision - 1;
    this.#hold ??= { revision, release: this.#history.hold(revision) };
    this.#watchers.add(watcher);
  }

  /**
   * Removes a watcher that has caught up or ended from the hold, and releases the hold if it was
   * the last.
   */
  forget(watcher: Watcher): void {
    if (this.#watchers.delete(watcher) && this.#watchers.size === 0) this.release();
  }

  release(): void {
    this.#hold?.release();
    this.#hold = undefined;
    this.#watchers.clear();
  }
}
