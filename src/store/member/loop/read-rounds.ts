// Linearizable reads that wait for the leader's word. All that gather share one round of the quorum; each
// round, also a repeated one, has a context of its own, so that no late answer to an earlier question can
// pass for an answer to a later one (etcd issue 20418). A change of leader voids the round under way.

import type { Counter } from "../../../base/metrics/instruments.ts";
import type { StatusCode } from "../../../base/status.ts";
import type { EtcdError } from "../../../wire/errors.ts";
import type { RequestIds } from "./request-id.ts";

/** Who waits to read; is told exactly once. */
export interface Reader {
  /** A linearizable read may now be served from the store. */
  onReadable(): void;
  fail(code: StatusCode, message: string): void;
}

interface Waiter {
  readonly reader: Reader;
  readonly startedMs: number;
}

/** A round whose answer is not there yet, or whose index is not applied yet. */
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

/** After this time without an answer a round is asked again. */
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

  /** The number of the newest round that is not served yet. No read joins a round later. */
  get lastRound(): number | undefined {
    return (this.#asked ?? this.#confirmed.at(-1))?.number;
  }

  /** False when too many wait already. */
  add(reader: Reader, nowMs: number): boolean {
    if (this.waiting >= this.#maxWaiters) return false;
    this.#gathering.push({ reader, startedMs: nowMs });
    return true;
  }

  /** The context to ask the core with now; undefined when there is nothing to ask. */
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

  /** The round under way was voided (the leader changed): its waiters are asked for again. */
  restart(): void {
    const asked = this.#asked;
    if (asked === undefined) return;
    this.#asked = undefined;
    this.#gathering = [...asked.waiters, ...this.#gathering];
  }

  /** The core's answer: what was asked with `context` may be read once `index` is applied. */
  confirm(context: Uint8Array, index: number): void {
    const asked = this.#asked;
    if (asked === undefined || Buffer.compare(asked.context, context) !== 0) return;
    this.#asked = undefined;
    this.#confirmed.push({ waiters: asked.waiters, index, number: asked.number });
    this.#confirmedWaiters += asked.waiters.length;
  }

  /** Serves every read whose index is applied. */
  release(appliedIndex: number): void {
    while (this.#confirmed[0] && this.#confirmed[0].index <= appliedIndex) this.#releaseFirst();
  }

  /** Serves the rounds up to this number, whatever their index. False while one still lacks the leader's word. */
  releaseUpTo(round: number): boolean {
    while (this.#confirmed[0] && this.#confirmed[0].number <= round) this.#releaseFirst();
    return this.#asked === undefined || this.#asked.number > round;
  }

  /** Refuses all that began at `startedMs` or before. */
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
