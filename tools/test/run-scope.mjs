// Owns the processes and temporary files of one test run, so that none remain however the run ends.
//
// A process group is not enough, because agents, guards and workers deliberately leave theirs and
// outlive their parents. They all inherit TMPDIR, however, which is unique to this run. Without
// /proc, only the process groups are killed.

import { spawn } from "node:child_process";
import { once } from "node:events";
import { chmodSync, existsSync, mkdtempSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { isWindows } from "../platform.mjs";
import { root, say } from "../support.mjs";

export class RunScope {
  /** The name is short because socket paths inside it are limited to about 100 bytes. */
  folder = mkdtempSync(join(tmpdir(), "pt"));
  #children = new Set();

  constructor() {
    // Some tests start workers as another user.
    chmodSync(this.folder, 0o711);
  }

  /** Runs a command and resolves to its exit status, which is null if a signal ended it. */
  async run([program, ...words], cwd = root) {
    const child = spawn(program, words, {
      cwd,
      env: { ...process.env, TMPDIR: this.folder, ...(isWindows && { TEMP: this.folder }) },
      stdio: ["ignore", "inherit", "inherit"],
      // Only the runner may receive Ctrl-C. Servers that received it would fail their tests.
      // On Windows, a detached process would lose the console that it prints to.
      detached: !isWindows,
    });
    this.#children.add(child);
    const [status] = await once(child, "close").finally(() => this.#children.delete(child));
    return status;
  }

  endProcesses() {
    // On Windows, each Node process takes its children with it.
    if (isWindows) return void [...this.#children].map((child) => child.kill());
    const groups = [...this.#children].map(({ pid }) => -pid);
    // Stop all processes before killing them, so that none can spawn another or report another's
    // death.
    for (const group of groups) signal(group, "SIGSTOP");
    const ours = new Set();
    for (let known = -1; known < ours.size; ) {
      known = ours.size;
      for (const { pid, parent, temporary } of listProcesses()) {
        if (!ours.has(parent) && !`${temporary}/`.startsWith(`${this.folder}/`)) continue;
        ours.add(pid);
        signal(pid, "SIGSTOP");
      }
    }
    for (const pid of [...groups, ...ours]) signal(pid, "SIGKILL");
  }

  close() {
    this.endProcesses();
    this.#awaitUnmounts();
    try {
      rmSync(this.folder, { recursive: true, force: true, maxRetries: 3 });
    } catch (error) {
      say(`could not remove ${this.folder}: ${error.message}`);
    }
  }

  /** A killed test's cleanup shell needs a moment to unmount its disks. This blocks the thread. */
  #awaitUnmounts() {
    const hasMounts = () =>
      existsSync("/proc/mounts") &&
      readFileSync("/proc/mounts", "utf8").includes(` ${this.folder}/`);
    for (let waitedMs = 0; waitedMs < 10_000 && hasMounts(); waitedMs += 100)
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 100);
  }
}

function listProcesses() {
  const pids = existsSync("/proc") ? readdirSync("/proc").map(Number).filter(Boolean) : [];
  return pids.flatMap((pid) => {
    try {
      const read = (name) => readFileSync(`/proc/${pid}/${name}`, "utf8");
      const parent = Number(/^PPid:\s*(\d+)/m.exec(read("status"))[1]);
      const setting = read("environ")
        .split("\0")
        .find((one) => one.startsWith("TMPDIR="));
      return [{ pid, parent, temporary: setting?.slice("TMPDIR=".length) }];
    } catch {
      // The process has exited or belongs to another user.
      return [];
    }
  });
}

function signal(pid, name) {
  try {
    process.kill(pid, name);
  } catch {
    // The process has already exited.
  }
}
