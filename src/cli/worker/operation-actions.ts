// Implements the commands that act on instances and leave a worker's specification unchanged.

import { InterruptedError, OperationError, UsageError } from "../../base/operation-error.ts";
import { type Goal, waitForGoal } from "../../scheduler/commands/view/wait-for-goal.ts";
import { workerView } from "../../scheduler/commands/view/worker-view.ts";
import { restartInstance } from "../../scheduler/commands/workers/restart-instance.ts";
import { runSchedule } from "../../scheduler/commands/workers/run-schedule.ts";
import { signalWorker } from "../../scheduler/commands/workers/signal-worker.ts";
import { readClusterState } from "../../scheduler/planner/state/cluster-state.ts";
import { instanceId } from "../../scheduler/shared/model/names.ts";
import type { Store } from "../../scheduler/shared/store/store.ts";
import type { CommandRun } from "../context/command-run.ts";
import { onInterrupt } from "../terminal/interrupt.ts";
import { shouldWait, type WaitFlags } from "./report-changes.ts";
import { onlyName, withAuthor } from "./scheduler-run.ts";

/** `id` is an instance, such as "demo/0". */
export async function restartOne(run: CommandRun, id: string, flags: WaitFlags): Promise<void> {
  const [name = "", slot = ""] = id.split(/\/(.*)/s);
  await withAuthor(run, async (author) => {
    const goal = await restartInstance(author, name, slot);
    await run.printText(`${id}: restarting`);
    if (await awaitGoal(run, author.store, goal, flags)) await run.printText(`${id} was restarted`);
    if (!run.isJson) return;
    await run.printJson(workerView(await readClusterState(author.store), name, Date.now()));
  });
}

export async function runNow(run: CommandRun, words: string[], flags: WaitFlags): Promise<void> {
  const name = onlyName(words, "worker", "portal worker run report");
  await withAuthor(run, async (author) => {
    const { view, goal } = await runSchedule(author, name);
    const id = instanceId(name, view.slot);
    await run.printText(`${id}: requested`);
    const hasWaited = await awaitGoal(run, author.store, goal, flags);
    if (hasWaited) await run.printText(`${id} has succeeded`);
    if (!run.isJson) return;
    const worker = workerView(await readClusterState(author.store), name, Date.now());
    await run.printJson(worker?.runs?.find(({ slot }) => slot === view.slot) ?? view);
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
    onProgress: (text) => void run.printText(`  ${text}`),
  });
  if (isReached) return true;
  throw new InterruptedError("stopped waiting; the operation continues");
}

export async function signal(run: CommandRun, words: string[]): Promise<void> {
  const [target, signal, ...others] = words;
  if (target === undefined || signal === undefined || others.length > 0) {
    throw new UsageError("signal needs a worker and a signal", "portal worker signal demo HUP");
  }
  const [name = "", slot] = target.split(/\/(.*)/s);
  const result = await withAuthor(run, (author) => signalWorker(author, name, { slot, signal }));
  const problems: string[] = [];
  for (const { slot, pids, problem } of result.instances) {
    const id = instanceId(name, slot);
    if (problem !== undefined) problems.push(`${id}: ${problem}`);
    if (pids.length === 0 || run.isJson) continue;
    const processes = `${pids.length === 1 ? "process" : "processes"} ${pids.join(", ")}`;
    await run.cli.print(`${id}: sent ${result.signal} to ${processes}\n`);
  }
  if (run.isJson) await run.printJson(result);
  if (problems.length > 0) throw new OperationError(problems.join("\n  "));
}
