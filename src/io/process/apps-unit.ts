// Moves an agent's long-lived children into another systemd unit (deploy/debian/portal-apps.service).
//
// They cannot stay in the agent's unit. With KillMode=process they survive its restart, but on
// cgroup v2 their limits need controllers in that unit's cgroup.subtree_control, and systemd does
// not expect those when it starts a service again:
//
// - It starts the main process in the unit's own cgroup: before version 254 always, and in current
//   versions at first, even with DelegateSubgroup= (`exec_spawn`). The kernel refuses that with
//   EBUSY while the cgroup has controllers for its children (systemd's issue 41278).
// - It preserves a delegated cgroup's controllers only while it regards the cgroup as realized. A
//   stop ends that (`unit_prune_cgroup`), so the next start may disable them, and with them the limits.
//
// The apps' unit never restarts while it has apps, so neither applies. The design relies only on
// what Delegate= promises, and on these facts:
//
// - systemd treats every process below a unit's cgroup as part of that unit, whoever has forked it.
// - ExecStartPost= and ExecStop= of a delegated unit run in its subgroup `.control`.
// - A cgroup with controllers for its children must have no processes. All processes that have no
//   group of their own, including the unit's placeholder, therefore go to the subgroup `shared`.
//
// A scope for each instance was rejected. systemd would signal all of its processes at once, without
// a drain or the order of dependencies, and the agent would start them again.

import { execFile } from "node:child_process";
import { existsSync } from "node:fs";
import { mkdir, readdir, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { promisify } from "node:util";
import { ControlGroup, cgroupRoot, systemControlGroups } from "./control-groups.ts";

export type AppsUnit = Awaited<ReturnType<typeof openAppsUnit>>;

/** Rejects if the unit is not running, or if this process may not change its cgroup. */
export async function openAppsUnit(name: string) {
  const path = await systemctl("show", "--value", "--property=ControlGroup", "--", name);
  // Under cgroup v1, the unit has a directory in each of several hierarchies.
  const folders = ["", ...(await readdir(cgroupRoot))]
    .map((hierarchy) => join(cgroupRoot, hierarchy, path))
    .filter((folder) => path && existsSync(folder));
  if (folders.length === 0) throw new Error(`${name} is not running`);
  const add = async (pid: number) => {
    for (const folder of folders) {
      await mkdir(join(folder, "shared"), { recursive: true });
      await new ControlGroup(join(folder, "shared")).add(pid);
    }
  };
  // A process may exit meanwhile.
  for (const pid of await new ControlGroup(folders[0] as string).pids())
    await add(pid).catch(() => {});
  // Only cgroup v2 has these files.
  await protectCompanions(join(cgroupRoot, path)).catch(() => {});
  return { add, controlGroups: systemControlGroups({ delegated: path }) };
}

/** Passes the unit's MemoryLow= to the subgroup of the forwarder and the guard. */
async function protectCompanions(folder: string): Promise<void> {
  await writeFile(join(folder, "cgroup.subtree_control"), "+memory", { flag: "r+" });
  await writeFile(join(folder, "shared/memory.low"), "max", { flag: "r+" });
}

/** Whether this process belongs to a service of a systemd that is shutting the machine down. */
export async function isShuttingDown(environment: Record<string, string | undefined>) {
  return !!environment.INVOCATION_ID && (await systemctl("is-system-running")) === "stopping";
}

/** Resolves to the output, whatever the exit status. */
async function systemctl(...words: string[]): Promise<string> {
  const run = promisify(execFile)("systemctl", words, { timeout: 10_000 });
  const { stdout = "" } = await run.catch((error) => error);
  return stdout.trim();
}
