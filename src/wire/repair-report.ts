// The JSON document in which a member reports its damage, repairs, scrubbing and certificates. It
// travels over plain HTTP and needs no credentials, because a member without a database cannot check
// any. Programs of different versions exchange it, so fields may be added but not changed.

import { humanBytes } from "../base/text/human-bytes.ts";
import { type CertificateReport, isCertificateReport } from "./certificate-report.ts";

export const repairReportPath = "/metrics/repair";

const descriptions = new Map([
  ["hash", "the data differs from the majority's"],
  ["powerCut", "the last write to the log is incomplete"],
  ["move", "the data directory is a copy"],
  ["rejoin", "it was started with --rejoin"],
]);

export interface RepairReport {
  /** The member's name, for when no member can provide the member list. */
  readonly name?: string | undefined;
  /** Portal's version. Absent before 0.6.0. */
  readonly release?: string | undefined;
  /** False while the member refuses clients, because it is starting or repairing itself. */
  readonly isServing: boolean;
  readonly damages: readonly DamageReport[];
  readonly scrub: Progress & { readonly completedAtMs?: number | undefined };
  /** How often the process has repaired each kind of damage. */
  readonly repaired: Readonly<Record<string, number>>;
  /** Absent for earlier releases. */
  readonly certificates?: readonly CertificateReport[] | undefined;
  /** Absent if the member has no audit log, or is opening its data. */
  readonly audit?: AuditState | undefined;
}

export interface AuditState {
  readonly isStalled: boolean;
  /** The time since records were last lost, if any were. */
  readonly lostAgoMs?: number | undefined;
}

export interface DamageReport extends Progress {
  readonly kind: string;
  readonly finding: string;
  /** `powerCut`, `move` or `rejoin`, if that event would explain the finding without any damage. */
  readonly cause?: string | undefined;
  readonly activity: string;
  readonly isBlocked: boolean;
}

interface Progress {
  readonly doneBytes: number;
  readonly totalBytes: number;
}

/** Resolves to undefined if the request fails or yields no report, as with etcd and earlier releases. */
export async function readRepairReport(body: Promise<string>): Promise<RepairReport | undefined> {
  try {
    const report: RepairReport = JSON.parse(await body);
    const hasFindings = report.damages.every(({ finding }) => typeof finding === "string");
    if (!hasFindings || !report.scrub || !report.repaired) return undefined;
    return { ...report, certificates: report.certificates?.filter(isCertificateReport) };
  } catch {
    return undefined;
  }
}

/** Returns false for an operator's move or rejoin, which only takes the path of a repair. */
export function isDamage({ cause }: DamageReport): boolean {
  return cause !== "move" && cause !== "rejoin";
}

/** Returns true if damage keeps the member from serving clients. */
export function isRepairing(report: RepairReport | undefined): boolean {
  return report !== undefined && !report.isServing && report.damages.length > 0;
}

/** Returns true if the member refuses clients but still votes, because its log is sound. */
export function isWitness(report: RepairReport | undefined): boolean {
  return isRepairing(report) && !report?.damages.some(({ kind }) => kind === "log");
}

export function countRepairs(report: RepairReport | undefined): number {
  return Object.values(report?.repaired ?? {}).reduce((sum, count) => sum + count, 0);
}

/** Returns a text such as "the database is damaged; fetching it from m2 (5 MB of 20 MB)". */
export function describeDamage(report: DamageReport): string {
  const { kind, cause, activity, doneBytes, totalBytes } = report;
  const damage = descriptions.get(cause ?? kind) ?? `the ${kind} is damaged`;
  const progress = totalBytes > 0 ? ` (${humanBytes(doneBytes)} of ${humanBytes(totalBytes)})` : "";
  return activity ? `${damage}; ${activity}${progress}` : damage;
}
