// Batches linearizable reads into ReadIndex rounds, several of which may be in flight.
//
// Invariant: a read is confirmed only by the answer to a request that was sent after the read began.
// Such an answer covers every write that had completed by then, however late it arrives and
// whichever leader gave it. Reads never join a round that has started, so an answer confirms its
// own round and all earlier ones, but no later one.
//
// A retry is just another round, which may have no reads of its own. The earlier rounds stay in
// flight, even across a leader change, and the first answer serves their reads. A retry that was
// unnecessary therefore costs only its messages.
//
// No context is ever sent twice. An etcd leader may match heartbeat responses to reads by their
// context. A delayed response to the first copy would then confirm the second copy and every read
// queued before it, although the leader may have been deposed in between (etcd issue 20418).
//
// A round starts at once if none is in flight. Otherwise it follows the newest round after an eighth
// of the time that the rounds in flight span. That span is less than a round trip, so a read waits
// for at most an eighth of one, and steady load keeps about nine evenly spaced rounds in flight.
// A plain limit on their number was rejected, because a busy member would start them all together
// and then wait for a whole round trip. Time only decides when to ask, never what a read returns.
//
// The same rule bounds the rounds. Without answers the gaps grow exponentially, which allows 50
// rounds in the first 4 s. After that, there is one for each `retryMs` or leader change. A round is
// forgotten once all reads that it could confirm have timed out.

import type { Counter } from "../../../base/metrics/instruments.ts";
import type { StatusCode } from "../../../base/status.ts";
import type { EtcdError } from "../../../wire/errors.ts";
import type { RefusableCall } from "../../../wire/repeated-calls.ts";
import type { RequestIds } from "../apply/request-id.ts";

/** A caller that waits for a linearizable read. Exactly one of its methods is called, once. */
export interface Reader extends RefusableCall {
  /** Called when the linearizable read can be served from the store. */
  onReadable(): void;
  fail(code: StatusCode, message: string): void;
}

interface Waiter {
  readonly reader: Reader;
  readonly startedMs: number;
}

interface Round {
  waiters: readonly Waiter[];
  readonly number: number;
}

interface SentRound extends Round {
  readonly context: Uint8Array;
  readonly sentMs: number;
}

interface ConfirmedRound extends Round {
  readonly index: number;
}

interface TimeLimit {
  readonly nowMs: number;
  readonly timeoutMs: number;
  readonly sparesConfirmed: boolean;
}

type RoundCounters = Record<"repeatedReadRounds" | "failedReadRounds", Counter>;

/** Longest gap between rounds while a read is unconfirmed, since requests and answers can be lost. */
const retryMs = 500;
/**
 * Shortest gap between overlapping rounds. On a local network the answer arrives sooner, and smaller
 * batches would only cost CPU time.
 */
const minGapMs = 4;
const gapsPerRoundTrip = 8;

export class ReadRounds {
  readonly #maxWaiters: number;
  readonly #ids: RequestIds;
  readonly #counters: RoundCounters;
  #queued: Waiter[] = [];
  /** Both lists are in the order of sending, and the first round of each has waiters. */
  readonly #inFlight: SentRound[] = [];
  readonly #confirmed: ConfirmedRound[] = [];
  #waiting = 0;
  #rounds = 0;
  #hasLeaderChanged = false;
  #timedOutMs = Number.NEGATIVE_INFINITY;
  #retryCountedMs = Number.NEGATIVE_INFINITY;

  constructor(maxWaiters: number, ids: RequestIds, counters: RoundCounters) {
    this.#maxWaiters = maxWaiters;
    this.#ids = ids;
    this.#counters = counters;
  }

  get waiting(): number {
    return this.#waiting;
  }

  /**
   * Number of the newest round that has not been served. Reads never join a round after it has
   * started.
   */
  get lastRound(): number | undefined {
    return (this.#inFlight.at(-1) ?? this.#confirmed.at(-1))?.number;
  }

  /** The time at which the oldest waiting read arrived. */
  get oldestMs(): number {
    const { waiters = this.#queued } = this.#confirmed[0] ?? this.#inFlight[0] ?? {};
    return waiters[0]?.startedMs ?? Number.POSITIVE_INFINITY;
  }

  /** The time at which the queued reads get their round, or Infinity if none are queued. */
  get queuedUntilMs(): number {
    return this.#queued.length > 0 ? this.#dueMs() : Number.POSITIVE_INFINITY;
  }

  /** Queues a read for the next round. Returns false if too many reads are already waiting. */
  add(reader: Reader, nowMs: number): boolean {
    if (this.#waiting >= this.#maxWaiters) return false;
    this.#queued.push({ reader, startedMs: nowMs });
    this.#waiting += 1;
    return true;
  }

  /** Starts a round and returns its ReadIndex context. Returns undefined if no round is due. */
  nextRequest(nowMs: number): Uint8Array | undefined {
    if (nowMs < this.#dueMs()) return undefined;
    this.#countRetry(nowMs);
    const context = this.#ids.nextContext();
    this.#inFlight.push({ waiters: this.#queued, number: ++this.#rounds, context, sentMs: nowMs });
    this.#queued = [];
    this.#hasLeaderChanged = false;
    return context;
  }

  /** Makes the next round due at once, because the previous leader may never answer. */
  restart(): void {
    this.#hasLeaderChanged = true;
  }

  /**
   * Records the answer to the round with this context. Its reads and those of earlier rounds can be
   * served once `index` is applied.
   */
  confirm(context: Uint8Array, index: number): void {
    const at = this.#inFlight.findIndex((round) => Buffer.compare(round.context, context) === 0);
    for (const { waiters, number } of this.#inFlight.splice(0, at + 1))
      this.#confirmed.push({ waiters, number, index });
    dropUnneeded(this.#inFlight);
  }

  /** Serves every read whose read index has been applied. */
  release(appliedIndex: number): void {
    while (this.#confirmed[0] && this.#confirmed[0].index <= appliedIndex) this.#releaseFirst();
  }

  /** Serves the confirmed rounds up to number `round`, regardless of their read index. */
  releaseUpTo(round: number): void {
    while (this.#confirmed[0] && this.#confirmed[0].number <= round) this.#releaseFirst();
  }

  /** Returns true if a read is waiting in one of the rounds up to number `round`. */
  isWaitingUpTo(round: number): boolean {
    const oldest = this.#confirmed[0] ?? this.#inFlight[0];
    return oldest !== undefined && oldest.number <= round;
  }

  /**
   * Applies etcd's time limit. The reads that arrive behind a waiting one get the whole limit again once
   * that one has failed. With `sparesConfirmed`, a read that the leader has confirmed has no limit.
   */
  timeOut(
    { nowMs, timeoutMs, sparesConfirmed }: TimeLimit,
    errorFor: (startedMs: number) => EtcdError,
  ): void {
    const unconfirmed = this.#inFlight[0]?.waiters ?? this.#queued;
    const oldestMs = sparesConfirmed ? (unconfirmed[0]?.startedMs ?? nowMs) : this.oldestMs;
    const sinceMs = Math.max(oldestMs, this.#timedOutMs);
    if (nowMs - sinceMs < timeoutMs) return;
    this.#timedOutMs = nowMs;
    this.#fail(
      (one) => one.startedMs <= sinceMs,
      errorFor,
      sparesConfirmed ? [this.#inFlight] : undefined,
    );
  }

  /** Fails the chosen reads. The others keep waiting in their rounds. */
  failWhere(isChosen: (reader: Reader) => boolean, error: EtcdError): void {
    this.#fail(
      ({ reader }) => isChosen(reader),
      () => error,
    );
  }

  #fail(
    isChosen: (waiter: Waiter) => boolean,
    errorFor: (startedMs: number) => EtcdError,
    lists: Round[][] = [this.#confirmed, this.#inFlight],
  ): void {
    const failed: Waiter[] = [];
    const keep = (waiters: readonly Waiter[]): Waiter[] => {
      const kept: Waiter[] = [];
      for (const waiter of waiters) (isChosen(waiter) ? failed : kept).push(waiter);
      return kept;
    };
    for (const rounds of lists) {
      for (const round of rounds) round.waiters = keep(round.waiters);
      dropUnneeded(rounds);
    }
    this.#queued = keep(this.#queued);
    this.#waiting -= failed.length;
    if (failed.length > 0) this.#counters.failedReadRounds.value += 1;
    // Readers are notified last, because they may add another read.
    for (const { reader, startedMs } of failed) {
      const { code, message } = errorFor(startedMs);
      reader.fail(code, message);
    }
  }

  #releaseFirst(): void {
    const { waiters } = this.#confirmed.shift() as ConfirmedRound;
    dropUnneeded(this.#confirmed);
    this.#waiting -= waiters.length;
    for (const { reader } of waiters) reader.onReadable();
  }

  #dueMs(): number {
    const hasQueued = this.#queued.length > 0;
    const oldest = this.#inFlight[0];
    if (!oldest && !hasQueued) return Number.POSITIVE_INFINITY;
    if (!oldest || this.#hasLeaderChanged) return Number.NEGATIVE_INFINITY;
    const { sentMs } = this.#inFlight.at(-1) as SentRound;
    if (!hasQueued) return sentMs + retryMs;
    const gapMs = (sentMs - oldest.sentMs) / gapsPerRoundTrip;
    return sentMs + Math.min(Math.max(gapMs, minGapMs), retryMs);
  }

  /** Counts one retry for each `retryMs` without an answer, however many rounds overlap. */
  #countRetry(nowMs: number): void {
    const oldest = this.#inFlight[0];
    if (!oldest || nowMs < Math.max(oldest.sentMs, this.#retryCountedMs) + retryMs) return;
    this.#retryCountedMs = nowMs;
    this.#counters.repeatedReadRounds.value += 1;
  }
}

/** Removes the leading rounds without reads. A later one can still confirm the reads before it. */
function dropUnneeded(rounds: Round[]): void {
  while (rounds[0]?.waiters.length === 0) rounds.shift();
}
