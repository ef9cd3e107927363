// How the commands that change a worker answer: in a line or as JSON, and by following the change where that is wanted.

import type { Author, Changed } from "../../scheduler/control/worker-changes.ts";
import { readPicture } from "../../scheduler/view/read-picture.ts";
import { workerView } from "../../scheduler/view/worker-view.ts";
import type { CommandRun } from "../commands/command-run.ts";
import { spellQuotedCommands } from "../tool-name.ts";
import { waitForWorker } from "./wait-for-worker.ts";

export interface WaitFlags {
  /** Undefined: on a terminal. */
  readonly wait?: boolean;
  readonly waitTimeout?: number;
}

export async function tell(
  run: CommandRun,
  author: Author,
  { record }: Changed,
  flags: WaitFlags,
  done: string,
): Promise<void> {
  const { name } = record.spec;
  if (!isJson(run)) await run.cli.print(`${name}: ${done}\n`);
  await waitIfAsked(run, author, record, flags);
  if (isJson(run))
    await printJson(run, workerView(await readPicture(author.store), name, Date.now()));
}

export async function waitIfAsked(
  run: CommandRun,
  { store }: Author,
  { spec: { name }, generation }: Changed["record"],
  { wait, waitTimeout: timeoutMs = 60_000 }: WaitFlags,
): Promise<void> {
  if (!(wait ?? (run.cli.io.stdout.isTTY && !isJson(run)))) return;
  const say = (line: string) => {
    if (!isJson(run)) void run.cli.print(`${spellQuotedCommands(line, run.cli.name)}\n`);
  };
  await waitForWorker(say, store, { name, generation, timeoutMs });
}

export function isJson(run: CommandRun): boolean {
  return run.globals.writeOut === "json";
}

export function printJson(run: CommandRun, value: unknown): Promise<void> {
  return run.cli.print(`${JSON.stringify(value)}\n`);
}
