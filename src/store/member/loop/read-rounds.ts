// Batches linearizable reads into ReadIndex rounds. All reads that arrive while one round is in
// flight share the next round.
//
// Every round, including a retry, has a unique context, so that a late answer to an earlier round
// is never mistaken for the answer to a later one (etcd issue 20418). A leader change cancels the
// round in flight.

import type { Counter } from "../../../base/metrics/instruments.ts";
import type { StatusCode } from "../../../base/status.ts";
import type { EtcdError } from "../../../wire/errors.ts";
import type { RequestIds } from "./request-id.ts";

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
  readonly askedMs: number;
  readonly number: number;
}

interface ConfirmedRound {
  readonly waiters: readonly Waiter[];
  readonly index: number;
  readonly number: number;
}

type RoundCounters = Record<"readRounds" | "repeatedReadRounds" | "failedReadRounds", Counter>;

/** A round that has no answer after this long is retried. */
const retryMs = 500;

export class ReadRounds {
  readonly #maxWaiters: number;
  readonly #ids: RequestIds;
  readonly #counters: RoundCounters;
  #gathering: Waiter[] = [];
  #asked: Round | undefined;
  #confirmed: ConfirmedRound[] = [];
  #confirmedWaiters = 0;
  #rounds = 0;

  constructor(maxWaiters: number, ids: RequestIds, counters: RoundCounters) {
    this.#maxWaiters = maxWaiters;
    this.#ids = ids;
    this.#counters = counters;
  }

  get waiting(): number {
    return this.#gathering.length + (this.#asked?.waiters.length ?? 0) + this.#confirmedWaiters;
  }

  /**
   * Number of the newest round that has not been served. Reads never join a round after it has
   * started.
   */
  get lastRound(): number | undefined {
    return (this.#asked ?? this.#confirmed.at(-1))?.number;
  }

  /** Queues a read for the next round. Returns false if too many reads are already waiting. */
  add(reader: Reader, nowMs: number): boolean {
    if (this.waiting >= this.#maxWaiters) return false;
    this.#gathering.push({ reader, startedMs: nowMs });
    return true;
  }

  /**
   * Starts or retries a round and returns its ReadIndex context. Returns undefined if no request is
   * due.
   */
  nextQuestion(nowMs: number): Uint8Array | undefined {
    const asked = this.#asked;
    if (asked !== undefined) {
      if (nowMs - asked.askedMs < retryMs) return undefined;
      this.#counters.repeatedReadRounds.value += 1;
      return this.#ask(asked.waiters, nowMs);
    }
    if (this.#gathering.length === 0) return undefined;
    const waiters = this.#gathering;
    this.#gathering = [];
    return this.#ask(waiters, nowMs);
  }

  /** Cancels the round in flight after a leader change. Its reads join the next round. */
  restart(): void {
    const asked = this.#asked;
    if (asked === undefined) return;
    this.#asked = undefined;
    this.#gathering = [...asked.waiters, ...this.#gathering];
  }

  /**
   * Records the answer to the round with this context. Its reads can be served once `index` is
   * applied.
   */
  confirm(context: Uint8Array, index: number): void {
    const asked = this.#asked;
    if (asked === undefined || Buffer.compare(asked.context, context) !== 0) return;
    this.#asked = undefined;
    this.#confirmed.push({ waiters: asked.waiters, index, number: asked.number });
    this.#confirmedWaiters += asked.waiters.length;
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
    return this.#asked === undefined || this.#asked.number > round;
  }

  /** Fails all reads that started at or before `startedMs`. */
  endOlderThan(startedMs: number, refusalOf: (startedMs: number) => EtcdError): void {
    const before = this.waiting;
    if (before === 0) return;
    const keep = (waiters: readonly Waiter[]): Waiter[] =>
      waiters.filter((waiter) => {
        if (waiter.startedMs > startedMs) return true;
        const refusal = refusalOf(waiter.startedMs);
        waiter.reader.fail(refusal.code, refusal.message);
        return false;
      });
    this.#gathering = keep(this.#gathering);
    if (this.#asked) {
      const waiters = keep(this.#asked.waiters);
      this.#asked = waiters.length > 0 ? { ...this.#asked, waiters } : undefined;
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

  #ask(waiters: readonly Waiter[], nowMs: number): Uint8Array {
    this.#counters.readRounds.value += 1;
    const context = this.#ids.nextContext();
    this.#asked = { waiters, context, askedMs: nowMs, number: ++this.#rounds };
    return context;
  }
}
