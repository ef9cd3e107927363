// Decides whether a missing agent may still be running its workers.
//
// Normally an agent whose key is gone is dead or has stopped its workers, so its slots can be
// reassigned. The exception is an agent that the store rejects, which may keep them running (see
// agent/lease-watchdog.ts). Reassigning its slots would run instances twice.

import { keys } from "../model/keys.ts";
import { jsonOf } from "./cluster-state.ts";
import type { Planning } from "./plan-builder.ts";

/** Added to the agent's TTL to allow for network delay. */
const marginMs = 1_000;
/** Poll interval while authentication is on. No watch event announces that it was turned off. */
const lookAgainMs = 2_000;

/**
 * Whether a missing agent may be alive but rejected, so that its claims must be kept. An operator
 * overrides this by draining the agent.
 */
export function mayBeRefused(planning: Planning, agent: string): boolean {
  const { picture, now } = planning;
  const access = picture.accesses.get(agent)?.value;
  if (access === undefined || picture.drains.get(agent)?.isGone) return false;
  if (access.user !== "") {
    // Another agent with the same user has returned and reports that it was rejected.
    return [...picture.agents.keys()].some(
      (other) => picture.accesses.get(other)?.value.refusedAs === access.user,
    );
  }
  planning.asksWhoIsLetIn = true;
  if (now.openSinceMs === undefined) {
    planning.wakeAt(now.ms + lookAgainMs);
    return true;
  }
  // The agent may have been rejected until anonymous access returned, and its workers may run for
  // one more TTL.
  const endsMs = now.openSinceMs + (access.leaseTtlMs ?? 0) + marginMs;
  planning.wakeAt(endsMs);
  return now.ms < endsMs;
}

/**
 * Deletes the access records of missing agents that have no claims. Clears `refusedAs` once all
 * agents with that user have returned.
 */
export function reviewAccesses(planning: Planning): void {
  const { picture } = planning;
  const working = new Set<string>();
  for (const worker of picture.workers.values()) {
    for (const { claim, order } of worker.slots.values()) {
      if (claim) working.add(claim.value.agent);
      if (order) working.add(order.agent);
    }
  }
  const away = new Set<string>();
  for (const [agent, { entry, value }] of picture.accesses) {
    if (picture.agents.has(agent)) continue;
    away.add(value.user);
    if (working.has(agent)) continue;
    const { key, modRevision } = entry;
    planning.act({
      conditions: [{ missing: keys.agent(agent) }, { key, modRevision }],
      changes: [{ delete: key }],
    });
  }
  for (const { entry, value } of picture.accesses.values()) {
    if (value.refusedAs === undefined || away.has(value.refusedAs)) continue;
    const { key, modRevision } = entry;
    const { refusedAs: _, ...rest } = jsonOf(entry);
    planning.act({
      conditions: [{ key, modRevision }],
      changes: [{ put: key, value: JSON.stringify(rest) }],
    });
  }
}
