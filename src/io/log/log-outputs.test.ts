// Tests the queue in front of a log output, with a sink whose writes the test finishes.

import { expect, test } from "vitest";
import { createLogger } from "../../base/log/logger.ts";
import { ManualClock } from "../testing/manual-clock.ts";
import { maxQueuedBytes } from "./log-output.ts";
import { LogOutputs } from "./log-outputs.ts";

function setUp() {
  const clock = new ManualClock();
  const seen = { written: "", reports: [] as string[], stderr: "" };
  const outputs = new LogOutputs(clock, { write: (text) => (seen.stderr += text) });
  const write = (line: string) => void seen.reports.push(JSON.parse(line).msg);
  outputs.log = createLogger({ level: "warn", format: "json", write, now: () => 0 });
  const inFlight: ((error?: Error) => void)[] = [];
  const output = outputs.add("a.log", {
    descriptor: undefined,
    usesThreadPool: true,
    write: (bytes) =>
      new Promise((resolve, reject) => {
        inFlight.push((error) => {
          if (error) return reject(error);
          seen.written += bytes;
          resolve();
        });
      }),
  });
  const finish = async (error?: Error) => {
    expect(inFlight).toHaveLength(1);
    inFlight.pop()?.(error);
    await clock.pass(0);
  };
  const finishAll = async () => {
    while (inFlight.length > 0) await finish();
  };
  return { clock, seen, outputs, output, finish, finishAll };
}

test("keeps the oldest lines of a stalled output in order, and reports the dropped ones", async () => {
  const { clock, seen, outputs, output, finishAll } = setUp();
  const kept = 1 + maxQueuedBytes / 1024;
  const lines = Array.from({ length: kept + 7 }, (_, at) => `${at}\n`.padStart(1024));
  for (const line of lines) output.write(line);
  clock.advance(999);
  expect(outputs.states()).toEqual([{ name: "a.log", stalledMs: 0, droppedLines: 7 }]);
  clock.advance(60_001);
  expect(outputs.states()[0]?.stalledMs).toBe(61_000);
  expect(seen.reports).toEqual(["the log output a.log is stalled; check its disk or its reader"]);
  await finishAll();
  expect(seen.written === lines.slice(0, kept).join("")).toBe(true);
  expect(seen.reports.slice(1)).toEqual([
    "the log output a.log has recovered; 7 lines were dropped",
  ]);
  expect(outputs.states()).toEqual([{ name: "a.log", stalledMs: 0, droppedLines: 7 }]);
});

test("does not blame an output for a blocked event loop", async () => {
  const { clock, seen, output, finish } = setUp();
  output.write("a\n");
  clock.stall(5000);
  clock.advance(0);
  await finish();
  clock.advance(5000);
  expect(seen.reports).toEqual([]);
});

test("reports a slow output at most every ten seconds", async () => {
  const { clock, seen, output, finish } = setUp();
  for (let round = 0; round < 10; round++) {
    output.write("a\n");
    clock.advance(2000);
    await finish();
  }
  expect(seen.reports.filter((text) => text.includes("stalled"))).toHaveLength(2);
});

test("reports a series of failed writes once, and counts their lines", async () => {
  const { seen, output, finish } = setUp();
  for (const line of ["a\n", "b\n", "c\n"]) output.write(line);
  await finish(new Error("full"));
  await finish(new Error("full"));
  output.write("d\n");
  await finish();
  expect(seen).toEqual({
    written: "d\n",
    stderr: "cannot write to the log file a.log: Error: full\n",
    reports: ["the log output a.log has recovered; 3 lines were dropped"],
  });
});

test("a flush waits for a healthy output, but not for a stalled one", async () => {
  const { clock, outputs, output, finishAll } = setUp();
  let flushes = 0;
  for (const line of ["a\n", "b\n"]) output.write(line);
  void outputs.flush().then(() => flushes++);
  await clock.pass(500);
  expect(flushes).toBe(0);
  await finishAll();
  expect(flushes).toBe(1);
  output.write("c\n");
  void outputs.flush().then(() => flushes++);
  for (let step = 0; step < 12; step++) await clock.pass(100);
  expect(flushes).toBe(2);
});
