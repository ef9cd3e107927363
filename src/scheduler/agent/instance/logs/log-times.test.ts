import { expect, test } from "vitest";
import { MemoryDisk } from "../../../../io/testing/memory-disk.ts";
import { SteppedClock } from "../../../../io/testing/stepped-clock.ts";
import { withFile } from "./log-files.ts";
import { LogIndexer } from "./log-indexer.ts";
import { LogTimes } from "./log-times.ts";

async function open(maxMarks?: number) {
  const log = { modifiedAt: 0, onChange: () => {} };
  const disk = Object.assign(new MemoryDisk(1), {
    modifiedAt: async () => log.modifiedAt,
    watchOnce: (_: string, onChange: () => void) => {
      log.onChange = onChange;
      return () => {};
    },
  });
  await disk.makeFolder("/i");
  const times = new LogTimes("/i", disk, maxMarks);
  const record = (end: number, at: number, begin = 0) => {
    log.modifiedAt = at;
    return times.record({ begin, end });
  };
  const marks = async (from: number, to: number) =>
    (await times.marksBetween(from, to)).map(({ position, at }) => `${position}@${at}`).join(" ");
  return { log, disk, times, record, marks };
}

test("keeps times in order, and forgets the marks of truncated lines", async () => {
  const { log, times, record, marks } = await open();
  await record(10, 100);
  await record(20, 200);
  await record(30, 150); // The clock has gone back.
  log.modifiedAt = 400;
  expect(await marks(5, 40)).toBe("10@100 20@200 30@200 40@400");
  expect(await marks(10, 15)).toBe("15@200");
  expect(await Promise.all([100, 101, 201].map((at) => times.positionAt(at)))).toEqual([
    undefined,
    10,
    30,
  ]);
  await record(12, 500, 10);
  expect(await marks(0, 12)).toBe("10@100 12@500");
});

test("a full index keeps recent marks and the ends of bursts, and no line becomes earlier", async () => {
  const { times, record } = await open(32);
  const timeOf = (line: number) => line + (line > 50 ? 1_000_000 : 0);
  for (let line = 1; line <= 200; line++) await record(line, timeOf(line));
  const marks = await times.marksBetween(0, 200);
  expect(marks.length).toBeLessThan(32);
  expect(marks.filter(({ position, at }) => at !== timeOf(position))).toEqual([]);
  expect(marks.map(({ position }) => position)).toEqual(expect.arrayContaining([50, 198, 199]));
});

test("the indexer marks each change, and slows down for a log that never pauses", async () => {
  const { log, disk, times } = await open();
  const clock = new SteppedClock();
  const file = await disk.open("/i/log", "create-exclusive");
  const collapseRange = async () => false;
  const indexer = new LogIndexer("/i", {
    disk,
    clock,
    collapseRange,
    rotations: new Map(),
    busyIndexers: new Set(),
  });
  indexer.start();
  for (let line = 1; line <= 300; line++) {
    await file.write(Buffer.from("\n"), 0, 1, line - 1);
    log.modifiedAt = line * 10;
    log.onChange();
    await clock.advance(10);
  }
  indexer.stop();
  expect(await times.marksBetween(0, 50)).toHaveLength(50);
  const bytes = await withFile(disk, "/i/times", "read", (index) => index.size());
  expect(bytes).toBeLessThan(200 * 16);
});
