// Queries every member of a cluster directly for its status, and collects the answers in a report.
// All calls are read-only.

import type { Client } from "../../client/client.ts";
import type { Member } from "../../client/cluster.ts";
import type { Alarm, MemberStatus } from "../../client/maintenance.ts";
import { isRepairing, type RepairReport } from "../../wire/repair-report.ts";

export type MemberRole =
  | "leader"
  | "follower"
  | "learner"
  | "repairing"
  | "unstarted"
  | "unreachable";

export interface MemberReport {
  readonly member: Member;
  readonly role: MemberRole;
  /** The address that was queried. Empty if the member advertises no client URL. */
  readonly endpoint: string;
  /** Undefined if the member did not respond, or is a learner that cannot authenticate the user. */
  readonly status: MemberStatus | undefined;
  /** The fastest round-trip time among a few status calls. */
  readonly roundTripMs: number | undefined;
  /** The error message if the member did not respond, and otherwise empty. */
  readonly problem: string;
  /** Absent for etcd and earlier releases. */
  readonly repair?: RepairReport | undefined;
  /** A name such as "Portal 0.6.0" or "etcd 3.7.3", if the caller has added it and it is known. */
  readonly release?: string | undefined;
}

export interface ClusterReport {
  readonly clusterId: bigint;
  readonly members: readonly MemberReport[];
  readonly alarms: readonly Alarm[];
  /** The error message if the alarms could not be listed, which needs a quorum. */
  readonly alarmsProblem?: string;
  /** The given endpoints that belong to other clusters. */
  readonly foreign?: readonly { readonly endpoint: string; readonly clusterId: bigint }[];
}

/** Calls `use` with a client for one endpoint, and closes it. */
export type QueryEndpoint = <Result>(
  endpoint: string,
  use: (client: Client) => Promise<Result>,
) => Promise<Result>;

type FetchRepair = (endpoint: string) => Promise<RepairReport | undefined>;

const roundTripSamples = 3;

/**
 * Collects the status of all members. Rejects only if the member list is unavailable. An
 * unreachable member is part of the report.
 */
export async function gatherReport(
  client: Client,
  query: QueryEndpoint,
  fetchRepair: FetchRepair,
): Promise<ClusterReport> {
  // A serializable read works even when the cluster has no leader.
  const list = await client.cluster.memberList({ serializable: true });
  const [members, foreign] = await Promise.all([
    Promise.all(list.members.map((member) => queryMember(member, query, fetchRepair))),
    findForeign(client.endpoints, list.header.clusterId, query),
  ]);
  const report = { clusterId: list.header.clusterId, members, alarms: [], foreign };
  // A member without a leader would only let the call time out.
  const answered = leaderOf(report) ?? members.find(({ status }) => status?.leader);
  if (answered === undefined) return { ...report, alarmsProblem: "listing them needs a leader" };
  return query(answered.endpoint, (one) => one.maintenance.alarms()).then(
    ({ alarms }) => ({ ...report, alarms }),
    (error: Error) => ({ ...report, alarmsProblem: error.message }),
  );
}

async function findForeign(endpoints: readonly string[], ownId: bigint, query: QueryEndpoint) {
  const ask = async (endpoint: string) => {
    const { clusterId } = (await query(endpoint, (one) => one.maintenance.status())).header;
    return clusterId === ownId ? [] : [{ endpoint, clusterId }];
  };
  // A proxy's own member list names no cluster.
  if (endpoints.length === 1 || ownId === 0n) return [];
  return (await Promise.all(endpoints.map((endpoint) => ask(endpoint).catch(() => [])))).flat();
}

/** Returns a line for each given endpoint that the report does not cover. */
export function describeForeign({ clusterId, foreign = [] }: ClusterReport): string[] {
  const own = clusterId.toString(16);
  return foreign.map(
    (one) => `${one.endpoint} is in cluster ${one.clusterId.toString(16)}, not ${own}`,
  );
}

async function queryMember(
  member: Member,
  query: QueryEndpoint,
  fetchRepair: FetchRepair,
): Promise<MemberReport> {
  const noStatus = { member, endpoint: "", status: undefined, roundTripMs: undefined, problem: "" };
  if (member.clientUrls.length === 0) return { ...noStatus, role: "unstarted" };
  let problem = "";
  for (const url of member.clientUrls) {
    const endpoint = url.replace(/^http:\/\//, "");
    // Both requests run at once, so that an unreachable member costs only one timeout.
    const [answer, repair] = await Promise.all([
      query(endpoint, (client) => timeStatus(client).catch(unlessLearner)).catch(
        (error: Error) => error,
      ),
      fetchRepair(endpoint),
    ]);
    if (!(answer instanceof Error)) {
      const role = answer ? roleOf(member, answer.status) : "learner";
      return { ...noStatus, role, endpoint, repair, ...answer };
    }
    if (isRepairing(repair)) return { ...noStatus, role: "repairing", endpoint, repair };
    problem = answer.message;
  }
  const [first = ""] = member.clientUrls;
  const endpoint = first.replace(/^http:\/\//, "");
  return { ...noStatus, role: "unreachable", endpoint, problem };
}

/** A learner refuses to check passwords. That refusal still shows that it is running. */
async function unlessLearner(error: unknown): Promise<undefined> {
  const { hasReason } = await import("../../client/errors.ts");
  if (!hasReason(error, "notSupportedForLearner")) throw error;
}

async function timeStatus(client: Client) {
  // The first call is not timed, because it includes connecting.
  let status = await client.maintenance.status();
  let roundTripMs = Number.POSITIVE_INFINITY;
  for (let sample = 0; sample < roundTripSamples; sample += 1) {
    const startedMs = performance.now();
    status = await client.maintenance.status();
    roundTripMs = Math.min(roundTripMs, performance.now() - startedMs);
  }
  return { status, roundTripMs };
}

function roleOf(member: Member, status: MemberStatus): MemberRole {
  if (status.isLearner) return "learner";
  return status.leader === member.id ? "leader" : "follower";
}

/** Returns the member that is leader in the highest reported term. */
export function leaderOf(report: ClusterReport): MemberReport | undefined {
  const terms = report.members.map(({ status }) => status?.raftTerm ?? 0);
  const term = Math.max(0, ...terms);
  return report.members.find(({ role, status }) => role === "leader" && status?.raftTerm === term);
}

/**
 * Returns how many entries of the longest log the member has not applied, or undefined if it did
 * not respond.
 */
export function lagOf(report: ClusterReport, entry: MemberReport): number | undefined {
  if (entry.status === undefined) return undefined;
  const furthest = Math.max(...report.members.map(({ status }) => status?.raftIndex ?? 0));
  // The statuses are sampled at different times while the log grows.
  return Math.max(0, furthest - entry.status.raftAppliedIndex);
}

/**
 * Reports whether the member's disk is full. The Status RPC carries errors only as strings, so this
 * has to match the text.
 */
export function hasFullDisk(status: Pick<MemberStatus, "errors"> | undefined): boolean {
  return status?.errors.some((error) => error.startsWith("the disk is full")) ?? false;
}

/**
 * Performs a linearizable read, which needs a leader and a quorum. "Permission denied" counts as
 * success, and other errors are thrown.
 */
export async function healthRead(client: Client, options: { timeoutMs: number }): Promise<void> {
  const { hasReason } = await import("../../client/errors.ts");
  try {
    await client.get("health", options);
  } catch (error) {
    if (!hasReason(error, "permissionDenied")) throw error;
  }
}
