// Whether there is space for one more command: within the quota, and in memory for leases, long keys and unflushed changes.
// Asked before a command is proposed; what other members have proposed is applied regardless.

import { latin1 } from "../../base/bytes.ts";
import { Status } from "../../base/status.ts";
import { decodeRequest } from "../../wire/decode-request.ts";
import { type EtcdError, EtcdErrors } from "../../wire/errors.ts";
import { PutRequest, TxnRequest } from "../../wire/generated/rpc.ts";
import type { Lessor } from "../lease/lessor.ts";
import type { Store } from "../mvcc/store.ts";
import { type AlarmSet, AlarmType } from "./apply/alarm-set.ts";
import { Quota } from "./apply/quota.ts";
import type { Housekeeping } from "./maintenance/housekeeping.ts";
import type { ReplicaDependencies, ReplicaOptions } from "./replica-options.ts";
import { CommandField } from "./replica-types.ts";

/** So many flushes' worth of changes may wait. */
const maxWaitingFlushes = 16;
/** A lease takes up to about 500 bytes of heap. The rest is left for other work. */
const heapBytesPerLease = 768;
/**
 * A Map holds 2^24 entries, deleted ones included, and reuses their slots only while at most half are live. The margin
 * below 2^23 is for grants that are already in flight on other members.
 */
const maxLeases = 7_500_000;

const keyGroupFull: EtcdError = {
  code: Status.RESOURCE_EXHAUSTED,
  message:
    "portal: too many long keys share their first 950 bytes; delete some, or put the distinguishing part of the key first",
};

export class SpaceGate {
  readonly #quota: Quota;
  readonly #maxOverlayBytes: number;
  readonly #store: Store;
  readonly #lessor: Lessor;
  readonly #maxLeases: number;
  readonly #alarms: AlarmSet;
  readonly #housekeeping: Housekeeping;

  constructor(options: ReplicaOptions, parts: ReplicaDependencies, housekeeping: Housekeeping) {
    this.#quota = new Quota(options.quotaBytes, parts.store);
    this.#maxOverlayBytes = options.flushBytes * maxWaitingFlushes;
    this.#store = parts.store;
    this.#lessor = parts.lessor;
    this.#maxLeases = Math.min(maxLeases, Math.floor(parts.store.heapBytes / heapBytesPerLease));
    this.#alarms = parts.stateMachine.alarms;
    this.#housekeeping = housekeeping;
  }

  get quotaBytes(): number {
    return this.#quota.bytesMax;
  }

  /** Undefined when message[start, end) may be proposed. Beyond the quota it raises the cluster's alarm. */
  refusal(
    field: CommandField,
    message: Uint8Array,
    start: number,
    end: number,
  ): EtcdError | undefined {
    if (!this.#quota.fits(field, message, start, end)) {
      if (!this.#alarms.has(AlarmType.noSpace)) this.#housekeeping.raiseNoSpace();
      return EtcdErrors.noSpace;
    }
    if (field === CommandField.leaseGrant && this.#lessor.size >= this.#maxLeases) {
      return {
        code: Status.RESOURCE_EXHAUSTED,
        message: `portal: too many leases: this member's memory allows ${this.#maxLeases}; revoke some, or attach several keys to each lease`,
      };
    }
    if (this.#store.hasFullKeyGroup) {
      const keys = keysPutBy(field, message, start, end);
      if (!keys.every((key) => this.#store.hasRoomFor(latin1(key)))) return keyGroupFull;
    }
    const { disk } = this.#housekeeping;
    const refusal = disk.isDatabaseFull ? EtcdErrors.noSpace : EtcdErrors.tooManyRequests;
    // A backlog stops the applier until a flush succeeds, and linearizable reads wait for the applier. While flushes fail,
    // writes are therefore refused early, with a margin for those in flight.
    if (disk.hasFlushFailed && this.#store.overlayBytes > this.#store.backlogBytesMax / 2) {
      return refusal;
    }
    const excessBytes = this.#store.overlayBytes - this.#maxOverlayBytes;
    // One delete of a million keys is no sign that the database falls behind.
    if (excessBytes <= 0 || excessBytes <= this.#store.longCommandBytes) return undefined;
    return refusal;
  }
}

/** The keys that a command may put, in whichever branch. */
function keysPutBy(
  field: CommandField,
  message: Uint8Array,
  start: number,
  end: number,
): Uint8Array[] {
  if (field === CommandField.put) return [decodeRequest(PutRequest, message, start, end).key];
  return field === CommandField.txn
    ? keysPutByTxn(decodeRequest(TxnRequest, message, start, end))
    : [];
}

function keysPutByTxn({ success, failure }: TxnRequest): Uint8Array[] {
  return success.concat(failure).flatMap(({ request }) => {
    if (request?.$case === "requestPut") return [request.value.key];
    return request?.$case === "requestTxn" ? keysPutByTxn(request.value) : [];
  });
}
