// Checks that only one process at a time can lock a directory, even across containers.
import { type StdioOptions, spawnSync } from "node:child_process";
import { closeSync, openSync } from "node:fs";
import { mkdir, mkdtemp, readdir, rename, rm, writeFile } from "node:fs/promises";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { join, relative } from "node:path";
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { lockDirectory, lockFileName } from "./directory-lock.ts";
import { takeFlock } from "./flock.ts";
import { isHeldBySocket, lockBySocket } from "./socket-lock.ts";

let folder: string;
beforeEach(async () => {
  folder = await mkdtemp(join(tmpdir(), "lock-"));
});
afterEach(async () => {
  vi.unstubAllEnvs();
  await rm(folder, { recursive: true, force: true });
});

test("a locked directory cannot be locked again until it is released", async () => {
  const lock = await lockDirectory(folder);
  await expect(lockDirectory(folder)).rejects.toThrow(`${folder}: another process is using it`);
  await lock.release();
  await (await lockDirectory(folder)).release();
});

// A process in another network namespace sees only the lock that is inside the directory.
test.runIf(process.platform === "linux")("takes a flock inside the directory", async () => {
  const inner = join(folder, "inner");
  await mkdir(inner);
  for (const place of [undefined, inner]) {
    const take = () =>
      place ? takeFlock(place, "existing") : takeFlock(join(folder, lockFileName), "file");
    const lock = await lockDirectory(folder, place);
    expect((await take()).isHeld).toBe(false);
    // A socket here would break programs that copy directories.
    expect(await readdir(inner)).toEqual([]);
    await lock.release();
    const other = await take();
    expect(other.isHeld).toBe(true);
    await expect(lockDirectory(folder, place)).rejects.toThrow("perhaps in another container");
    other.release();
    await (await lockDirectory(folder, place)).release();
  }
  expect(await readdir(folder)).toEqual([lockFileName, "inner"]);
});

test.runIf(process.platform === "linux")(
  "falls back to a socket in the directory if flock is missing",
  async () => {
    vi.stubEnv("PATH", folder);
    const lock = await lockDirectory(folder);
    expect(await readdir(folder)).toHaveLength(2);
    expect(await lockBySocket(folder)).toBeUndefined();
    await lock.release();
    const other = await lockBySocket(folder);
    expect(other).toBeDefined();
    await expect(lockDirectory(folder)).rejects.toThrow("perhaps in another container");
    await other?.release();
    await (await lockDirectory(folder)).release();
    expect(await readdir(folder)).toEqual([lockFileName]);
  },
);

test.runIf(process.platform === "linux")(
  "a process with flock respects the socket of a process without it",
  async () => {
    const other = await lockBySocket(folder);
    await expect(lockDirectory(folder)).rejects.toThrow("perhaps in another container");
    await other?.release();
    await leaveSocket("lock-0123456789ab");
    await (await lockDirectory(folder)).release();
    expect(await readdir(folder)).toEqual([lockFileName]);
  },
);

test.runIf(process.platform === "linux")(
  "a flock that does not exclude is not trusted",
  async () => {
    await writeFile(join(folder, "flock"), "#!/bin/sh\nexit 0\n", { mode: 0o755 });
    vi.stubEnv("PATH", folder);
    const lock = await lockDirectory(folder);
    expect(await isHeldBySocket(folder)).toBe(true);
    await lock.release();
  },
);

test("a second release leaves the next holder's lock alone", async () => {
  const first = await lockDirectory(folder);
  await first.release();
  const second = await lockDirectory(folder);
  await first.release();
  await expect(lockDirectory(folder)).rejects.toThrow("another process");
  await second.release();
});

// This is what `flock FOLDER portal backup ...` does.
test.runIf(process.platform === "linux")(
  "a parent process may hold a flock on the directory itself",
  async () => {
    const descriptor = openSync(folder, "r");
    const stdio: StdioOptions = ["ignore", "ignore", "ignore", descriptor];
    expect(spawnSync("flock", ["-x", "-n", "3"], { stdio }).status).toBe(0);
    await (await lockDirectory(folder)).release();
    closeSync(descriptor);
  },
);

/** Leaves a dead socket behind, as a killed process would. */
async function leaveSocket(name: string): Promise<void> {
  const server = createServer();
  await new Promise<void>((resolve) => server.listen(join(folder, "socket"), resolve));
  await rename(join(folder, "socket"), join(folder, name));
  await new Promise((resolve) => server.close(resolve));
}

test.runIf(process.platform === "linux")("removes the sockets of dead processes", async () => {
  await leaveSocket("lock-0123456789ab");
  await leaveSocket("lock-ba9876543210.new");
  expect(await readdir(folder)).toHaveLength(2);
  const held = await lockBySocket(folder);
  expect(await readdir(folder)).toHaveLength(1);
  await held?.release();
  expect(await readdir(folder)).toEqual([]);
});

test.runIf(process.platform === "linux")(
  "locks a directory that cannot contain sockets",
  async () => {
    await (await lockDirectory("/proc/self")).release();
  },
);

test.runIf(process.platform === "linux")(
  "concurrent contenders never hold the lock at the same time",
  async () => {
    let holders = 0;
    let wins = 0;
    const contend = async () => {
      for (let round = 0; round < 5; round++) {
        const held = await lockBySocket(folder);
        if (!held) continue;
        holders++;
        wins++;
        expect(holders).toBe(1);
        await new Promise((resolve) => setImmediate(resolve));
        expect(holders).toBe(1);
        holders--;
        await held.release();
      }
    };
    await Promise.all([contend(), contend(), contend(), contend(), contend(), contend()]);
    expect(wins).toBeGreaterThan(0);
    expect(await readdir(folder)).toEqual([]);
  },
);

test("works with long and relative paths", async () => {
  const long = join(folder, "long".repeat(40));
  await mkdir(long);
  const lock = await lockDirectory(long);
  await expect(lockDirectory(relative(process.cwd(), long))).rejects.toThrow("another process");
  await lock.release();
  await (await lockDirectory(relative(process.cwd(), long))).release();
});
