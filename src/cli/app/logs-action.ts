// Implements `portal logs`, which shows the output of an app's processes with its failed requests,
// its whole request log, or the output of its commands.

import { UsageError } from "../../base/operation-error.ts";
import { buildSlot, releaseSlot } from "../../scheduler/shared/model/names.ts";
import type { CommandRun } from "../context/command-run.ts";
import { type LogFlags, printLogs } from "../worker/observe-actions.ts";
import { type AppFlags, appNameOf } from "./find-app.ts";

export interface AppLogFlags extends AppFlags, LogFlags {
  readonly build?: boolean;
  readonly release?: boolean;
}

export async function logs(run: CommandRun, words: string[], flags: AppLogFlags): Promise<void> {
  if (words.length + Number(!!flags.build) + Number(!!flags.release) > 1) {
    throw new UsageError("specify only one process, --build or --release", "portal logs web");
  }
  if (flags.requests && (flags.build || flags.release)) {
    throw new UsageError(
      "specify only one of --requests, --build and --release",
      "portal logs --requests",
    );
  }
  const app = await appNameOf(run, flags);
  if (flags.build || flags.release) {
    return printLogs(run, app, { slot: flags.build ? buildSlot : releaseSlot }, flags);
  }
  await printLogs(run, app, { app: true, process: words[0] }, { ...flags, failures: true });
}
