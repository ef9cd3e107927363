// Implements the commands that act on instances and leave a worker's specification unchanged.

import { InterruptedError } from "../../base/operation-error.ts";
import { restartInstance } from "../../scheduler/control/restart-instance.ts";
import { runSchedule } from "../../scheduler/control/run-schedule.ts";
import { type Goal, waitForGoal } from "../../scheduler/control/wait-for-goal.ts";
import { instanceId } from "../../scheduler/model/names.ts";
import { readClusterState } from "../../scheduler/planner/cluster-state.ts";
import type { Store } from "../../scheduler/store/store.ts";
import { workerView } from "../../scheduler/view/worker-view.ts";
import type { CommandRun } from "../commands/command-run.ts";
import { onInterrupt } from "../interrupt.ts";
import { printJson, shouldWait, type WaitFlags } from "./report-changes.ts";
import { onlyName, withAuthor } from "./scheduler-run.ts";

/** `id` is an instance, such as "demo/0". */
export async function restartOne(run: CommandRun, id: string, flags: WaitFlags): Promise<void> {
  const [name = "", slot = ""] = id.split(/\/(.*)/s);
  await withAuthor(run, async (author) => {
    const goal = await restartInstance(author, name, slot);
    await printText(run, `${id}: restarting`);
    if (await awaitGoal(run, author.store, goal, flags))
      await printText(run, `${id} was restarted`);
    if (!run.isJson) return;
    await printJson(run, workerView(await readClusterState(author.store), name, Date.now()));
  });
}

export async function runNow(run: CommandRun, words: string[], flags: WaitFlags): Promise<void> {
  const name = onlyName(words, "worker", "portal worker run report");
  await withAuthor(run, async (author) => {
    const { view, goal } = await runSchedule(author, name);
    const id = instanceId(name, view.slot);
    await printText(run, `${id}: requested`);
    const hasWaited = await awaitGoal(run, author.store, goal, flags);
    if (hasWaited) await printText(run, `${id} has succeeded`);
    if (!run.isJson) return;
    const worker = workerView(await readClusterState(author.store), name, Date.now());
    await printJson(run, worker?.runs?.find(({ slot }) => slot === view.slot) ?? view);
  });
}

/** Waits for the goal if the flags ask for that, and returns whether it did. */
export async function awaitGoal(
  run: CommandRun,
  store: Store,
  goal: Goal,
  flags: WaitFlags,
): Promise<boolean> {
  if (!shouldWait(run, flags)) return false;
  using interruption = onInterrupt();
  const isReached = await waitForGoal(store, goal, {
    timeoutMs: flags.waitTimeout,
    signal: interruption.signal,
    onProgress: (text) => void printText(run, `  ${text}`),
  });
  if (isReached) return true;
  throw new InterruptedError("stopped waiting; the operation continues");
}

/** Prints a line, unless the output is JSON. */
export async function printText(run: CommandRun, line: string): Promise<void> {
  if (!run.isJson) await run.cli.print(`${line}\n`);
}
