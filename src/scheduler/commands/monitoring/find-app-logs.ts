// Selects the logs of an app's processes.

import { type ClusterState, readClusterState } from "../../planner/state/cluster-state.ts";
import { ControlError } from "../../shared/model/control-error.ts";
import type { Store } from "../../shared/store/store.ts";
import { noSuchApp, workersOfApp } from "../view/app-view.ts";
import {
  isChosen,
  type LogChoice,
  type LogSource,
  readLogSources,
  selectLogs,
} from "./log-sources.ts";
import { type LogOptions, readsHistory } from "./read-log.ts";

interface AppLogQuery extends Pick<LogOptions, "follow" | "all" | "since" | "search"> {
  /** A name from portal.yaml, or that of a worker. */
  readonly process?: string | undefined;
  readonly agent?: string | undefined;
}

/**
 * Returns the logs that `portal worker logs` shows for each worker, but only the last finished run
 * of a schedule. With `all`, `since` or `search`, it adds every retained log that may have a line
 * in that range. The returned choice also selects the instances that start later.
 */
export async function findAppLogs(
  store: Store,
  app: string,
  query: AppLogQuery,
): Promise<{ readonly sources: LogSource[]; readonly choice: LogChoice }> {
  const { process, agent, follow, since = 0 } = query;
  const workers = chooseProcesses(await readClusterState(store), app, process);
  const worker = process === undefined ? undefined : workers[0];
  const choice = { app, worker, agent };
  const found = await Promise.all(workers.map((it) => readLogSources(store, it)));
  const sources = found.flatMap((all) => {
    const own = all.filter((source) => isChosen(source, choice));
    const isPastRun = ({ slot, isGone }: LogSource) => isGone && slot.startsWith("at-");
    const lastRun = own.findLast(isPastRun);
    const latest = selectLogs(own).filter((it) => !isPastRun(it) || it === lastRun);
    // Only the final tail of a log is known to be newer than all of its lines.
    const isInRange = ({ tail }: LogSource) => !tail?.end || tail.at >= since;
    const shown = own.filter((it) => latest.includes(it) || (readsHistory(query) && isInRange(it)));
    // A deploy reuses these slots. Following them now avoids printing their old lines then.
    const idle = own.filter(
      (it) =>
        follow && !isPastRun(it) && !it.isTailOnly && !shown.some(({ slot }) => slot === it.slot),
    );
    const readable = shown.filter(({ isTailOnly, tail }) => !isTailOnly || tail);
    return [...readable, ...idle.map((it) => ({ ...it, skipsOldLines: true }))];
  });
  if (sources.length > 0 || follow) return { sources, choice };
  const hint = "`portal status` shows what its processes are waiting for";
  throw new ControlError("not-found", `"${worker ?? app}" has no log to read`, { hint });
}

/** Returns the app's workers, or only that of `process`. Throws a ControlError if there is none. */
export function chooseProcesses(cluster: ClusterState, app: string, process?: string): string[] {
  const workers = workersOfApp(cluster, app);
  if (workers.length === 0) throw noSuchApp(app);
  if (process === undefined) return workers;
  const worker = findProcess(cluster, app, process);
  if (worker) return [worker];
  const hint = `its processes are ${workers.join(", ")}`;
  throw new ControlError("not-found", `"${app}" has no process "${process}"`, { hint });
}

/** Returns the worker of one of the app's processes, which may be given by its short or full name. */
export function findProcess(
  cluster: ClusterState,
  app: string,
  process: string,
): string | undefined {
  const workers = workersOfApp(cluster, app);
  const names = [`${app}.${process}`, process, process === "web" ? app : undefined];
  return names.find((it) => it && workers.includes(it));
}
