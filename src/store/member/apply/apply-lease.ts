// Applies the lease commands: grant, revoke and checkpoint. A revoke deletes the lease's keys in
// one transaction. Each command leaves its encoded reply in the writer or returns an error.

import type { Steps } from "../../../base/async/steps.ts";
import { FieldReader, varintSizeBig } from "../../../base/encoding/varint.ts";
import { decodeRequest } from "../../../wire/decode-request.ts";
import { type EtcdError, EtcdErrors } from "../../../wire/errors.ts";
import {
  LeaseCheckpointRequest,
  LeaseGrantRequest,
  LeaseRevokeRequest,
} from "../../../wire/generated/rpc.ts";
import {
  type HeaderEncoder,
  numberFieldSize,
  type ReplyWriter,
} from "../../../wire/reply-writer.ts";
import { type LimitedPledge, pledgeInTxn } from "../../lease/lease-pledge.ts";
import type { Lessor, RevokedLease } from "../../lease/lessor.ts";
import type { Store } from "../../mvcc/store.ts";
import type { AuthGate } from "./auth-gate.ts";
import { type ApplyResult, afterCheck, isUnfinished } from "./outcome.ts";

export class LeaseApplier {
  readonly #store: Store;
  readonly #lessor: Lessor;
  readonly #gate: AuthGate;
  readonly #header: HeaderEncoder;
  readonly #writer: ReplyWriter;
  readonly #now: () => number;
  /** TTL of the most recently granted lease, in seconds. */
  lastTtl = 0;

  /**
   * `now` returns monotonic milliseconds. It only affects when this member would expire a lease as
   * the leader.
   */
  constructor(
    store: Store,
    lessor: Lessor,
    gate: AuthGate,
    header: HeaderEncoder,
    writer: ReplyWriter,
    now: () => number,
  ) {
    this.#store = store;
    this.#lessor = lessor;
    this.#gate = gate;
    this.#header = header;
    this.#writer = writer;
    this.#now = now;
  }

  grant(source: Buffer, start: number, end: number, term: number): EtcdError | undefined {
    const request = decodeRequest(LeaseGrantRequest, source, start, end);
    const result = this.#lessor.grant(
      request.ID,
      request.TTL,
      this.#effectiveTimeOf(source, start, end),
    );
    if ("error" in result) {
      if (result.error === "exists") return EtcdErrors.leaseExists;
      return result.error === "ttlTooLarge"
        ? EtcdErrors.leaseTTLTooLarge
        : EtcdErrors.leaseNotFound;
    }
    this.lastTtl = result.ttl;
    const writer = this.#writer;
    const revision = this.#store.currentRevision;
    const size = 1 + varintSizeBig(request.ID) + numberFieldSize(result.ttl);
    writer.begin(this.#header.size(revision, term) + size);
    this.#header.write(writer, revision, term);
    writer.byte(0x10);
    writer.varintBig(request.ID);
    writer.byte(0x18);
    writer.varint(result.ttl);
    return undefined;
  }

  revoke(source: Buffer, start: number, end: number, term: number): ApplyResult {
    const ID = revokedId(source, start, end);
    if (!this.#lessor.has(ID)) return EtcdErrors.leaseNotFound;
    const check = this.#gate.leaseRevoke(ID);
    if (isUnfinished(check)) return afterCheck(this.#store, check, () => this.#revoke(ID, term));
    if (check) return check;
    return this.#lessor.keyCount(ID) > 1 ? this.#revoke(ID, term) : this.#revokeInOneStep(ID, term);
  }

  /**
   * Adjusts the lease deadlines for a new term. Runs before the first entry of the term is applied.
   */
  *beginTerm(): Steps<undefined> {
    const txn = this.#store.begin();
    yield* this.#lessor.beginTerm(this.#now());
    txn.end();
  }

  pledge(): void {
    this.#lessor.pledge();
  }

  /** Returns the steps that apply a transaction if it is a limited pledge, and otherwise undefined. */
  limitedPledge(source: Buffer, start: number, end: number): Steps<undefined> | undefined {
    const pledge = pledgeInTxn(source, start, end);
    return pledge && this.#pledgeLimited(pledge, this.#effectiveTimeOf(source, start, end));
  }

  checkpoint(source: Buffer, start: number, end: number, term: number): EtcdError | undefined {
    const request = decodeRequest(LeaseCheckpointRequest, source, start, end);
    const nowMs = this.#effectiveTimeOf(source, start, end);
    for (const { ID, remainingTTL } of request.checkpoints) {
      this.#lessor.checkpoint(ID, remainingTTL, nowMs);
    }
    this.#writeHeaderOnly(term);
    return undefined;
  }

  *#pledgeLimited(pledge: LimitedPledge, nowMs: number): Steps<undefined> {
    const txn = this.#store.begin();
    yield* this.#lessor.pledgeLimited(pledge, nowMs);
    txn.end();
  }

  /**
   * Returns the time at which a grant or renewal takes effect on this member. It is never earlier
   * than the client's request.
   */
  #effectiveTimeOf(source: Buffer, start: number, end: number): number {
    return this.#lessor.proposedAtMs(source, start, end) ?? this.#now();
  }

  /**
   * Revokes a lease with at most one key, without the cost of a generator. Most leases have one
   * key, and thousands may expire together.
   */
  #revokeInOneStep(id: bigint, term: number): undefined {
    const txn = this.#store.begin();
    const lease = this.#leaseOf(id);
    for (const key of lease.keys) txn.deleteKey(key);
    this.#lessor.revoke(id);
    txn.end();
    this.#lessor.observer?.onRevoked(lease, this.#store.currentRevision);
    this.#writeHeaderOnly(term);
  }

  *#revoke(id: bigint, term: number): Steps<undefined> {
    const store = this.#store;
    const txn = store.begin();
    const lease = this.#leaseOf(id);
    yield* txn.deleteKeysInSteps(lease.keys);
    const announcing = store.prepareEvents();
    if (announcing) yield* announcing;
    this.#lessor.revoke(id);
    txn.end();
    this.#lessor.observer?.onRevoked(lease, store.currentRevision);
    this.#writeHeaderOnly(term);
  }

  #leaseOf(id: bigint): RevokedLease {
    return { id, keys: this.#lessor.keysOf(id), keyCount: this.#lessor.keyCount(id) };
  }

  #writeHeaderOnly(term: number): void {
    const revision = this.#store.currentRevision;
    this.#writer.begin(this.#header.size(revision, term));
    this.#header.write(this.#writer, revision, term);
  }
}

/**
 * Returns the lease id of a LeaseRevokeRequest. The common case, a positive id and no other field,
 * is read directly, because creating a decoder would take a tenth of the time of the whole revoke.
 */
export function revokedId(source: Buffer, start: number, end: number): bigint {
  if (
    end - start >= 2 &&
    end - start <= 10 &&
    source[start] === 0x08 &&
    (source[end - 1] as number) < 0x80
  ) {
    const reader = new FieldReader(source, start, end);
    if (reader.next() && reader.position === end) return reader.uint64Big();
  }
  return decodeRequest(LeaseRevokeRequest, source, start, end).ID;
}
