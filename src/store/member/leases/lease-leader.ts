// The leader's side of lease renewals and TimeToLive requests. It answers only after a quorum has
// confirmed its leadership. It logs renewals, and turns to the witnesses if the log is slow or refuses
// them. lease/lease-deadline.ts explains why both are safe.

import { emptyBytes } from "../../../base/bytes.ts";
import { delay } from "../../../io/time/delay.ts";
import { EtcdErrors, toStatusError } from "../../../wire/errors.ts";
import { type LeaseTimes, RenewResult } from "../../lease/lessor.ts";
import type { Store } from "../../mvcc/store.ts";
import { CommandField } from "../apply/command-field.ts";
import type { Replication } from "../loop/replication.ts";
import type { MemberMetrics } from "../metrics/member-metrics.ts";
import { RenewalLog, type RenewalLogDependencies } from "./renewal-log.ts";
import type { RenewalWitness } from "./renewal-witness.ts";

export interface LeaseLeaderDependencies extends RenewalLogDependencies {
  readonly metrics: MemberMetrics;
  readonly witness: RenewalWitness;
  readonly store: Pick<Store, "openTxn" | "whenTxnEnded" | "unapplied">;
  readonly replica: RenewalLogDependencies["replica"] &
    Pick<Replication, "readIndexAsync" | "canReadNow"> & {
      readonly fullDisk: string | undefined;
    };
  /** The longest wait for a new leader to establish its term, or to settle the earlier ones. */
  readonly confirmMs: number;
}

/** The results of a renewal in a batch other than a TTL. The caller repeats a deferred renewal. */
export const BatchResult = { notFound: 0, deferred: -1 } as const;

/** The log counts as slow once a renewal has waited this long for it. */
const slowLogMs = 200;
const pollMs = 10;

export class LeaseLeader {
  readonly #dependencies: LeaseLeaderDependencies;
  readonly #log: RenewalLog;
  #isStopping = false;

  constructor(dependencies: LeaseLeaderDependencies) {
    this.#dependencies = dependencies;
    this.#log = new RenewalLog(dependencies);
  }

  /** Starts to settle the terms of earlier leaders. The lessor must have been promoted. */
  onTermEstablished(): void {
    const { lessor, witness, raw, clock } = this.#dependencies;
    const { term } = raw;
    if (lessor.unsettledTerms) {
      witness.inquire(lessor.unsettledTerms, (isRuledOut) => {
        if (raw.term === term) lessor.settle(isRuledOut, clock.now());
      });
    }
    witness.onTermEstablished(term);
  }

  /** Ends renewals from memory. Returns true if it has proposed the full pledge that closes the term. */
  stop(): boolean {
    const { lessor, witness, replica } = this.#dependencies;
    this.#isStopping = true;
    if (lessor.size === 0 || !lessor.mayOmitRenewals || witness.hasOwnRenewals) return false;
    replica.propose(CommandField.txn, undefined, emptyBytes, 0, 0);
    return true;
  }

  async times(id: bigint, withKeys: boolean): Promise<LeaseTimes | undefined> {
    const { lessor, store, clock, replica, confirmMs } = this.#dependencies;
    await replica.readIndexAsync();
    // Until the earlier terms are settled, a short lease reports its full TTL.
    await this.#waitWhile(
      () => lessor.unsettledTerms !== undefined && !replica.fullDisk,
      confirmMs,
    );
    if (store.unapplied) throw store.unapplied.error;
    // A paused transaction may have attached or detached only some of the lease's keys.
    while (withKeys && store.openTxn) await store.whenTxnEnded();
    if (!lessor.isPrimary) throw toStatusError(EtcdErrors.leaderChanged);
    const times = lessor.timeToLive(id, clock.now());
    if (!times || !withKeys) return times;
    return { ...times, keys: lessor.keysOf(id) };
  }

  /**
   * Resolves to a TTL in seconds or a `BatchResult` for each lease. Unless `waitsForLog` is set, it
   * defers the renewals that a slow log would hold up.
   */
  async renew(ids: readonly bigint[], waitsForLog: boolean): Promise<number[]> {
    const { lessor, clock, metrics, replica, store, raw, confirmMs } = this.#dependencies;
    if (store.unapplied) throw store.unapplied.error;
    const { term } = raw;
    // The read ends a round trip after the promotion, and an overdue lease's grace is short.
    const isNew = () => !lessor.isPrimary && raw.role === "leader" && !this.#isStopping;
    if (!lessor.isPrimary)
      await Promise.race([replica.readIndexAsync(), this.#waitWhile(isNew, confirmMs)]);
    this.#checkLeads(term);
    const nowMs = clock.now();
    const attempts = ids.map((id) => ({ id, result: lessor.renew(id, nowMs) }));
    const proof = await (waitsForLog
      ? this.#proveByLog(attempts)
      : this.#proveSoon(attempts, term));
    // If the term changed, the renewal may have been logged after the new leader decided to expire
    // the lease.
    this.#checkLeads(term);
    const revokes = this.#log.unappliedRevokes();
    const results = attempts.map((attempt) => {
      const { id } = attempt;
      const times = lessor.timeToLive(id, nowMs);
      if (!times) return proof === "applied" ? BatchResult.notFound : BatchResult.deferred;
      const isProven = proof === "witnessed" ? lessor.mayRenewFromMemory(id) : proof !== "none";
      if (!isProven || !isRenewed(attempt) || revokes.has(id)) return BatchResult.deferred;
      metrics.leasesRenewed.value += 1;
      return times.grantedTtl;
    });
    // As in etcd, an expired lease is reported as not found only after its keys have been deleted.
    if (waitsForLog && results.every((result) => result === BatchResult.deferred)) {
      const ending = attempts.find(({ result }) => result !== RenewResult.notFound);
      if (ending) await this.#waitWhile(() => lessor.has(ending.id), slowLogMs);
    }
    return results;
  }

  async #proveByLog(attempts: readonly Attempt[]): Promise<Proof> {
    const { replica } = this.#dependencies;
    const ids = new Set<bigint>();
    for (const { id, result } of attempts) if (result === RenewResult.needsCheckpoint) ids.add(id);
    if (ids.size === 0) {
      await replica.readIndexAsync();
      return "applied";
    }
    try {
      return (await this.#log.append([...ids])) ? "applied" : "committed";
    } catch (error) {
      // A full disk must not cost the clients of a single member their leases, even without a reserve.
      if (!replica.canReadNow() || replica.fullDisk === undefined || this.#isStopping) throw error;
      await this.#dependencies.witness.notify();
      return "applied";
    }
  }

  /** Gives the log a head start, and then takes the first proof from the log or the witnesses. */
  async #proveSoon(attempts: readonly Attempt[], term: number): Promise<Proof> {
    const { lessor, witness } = this.#dependencies;
    const tryLog = () => this.#proveByLog(attempts).catch((error: Error) => error);
    // A stalled log gets no further entries. The first renewal after the stall makes up for them.
    let logged = this.#log.delayMs < slowLogMs ? tryLog() : undefined;
    for (;;) {
      const outcome = logged && (await this.#unlessSlow(logged));
      if (typeof outcome === "string") return outcome;
      this.#checkLeads(term);
      const hasUse = attempts.some((one) => isRenewed(one) && lessor.mayRenewFromMemory(one.id));
      if (this.#isStopping || !hasUse) return "none";
      const notified = witness.notify();
      // Distant witnesses may need new connections, which take longer than an equally distant log.
      if (!logged && (await this.#unlessSlow(notified)) === undefined) logged = tryLog();
      const first = await (logged && !outcome ? Promise.race([notified, logged]) : notified);
      if (first === true) return "witnessed";
      if (outcome) throw outcome;
      logged ??= tryLog();
    }
  }

  #checkLeads(term: number): void {
    const { lessor, raw } = this.#dependencies;
    if (!lessor.isPrimary || raw.term !== term) throw toStatusError(EtcdErrors.leaderChanged);
  }

  async #waitWhile(isPending: () => boolean, maxMs: number): Promise<void> {
    const { clock } = this.#dependencies;
    const endMs = clock.now() + maxMs;
    while (isPending() && clock.now() < endMs) await delay(clock, pollMs);
  }

  /** Resolves to undefined after `slowLogMs`. `waitAtMost` would cost every batch an abort signal. */
  #unlessSlow<T>(work: Promise<T>): Promise<T | undefined> {
    return new Promise((resolve, reject) => {
      const timer = this.#dependencies.clock.setTimer(slowLogMs, () => resolve(undefined));
      work.then(resolve, reject).finally(() => timer.cancel());
    });
  }
}

/** A lease, and what `Lessor.renew` returned for it. */
interface Attempt {
  readonly id: bigint;
  readonly result: number;
}

/** The evidence for the renewals of a batch. Only `applied` also shows that a missing lease does not exist. */
type Proof = "applied" | "committed" | "witnessed" | "none";

function isRenewed({ result }: Attempt): boolean {
  return result > 0 || result === RenewResult.needsCheckpoint;
}
