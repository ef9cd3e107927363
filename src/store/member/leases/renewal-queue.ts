// Collects renewals into batches. The renewals of one turn of the event loop share a batch, and so do
// those that arrive while many batches are in flight.

import { withResolvers } from "../../../base/async/with-resolvers.ts";
import type { Clock } from "../../../io/time/clock.ts";
import { EtcdErrors, toStatusError } from "../../../wire/errors.ts";
import { maxRenewalsPerMessage } from "../../../wire/lease-messages.ts";

/** Resolves to one result for each id. `deadlineMs` is the latest deadline of the renewals. */
export type SendBatch = (ids: readonly bigint[], deadlineMs: number) => Promise<readonly number[]>;

interface Batch {
  readonly ids: bigint[];
  deadlineMs: number;
  readonly promise: Promise<readonly number[]>;
  resolve(results: readonly number[]): void;
  reject(error: unknown): void;
}

/** On a follower, each batch in flight occupies a connection to the leader. */
const maxInFlight = 64;
/** Beyond this many, one batch starts every `paceMs`. On a slow link, it would wait a whole round trip. */
const maxUnpaced = 16;
const paceMs = 100;
/** Further renewals fail with `too many requests`. */
const maxQueued = 256;

export class RenewalQueue {
  readonly #send: SendBatch;
  readonly #queued: Batch[] = [];
  readonly #clock: Clock;
  #inFlight = 0;
  #isPacing = false;

  constructor(clock: Clock, send: SendBatch) {
    this.#clock = clock;
    this.#send = send;
  }

  add(id: bigint, deadlineMs: number): Promise<number> {
    let batch = this.#queued.at(-1);
    if (batch === undefined || batch.ids.length === maxRenewalsPerMessage) {
      if (this.#queued.length === maxQueued)
        return Promise.reject(toStatusError(EtcdErrors.tooManyRequests));
      batch = { ids: [], deadlineMs, ...withResolvers<readonly number[]>() };
      this.#queued.push(batch);
      setImmediate(() => this.#sendNext());
    }
    batch.deadlineMs = Math.max(batch.deadlineMs, deadlineMs);
    const at = batch.ids.push(id) - 1;
    return batch.promise.then((results) => results[at] as number);
  }

  #pace(): void {
    if (this.#isPacing || this.#queued.length === 0) return;
    this.#isPacing = true;
    const onTimer = () => {
      this.#isPacing = false;
      this.#sendNext(maxInFlight);
    };
    this.#clock.setTimer(paceMs, onTimer, { unref: true });
  }

  #sendNext(limit = maxUnpaced): void {
    const batch = this.#inFlight < limit ? this.#queued.shift() : undefined;
    this.#pace();
    if (batch === undefined) return;
    this.#inFlight++;
    void this.#send(batch.ids, batch.deadlineMs)
      .then(batch.resolve, batch.reject)
      .then(() => {
        this.#inFlight--;
        this.#sendNext();
      });
  }
}
