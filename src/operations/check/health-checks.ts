// Derives the health checks of a cluster from its report, without any I/O. A check is "ok" only if
// it has seen everything that it covers.

import { formatDuration } from "../../base/text/durations.ts";
import { humanBytes } from "../../base/text/human-bytes.ts";
import type { Member } from "../../client/cluster.ts";
import { outOfServicePrefix } from "../../wire/errors.ts";
import {
  countRepairs,
  type DamageReport,
  describeDamage,
  isDamage,
  isWitness,
  type RepairReport,
} from "../../wire/repair-report.ts";
import { checkAudit } from "./audit-check.ts";
import {
  type ClusterReport,
  describeForeign,
  hasFullDisk,
  lagOf,
  leaderOf,
  type MemberReport,
} from "./cluster-report.ts";

export interface HealthCheck {
  readonly name: string;
  readonly verdict: "ok" | "warning" | "failed";
  readonly text: string;
  /** Additional lines of explanation. */
  readonly details?: readonly string[];
  /** The certificates that were checked. Only the JSON output lists them. */
  readonly certificates?: readonly Readonly<Record<string, string>>[];
}

/**
 * Lag, in entries, above which the check warns. A member this far behind is a risk if another
 * member fails.
 */
const lagWarning = 10_000;
const quotaWarning = 0.8;

/**
 * Runs the health checks on a report. `readResult` is true if a linearizable read succeeded, and
 * otherwise the error message. `stuck` names the members that report their status but cannot serve
 * such a read, for example because they have no space for a snapshot.
 */
export function checkHealth(
  report: ClusterReport,
  readResult: true | string,
  stuck: readonly string[] = [],
): HealthCheck[] {
  const repairs = report.members.flatMap(({ member, repair }) =>
    repair ? [{ name: member.name, repair }] : [],
  );
  const silent = report.members.filter(({ status, role }) => !status && role !== "unstarted");
  const unreported = silent.filter(({ repair }) => !repair);
  const checks = remedyFirst([
    checkQuorum(report, readResult === true),
    checkLeader(report, readResult === true),
    checkReads(readResult, stuck),
    checkAlarms(report),
    exceptFor(silent, checkLag(report)),
    exceptFor(silent, checkSpace(report)),
    ...checkDisks(report),
    ...checkService(report),
    ...checkRecovery(repairs),
    ...checkAudit(repairs),
    ...(repairs.length > 0
      ? [exceptFor(unreported, checkDamage(repairs)), checkScrubs(repairs)]
      : []),
  ]);
  const details = describeForeign(report);
  if (details.length === 0) return checks;
  const text = `they belong to different clusters; the other checks cover ${report.clusterId.toString(16)}`;
  return [{ name: "endpoints", verdict: "failed", text, details }, ...checks];
}

/** Runs the checks that need no member list, for endpoints of which none could provide one. */
export function checkOutage(
  endpoints: readonly { readonly endpoint: string; readonly repair: RepairReport | undefined }[],
): HealthCheck[] {
  const details = endpoints.map(({ endpoint, repair }) => {
    const name = repair?.name ? `${repair.name} at ${endpoint}` : endpoint;
    if (!repair) return `${name}: no response`;
    if (repair.isServing) return `${name}: running, but cannot answer`;
    return `${name}: ${repair.damages.some(isDamage) ? "repairing" : "starting, which needs a quorum"}`;
  });
  const text = "no quorum can be seen, because none of these endpoints serves clients";
  const quorum: HealthCheck = { name: "quorum", verdict: "failed", text, details };
  const repairs = endpoints.flatMap(({ endpoint, repair }) =>
    repair ? [{ name: repair.name || endpoint, repair }] : [],
  );
  const checks = [quorum, ...checkRecovery(repairs), checkDamage(repairs)];
  return remedyFirst(checks.filter(({ verdict }) => verdict !== "ok"));
}

/** A blocked repair explains the other failures, and its text says what the operator must do. */
export function isRemedy({ name, verdict }: HealthCheck): boolean {
  return (name === "damage" || name === "recovery") && verdict === "failed";
}

function remedyFirst(checks: readonly HealthCheck[]): HealthCheck[] {
  return checks.toSorted((a, b) => Number(isRemedy(b)) - Number(isRemedy(a)));
}

/** Turns "ok" into a warning if the check could not see some members. */
function exceptFor(unseen: readonly MemberReport[], check: HealthCheck): HealthCheck {
  if (unseen.length === 0 || check.verdict !== "ok") return check;
  const names = unseen.map(({ member }) => member.name).join(", ");
  return { ...check, verdict: "warning", text: `${check.text}, but unknown for ${names}` };
}

function checkQuorum(report: ClusterReport, hasRead: boolean): HealthCheck {
  const { members } = report;
  const voters = members.filter(({ member }) => !member.isLearner);
  const present = voters.filter(({ status, repair }) => status !== undefined || isWitness(repair));
  const quorum = Math.floor(voters.length / 2) + 1;
  const spare = present.length - quorum;
  const missing = voters.filter(({ status }) => status === undefined);
  const names = missing.map(({ member, role, problem }) =>
    [member.name || member.id.toString(16), problem || role].join(": "),
  );
  const counted = `${present.length} of ${voters.length} voting members respond`;
  // Members that respond to this machine may be unable to reach, or to vote for, each other.
  if (spare < 0 || (!hasRead && leaderOf(report) === undefined)) {
    const text = `${counted}, but ${spare < 0 ? `a quorum needs ${quorum}` : "none of them leads"}`;
    return { name: "quorum", verdict: "failed", text, details: names };
  }
  const out = present.filter(({ status }) => status?.errors.some(isOutOfService)).length;
  const text = `${counted}, ${out > 0 ? `${out} out of service, ` : ""}${describeTolerance(Math.max(0, spare - out))}`;
  return {
    name: "quorum",
    verdict: missing.length + out > 0 ? "warning" : "ok",
    text,
    details: names,
  };
}

function describeTolerance(spare: number): string {
  if (spare === 0) return "no failure is tolerated";
  return spare === 1 ? "1 failure is tolerated" : `${spare} failures are tolerated`;
}

function checkLeader(report: ClusterReport, hasRead: boolean): HealthCheck {
  const leader = leaderOf(report);
  // The read proves that there was a leader, which this machine may be unable to reach.
  if (leader === undefined && hasRead)
    return { name: "leader", verdict: "warning", text: "unknown: no member that responds leads" };
  if (leader === undefined)
    return { name: "leader", verdict: "failed", text: "the cluster has no leader" };
  const { id, name } = leader.member;
  const disagreeing = report.members.filter(({ status }) => status && status.leader !== id);
  const text = `${name} is the leader in term ${leader.status?.raftTerm}`;
  if (disagreeing.length === 0) return { name: "leader", verdict: "ok", text };
  const names = disagreeing.map(({ member }) => member.name).join(", ");
  return { name: "leader", verdict: "warning", text: `${text}, but is not recognized by ${names}` };
}

function checkReads(readResult: true | string, stuck: readonly string[]): HealthCheck {
  const name = "reads";
  if (readResult !== true) {
    const text = "a linearizable read failed";
    return { name, verdict: "failed", text, details: [readResult] };
  }
  const text = "a linearizable read succeeded";
  if (stuck.length === 0) return { name, verdict: "ok", text };
  const details = stuck.map(
    (member) => `${member}: lagging, partitioned or out of service; see its log`,
  );
  return { name, verdict: "warning", text: `${text}, but failed on ${stuck.join(", ")}`, details };
}

function checkAlarms({ members, alarms, alarmsProblem }: ClusterReport): HealthCheck {
  const all = alarms.map(({ memberId, alarm }) => {
    const found = members.find(({ member }) => member.id === memberId);
    return { alarm, name: found?.member.name ?? memberId.toString(16) };
  });
  // A full disk raises no cluster-wide alarm. Only that member lists it.
  for (const { name } of fullMembers(members)) all.push({ alarm: "nospace", name });
  const raised = [...new Set(all.map(({ alarm }) => alarm))].map(
    (kind) => `${kind} at ${namesOf(all.filter(({ alarm }) => alarm === kind))}`,
  );
  if (raised.length === 0 && alarmsProblem !== undefined)
    return { name: "alarms", verdict: "warning", text: `unknown: ${alarmsProblem}` };
  if (raised.length === 0) return { name: "alarms", verdict: "ok", text: "none" };
  const isCorrupt = alarms.some(({ alarm }) => alarm === "corrupt");
  const details = isCorrupt && { details: corruptionRemedy(members) };
  return { name: "alarms", verdict: "failed", text: raised.join("; "), ...details };
}

/** The alarm names the member that differs from the leader, which may itself be the wrong one. */
function corruptionRemedy(members: readonly MemberReport[]): string[] {
  const absent = members.filter(({ member, role }) => role === "unreachable" && !member.isLearner);
  return [
    absent.length > 0
      ? `start ${namesOf(absent.map(({ member }) => member))} first, so that a majority can decide`
      : "if the alarm stays, compare `portal endpoint hashkv --cluster`",
    "replace no member before that, because the alarm may name a sound one",
  ];
}

function fullMembers(members: readonly MemberReport[]): Member[] {
  return members.filter(({ status }) => hasFullDisk(status)).map(({ member }) => member);
}

function checkLag(report: ClusterReport): HealthCheck {
  const lags = report.members.flatMap((entry) => {
    const lag = lagOf(report, entry);
    return lag === undefined ? [] : [{ name: entry.member.name, lag }];
  });
  const most = lags.sort((a, b) => b.lag - a.lag)[0];
  if (most === undefined)
    return { name: "lag", verdict: "failed", text: "unknown: no member responded" };
  const text = `at most ${most.lag.toLocaleString("en-US")} entries`;
  const isLong = most.lag > lagWarning;
  return {
    name: "lag",
    verdict: isLong ? "warning" : "ok",
    text: isLong ? `${text}, at ${most.name}` : text,
  };
}

function checkSpace({ members, alarms }: ClusterReport): HealthCheck {
  const full = fullMembers(members);
  if (full.length > 0) {
    const names = namesOf(full);
    const text =
      full.length > 1 ? `the disks of ${names} are full` : `the disk of ${names} is full`;
    return { name: "space", verdict: "failed", text };
  }
  const details = ["`portal du` shows what fills the store"];
  if (alarms.some(({ alarm }) => alarm === "nospace"))
    return { name: "space", verdict: "failed", text: "a NOSPACE alarm refuses writes", details };
  const shares = members.flatMap(({ member, status }) =>
    status && status.dbQuotaBytes > 0
      ? [{ name: member.name, status, share: status.dbSizeBytes / status.dbQuotaBytes }]
      : [],
  );
  const fullest = shares.sort((a, b) => b.share - a.share)[0];
  if (fullest === undefined) {
    return { name: "space", verdict: "warning", text: "unknown: no member reports a quota" };
  }
  const { dbSizeBytes, dbQuotaBytes } = fullest.status;
  const text = `${humanBytes(dbSizeBytes)} of ${humanBytes(dbQuotaBytes)} used at ${fullest.name}`;
  if (fullest.share > quotaWarning) return { name: "space", verdict: "warning", text, details };
  return { name: "space", verdict: "ok", text };
}

/**
 * Returns a check only if a disk is slow or hung, because etcd and earlier releases do not report
 * on theirs. The Status RPC carries errors only as strings, so this reads their fixed beginning.
 */
function checkDisks({ members }: ClusterReport): HealthCheck[] {
  const problems = members.flatMap(({ member, status }) =>
    (status?.errors ?? []).flatMap((error) => {
      const [, state, detail] = /^the disk is (slow|hung): (.*)/.exec(error) ?? [];
      return state === undefined ? [] : [{ name: member.name, state, detail }];
    }),
  );
  if (problems.length === 0) return [];
  return [
    {
      name: "disks",
      verdict: problems.some(({ state }) => state === "hung") ? "failed" : "warning",
      text: problems.map(({ name, state }) => `the disk of ${name} is ${state}`).join(", "),
      details: problems.map(({ name, detail }) => `${name}: ${detail}`),
    },
  ];
}

/** Returns a check only if a member is out of service. The other checks judge the causes. */
function checkService({ members }: ClusterReport): HealthCheck[] {
  const problems = members.flatMap(({ member: { name }, status }) =>
    (status?.errors ?? []).filter(isOutOfService).map((error) => ({ name, error })),
  );
  if (problems.length === 0) return [];
  const details = problems.map(({ name, error }) => `${name}: ${error}`);
  const text = `out of service: ${problems.map(({ name }) => name).join(", ")}`;
  return [{ name: "service", verdict: "warning", text, details }];
}

function isOutOfService(error: string): boolean {
  return error.startsWith(outOfServicePrefix);
}

interface MemberRepair {
  readonly name: string;
  readonly repair: RepairReport;
}

type NamedDamage = DamageReport & { readonly name: string };

function damagesOf(members: readonly MemberRepair[]): NamedDamage[] {
  return members.flatMap(({ name, repair }) => repair.damages.map((one) => ({ ...one, name })));
}

/** Returns a check only while a member recovers from a move or a rejoin. */
function checkRecovery(members: readonly MemberRepair[]): HealthCheck[] {
  const recoveries = damagesOf(members).filter((one) => !isDamage(one));
  if (recoveries.length === 0) return [];
  return [checkRepairs("recovery", `in progress at ${namesOf(recoveries)}`, recoveries)];
}

function checkDamage(members: readonly MemberRepair[]): HealthCheck {
  const damages = damagesOf(members).filter(isDamage);
  if (damages.length > 0) return checkRepairs("damage", `found at ${namesOf(damages)}`, damages);
  const details = members.flatMap(({ name, repair }) => {
    const count = countRepairs(repair);
    return count > 0 ? [`${name}: ${count} repair${count === 1 ? "" : "s"} since it started`] : [];
  });
  return { name: "damage", verdict: "ok", text: "none known", details };
}

/**
 * A repair that is in progress is a warning, and one that is blocked is a failure, whether or not the
 * member serves meanwhile. An obstacle that several members share is stated once. Their sentences
 * differ in the parentheses, where each member lists the answers of the others.
 */
function checkRepairs(name: string, summary: string, damages: readonly NamedDamage[]): HealthCheck {
  const blocked = damages.filter(({ isBlocked }) => isBlocked);
  const obstacleOf = ({ activity }: DamageReport) => activity.replace(/ \(.*?\)/g, "");
  const first = blocked.find(({ activity }) => activity);
  const alike = blocked.filter((one) => first && obstacleOf(one) === obstacleOf(first));
  return {
    name,
    verdict: blocked.length > 0 ? "failed" : "warning",
    text: first ? `${namesOf(alike)}: ${first.activity}` : summary,
    details: damages.flatMap((one) => [
      `${one.name}: ${describeDamage(alike.includes(one) ? { ...one, activity: "" } : one)}`,
      `  ${one.finding}`,
    ]),
  };
}

function namesOf(members: readonly { readonly name: string }[]): string {
  return [...new Set(members.map(({ name }) => name))].sort().join(", ");
}

function checkScrubs(members: readonly MemberRepair[]): HealthCheck {
  const ages = members.map(({ name, repair: { scrub } }) => {
    const { completedAtMs, doneBytes, totalBytes } = scrub;
    const seconds = Math.max(0, Math.round((Date.now() - (completedAtMs ?? 0)) / 1000));
    const age = completedAtMs === undefined ? "none yet" : `${formatDuration(seconds * 1000)} ago`;
    const next = totalBytes > 0 ? ` (next at ${Math.floor((100 * doneBytes) / totalBytes)}%)` : "";
    return `${name} ${age}${next}`;
  });
  return { name: "scrub", verdict: "ok", text: `last pass: ${ages.join(", ")}` };
}
