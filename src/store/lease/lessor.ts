// The lessor: which leases there are, which keys hang on them, and when they end. Pure: commands come from
// the log in the same order on every member, time is an argument (milliseconds, monotonic).
// Only a primary (the leader) lets leases expire. Every member counts from when it applied a grant or a renewal, which
// is after the client asked, so whoever leads next knows an end that is late enough.
// Rows are staged with the command that changes them, so that they are as durable as its data.

import { assert } from "../../base/assert.ts";
import { type Steps, sortInSteps } from "../../base/async/steps.ts";
import { emptyBytes, latin1Bytes } from "../../base/bytes.ts";
import type { Backend } from "../storage/backend.ts";
import { decodeLease, encodeLease, encodeLeaseId, Lease } from "./lease.ts";
import { LeaseHeap } from "./lease-heap.ts";
import { LeaseKeyRows } from "./lease-key-rows.ts";
import { LeaseKeySet } from "./lease-key-set.ts";
import { stampOf, withStamp } from "./lease-stamp.ts";
import { type ClockReading, LeaseTimeline } from "./lease-timeline.ts";

/** Seconds; a longer one is refused. */
export const maxLeaseTtl = 9_000_000_000;

/** A renewal in the log counts for this much longer, and those that follow within it need no entry. */
export const renewalSlackMs = 250;

const maxCheckpointBatch = 1000;
/** The longest key that is kept in a Lease object. It bounds the heap that one lease takes. */
const maxOnlyKeyBytes = 128;
const leasesPerStep = 256;
/** Of a heap's entries, in one call: most belong to leases that were renewed since. */
const maxLooks = 8192;
const anchorRow = latin1Bytes("leaseAnchor");
const pledgeRow = latin1Bytes("leasePledge");
/** Of the table `meta`: what the ends of leases are reckoned by. */
export const leaseClockRows = [anchorRow, pledgeRow] as const;

export interface LessorOptions {
  /** A shorter TTL is raised to this many seconds. etcd: one and a half election timeouts, rounded up. */
  readonly minTtlSeconds: number;
  /** How often the time that is left is put in the log, for leases that have longer to live. 0: never. */
  readonly checkpointIntervalMs?: number;
  /** An expired lease that is still there after this time is reported again. */
  readonly revokeRetryMs?: number;
  /** What clients need to find a new leader. */
  readonly graceMs?: number;
}

export interface LessorDependencies {
  readonly rows: LeaseRows;
  readonly backend: Backend;
  readonly readClocks: () => ClockReading;
}

/** Where rows go: they take effect with the command that is being applied. */
export interface LeaseRows {
  stage(
    table: "lease" | "leaseKeys" | "meta",
    key: Uint8Array,
    value: Uint8Array | undefined,
  ): void;
}

/** Answers of `renew` that are not a TTL. */
export const RenewResult = {
  notFound: -1,
  /** Past its time, its revoke is on the way: wait for it with `whenRevoked`. */
  expired: -2,
  /** Only the primary renews. */
  notPrimary: -3,
  /** Renewed here. Before anybody is told, a checkpoint of 0 must go through the log: see `renewed`. */
  needsCheckpoint: -4,
} as const;

export interface LeaseCheckpoint {
  readonly id: bigint;
  /** Seconds. */
  readonly remainingTtl: number;
}

export interface LeaseTimes {
  /** Whole seconds that are left, towards zero; negative when its revoke is late. */
  readonly ttl: number;
  readonly grantedTtl: number;
  /** Latin1 strings in byte order; empty unless asked for. */
  readonly keys: Iterable<string>;
}

export class Lessor {
  readonly #leases = new Map<bigint, Lease>();
  readonly #expiries = new LeaseHeap();
  readonly #checkpoints = new LeaseHeap();
  readonly #rows: LeaseRows;
  readonly #keys = new LeaseKeySet();
  readonly #keyRows = new LeaseKeyRows();
  readonly #minTtl: number;
  readonly #checkpointIntervalMs: number;
  readonly #revokeRetryMs: number;
  readonly #graceMs: number;
  readonly #readClocks: () => ClockReading;
  /** Reported as expired, and when they are reported again; in that order. */
  readonly #reports: { readonly leases: readonly Lease[]; readonly retryMs: number }[] = [];
  /** How many of those are not revoked yet. */
  #ending = 0;
  #timeline: LeaseTimeline;
  #isPrimary = false;
  /** Whether the leader of the last applied entry's term puts renewals in the log. An etcd does not. */
  #isPledged = false;
  #pledgeDueMs = 0;

  /** The leases that `backend` holds; none of them expires before `promote`. */
  constructor(options: LessorOptions, { rows, backend, readClocks }: LessorDependencies) {
    assert(options.minTtlSeconds >= 1, "leases must live for a second at least");
    this.#rows = rows;
    this.#readClocks = readClocks;
    this.#minTtl = options.minTtlSeconds;
    this.#checkpointIntervalMs = options.checkpointIntervalMs ?? 0;
    this.#revokeRetryMs = options.revokeRetryMs ?? 3000;
    this.#graceMs = options.graceMs ?? 0;
    this.#timeline = this.#restore(backend);
  }

  get size(): number {
    return this.#leases.size;
  }

  get isPrimary(): boolean {
    return this.#isPrimary;
  }

  has(id: bigint): boolean {
    return this.#leases.has(id);
  }

  /** The number of keys on a lease; 0 if the lease does not exist. */
  keyCount(id: bigint): number {
    return this.#leases.get(id)?.keyCount ?? 0;
  }

  /**
   * A snapshot of the keys on a lease, as latin1 strings. They are in byte order, because every member must delete them in
   * the same order. A lease that does not exist has none.
   */
  keysOf(id: bigint): Iterable<string> {
    const lease = this.#leases.get(id);
    if (lease === undefined || lease.keyCount === 0) return [];
    return lease.onlyKey === undefined ? this.#keys.snapshot(id, lease.keyCount) : [lease.onlyKey];
  }

  /** The lowest and the highest key of a lease that has at least one. */
  boundsOf(id: bigint): [lowest: string, highest: string] {
    const onlyKey = this.#leases.get(id)?.onlyKey;
    return onlyKey === undefined ? this.#keys.bounds(id) : [onlyKey, onlyKey];
  }

  /** Remembers that `permissions` cover all keys on a lease, until it gets another key. */
  vouch(id: bigint, permissions: object): void {
    const lease = this.#leases.get(id);
    if (lease) lease.vouchedFor = permissions;
  }

  isVouched(id: bigint, permissions: object): boolean {
    return this.#leases.get(id)?.vouchedFor === permissions;
  }

  /** A grant or a renewal as it is to be proposed. */
  stamp(request: Uint8Array): Buffer {
    return withStamp(request, this.#readClocks());
  }

  /** When this member proposed the request source[start, end), if that was before its start. */
  proposedAtMs(source: Buffer, start: number, end: number): number | undefined {
    const stamp = stampOf(source, start, end);
    return stamp && this.#timeline.whenWas(stamp);
  }

  /** Applies LeaseGrant. `id` is not 0: who proposes gives one. Returns the TTL granted, in seconds. */
  grant(
    id: bigint,
    ttl: number,
    nowMs: number,
  ): { readonly ttl: number } | { readonly error: "notFound" | "ttlTooLarge" | "exists" } {
    if (id === 0n) return { error: "notFound" };
    if (ttl > maxLeaseTtl) return { error: "ttlTooLarge" };
    if (this.#leases.has(id)) return { error: "exists" };
    const lease = new Lease(id, Math.max(ttl, this.#minTtl), 0);
    this.#leases.set(id, lease);
    this.#setEnd(lease, nowMs + lease.ttl * 1000, nowMs);
    if (this.#isPrimary) this.#start(lease, nowMs);
    return { ttl: lease.ttl };
  }

  /** Applies LeaseRevoke: the lease is gone. Its keys are the caller's to delete. */
  revoke(id: bigint): void {
    const lease = this.#leases.get(id);
    if (lease === undefined) return;
    for (const key of this.keysOf(id)) this.detach(id, key);
    this.#leases.delete(id);
    lease.isRevoked = true;
    if (lease.isEnding && --this.#ending === 0) this.#reports.length = 0;
    this.#rows.stage("lease", encodeLeaseId(id), undefined);
    release(lease, true);
    // Else leases that are revoked long before their time would stay in memory until then.
    for (const heap of [this.#expiries, this.#checkpoints]) {
      if (heap.size > 2 * this.size + maxLooks) heap.retain((one) => !one.isRevoked);
    }
  }

  /** Applies one entry of LeaseCheckpoint: the seconds that are left, or 0 for a renewal. Unknown leases are passed over. */
  checkpoint(id: bigint, remainingTtl: number, nowMs: number): void {
    const lease = this.#leases.get(id);
    if (lease === undefined) return;
    lease.remainingTtl = remainingTtl;
    const endMs = nowMs + lease.effectiveTtl * 1000 + renewalSlackMs;
    if (remainingTtl > 0) this.#setEnd(lease, Math.min(lease.endMs, endMs), nowMs);
    else {
      lease.isRenewed = true;
      lease.isSpared = false;
      this.#setEnd(lease, endMs, nowMs);
    }
    if (this.#isPrimary) this.#scheduleCheckpoint(lease, nowMs);
  }

  /** Applies a leader's pledge: every renewal of its term is in the log. */
  pledge(): void {
    this.#isPledged = true;
    this.#rows.stage("meta", pledgeRow, emptyBytes);
  }

  /** Whether the primary is to propose its pledge now. Says so again when none is applied. */
  isPledgeDue(nowMs: number): boolean {
    if (this.#isPledged || nowMs < this.#pledgeDueMs) return false;
    this.#pledgeDueMs = nowMs + this.#revokeRetryMs;
    return true;
  }

  /**
   * Applies the first entry of a term. After a leader without a pledge every lease starts anew, as in etcd. Else ends
   * stay, but nobody could renew while there was no leader: a lease that is over, or nearly, is spared once. A holder
   * that has tried in vain for long tries less often, so it gets longer.
   */
  *beginTerm(nowMs: number): Steps {
    const wasPledged = this.#isPledged;
    this.#isPledged = false;
    if (wasPledged) this.#rows.stage("meta", pledgeRow, undefined);
    if (this.size > 0) this.#anchor(nowMs);
    const soonMs = nowMs + this.#graceMs;
    let looked = 0;
    for (const lease of this.#leases.values()) {
      if (!wasPledged || !Number.isFinite(lease.endMs)) {
        this.#setEnd(lease, soonMs + lease.effectiveTtl * 1000, nowMs);
      } else if (lease.endMs < soonMs && !lease.isSpared) {
        const overdueMs = lease.isRenewed ? Math.max(0, nowMs - lease.endMs) : 0;
        lease.isSpared = true;
        this.#setEnd(lease, soonMs + Math.min(2 * overdueMs, lease.ttl * 1000), nowMs);
      }
      if (++looked % leasesPerStep === 0) yield;
    }
  }

  /** Hangs a key (latin1) on a lease, which must exist. */
  attach(id: bigint, key: string): void {
    const lease = this.#leases.get(id);
    assert(lease !== undefined, "a key is attached to a lease that does not exist");
    if (!this.#addKey(lease, key)) return;
    const { name, value } = this.#keyRows.add(id, key);
    this.#rows.stage("leaseKeys", name, value);
  }

  /** Takes a key off a lease; nothing happens when the lease is gone or the key is not on it. */
  detach(id: bigint, key: string): void {
    const lease = this.#leases.get(id);
    if (lease === undefined) return;
    if (lease.onlyKey === key) lease.onlyKey = undefined;
    else if (!this.#keys.delete(id, key)) return;
    lease.keyCount--;
    this.#rows.stage("leaseKeys", this.#keyRows.remove(id, key), undefined);
  }

  /** Starts a lease's time anew. Returns its TTL in seconds, or one of `RenewResult`. */
  renew(id: bigint, nowMs: number): number {
    if (!this.#isPrimary) return RenewResult.notPrimary;
    const lease = this.#leases.get(id);
    if (lease === undefined) return RenewResult.notFound;
    if (lease.expiryMs <= nowMs) return RenewResult.expired;
    lease.expiryMs = nowMs + lease.ttl * 1000;
    return nowMs <= lease.coveredUntilMs ? lease.ttl : RenewResult.needsCheckpoint;
  }

  /** The checkpoint for a renewal at `renewedMs` is applied. */
  renewed(id: bigint, renewedMs: number): void {
    const lease = this.#leases.get(id);
    if (lease?.isRenewed) lease.coveredUntilMs = renewedMs + renewalSlackMs;
  }

  /**
   * Calls back when an expired lease has been revoked (true), or when this member stops being primary, so that
   * it may live on (false). Calls at once when there is no such lease.
   */
  whenRevoked(id: bigint, callback: (isGone: boolean) => void): void {
    const lease = this.#leases.get(id);
    if (lease === undefined || !this.#isPrimary) {
      callback(lease === undefined);
      return;
    }
    lease.waiters ??= [];
    lease.waiters.push(callback);
  }

  /** Without the keys. */
  timeToLive(id: bigint, nowMs: number): LeaseTimes | undefined {
    const lease = this.#leases.get(id);
    if (lease === undefined) return undefined;
    const leftMs = lease.expiryMs - nowMs;
    const ttl = Number.isFinite(leftMs) ? Math.trunc(leftMs / 1000) + 0 : lease.ttl;
    return { ttl, grantedTtl: lease.ttl, keys: [] };
  }

  /** All ids. */
  leases(): bigint[] {
    return [...this.#leases.keys()];
  }

  /** The ids of now; the one that expires first comes first, as far as none is renewed meanwhile. */
  *leasesInOrder(): Steps<bigint[]> {
    const leases = yield* sortInSteps([...this.#leases.values()], byExpiry);
    return leases.map((lease) => lease.id);
  }

  /**
   * Leases past their time, so many that at most `limit` are reported and not yet gone. Each must be revoked
   * through the log; one that is still there later is reported again.
   */
  expired(nowMs: number, limit: number): bigint[] {
    const due: Lease[] = [];
    while (this.#reports[0] && this.#reports[0].retryMs <= nowMs) {
      for (const lease of this.#reports.shift()?.leases ?? [])
        if (!lease.isRevoked) due.push(lease);
    }
    for (let looks = 0; looks < maxLooks && this.#ending < limit; looks++) {
      if (this.#expiries.firstTimeMs > nowMs) break;
      const lease = this.#expiries.pop() as Lease;
      if (lease.isRevoked) continue;
      if (lease.expiryMs <= nowMs) {
        lease.isEnding = true;
        this.#ending++;
        due.push(lease);
      } else this.#expiries.push(lease, lease.expiryMs);
    }
    if (due.length > 0) this.#reports.push({ leases: due, retryMs: nowMs + this.#revokeRetryMs });
    return due.map((lease) => lease.id);
  }

  /** Leases whose remaining time is due to be put in the log. */
  dueCheckpoints(nowMs: number, limit = maxCheckpointBatch): LeaseCheckpoint[] {
    const due: LeaseCheckpoint[] = [];
    if (!this.#isPrimary) return due;
    while (due.length < limit && this.#checkpoints.firstTimeMs <= nowMs) {
      const lease = this.#checkpoints.pop() as Lease;
      lease.awaitsCheckpoint = false;
      if (lease.isRevoked || lease.expiryMs <= nowMs) continue;
      const remainingTtl = Math.ceil((lease.expiryMs - nowMs) / 1000);
      if (remainingTtl >= lease.ttl) {
        // Renewed in this very moment; its time is full, look again later.
        this.#scheduleCheckpoint(lease, nowMs);
      } else {
        due.push({ id: lease.id, remainingTtl });
      }
    }
    return due;
  }

  /** This member lets leases expire from now on, each at its end. Its term has begun. */
  promote(nowMs: number): void {
    this.demote();
    this.#isPrimary = true;
    this.#pledgeDueMs = nowMs;
    for (const lease of this.#leases.values()) this.#start(lease, nowMs);
  }

  /** Another member is in charge now. */
  demote(): void {
    if (!this.#isPrimary) return;
    this.#isPrimary = false;
    this.#ending = 0;
    this.#reports.length = 0;
    this.#expiries.clear();
    this.#checkpoints.clear();
    for (const lease of this.#leases.values()) {
      lease.expiryMs = Number.POSITIVE_INFINITY;
      lease.awaitsCheckpoint = false;
      lease.isEnding = false;
      release(lease, false);
    }
  }

  /** The leases of another database take the place of these; this member is not in charge of them. */
  adopt(backend: Backend): void {
    this.demote();
    this.#leases.clear();
    this.#keys.clear();
    this.#keyRows.clear();
    this.#timeline = this.#restore(backend);
  }

  #setEnd(lease: Lease, endMs: number, nowMs: number): void {
    lease.endMs = endMs;
    this.#rows.stage("lease", encodeLeaseId(lease.id), encodeLease(lease, this.#timeline));
    this.#anchor(nowMs);
  }

  #anchor(nowMs: number): void {
    const anchor = this.#timeline.dueAnchor(nowMs);
    if (anchor) this.#rows.stage("meta", anchorRow, anchor);
  }

  #start(lease: Lease, nowMs: number): void {
    lease.expiryMs = lease.endMs;
    // A renewal may bring it nearer than that.
    this.#expiries.push(lease, Math.min(lease.endMs, nowMs + lease.ttl * 1000));
    this.#scheduleCheckpoint(lease, nowMs);
  }

  #scheduleCheckpoint(lease: Lease, nowMs: number): void {
    const intervalMs = this.#checkpointIntervalMs;
    if (intervalMs === 0 || lease.effectiveTtl * 1000 <= intervalMs) return;
    if (lease.awaitsCheckpoint) return;
    lease.awaitsCheckpoint = true;
    this.#checkpoints.push(lease, nowMs + intervalMs);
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
    lease.vouchedFor = undefined;
    return true;
  }

  #restore(backend: Backend): LeaseTimeline {
    const timeline = new LeaseTimeline(backend.get("meta", anchorRow), this.#readClocks);
    this.#isPledged = backend.get("meta", pledgeRow) !== undefined;
    backend.scan("lease", {}, (_key, value) => {
      const lease = decodeLease(value, this.#minTtl, timeline);
      this.#leases.set(lease.id, lease);
      return undefined;
    });
    backend.scanKeys("leaseKeys", {}, (row) => {
      const { id, key } = this.#keyRows.read(row, (name) => backend.get("leaseKeys", name));
      const lease = this.#leases.get(id);
      assert(lease !== undefined, "the database holds a key on a lease that does not exist");
      this.#addKey(lease, key);
      return undefined;
    });
    return timeline;
  }
}

function byExpiry(a: Lease, b: Lease): number {
  if (a.expiryMs !== b.expiryMs) return a.expiryMs - b.expiryMs;
  return a.id < b.id ? -1 : 1;
}

function release(lease: Lease, isGone: boolean): void {
  const waiters = lease.waiters;
  lease.waiters = undefined;
  if (waiters === undefined) return;
  for (const waiter of waiters) waiter(isGone);
}
