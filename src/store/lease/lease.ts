// One lease as the lessor holds it, and its rows in the database: table `lease` maps the id (8 bytes,
// big-endian) to an encoded leasepb.Lease with one more field, its end; table `leaseKeys` see lease-key-rows.ts.

import { writeUint64Big } from "../../base/bytes.ts";
import { FieldReader, writeVarint, writeVarintBig } from "../../base/encoding/varint.ts";
import { Lease as LeaseMessage } from "../../wire/generated/lease.ts";
import type { LeaseTimeline } from "./lease-timeline.ts";

/** The last field of a row: the end x 4 + these flags. */
const endField = 15;
const renewedFlag = 1;
const sparedFlag = 2;
const maxRowBytes = 44;

export class Lease {
  readonly id: bigint;
  /** Seconds. */
  readonly ttl: number;
  /** Checkpointed seconds that were left; 0: none, the full TTL counts. */
  remainingTtl: number;
  /** Infinity while this member is not the one that lets leases expire. */
  expiryMs = Number.POSITIVE_INFINITY;
  /** Its end as the log has it, by this member's clock: no client was promised more. Infinity: not known. */
  endMs = Number.POSITIVE_INFINITY;
  /** Somebody keeps it alive, or did. */
  isRenewed = false;
  /** Since its last renewal a new term has moved its end. */
  isSpared = false;
  /** At the primary: renewals up to this time are covered by the last one in the log. */
  coveredUntilMs = Number.NEGATIVE_INFINITY;
  awaitsCheckpoint = false;
  /** Reported as expired by this primary. */
  isEnding = false;
  isRevoked = false;
  keyCount = 0;
  /** Most leases have one short key, which is kept here. If this is undefined, all keys are in the lessor's LeaseKeySet. */
  onlyKey: string | undefined;
  /** For whom all its keys are known to be permitted, see `Lessor.vouch`. */
  vouchedFor: object | undefined;
  /** Called once the lease is gone, or can no longer expire here (then with false). */
  waiters: ((isGone: boolean) => void)[] | undefined;

  constructor(id: bigint, ttl: number, remainingTtl: number) {
    this.id = id;
    this.ttl = ttl;
    this.remainingTtl = remainingTtl;
  }

  /** Seconds that count when its time starts anew without a renewal. */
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
  const flags = (lease.isRenewed ? renewedFlag : 0) + (lease.isSpared ? sparedFlag : 0);
  row[at] = endField << 3;
  return row.subarray(0, writeVarint(row, at + 1, timeline.toStored(lease.endMs) * 4 + flags));
}

export function decodeLease(row: Uint8Array, minTtl: number, timeline: LeaseTimeline): Lease {
  const { ID, TTL, RemainingTTL } = LeaseMessage.decode(row);
  const lease = new Lease(ID, Math.max(TTL, minTtl), RemainingTTL);
  for (const reader = new FieldReader(row); reader.next(); ) {
    if (reader.field !== endField) continue;
    const packed = reader.uint64();
    lease.endMs = timeline.fromStored(Math.floor(packed / 4));
    lease.isRenewed = ((packed % 4) & renewedFlag) !== 0;
    lease.isSpared = ((packed % 4) & sparedFlag) !== 0;
  }
  return lease;
}

/** The row as etcd has it. */
export function withoutEnd(row: Uint8Array): Buffer {
  return Buffer.from(LeaseMessage.encode(LeaseMessage.decode(row)).finish());
}
