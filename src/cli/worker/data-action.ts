// Implements `portal worker data`, which lists, moves and deletes the kept data of workers.

import { UsageError } from "../../base/operation-error.ts";
import { changeData, type DataChange } from "../../scheduler/commands/data/change-data.ts";
import type { Goal } from "../../scheduler/commands/view/wait-for-goal.ts";
import { readClusterState } from "../../scheduler/planner/state/cluster-state.ts";
import type { CommandRun } from "../context/command-run.ts";
import { dataText } from "./describe.ts";
import { awaitGoal } from "./operation-actions.ts";
import { withAuthor } from "./scheduler-run.ts";

export async function data(run: CommandRun, words: string[]): Promise<void> {
  const [action = "list", name = "", agent = ""] = words;
  if (action === "list" && words.length <= 1) return list(run);
  let change: DataChange;
  if (action === "move" && words.length === 3) change = { action, agent };
  else if ((action === "delete" || action === "forget") && words.length === 2) change = { action };
  else throw new UsageError("data takes list, move NAME AGENT, forget NAME or delete NAME");
  await withAuthor(run, async (author) => {
    await run.printText(`${name}: ${await changeData(author, name, change)}`);
    const goal: Goal = ({ data }) =>
      data.get(name)?.isDeleting ? { text: "waiting for the agent", workers: [] } : undefined;
    await awaitGoal(run, author.store, goal, { wait: action === "delete" });
    if (run.isJson) await run.printJson({ name, ...change });
  });
}

async function list(run: CommandRun): Promise<void> {
  const { data } = await withAuthor(run, ({ store }) => readClusterState(store));
  if (run.isJson)
    return run.printJson({ data: Array.from(data, ([name, it]) => ({ name, ...it })) });
  if (data.size === 0) run.cli.note("No worker has kept data.");
  for (const [name, record] of data) {
    await run.printText(`${name}: ${dataText(record)}`);
    if (record.problem) run.cli.note(record.problem);
  }
}
