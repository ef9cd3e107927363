import { expect, test } from "vitest";
import { type Logger, silentLogger } from "../../base/log/logger.ts";
import { ManualClock } from "../testing/manual-clock.ts";
import type { Disk, DiskFile } from "./disk.ts";
import { DiskMonitor } from "./disk-monitor.ts";
import { monitoredDisk } from "./monitored-disk.ts";

/** Returns a monitored disk on which every operation hangs until `finish` is called. */
async function open() {
  const clock = new ManualClock();
  let pausedMs = 0;
  const lines: string[] = [];
  const log = (level: string) => (text: string, fields?: { path?: string }) =>
    lines.push([level, text, fields?.path ?? []].flat().join(" | "));
  const logger = { ...silentLogger, named: () => ({ warn: log("warn"), error: log("error") }) };
  const monitor = new DiskMonitor(
    { slowMs: 100 },
    {
      clock: {
        now: () => clock.now() + pausedMs,
        wallNow: () => 0,
        setTimer: (ms, callback) => clock.setTimer(ms, callback),
      },
      logger: logger as unknown as Logger,
    },
  );
  const pause = (ms: number) => {
    pausedMs += ms;
    return 0;
  };
  const waiting: ((result: unknown) => void)[] = [];
  const hang = () => new Promise((resolve) => waiting.push(resolve));
  const hanging = (names: string) => Object.fromEntries(names.split(" ").map((one) => [one, hang]));
  const inner = {
    ...hanging("read write datasync truncate size hasName close"),
    readNow: (_: unknown, ms: number) => pause(ms),
  };
  const disk = monitoredDisk(
    hanging(
      "open list exists makeFolder rename link remove removeGently syncFolder modifiedAt createdAt freeBytes",
    ) as unknown as Disk,
    monitor,
  );
  const finish = async () => {
    for (const resolve of waiting.splice(0)) resolve(inner);
    await new Promise((resolve) => setImmediate(resolve));
  };
  const [file] = await Promise.all([disk.open("/d/f", "read-write"), finish()]);
  return { clock, monitor, disk, file, lines, finish, pause };
}

const bytes = new Uint8Array(1);

test("notices every kind of operation that hangs", async () => {
  const { disk, file } = await open();
  for (const name of [...Object.keys(disk), ...Object.keys(file)]) {
    if (name === "readNow") continue;
    const { clock, monitor, ...world } = await open();
    if (name in disk) void world.disk[name as "rename"]("/d/a", "read");
    else void world.file[name as keyof DiskFile & "write"](bytes, 0, 1, 0);
    clock.advance(7500);
    expect([name, monitor.state, monitor.hasStuckThread]).toEqual([name, "hung", true]);
  }
});

test("reports a slow disk, then a hung one once a minute, and then the recovery", async () => {
  const { clock, monitor, file, lines, finish } = await open();
  void file.datasync();
  clock.advance(900);
  expect([monitor.state, monitor.problem, lines]).toEqual(["well", undefined, []]);
  clock.advance(61_200);
  await finish();
  expect([monitor.state, monitor.stallMs]).toEqual(["slow", 0]);
  clock.advance(10_000);
  expect([monitor.state, monitor.recentStallMs]).toEqual(["well", 0]);
  expect(lines).toEqual([
    "warn | the disk is slow: a sync waited for 1s | /d/f",
    "error | the disk is hung: a sync has been waiting for 2s | /d/f",
    "error | the disk is hung: a sync has been waiting for 1m2s | /d/f",
    "warn | the disk responds promptly again",
  ]);
});

test("does not log every operation of a disk that stays slow", async () => {
  const { clock, file, lines, finish } = await open();
  for (let round = 0; round < 20; round++) {
    void file.datasync();
    clock.advance(2500);
    await finish();
    clock.advance(250);
  }
  expect(lines).toHaveLength(2);
});

test("allows a sync the time that its bytes need", async () => {
  const { clock, monitor, file, finish } = await open();
  await Promise.all([file.write(bytes, 0, 100_000_000, 0), finish()]);
  void file.datasync();
  clock.advance(5500);
  expect(monitor.state).toBe("well");
  clock.advance(1500);
  expect(monitor.state).toBe("hung");
});

test("does not blame the disk for a pause of the process", async () => {
  const { clock, monitor, file, pause } = await open();
  void file.datasync();
  pause(60_000);
  clock.advance(250);
  expect([monitor.state, monitor.recentStallMs]).toEqual(["well", 0]);
});

test("reports a synchronous read that blocked the event loop", async () => {
  const { clock, monitor, file, lines } = await open();
  file.readNow(bytes, 900, 0);
  expect(monitor.state).toBe("well");
  file.readNow(bytes, 1500, 0);
  expect(lines).toEqual(["warn | the disk is slow: a blocking read waited for 1.5s | /d/f"]);
  clock.advance(500);
  expect([monitor.stallMs, monitor.hasStuckThread]).toEqual([1500, false]);
  clock.advance(500);
  expect([monitor.stallMs, monitor.state]).toEqual([0, "slow"]);
});
