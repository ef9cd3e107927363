import { mkdtempSync, renameSync, rmSync, symlinkSync, utimesSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, expect, test } from "vitest";
import { createLogger } from "../../base/log/logger.ts";
import type { Clock } from "../../io/time/clock.ts";
import { FileReloader, fingerprintOf } from "./file-reloader.ts";

let folder: string;
const lines: string[] = [];

beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), "portal-watch-"));
  lines.length = 0;
});

afterEach(() => rmSync(folder, { recursive: true }));

function start(file: string) {
  const timers: (() => void)[] = [];
  const time = { nowMs: 0 };
  const clock = {
    now: () => time.nowMs,
    setTimer(_: number, callback: () => void) {
      timers.push(callback);
      return { cancel: () => undefined };
    },
  } as unknown as Clock;
  const write = (line: string): void => void lines.push(line);
  const log = createLogger({ level: "info", format: "json", write, now: () => 0 });
  const loads: string[] = [];
  const applied: string[] = [];
  type Loaded = { files: string[]; fingerprint: string; reload(): Loaded };
  const load = (): Loaded => {
    const fingerprint = fingerprintOf([file]);
    loads.push(fingerprint);
    if (loads.length === 2) throw new Error("half written");
    return { files: [file], fingerprint, reload: load };
  };
  const loaded = load();
  const apply = (one: { fingerprint: string }): void => void applied.push(one.fingerprint);
  const watch = new FileReloader(loaded, apply, clock, log);
  const tick = async () => {
    timers.pop()?.();
    await expect.poll(() => timers.length).toBe(1);
  };
  return { watch, loads, applied, tick, time };
}

test("reloads changed files once, and keeps the old ones with one warning if loading fails", async () => {
  const file = join(folder, "cert.pem");
  writeFileSync(file, "1");
  const { watch, loads, applied, tick } = start(file);
  await tick();
  expect(loads).toHaveLength(1);
  writeFileSync(file, "22");
  for (let i = 0; i < 3; i++) watch.check();
  expect(loads).toHaveLength(2);
  expect(applied).toEqual([]);
  expect(lines.filter((line) => line.includes("kept the old certificates"))).toHaveLength(1);
  writeFileSync(file, "333");
  await tick();
  await tick();
  expect(loads).toHaveLength(3);
  expect(applied).toEqual([fingerprintOf([file])]);
  watch.close();
  writeFileSync(file, "4444");
  watch.check();
  expect(loads).toHaveLength(3);
});

test("detects a replaced file or a retargeted symlink even if size and time are unchanged", () => {
  const file = join(folder, "cert.pem");
  const at = new Date(1_000_000);
  for (const name of ["cert.pem", "next", "other"]) {
    writeFileSync(join(folder, name), "same");
    utimesSync(join(folder, name), at, at);
  }
  const { applied, watch } = start(file);
  renameSync(join(folder, "next"), file);
  watch.check(); // This load fails.
  const link = join(folder, "link");
  symlinkSync(join(folder, "other"), link);
  renameSync(link, file);
  watch.check();
  expect(applied).toHaveLength(1);
  rmSync(file);
  expect(fingerprintOf([file])).toBe("ENOENT");
  watch.close();
});

test("makes no blocking check while the periodic one is overdue", async () => {
  const file = join(folder, "cert.pem");
  writeFileSync(file, "1");
  const { watch, loads, tick, time } = start(file);
  writeFileSync(file, "22");
  const polled = tick();
  time.nowMs += 1000;
  watch.check();
  expect(loads).toHaveLength(1);
  await polled;
  expect(loads).toHaveLength(2);
});
