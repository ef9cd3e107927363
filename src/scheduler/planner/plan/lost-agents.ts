// Decides whether a missing agent may still be running its workers.
//
// Normally an agent whose key is gone is dead or has stopped its workers, so its slots can be
// reassigned. But an agent may keep them running while the store rejects it or the only member is
// down (see lease/lease-watchdog.ts). Reassigning its slots would then run instances twice.
//
// A web process keeps serving on a missing agent, so it is replaced as in a `start-first` update.
// Releasing its slot first would stop it when the agent returns. After a loss of the quorum, that
// could hit all instances at once.

import { servesUntilReplaced, staysWithData } from "../../shared/model/cut-off-policy.ts";
import { describeMissingData } from "../../shared/model/kept-data.ts";
import { keys } from "../../shared/model/keys.ts";
import { isCurrent } from "../../shared/model/records.ts";
import { jsonOf } from "../../shared/store/record.ts";
import { putJson, type StoreDependencies } from "../../shared/store/store.ts";
import {
  type Allocation,
  agentOf,
  type ClusterState,
  type WorkerState,
} from "../state/cluster-state.ts";
import type { Now, PlanBuilder } from "./plan-builder.ts";

/** Added to the agent's TTL to allow for network delay. */
const marginMs = 1_000;
/** Poll interval while authentication is on. No watch event announces that it was turned off. */
const pollMs = 2_000;

/** Returns why a lost agent keeps its claims, or undefined if they can be released. */
export function reasonToKeepClaims(builder: PlanBuilder, { record }: WorkerState, agent: string) {
  if (mayBeRejected(builder, agent)) {
    return `which the store appears to reject, so the instance may still be running: restart that agent with --user, or move its work with \`portal agents drain ${agent}\``;
  }
  const { agents, accesses, data } = builder.cluster;
  const mayRun = mayOutliveOutage(builder, agent);
  if (accesses.has(agent) && record !== undefined && !record.value.stopped) {
    const { spec } = record.value;
    const owner = spec.dataOf ?? spec.name;
    const pin = data.get(owner);
    if (staysWithData(spec) && pin?.agent === agent) {
      return `and stays there, because ${describeMissingData(owner, pin, "is offline")}`;
    }
    if (agents.size === 0) {
      return "which is offline; the instance resumes when that agent returns or another one joins";
    }
  }
  return mayRun ? "which is lost; the instance moves once it has certainly stopped" : undefined;
}

/** Whether a lost agent's instance keeps its claim while its replacement starts in another slot. */
export function awaitsReplacement(
  builder: PlanBuilder,
  worker: WorkerState,
  lost: Allocation,
): boolean {
  const record = worker.record?.value;
  const order = lost.order?.value;
  if (builder.machineOf(lost) || !record || !order) return false;
  if (record.stopped || order.stop || order.spec.kind === "job") return false;
  const agent = agentOf(lost);
  const { accesses, drains } = builder.cluster;
  // An agent that has stopped its workers has also deleted its access record.
  const mayServe = servesUntilReplaced(record.spec) && accesses.has(agent) && !drains.has(agent);
  if (!mayServe || reasonToKeepClaims(builder, worker, agent) !== undefined) return false;
  const ready = [...worker.slots.values()].filter(
    (it) => builder.machineOf(it) && it.state?.ready && !it.order?.value.stop,
  );
  // An outdated instance must not hold up an update, so it stays only if no other one serves.
  const isWanted = isCurrent(record, order.generation) || ready.length === 0;
  return isWanted && ready.length < record.spec.count;
}

/** Whether the only member may have been down during the last TTL of a missing agent. */
function mayOutliveOutage(builder: PlanBuilder, agent: string): boolean {
  const access = builder.cluster.accesses.get(agent)?.value;
  if (access?.memberTerm === undefined) return false;
  builder.needsAuthStatus = true;
  const { member } = builder.now;
  if (member === undefined) return true;
  const upMs = member.untilMs - member.sinceMs;
  return member.term !== access.memberTerm && upMs < (access.leaseTtlMs ?? 0) + marginMs;
}

/** Returns the successor of `before` as `Now.member`. Never rejects. */
export async function observeMember(
  before: Now["member"],
  { accesses }: ClusterState,
  { store, clock }: StoreDependencies,
): Promise<Now["member"]> {
  if ([...accesses.values()].every(({ value }) => value.memberTerm === undefined)) return undefined;
  try {
    const untilMs = clock.now();
    const term = (await store.readSoleMember?.())?.term ?? 0;
    return { term, untilMs, sinceMs: term === before?.term ? before.sinceMs : clock.now() };
  } catch {
    return undefined;
  }
}

/**
 * Whether a missing agent may be alive but rejected, so that its claims must be kept. An operator
 * overrides this by draining the agent.
 */
function mayBeRejected(builder: PlanBuilder, agent: string): boolean {
  const { cluster, now } = builder;
  const access = cluster.accesses.get(agent)?.value;
  if (access === undefined || cluster.drains.get(agent)?.isGone) return false;
  if (access.user !== "") {
    // Another agent with the same user has returned and reports that it was rejected.
    return [...cluster.agents.keys()].some(
      (other) => cluster.accesses.get(other)?.value.refusedAs === access.user,
    );
  }
  builder.needsAuthStatus = true;
  if (now.anonymousSinceMs === undefined) {
    builder.wakeAt(now.ms + pollMs);
    return true;
  }
  // The agent may have been rejected until anonymous access returned, and its workers may run for
  // one more TTL.
  const endsMs = now.anonymousSinceMs + (access.leaseTtlMs ?? 0) + marginMs;
  builder.wakeAt(endsMs);
  return now.ms < endsMs;
}

/**
 * Deletes the access records of missing agents that have no claims. Clears `refusedAs` once all
 * agents with that user have returned. A clean shutdown deletes the record, so a missing agent that
 * still has one was lost, which causes one alert.
 */
export function pruneAccessRecords(builder: PlanBuilder): void {
  const { cluster } = builder;
  const working = new Set<string>();
  for (const worker of cluster.workers.values()) {
    for (const { claim, order } of worker.slots.values()) {
      if (claim) working.add(claim.value.agent);
      if (order) working.add(order.agent);
    }
  }
  const missingUsers = new Set<string>();
  for (const [agent, { entry, value }] of cluster.accesses) {
    if (cluster.agents.has(agent)) continue;
    missingUsers.add(value.user);
    const message = `agent ${agent} is lost: its lease has expired`;
    const alert = value.isReported ? [] : builder.alert({ kind: "agent-lost", agent, message });
    if (working.has(agent) && alert.length === 0) continue;
    const { key, modRevision } = entry;
    const marked = putJson(key, { ...jsonOf(entry), isReported: true });
    builder.addAction({
      conditions: [{ missing: keys.agent(agent) }, { key, modRevision }],
      changes: [working.has(agent) ? marked : { delete: key }, ...alert],
    });
  }
  for (const [agent, { entry, value }] of cluster.accesses) {
    const isAccepted = value.refusedAs !== undefined && !missingUsers.has(value.refusedAs);
    const hasReturned = value.isReported && cluster.agents.has(agent);
    if (!isAccepted && !hasReturned) continue;
    const { key, modRevision } = entry;
    const rest = jsonOf(entry);
    if (isAccepted) rest.refusedAs = undefined;
    if (hasReturned) rest.isReported = undefined;
    builder.addAction({
      conditions: [{ key, modRevision }],
      changes: [putJson(key, rest)],
    });
  }
}
