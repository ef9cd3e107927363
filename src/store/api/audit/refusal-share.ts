// Keeps the records of refusals from displacing those of changes. A refusal here is any call that was
// refused, has failed, or was interrupted without a user, so that any client can cause one.
//
// Refusals have an allowance in the audit log, to which every other record adds a tenth of its size.
// A refusal beyond the allowance goes to a second file, which is rotated separately. Refusals within the
// allowance do not count towards the size at which the first file is rotated, so no number of refusals
// deletes a backup of that file.
//
// A stream has no second file, and its reader decides how much to keep. Its excess refusals are only
// counted by caller, and its allowance also returns within a day, because the details would otherwise
// stay hidden on a cluster with few changes.
//
// Two simpler rules were rejected. A rate limit alone only delays the erasure. A second file for all
// refusals would hide the ordinary ones from programs that follow the first.

import type { Logger } from "../../../base/log/logger.ts";
import type { LogOutput } from "../../../io/log/log-output.ts";
import type { Clock, Timer } from "../../../io/time/clock.ts";
import type { AuditCaller, AuditRecord } from "../../../wire/audit-record.ts";
import type { CallOrigin } from "../call-origin.ts";
import { shortened } from "./record-lines.ts";

/** The file of an audit log. */
export interface AuditFile {
  /** True if the path leads to a regular file, which takes lines of any length. */
  readonly isRegular: boolean;
  /** The size at which the member rotates the file, or undefined for a pipe, a device or a link. */
  readonly maxBytes: number | undefined;
  /** Lets the file grow by this much more before its next rotation. */
  exempt(bytes: number): void;
  /** Returns the output of the second file, and opens it at the first call. */
  refusals(): LogOutput;
}

export interface RefusalShareDependencies {
  readonly clock: Clock;
  readonly log: Logger;
  /** Writes the records of a summary. Returns false if the output has no room for them now. */
  readonly writeSummary: (records: readonly Omit<AuditRecord, "time" | "member">[]) => boolean;
}

interface Sum {
  readonly caller: AuditCaller | undefined;
  readonly since: string;
  omittedRecords: number;
}

export const maxAllowanceBytes = 256 * 1024;
const share = 0.1;
const dayMs = 24 * 3_600_000;
const summaryDelayMs = 1000;
export const summaryIntervalMs = 5 * 60_000;
/** Further callers share one sum. */
const maxCallers = 10;

export class RefusalShare {
  file: AuditFile | undefined;
  /** The number of refusals that were kept out of the log. */
  excess = 0;
  readonly #dependencies: RefusalShareDependencies;
  readonly #sums = new Map<string, Sum>();
  /** The part of the allowance that has been used. */
  #usedBytes = 0;
  /** The size of the admitted refusals in the current batch. */
  #batchBytes = 0;
  #refilledMs: number;
  #summarizedMs = Number.NEGATIVE_INFINITY;
  #timer: Timer | undefined;

  constructor(dependencies: RefusalShareDependencies) {
    this.#dependencies = dependencies;
    this.#refilledMs = dependencies.clock.now();
  }

  /** Returns true if the record belongs in the log. Otherwise it has been diverted or counted. */
  admit(record: Buffer, origin: CallOrigin | undefined, hasRoom: boolean): boolean {
    const maxFileBytes = this.file?.maxBytes;
    if (maxFileBytes === undefined) this.#refill();
    const allowance = Math.min(maxAllowanceBytes, share * (maxFileBytes ?? Number.MAX_VALUE));
    if (hasRoom && this.#usedBytes + record.length <= allowance) {
      this.#usedBytes += record.length;
      this.#batchBytes += record.length;
      return true;
    }
    const output = maxFileBytes === undefined ? undefined : this.file?.refusals();
    if (this.excess++ === 0) {
      const fate = output ? `written to ${output.name}` : "only counted by caller";
      this.#dependencies.log.warn(
        `refused and failed calls exceed their share of the audit log, so further ones are ${fate}; \`portal cluster top --sort refusals\` names the callers`,
      );
    }
    if (output && output.queuedBytes < output.maxQueuedBytes) output.write(record);
    else this.#count(origin);
    return false;
  }

  /** Must be called before each batch is written, and with 0 for one that is dropped. */
  onBatch(bytes: number): void {
    const refusalBytes = Math.min(bytes, this.#batchBytes);
    this.#batchBytes = 0;
    this.#usedBytes = Math.max(0, this.#usedBytes - share * (bytes - refusalBytes));
    this.file?.exempt(refusalBytes);
  }

  /** Writes the remaining sums. */
  stop(): void {
    this.#summarize();
    this.#timer?.cancel();
  }

  #refill(): void {
    const nowMs = this.#dependencies.clock.now();
    const bytes = (maxAllowanceBytes * (nowMs - this.#refilledMs)) / dayMs;
    this.#usedBytes = Math.max(0, this.#usedBytes - bytes);
    this.#refilledMs = nowMs;
  }

  #count(origin: CallOrigin | undefined): void {
    const { clock } = this.#dependencies;
    // The library is not part of this key, because a client could take every sum by varying it.
    let id = origin ? `${origin.caller.host} ${origin.caller.name}` : "";
    if (!this.#sums.has(id) && this.#sums.size >= maxCallers) id = "";
    const sum = this.#sums.get(id) ?? {
      caller: origin && id ? summedCallerOf(origin) : undefined,
      since: new Date(clock.wallNow()).toISOString(),
      omittedRecords: 0,
    };
    sum.omittedRecords++;
    this.#sums.set(id, sum);
    this.#schedule();
  }

  #schedule(): void {
    const { clock } = this.#dependencies;
    const delayMs = Math.max(summaryDelayMs, this.#summarizedMs + summaryIntervalMs - clock.now());
    this.#timer ??= clock.setTimer(delayMs, () => this.#summarize(), { unref: true });
  }

  #summarize(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
    if (this.#sums.size === 0) return;
    const records = [...this.#sums.values()].map(({ caller, ...sum }) => ({
      operation: "AuditSummary",
      ...(caller && { caller }),
      ...sum,
    }));
    if (!this.#dependencies.writeSummary(records)) return this.#schedule();
    this.#sums.clear();
    this.#summarizedMs = this.#dependencies.clock.now();
  }
}

function summedCallerOf({ caller, address, protocol }: CallOrigin): AuditCaller {
  return { name: shortened(caller.name), address, library: caller.library, protocol };
}
