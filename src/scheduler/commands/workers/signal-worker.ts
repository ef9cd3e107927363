// Sends a signal to the instances of a worker through their agents, and collects the results.

import { agentOf, readClusterState } from "../../planner/state/cluster-state.ts";
import { noSuchWorker } from "../../shared/changes/find-worker.ts";
import type { Author } from "../../shared/changes/worker-changes.ts";
import type { SignalRequest } from "../../shared/model/agent-requests.ts";
import { ControlError } from "../../shared/model/control-error.ts";
import { instanceId, releaseSlot } from "../../shared/model/names.ts";
import {
  type Delivery,
  deliverySchema,
  parseSignal,
  type SignalName,
  signalSchema,
} from "../../shared/model/signals.ts";
import type { Store } from "../../shared/store/store.ts";
import { queryAgentJson } from "../cluster/query-agent.ts";
import { bySlot } from "../view/instance-view.ts";

export interface Signalled {
  readonly signal: SignalName;
  readonly instances: Delivery[];
}

/** Timeout for an agent's response. Agents of earlier releases never respond. */
const timeoutMs = 10_000;

/**
 * Signals the instance in `slot`, or all instances. Each gets the signal at most once. Throws a
 * ControlError if no instance is known to have received it.
 */
export async function signalWorker(
  { store, events, by }: Author,
  worker: string,
  { slot, signal: text }: { readonly slot?: string | undefined; readonly signal: string },
): Promise<Signalled> {
  const signal = parseSignal(text);
  if (signal === undefined) {
    throw new ControlError("invalid", `${JSON.stringify(text)} is not a supported signal`, {
      hint: `use one of ${signalSchema.options.join(", ")}`,
    });
  }
  const cluster = await readClusterState(store);
  const known = cluster.workers.get(worker);
  if (!known) throw noSuchWorker(worker);
  const slotsByAgent = new Map<string, string[]>();
  for (const allocation of known.slots.values()) {
    if (allocation.slot === releaseSlot && slot === undefined) continue;
    if (slot !== undefined && allocation.slot !== slot) continue;
    const slots = slotsByAgent.get(agentOf(allocation)) ?? [];
    slots.push(allocation.slot);
    slotsByAgent.set(agentOf(allocation), slots);
  }
  const subject = slot === undefined ? worker : instanceId(worker, slot);
  const hint = `\`portal worker show ${worker}\` lists its instances`;
  if (slotsByAgent.size === 0) {
    if (slot === undefined)
      throw new ControlError("conflict", `"${worker}" has no instance to signal`, { hint });
    throw new ControlError("not-found", `There is no instance ${subject}`, { hint });
  }
  let isAnyUnavailable = false;
  const answers = Array.from(slotsByAgent, async ([agent, slots]) => {
    const isOnline = cluster.agents.has(agent);
    const answer = isOnline && (await askAgent(store, agent, { worker, slots, signal }));
    if (answer) return answer;
    isAnyUnavailable = true;
    const problem = isOnline
      ? `agent "${agent}" did not confirm the signal; it may be busy or run an earlier version of Portal`
      : `agent "${agent}" is offline`;
    return slots.map((slot): Delivery => ({ slot, agent, pids: [], problem }));
  });
  const instances = (await Promise.all(answers)).flat().sort(bySlot);
  if (instances.every(({ pids }) => pids.length === 0)) {
    const message = `Cannot send ${signal} to ${subject}: ${instances[0]?.problem}`;
    throw new ControlError(isAnyUnavailable ? "unavailable" : "conflict", message, { hint });
  }
  const message = `${subject} was sent ${signal}, by ${by}`;
  await events.write([{ kind: "signal", worker, ...(slot !== undefined && { slot }), message }]);
  return { signal, instances };
}

/** Returns undefined if the agent gives no valid answer. */
async function askAgent(
  store: Store,
  agent: string,
  request: Pick<SignalRequest, "worker" | "slots" | "signal">,
): Promise<Delivery[] | undefined> {
  const query = { agent, kind: "signalRequest", request, timeoutMs } as const;
  return deliverySchema.array().safeParse(await queryAgentJson<SignalRequest>(store, query)).data;
}
