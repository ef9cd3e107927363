// What a worker has at the moment, sorted by what is to become of it.

import { keys } from "../model/keys.ts";
import { instanceId } from "../model/names.ts";
import { isCurrent, type LastWords, type WorkerRecord } from "../model/records.ts";
import type { WorkerSpec } from "../model/worker-spec.ts";
import type { Condition } from "../store/store.ts";
import { type Exit, exitsOf } from "./exits.ts";
import { mayBeRefused } from "./lost-agents.ts";
import type { Placed, Result, WorkerPicture } from "./picture.ts";
import type { Planning } from "./planning.ts";

export interface Staff {
  readonly worker: WorkerPicture;
  readonly record: WorkerRecord;
  readonly spec: WorkerSpec;
  /** Of the generation that is wanted, on machines where they may stay. */
  fresh: Placed[];
  /** To be replaced: an older generation, or on a machine that is drained. */
  stale: Placed[];
  /** Slots of the current generation that stay down. They are in neither `fresh` nor `stale`. */
  exits: Exit[];
  /** Slots that are wanted and have no instance yet, but will soon: placed by this plan, or still ending. */
  underWay: number;
  /** Slots that are wanted and for which there is no place. */
  unplaced: number;
  /** It waits for other workers. */
  isWaiting: boolean;
  /** Why an instance of the newest generation has been given up. */
  failure: string | undefined;
}

/** Sorts the instances that are neither ending nor lost; those of lost agents are released on the way. */
export function takeStock(planning: Planning, worker: WorkerPicture): Placed[] {
  const living: Placed[] = [];
  for (const placed of worker.slots.values()) {
    const machine = planning.machineOf(placed);
    if (!placed.claim && !placed.order) continue; // A state that is going with its lease.
    if (!machine) releaseLost(planning, worker, placed);
    else if (!placed.order) endUnordered(planning, worker, placed);
    else {
      planning.house(machine, placed);
      if (!placed.claim) planning.stop(placed, "its claim is gone");
      if (!planning.isEnding(placed)) living.push(placed);
    }
  }
  return living;
}

export function staffOf(
  planning: Planning,
  worker: WorkerPicture,
  record: WorkerRecord,
  living: readonly Placed[],
): Staff {
  const fresh: Placed[] = [];
  const stale: Placed[] = [];
  const exits = exitsOf(worker, record);
  const exited = new Set(exits.map(({ slot }) => slot));
  for (const placed of living) {
    if (exited.has(placed.slot)) continue;
    const isWanted = isCurrent(record, placed.order?.value.generation);
    const isDrained = planning.machineOf(placed)?.isDrained ?? false;
    (isWanted && !isDrained ? fresh : stale).push(placed);
  }
  // Whatever runs by a schedule is to end, and to say how.
  const spec: WorkerSpec = record.spec.schedule ? { ...record.spec, kind: "job" } : record.spec;
  const none = { underWay: 0, unplaced: 0, isWaiting: false, failure: undefined };
  return { worker, record, spec, fresh, stale, exits, ...none };
}

/** Returns a job's results of the current generation by slot, without those of slots beyond its count. */
export function currentResults(worker: WorkerPicture, record: WorkerRecord): Map<string, Result> {
  const results = new Map<string, Result>();
  for (const result of worker.results.values()) {
    if (!isCurrent(record, result.generation) || Number(result.slot) >= record.spec.count) continue;
    const other = results.get(result.slot);
    if (!other || other.generation < result.generation) results.set(result.slot, result);
  }
  return results;
}

/** Returns the second at which a schedule's run was due. "at-1767225600-2" is an instance of the run 1767225600. */
export function runOf(slot: string): number {
  return Number(slot.split("-")[1]);
}

/** Its agent says that it can take work, and means the generation that it was ordered to run. */
export function isReady({ state, order }: Placed): boolean {
  return state?.ready === true && state.generation === order?.value.generation;
}

/** "demo/0 on agent a: exit code 1" */
export function describe({ worker, slot, state }: Placed): string {
  const where = state ? ` on agent ${state.agent}` : "";
  const what = state?.message || state?.phase || "nothing is reported of it yet";
  return `${instanceId(worker, slot)}${where}: ${what}`;
}

/** Of an instance of this generation that has failed of late, or was given up and has no successor that is ready. */
export function lastWordsIn(worker: WorkerPicture, generation: number): LastWords | undefined {
  for (const { slot, state } of worker.slots.values()) {
    if (state?.generation !== generation || !state.lastLines) continue;
    return { instance: instanceId(worker.name, slot), lines: state.lastLines };
  }
  for (const [slot, { value }] of worker.setbacks) {
    if (value.generation !== generation || worker.slots.get(slot)?.state?.ready) continue;
    if (value.lastLines) return { instance: instanceId(worker.name, slot), lines: value.lastLines };
  }
  return undefined;
}

/** Ready for as long as an update asks for. When it only has to last a bit longer, the plan looks again then. */
export function isHealthy(planning: Planning, placed: Placed, healthyMs: number): boolean {
  if (!isReady(placed) || placed.readySeenMs === undefined) return false;
  const healthyAtMs = placed.readySeenMs + healthyMs;
  if (healthyAtMs <= planning.now.ms) return true;
  planning.wakeAt(healthyAtMs);
  return false;
}

/**
 * The agent's key is gone, and with it, by the agents' rule, every process that may not run twice. The condition makes
 * sure that it is still gone when the slot is given away.
 */
function releaseLost(planning: Planning, of: WorkerPicture, placed: Placed): void {
  const { claim, order, worker, slot } = placed;
  const agent = claim?.value.agent ?? order?.agent ?? "";
  const kept = claim ?? order;
  if (!kept) return;
  const why = whyKept(planning, of, agent);
  if (why !== undefined) {
    planning.wakeAt(planning.now.ms + lookForLostMs);
    planning.say(worker, `${instanceId(worker, slot)} was on agent ${agent}, ${why}.`);
    return;
  }
  const { key, createRevision } = kept.entry;
  planning.act({
    conditions: [{ missing: keys.agent(agent) }, { key, createRevision }],
    changes: [
      { delete: key },
      ...(claim && order?.agent === agent ? [{ delete: order.entry.key }] : []),
    ],
    event: {
      kind: "lost",
      worker,
      agent,
      slot,
      message: `${instanceId(worker, slot)} is lost with agent ${agent}, and gets a new place`,
    },
  });
  planning.say(worker, `${instanceId(worker, slot)} was on agent ${agent}, which is lost.`);
}

const lookForLostMs = 2_000;

/** Why the work of a lost agent is not given away; undefined: it is. */
function whyKept(planning: Planning, { record }: WorkerPicture, agent: string) {
  if (mayBeRefused(planning, agent)) {
    return `which the store seems to refuse, so that it may still run there: start that agent as a user, or \`portal agents drain ${agent}\` moves its work`;
  }
  const { agents, accesses } = planning.picture;
  const isWanted = record !== undefined && !record.value.stopped;
  if (agents.size > 0 || !accesses.has(agent) || !isWanted) return undefined;
  return "which is not heard any more; it goes on there, or where another agent comes";
}

/** Somebody has deleted the order by hand, or broken it: with a new one to end it, the agent makes sure that nothing lives and tells. */
function endUnordered(planning: Planning, worker: WorkerPicture, placed: Placed): void {
  const { claim, slot } = placed;
  if (!claim) return;
  const { agent } = claim.value;
  const { key, createRevision } = claim.entry;
  const spec = worker.record?.value.spec ?? { name: worker.name, run: { command: ["true"] } };
  const generation = worker.record?.value.generation ?? 1;
  const order = { worker: worker.name, slot, spec, generation, stop: true, restarts: 0 };
  const orderKey = keys.order(agent, worker.name, slot);
  const broken = placed.brokenOrder?.key === orderKey ? placed.brokenOrder : undefined;
  const isStillBroken: Condition = broken
    ? { key: orderKey, modRevision: broken.modRevision }
    : { missing: orderKey };
  planning.act({
    conditions: [{ key, createRevision }, isStillBroken],
    changes: [{ put: orderKey, value: JSON.stringify(order) }],
  });
}
