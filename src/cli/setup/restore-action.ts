// Implements `portal data restore`.

import { errorText } from "../../base/error-text.ts";
import { OperationError } from "../../base/operation-error.ts";
import { systemHost as host } from "../../io/process/system-host.ts";
import { Repository, type Snapshot, workersIn } from "../../operations/server-backup/repository.ts";
import { restoreData } from "../../operations/server-backup/restore-data.ts";
import { giveToApp } from "../../operations/server-backup/server-files.ts";
import { rescueDays } from "../../scheduler/shared/kept-data/rescue-folders.ts";
import { restoreLockPath } from "../../scheduler/shared/kept-data/settle-restore.ts";
import { type CommandRun, confirm } from "../context/command-run.ts";
import { type Interruption, onInterrupt } from "../terminal/interrupt.ts";
import { reportChanges } from "../worker/report-changes.ts";
import { onlyName, withOperator } from "../worker/scheduler-run.ts";
import { setStopped } from "../worker/worker-actions.ts";
import { describe, lockServer, readServer, requireSettings } from "./data-actions.ts";
import { awaitLock } from "./this-machine.ts";

export async function restore(
  run: CommandRun,
  words: string[],
  flags: { to?: string; yes?: boolean; allowDamaged?: boolean },
) {
  const worker = onlyName(words, "app", "portal data restore shop");
  const server = await readServer();
  await lockServer(run);
  await awaitLock(restoreLockPath, "The cleanup of an earlier restore", 10);
  const settings = await requireSettings(run);
  const cancellation = new AbortController();
  const { signal } = cancellation;
  let interruption: Interruption | undefined;
  const announce = async (snapshot: Snapshot, warnings: readonly string[]) => {
    // The incomplete data of another app is no reason to choose an earlier backup.
    const tags = snapshot.tags?.filter((tag) => tag === `partial=${worker}`) ?? [];
    const backup = describe(run, { ...snapshot, tags });
    await run.printText(
      workersIn(snapshot).data.includes(worker)
        ? `${worker} will run on ${server.agent} with ${backup}.`
        : `The home directory of ${worker} on ${server.agent} will be replaced with ${backup}.`,
    );
    for (const warning of warnings) run.cli.note(`Warning: ${warning}.`);
    if (!flags.yes) await confirm(run.cli);
    // Until here, a signal may simply terminate the process.
    interruption = onInterrupt();
    interruption.signal.addEventListener("abort", () => cancellation.abort());
  };
  const { to, allowDamaged } = flags;
  const { rescued, steps } = await withOperator(run, (author) =>
    restoreData(
      { ...server, cluster: settings.cluster, worker, to, allowDamaged },
      {
        ...{ author, host, giveToApp, signal, confirm: announce },
        repository: new Repository({ ...settings, signal }),
        stop: (names, waitTimeout) => setStopped(run, names, { wait: true, waitTimeout }, true),
        awaitStart: (started, waitTimeout) =>
          reportChanges(
            run,
            author,
            started.map((changed) => [changed, "starting"]),
            { wait: true, ...(waitTimeout !== undefined && { waitTimeout }) },
          ),
      },
    ).catch(explainDiskError),
  ).finally(() => interruption?.[Symbol.dispose]());
  await run.printText(`Restored ${worker}.${describeRescued(rescued)}`);
  for (const step of steps) run.cli.note(`${step}.`);
}

/** Returns a sentence with a leading space, or "" if nothing was replaced. */
export function describeRescued(folders: readonly string[]): string {
  if (folders.length === 0) return "";
  return ` The files that it had here stay in ${folders.join(" and ")} for ${rescueDays} days.`;
}

/** Rethrows an error of the operating system as one that is printed without a stack trace. */
export function explainDiskError(error: unknown): never {
  if (!(error as NodeJS.ErrnoException).syscall) throw error;
  throw new OperationError(
    `Cannot restore: ${errorText(error)}`,
    "fix that, and repeat the command",
  );
}
