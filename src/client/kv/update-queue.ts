// Combines one client's waiting updates of the same keys into one compare-and-swap. Racing would cost
// a quadratic number of attempts, and taking turns would allow one update per two round trips.
//
// A round reads the keys, passes them through the waiting functions in the order of the calls, and
// writes the last result. Each caller receives the result of its own function, once the write has
// confirmed the state that the function saw.
//
// Invariant: a change is sent only while all the callers whose changes it includes are still waiting.
//
// After a conflict, the next round starts from the state that the failed write returned. It takes one
// round trip, whereas the winner's next round takes two, so contending processes alternate.

import { listenForAbort } from "../../base/async/abort.ts";
import { backoffDelayMs } from "../../base/async/backoff.ts";
import { withResolvers } from "../../base/async/with-resolvers.ts";
import { Status, StatusError } from "../../base/status.ts";
import { delay } from "../../io/time/delay.ts";
import type { CallOptions } from "../call-options.ts";
import type { Keys, Turn } from "../connection/call-order.ts";
import type { Caller } from "../connection/caller.ts";
import { cancelled, hasReason, OutcomeUnknownError, PortalError } from "../errors.ts";
import type { Expiry, TtlLeases } from "../lease/ttl-leases.ts";
import { KeyValue } from "./key-value.ts";
import type { Keyspace } from "./keyspace.ts";
import { op } from "./operation.ts";
import { namesOf, type Pairs, type SwapResult, swap } from "./swap.ts";
import type { Txn } from "./txn.ts";
import { type Changes, maxTurnMs, type Outcome, runFunction } from "./update-function.ts";

export interface UpdateRequest {
  readonly run: (pairs: Pairs) => Changes | Promise<Changes>;
  readonly maxAttempts: number;
  readonly signal: AbortSignal | undefined;
  readonly timeoutMs: number;
  /** The expiry of every written key, and that of a key that the update creates. */
  readonly expiry: Expiry | undefined;
  readonly initialExpiry: Expiry | undefined;
}

export interface UpdateQueueDependencies {
  readonly caller: Caller;
  readonly ttlLeases: TtlLeases;
  readonly keyspace: Keyspace;
  /** An empty transaction in `keyspace`. */
  readonly txn: Txn;
  readonly onEmpty: () => void;
}

type Result = { readonly changed: boolean; readonly current: Pairs; readonly revision: number };
/** A key's new lease. Without one, an existing key keeps its lease. */
type Attachment = Expiry | bigint | undefined;

interface Update {
  readonly request: UpdateRequest;
  readonly deadlineMs: number;
  /** The turn, which consecutive updates share, and the number of those that are unfinished. */
  readonly place: { readonly turn: Turn; updates: number };
  readonly settle: (result: Result | { readonly error: unknown }) => void;
  conflicts: number;
  isRunning: boolean;
  /** The outcome of a slow function, and the pairs that it received. */
  late?: { readonly pairs: Pairs; readonly outcome: Outcome };
  /** The leases that the keys had in an earlier attempt. */
  formerLeases?: readonly Attachment[] | undefined;
  /** The error with which the caller stopped waiting. */
  failure?: Error;
}

/** A function's part in a round. */
interface Link {
  readonly update: Update;
  readonly outcome: Outcome;
  readonly before: Pairs;
  readonly after: Pairs;
}

const maxWaiting = 100_000;
const maxBatch = 1_000;
/** After this time, a round starts no further function. */
const batchMs = 100;
const conflictsPerPause = 4;
const conflictBackoff = { initialMs: 2, maxMs: 500, jitter: 1 };

export class UpdateQueue {
  readonly #keys: readonly Uint8Array[];
  /** The keys with the namespace's prefix. */
  readonly #fullKeys: readonly Keys[];
  readonly #token: CallOptions;
  readonly #dependencies: UpdateQueueDependencies;
  /** The unfinished updates, in the order of their calls. */
  readonly #updates = new Set<Update>();
  readonly #places = new Set<Update["place"]>();
  #lastPlace: Update["place"] | undefined;
  /** Cancels the requests of the round in progress. */
  #round: AbortController | undefined;
  /** The waiting updates whose changes the round is writing. */
  #writing: { readonly updates: Set<Update>; copies: number } | undefined;
  /** The state that the last conflict returned, and the updates that met it. */
  #found: (Required<SwapResult> & { readonly updates: readonly Update[] }) | undefined;
  #conflicts = 0;
  #batchSize = maxBatch;
  #roundMs = 0;

  constructor(
    keys: readonly Uint8Array[],
    token: string | undefined,
    dependencies: UpdateQueueDependencies,
  ) {
    this.#keys = keys;
    this.#fullKeys = keys.map((key) => ({ key: dependencies.keyspace.key(key) }));
    this.#token = token === undefined ? {} : { token };
    this.#dependencies = dependencies;
  }

  add(request: UpdateRequest, guess?: Pairs): Promise<Result> {
    const { caller } = this.#dependencies;
    if (this.#updates.size >= maxWaiting) {
      const text = `Cannot update ${namesOf(this.#keys)}: ${maxWaiting} updates are waiting. Await some before you start more`;
      throw new PortalError(Status.RESOURCE_EXHAUSTED, text, { notExecuted: true });
    }
    const { promise, resolve, reject } = withResolvers<Result>();
    const { signal, timeoutMs } = request;
    const startMs = caller.clock.now();
    const timer = caller.clock.setTimer(timeoutMs, () =>
      this.#giveUp(update, caller.timedOut("the update", startMs)),
    );
    const cancel = () => this.#giveUp(update, cancelled(signal as AbortSignal));
    if (signal) listenForAbort(signal, cancel);
    const place = this.#takePlace();
    const settle: Update["settle"] = (result) => {
      if (!this.#updates.delete(update)) return;
      timer.cancel();
      signal?.removeEventListener("abort", cancel);
      if (--place.updates === 0 && this.#places.delete(place)) place.turn.finish();
      if ("error" in result) reject(result.error);
      else resolve(result);
    };
    const deadlineMs = startMs + timeoutMs;
    const update: Update = { request, deadlineMs, place, settle, conflicts: 0, isRunning: false };
    // A guess covers no update, so the round's transaction confirms it even if nothing changes.
    if (guess && !this.#round && this.#updates.size === 0)
      this.#found = { found: guess, revision: guess[0]?.modRevision ?? 0, updates: [] };
    this.#updates.add(update);
    this.#proceed();
    return promise;
  }

  /**
   * Shares the previous update's turn unless another call came in between. On a busy key it also
   * passes the reads in between, because each of them would otherwise cost a round.
   */
  #takePlace(): Update["place"] {
    const { caller } = this.#dependencies;
    const turn = this.#lastPlace?.turn;
    const passesReads = turn?.followers === "reads" && !turn.isDue && this.#places.size > 2;
    if (!this.#lastPlace || turn?.isFinished || !(turn?.followers === "none" || passesReads)) {
      this.#lastPlace = { turn: caller.order.enter({ writes: this.#fullKeys }), updates: 0 };
      this.#places.add(this.#lastPlace);
      void this.#lastPlace.turn.due?.then(() => this.#proceed());
    }
    this.#lastPlace.updates++;
    return this.#lastPlace;
  }

  #giveUp(update: Update, error: PortalError): void {
    const writing = this.#writing;
    if (!writing?.updates.delete(update)) update.settle({ error });
    else if (writing.copies > 0 && writing.updates.size > 0)
      update.settle({ error: this.#unknown(error) });
    else update.failure = error;
    // Only the end of the cancelled request shows whether it was sent.
    if (update.failure || this.#updates.size === 0) this.#round?.abort();
    this.#proceed();
  }

  /** Starts a round, unless one is in progress or no update can take part. */
  #proceed(): void {
    if (this.#round) return;
    const due = this.#dueUpdates();
    if (due.length === 0) {
      this.#found = undefined;
      if (this.#updates.size === 0) this.#dependencies.onEmpty();
      return;
    }
    this.#round = new AbortController();
    void this.#runRound(due, this.#round.signal).finally(() => {
      this.#round = this.#writing = undefined;
      this.#proceed();
    });
  }

  #dueUpdates(): Update[] {
    const due: Update[] = [];
    for (const update of this.#updates) {
      if (!update.place.turn.isDue || due.length === this.#batchSize) break;
      if (!update.isRunning) due.push(update);
    }
    return due;
  }

  async #runRound(due: readonly Update[], signal: AbortSignal): Promise<void> {
    const { caller } = this.#dependencies;
    const startMs = caller.clock.now();
    // Updates that arrive during the read join the round, but the read may be older than their calls.
    const covered = new Set(this.#found?.updates ?? due);
    let links: Link[] = [];
    try {
      const { found: stored, revision } = this.#found ?? (await this.#read(due, signal));
      this.#found = undefined;
      const leases: Attachment[] = this.#keys.map(() => undefined);
      const chain = () => this.#chain(stored, revision, leases);
      for (const link of await caller.order.passingReads(this.#fullKeys, chain)) {
        if (link.after === stored && covered.has(link.update)) deliver(link, revision, []);
        else links.push(link);
      }
      if (links.some((link) => changes(link) && !this.#updates.has(link.update))) return;
      links = links.filter(({ update }) => this.#updates.has(update));
      if (links.length > 0) await this.#commit(links, stored, leases, signal);
      this.#roundMs = caller.clock.now() - startMs;
    } catch (error) {
      this.#fail(links, due, error, signal);
    }
  }

  async #read(updates: readonly Update[], signal: AbortSignal): Promise<Required<SwapResult>> {
    const read = this.#dependencies.txn.do(...this.#keys.map((key) => op.get(key)));
    const { results, revision } = await read.commitUnordered(this.#timeLimit(updates, signal)());
    return { found: results, revision };
  }

  /** Passes the pairs through the functions, and records the keys' new leases in `leases`. */
  async #chain(stored: Pairs, revision: number, leases: Attachment[]): Promise<Link[]> {
    const { caller } = this.#dependencies;
    const endMs = caller.clock.now() + batchMs;
    const links: Link[] = [];
    const due = this.#dueUpdates();
    for (const update of stored.some((pair) => pair?.lease) ? due : [])
      update.formerLeases = stored.map((pair, at) => pair?.lease ?? update.formerLeases?.[at]);
    for (const update of due) {
      const nowMs = caller.clock.now();
      if (nowMs > endMs) break;
      // Under overload, the oldest updates would time out during the round and spoil it for the rest.
      const { timeoutMs } = update.request;
      if (update.deadlineMs - nowMs < Math.min(2 * this.#roundMs, timeoutMs / 10))
        update.settle({ error: caller.timedOut("other updates", nowMs) });
      if (!this.#updates.has(update)) continue;
      const before = links.at(-1)?.after ?? stored;
      const running = this.#run(update, before, before === stored);
      const outcome = running instanceof Promise ? await running : running;
      if (!outcome || !this.#updates.has(update)) continue;
      const results = before.map((pair, at) => {
        const value = "changes" in outcome ? outcome.changes[at] : undefined;
        if (!value) return value === null ? undefined : pair;
        const { expiry, initialExpiry } = update.request;
        const initial = initialExpiry ?? (stored[at] ? 0n : update.formerLeases?.[at]) ?? 0n;
        leases[at] = expiry ?? (pair ? leases[at] : initial);
        return written(this.#keys[at] as Uint8Array, value, stored[at], revision + 1);
      });
      const after = results.some((pair, at) => pair !== before[at]) ? results : before;
      links.push({ update, outcome, before, after });
    }
    return links;
  }

  /** Runs an update's function. Gives undefined if the round cannot wait for it. */
  #run(update: Update, pairs: Pairs, isStored: boolean): Outcome | Promise<Outcome | undefined> {
    const { late, request } = update;
    delete update.late;
    const isSame = (kv: KeyValue | undefined, at: number) =>
      kv?.modRevision === pairs[at]?.modRevision;
    if (late && isStored && late.pairs.every(isSame)) return late.outcome;
    if (late && !this.#countConflict(update)) return { changes: [] };
    const release = () => {
      for (const { turn } of this.#places) turn.finish();
    };
    const { caller } = this.#dependencies;
    const result = runFunction(() => request.run(pairs), caller.order, release);
    if (!(result instanceof Promise)) return result;
    update.isRunning = true;
    return new Promise((resolve) => {
      let isLate = false;
      const timer = caller.clock.setTimer(Math.min(maxTurnMs, request.timeoutMs / 3), () => {
        isLate = true;
        release();
        resolve(undefined);
      });
      void result.then((outcome) => {
        timer.cancel();
        update.isRunning = false;
        if (isLate) update.late = { pairs, outcome };
        resolve(outcome);
        this.#proceed();
      });
    });
  }

  async #commit(links: Link[], stored: Pairs, leases: Attachment[], signal: AbortSignal) {
    const { caller, txn, ttlLeases } = this.#dependencies;
    const updates = links.map(({ update }) => update);
    const remaining = this.#timeLimit(updates, signal);
    const last = (links.at(-1) as Link).after;
    const writing = { updates: new Set(links.filter(changes).map((one) => one.update)), copies: 0 };
    this.#writing = writing;
    let ids: (bigint | undefined)[] = [];
    const write = (pending: readonly Attachment[]): Promise<SwapResult> => {
      const next = pending.find((lease) => typeof lease === "object");
      if (next) {
        return ttlLeases.attach(next, remaining, (id) =>
          write(pending.map((lease) => (lease === next ? id : lease))),
        );
      }
      ids = pending as typeof ids;
      const steps = this.#keys.map((key, at) => {
        return { key, before: stored[at], after: last[at], lease: ids[at] };
      });
      return swap(txn, steps, remaining(), writing);
    };
    const { revision, found } = await write(leases);
    this.#writing = undefined;
    if (!found) {
      this.#conflicts = 0;
      this.#batchSize = Math.min(maxBatch, 2 * this.#batchSize);
      const isWritten = (pair: KeyValue, at: number) => pair !== stored[at];
      for (const link of links) deliver(link, revision, ids, isWritten);
      return;
    }
    for (const update of updates) {
      if (update.failure) update.settle({ error: update.failure });
      else this.#countConflict(update);
    }
    const pauses = ++this.#conflicts / conflictsPerPause;
    if (!Number.isInteger(pauses)) this.#found = { found, revision, updates };
    else if (this.#updates.size > 0)
      await delay(caller.clock, backoffDelayMs(conflictBackoff, pauses - 1, caller.random), signal);
  }

  /** Returns false if that was the update's last attempt. */
  #countConflict(update: Update): boolean {
    if (++update.conflicts < update.request.maxAttempts) return true;
    const text = `Cannot update ${namesOf(this.#keys)}: another writer came first in all ${update.conflicts} attempts. Raise maxAttempts, or use a lock`;
    update.settle({ error: new PortalError(Status.ABORTED, text, { notExecuted: true }) });
    return false;
  }

  /** Passes a round's error to the updates that it concerns. The others try again. */
  #fail(links: readonly Link[], due: readonly Update[], error: unknown, signal: AbortSignal): void {
    const writers = links.filter(changes).map(({ update }) => update);
    const isUnknown = error instanceof OutcomeUnknownError;
    for (const update of writers) {
      if (update.failure)
        update.settle({ error: isUnknown ? this.#unknown(update.failure) : update.failure });
    }
    if (signal.aborted && !isUnknown) return;
    // A key that expired during the update must not become permanent, so it gets the shortest lease.
    const expired = writers.filter(({ formerLeases }) => formerLeases?.some(isLeaseId));
    if (expired.length > 0 && hasReason(error, "leaseNotFound")) {
      const shortest = { ttlMs: 1, owner: "", isShared: false, key: new Uint8Array() };
      for (const one of expired)
        one.formerLeases = one.formerLeases?.map((id) => (id ? shortest : id));
    } else if (writers.length > 1 && isTooLarge(error)) this.#batchSize = links.length >> 1;
    else {
      const readers = links.length > 0 ? links.map(({ update }) => update) : due;
      for (const update of writers.length > 0 ? writers : readers) update.settle({ error });
    }
  }

  #unknown(cause: Error): OutcomeUnknownError {
    return new OutcomeUnknownError(namesOf(this.#keys), cause);
  }

  /** A round's requests last as long as any of its updates waits. */
  #timeLimit(updates: readonly Update[], signal: AbortSignal) {
    const { caller } = this.#dependencies;
    const deadlineMs = Math.max(...updates.map((update) => update.deadlineMs));
    const timeoutMs = Math.max(1, deadlineMs - caller.clock.now());
    return caller.shareTimeLimit({ signal, timeoutMs, ...this.#token });
  }
}

function changes({ before, after }: Link): boolean {
  return before !== after;
}

function isLeaseId(lease: Attachment): boolean {
  return typeof lease === "bigint" && lease !== 0n;
}

/** Reports whether the server may have refused the write because of one caller's value. */
function isTooLarge(error: unknown): boolean {
  const code = error instanceof StatusError && error.code;
  return code === Status.INVALID_ARGUMENT || code === Status.RESOURCE_EXHAUSTED;
}

/** Returns the pair that results if `value` replaces `stored` at `revision`. */
function written(
  key: Uint8Array,
  value: Uint8Array,
  stored: KeyValue | undefined,
  revision: number,
) {
  const { createRevision = revision, version = 0, lease = 0n } = stored ?? {};
  const modRevision = revision;
  return new KeyValue({ key, value, createRevision, modRevision, version: version + 1, lease });
}

/** Gives a caller its own outcome, with the revision and the leases of the round's write. */
function deliver(
  link: Link,
  revision: number,
  leases: readonly (bigint | undefined)[],
  isWritten = (_pair: KeyValue, _at: number) => false,
): void {
  if ("error" in link.outcome) return link.update.settle(link.outcome);
  const current = link.after.map((pair, at) => {
    if (!pair || !isWritten(pair, at)) return pair;
    const createRevision = pair.version === 1 ? revision : pair.createRevision;
    const lease = leases[at] ?? pair.lease;
    return new KeyValue({ ...pair, createRevision, modRevision: revision, lease });
  });
  link.update.settle({ changed: changes(link), current, revision });
}
