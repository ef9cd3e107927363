// Passes audit records to a log output in batches, and marks where records are missing.
//
// No call ever waits for this log. While the output is slow or full, records wait in its queue. Once
// that is full too, new records are counted and dropped.
//
// Invariant: an AuditGap record stands at the place of the dropped records, before any later record.
// A crash leaves no such mark, but it leaves an AuditStart without an AuditStop before it.

import type { Logger } from "../../../base/log/logger.ts";
import type { MetricRegistry } from "../../../base/metrics/metric-registry.ts";
import type { LogOutput } from "../../../io/log/log-output.ts";
import type { Clock, Timer } from "../../../io/time/clock.ts";
import { settlesWithin } from "../../../io/time/delay.ts";
import type { AuditRecord } from "../../../wire/audit-record.ts";
import type { AuditState } from "../../../wire/repair-report.ts";
import type { CallOrigin } from "../call-origin.ts";
import { jsonOf } from "./record-lines.ts";
import { RecordWriter } from "./record-writer.ts";
import { type AuditFile, RefusalShare } from "./refusal-share.ts";

export interface AuditLogOptions {
  readonly member: string;
  /** The default holds about 130,000 records. */
  readonly maxQueuedBytes?: number;
}

export interface AuditLogDependencies {
  readonly clock: Clock;
  readonly log: Logger;
}

/** Records wait this long, so that even the puts of a lone caller share a write. */
export const batchMs = 50;
const batchBytes = 64 * 1024;
const gapRetryMs = 1000;
export const closeMs = 2000;
/** Refusals stay out of a queue that is fuller than this, and leave the rest to changes. */
const refusalQueueShare = 1 / 32;

interface Gap {
  lostRecords: number;
  readonly sinceMs: number;
  untilMs: number;
}

export class AuditLog {
  readonly writer: RecordWriter;
  /** Records the calls that still wait for their result. `CallAudit` sets it. */
  settleCalls = (): void => {};
  readonly #member: string;
  readonly #maxQueuedBytes: number;
  readonly #dependencies: AuditLogDependencies;
  readonly #refusals: RefusalShare;
  #output: LogOutput | undefined;
  #timer: Timer | undefined;
  #batchStartMs = 0;
  #writtenStartMs = 0;
  #gap: Gap | undefined;
  /** The gap that the last flush has marked. */
  #marked: Gap | undefined;
  #records = 0;
  #lostRecords = 0;
  #lostAtMs: number | undefined;
  #droppedLines = 0;

  constructor(options: AuditLogOptions, dependencies: AuditLogDependencies) {
    this.#member = options.member;
    this.#maxQueuedBytes = options.maxQueuedBytes ?? 32 * 1024 * 1024;
    this.#dependencies = dependencies;
    this.#refusals = new RefusalShare({
      ...dependencies,
      writeSummary: (records) => this.#writeSummary(records),
    });
    this.writer = new RecordWriter(options.member, {
      clock: dependencies.clock,
      onRecord: () => this.#onRecord(),
      admitRefusal: (record, origin) => this.#admitRefusal(record, origin),
      limitsLines: () => !this.#refusals.file?.isRegular,
    });
  }

  /** Call this before the member serves. The ordinary log may share `output`, and keeps its room. */
  start(output: LogOutput, file?: AuditFile): void {
    this.#refusals.file = file;
    this.#output = output;
    this.#writtenStartMs = this.#dependencies.clock.wallNow();
    this.#droppedLines = output.state.droppedLines;
    output.maxQueuedBytes += this.#maxQueuedBytes;
    this.#mark({ operation: "AuditStart" });
  }

  get state(): AuditState {
    const isStalled = (this.#output?.state.stalledMs ?? 0) > 0;
    return {
      isStalled,
      lostAgoMs: this.#lostAtMs && this.#dependencies.clock.now() - this.#lostAtMs,
    };
  }

  /** The metrics of a member without an audit log stay at zero. */
  static register(registry: MetricRegistry, audit: AuditLog | undefined): void {
    registry.counter(
      "portal_audit_records_total",
      "Records of the audit log, including lost ones.",
      () => (audit ? audit.#records + audit.#refusals.excess : 0),
    );
    registry.counter(
      "portal_audit_lost_records_total",
      "Audit records that were lost because the output was full or slow.",
      () => (audit ? audit.#lostRecords : 0),
    );
    registry.counter(
      "portal_audit_excess_refusals_total",
      "Refused and failed calls beyond their share of the audit log, which are in its second file or only counted.",
      () => (audit ? audit.#refusals.excess : 0),
    );
    registry.gauge(
      "portal_audit_queued_bytes",
      "Bytes of audit records that wait for the output.",
      () => (audit ? (audit.#output?.queuedBytes ?? 0) : 0),
    );
  }

  /** Queues the remaining records, and an AuditStop if the caller knows that none is missing. */
  stop(isComplete: boolean): void {
    this.settleCalls();
    this.#refusals.stop();
    this.#flush();
    this.#timer?.cancel();
    this.#markGap();
    if (isComplete) this.#mark({ operation: "AuditStop" });
    this.#output = undefined;
  }

  /** Writes the remaining records, unless the output hangs. It never rejects. */
  async close(): Promise<void> {
    const { clock, log } = this.#dependencies;
    const output = this.#output;
    if (output === undefined) return;
    this.stop(true);
    const isIdle = await settlesWithin(clock, closeMs, output.whenIdle());
    if (isIdle && output.state.droppedLines === this.#droppedLines) return;
    log.error(`the last audit records are lost, because ${output.name} does not accept them`);
  }

  #onRecord(): void {
    const { clock } = this.#dependencies;
    this.#records++;
    if (this.writer.records === 1) {
      this.#batchStartMs = clock.wallNow();
      this.#timer?.cancel();
      this.#timer = clock.setTimer(batchMs, this.#flush);
    }
    if (this.writer.length >= batchBytes) this.#flush();
  }

  #admitRefusal(record: Buffer, origin: CallOrigin | undefined): boolean {
    if (this.#output === undefined) return true;
    const hasRoom = this.#output.queuedBytes < refusalQueueShare * this.#maxQueuedBytes;
    return this.#refusals.admit(record, origin, hasRoom);
  }

  #writeSummary(records: readonly Omit<AuditRecord, "time" | "member">[]): boolean {
    this.#flush();
    if (this.#gap) return false;
    for (const record of records) this.#mark(record);
    return true;
  }

  readonly #flush = (): void => {
    const { records } = this.writer;
    const batch = this.writer.take();
    const output = this.#output;
    this.#timer?.cancel();
    if (output === undefined) return;
    this.#countFailedWrites(output);
    // A gap lasts until half of the queue is free, so that a slow output has few of them.
    if (output.queuedBytes < this.#maxQueuedBytes / (this.#gap ? 2 : 1)) {
      this.#markGap();
      this.#refusals.onBatch(batch.length);
      if (records > 0) output.write(batch);
      this.#writtenStartMs = this.#batchStartMs;
      return;
    }
    this.#refusals.onBatch(0);
    this.#lose(records, this.#batchStartMs);
    this.#timer = this.#dependencies.clock.setTimer(gapRetryMs, this.#flush, { unref: true });
  };

  /** A standard stream drops the lines of a failed write, whereas a file repeats the write. */
  #countFailedWrites({ state: { droppedLines } }: LogOutput): void {
    let lines = droppedLines - this.#droppedLines;
    if (lines > 0 && this.#marked) {
      // The mark was the first of these lines, so its gap continues.
      this.#gap = this.#marked;
      lines--;
    }
    this.#marked = undefined;
    this.#droppedLines = droppedLines;
    this.#lose(lines, this.#writtenStartMs);
  }

  #lose(records: number, sinceMs: number): void {
    if (records === 0) return;
    const { clock, log } = this.#dependencies;
    if (this.#gap === undefined)
      log.error(
        `audit records are being lost, because ${this.#output?.name} is full or slow; check its disk or its reader`,
      );
    this.#gap ??= { lostRecords: 0, sinceMs, untilMs: 0 };
    this.#gap.lostRecords += records;
    this.#gap.untilMs = clock.wallNow();
    this.#lostRecords += records;
    this.#lostAtMs = clock.now();
  }

  #markGap(): void {
    if (this.#gap === undefined) return;
    const { lostRecords, sinceMs, untilMs } = this.#gap;
    const since = new Date(sinceMs).toISOString();
    this.#marked = this.#gap;
    this.#gap = undefined;
    this.#mark({ operation: "AuditGap", lostRecords, since }, untilMs);
  }

  #mark(fields: Omit<AuditRecord, "time" | "member">, atMs = this.#dependencies.clock.wallNow()) {
    const record = { time: new Date(atMs).toISOString(), member: this.#member, ...fields };
    const line = Buffer.from(`${jsonOf(record)}\n`);
    if (fields.operation === "AuditSummary") this.#refusals.file?.exempt(line.length);
    this.#output?.write(line);
  }
}
