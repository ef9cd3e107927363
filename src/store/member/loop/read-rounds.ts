// Batches linearizable reads into ReadIndex rounds. All reads that arrive while one round is in
// flight share the next round.
//
// Every round, including a retry, has a unique context, so that a late answer to an earlier round
// is never mistaken for the answer to a later one (etcd issue 20418). A leader change cancels the
// round in flight.

import type { Counter } from "../../../base/metrics/instruments.ts";
import type { StatusCode } from "../../../base/status.ts";
import type { EtcdError } from "../../../wire/errors.ts";
import type { RequestIds } from "../apply/request-id.ts";

/** A caller that waits for a linearizable read. Exactly one of its methods is called, once. */
export interface Reader {
  /** Called when the linearizable read can be served from the store. */
  onReadable(): void;
  fail(code: StatusCode, message: string): void;
}

interface Waiter {
  readonly reader: Reader;
  readonly startedMs: number;
}

/** A round that is waiting for the leader's answer. */
interface Round {
  readonly waiters: readonly Waiter[];
  readonly context: Uint8Array;
  readonly sentMs: number;
  readonly number: number;
}

interface ConfirmedRound {
  readonly waiters: readonly Waiter[];
  readonly index: number;
  readonly number: number;
}

type RoundCounters = Record<"repeatedReadRounds" | "failedReadRounds", Counter>;

/** A round that has no answer after this long is retried. */
const retryMs = 500;

export class ReadRounds {
  readonly #maxWaiters: number;
  readonly #ids: RequestIds;
  readonly #counters: RoundCounters;
  #queued: Waiter[] = [];
  #inFlight: Round | undefined;
  #confirmed: ConfirmedRound[] = [];
  #confirmedWaiters = 0;
  #rounds = 0;

  constructor(maxWaiters: number, ids: RequestIds, counters: RoundCounters) {
    this.#maxWaiters = maxWaiters;
    this.#ids = ids;
    this.#counters = counters;
  }

  get waiting(): number {
    return this.#queued.length + (this.#inFlight?.waiters.length ?? 0) + this.#confirmedWaiters;
  }

  /**
   * Number of the newest round that has not been served. Reads never join a round after it has
   * started.
   */
  get lastRound(): number | undefined {
    return (this.#inFlight ?? this.#confirmed.at(-1))?.number;
  }

  /** The time at which the oldest waiting read arrived. */
  get oldestMs(): number {
    const { waiters = this.#queued } = this.#confirmed[0] ?? this.#inFlight ?? {};
    return waiters[0]?.startedMs ?? Number.POSITIVE_INFINITY;
  }

  /** Queues a read for the next round. Returns false if too many reads are already waiting. */
  add(reader: Reader, nowMs: number): boolean {
    if (this.waiting >= this.#maxWaiters) return false;
    this.#queued.push({ reader, startedMs: nowMs });
    return true;
  }

  /**
   * Starts or retries a round and returns its ReadIndex context. Returns undefined if no request is
   * due.
   */
  nextRequest(nowMs: number): Uint8Array | undefined {
    const inFlight = this.#inFlight;
    if (inFlight !== undefined) {
      if (nowMs - inFlight.sentMs < retryMs) return undefined;
      this.#counters.repeatedReadRounds.value += 1;
      return this.#startRound(inFlight.waiters, nowMs);
    }
    if (this.#queued.length === 0) return undefined;
    const waiters = this.#queued;
    this.#queued = [];
    return this.#startRound(waiters, nowMs);
  }

  /** Cancels the round in flight after a leader change. Its reads join the next round. */
  restart(): void {
    const inFlight = this.#inFlight;
    if (inFlight === undefined) return;
    this.#inFlight = undefined;
    this.#queued = [...inFlight.waiters, ...this.#queued];
  }

  /**
   * Records the answer to the round with this context. Its reads can be served once `index` is
   * applied.
   */
  confirm(context: Uint8Array, index: number): void {
    const inFlight = this.#inFlight;
    if (inFlight === undefined || Buffer.compare(inFlight.context, context) !== 0) return;
    this.#inFlight = undefined;
    this.#confirmed.push({ waiters: inFlight.waiters, index, number: inFlight.number });
    this.#confirmedWaiters += inFlight.waiters.length;
  }

  /** Serves every read whose read index has been applied. */
  release(appliedIndex: number): void {
    while (this.#confirmed[0] && this.#confirmed[0].index <= appliedIndex) this.#releaseFirst();
  }

  /**
   * Serves the confirmed rounds up to number `round`, regardless of their read index. Returns false
   * if one of those rounds is not confirmed yet.
   */
  releaseUpTo(round: number): boolean {
    while (this.#confirmed[0] && this.#confirmed[0].number <= round) this.#releaseFirst();
    return this.#inFlight === undefined || this.#inFlight.number > round;
  }

  /** Fails all reads that started at or before `startedMs`. */
  failOlderThan(startedMs: number, errorFor: (startedMs: number) => EtcdError): void {
    const before = this.waiting;
    if (before === 0) return;
    const keep = (waiters: readonly Waiter[]): Waiter[] =>
      waiters.filter((waiter) => {
        if (waiter.startedMs > startedMs) return true;
        const refusal = errorFor(waiter.startedMs);
        waiter.reader.fail(refusal.code, refusal.message);
        return false;
      });
    this.#queued = keep(this.#queued);
    if (this.#inFlight) {
      const waiters = keep(this.#inFlight.waiters);
      this.#inFlight = waiters.length > 0 ? { ...this.#inFlight, waiters } : undefined;
    }
    this.#confirmed = this.#confirmed.map((round) => ({ ...round, waiters: keep(round.waiters) }));
    this.#confirmedWaiters = this.#confirmed.reduce((sum, round) => sum + round.waiters.length, 0);
    if (this.waiting < before) this.#counters.failedReadRounds.value += 1;
  }

  #releaseFirst(): void {
    const { waiters } = this.#confirmed.shift() as ConfirmedRound;
    this.#confirmedWaiters -= waiters.length;
    for (const { reader } of waiters) reader.onReadable();
  }

  #startRound(waiters: readonly Waiter[], nowMs: number): Uint8Array {
    const context = this.#ids.nextContext();
    this.#inFlight = { waiters, context, sentMs: nowMs, number: ++this.#rounds };
    return context;
  }
}
