// Implements `portal worker signal`.

import { OperationError, UsageError } from "../../base/operation-error.ts";
import { signalWorker } from "../../scheduler/control/signal-worker.ts";
import { instanceId } from "../../scheduler/model/names.ts";
import type { CommandRun } from "../commands/command-run.ts";
import { printJson } from "./report-changes.ts";
import { withAuthor } from "./scheduler-run.ts";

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
  if (run.isJson) await printJson(run, result);
  if (problems.length > 0) throw new OperationError(problems.join("\n  "));
}
