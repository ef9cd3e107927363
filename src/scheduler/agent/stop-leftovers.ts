// Stops the processes that an agent has left running in its data directory, without the store. The
// directory's lock ensures that they belong to no living agent.

import { join } from "node:path";
import { systemDisk as disk } from "../../io/disk/disk.ts";
import { lockDirectory } from "../../io/lock/directory-lock.ts";
import { systemProcesses } from "../../io/process/processes.ts";
import { systemClock as clock } from "../../io/time/clock.ts";
import { delay } from "../../io/time/delay.ts";
import { findCompanion, signalCompanion } from "./companion/companion.ts";
import { killAll, readRuns, treeOf } from "./directory/orphan-reaper.ts";
import { closeRecordedPorts } from "./front-door/close-ports.ts";

const pollMs = 20;
const exitTimeoutMs = 3_000;
const signals = ["SIGTERM", "SIGKILL"] as const;

/**
 * Stops each worker with its own signal and grace period, and then the forwarder and the agent's own
 * Caddy. `hurry` ends the grace periods. Resolves to false if a process has survived. The guard exits
 * automatically afterwards.
 */
export async function stopLeftovers(dataFolder: string, hurry?: AbortSignal): Promise<boolean> {
  const lock = await lockDirectory(dataFolder, undefined, "Stop that agent first.");
  try {
    const machine = { disk, processes: systemProcesses() };
    await closeRecordedPorts(dataFolder, disk, clock);
    const stops = (await readRuns(disk, dataFolder)).map((run) =>
      killAll([treeOf(run, machine)], clock, run.stop?.timeoutMs, hurry),
    );
    const results = await Promise.all(stops);
    for (const name of ["forwarder", "caddy"]) {
      const find = () => findCompanion(join(dataFolder, name), machine);
      for (const signal of hurry?.aborted ? (["SIGKILL"] as const) : signals) {
        await signalCompanion(await find(), signal, machine.processes);
        const endMs = clock.now() + exitTimeoutMs;
        while (clock.now() < endMs && (await find())) await delay(clock, pollMs);
      }
      results.push((await find()) === undefined);
    }
    return results.every(Boolean);
  } finally {
    await lock.release();
  }
}
