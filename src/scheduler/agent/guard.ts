// The guard: a small process of its own that ends an agent's workers in time when the agent can not, because it was
// killed, stands still, or hangs. It believes nothing but the deadline in the data folder, and reads it again before it
// acts. Ends by itself when the agent is gone and nothing is left to watch, or when another guard has its place.

import { join } from "node:path";
import { systemDisk } from "../../io/disk/disk.ts";
import { readTextFile } from "../../io/disk/text-file.ts";
import { systemProcesses } from "../../io/process/processes.ts";
import { systemClock } from "../../io/time/clock.ts";
import { delay } from "../../io/time/delay.ts";
import { uptimeMs } from "../../io/time/suspend-aware-clock.ts";
import type { ProcessTree } from "../instance/process-tree.ts";
import { DEADLINE_FILE, type Deadline, parseDeadline } from "./deadline.ts";
import { GUARD_FILE, parseGuard } from "./guard-file.ts";
import { killAll, readRuns, treeOf } from "./leftovers.ts";

/** How soon it notices that there is nothing to do any more. */
const lookMs = 2_000;
/** After the deadline. */
const lookCloselyMs = 250;

const processes = systemProcesses();
const machine = { disk: systemDisk, processes };

/** Resolves when it is not needed any more. */
export async function guard(dataFolder: string): Promise<void> {
  const trees: Trees = new Map();
  for (;;) {
    let waitMs: number | undefined;
    try {
      waitMs = await look(dataFolder, trees);
    } catch {
      // No open file is to be had, a disk fails, half is written: whoever it guards may still live.
      waitMs = lookCloselyMs;
    }
    if (waitMs === undefined) return;
    await delay(systemClock, waitMs);
  }
}

/** By founder. Kept while they are watched, since they know whom they have asked to end. */
type Trees = Map<string, ProcessTree>;

/** Does what is due. Returns when to look again; undefined when there is nothing to guard any more. */
async function look(dataFolder: string, trees: Trees): Promise<number | undefined> {
  const deadline = await readDeadline(dataFolder);
  if (deadline === undefined || (await isReplaced(dataFolder))) return undefined;
  const { agent, stopAtMs, killAtMs } = deadline;
  const isAgentAlive = (await processes.startTimeOf(agent.pid)) === agent.startTime;
  const now = uptimeMs();
  if (isAgentAlive && now < killAtMs) {
    trees.clear();
    return Math.min(lookMs, killAtMs - now);
  }
  const living = await findLiving(dataFolder, trees);
  if (!isAgentAlive && living.length === 0) return undefined;
  const mustEnd = living.filter(({ whenCutOff }) => whenCutOff === "stop").map(({ tree }) => tree);
  if (now >= killAtMs) {
    const isDone = await killAll(mustEnd, systemClock);
    // Those that may run on need no guard.
    if (isDone && !isAgentAlive) return undefined;
  } else if (now >= stopAtMs) {
    await Promise.all(mustEnd.map((tree) => tree.end(now, killAtMs)));
  }
  const nextMs = [stopAtMs, killAtMs].find((atMs) => atMs > now) ?? Number.POSITIVE_INFINITY;
  return Math.min(now < stopAtMs ? lookMs : lookCloselyMs, nextMs - now);
}

async function findLiving(dataFolder: string, trees: Trees) {
  const runs = (await readRuns(systemDisk, dataFolder)).map((run) => {
    const founder = `${run.pid} ${run.startTime}`;
    return {
      founder,
      whenCutOff: run.whenCutOff,
      tree: trees.get(founder) ?? treeOf(run, machine),
    };
  });
  trees.clear();
  for (const { founder, tree } of runs) trees.set(founder, tree);
  const living = await Promise.all(runs.map(({ tree }) => tree.find()));
  return runs.filter((_, at) => living[at]?.length);
}

/** Undefined when there is nothing to watch: the agent has ended in order, or the machine was started again. */
async function readDeadline(dataFolder: string): Promise<Deadline | undefined> {
  const text = await readTextFile(systemDisk, join(dataFolder, DEADLINE_FILE));
  if (text === undefined) return undefined;
  const deadline = parseDeadline(text);
  if (deadline === undefined) throw new Error("The deadline is being written");
  return deadline.bootId === (await processes.bootId()) ? deadline : undefined;
}

async function isReplaced(dataFolder: string): Promise<boolean> {
  const current = parseGuard(await readTextFile(systemDisk, join(dataFolder, GUARD_FILE)));
  return current?.pid !== process.pid;
}
