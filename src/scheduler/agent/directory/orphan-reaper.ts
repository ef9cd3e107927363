// Finds and kills the processes that run.json files name, for the guard and for a restarted agent.
// Each record is verified against the process table, because its pid may have been reused.

import { join } from "node:path";
import type { Logger } from "../../../base/log/logger.ts";
import type { Disk } from "../../../io/disk/disk.ts";
import { readTextFile } from "../../../io/disk/text-file.ts";
import { systemControlGroups } from "../../../io/process/control-groups.ts";
import type { Clock } from "../../../io/time/clock.ts";
import { delay } from "../../../io/time/delay.ts";
import { buildSlot, consoleSlotPrefix } from "../../shared/model/names.ts";
import { ProcessTree, type ProcessTreeDependencies } from "../instance/process-tree.ts";
import { parseRunRecord, type RunRecord, runFileName } from "../instance/run-record.ts";

export const instancesFolderName = "instances";

const pollMs = 20;
const killTimeoutMs = 10_000;
const controlGroups = systemControlGroups();

/** The contents of a run.json, and the instance directory that contains it. */
export interface FoundRun extends RunRecord {
  readonly folder: string;
}

/** Reads all run.json files in a data directory, including those of dead processes. */
export async function readRuns(disk: Disk, dataFolder: string): Promise<FoundRun[]> {
  const runs: FoundRun[] = [];
  for (const folder of await instanceFolders(disk, dataFolder)) {
    const run = await readRun(disk, folder);
    if (run !== undefined) runs.push({ ...run, folder });
  }
  return runs;
}

export async function instanceFolders(disk: Disk, dataFolder: string): Promise<string[]> {
  const root = join(dataFolder, instancesFolderName);
  const folders: string[] = [];
  for (const worker of await disk.list(root)) {
    for (const slot of await disk.list(join(root, worker))) folders.push(join(root, worker, slot));
  }
  return folders;
}

async function readRun(disk: Disk, folder: string): Promise<RunRecord | undefined> {
  return parseRunRecord(await readTextFile(disk, join(folder, runFileName)));
}

/** Whether the directory's run.json still names this run. */
async function isStillRecorded({ folder, pid, startTime }: FoundRun, disk: Disk): Promise<boolean> {
  const current = await readRun(disk, folder);
  return current?.pid === pid && current.startTime === startTime;
}

export interface RunsDependencies {
  readonly disk: Disk;
  readonly processes: ProcessTreeDependencies["processes"];
}

export function treeOf(run: FoundRun, { processes }: RunsDependencies): ProcessTree {
  return new ProcessTree({ record: run, folder: run.folder }, { processes, controlGroups });
}

/**
 * Kills the trees after `graceMs` or when `hurry` aborts, and waits until they are dead. Returns false on
 * timeout. The trees are polled together, so that they share each read of the process table.
 */
export async function killAll(
  trees: readonly ProcessTree[],
  clock: Clock,
  graceMs = 0,
  hurry?: AbortSignal,
) {
  let killAtMs = clock.now() + graceMs;
  while (clock.now() < killAtMs + killTimeoutMs) {
    if (hurry?.aborted) killAtMs = Math.min(killAtMs, clock.now());
    const living = await Promise.all(trees.map((tree) => tree.end(clock.now(), killAtMs)));
    if (living.every((count) => count === 0)) return true;
    await delay(clock, pollMs);
  }
  return false;
}

export interface OrphanReaperDependencies extends RunsDependencies {
  readonly clock: Clock;
  readonly log: Logger;
}

/** Kills the processes that an earlier agent left running in a data directory. */
export class OrphanReaper {
  readonly #dataFolder: string;
  readonly #dependencies: OrphanReaperDependencies;

  constructor(dataFolder: string, dependencies: OrphanReaperDependencies) {
    this.#dataFolder = dataFolder;
    this.#dependencies = dependencies;
  }

  /** Kills the runs that must not outlive the lease. Rejects if one of them does not die. */
  async killLeaseBound(): Promise<void> {
    await this.#kill((run) => run.whenCutOff === "stop");
  }

  /**
   * Kills the runs for which `isWanted` returns false. It is called only after the run records have
   * been read.
   */
  async killAllExcept(isWanted: (run: RunRecord) => boolean): Promise<void> {
    await this.#kill((run) => !isLocalJob(run) && !isWanted(run));
  }

  /**
   * Kills all builds and consoles, which `killAllExcept` spares. Call it before this agent can start
   * one.
   */
  async killLocalJobs(): Promise<void> {
    await this.#kill(isLocalJob);
  }

  async #kill(shouldKill: (run: RunRecord) => boolean): Promise<void> {
    const { disk, log, clock } = this.#dependencies;
    const runs = (await readRuns(disk, this.#dataFolder)).filter(shouldKill);
    const trees = await Promise.all(
      runs.map(async (run) => {
        const tree = treeOf(run, this.#dependencies);
        if ((await tree.find()).length > 0)
          log.warn(`killing ${nameOf(run)}, which an earlier agent left running`);
        return tree;
      }),
    );
    if (!(await killAll(trees, clock))) {
      throw new Error(
        `Cannot kill the processes that an earlier agent left running: ${runs.map(nameOf).join(", ")}`,
      );
    }
    for (const { controlGroup } of trees) await controlGroup?.remove();
    for (const run of runs) {
      // A new run may have started in this directory while the other processes were dying.
      if (await isStillRecorded(run, disk)) await disk.remove(join(run.folder, runFileName));
    }
  }
}

function isLocalJob({ slot }: RunRecord): boolean {
  return slot === buildSlot || slot.startsWith(consoleSlotPrefix);
}

function nameOf({ worker, slot, pid }: RunRecord): string {
  return `${worker}/${slot} (pid ${pid})`;
}
