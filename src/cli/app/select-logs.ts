// Resolves the argument of `portal logs`, which is a process of portal.yaml or any name that
// `portal status` prints.

import { UsageError } from "../../base/operation-error.ts";
import { chooseProcesses, findProcess } from "../../scheduler/commands/monitoring/find-app-logs.ts";
import { workersOfApp } from "../../scheduler/commands/view/app-view.ts";
import { readClusterState } from "../../scheduler/planner/state/cluster-state.ts";
import { appOf } from "../../scheduler/shared/model/names.ts";
import type { Store } from "../../scheduler/shared/store/store.ts";
import type { CommandRun } from "../context/command-run.ts";
import type { LogSelection } from "../worker/observe-actions.ts";
import { type AppFlags, appFileName, appNameOf, findAppFile } from "./find-app.ts";

/**
 * Looks among the processes of the current app first. Other apps count only if neither --app nor
 * --file has selected one. Rejects if nothing has the name.
 */
export async function selectLogs(
  run: CommandRun,
  store: Store,
  word: string,
  flags: AppFlags,
): Promise<LogSelection> {
  const [name = "", slot] = word.split(/\/(.*)/s);
  const isNamed = (flags.app ?? findAppFile(flags)) !== undefined;
  const current = isNamed ? await appNameOf(run, flags) : store.app;
  const cluster = await readClusterState(store);
  const app = appOf(name);
  const isInScope = app === current || (flags.app ?? flags.file) === undefined;
  const exists = isInScope && workersOfApp(cluster, app).some((it) => name === app || name === it);
  if (exists && !(current && findProcess(cluster, current, name))) {
    if (slot !== undefined) return { name, slot };
    return { name: app, app: true, process: name === app ? undefined : name, failures: true };
  }
  if (current === undefined) {
    throw new UsageError(
      `there is no ${appFileName} here or further up, and no app or process is named "${name}"`,
      "pass --app NAME, or use a name from `portal status`",
    );
  }
  const [worker = name] = chooseProcesses(cluster, current, name);
  if (exists && app !== current)
    run.cli.note(
      `Note: ${name} is a process of ${current}. For the app ${app}, pass --app ${app}.`,
    );
  if (slot !== undefined) return { name: worker, slot };
  return { name: current, app: true, process: name, failures: true };
}
