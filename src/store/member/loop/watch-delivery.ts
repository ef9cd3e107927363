// Runs the watch hub's work on the member's one thread, and shares that thread between delivery and writes.
//
// A watcher that is behind catches up only if it gets more history per turn of the event loop than the writes add.
// Two things limit what it gets in a turn, and each has its own remedy:
//
// 1. CPU time. Catching up may take `catchUpShare` times as long as all other work took since its last slice.
// 2. The transport. A flow-control window, a TLS write or a piece of JSON is renewed once per turn, however long the
//    turn is. So while watchers catch up, the applier takes only `pacedBytesPerTurn` of entries per turn, which makes
//    the turns short and frequent.
//
// Neither remedy ever lets the thread wait for a client. Pacing only splits the same writes over more turns, and each
// byte that a watcher takes pays for one byte of pacing. A slow client therefore affects a small part of the writes,
// and a stalled client affects none.

import { failpoints } from "../../../base/failpoint.ts";
import { Status } from "../../../base/status.ts";
import type { Clock, Timer } from "../../../io/time/clock.ts";
import { responsesPerFlush, type WatchHub } from "../../mvcc/watch/watch-hub.ts";
import { isDataLoss } from "../../storage/backend.ts";
import { DatabaseDamagedError } from "../../storage/errors.ts";

/**
 * Pause after a delivery of live events, per response sent. It approximates the time that a client
 * needs to read one response.
 */
const pauseMsPerResponse = 0.01;
const maxPauseMs = 10;
/**
 * That pause leaves a client no time for anything but reading responses. While events keep arriving
 * during the pauses, each pause is therefore longer than the last, up to `maxPauseStretch` times.
 */
const pauseGrowth = 1.1;
const maxPauseStretch = 3;

const catchUpShare = 2;
const minSliceMs = 0.25;
const maxSliceMs = 16;
/** Ends a slice when the clock stands still, as it does in tests and simulations. */
const maxSliceSteps = 256;

const pacedBytesPerTurn = 8 * 1024;
/**
 * Cap on the pacing credit that watchers have earned but not used. The credit has to outlast the
 * draining of a full stream.
 */
const maxPacingBytes = 4 * 1024 * 1024;
/**
 * Longest delay that pacing adds to committed entries. Linearizable reads wait for them, and a follower's backlog
 * does not slow the leader's writers, so it would otherwise grow without a limit.
 */
export const maxPacedMs = 100;

/**
 * History that is held for watchers is released if none of them consumes anything during one such
 * interval.
 */
export const holdCheckMs = 500;
/** Held history is also released once it has delayed a compaction for this long. */
export const maxCompactionDelayMs = 10_000;

export interface WatchDeliveryDependencies {
  readonly watchHub: WatchHub;
  readonly clock: Clock;
  readonly raw: { readonly commit: number };
  readonly containment?: { readonly isPossible: boolean; readonly isEverywhere?: boolean };
}

export class WatchDelivery {
  readonly #hub: WatchHub;
  readonly #clock: Clock;
  readonly #raw: WatchDeliveryDependencies["raw"];
  readonly #containment: WatchDeliveryDependencies["containment"];
  readonly #work = () => this.#serve();
  #isQueued = false;
  #isStopped = false;
  /** Whether catching up is waiting for cold history. */
  #isLoading = false;
  #pauseEndMs = 0;
  #pauseStretch = 1;
  /** Whether events have had to wait for the current pause to end. */
  #hasDeferred = false;
  /** When the last slice ended with work left over; undefined if it finished its work. */
  #yieldedMs: number | undefined;
  #pacingBytes = 0;
  /** Bytes that the applier may still take in this turn. This is negative after a large entry, which later turns pay for. */
  #allowanceBytes = pacedBytesPerTurn;
  /** The commit index at `#backlogSinceMs`. Entries up to it have been waiting at least since then. */
  #backlogIndex = 0;
  #backlogSinceMs = 0;
  #holdTimer: Timer | undefined;

  constructor({ watchHub, clock, raw, containment }: WatchDeliveryDependencies) {
    this.#hub = watchHub;
    this.#clock = clock;
    this.#raw = raw;
    this.#containment = containment;
    watchHub.onWork = () => this.#queue();
  }

  stop(): void {
    this.#isStopped = true;
    this.#hub.onWork = undefined;
    this.#holdTimer?.cancel();
  }

  /**
   * Returns true if the applier may apply this entry now. Otherwise the applier must ask again in
   * the next turn of the event loop.
   */
  admitsEntry(index: number, bytes: number): boolean {
    if (this.#pacingBytes <= 0) return true;
    const nowMs = this.#clock.now();
    if (index > this.#backlogIndex) {
      this.#backlogIndex = this.#raw.commit;
      this.#backlogSinceMs = nowMs;
    }
    if (this.#hub.slowWatcherCount === 0) this.#pacingBytes = 0;
    if (this.#pacingBytes === 0 || nowMs - this.#backlogSinceMs >= maxPacedMs) {
      this.#allowanceBytes = pacedBytesPerTurn;
      return true;
    }
    if (this.#allowanceBytes <= 0) {
      this.#allowanceBytes += pacedBytesPerTurn;
      this.#pacingBytes -= pacedBytesPerTurn;
      return false;
    }
    this.#allowanceBytes -= bytes;
    return true;
  }

  /** Schedules delivery to run after the replies of the current batch have been sent. */
  #queue(): void {
    if (this.#isQueued || this.#isStopped) return;
    this.#isQueued = true;
    const delay = failpoints.beforeSendWatchResponse;
    if (delay === undefined) setImmediate(this.#work);
    else void delay.reach().then(this.#work);
  }

  /**
   * Delivers live events, unless the last delivery went to so many watchers that their readers are still busy. Events
   * that gather during the pause go out as one response per watcher, which costs the readers far less than many.
   */
  #serve(): void {
    this.#isQueued = false;
    if (this.#isStopped) return;
    const hub = this.#hub;
    const nowMs = this.#clock.now();
    if (!hub.needsFlush || nowMs >= this.#pauseEndMs) {
      const before = hub.liveResponses;
      hub.flush(responsesPerFlush);
      const responses = hub.liveResponses - before;
      if (!hub.needsFlush && responses > 0) this.#beginPause(nowMs, responses);
    } else this.#hasDeferred = true;
    const hasMore = this.#catchUp(nowMs - (this.#yieldedMs ?? nowMs));
    this.#yieldedMs = hasMore ? this.#clock.now() : undefined;
    if (hub.history.isHeld && this.#holdTimer === undefined) this.#checkHoldLater(0);
    if (hasMore) {
      this.#queue();
    } else if (hub.needsFlush) {
      this.#isQueued = true;
      this.#clock.setTimer(Math.max(0, this.#pauseEndMs - nowMs), this.#work, { unref: true });
    }
  }

  #beginPause(nowMs: number, responses: number): void {
    const stretch = this.#hasDeferred ? this.#pauseStretch * pauseGrowth : 1;
    this.#pauseStretch = Math.min(stretch, maxPauseStretch);
    this.#hasDeferred = false;
    const pauseMs = Math.min(responses * pauseMsPerResponse, maxPauseMs);
    this.#pauseEndMs = nowMs + pauseMs * this.#pauseStretch;
  }

  #checkHoldLater(delayedMs: number): void {
    const hub = this.#hub;
    const bytesBefore = hub.caughtUpBytes;
    const check = () => {
      this.#holdTimer = undefined;
      const isStalled = !hub.needsCatchUp && hub.caughtUpBytes === bytesBefore;
      const totalMs = hub.history.delaysCompaction ? delayedMs + holdCheckMs : 0;
      if (isStalled || totalMs >= maxCompactionDelayMs) hub.history.release();
      if (hub.history.isHeld) this.#checkHoldLater(totalMs);
    };
    this.#holdTimer = this.#clock.setTimer(holdCheckMs, check, { unref: true });
  }

  /** Runs one slice of catching up. Returns true if work is left. */
  #catchUp(othersMs: number): boolean {
    const hub = this.#hub;
    const bytesBefore = hub.caughtUpBytes;
    let hasMore = this.#step();
    if (hasMore) {
      const sliceMs = Math.min(maxSliceMs, Math.max(minSliceMs, catchUpShare * othersMs));
      const endMs = this.#clock.now() + sliceMs;
      for (let steps = 1; hasMore && steps < maxSliceSteps && this.#clock.now() < endMs; steps++) {
        hasMore = this.#step();
      }
    }
    const earnedBytes = hub.caughtUpBytes - bytesBefore;
    this.#pacingBytes = Math.min(maxPacingBytes, Math.max(0, this.#pacingBytes) + earnedBytes);
    return hasMore;
  }

  /** Runs one step of catching up. Returns true if the next one can follow at once. */
  #step(): boolean {
    if (this.#isLoading) return false;
    let hasMore = true;
    try {
      hasMore = this.#hub.catchUp();
    } catch (error) {
      if (!isDataLoss(error)) throw error;
      // With repair off, the member is about to stop, and its watchers resume on another member.
      if (!this.#containment?.isPossible && error instanceof DatabaseDamagedError) return false;
      // A watcher that no member may be able to serve is cancelled, or its stream would never last.
      const code = this.#containment?.isEverywhere ? Status.DATA_LOSS : error.code;
      this.#hub.failCatchUp({ code, message: error.message });
    }
    const load = this.#hub.history.prefetcher?.takePending();
    if (!load) return hasMore;
    this.#isLoading = true;
    void load.then(() => {
      this.#isLoading = false;
      this.#queue();
    });
    return false;
  }
}
