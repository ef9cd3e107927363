// One simulated process's connection to a MemoryStore. Requests can be delayed or lost, and
// responses can be lost after the request has taken effect. Leases are renewed on the process's own
// clock, so they expire if the process is paused.

import { Status } from "../../../../base/status.ts";
import { isDeadlineExceeded, LeaseLostError, PortalError } from "../../../../client/index.ts";
import type { Clock, Timer } from "../../../../io/time/clock.ts";
import { delay } from "../../../../io/time/delay.ts";
import { EtcdErrors } from "../../../../wire/errors.ts";
import {
  type Change,
  type Commit,
  type Condition,
  checkCommit,
  type KeyChange,
  type Leadership,
  type Snapshot,
  type Store,
  type StoreLease,
} from "../store.ts";

/** The synchronous server side, which MemoryStore implements. */
export interface ModelCluster {
  readonly clock: Clock;
  readonly users: ReadonlySet<string> | undefined;
  readonly revision: number;
  onChange(listener: () => void): () => void;
  read(prefixes: readonly string[]): Snapshot;
  commit(conditions: readonly Condition[], changes: readonly Change[]): Commit;
  eventsAfter(revision: number, prefix: string): KeyChange[];
  grant(ttlMs: number): { readonly id: bigint };
  renew(id: bigint): number | undefined;
  revoke(id: bigint): void;
}

export interface MemoryClientOptions {
  /**
   * The process's clock. All responses are delivered by its timers. The default is the store's
   * clock.
   */
  readonly clock?: Clock;
  /** Returns the one-way delay of each message. The default is 0. */
  readonly delayMs?: () => number;
  /**
   * Called for each request. If it returns true, the request is executed but its response is lost.
   */
  readonly losesReply?: () => boolean;
  /** Time after which a request without a response fails. Default 5,000. */
  readonly timeoutMs?: number;
  readonly electionTtlMs?: number;
  /** The user to connect as. The default is anonymous. */
  readonly user?: string;
}

export class MemoryClient implements Store {
  readonly clock: Clock;
  readonly #store: ModelCluster;
  readonly #options: MemoryClientOptions;
  readonly #onHealed = new Set<() => void>();
  #isCut = false;

  constructor(store: ModelCluster, options: MemoryClientOptions = {}) {
    this.#store = store;
    this.#options = options;
    this.clock = options.clock ?? store.clock;
  }

  get isCut(): boolean {
    return this.#isCut;
  }

  /** Drops all messages in both directions until `heal` is called. */
  cut(): void {
    this.#isCut = true;
  }

  heal(): void {
    this.#isCut = false;
    for (const wake of [...this.#onHealed]) wake();
  }

  read(prefixes: readonly string[]): Promise<Snapshot> {
    return this.#call(() => this.#store.read(prefixes));
  }

  readKeys(keys: readonly string[]): Promise<Snapshot> {
    return this.#call(() => {
      const { revision, entries } = this.#store.read(keys);
      return { revision, entries: entries.filter(({ key }) => keys.includes(key)) };
    });
  }

  async commit(conditions: readonly Condition[], changes: readonly Change[]): Promise<Commit> {
    checkCommit(conditions, changes);
    return this.#call(() => this.#store.commit(conditions, changes));
  }

  /** This call succeeds even if the store rejects the client's user. */
  allowsAnonymous(): Promise<boolean> {
    return this.#call(() => this.#store.users === undefined, true);
  }

  async *watch(
    prefix: string,
    revision: number,
    signal: AbortSignal,
  ): AsyncGenerator<readonly KeyChange[], void> {
    let position = revision;
    this.#checkUser();
    while (!signal.aborted) {
      const next = this.#store.revision;
      if (this.#isCut || next === position) {
        await this.#untilSomethingChanges(signal);
        continue;
      }
      // Replay the history from `position`, like a watch that has reconnected. This fails if the
      // history was compacted.
      const events = settled(() => this.#store.eventsAfter(position, prefix));
      await delay(this.clock, this.#delayMs());
      if (this.#isCut || signal.aborted) continue;
      if ("error" in events) throw events.error;
      position = next;
      if (events.value.length > 0) yield events.value;
    }
  }

  async grantLease(ttlMs: number): Promise<StoreLease> {
    const sentAtMs = this.clock.now();
    const { id } = await this.#call(() => this.#store.grant(ttlMs));
    return this.#hold(id, ttlMs, sentAtMs);
  }

  async resumeLease(id: bigint): Promise<StoreLease | undefined> {
    const sentAtMs = this.clock.now();
    const ttlMs = await this.#call(() => this.#store.renew(id));
    return ttlMs === undefined ? undefined : this.#hold(id, ttlMs, sentAtMs);
  }

  async campaign(name: string, value: string, signal: AbortSignal): Promise<Leadership> {
    const lease = await this.grantLease(this.#options.electionTtlMs ?? 10_000);
    const key = `${name}/${lease.id.toString(16)}`;
    // AbortSignal.any would leak here. Node retains such a signal while it has listeners, and a
    // killed simulated process never removes them.
    const over = new AbortController();
    const signals = [signal, lease.lost];
    const end = () => over.abort(signals.find(({ aborted }) => aborted)?.reason);
    for (const one of signals) one.addEventListener("abort", end);
    if (signal.aborted) end();
    try {
      const createRevision = await this.#enter(key, value, lease);
      await this.#untilFirst(`${name}/`, createRevision, over.signal);
      return {
        isOurs: { key, createRevision },
        lost: lease.lost,
        resign: () => lease.revoke(),
      };
    } catch (error) {
      // If the store is unreachable, the lease simply expires.
      lease.revoke().catch(() => {});
      throw signal.aborted ? cancelled(signal) : error;
    } finally {
      for (const one of signals) one.removeEventListener("abort", end);
    }
  }

  /**
   * Creates the candidate's key and returns its create revision. It is safe to retry after a lost
   * response.
   */
  async #enter(key: string, value: string, lease: StoreLease): Promise<number> {
    for (;;) {
      try {
        await this.commit([{ missing: key }], [{ put: key, value, lease: lease.id }]);
        const { entries } = await this.read([key]);
        if (entries[0]) return entries[0].createRevision;
        throw leaseNotFound();
      } catch (error) {
        if (lease.lost.aborted) throw lease.lost.reason;
        if (!isDeadlineExceeded(error)) throw error;
      }
    }
  }

  async #untilFirst(prefix: string, ours: number, signal: AbortSignal): Promise<void> {
    for (;;) {
      if (signal.aborted) throw cancelled(signal);
      try {
        const { entries, revision } = await this.read([prefix]);
        const candidates = entries.map(({ createRevision }) => createRevision);
        if (!candidates.includes(ours)) throw leaseNotFound();
        if (Math.min(...candidates) === ours) return;
        for await (const _ of this.watch(prefix, revision, signal)) break;
      } catch (error) {
        const isTransient =
          isDeadlineExceeded(error) || (error as PortalError).reason === "compacted";
        if (!isTransient) throw error;
      }
    }
  }

  #hold(id: bigint, ttlMs: number, sentAtMs: number): StoreLease {
    const renew = () => this.#call(() => this.#store.renew(id));
    const revoke = () => this.#call(() => this.#store.revoke(id));
    return new MemoryLease({ id, ttlMs, sentAtMs }, { clock: this.clock, renew, revoke });
  }

  /**
   * Throws if the store rejects this client's user. As in etcd, established watches are not
   * affected.
   */
  #checkUser(): void {
    const { users } = this.#store;
    const { user } = this.#options;
    if (users === undefined || (user !== undefined && users.has(user))) return;
    const { code, message } = user === undefined ? EtcdErrors.userEmpty : EtcdErrors.authFailed;
    throw new PortalError(code, message);
  }

  #delayMs(): number {
    return this.#options.delayMs?.() ?? 0;
  }

  #call<Reply>(execute: () => Reply, isForAll = false): Promise<Reply> {
    return new Promise((resolve, reject) => {
      const timer = this.clock.setTimer(this.#options.timeoutMs ?? 5_000, () => {
        reject(new PortalError(Status.DEADLINE_EXCEEDED, "The store did not respond in time"));
      });
      if (this.#isCut) return;
      this.#store.clock.setTimer(this.#delayMs(), () => {
        if (this.#isCut) return;
        const reply = settled(() => {
          if (!isForAll) this.#checkUser();
          return execute();
        });
        if (this.#options.losesReply?.()) return;
        this.clock.setTimer(this.#delayMs(), () => {
          if (this.#isCut) return;
          timer.cancel();
          if ("error" in reply) reject(reply.error);
          else resolve(reply.value);
        });
      });
    });
  }

  #untilSomethingChanges(signal: AbortSignal): Promise<void> {
    return new Promise((resolve) => {
      const done = () => {
        stopListening();
        this.#onHealed.delete(done);
        signal.removeEventListener("abort", done);
        resolve();
      };
      const stopListening = this.#store.onChange(done);
      this.#onHealed.add(done);
      signal.addEventListener("abort", done, { once: true });
    });
  }
}

interface LeaseWorld {
  readonly clock: Clock;
  readonly renew: () => Promise<number | undefined>;
  readonly revoke: () => Promise<void>;
}

class MemoryLease implements StoreLease {
  readonly id: bigint;
  readonly ttlMs: number;
  readonly #world: LeaseWorld;
  readonly #abort = new AbortController();
  #safeUntilMs: number;
  #renewTimer: Timer | undefined;
  #endTimer: Timer | undefined;
  #isHeld = true;

  constructor(
    grant: { readonly id: bigint; readonly ttlMs: number; readonly sentAtMs: number },
    world: LeaseWorld,
  ) {
    this.id = grant.id;
    this.ttlMs = grant.ttlMs;
    this.#world = world;
    this.#safeUntilMs = 0;
    this.#renewedAt(grant.sentAtMs);
  }

  get safeUntilMs(): number {
    return this.#safeUntilMs;
  }

  get lost(): AbortSignal {
    return this.#abort.signal;
  }

  async renew(): Promise<void> {
    if ((await this.#world.renew()) === undefined) throw leaseNotFound();
  }

  release(): void {
    this.#isHeld = false;
    this.#renewTimer?.cancel();
    this.#endTimer?.cancel();
  }

  revoke(): Promise<void> {
    this.release();
    return this.#world.revoke();
  }

  #renewedAt(sentAtMs: number): void {
    const { clock } = this.#world;
    this.#safeUntilMs = Math.max(this.#safeUntilMs, sentAtMs + this.ttlMs);
    this.#endTimer?.cancel();
    const leftMs = Math.max(0, this.#safeUntilMs - clock.now());
    const end = () => this.#lose("it could not be renewed in time");
    this.#endTimer = clock.setTimer(leftMs, end, { unref: true });
    this.#renewIn(Math.max(0, sentAtMs + this.ttlMs / 3 - clock.now()));
  }

  #renewIn(delayMs: number): void {
    this.#renewTimer?.cancel();
    const renew = () => void this.#renew();
    this.#renewTimer = this.#world.clock.setTimer(delayMs, renew, { unref: true });
  }

  async #renew(): Promise<void> {
    const sentAtMs = this.#world.clock.now();
    try {
      const ttlMs = await this.#world.renew();
      if (!this.#isHeld) return;
      if (ttlMs === undefined) this.#lose("it expired or was revoked");
      else this.#renewedAt(sentAtMs);
    } catch {
      if (this.#isHeld) this.#renewIn(100);
    }
  }

  #lose(why: string): void {
    if (!this.#isHeld) return;
    this.release();
    this.#abort.abort(new LeaseLostError(this.id, why));
  }
}

export function leaseNotFound(): PortalError {
  return new PortalError(Status.NOT_FOUND, EtcdErrors.leaseNotFound.message);
}

type Settled<Value> = { readonly value: Value } | { readonly error: unknown };

function settled<Value>(run: () => Value): Settled<Value> {
  try {
    return { value: run() };
  } catch (error) {
    return { error };
  }
}

function cancelled(signal: AbortSignal): PortalError {
  return new PortalError(Status.CANCELLED, "Cancelled by the abort signal", {
    cause: signal.reason,
  });
}
