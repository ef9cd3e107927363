// Linux control groups (cgroup v2). They limit the resources of a group of processes, and can kill
// the group without any process escaping. They are available only if this process may create them:
// as root, or in a systemd service with `Delegate=yes`.

import { constants } from "node:fs";
import { access, mkdir, readFile, rmdir, writeFile } from "node:fs/promises";
import { join } from "node:path";

export interface ControlGroupLimits {
  readonly memoryBytesMax?: number | undefined;
  /** CPU limit in cores. 0.5 is half a core. */
  readonly cpuMax?: number | undefined;
}

export interface ControlGroups {
  /**
   * Creates a group, or resolves to undefined if that is not possible. A group without limits is
   * created only if cgroups were delegated to this process.
   */
  create(name: string, limits: ControlGroupLimits): Promise<ControlGroup | undefined>;
  /** Opens a group that an earlier process created. */
  open(path: string): ControlGroup;
}

export const cgroupRoot = "/sys/fs/cgroup";
const cpuPeriodUs = 100_000;

/**
 * Returns the machine's control groups. `delegated` is the cgroup of another unit, in which to create
 * them instead of beside this process. `root` and `ownProcess` are for tests.
 */
export function systemControlGroups({
  delegated = "",
  root = cgroupRoot,
  ownProcess = "/proc/self/cgroup",
} = {}): ControlGroups {
  return {
    async create(name, limits) {
      const isLimited = limits.memoryBytesMax !== undefined || limits.cpuMax !== undefined;
      if (!isLimited && !delegated && !(await isDelegated(ownProcess))) return undefined;
      const folder = await findParent(root, ownProcess, delegated).catch(() => undefined);
      if (folder === undefined) return undefined;
      const path = join(folder, name.replaceAll(/[^\w.-]/g, "_"));
      try {
        await mkdir(path, { recursive: true });
        if (!isLimited) return new ControlGroup(path);
        const { memoryBytesMax, cpuMax } = limits;
        // An OOM kill takes the whole group, because an instance that has lost one of its processes
        // is broken.
        await write(path, "memory.oom.group", "1");
        await write(path, "memory.max", String(memoryBytesMax ?? "max"));
        // Without this, memory over the limit would be swapped out. Kernels without swap do not
        // have the file.
        await write(path, "memory.swap.max", memoryBytesMax === undefined ? "max" : "0").catch(
          () => undefined,
        );
        const share = cpuMax === undefined ? "max" : String(Math.round(cpuMax * cpuPeriodUs));
        await write(path, "cpu.max", `${share} ${cpuPeriodUs}`);
        return new ControlGroup(path);
      } catch {
        await rmdir(path).catch(() => undefined);
        return undefined;
      }
    },
    open: (path) => new ControlGroup(path),
  };
}

export class ControlGroup {
  /** The group's directory in the cgroup file system. */
  readonly path: string;

  constructor(path: string) {
    this.path = path;
  }

  /** Moves a process into the group. Processes that it starts afterwards belong to the group too. */
  add(pid: number): Promise<void> {
    return write(this.path, "cgroup.procs", String(pid));
  }

  /** Kills all processes in the group at once. */
  kill(): void {
    write(this.path, "cgroup.kill", "1").catch(() => undefined);
  }

  /** Returns the PIDs of the processes in the group. */
  async pids(): Promise<number[]> {
    const text = await readFile(join(this.path, "cgroup.procs"), "utf8").catch(() => "");
    return text.split("\n").filter(Boolean).map(Number);
  }

  /** Returns how many processes in the group the OOM killer has killed, whichever memory ran out. */
  outOfMemoryKills(): Promise<number> {
    return this.#countMemoryEvents("oom_kill");
  }

  /** Whether the group's own limit has ever invoked the OOM killer. */
  async hasExceededLimit(): Promise<boolean> {
    return (await this.#countMemoryEvents("oom")) > 0;
  }

  /** Removes the group. It has no effect unless the group is empty. */
  async remove(): Promise<void> {
    await rmdir(this.path).catch(() => undefined);
  }

  async #countMemoryEvents(name: string): Promise<number> {
    const text = await readFile(join(this.path, "memory.events"), "utf8").catch(() => "");
    return Number(new RegExp(`^${name} (\\d+)$`, "m").exec(text)?.[1] ?? 0);
  }
}

/**
 * Returns true if this process runs in the portal-agent leaf group. Permissions alone prove
 * nothing: root could also create groups in a login session, or in a service that systemd has not
 * delegated.
 */
async function isDelegated(ownProcess: string): Promise<boolean> {
  return /^0::.*\/portal-agent$/m.test(await readFile(ownProcess, "utf8").catch(() => ""));
}

/**
 * Returns the directory in which to create groups, after enabling the memory and CPU controllers
 * for its children. Only leaf groups may contain processes, so this process first moves to a leaf
 * of its own if it is alone in its group.
 */
async function findParent(root: string, ownProcess: string, delegated: string) {
  await access(join(root, "cgroup.controllers"));
  const own = delegated || /^0::\/(.*)$/m.exec(await readFile(ownProcess, "utf8"))?.[1];
  if (own === undefined) return undefined;
  // A restarted agent may already be in the leaf that its predecessor created.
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
