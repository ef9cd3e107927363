// Implements `portal logs`, which shows the output of an app's processes with its failed requests,
// its whole request log, or the output of its commands.

import { UsageError } from "../../base/operation-error.ts";
import { buildSlot, releaseSlot } from "../../scheduler/shared/model/names.ts";
import type { CommandRun } from "../context/command-run.ts";
import { type LogFlags, printLogs } from "../worker/observe-actions.ts";
import { type AppFlags, appNameOf } from "./find-app.ts";
import { selectLogs } from "./select-logs.ts";

export interface AppLogFlags extends AppFlags, LogFlags {
  readonly build?: boolean;
  readonly release?: boolean;
}

export async function logs(run: CommandRun, words: string[], flags: AppLogFlags): Promise<void> {
  if (words.length + Number(!!flags.build) + Number(!!flags.release) > 1) {
    throw new UsageError(
      "specify only one process, --build or --release",
      "`portal logs web` shows a process, and `portal logs --app APP --build` a build",
    );
  }
  if (flags.requests && (flags.build || flags.release)) {
    throw new UsageError(
      "specify only one of --requests, --build and --release",
      "portal logs --requests",
    );
  }
  const [word] = words;
  if (word !== undefined)
    return printLogs(run, (store) => selectLogs(run, store, word, flags), flags);
  const name = await appNameOf(run, flags);
  if (flags.build || flags.release) {
    return printLogs(run, () => ({ name, slot: flags.build ? buildSlot : releaseSlot }), flags);
  }
  await printLogs(run, () => ({ name, app: true, failures: true }), flags);
}
