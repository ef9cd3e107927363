// Combines consecutive updates of the same keys, which share one turn of `CallOrder`. Racing would cost
// a quadratic number of attempts, and separate writes would allow one update per two round trips.
//
// A round reads the keys, passes them through the functions and writes the last result with one
// compare-and-swap. Each caller receives the result of its own function, once the write has confirmed
// the state that the function saw. An update that the others could notice is left to the next round,
// with its outcome if it has one. For example, its function is slow, or it needs a revision.
//
// Slow functions that change nothing need not take turns. Once one has left its keys as they were, the
// updates that wait only for those keys start their functions early. The outcomes are still used in
// order, and only if the keys are the same by then.
//
// Invariant: a change is sent only while all the callers whose changes it includes are still waiting.
//
// After a conflict, the next round starts from the state that the failed write returned. It takes one
// round trip, whereas the winner's next round takes two, so contending processes alternate.

import { backoffDelayMs } from "../../base/async/backoff.ts";
import { LightAbortController } from "../../base/async/light-abort.ts";
import { Status } from "../../base/status.ts";
import { delay } from "../../io/time/delay.ts";
import type { Turn } from "../connection/turn.ts";
import { hasReason, isFinalFailure, OutcomeUnknownError, PortalError } from "../errors.ts";
import { hasInterim } from "./interim-pair.ts";
import {
  namesOf,
  type Pairs,
  readPairs,
  type SwapDependencies,
  type SwapResult,
  swap,
} from "./swap.ts";
import type { Expiry } from "./ttl-leases.ts";
import type { TxnDependencies } from "./txn.ts";
import type { Attachment, Place, UpdateCall } from "./update-call.ts";
import { type Link, UpdateChain } from "./update-chain.ts";

export interface UpdateBatchOptions {
  readonly keys: readonly Uint8Array[];
  readonly token: string | undefined;
  /** The probable contents of the keys, which save the first read. */
  readonly guess: Pairs | undefined;
}

export interface UpdateBatchDependencies extends TxnDependencies, SwapDependencies {
  readonly onEmpty: () => void;
}

/** The state of the keys, and the calls that were made before it was read. */
type Snapshot = Required<SwapResult> & { readonly covered: ReadonlySet<UpdateCall> };

/** The most updates in one write. */
const maxCombined = 1_024;
/** After this time, a round starts no further function. */
const maxChainMs = 100;
/** How long a function can delay the later calls on its keys. */
const maxHoldMs = 3_000;
const conflictsPerPause = 4;
const conflictBackoff = { initialMs: 2, maxMs: 500, jitter: 1 };
const shortestExpiry: Expiry = { ttlMs: 1, owner: "", isShared: false, key: new Uint8Array() };

export class UpdateBatch implements Place {
  readonly turn: Turn;
  readonly #options: UpdateBatchOptions;
  readonly #dependencies: UpdateBatchDependencies;
  readonly #calls = new Set<UpdateCall>();
  /** Cancels the requests of the round in progress. */
  #round = new LightAbortController();
  /** The waiting calls whose changes the round is writing. */
  #writing: { readonly calls: Set<UpdateCall>; copies: number } | undefined;
  #conflicts = 0;
  #maxLinks = maxCombined;
  #readMs = 0;

  constructor(options: UpdateBatchOptions, dependencies: UpdateBatchDependencies) {
    this.#options = options;
    this.#dependencies = dependencies;
    this.turn = dependencies.turn;
  }

  /** Adds a call that has a share of the turn. A batch that has become empty takes no more. */
  add(call: UpdateCall): void {
    call.place = this;
    if (this.#calls.add(call).size === 1) void this.#run();
  }

  remove(call: UpdateCall): void {
    this.#calls.delete(call);
    this.#dependencies.caller.order.finish(this.turn);
    if (this.#calls.size === 0) this.#dependencies.onEmpty();
  }

  giveUp(call: UpdateCall, error: Error): void {
    const writing = this.#writing;
    if (!writing?.calls.delete(call)) call.settle({ error });
    else if (writing.copies > 0 && writing.calls.size > 0)
      call.settle({ error: this.#unknown(error) });
    else call.failure = error;
    // Only the end of the cancelled request shows whether it was sent.
    if (call.failure || this.#calls.size === 0) this.#round.abort();
  }

  async #run(): Promise<void> {
    const { keys, guess } = this.#options;
    const { order } = this.#dependencies.caller;
    // A guess covers no call, so a transaction confirms it even if nothing changes.
    let known: Snapshot | undefined;
    if (!order.isReady(this.turn)) await this.#waitForTurn();
    else if (guess) known = { found: guess, revision: 0, covered: new Set() };
    while (this.#calls.size > 0) {
      if (this.#round.signal.aborted) this.#round = new LightAbortController();
      const due = this.#first(maxCombined);
      let chain: UpdateChain | undefined;
      try {
        const snapshot: Snapshot = known ?? (await this.#read(due));
        known = undefined;
        chain = new UpdateChain(keys, snapshot.found, snapshot.revision);
        await this.#extend(chain, snapshot);
        known = await this.#commit(chain);
      } catch (error) {
        this.#writing = undefined;
        this.#fail(chain?.links.map(({ call }) => call) ?? due, writersOf(chain?.links), error);
      }
    }
  }

  async #waitForTurn(): Promise<void> {
    const { turn } = this;
    const startEarly = async () => {
      const calls = this.#first(maxCombined).filter((call) => call.mayRunEarly);
      if (calls.length === 0) return;
      turn.startEarly = () => {};
      // If the read fails, the functions wait for their turn.
      const snapshot = await this.#read(calls).catch(() => undefined);
      if (!turn.startEarly) return;
      turn.startEarly = startEarly;
      if (snapshot) this.#runEarly(calls, snapshot.found);
    };
    turn.startEarly = startEarly;
    await this.#dependencies.caller.order.whenReady(turn);
    turn.startEarly = undefined;
  }

  #runEarly(calls: readonly UpdateCall[], stored: Pairs): void {
    for (const call of calls) if (call.place === this) call.runEarly(stored, this.turn);
  }

  /** Starts the later functions whose input neither the chain nor a plain write is about to change. */
  #startLaterFunctions({ stored, last, links }: UpdateChain): void {
    if (last.pairs === stored) {
      const linked = new Set(links.map(({ call }) => call));
      this.#runEarly(
        this.#first(maxCombined).filter((call) => !linked.has(call)),
        stored,
      );
    }
    const changed = this.turn.written.filter((_, at) => last.pairs[at] !== stored[at]);
    const turns = new Set([this.turn]);
    for (const { later } of turns)
      for (const turn of later) {
        if (!turn.startEarly || turn.written.some((lane) => changed.includes(lane))) continue;
        const writes = turn.earlier.filter((other) => !other.isRead && turn.waitsFor(other));
        if (writes.every((other) => turns.has(other))) turns.add(turn);
      }
    for (const turn of turns) turn.startEarly?.();
  }

  #first(count: number): UpdateCall[] {
    const calls: UpdateCall[] = [];
    for (const call of this.#calls) if (calls.push(call) === count) break;
    return calls;
  }

  async #read(calls: readonly UpdateCall[]): Promise<Snapshot> {
    const { caller } = this.#dependencies;
    const startMs = caller.clock.now();
    const limits = this.#timeLimit(calls)();
    const { found, revision } = await readPairs(this.#options.keys, limits, this.#dependencies);
    this.#readMs = caller.clock.now() - startMs;
    return { found, revision, covered: new Set(calls) };
  }

  /** Passes the keys through as many functions as can share a write. */
  async #extend(chain: UpdateChain, { revision, covered }: Snapshot): Promise<void> {
    const { caller } = this.#dependencies;
    const [{ clock }, { links }] = [caller, chain];
    const startMs = clock.now();
    for (const call of this.#first(this.#maxLinks)) {
      const { pairs } = chain.last;
      let attempt = this.#attemptOf(call, pairs);
      while (attempt && !attempt.outcome) {
        // A finished update waits for later functions only as long as another round would take.
        const spareMs = startMs + Math.min(maxChainMs, 2 * this.#readMs) - clock.now();
        const timeoutMs = links[0] ? spareMs : Math.min(maxHoldMs, call.timeoutMs / 3);
        await caller.waitFor("the function", { timeoutMs }, () => attempt?.ended).catch(() => {});
        if (!attempt.outcome && links.length > 0) return;
        if (!attempt.outcome && call.place === this) {
          this.#startLaterFunctions(chain);
          call.leave();
        }
        attempt = this.#attemptOf(call, pairs);
      }
      if (!attempt?.outcome) continue;
      if (attempt.needsStored || !chain.add(call, attempt.outcome)) return;
      call.attempt = undefined;
      if (attempt.hasWaited && !attempt.isEarly) this.#startLaterFunctions(chain);
      if (chain.last.pairs === chain.stored && covered.has(call))
        deliver(links.pop() as Link, { current: pairs, revision });
      if (!chain.isOpen || clock.now() > startMs + maxChainMs) return;
    }
  }

  /** Returns a run of the function that is unfinished or has received `pairs`, unless the call has left. */
  #attemptOf(call: UpdateCall, pairs: Pairs): UpdateCall["attempt"] {
    const { attempt } = call;
    if (call.place !== this) return undefined;
    call.formerLeases = pairs.map((pair, at) => pair?.lease ?? call.formerLeases[at]);
    if (attempt) {
      if (!attempt.outcome || attempt.input === pairs || call.hasRunOn(pairs)) return attempt;
      const isSpeculative = attempt.isEarly || attempt.needsStored || hasInterim(attempt.input);
      if (!isSpeculative && !this.#countConflict(call)) return undefined;
    }
    const started = call.run(pairs, this.turn);
    return call.place === this ? started : undefined;
  }

  /** Writes the chain's last state. After a conflict, it may return the state for the next round. */
  async #commit(chain: UpdateChain): Promise<Snapshot | undefined> {
    const { caller, ttlLeases } = this.#dependencies;
    const { stored, last, links } = chain;
    const calls = links.map(({ call }) => call).filter((call) => call.place);
    if (calls.length === 0 || writersOf(links).some((call) => !call.place)) return undefined;
    const remaining = this.#timeLimit(calls);
    const writing = { calls: new Set(writersOf(links)), copies: 0 };
    this.#writing = writing;
    const expiries: Expiry[] = [];
    for (const { leases } of links)
      for (const lease of leases) if (typeof lease === "object") expiries.push(lease);
    const write = async (grantOf: (expiry: Expiry) => bigint) => {
      const idOf = (lease: Attachment) => (typeof lease === "object" ? grantOf(lease) : lease);
      const steps = this.#options.keys.map((key, at) => {
        return { key, before: stored[at], after: last.pairs[at], lease: idOf(last.leases[at]) };
      });
      const { revision, found } = await swap(steps, remaining(), writing, this.#dependencies);
      return { revision, found, idOf };
    };
    // The write lacks the lease of a link whose value a later one has replaced.
    const { revision, found, idOf } = await ttlLeases.attach(
      expiries,
      remaining,
      write,
      links.length > 1,
    );
    this.#writing = undefined;
    if (!found) {
      this.#conflicts = 0;
      this.#maxLinks = Math.min(maxCombined, 2 * this.#maxLinks);
      for (const link of links) deliver(link, chain.resultOf(link, revision, idOf));
      // The next function may have started on the state that has now been written.
      const next = this.#first(1)[0]?.attempt;
      if (next?.input === last.pairs) next.input = chain.resultOf(last, revision, idOf).current;
      return undefined;
    }
    for (const call of calls) {
      if (call.failure) call.settle({ error: call.failure });
      else this.#countConflict(call);
    }
    const pauses = ++this.#conflicts / conflictsPerPause;
    if (!Number.isInteger(pauses) || this.#calls.size === 0)
      return { found, revision, covered: new Set(calls) };
    const pauseMs = backoffDelayMs(conflictBackoff, pauses - 1, caller.random);
    return void (await delay(caller.clock, pauseMs, this.#round.signal));
  }

  /** Returns false if that was the call's last attempt. */
  #countConflict(call: UpdateCall): boolean {
    if (++call.conflicts < call.request.maxAttempts) return true;
    const text = `Cannot update ${namesOf(this.#options.keys)}: another writer came first in all ${call.conflicts} attempts. Raise maxAttempts, or use a lock`;
    call.settle({ error: new PortalError(Status.ABORTED, text, { notExecuted: true }) });
    return false;
  }

  /** Passes a round's error to the calls that it concerns. The others try again. */
  #fail(calls: readonly UpdateCall[], writers: readonly UpdateCall[], error: unknown): void {
    const isUnknown = error instanceof OutcomeUnknownError;
    for (const call of writers)
      if (call.failure)
        call.settle({ error: isUnknown ? this.#unknown(call.failure) : call.failure });
    if (this.#round.signal.aborted && !isUnknown) return;
    // A key that expired during the update must not become permanent, so it gets the shortest lease.
    const expired = writers.filter(({ formerLeases }) => formerLeases.some(isLeaseId));
    if (expired.length > 0 && hasReason(error, "leaseNotFound")) {
      for (const call of expired)
        call.formerLeases = call.formerLeases.map((id) => (id ? shortestExpiry : id));
    } else if (writers.length > 1 && mayConcernOne(error)) this.#maxLinks = calls.length >> 1;
    else {
      // Without a cause, the comparison has failed, so no copy of the write can still be applied.
      const isDefeated = isUnknown && !error.cause;
      for (const call of writers.length > 0 ? writers : calls)
        if (!(isDefeated && call.request.mayApplyTwice)) call.settle({ error });
    }
  }

  #unknown(cause: Error): OutcomeUnknownError {
    return new OutcomeUnknownError(namesOf(this.#options.keys), cause);
  }

  /** A round's requests last as long as any of its calls waits. */
  #timeLimit(calls: readonly UpdateCall[]) {
    const { caller } = this.#dependencies;
    const deadlineMs = Math.max(...calls.map((call) => call.deadlineMs));
    const timeoutMs = Math.max(1, deadlineMs - caller.clock.now());
    const token = this.#options.token as string;
    return caller.shareTimeLimit({ signal: this.#round.signal, timeoutMs, token });
  }
}

function writersOf(links: readonly Link[] = []): UpdateCall[] {
  return links.filter(({ changed }) => changed).map(({ call }) => call);
}

function isLeaseId(lease: Attachment): boolean {
  return typeof lease === "bigint" && lease !== 0n;
}

/** Reports whether the server may have refused the write for one caller's value, TTL or key. */
function mayConcernOne(error: unknown): boolean {
  const isRefusal = isFinalFailure(error) && !(error as PortalError).notExecuted;
  return isRefusal && !hasReason(error, "noSpace");
}

function deliver(link: Link, { current, revision }: { current: Pairs; revision: number }): void {
  const { call, outcome, changed } = link;
  call.settle("error" in outcome ? outcome : { changed, current, revision });
}
