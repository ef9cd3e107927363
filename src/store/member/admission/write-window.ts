// Decides how much work a member's clients may have between proposal and apply. That work is what a
// new write has to wait for, at any member, so the window is only as large as pipelining needs.
//
// The full window is `baseMs` plus two round trips, because group commit keeps one batch on the disk
// while the next one waits. A round trip is the time from proposal to commit.
//
// Estimates miss some costs, such as a disk with little bandwidth, many watchers or the writes of other
// members. So the window halves after each period in which even the fastest write was late, and grows
// back otherwise.
//
// A full window lengthens the round trips, which must not enlarge the window in turn. The round trip
// may therefore rise only in a period with few and small writes in flight, or with the smallest window.
//
// These rules need many round trips to follow a link or disk that has become slow, and the queued writes
// would time out meanwhile. So while small writes wait and the applier is idle, the window is at least a
// quarter of their wait. That share keeps the admitted work short compared with the delay that exists anyway.

import type { Proposals } from "../loop/proposals.ts";

const baseMs = 20;
/** A write is late if it takes this much longer than two round trips. */
const lateMs = 50;
const minGrowth = 1.25;
const periodMs = 100;
/** A longer round trip does not enlarge the window any further, but it does not make writes late. */
const maxRoundTripMs = 500;
const maxLightWrites = 256;
const maxLightBytes = 16 * 1024;
/** More bytes in flight may themselves be the reason for a wait. */
const maxWaitingBytes = 256 * 1024;

/** The smallest window must not depend on the round trip, which is measured again at this size. */
export const minWindowMs = baseMs / 16;

export class WriteWindow {
  /** The limit on the estimated cost of the writes in flight. */
  sizeMs = baseMs;
  #roundTripMs: number | undefined;
  #periodStartMs = Number.NEGATIVE_INFINITY;
  #minLatencyMs = Number.POSITIVE_INFINITY;
  #minRoundTripMs = Number.POSITIVE_INFINITY;
  #wasLoaded = false;

  /** Records a write that was applied at `nowMs`, and the other proposals that were in flight. */
  observe(
    proposedMs: number,
    committedMs: number,
    nowMs: number,
    { pending, pendingBytes }: Pick<Proposals, "pending" | "pendingBytes">,
  ): void {
    // An earlier write says nothing about the current size.
    if (proposedMs < this.#periodStartMs) return;
    this.#wasLoaded ||= pending > maxLightWrites || pendingBytes > maxLightBytes;
    this.#minLatencyMs = Math.min(this.#minLatencyMs, nowMs - proposedMs);
    this.#minRoundTripMs = Math.min(this.#minRoundTripMs, committedMs - proposedMs);
    if (nowMs - this.#periodStartMs >= periodMs) this.#resize(nowMs);
  }

  /** Records that the applier is idle, although the oldest write in flight is `ageMs` old. */
  observeIdle(ageMs: number, pendingBytes: number): void {
    if (ageMs < periodMs || pendingBytes > maxWaitingBytes) return;
    this.sizeMs = Math.max(this.sizeMs, Math.min(ageMs / 4, maxRoundTripMs));
  }

  #resize(nowMs: number): void {
    const lastMs = this.#roundTripMs ?? maxRoundTripMs;
    // It rises in steps, so that one stall or election does not open the window wide.
    const ceilingMs =
      !this.#wasLoaded || this.sizeMs === minWindowMs ? 2 * lastMs + baseMs / 2 : lastMs;
    const roundTripMs = Math.min(this.#minRoundTripMs, ceilingMs);
    const fullMs = baseMs + 2 * Math.min(roundTripMs, maxRoundTripMs);
    const lateness = this.#minLatencyMs / (lateMs + 2 * roundTripMs);
    const factor = lateness > 1 ? 0.5 : Math.max(minGrowth, 1 / lateness);
    this.sizeMs = Math.max(minWindowMs, Math.min(fullMs, factor * this.sizeMs));
    this.#roundTripMs = roundTripMs;
    this.#periodStartMs = nowMs;
    this.#minLatencyMs = Number.POSITIVE_INFINITY;
    this.#minRoundTripMs = Number.POSITIVE_INFINITY;
    this.#wasLoaded = false;
  }
}
