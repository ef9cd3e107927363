// Whether there is space for one more command: within the quota, and in memory among the changes that wait for a flush.
// Asked before a command is proposed; what other members have proposed is applied regardless.

import type { Store } from "../mvcc/store.ts";
import { type EtcdError, EtcdErrors } from "../wire/errors.ts";
import { type AlarmSet, AlarmType } from "./apply/alarm-set.ts";
import { Quota } from "./apply/quota.ts";
import type { Housekeeping } from "./housekeeping.ts";
import type { ReplicaOptions, ReplicaParts } from "./replica-options.ts";
import type { CommandField } from "./replica-types.ts";

/** So many flushes' worth of changes may wait. */
const waitingFlushesMax = 16;

export class SpaceGate {
  readonly #quota: Quota;
  readonly #overlayBytesMax: number;
  readonly #store: Store;
  readonly #alarms: AlarmSet;
  readonly #housekeeping: Housekeeping;

  constructor(options: ReplicaOptions, parts: ReplicaParts, housekeeping: Housekeeping) {
    this.#quota = new Quota(options.quotaBytes, parts.store);
    this.#overlayBytesMax = options.flushBytes * waitingFlushesMax;
    this.#store = parts.store;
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
    const excessBytes = this.#store.overlayBytes - this.#overlayBytesMax;
    // One delete of a million keys is no sign that the database falls behind.
    if (excessBytes <= 0 || excessBytes <= this.#store.longCommandBytes) return undefined;
    return this.#housekeeping.disk.isDatabaseFull ? EtcdErrors.noSpace : EtcdErrors.tooManyRequests;
  }
}
