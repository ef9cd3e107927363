// Process groups that run.json files name: found again by whoever comes later, and ended. What the file says is only
// believed as far as the machine confirms it: a pid may belong to somebody else by now.

import { join } from "node:path";
import type { Logger } from "../../base/log.ts";
import type { Clock } from "../../io/clock.ts";
import { systemControlGroups } from "../../io/control-groups.ts";
import { delay } from "../../io/delay.ts";
import type { Disk } from "../../io/disk.ts";
import type { Processes } from "../../io/processes.ts";
import { readTextFile } from "../../io/text-file.ts";
import { MARK } from "../instance/process-group.ts";
import { parseRunRecord, RUN_FILE, type RunRecord } from "../instance/run-record.ts";

export const INSTANCES_FOLDER = "instances";

const LOOK_AGAIN_MS = 20;
const controlGroups = systemControlGroups();

/** What a run.json says, and the instance's folder in which it lies. */
export interface FoundRun extends RunRecord {
  readonly folder: string;
}

/** What the processes that an agent has started say of themselves, dead ones too. */
export async function readRuns(disk: Disk, dataFolder: string): Promise<FoundRun[]> {
  const runs: FoundRun[] = [];
  const root = join(dataFolder, INSTANCES_FOLDER);
  for (const worker of await disk.list(root)) {
    for (const slot of await disk.list(join(root, worker))) {
      const folder = join(root, worker, slot);
      const run = await readRun(disk, folder);
      if (run !== undefined) runs.push({ ...run, folder });
    }
  }
  return runs;
}

async function readRun(disk: Disk, folder: string): Promise<RunRecord | undefined> {
  const text = await readTextFile(disk, join(folder, RUN_FILE));
  return text === undefined ? undefined : parseRunRecord(text);
}

/** False when a later run has the folder, or nobody. */
async function hasFolder({ folder, pid, startTime }: FoundRun, disk: Disk): Promise<boolean> {
  const current = await readRun(disk, folder);
  return current?.pid === pid && current.startTime === startTime;
}

type GroupsOf = Pick<
  Processes,
  "bootId" | "startTimeOf" | "isGroupAlive" | "signalGroup" | "findMarked" | "signal"
>;

export interface RunsDependencies {
  readonly disk: Disk;
  readonly processes: GroupsOf;
}

/** Those of which something lives. All are looked at together: each look at the whole machine serves many. */
export async function findLiving(
  runs: readonly FoundRun[],
  dependencies: RunsDependencies,
): Promise<FoundRun[]> {
  const living = await Promise.all(runs.map((run) => isAlive(run, dependencies)));
  return runs.filter((_, index) => living[index]);
}

async function isAlive(run: FoundRun, dependencies: RunsDependencies): Promise<boolean> {
  const { processes } = dependencies;
  if (run.bootId !== (await processes.bootId())) return false;
  const isGroupAlive =
    (await isGroupOurs(run, processes)) && (await processes.isGroupAlive(run.pid));
  if (isGroupAlive || (await isPopulated(run))) return true;
  return (await findStrays(run, dependencies)).length > 0;
}

/** Without its founder the group keeps the pid from being given to others: it is still the same group. */
async function isGroupOurs({ pid, startTime }: RunRecord, processes: GroupsOf): Promise<boolean> {
  const found = await processes.startTimeOf(pid);
  return found === undefined || found === startTime;
}

/** Those in its control group that have left the process group. */
async function isPopulated({ cgroup }: RunRecord): Promise<boolean> {
  if (cgroup === undefined) return false;
  return controlGroups.open(cgroup).isPopulated();
}

/** Those that have left the process group, as daemons do. The mark is the folder's: it may be a later run's. */
async function findStrays(
  run: FoundRun,
  { disk, processes }: RunsDependencies,
): Promise<readonly number[]> {
  const found = await processes.findMarked(MARK, run.folder);
  return found.length > 0 && (await hasFolder(run, disk)) ? found : [];
}

/** Kills them, and resolves when nothing of them lives; false when that takes longer than `patienceMs`. */
export async function killRuns(
  runs: readonly FoundRun[],
  dependencies: RunsDependencies & { readonly clock: Clock },
  patienceMs = 10_000,
): Promise<boolean> {
  const { clock } = dependencies;
  const giveUpAtMs = clock.now() + patienceMs;
  for (let left = runs; ; ) {
    left = await findLiving(left, dependencies);
    if (left.length === 0) return true;
    if (clock.now() > giveUpAtMs) return false;
    await Promise.all(left.map((run) => signalRun(run, "SIGKILL", dependencies)));
    await delay(clock, LOOK_AGAIN_MS);
  }
}

/** To all that live of it; those that have left the process group are asked to end when that has. */
export async function signalRun(
  run: FoundRun,
  signal: "SIGTERM" | "SIGKILL",
  dependencies: RunsDependencies,
): Promise<void> {
  const { processes } = dependencies;
  const isHeard = (await isGroupOurs(run, processes)) && processes.signalGroup(run.pid, signal);
  if (isHeard && signal === "SIGTERM") return;
  if (run.cgroup !== undefined && signal === "SIGKILL") controlGroups.open(run.cgroup).kill();
  for (const pid of await findStrays(run, dependencies)) processes.signal(pid, signal);
}

export interface LeftoversDependencies extends RunsDependencies {
  readonly clock: Clock;
  readonly log: Logger;
}

/** What runs of an earlier agent in a data folder. */
export class Leftovers {
  readonly #dataFolder: string;
  readonly #dependencies: LeftoversDependencies;

  constructor(dataFolder: string, dependencies: LeftoversDependencies) {
    this.#dataFolder = dataFolder;
    this.#dependencies = dependencies;
  }

  /** Kills those that must not run without a lease. Rejects when one does not die. */
  async endUnguarded(): Promise<void> {
    await this.#end((run) => run.whenCutOff === "stop");
  }

  /** Kills those that nobody wants; asks when it has seen what there is. */
  async endAllBut(isWanted: (run: RunRecord) => boolean): Promise<void> {
    await this.#end((run) => !isWanted(run));
  }

  async #end(isOver: (run: RunRecord) => boolean): Promise<void> {
    const { disk, log } = this.#dependencies;
    const runs = (await readRuns(disk, this.#dataFolder)).filter(isOver);
    for (const run of await findLiving(runs, this.#dependencies)) {
      log.warn(`ending ${nameOf(run)}, which was left running`);
    }
    if (!(await killRuns(runs, this.#dependencies))) {
      throw new Error(`These do not die: ${runs.map(nameOf).join(", ")}`);
    }
    for (const run of runs) {
      // While others took their time to die, the next run may have begun there.
      if (await hasFolder(run, disk)) await disk.remove(join(run.folder, RUN_FILE));
    }
  }
}

function nameOf({ worker, slot, pid }: RunRecord): string {
  return `${worker}/${slot} (pid ${pid})`;
}
