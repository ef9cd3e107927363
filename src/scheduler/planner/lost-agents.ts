// An agent whose key is gone is dead, or has ended its work: others may have it. Except for one that the store refuses:
// its workers may run on (agent/cut-off.ts says when), and what must be one would be two. Here is who is taken for that.

import { keys } from "../model/keys.ts";
import { jsonOf } from "./picture.ts";
import type { Planning } from "./planning.ts";

/** Beyond the agent's TTL, for the way of what it has heard. */
const marginMs = 1_000;
/** Nothing tells when the store lets in everybody again. */
const lookAgainMs = 2_000;

/** Whether its claims have to stand. People end that by draining it while it is away. */
export function mayBeRefused(planning: Planning, agent: string): boolean {
  const { picture, now } = planning;
  const access = picture.accesses.get(agent)?.value;
  if (access === undefined || picture.drains.get(agent)?.isGone) return false;
  if (access.user !== "") {
    // Who came as the same user was refused, and is back.
    return [...picture.agents.keys()].some(
      (other) => picture.accesses.get(other)?.value.refusedAs === access.user,
    );
  }
  planning.asksWhoIsLetIn = true;
  if (now.openSinceMs === undefined) {
    planning.wakeAt(now.ms + lookAgainMs);
    return true;
  }
  // Refused until then, it may have gone on for as long as its lease would have lasted.
  const endsMs = now.openSinceMs + (access.leaseTtlMs ?? 0) + marginMs;
  planning.wakeAt(endsMs);
  return now.ms < endsMs;
}

/** Deletes what agents have left that are gone for good, and forgets refusals when all who were refused are back. */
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
