import { setImmediate as turn } from "node:timers/promises";
import { expect, test } from "vitest";
import { silentLogger } from "../../../base/log/logger.ts";
import { MetricRegistry } from "../../../base/metrics/metric-registry.ts";
import { Random } from "../../../base/random.ts";
import { LogOutputs } from "../../../io/log/log-outputs.ts";
import { ManualClock } from "../../../io/testing/manual-clock.ts";
import type { AuditRecord } from "../../../wire/audit-record.ts";
import { ConnectionOrigins } from "../call-origin.ts";
import { AuditLog, batchMs } from "./audit-log.ts";
import { maxAllowanceBytes, summaryIntervalMs } from "./refusal-share.ts";

const maxQueuedBytes = 4096;

/** Returns a log whose output finishes a write only when `drain` is called. */
function slowLog(isFailing = () => false, queueBytes = maxQueuedBytes) {
  const [clock, registry] = [new ManualClock(), new MetricRegistry()];
  const written: AuditRecord[] = [];
  const waiting: (() => void)[] = [];
  const write = async (bytes: Buffer) => {
    await new Promise<void>((resolve) => waiting.push(resolve));
    if (isFailing()) throw new Error("ENOSPC");
    for (const line of bytes.toString().trim().split("\n")) written.push(JSON.parse(line));
  };
  const sink = { write, descriptor: undefined, usesThreadPool: false };
  const output = new LogOutputs(clock, { write() {} }).add("audit", sink);
  const log = new AuditLog(
    { member: "m", maxQueuedBytes: queueBytes },
    { clock, log: silentLogger },
  );
  log.start(output);
  AuditLog.register(registry, log);
  const record = (revision: number) => {
    log.writer.beginCall("Put", undefined, "ok", "", revision);
    log.writer.end();
  };
  const refuse = (host = "10.0.0.1") => {
    const origin = new ConnectionOrigins("grpc", { address: `${host}:1` }).of([], undefined);
    log.writer.beginCall("Put", origin, "refused", "denied", 1);
    log.writer.end();
  };
  const drain = async () => {
    for (; waiting.length > 0; await turn()) waiting.shift()?.();
  };
  return { clock, registry, written, output, log, record, refuse, drain };
}

test.each([1, 2, 3])(
  "each record is written or counted by a gap at its place, seed %i",
  async (seed) => {
    const { clock, registry, written, output, record, drain } = slowLog();
    const random = new Random(seed);
    for (let revision = 0; revision < 3000; revision++) {
      record(revision);
      clock.advance(random.below(batchMs));
      if (random.chance(0.01) && revision < 2800) await drain();
      expect(output.queuedBytes).toBeLessThan(2 * maxQueuedBytes);
    }
    // The last gap must be marked although no further record follows.
    clock.advance(batchMs);
    await drain();
    clock.advance(1000);
    await drain();
    let [next, lost] = [0, 0];
    for (const { operation, revision, lostRecords = 0 } of written) {
      if (operation === "Put") expect(revision).toBe(next++);
      next += lostRecords;
      lost += lostRecords;
    }
    expect([next, written.at(-1)?.operation]).toEqual([3000, "AuditGap"]);
    expect(registry.expose()).toContain(`portal_audit_lost_records_total ${lost}\n`);
  },
);

test("a hung output delays the close by two seconds at most", async () => {
  const { clock, log, record, written } = slowLog();
  record(1);
  const closing = log.close();
  await clock.pass(2001);
  await closing;
  expect(written).toEqual([]);
});

test("a stream that fails for a while gets one gap with all lost records", async () => {
  let revision = 0;
  const { clock, record, drain, written } = slowLog(() => revision >= 1 && revision <= 10);
  for (; revision < 13; revision++) {
    record(revision);
    clock.advance(batchMs);
    await drain();
  }
  expect(written.slice(1)).toMatchObject([
    { revision: 0 },
    { lostRecords: 10 },
    { revision: 11 },
    { revision: 12 },
  ]);
});

test("refusals leave the queue of a hung output to changes", async () => {
  const { clock, log, record, refuse, drain, written } = slowLog();
  for (let revision = 0; revision < 20; revision++) {
    for (let count = 0; count < 3; count++) refuse();
    record(revision);
    clock.advance(batchMs);
  }
  log.stop(true);
  await drain();
  expect(written.filter(({ result }) => result === "ok")).toHaveLength(20);
});

test("a stream gets the sums of a flood by caller, and details again after changes or a wait", async () => {
  const { clock, record, refuse, drain, written } = slowLog(undefined, 32 << 20);
  const pass = async (ms: number) => {
    clock.advance(ms);
    await drain();
    return written.splice(0);
  };
  for (let count = 0; count < 10_000; count++) refuse();
  for (let host = 0; host < 50; host++) refuse(`10.0.1.${host}`);
  const flood = await pass(1000);
  expect(JSON.stringify(flood).length).toBeLessThan(1.02 * maxAllowanceBytes);
  const sums = flood.filter(({ operation }) => operation === "AuditSummary");
  const listed = flood.filter(({ result }) => result === "refused").length;
  expect(sums.map(({ caller, omittedRecords }) => [caller?.address, omittedRecords])).toEqual([
    ["10.0.0.1:1", 10_000 - listed],
    ...Array.from({ length: 9 }, (_, host) => [`10.0.1.${host}:1`, 1]),
    [undefined, 41],
  ]);
  refuse();
  expect(await pass(1000)).toEqual([]);
  for (let revision = 0; revision < 30; revision++) record(revision);
  await pass(batchMs);
  refuse();
  expect(await pass(summaryIntervalMs)).toMatchObject([
    { result: "refused" },
    { omittedRecords: 1 },
  ]);
  refuse();
  expect(await pass(summaryIntervalMs)).toMatchObject([{ result: "refused" }]);
});
