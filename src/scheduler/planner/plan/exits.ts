// Service instances that have exited and must stay down: after any exit with `restart.policy:
// never`, and after a clean exit with `on-failure`.
//
// Invariant: a slot that has exited gets no new process until the worker has a new generation, or
// until the slot was removed (by a stop or by scaling down) and is wanted again.
//
// The agent's report cannot uphold this alone, because it is deleted with the agent's lease. The
// planner therefore copies each exit into the slot's setback record and marks it `final`. The
// exited instance also keeps its claim for as long as its agent can keep it, because earlier
// planners know nothing of `final` and would fill an empty slot.

import { keys } from "../../shared/model/keys.ts";
import { instanceId, releaseSlot } from "../../shared/model/names.ts";
import {
  type FinalExit,
  isCurrent,
  type SetbackRecord,
  type WorkerRecord,
} from "../../shared/model/records.ts";
import { restartPolicy } from "../../shared/model/worker-spec.ts";
import { putJson, unchangedEntry } from "../../shared/store/store.ts";
import type { Allocation, WorkerState } from "../state/cluster-state.ts";
import type { PlanBuilder } from "./plan-builder.ts";

export interface Exit
  extends Pick<SetbackRecord, "generation" | "agent" | "message" | "lastLines">,
    FinalExit {
  readonly slot: string;
}

/** Lists the slots of a service's current generation that have exited and stay down. */
export function exitsOf(worker: WorkerState, record: WorkerRecord): Exit[] {
  if (record.spec.kind === "job" || record.spec.schedule) return [];
  const exits = new Map<string, Exit>();
  for (const [slot, { value }] of worker.setbacks) {
    const { final, generation, agent, message, lastLines } = value;
    if (!final || !isCurrent(record, generation)) continue;
    if (isReused(worker.slots.get(slot), generation)) continue;
    exits.set(slot, { slot, generation, agent, message, lastLines, ...final });
  }
  const neverRestarts = restartPolicy(record.spec) === "never";
  for (const { slot, state, order } of worker.slots.values()) {
    if (slot === releaseSlot) continue;
    if (!state || state.generation !== order?.value.generation || order.value.stop) continue;
    const { generation, agent, message, lastLines, exitCode, signal } = state;
    const succeeded = state.isDone === true;
    const hasFailed = neverRestarts && state.phase === "failed" && !state.lacksResources;
    if (!isCurrent(record, generation) || !(succeeded || hasFailed)) continue;
    exits.set(slot, { slot, generation, agent, message, lastLines, succeeded, exitCode, signal });
  }
  return [...exits.values()];
}

/**
 * Whether the slot was given a new instance after the exit, for example by an earlier version of
 * the planner.
 */
function isReused(allocation: Allocation | undefined, generation: number): boolean {
  if (!allocation?.order) return false;
  return allocation.order.value.generation !== generation || allocation.state?.pid !== undefined;
}

/**
 * Stores the given exits, deletes the records of all others, and releases slots on drained agents.
 */
export function recordExits(
  builder: PlanBuilder,
  worker: WorkerState,
  exits: readonly Exit[],
): void {
  const slots = new Set(exits.map(({ slot }) => slot));
  for (const [slot, { value, entry }] of worker.setbacks) {
    if (value.final && !slots.has(slot)) builder.deleteEntry(entry);
  }
  for (const exit of exits) {
    const again = `\`portal worker restart ${worker.name}\` starts it again`;
    builder.addSlotReason(worker.name, exit.slot, `${exitPredicate(exit)}; ${again}`);
    const allocation = worker.slots.get(exit.slot);
    if (!allocation) continue;
    const stored = worker.setbacks.get(exit.slot)?.value;
    if (!stored?.final || stored.generation !== exit.generation) store(builder, allocation, exit);
    else if (builder.machineOf(allocation)?.isDrained)
      builder.stop(allocation, "its agent is drained");
  }
}

/**
 * For example: "demo/0 failed on agent a (exit code 3) and stays down, as its restart policy
 * requires".
 */
export function describeExit(worker: string, exit: Exit): string {
  return `${instanceId(worker, exit.slot)} ${exitPredicate(exit)}`;
}

function exitPredicate({ agent, message, succeeded }: Exit): string {
  const what = `${succeeded ? "finished" : "failed"} on agent ${agent}${message && ` (${message})`}`;
  return `${what} and stays down, as its restart policy requires`;
}

function store(builder: PlanBuilder, { worker, order }: Allocation, exit: Exit): void {
  if (!order) return;
  const { slot, generation, agent, lastLines, succeeded, exitCode, signal } = exit;
  const record: SetbackRecord = {
    generation,
    count: 1,
    agent,
    at: Math.floor(builder.now.wallMs),
    message: exit.message.slice(0, 500),
    lastLines,
    final: { succeeded, exitCode, signal },
  };
  const key = keys.setback(worker, slot);
  const report = { worker, agent, slot, message: describeExit(worker, exit) };
  const alert = succeeded ? [] : builder.alert({ kind: "instance-failed", ...report });
  builder.addAction({
    conditions: [unchangedEntry(order.entry)],
    changes: [
      putJson(key, record),
      ...alert,
      // Rewriting the order invalidates the condition, so that a stale plan cannot repeat the alert.
      ...(alert.length > 0 ? [{ put: order.entry.key, value: order.entry.value }] : []),
    ],
    event: { kind: "exit", ...report },
  });
}
