import { PassThrough, Readable } from "node:stream";
import { text } from "node:stream/consumers";
import fc from "fast-check";
import { expect, test } from "vitest";
import { SteppedClock } from "../../../io/testing/stepped-clock.ts";
import { LogMerger, maxLogs } from "./log-merger.ts";
import { rangeOf } from "./log-range.ts";

const entry = (at: number) => ({ at, output: `${at} ` });

test("merges logs that end, however their lines are batched", async () => {
  const logs = fc.array(fc.array(fc.array(fc.nat(3), { maxLength: 4 })), { maxLength: 5 });
  const property = fc.asyncProperty(logs, async (steps) => {
    const merger = new LogMerger({ follow: false, signal: new AbortController().signal });
    const times: number[] = [];
    for (const [name, batches] of steps.entries()) {
      let at = 0;
      const next = (step: number) => {
        at += step;
        times.push(at);
        return entry(at);
      };
      merger.add(String(name), () => Readable.from(batches.map((batch) => batch.map(next))));
    }
    expect(await text(merger)).toBe(
      times
        .sort((a, b) => a - b)
        .map((at) => `${at} `)
        .join(""),
    );
  });
  await fc.assert(property, { numRuns: 50 });
});

test("sorts followed lines that arrive late, and does not wait forever for a silent log", async () => {
  const clock = new SteppedClock();
  const left = new AbortController();
  const merger = new LogMerger({ follow: true, signal: left.signal }, clock);
  const [a, b] = ["a", "b", "silent"].map((name) => {
    const log = new PassThrough({ objectMode: true });
    merger.add(name, () => log);
    return log;
  });
  let seen = "";
  const reading = (async () => {
    for await (const chunk of merger) seen += Buffer.from(chunk).toString();
  })();
  for (const [first, lateMs, expected] of [
    [1, 1_000, "1 2 3 "],
    [4, 300, "1 2 3 4 5 6 "],
  ] as const) {
    a?.write([entry(first + 1)]);
    await clock.advance(lateMs);
    b?.write([entry(first), entry(first + 2)]);
    await clock.advance(2_000);
    expect(seen).toBe(expected);
  }
  left.abort();
  await reading;
});

test("the runs of a schedule do not displace the log of a service", () => {
  const merger = new LogMerger({ follow: true, signal: new AbortController().signal });
  const signals: AbortSignal[] = [];
  const open = (signal: AbortSignal) => {
    signals.push(signal);
    return new PassThrough({ objectMode: true });
  };
  for (let at = 0; at <= maxLogs; at++) merger.add(String(at), open, at > 0);
  expect(signals.slice(0, 3).map(({ aborted }) => aborted)).toEqual([false, true, false]);
});

test("parses the start of a query, which lifts the default limit on lines", () => {
  const now = Date.UTC(2026, 0, 10);
  const since = (text: string) => rangeOf({ since: text }, now).since;
  expect(["90s", "1d12h", "2026-01-09T10:00+02:00", "2026-01-09"].map(since)).toEqual([
    now - 90_000,
    Date.UTC(2026, 0, 8, 12),
    Date.UTC(2026, 0, 9, 8),
    new Date(2026, 0, 9).getTime(),
  ]);
  for (const wrong of ["", "10", "-5m", "yesterday", "2026-02-30", "2026-01-09T25:00"]) {
    expect(() => since(wrong), wrong).toThrow("neither an age nor a time");
  }
  expect(rangeOf({ since: "1m" }, now).all).toBe(true);
  expect(rangeOf({ since: "1m", lines: 5 }, now)).toMatchObject({ all: false, lines: 5 });
});

test("a pinned log outlasts any number of others", async () => {
  const merger = new LogMerger({ follow: false, signal: new AbortController().signal });
  merger.pin(() => Readable.from([[entry(0)]]));
  for (let name = 0; name <= maxLogs; name++)
    merger.add(String(name), () => Readable.from([[entry(1)]]));
  expect(await text(merger)).toBe(`0 ${"1 ".repeat(maxLogs)}`);
});
