// The in-memory state of one lease and its encoding. The `lease` table maps the id (8 bytes,
// big-endian) to a leasepb.Lease with extra fields for the deadline and the reserve. The
// `leaseKeys` table is described in lease-key-rows.ts.

import { writeUint64Big } from "../../base/bytes.ts";
import { FieldReader, writeVarint, writeVarintBig } from "../../base/encoding/varint.ts";
import { Lease as LeaseMessage } from "../../wire/generated/lease.ts";
import type { LeaseTimeline } from "./lease-timeline.ts";

/**
 * The number of an extra field. Its value is the stored deadline times 4, plus the flags below.
 */
const deadlineField = 15;
const renewedFlag = 1;
const usedGraceFlag = 2;
/** Its value is twice the number of reserves, plus 1 if that number is known. */
const reserveField = 14;
const maxRowBytes = 46;
export const maxReserves = 2;

export class Lease {
  readonly id: bigint;
  /** The granted TTL, in seconds. */
  readonly ttl: number;
  /** The remaining TTL at the last checkpoint, in seconds. 0 means that the full TTL applies. */
  remainingTtl: number;
  /** When the primary expires the lease. It is Infinity while this member is not the primary. */
  expiryMs = Number.POSITIVE_INFINITY;
  /**
   * The expiry derived from the log, on this member's clock. No client was promised a later one. It
   * is Infinity if unknown.
   */
  deadlineMs = Number.POSITIVE_INFINITY;
  /** True once a renewal has been applied. */
  isRenewed = false;
  /** True if a new term has extended the deadline since the last renewal. */
  hasUsedGrace = false;
  /** The restarts of the TTL that are left to back renewals from memory (lease-deadline.ts). */
  reserves = maxReserves;
  /** If false, `reserves` is only an upper bound. It then backs no renewal, but can be spent. */
  isReserveKnown = false;
  /**
   * Until this time, the primary can acknowledge renewals without logging them, because the last
   * logged one covers them.
   */
  coveredUntilMs = Number.NEGATIVE_INFINITY;
  awaitsCheckpoint = false;
  /** True once this primary has reported the lease as expired. */
  isRevoking = false;
  isRevoked = false;
  keyCount = 0;
  /**
   * The lease's only key, stored inline because most leases have one short key. If it is undefined,
   * all keys are in the lessor's LeaseKeySet.
   */
  onlyKey: string | undefined;
  /** The permissions that are known to cover all attached keys. See `Lessor.markAuthorized`. */
  authorizedFor: object | undefined;

  constructor(id: bigint, ttl: number, remainingTtl: number) {
    this.id = id;
    this.ttl = ttl;
    this.remainingTtl = remainingTtl;
  }

  /** The TTL, in seconds, that applies when the countdown restarts without a renewal. */
  get effectiveTtl(): number {
    return this.remainingTtl > 0 ? this.remainingTtl : this.ttl;
  }
}

export function encodeLeaseId(id: bigint): Buffer {
  const row = Buffer.allocUnsafe(8);
  writeUint64Big(row, 0, id);
  return row;
}

export function encodeLeaseKey(id: bigint, key: string): Buffer {
  const row = Buffer.allocUnsafe(8 + key.length);
  writeUint64Big(row, 0, id);
  row.latin1Write(key, 8, key.length);
  return row;
}

export function decodeLeaseKey(row: Buffer): { readonly id: bigint; readonly key: string } {
  return { id: row.readBigInt64BE(0), key: row.latin1Slice(8, row.length) };
}

export function encodeLease(lease: Lease, timeline: LeaseTimeline): Buffer {
  const row = Buffer.allocUnsafe(maxRowBytes);
  row[0] = 0x08;
  let at = writeVarintBig(row, 1, lease.id);
  row[at] = 0x10;
  at = writeVarint(row, at + 1, lease.ttl);
  if (lease.remainingTtl !== 0) {
    row[at] = 0x18;
    at = writeVarint(row, at + 1, lease.remainingTtl);
  }
  if (lease.isReserveKnown || lease.reserves < maxReserves) {
    row[at++] = reserveField << 3;
    row[at++] = 2 * lease.reserves + Number(lease.isReserveKnown);
  }
  // A row from etcd or from a backup has no deadline until the next term or renewal gives it one.
  if (lease.deadlineMs === Number.POSITIVE_INFINITY) return row.subarray(0, at);
  const flags = (lease.isRenewed ? renewedFlag : 0) + (lease.hasUsedGrace ? usedGraceFlag : 0);
  row[at] = deadlineField << 3;
  return row.subarray(0, writeVarint(row, at + 1, timeline.toStored(lease.deadlineMs) * 4 + flags));
}

export function decodeLease(row: Uint8Array, minTtl: number, timeline: LeaseTimeline): Lease {
  const { ID, TTL, RemainingTTL } = LeaseMessage.decode(row);
  const lease = new Lease(ID, Math.max(TTL, minTtl), RemainingTTL);
  for (const reader = new FieldReader(row); reader.next(); ) {
    if (reader.field === reserveField) {
      const value = reader.uint64();
      lease.reserves = value >> 1;
      lease.isReserveKnown = value % 2 === 1;
    }
    if (reader.field !== deadlineField) continue;
    const packed = reader.uint64();
    lease.deadlineMs = timeline.fromStored(Math.floor(packed / 4));
    lease.isRenewed = ((packed % 4) & renewedFlag) !== 0;
    lease.hasUsedGrace = ((packed % 4) & usedGraceFlag) !== 0;
  }
  return lease;
}

/** Converts a stored row to etcd's format by dropping the extra fields. */
export function withoutDeadline(row: Uint8Array): Buffer {
  return Buffer.from(LeaseMessage.encode(LeaseMessage.decode(row)).finish());
}

export function byExpiry(a: Lease, b: Lease): number {
  if (a.expiryMs !== b.expiryMs) return a.expiryMs - b.expiryMs;
  return a.id < b.id ? -1 : 1;
}
