// Simulates the lock of macOS, the BSDs and Windows on Linux, with an `open` that takes a flock
// when it gets the system's flag.

import { type StdioOptions, spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import fs from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, describe, expect, onTestFinished, test, vi } from "vitest";
import type { Platform } from "../platform/types.ts";
import { macos } from "../platform/unix.ts";
import { windows as onWindows } from "../platform/windows.ts";
import { lockByOpening, type OpenLockSystem } from "./open-lock.ts";

let root: string;
let folder: string;
let file: string;
beforeEach(() => {
  root = fs.mkdtempSync(join(tmpdir(), "lock-"));
  // This path is too long for a socket address.
  folder = join(root, "long".repeat(40));
  file = join(folder, "LOCK");
  fs.mkdirSync(join(folder, "member"), { recursive: true });
});
afterEach(() => fs.rmSync(root, { recursive: true, force: true }));

function fail(code: string): never {
  throw Object.assign(new Error(code), { code });
}

function locking(platform: Platform, flag: number, busyCode: string): OpenLockSystem {
  return {
    platform,
    open(path, flags) {
      expect(flags & flag).toBe(flag);
      const descriptor = fs.openSync(path, flags & ~flag);
      const stdio: StdioOptions = ["ignore", "ignore", "ignore", descriptor];
      if (spawnSync("flock", ["-x", "-n", "3"], { stdio }).status === 0) return descriptor;
      fs.closeSync(descriptor);
      return fail(busyCode);
    },
  };
}

const bsd = locking(macos, 0x20 | 0x4, "EAGAIN");
const windows = locking(onWindows, 0x1000_0000, "EBUSY");
const ignoring: OpenLockSystem = {
  platform: macos,
  open: (path, flags) => fs.openSync(path, flags),
};
const refusing: OpenLockSystem = { platform: macos, open: () => fail("ENOTSUP") };

const lock = (system: OpenLockSystem, at = folder) =>
  lockByOpening({ folder: at, file: join(at, "LOCK"), inner: join(at, "member") }, system);

describe.runIf(process.platform === "linux").each([
  ["O_EXLOCK", bsd, 0],
  ["share modes", windows, 0],
  ["a flag that is ignored", ignoring, 1],
  ["a flag that is refused", refusing, 1],
])("with %s", (_, system, sockets) => {
  test("exactly one of several contenders wins after a crash, whichever path they use", async () => {
    // The PID of the crashed holder has been reused.
    fs.writeFileSync(file, `${process.ppid}\n`);
    fs.symlinkSync(folder, join(root, "link"));
    const paths = [folder, join(root, "link"), folder];
    const held = (await Promise.all(paths.map((path) => lock(system, path)))).filter(Boolean);
    // Contenders with sockets may all give way if they collide in every attempt.
    if (sockets > 0 && held.length === 0) held.push(await lock(system));
    expect(held).toHaveLength(1);
    expect(fs.readdirSync(folder)).toHaveLength(2 + sockets);
    // This is how an earlier release reads the file.
    expect(Number(fs.readFileSync(file, "utf8"))).toBe(process.pid);
    await held[0]?.release();
    expect(fs.readdirSync(folder)).toEqual(["member"]);
  });

  test("ignores a PID file from before the last boot", async () => {
    fs.writeFileSync(file, String(process.ppid));
    fs.utimesSync(file, 1, 1);
    const held = await lock(system);
    expect(held).toBeDefined();
    await held?.release();
  });

  test("respects the PID file of an earlier release while its process is alive", async () => {
    fs.writeFileSync(file, String(process.ppid));
    await expect(lock(system)).rejects.toThrow(`Stop process ${process.ppid}`);
    expect(fs.readFileSync(file, "utf8")).toBe(String(process.ppid));
    fs.writeFileSync(file, String(spawnSync("true").pid));
    const held = await lock(system);
    expect(held).toBeDefined();
    await held?.release();
  });
});

describe.runIf(process.platform === "linux")("edge cases", () => {
  test("the lock survives the removal of its file, and excludes a caller without an inner directory", async () => {
    const held = await lock(bsd);
    expect(await lockByOpening({ folder, file, inner: undefined }, bsd)).toBeUndefined();
    fs.rmSync(file);
    expect(await lock(bsd)).toBeUndefined();
    await held?.release();
  });

  test("a lock on a file that has just been removed does not count", async () => {
    const open = (path: string, flags: number) => {
      const descriptor = bsd.open(path, flags);
      fs.rmSync(path);
      return descriptor;
    };
    expect(
      await lockByOpening({ folder, file, inner: undefined }, { ...bsd, open }),
    ).toBeUndefined();
  });

  test("Windows retries while another program briefly has the file open", async () => {
    const open = vi.fn(windows.open).mockImplementationOnce(() => fail("EBUSY"));
    const held = await lock({ ...windows, open });
    expect(held).toBeDefined();
    await held?.release();
  });

  test("outside Linux, killing the holder frees the lock even if its child survives", async () => {
    const program = `
      import { spawn } from "node:child_process";
      Object.defineProperty(process, "platform", { value: "darwin" });
      const { lockDirectory } = await import("./dist/src/io/lock/directory-lock.js");
      await lockDirectory(process.argv[1]);
      console.log(spawn("sleep", ["600"]).pid);`;
    const holder = spawn(process.execPath, ["--input-type=module", "-e", program, folder]);
    onTestFinished(() => void holder.kill("SIGKILL"));
    const child = Number((await once(holder.stdout, "data"))[0]);
    onTestFinished(() => void process.kill(child));
    expect(await lock(ignoring)).toBeUndefined();
    holder.kill("SIGKILL");
    await once(holder, "exit");
    const held = await lock(ignoring);
    expect(held).toBeDefined();
    await held?.release();
    expect(fs.readdirSync(folder)).toEqual(["member"]);
  });
});
