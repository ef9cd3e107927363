// Where a worker's logs are: with its instances, with the results of its runs, and wherever an agent says that it still has
// one. And which of them somebody means who does not say.

import { prefixes } from "../model/keys.ts";
import { instanceId } from "../model/names.ts";
import { type TailRecord, tailRecordSchema } from "../model/records.ts";
import { agentOf, pictureOf, picturePrefixes } from "../planner/picture.ts";
import { recordOf } from "../store/record.ts";
import type { Store } from "../store/store.ts";
import type { LogSourceList } from "../transfer/api.ts";
import { bySlot } from "../view/instance-view.ts";
import { ControlError } from "./control-error.ts";
import { noSuchWorker } from "./worker-changes.ts";

export interface LogSource {
  readonly agent: string;
  readonly worker: string;
  readonly slot: string;
  /** The instance is not there any more. */
  readonly isGone: boolean;
  /** Its agent is lost. */
  readonly isTailOnly: boolean;
  /** `listed`: an instance or a result. `trouble`: a service that was unwell or lost there within a day. */
  readonly standing: "listed" | "trouble" | "past";
  readonly isStderrApart: boolean;
  readonly tail: TailRecord | undefined;
}

export interface LogChoice {
  readonly slot?: string | undefined;
  readonly agent?: string | undefined;
}

const troubleMs = 86_400_000;

/** By slot, and of each the earlier ones first. Throws a ControlError when nothing is known of such a worker. */
export async function readLogSources(store: Store, worker: string): Promise<LogSource[]> {
  const tailPrefix = `${prefixes.tails}${worker}/`;
  const { entries } = await store.read([...picturePrefixes, tailPrefix]);
  const picture = pictureOf(entries);
  const known = picture.workers.get(worker);
  const spec = known?.written?.value.spec;
  const sources = new Map<string, LogSource>();
  const add = (
    slot: string,
    agent: string,
    facts: Pick<LogSource, "isGone" | "standing">,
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
      isTailOnly: !picture.agents.has(agent),
      isStderrApart: Boolean(isApart),
    });
  };
  const tails = entries
    .filter(({ key }) => key.startsWith(tailPrefix))
    .sort((a, b) => a.modRevision - b.modRevision);
  for (const tail of tails.flatMap((entry) => recordOf(tailRecordSchema, entry) ?? [])) {
    const isTrouble =
      spec?.kind === "service" && tail.end !== "well" && Date.now() - tail.at < troubleMs;
    add(tail.slot, tail.agent, { isGone: true, standing: isTrouble ? "trouble" : "past" }, tail);
  }
  for (const { slot, agent } of known?.results.values() ?? [])
    add(slot, agent, { isGone: true, standing: "listed" });
  for (const placed of known?.slots.values() ?? [])
    add(placed.slot, agentOf(placed), { isGone: false, standing: "listed" });
  if (!known && sources.size === 0) throw noSuchWorker(worker);
  return [...sources.values()].sort(bySlot);
}

/** The last log of each slot that is listed, or else of each there was, and those of trouble. Throws a ControlError for none. */
export async function findLogs(
  store: Store,
  worker: string,
  { slot, agent }: LogChoice = {},
): Promise<LogSource[]> {
  const asked = (await readLogSources(store, worker)).filter((source) =>
    isChosen(source, { slot, agent }),
  );
  const hasListed = asked.some(({ standing }) => standing === "listed");
  const meant = asked.filter((source, at) => {
    const isLast = asked[at + 1]?.slot !== source.slot;
    return (
      source.standing === "trouble" || (isLast && (source.standing === "listed" || !hasListed))
    );
  });
  const readable = meant.filter(({ isTailOnly, tail }) => !isTailOnly || tail);
  if (readable.length > 0) return readable;
  if (meant[0]) {
    const message = `The log is on agent "${meant[0].agent}", which is not heard of`;
    throw new ControlError("unavailable", message, {
      hint: "`portal agents list` shows those that are there",
    });
  }
  const what =
    slot === undefined
      ? `"${worker}" has no instance`
      : `There is no instance ${instanceId(worker, slot)}`;
  const where = agent === undefined ? "" : ` on agent "${agent}"`;
  const hint = `\`portal worker show ${worker}\` lists them, and says what they wait for`;
  throw new ControlError("not-found", `${what}${where}, so there is no log`, { hint });
}

/** As people are told of them. */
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

export function isChosen(source: LogSource, { slot, agent }: LogChoice): boolean {
  return (slot ?? source.slot) === source.slot && (agent ?? source.agent) === source.agent;
}
