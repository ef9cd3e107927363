// Tests log rotation and reading, on a real disk and on a full in-memory disk.
import { spawn } from "node:child_process";
import {
  appendFileSync,
  closeSync,
  mkdtempSync,
  openSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeEach, describe, expect, test, vi } from "vitest";
import { patience } from "../../../../base/testing/patience.ts";
import { type Disk, systemDisk } from "../../../../io/disk/disk.ts";
import { systemProcesses } from "../../../../io/process/processes.ts";
import { MemoryDisk } from "../../../../io/testing/memory-disk.ts";
import { systemClock } from "../../../../io/time/clock.ts";
import { canCollapseRange, systemCollapseRange } from "./collapse-range.ts";
import { listLogs } from "./log-files.ts";
import { LogReader, type LogReaderOptions } from "./log-reader.ts";
import { LogRotation } from "./log-rotation.ts";

const root = mkdtempSync(join(tmpdir(), "portal-logs-"));
const dependencies = { disk: systemDisk, clock: systemClock };
let folder = "";

beforeEach(() => {
  folder = mkdtempSync(join(root, "instance-"));
});
afterAll(() => rmSync(root, { recursive: true, force: true }));

const append = (text: string): void => appendFileSync(join(folder, "log"), text);
const collapseRange = systemCollapseRange(systemProcesses());
const canCut = await canCollapseRange(root, { disk: systemDisk, collapseRange });
const rotation = (maxBytes: number, files: number) =>
  new LogRotation({ folder, rules: { maxBytes, files } }, { disk: systemDisk, collapseRange });
/** Creates a rotation that truncates, as on file systems that cannot collapse ranges. */
const emptying = (maxBytes: number, files: number, disk: Disk = systemDisk, at = folder) =>
  new LogRotation(
    { folder: at, rules: { maxBytes, files } },
    { disk, collapseRange: async () => false },
  );
const numbered = (from: number, to: number): string =>
  Array.from({ length: to - from }, (_, at) => `line ${from + at}\n`).join("");

async function read(options: Partial<LogReaderOptions>): Promise<string> {
  const reader = new LogReader({ folder, lines: 10, follow: false, ...options }, dependencies);
  const chunks: Buffer[] = [];
  for await (const chunk of reader) {
    expect(chunk.length).toBeLessThanOrEqual(64 * 1024);
    chunks.push(Buffer.from(chunk));
  }
  return Buffer.concat(chunks).toString();
}

describe("rotation", () => {
  test("keeps the configured number of files, and does not rotate a small log", async () => {
    append("small\n");
    expect(await emptying(10, 2).rotate()).toBe(6);
    for (const text of ["aaaaaaaaaa\n", "bbbbbbbbbb\n", "cccccccccc\n"]) {
      writeFileSync(join(folder, "log"), text);
      expect(await emptying(10, 2).rotate()).toBe(0);
    }
    expect(readdirSync(folder).sort()).toEqual(["log", "log.2", "log.3", "log.skip-0-33"]);
    expect(readFileSync(join(folder, "log.3"), "utf8")).toBe("cccccccccc\n");
  });

  test("splits a log far beyond its limit into as many files of whole lines as allowed", async () => {
    for (const make of [rotation, emptying]) {
      folder = mkdtempSync(join(root, "instance-"));
      append(numbered(0, 50_000));
      await make(20_000, 5).rotate();
      const { rotated } = await listLogs(systemDisk, folder);
      expect(rotated).toHaveLength(5);
      const texts = rotated.map((number) => readFileSync(join(folder, `log.${number}`), "utf8"));
      for (const text of texts) expect(text).toMatch(/^(line \d+\n)+$/);
      const kept = await read({ lines: 100_000 });
      expect(kept.length).toBeGreaterThan(100_000 - 100);
      expect(numbered(0, 50_000).endsWith(kept)).toBe(true);
    }
  });

  test("recovers a log.part file left by an earlier release", async () => {
    append("new\n");
    writeFileSync(join(folder, "log.part"), "the old lines\n");
    await emptying(10, 2).rotate();
    expect(readdirSync(folder).sort()).toEqual(["log", "log.1"]);
    writeFileSync(join(folder, "log.part"), "ne");
    await emptying(10, 2).rotate();
    expect(readdirSync(folder).sort()).toEqual(["log", "log.1"]);
  });

  test("deletes old files and then discards lines when the disk is full", async () => {
    const disk = new MemoryDisk(1);
    await disk.makeFolder("/i");
    for (const name of ["log.1", "log.2", "log"]) {
      const file = await disk.open(`/i/${name}`, "create-exclusive");
      await file.write(Buffer.alloc(100_000, name), 0, 100_000, 0);
      await file.close();
    }
    disk.capacityBytes = 300_200;
    const full = emptying(50_000, 5, disk, "/i");
    expect(await full.rotate()).toBe(0);
    expect(await disk.list("/i")).toEqual(["log", "log.2", "log.3", "log.skip-0-100000"]);
    expect(full.takeDiscardedBytes()).toBe(0);
    disk.capacityBytes = 200_000;
    const file = await disk.open("/i/log", "read-write");
    disk.capacityBytes = 300_000;
    await file.write(Buffer.alloc(100_000), 0, 100_000, 0);
    disk.capacityBytes = 10_000;
    expect(await full.rotate()).toBe(0);
    expect(await disk.list("/i")).toEqual(["log", "log.skip-0-200000"]);
    expect(full.takeDiscardedBytes()).toBe(100_000);
  });
});

describe("the last lines", () => {
  test("come from the current file, with or without a final line feed", async () => {
    append(numbered(0, 20));
    expect(await read({ lines: 3 })).toBe(numbered(17, 20));
    append("half");
    expect(await read({ lines: 2 })).toBe("line 19\nhalf");
    expect(await read({ lines: 0 })).toBe("");
    expect(await read({ lines: 1_000 })).toBe(`${numbered(0, 20)}half`);
  });

  test("can span rotated files and several buffers", async () => {
    for (let from = 0; from < 30_000; from += 10_000) {
      append(numbered(from, from + 10_000));
      await rotation(80_000, 5).rotate();
    }
    expect(await read({ lines: 5 })).toBe(numbered(29_995, 30_000));
    append(numbered(30_000, 30_005));
    expect(await read({ lines: 15_000 })).toBe(numbered(15_005, 30_005));
    expect(await read({ lines: 100_000 })).toBe(numbered(0, 30_005));
  });

  test("are empty if the log does not exist", async () => {
    expect(await read({ lines: 5 })).toBe("");
  });
});

test("following loses and repeats nothing while the files are rotated", async () => {
  const stop = new AbortController();
  append(numbered(0, 10));
  let seen = "";
  const reader = new LogReader(
    { folder, lines: 5, follow: true, signal: stop.signal },
    dependencies,
  );
  const reading = (async () => {
    for await (const chunk of reader) seen += Buffer.from(chunk).toString();
  })();
  await vi.waitFor(() => expect(seen).toBe(numbered(5, 10)), patience);
  const rotating = rotation(2_000, 100);
  for (let from = 10; from < 5_010; from += 100) {
    append(numbered(from, from + 100));
    await rotating.rotate();
    if (from % 500 === 10) await new Promise((resolve) => setTimeout(resolve, 20));
  }
  await vi.waitFor(() => expect(seen.endsWith("line 5009\n")).toBe(true), patience);
  append("and on\n");
  await vi.waitFor(() => expect(seen.endsWith("and on\n")).toBe(true), patience);
  stop.abort();
  await reading;
  expect(seen).toBe(`${numbered(5, 5_010)}and on\n`);
});

test("following repeats nothing when rotation deletes lines that were already read", async () => {
  for (const make of [rotation, emptying]) {
    folder = mkdtempSync(join(root, "instance-"));
    const stop = new AbortController();
    let seen = "";
    const reader = new LogReader(
      { folder, lines: 5, follow: true, signal: stop.signal },
      dependencies,
    );
    const reading = (async () => {
      for await (const chunk of reader) seen += Buffer.from(chunk).toString();
    })();
    for (let from = 0; from < 8_000; from += 2_000) {
      append(numbered(from, from + 2_000));
      const end = `line ${from + 1_999}\n`;
      await vi.waitFor(() => expect(seen.endsWith(end)).toBe(true), patience);
      await make(5_000, 1).rotate();
    }
    append("and on\n");
    await vi.waitFor(() => expect(seen.endsWith("and on\n")).toBe(true), patience);
    stop.abort();
    await reading;
    expect(seen.slice(seen.indexOf("line 2000\n"))).toBe(`${numbered(2_000, 8_000)}and on\n`);
  }
});

test.runIf(canCut)("loses no output after a program truncates its own log", async () => {
  append(numbered(0, 1_000));
  await rotation(5_000, 5).rotate();
  expect((await listLogs(systemDisk, folder)).skip).toBeGreaterThan(0);
  writeFileSync(join(folder, "log"), numbered(1_000, 1_500));
  await rotation(50_000, 5).rotate();
  expect(await read({ lines: 500 })).toBe(numbered(1_000, 1_500));
});

/** A program that writes `count` numbered lines as fast as it can, 700 lines per write. */
const writer = `
  const { writeSync } = require("node:fs");
  const [, name, count] = process.argv;
  for (let n = 0; n < count; ) {
    let text = "";
    for (let lines = 0; lines < 700 && n < count; lines++) text += name + " " + n++ + " " + "x".repeat(n % 90) + "\\n";
    writeSync(1, text);
  }`;

test.runIf(canCut)(
  "keeps every line intact and in order while several processes write at full speed",
  async () => {
    const count = 300_000;
    const output = openSync(join(folder, "log"), "a");
    const writers = ["a", "b"].map((name) =>
      spawn(process.execPath, ["-e", writer, name, String(count)], {
        stdio: ["ignore", output, output],
      }),
    );
    closeSync(output);
    let left = writers.length;
    for (const one of writers) one.once("exit", () => left--);
    const rules = { maxBytes: 1_000_000, files: 100 };
    let rotations = 0;
    for (; left > 0; rotations++) {
      // Use a new rotation each time, as a restarted agent would.
      await new LogRotation({ folder, rules }, { disk: systemDisk, collapseRange }).rotate();
    }
    expect(rotations).toBeGreaterThan(3);
    const next = { a: 0, b: 0 };
    for (const line of (await read({ lines: 1_000_000 })).trimEnd().split("\n")) {
      const [name, number, text] = line.split(" ") as ["a" | "b", string, string];
      if (Number(number) !== next[name] || text.length !== (next[name] + 1) % 90) {
        throw new Error(`after ${JSON.stringify(next)} comes ${line}`);
      }
      next[name]++;
    }
    expect(next).toEqual({ a: count, b: count });
  },
);

test("a crash at any step of a rotation loses and duplicates no lines", async () => {
  const text = numbered(0, 5_000);
  for (const canCut of [true, false]) {
    for (let steps = 0, isKilled = true; isKilled; steps++) {
      const disk = new MemoryDisk(1);
      await disk.makeFolder("/i");
      const log = await disk.open("/i/log", "create-exclusive");
      await log.write(Buffer.from(text), 0, text.length, 0);
      // Emulates the kernel's atomic collapse of a range.
      const collapseRange = async (path: string, bytes: number): Promise<boolean> => {
        if (!canCut) return false;
        const file = await disk.open(path, "read-write");
        const rest = Buffer.alloc((await file.size()) - bytes);
        await file.read(rest, bytes);
        await file.write(rest, 0, rest.length, 0);
        await file.truncate(rest.length);
        await file.close();
        return true;
      };
      const options = { folder: "/i", rules: { maxBytes: 20_000, files: 9 } };
      const wrapped = dyingAfter(steps, { disk, collapseRange });
      isKilled = await new LogRotation(options, wrapped).rotate().then(
        () => false,
        () => true,
      );
      await new LogRotation(options, { disk, collapseRange }).rotate();
      const reader = new LogReader(
        { folder: "/i", lines: 100_000, follow: false },
        { disk, clock: systemClock },
      );
      let kept = "";
      for await (const chunk of reader) kept += Buffer.from(chunk).toString();
      if (kept !== text)
        throw new Error(`killed after ${steps} steps: ${kept.length} bytes are left`);
    }
  }
});

/** Wraps the dependencies so that every call fails after the first `steps` calls. */
function dyingAfter<World extends { readonly disk: Disk }>(steps: number, world: World): World {
  let left = steps;
  const wrapped = <Value extends object>(value: Value): Value =>
    new Proxy(value, {
      get(target, name) {
        const member = Reflect.get(target, name);
        if (typeof member !== "function") {
          return typeof member === "object" && member !== null ? wrapped(member) : member;
        }
        return async (...args: unknown[]) => {
          // The system closes the files of a dead process.
          if (name !== "close" && left-- <= 0) throw new Error("killed");
          const result: unknown = await member.apply(target, args);
          return typeof result === "object" && result !== null && !Array.isArray(result)
            ? wrapped(result)
            : result;
        };
      },
    });
  return wrapped(world);
}
