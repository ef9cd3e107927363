// Implements `portal data restore`.

import { systemHost as host } from "../../io/process/system-host.ts";
import { Repository, type Snapshot } from "../../operations/server-backup/repository.ts";
import { restoreData } from "../../operations/server-backup/restore-data.ts";
import { giveToApp, serverFiles } from "../../operations/server-backup/server-files.ts";
import { type CommandRun, confirm } from "../commands/command-run.ts";
import { onlyName, withOperator } from "../worker/scheduler-run.ts";
import { setStopped } from "../worker/worker-actions.ts";
import { describe, lockServer, readServer, requireSettings } from "./data-actions.ts";

const files = serverFiles();

export async function restore(
  run: CommandRun,
  words: string[],
  flags: { to?: string; yes?: boolean },
) {
  const worker = onlyName(words, "app", "portal data restore shop");
  const server = await readServer();
  await lockServer(run);
  const settings = await requireSettings(run);
  const announce = async (snapshot: Snapshot, lost: string | undefined) => {
    await run.printText(`${worker} will run on ${server.agent} with ${describe(run, snapshot)}.`);
    if (lost)
      run.cli.note(`Warning: if ${lost} is only cut off, it still runs ${worker}. Turn it off.`);
    if (!flags.yes) await confirm(run.cli);
  };
  const steps = await withOperator(run, (author) =>
    restoreData(
      { ...server, cluster: settings.cluster, worker, to: flags.to },
      {
        ...{ author, host, giveToApp, confirm: announce },
        repository: new Repository(settings),
        setStopped: (names, isStopped) => setStopped(run, names, { wait: true }, isStopped),
      },
    ),
  );
  await run.printText(
    `Restored ${worker}. Any files that it had here stay in ${files.agentFolder}/rescued for 14 days.`,
  );
  for (const step of steps) run.cli.note(`${step}.`);
}
