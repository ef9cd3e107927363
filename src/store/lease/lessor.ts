// The lessor tracks leases, their attached keys and their expiry. Every member applies the same
// lease commands in log order, but only the primary (the Raft leader) expires leases, with the
// schedule of lease-schedule.ts. lease-deadline.ts explains why a lease never expires early when the
// leader changes.
//
// The lessor does no I/O and sets no timers. Callers pass the time, in monotonic milliseconds. Rows
// are staged with the command that changes them, so they are as durable as the rest of its writes.

import { assert } from "../../base/assert.ts";
import { type Steps, sortInSteps } from "../../base/async/steps.ts";
import { latin1Bytes } from "../../base/bytes.ts";
import type { Backend } from "../storage/backend.ts";
import { byExpiry, decodeLease, encodeLease, encodeLeaseId, Lease, maxReserves } from "./lease.ts";
import { extendForNewTerm, hasReserve, renewalSlackMs } from "./lease-deadline.ts";
import { LeaseKeyRows } from "./lease-key-rows.ts";
import { LeaseKeySet } from "./lease-key-set.ts";
import { LeasePledge, type LimitedPledge, pledgeRows, type TermRange } from "./lease-pledge.ts";
import { LeaseSchedule } from "./lease-schedule.ts";
import { stampOf, withStamp } from "./lease-stamp.ts";
import { LeaseTimeline } from "./lease-timeline.ts";
import type {
  LeaseCheckpoint,
  LeaseRows,
  LeaseTables,
  LessorDependencies,
  LessorOptions,
} from "./lessor-options.ts";
import { TermSettlement } from "./term-settlement.ts";

/** Maximum TTL of a lease, in seconds. */
export const maxLeaseTtl = 9_000_000_000;

const maxCheckpointBatch = 1000;
/** The longest key that is kept in a Lease object. It bounds the heap that one lease takes. */
const maxOnlyKeyBytes = 128;
const leasesPerStep = 256;
const anchorRow = latin1Bytes("leaseAnchor");
/** The keys of the rows in the `meta` table that are needed to interpret stored deadlines. */
export const leaseClockRows = [anchorRow, ...pledgeRows] as const;

/** The results of `Lessor.renew` other than a TTL. */
export const RenewResult = {
  notFound: -1,
  /** The lease has expired but is not revoked yet. */
  expired: -2,
  /** This member is not the primary. */
  notPrimary: -3,
  /**
   * The lease was renewed in memory. Before replying, the caller must commit a checkpoint of 0, or
   * notify the witnesses if `mayRenewFromMemory` allows that.
   */
  needsCheckpoint: -4,
} as const;

export interface LeaseTimes {
  /**
   * The remaining time in seconds, rounded toward zero. It is negative if revocation is overdue.
   */
  readonly ttl: number;
  readonly grantedTtl: number;
  /**
   * The attached keys as latin1 strings in byte order. It is empty unless the caller requested
   * keys.
   */
  readonly keys: Iterable<string>;
}

/** A lease as it was just before its revocation. Its keys are latin1 strings. */
export interface RevokedLease {
  readonly id: bigint;
  readonly keys: Iterable<string>;
  readonly keyCount: number;
}

/** Follows the ends of leases, and must not change any state of the store. */
export interface LeaseObserver {
  /** Called when this member proposes to revoke an expired lease. */
  onExpiring(id: bigint): void;
  onRevoked(lease: RevokedLease, revision: number): void;
}

export class Lessor {
  observer: LeaseObserver | undefined;
  readonly #leases = new Map<bigint, Lease>();
  /** It is empty unless this member is the primary. */
  readonly #schedule: LeaseSchedule;
  readonly #rows: LeaseRows;
  readonly #keys = new LeaseKeySet();
  readonly #keyRows = new LeaseKeyRows();
  readonly #minTtl: number;
  readonly #graceMs: number;
  readonly #dependencies: LessorDependencies;
  #timeline: LeaseTimeline;
  #isPrimary = false;
  #pledge: LeasePledge;
  #settlement = new TermSettlement("settled");
  /** The term for which this member was promoted. */
  #term = 0;
  /** True if this member restarted all TTLs at the start of the last applied entry's term. */
  #hasRestartedTtls = false;
  readonly #isStandalone: () => boolean;
  /**
   * Returns the term of the last applied entry, which during `beginTerm` is the term that ends. The
   * state machine sets it.
   */
  appliedTerm = (): number => 0;

  /** Loads the leases from `backend`. None of them expires until `promote` is called. */
  constructor(options: LessorOptions, dependencies: LessorDependencies) {
    assert(options.minTtlSeconds >= 1, "minTtlSeconds must be at least 1");
    this.#rows = dependencies.rows;
    this.#dependencies = dependencies;
    this.#minTtl = options.minTtlSeconds;
    this.#schedule = new LeaseSchedule(options.checkpointIntervalMs ?? 0);
    this.#graceMs = options.graceMs ?? 0;
    this.#isStandalone = dependencies.isStandalone ?? (() => false);
    this.#pledge = new LeasePledge(this.#rows, dependencies.backend);
    this.#timeline = this.#restore(dependencies.backend);
  }

  get size(): number {
    return this.#leases.size;
  }

  get isPrimary(): boolean {
    return this.#isPrimary;
  }

  /** The earlier terms that this primary has to settle before short leases can expire, if any. */
  get unsettledTerms(): TermRange | undefined {
    return this.#settlement.state === "settled" ? undefined : this.#pledge.openTerms;
  }

  has(id: bigint): boolean {
    return this.#leases.has(id);
  }

  /** Returns the number of keys on a lease, or 0 if the lease does not exist. */
  keyCount(id: bigint): number {
    return this.#leases.get(id)?.keyCount ?? 0;
  }

  /**
   * Returns a snapshot of the keys on a lease, as latin1 strings. They are in byte order, because
   * every member must delete them in the same order. A lease that does not exist has none.
   */
  keysOf(id: bigint): Iterable<string> {
    const lease = this.#leases.get(id);
    if (lease === undefined || lease.keyCount === 0) return [];
    return lease.onlyKey === undefined ? this.#keys.snapshot(id, lease.keyCount) : [lease.onlyKey];
  }

  /** Returns the lowest and the highest key of a lease that has at least one. */
  boundsOf(id: bigint): [lowest: string, highest: string] {
    const onlyKey = this.#leases.get(id)?.onlyKey;
    return onlyKey === undefined ? this.#keys.bounds(id) : [onlyKey, onlyKey];
  }

  /** Records that `permissions` cover all keys of a lease, until another key is attached. */
  markAuthorized(id: bigint, permissions: object): void {
    const lease = this.#leases.get(id);
    if (lease) lease.authorizedFor = permissions;
  }

  isAuthorized(id: bigint, permissions: object): boolean {
    return this.#leases.get(id)?.authorizedFor === permissions;
  }

  /** Appends this member's clock stamp to a grant or renewal that is about to be proposed. */
  stamp(request: Uint8Array): Buffer {
    return withStamp(request, this.#dependencies.readClocks());
  }

  /**
   * Returns when this member proposed the request in source[start, end), or undefined unless it did
   * so before the process started.
   */
  proposedAtMs(source: Buffer, start: number, end: number): number | undefined {
    const stamp = stampOf(source, start, end);
    return stamp && this.#timeline.toProcessTime(stamp);
  }

  /**
   * Applies a LeaseGrant and returns the granted TTL in seconds. The proposer must have chosen a
   * non-zero `id`.
   */
  grant(
    id: bigint,
    ttl: number,
    nowMs: number,
  ): { readonly ttl: number } | { readonly error: "notFound" | "ttlTooLarge" | "exists" } {
    if (id === 0n) return { error: "notFound" };
    if (ttl > maxLeaseTtl) return { error: "ttlTooLarge" };
    if (this.#leases.has(id)) return { error: "exists" };
    const lease = new Lease(id, Math.max(ttl, this.#minTtl), 0);
    lease.reserves = 1;
    lease.isReserveKnown = true;
    this.#leases.set(id, lease);
    this.#setDeadline(lease, nowMs + lease.ttl * 1000, nowMs);
    if (this.#isPrimary) this.#schedule.add(lease, nowMs);
    return { ttl: lease.ttl };
  }

  /** Applies a LeaseRevoke. The caller deletes the lease's keys from the store. */
  revoke(id: bigint): void {
    const lease = this.#leases.get(id);
    if (lease === undefined) return;
    for (const key of this.keysOf(id)) this.detach(id, key);
    this.#leases.delete(id);
    lease.isRevoked = true;
    this.#schedule.onRevoked(lease);
    this.#rows.stage("lease", encodeLeaseId(id), undefined);
    this.#schedule.purge(this.size);
  }

  /**
   * Applies one item of a LeaseCheckpoint. A `remainingTtl` of 0 records a renewal. Unknown leases
   * are ignored.
   */
  checkpoint(id: bigint, remainingTtl: number, nowMs: number): void {
    const lease = this.#leases.get(id);
    if (lease === undefined) return;
    lease.remainingTtl = remainingTtl;
    const deadlineMs = nowMs + lease.effectiveTtl * 1000 + renewalSlackMs;
    if (remainingTtl > 0) this.#setDeadline(lease, Math.min(lease.deadlineMs, deadlineMs), nowMs);
    else {
      lease.isRenewed = true;
      lease.hasUsedGrace = false;
      lease.reserves = maxReserves;
      lease.isReserveKnown = true;
      this.#setDeadline(lease, deadlineMs, nowMs);
    }
    if (this.#isPrimary) this.#schedule.addCheckpoint(lease, nowMs);
  }

  /** Applies a full pledge. */
  pledge(): void {
    this.#pledge.applyFull(this.appliedTerm());
  }

  /** Applies a limited pledge. */
  *pledgeLimited(pledge: LimitedPledge, nowMs: number): Steps {
    // Without an earlier pledge, this member cannot tell whether the others ignore this as a copy.
    const isSpent = this.#pledge.openTerms !== undefined;
    if (!this.#pledge.applyLimited(pledge, this.appliedTerm()) || !pledge.spendsReserves) return;
    let visited = 0;
    for (const lease of this.#leases.values()) {
      if (hasReserve(lease)) {
        if (isSpent) lease.reserves--;
        else lease.isReserveKnown = false;
        this.#setDeadline(lease, Math.max(lease.deadlineMs, nowMs + lease.ttl * 1000), nowMs);
      }
      if (++visited % leasesPerStep === 0) yield;
    }
    this.#endSettlement(nowMs);
  }

  /** Returns the pledge that the primary should propose now, if any. */
  duePledge(nowMs: number): LimitedPledge | "full" | undefined {
    return this.#settlement.duePledge(this.#pledge, this.#term, this.#isStandalone, nowMs);
  }

  /** Records whether the witnesses have ruled out renewals from memory in `unsettledTerms`. */
  settle(isRuledOut: boolean, nowMs: number): void {
    if (this.#settlement.state !== "asking") return;
    if (isRuledOut) this.#endSettlement(nowMs);
    else this.#settlement.state = "spending";
  }

  /** True if this primary has settled all earlier terms, and is not bound by a full pledge. */
  get mayOmitRenewals(): boolean {
    const isSettled = this.#isPrimary && this.#settlement.state === "settled";
    return isSettled && !this.#pledge.isFull && !this.#isStandalone();
  }

  /** Returns true if every successor would honor a renewal that only the witnesses know of. */
  mayRenewFromMemory(id: bigint): boolean {
    const lease = this.#leases.get(id);
    if (!lease?.isReserveKnown || !hasReserve(lease)) return false;
    return this.mayOmitRenewals && !this.#schedule.isCheckpointed(lease);
  }

  /** Applies the first entry of a term, adjusting deadlines as lease-deadline.ts describes. */
  *beginTerm(nowMs: number): Steps {
    const isStandalone = this.#isStandalone();
    // A standalone member leads this term too. A crash before a new pledge would restart all TTLs.
    const wasPledged = this.#pledge.endTerm(this.appliedTerm(), isStandalone);
    this.#hasRestartedTtls = !wasPledged;
    if (this.size > 0) this.#stageAnchor(nowMs);
    let visited = 0;
    for (const lease of this.#leases.values()) {
      const deadlineMs = extendForNewTerm(lease, wasPledged, nowMs, this.#graceMs, isStandalone);
      if (deadlineMs !== undefined) this.#setDeadline(lease, deadlineMs, nowMs);
      if (++visited % leasesPerStep === 0) yield;
    }
  }

  /** Attaches a key (latin1) to a lease, which must exist. */
  attach(id: bigint, key: string): void {
    const lease = this.#leases.get(id);
    assert(lease !== undefined, "cannot attach a key to a lease that does not exist");
    if (!this.#addKey(lease, key)) return;
    const { name, value } = this.#keyRows.add(id, key);
    this.#rows.stage("leaseKeys", name, value);
  }

  /** Detaches a key from a lease, if the lease exists and has the key. */
  detach(id: bigint, key: string): void {
    const lease = this.#leases.get(id);
    if (lease === undefined) return;
    if (lease.onlyKey === key) lease.onlyKey = undefined;
    else if (!this.#keys.delete(id, key)) return;
    lease.keyCount--;
    this.#rows.stage("leaseKeys", this.#keyRows.remove(id, key), undefined);
  }

  /** Restarts a lease's countdown. Returns its TTL in seconds, or a `RenewResult`. */
  renew(id: bigint, nowMs: number): number {
    if (!this.#isPrimary) return RenewResult.notPrimary;
    const lease = this.#leases.get(id);
    if (lease === undefined) return RenewResult.notFound;
    if (lease.expiryMs <= nowMs) return RenewResult.expired;
    lease.expiryMs = nowMs + lease.ttl * 1000;
    return nowMs <= lease.coveredUntilMs ? lease.ttl : RenewResult.needsCheckpoint;
  }

  /**
   * Records that a renewal proposed at `renewedMs` has been applied. It covers further renewals for
   * `renewalSlackMs`.
   */
  renewalApplied(id: bigint, renewedMs: number): void {
    const lease = this.#leases.get(id);
    if (lease?.isRenewed) lease.coveredUntilMs = renewedMs + renewalSlackMs;
  }

  /** Returns the remaining and granted TTL of a lease, without its keys. */
  timeToLive(id: bigint, nowMs: number): LeaseTimes | undefined {
    const lease = this.#leases.get(id);
    if (lease === undefined) return undefined;
    const leftMs = lease.expiryMs - nowMs;
    const ttl = Number.isFinite(leftMs) ? Math.trunc(leftMs / 1000) + 0 : lease.ttl;
    return { ttl, grantedTtl: lease.ttl, keys: [] };
  }

  /** Returns the ids of all leases. */
  leases(): bigint[] {
    return [...this.#leases.keys()];
  }

  grants(): Pick<Lease, "id" | "ttl">[] {
    return [...this.#leases.values()];
  }

  /** Returns the ids of all leases by expiry. A lease renewed during the sort may be out of order. */
  *leasesInOrder(): Steps<bigint[]> {
    const leases = yield* sortInSteps([...this.#leases.values()], byExpiry);
    return leases.map((lease) => lease.id);
  }

  /**
   * Returns expired leases, which the caller must revoke through the log. At most `limit` leases
   * await revocation at a time. A lease that still exists after `revokeRetryMs` is returned again.
   */
  expired(nowMs: number, limit: number): bigint[] {
    return this.#schedule.expired(nowMs, limit);
  }

  /** Returns true while expired leases await revocation, or `expired` has some to examine by `atMs`. */
  hasExpired(atMs: number): boolean {
    return this.#schedule.hasExpired(atMs);
  }

  /** Lets an expired lease that cannot be revoked live until `untilMs`. */
  postponeExpiry(id: bigint, untilMs: number): void {
    const lease = this.#leases.get(id);
    if (lease?.isRevoking) this.#schedule.postpone(lease, untilMs);
  }

  /** Returns the leases whose remaining TTL is due to be logged. */
  dueCheckpoints(nowMs: number, limit = maxCheckpointBatch): LeaseCheckpoint[] {
    return this.#isPrimary ? this.#schedule.dueCheckpoints(nowMs, limit) : [];
  }

  /**
   * Makes this member the primary, which expires each lease at its deadline. The first entry of its
   * term must be applied.
   */
  promote(nowMs: number): void {
    this.demote();
    this.#isPrimary = true;
    this.#term = this.appliedTerm();
    const held: Lease[] = [];
    for (const lease of this.#leases.values()) {
      if (this.#pledge.openTerms && hasReserve(lease)) held.push(lease);
      else this.#schedule.add(lease, nowMs);
    }
    // Other members may have seen a pledge that this one has missed, and have restarted no TTL.
    const state = this.#hasRestartedTtls && this.size > 0 ? "spending" : "settled";
    this.#settlement = new TermSettlement(held.length > 0 ? "asking" : state, held);
  }

  /** Stops expiring leases because this member is no longer the leader. */
  demote(): void {
    if (!this.#isPrimary) return;
    this.#isPrimary = false;
    this.#settlement = new TermSettlement("settled");
    this.#schedule.clear();
    for (const lease of this.#leases.values()) {
      lease.expiryMs = Number.POSITIVE_INFINITY;
      lease.awaitsCheckpoint = false;
      lease.isRevoking = false;
    }
  }

  /**
   * Demotes this member and replaces all leases with those of another database, such as a received
   * snapshot.
   */
  adopt(backend: Backend): void {
    this.demote();
    this.#leases.clear();
    this.#keys.clear();
    this.#keyRows.clear();
    this.#pledge = new LeasePledge(this.#rows, backend);
    this.#timeline = this.#restore(backend);
  }

  #endSettlement(nowMs: number): void {
    this.#settlement.state = "settled";
    for (const lease of this.#settlement.held.splice(0)) this.#schedule.add(lease, nowMs);
  }

  #setDeadline(lease: Lease, deadlineMs: number, nowMs: number): void {
    lease.deadlineMs = deadlineMs;
    this.#rows.stage("lease", encodeLeaseId(lease.id), encodeLease(lease, this.#timeline));
    this.#stageAnchor(nowMs);
  }

  #stageAnchor(nowMs: number): void {
    const anchor = this.#timeline.dueAnchor(nowMs);
    if (anchor) this.#rows.stage("meta", anchorRow, anchor);
  }

  /** Returns false if the lease already has the key. */
  #addKey(lease: Lease, key: string): boolean {
    const { id, onlyKey } = lease;
    if (onlyKey === key) return false;
    if (lease.keyCount === 0 && key.length <= maxOnlyKeyBytes) lease.onlyKey = key;
    else {
      if (!this.#keys.add(id, key)) return false;
      if (onlyKey !== undefined) this.#keys.add(id, onlyKey);
      lease.onlyKey = undefined;
    }
    lease.keyCount++;
    lease.authorizedFor = undefined;
    return true;
  }

  #restore(backend: LeaseTables): LeaseTimeline {
    const timeline = new LeaseTimeline(
      backend.get("meta", anchorRow),
      this.#dependencies.readClocks,
    );
    backend.scan("lease", {}, (_key, value) => {
      const lease = decodeLease(value, this.#minTtl, timeline);
      this.#leases.set(lease.id, lease);
      return undefined;
    });
    backend.scanKeys("leaseKeys", {}, (row) => {
      const { id, key } = this.#keyRows.read(row, (name) => backend.get("leaseKeys", name));
      const lease = this.#leases.get(id);
      assert(lease !== undefined, "the database has a key attached to a lease that does not exist");
      this.#addKey(lease, key);
      return undefined;
    });
    return timeline;
  }
}
