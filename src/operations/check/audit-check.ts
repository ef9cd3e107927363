// Derives the health check of the audit log. It never fails, because the store serves regardless.

import type { RepairReport } from "../../wire/repair-report.ts";

/** A loss stays in the check for this long, and in the audit log itself for good. */
const lossNoticeMs = 3_600_000;

/** Returns a check only if a member has an audit log. */
export function checkAudit(
  members: readonly { readonly name: string; readonly repair: RepairReport }[],
): { name: string; verdict: "ok" | "warning"; text: string; details: string[] }[] {
  if (!members.some(({ repair }) => repair.audit)) return [];
  const problems = members.flatMap(({ name, repair: { audit, isServing } }) => {
    if (!audit) return isServing ? [`${name} records no calls; start it with --audit-log`] : [];
    const hasLost = (audit.lostAgoMs ?? lossNoticeMs) < lossNoticeMs;
    return [
      ...(hasLost ? [`${name} has lost records in the last hour`] : []),
      ...(audit.isStalled
        ? [`the output of ${name} is full or slow; check its disk or its reader`]
        : []),
    ];
  });
  const [text = "no output is stalled or losing records", ...details] = problems;
  return [{ name: "audit", verdict: problems.length > 0 ? "warning" : "ok", text, details }];
}
