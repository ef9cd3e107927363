// The guard is a small, separate process that stops an agent's workers in time when the agent has
// been killed, paused or has hung. It relies only on the deadline in the data directory, and reads
// it again before every action. It exits when the agent is gone and nothing needs guarding, and
// the next agent replaces it. While the only member is down, it extends the deadline on
// behalf of an agent that is restarting (see lease-watchdog.ts).

import { join } from "node:path";
import { systemDisk } from "../../../io/disk/disk.ts";
import { readTextFile, writeTextFile } from "../../../io/disk/text-file.ts";
import { systemProcesses } from "../../../io/process/processes.ts";
import { systemClock } from "../../../io/time/clock.ts";
import { delay } from "../../../io/time/delay.ts";
import { uptimeMs } from "../../../io/time/suspend-aware-clock.ts";
import { findCompanion, signalCompanion } from "../companion/companion.ts";
import { agentProcessFileName, isAlive, parseIdentity } from "../companion/process-identity.ts";
import { killAll, readRuns, treeOf } from "../directory/orphan-reaper.ts";
import { closeRecordedPorts } from "../front-door/close-ports.ts";
import type { ProcessTree } from "../instance/process-tree.ts";
import {
  type Deadline,
  deadlineFileName,
  type MemberWatch,
  parseDeadline,
  workDeadline,
} from "../lease/deadline.ts";
import { isDown } from "../lease/member-probe.ts";
import { doorDeadlineMs, maxUnattendedMs, runDeadline } from "./guard-deadlines.ts";

/** Poll interval while no deadline is due. It bounds how long an unneeded guard lingers. */
const pollMs = 2_000;
/** Poll interval once the stop deadline has passed, or after an error. */
const fastPollMs = 250;

const processes = systemProcesses();
const machine = { disk: systemDisk, processes };

/** Guards the workers of a data directory. Resolves when the guard is no longer needed. */
export async function guard(dataFolder: string): Promise<void> {
  const state: GuardState = { trees: new Map(), unattendedSinceMs: Infinity };
  const done = new AbortController();
  // The probes run beside the loop below, so that a slow one cannot delay a kill.
  const extending = extendDuringOutages(dataFolder, done.signal);
  for (;;) {
    let waitMs: number | undefined;
    try {
      waitMs = await enforceDeadline(dataFolder, state);
    } catch {
      // File descriptors may be exhausted, the disk may fail, or the file may be half written.
      // Workers may still be alive, so retry.
      waitMs = fastPollMs;
    }
    if (waitMs === undefined) break;
    await delay(systemClock, waitMs);
  }
  done.abort();
  await extending;
}

async function extendDuringOutages(dataFolder: string, signal: AbortSignal): Promise<void> {
  let attendedAtMs = uptimeMs();
  while (!signal.aborted) {
    let waitMs = pollMs;
    try {
      const deadline = await readDeadline(dataFolder);
      if (deadline?.member) {
        waitMs = Math.min(pollMs, deadline.member.ttlMs / 12);
        const isAgentAlive = await isAlive(deadline.agent, processes);
        if (isAgentAlive || (await isAgentStarting(dataFolder))) attendedAtMs = uptimeMs();
        const isAttended = uptimeMs() < attendedAtMs + maxUnattendedMs;
        if (!isAgentAlive && isAttended) await extendIfDown(dataFolder, deadline.member);
      }
    } catch {
      // The current deadline stays in force.
    }
    await delay(systemClock, waitMs, signal);
  }
}

async function extendIfDown(dataFolder: string, { addresses, ttlMs }: MemberWatch): Promise<void> {
  const extended = workDeadline(uptimeMs() + ttlMs, ttlMs);
  if (!(await isDown(addresses))) return;
  const current = await readDeadline(dataFolder);
  if (!current || uptimeMs() >= current.stopAtMs) return;
  const text = `${JSON.stringify({ ...current, ...extended })}\n`;
  await writeTextFile(systemDisk, join(dataFolder, deadlineFileName), text);
}

/** Whether a successor of the agent that wrote the deadline is running. */
async function isAgentStarting(dataFolder: string): Promise<boolean> {
  const text = await readTextFile(systemDisk, join(dataFolder, agentProcessFileName));
  return isAlive(parseIdentity(text), processes);
}

/**
 * Process trees by session leader. They are kept between polls, because they remember which
 * processes were already signalled.
 */
type Trees = Map<string, ProcessTree>;

interface GuardState {
  readonly trees: Trees;
  /** Infinite while an agent process is running. */
  unattendedSinceMs: number;
  /** Exists once the guard has begun to close the front door. */
  ports?: "closing" | "closed" | undefined;
}

/**
 * Enforces the deadline once. Returns the delay until the next poll, or undefined if nothing is
 * left to guard.
 */
async function enforceDeadline(dataFolder: string, state: GuardState): Promise<number | undefined> {
  const deadline = await readDeadline(dataFolder);
  if (deadline === undefined) return undefined;
  const { agent, stopAtMs, killAtMs } = deadline;
  const isAgentAlive = await isAlive(agent, processes);
  const hasAgent = isAgentAlive || (await isAgentStarting(dataFolder));
  const now = uptimeMs();
  state.unattendedSinceMs = hasAgent ? Infinity : Math.min(state.unattendedSinceMs, now);
  if (hasAgent) state.ports = undefined;
  if (isAgentAlive && now < killAtMs) {
    state.trees.clear();
    return Math.min(pollMs, killAtMs - now);
  }
  const living = await findAlive(dataFolder, state.trees);
  const policies = living.filter((run) => run.hasPorts).map((run) => run.whenCutOff);
  const isDoorDue = now >= doorDeadlineMs(policies, deadline, state.unattendedSinceMs);
  const isServing =
    !hasAgent && (await closeFrontDoor(dataFolder, isDoorDue, state).catch(() => true));
  const guarded = living
    .filter((run) => run.whenCutOff !== "run-on")
    .map(({ tree, whenCutOff }) => ({
      tree,
      ...runDeadline(whenCutOff, deadline, state.unattendedSinceMs),
    }));
  if (!hasAgent && !isServing && guarded.length === 0) return undefined;
  const stopping = guarded.filter((run) => now >= run.stopAtMs && now < run.killAtMs);
  const overdue = guarded.filter((run) => now >= run.killAtMs).map((run) => run.tree);
  await Promise.all([
    killAll(overdue, systemClock),
    ...stopping.map((run) => run.tree.end(now, run.killAtMs)),
  ]);
  const nextMs = [stopAtMs, killAtMs].find((atMs) => atMs > now) ?? Number.POSITIVE_INFINITY;
  return Math.min(now < stopAtMs ? pollMs : fastPollMs, nextMs - now);
}

async function findAlive(dataFolder: string, trees: Trees) {
  const runs = (await readRuns(systemDisk, dataFolder)).map((run) => {
    const leader = `${run.pid} ${run.startTime}`;
    return {
      leader: leader,
      whenCutOff: run.whenCutOff,
      hasPorts: run.ports !== undefined,
      tree: trees.get(leader) ?? treeOf(run, machine),
    };
  });
  trees.clear();
  for (const { leader, tree } of runs) trees.set(leader, tree);
  const living = await Promise.all(runs.map(({ tree }) => tree.find()));
  return runs.filter((_, at) => living[at]?.length);
}

/**
 * Reads the deadline. Returns undefined if the agent has shut down cleanly or the machine has
 * rebooted.
 */
async function readDeadline(dataFolder: string): Promise<Deadline | undefined> {
  const text = await readTextFile(systemDisk, join(dataFolder, deadlineFileName));
  if (text === undefined) return undefined;
  const deadline = parseDeadline(text);
  if (deadline === undefined) throw new Error("The deadline file is incomplete or invalid");
  return deadline.bootId === (await processes.bootId()) ? deadline : undefined;
}

/**
 * Does the part of a missing agent. It closes Caddy's ports and stops the forwarder when the routes are
 * too old, and stops Caddy when the forwarder has exited. Returns true until all that is done.
 */
async function closeFrontDoor(
  dataFolder: string,
  isDue: boolean,
  state: GuardState,
): Promise<boolean> {
  const forwarder = await findCompanion(join(dataFolder, "forwarder"), machine);
  if (forwarder && !isDue) return true;
  // This runs beside the loop, so that a Caddy that hangs cannot delay a kill.
  if (isDue && !state.ports) {
    state.ports = "closing";
    void closeRecordedPorts(dataFolder, systemDisk, systemClock).then(() => {
      state.ports &&= "closed";
    });
  }
  if (state.ports === "closing") return true;
  const next = forwarder ?? (await findCompanion(join(dataFolder, "caddy"), machine));
  await signalCompanion(next, "SIGTERM", processes);
  return next !== undefined;
}
