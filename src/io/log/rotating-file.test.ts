// Tests that log rotation follows lumberjack's rules for names, counts, ages and compression.

import { mkdtemp, readdir, readFile, rename, rm, stat, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { gunzipSync } from "node:zlib";
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { ManualClock } from "../testing/manual-clock.ts";
import { LogOutputs } from "./log-outputs.ts";
import { type LogRotation, RotatingFile } from "./rotating-file.ts";

vi.mock("node:fs/promises", async (original) => {
  const fs = await original<typeof import("node:fs/promises")>();
  return { ...fs, rename: vi.fn(fs.rename) };
});

let folder: string;
let nowMs: number;
const plain: LogRotation = {
  maxBytes: 100,
  maxAgeDays: 0,
  maxBackups: 0,
  isLocalTime: false,
  isCompressed: false,
};

beforeEach(async () => {
  folder = await mkdtemp(join(tmpdir(), "rotating-"));
  nowMs = Date.UTC(2026, 0, 2, 3, 4, 5, 678);
});
afterEach(() => rm(folder, { recursive: true, force: true }));

async function open(rotation: Partial<LogRotation> = {}) {
  const now = () => new Date(nowMs);
  const sink = new RotatingFile(join(folder, "log", "etcd.log"), { ...plain, ...rotation }, now);
  await sink.start();
  const errors: string[] = [];
  const outputs = new LogOutputs(new ManualClock(), { write: (text) => errors.push(text) });
  const output = outputs.add("etcd.log", sink);
  const write = (...lines: string[]) => {
    for (const line of lines) output.write(line);
    return output.whenIdle();
  };
  return { sink, errors, write, waitForCleanup: () => sink.waitForCleanup() };
}

const line = (mark: string) => `${mark.repeat(59)}\n`;
const names = async () => (await readdir(join(folder, "log"))).sort();

test("rotates a full file to a timestamped name without losing lines", async () => {
  const file = await open();
  for (const mark of ["a", "b", "c"]) {
    await file.write(line(mark));
    nowMs += 1000;
  }
  await file.waitForCleanup();
  expect(await names()).toEqual([
    "etcd-2026-01-02T03-04-06.678.log",
    "etcd-2026-01-02T03-04-07.678.log",
    "etcd.log",
  ]);
  const texts = await Promise.all(
    (await names()).map((name) => readFile(join(folder, "log", name), "utf8")),
  );
  expect(texts).toEqual([line("a"), line("b"), line("c")]);
  expect((await stat(join(folder, "log", "etcd.log"))).mode & 0o777).toBe(0o600);
});

test("keeps writing while another program prevents the rename", async () => {
  const file = await open();
  await file.write(line("a"));
  vi.mocked(rename).mockImplementationOnce(() => {
    throw Object.assign(new Error("busy"), { code: "EBUSY" });
  });
  for (const mark of ["b", "c"]) await file.write(line(mark));
  await file.waitForCleanup();
  const [backup = ""] = await names();
  expect(await readFile(join(folder, "log", backup), "utf8")).toBe(line("a") + line("b"));
});

test("does not overwrite a backup when it rotates several times in one millisecond", async () => {
  const file = await open();
  await file.write(...["a", "b", "c", "d"].map(line));
  await file.waitForCleanup();
  expect((await names()).length).toBe(4);
});

test("deletes excess and expired backups, compresses the rest and leaves other files alone", async () => {
  const file = await open({ maxBackups: 2, maxAgeDays: 1, isCompressed: true });
  await writeFile(join(folder, "log", "etcd-2025-12-31T00-00-00.000.log"), "old");
  await writeFile(join(folder, "log", "etcd-other.log"), "not ours");
  for (const mark of ["a", "b", "c", "d"]) {
    await file.write(line(mark));
    nowMs += 1000;
  }
  await file.waitForCleanup();
  expect(await names()).toEqual([
    "etcd-2026-01-02T03-04-07.678.log.gz",
    "etcd-2026-01-02T03-04-08.678.log.gz",
    "etcd-other.log",
    "etcd.log",
  ]);
  const zipped = await readFile(join(folder, "log", "etcd-2026-01-02T03-04-08.678.log.gz"));
  expect(gunzipSync(zipped).toString()).toBe(line("c"));
});

test("appends to an existing file until it reaches the size limit", async () => {
  await (await open()).write(line("a"));
  const again = await open();
  await again.write("short\n");
  await again.write(line("b"));
  await again.waitForCleanup();
  expect(await readFile(join(folder, "log", "etcd.log"), "utf8")).toBe(line("b"));
  expect((await names()).length).toBe(2);
});

test("keeps its lines and retries when the new file cannot be opened", async () => {
  const file = await open();
  await file.write(line("a"));
  vi.spyOn(file.sink, "open").mockRejectedValueOnce(new Error("EMFILE"));
  await file.write(line("b"), line("c"));
  await file.waitForCleanup();
  const texts = (await names()).map((name) => readFile(join(folder, "log", name), "utf8"));
  expect(await Promise.all(texts)).toEqual([line("a") + line("b"), line("c")]);
  expect(file.errors).toEqual([expect.stringContaining("EMFILE")]);
});
