// Finds a worker's logs from its instances, the results of its runs and the agents' tail records.
// Also selects the logs to show when the user names no instance.

import {
  agentOf,
  clusterStateOf,
  clusterStatePrefixes,
} from "../../planner/state/cluster-state.ts";
import { noSuchWorker } from "../../shared/changes/find-worker.ts";
import { ControlError } from "../../shared/model/control-error.ts";
import { prefixes } from "../../shared/model/keys.ts";
import {
  appOf,
  buildSlot,
  instanceId,
  isCommandSlot,
  isOneOffName,
  releaseSlot,
} from "../../shared/model/names.ts";
import { type TailRecord, tailRecordSchema } from "../../shared/model/records.ts";
import { recordOf } from "../../shared/store/record.ts";
import type { Store } from "../../shared/store/store.ts";
import type { LogSourceList } from "../api/monitoring-api.ts";
import { bySlot } from "../view/instance-view.ts";

export interface LogSource {
  readonly agent: string;
  readonly worker: string;
  readonly slot: string;
  /** Whether the instance no longer exists. */
  readonly isGone: boolean;
  /** Whether the agent is lost, so that only the tail in the store can be read. */
  readonly isTailOnly: boolean;
  /**
   * `listed` is a current instance or a result. `trouble` is a service instance that failed or was
   * lost within the last day. `past` is any other log.
   */
  readonly category: "listed" | "trouble" | "past";
  readonly isStderrApart: boolean;
  readonly tail: TailRecord | undefined;
  /** Whether only the lines that are written from now on are wanted. */
  readonly skipsOldLines?: boolean;
}

export interface LogChoice {
  /** Selects the workers of this app, or only `worker`. */
  readonly app?: string | undefined;
  readonly worker?: string | undefined;
  readonly slot?: string | undefined;
  readonly agent?: string | undefined;
}

const recentFailureMs = 86_400_000;

/**
 * Returns all logs of a worker, sorted by slot and then from old to new. Throws a ControlError if
 * the worker is unknown.
 */
export async function readLogSources(store: Store, worker: string): Promise<LogSource[]> {
  const tailPrefix = `${prefixes.tails}${worker}/`;
  const { entries } = await store.read([...clusterStatePrefixes, tailPrefix]);
  const cluster = clusterStateOf(entries);
  const known = cluster.workers.get(worker);
  const spec = known?.written?.value.spec;
  const sources = new Map<string, LogSource>();
  const add = (
    slot: string,
    agent: string,
    facts: Pick<LogSource, "isGone" | "category">,
    found?: TailRecord,
  ) => {
    const key = `${slot}/${agent}`;
    const tail = found ?? sources.get(key)?.tail;
    const isApart = tail && facts.isGone ? tail.errorLines : spec?.logs.stderrApart;
    sources.delete(key);
    sources.set(key, {
      worker,
      slot,
      agent,
      tail,
      ...facts,
      isTailOnly: !cluster.agents.has(agent),
      isStderrApart: Boolean(isApart),
    });
  };
  const tails = entries
    .filter(({ key }) => key.startsWith(tailPrefix))
    .sort((a, b) => a.modRevision - b.modRevision);
  for (const tail of tails.flatMap((entry) => recordOf(tailRecordSchema, entry) ?? [])) {
    const isTrouble =
      spec?.kind === "service" && tail.end !== "well" && Date.now() - tail.at < recentFailureMs;
    add(tail.slot, tail.agent, { isGone: true, category: isTrouble ? "trouble" : "past" }, tail);
  }
  for (const { slot, agent } of known?.results.values() ?? []) {
    // A listed release command would hide the logs of a stopped service.
    add(slot, agent, { isGone: true, category: slot === releaseSlot ? "past" : "listed" });
  }
  for (const allocation of known?.slots.values() ?? [])
    add(allocation.slot, agentOf(allocation), { isGone: false, category: "listed" });
  if (!known && sources.size === 0) throw noSuchWorker(worker);
  return [...sources.values()].sort(bySlot);
}

/** Returns the logs to show of one worker. Throws a ControlError if none can be read. */
export async function findLogs(
  store: Store,
  worker: string,
  { slot, agent }: LogChoice = {},
): Promise<LogSource[]> {
  const matching = (await readLogSources(store, worker)).filter((source) =>
    isChosen(source, { slot, agent }),
  );
  const selected = selectLogs(matching);
  const readable = selected.filter(({ isTailOnly, tail }) => !isTailOnly || tail);
  if (readable.length > 0) return readable;
  if (selected[0]) {
    const message = `The log is on agent "${selected[0].agent}", which is offline`;
    throw new ControlError("unavailable", message, {
      hint: "`portal agents list` shows which agents are online",
    });
  }
  const where = agent === undefined ? "" : ` on agent "${agent}"`;
  if (slot === buildSlot || slot === releaseSlot) {
    throw new ControlError("not-found", `"${worker}" has no log of a ${slot} command${where}`, {
      hint: `the log appears when a deploy runs a ${slot} command`,
    });
  }
  const what =
    slot === undefined
      ? `"${worker}" has no instance`
      : `There is no instance ${instanceId(worker, slot)}`;
  const hint = `\`portal worker show ${worker}\` lists its instances and what they are waiting for`;
  throw new ControlError("not-found", `${what}${where}, so there is no log`, { hint });
}

/**
 * Selects the latest log of each listed slot of a worker, or of every slot if none is listed, plus
 * all `trouble` logs.
 */
export function selectLogs(matching: readonly LogSource[]): LogSource[] {
  const hasListed = matching.some(({ category }) => category === "listed");
  return matching.filter((source, at) => {
    const isLast = matching[at + 1]?.slot !== source.slot;
    return (
      source.category === "trouble" || (isLast && (source.category === "listed" || !hasListed))
    );
  });
}

/** Converts log sources to their API representation. */
export function logSourceList(found: readonly LogSource[]): LogSourceList {
  return {
    sources: found.map(({ slot, agent, isGone, isTailOnly }) => ({
      slot,
      agent,
      isGone,
      isTailOnly,
    })),
  };
}

export function isChosen(source: LogSource, { app, worker, slot, agent }: LogChoice): boolean {
  if (app !== undefined && (appOf(source.worker) !== app || isOneOffName(source.worker)))
    return false;
  // Of the commands that run beside an app's processes, only the release command is shown.
  if (app !== undefined && isCommandSlot(source.slot) && source.slot !== releaseSlot) return false;
  if (worker !== undefined && worker !== source.worker) return false;
  return (slot ?? source.slot) === source.slot && (agent ?? source.agent) === source.agent;
}
