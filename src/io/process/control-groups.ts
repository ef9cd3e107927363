// Linux's control groups (cgroup v2) as an input: limits on what a group of processes may use, and a way to kill them
// that none escapes. Only where this process may make them: as root, or in a service with `Delegate=yes`.

import { constants } from "node:fs";
import { access, mkdir, readFile, rmdir, writeFile } from "node:fs/promises";
import { join } from "node:path";

export interface ControlGroupLimits {
  readonly memoryBytesMax?: number | undefined;
  /** 0.5 is half a core. */
  readonly cpuMax?: number | undefined;
}

export interface ControlGroup {
  /** Its folder. */
  readonly path: string;
  /** Moves a process into it; what that starts from then on is born there. */
  add(pid: number): Promise<void>;
  /** All that are in it, at once. */
  kill(): void;
  /** Of those that are in it. */
  pids(): Promise<number[]>;
  /** How often somebody in it was killed because of the limit of memory. */
  outOfMemoryKills(): Promise<number>;
  /** When nobody is left in it. */
  remove(): Promise<void>;
}

export interface ControlGroups {
  /** Undefined where this process may not. One without limits is made only where control groups were handed to it. */
  create(name: string, limits: ControlGroupLimits): Promise<ControlGroup | undefined>;
  /** One that an earlier process has made. */
  open(path: string): ControlGroup;
}

const cgroupRoot = "/sys/fs/cgroup";
const cpuPeriodUs = 100_000;

/** The machine's. `root` and `ownProcess` are for tests. */
export function systemControlGroups(
  root = cgroupRoot,
  ownProcess = "/proc/self/cgroup",
): ControlGroups {
  let parent: Promise<string | undefined> | undefined;
  return {
    async create(name, limits) {
      const isLimited = limits.memoryBytesMax !== undefined || limits.cpuMax !== undefined;
      if (!isLimited && !(await isDelegated(ownProcess))) return undefined;
      parent ??= findParent(root, ownProcess).catch(() => undefined);
      const folder = await parent;
      if (folder === undefined) return undefined;
      const path = join(folder, name.replaceAll(/[^\w.-]/g, "_"));
      try {
        await mkdir(path, { recursive: true });
        if (!isLimited) return new SystemControlGroup(path);
        const { memoryBytesMax, cpuMax } = limits;
        // All of them end when one has to: an instance without one of its processes is none.
        await write(path, "memory.oom.group", "1");
        await write(path, "memory.max", String(memoryBytesMax ?? "max"));
        // Without it the group would move to swap what is over the limit. Kernels without swap do not have the file.
        await write(path, "memory.swap.max", memoryBytesMax === undefined ? "max" : "0").catch(
          () => undefined,
        );
        const share = cpuMax === undefined ? "max" : String(Math.round(cpuMax * cpuPeriodUs));
        await write(path, "cpu.max", `${share} ${cpuPeriodUs}`);
        return new SystemControlGroup(path);
      } catch {
        await rmdir(path).catch(() => undefined);
        return undefined;
      }
    },
    open: (path) => new SystemControlGroup(path),
  };
}

class SystemControlGroup implements ControlGroup {
  readonly path: string;

  constructor(path: string) {
    this.path = path;
  }

  add(pid: number): Promise<void> {
    return write(this.path, "cgroup.procs", String(pid));
  }

  kill(): void {
    write(this.path, "cgroup.kill", "1").catch(() => undefined);
  }

  async pids(): Promise<number[]> {
    const text = await readFile(join(this.path, "cgroup.procs"), "utf8").catch(() => "");
    return text.split("\n").filter(Boolean).map(Number);
  }

  outOfMemoryKills(): Promise<number> {
    return this.#count("memory.events", "oom_kill");
  }

  async remove(): Promise<void> {
    await rmdir(this.path).catch(() => undefined);
  }

  async #count(file: string, name: string): Promise<number> {
    const text = await readFile(join(this.path, file), "utf8").catch(() => "");
    return Number(new RegExp(`^${name} (\\d+)$`, "m").exec(text)?.[1] ?? 0);
  }
}

/** Root could make groups anywhere, also in a login's or in a service that systemd means to keep to itself. */
async function isDelegated(ownProcess: string): Promise<boolean> {
  return /^0::.*\/portal-agent$/m.test(await readFile(ownProcess, "utf8").catch(() => ""));
}

/**
 * The folder in which groups can be made, with memory and CPU handed down to them. Only leaves may have processes: this
 * one moves into one of its own, if it is alone where it is.
 */
async function findParent(root: string, ownProcess: string): Promise<string | undefined> {
  await access(join(root, "cgroup.controllers"));
  const own = /^0::\/(.*)$/m.exec(await readFile(ownProcess, "utf8"))?.[1];
  if (own === undefined) return undefined;
  // Started again in the leaf of an agent that was there before.
  const folder = join(root, own.replace(/\/?portal-agent$/, ""));
  await access(join(folder, "cgroup.procs"), constants.W_OK);
  const controllers = (await readFile(join(folder, "cgroup.controllers"), "utf8"))
    .trim()
    .split(" ");
  if (!controllers.includes("memory") || !controllers.includes("cpu")) return undefined;
  const processes = (await readFile(join(folder, "cgroup.procs"), "utf8")).trim();
  if (processes === String(process.pid)) {
    await mkdir(join(folder, "portal-agent"), { recursive: true });
    await write(join(folder, "portal-agent"), "cgroup.procs", String(process.pid));
  }
  await write(folder, "cgroup.subtree_control", "+memory +cpu");
  return folder;
}

function write(folder: string, file: string, text: string): Promise<void> {
  return writeFile(join(folder, file), text, { flag: "r+" });
}
