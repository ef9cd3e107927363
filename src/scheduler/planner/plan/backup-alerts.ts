// Reports a server whose backups fail or are overdue, once until its next success. The planner
// decides this, because a backup that hangs or never starts cannot report itself. Damage to earlier
// backups is reported separately, because it can last for months while new backups succeed.
//
// A lost agent has an alert of its own. The limit is hours long, so it needs no timer and tolerates
// the difference between two machines' clocks.

import { describeBackupProblem, describeDamage } from "../../shared/model/backups.ts";
import { keys } from "../../shared/model/keys.ts";
import { jsonOf } from "../../shared/store/record.ts";
import { putJson, unchangedEntry } from "../../shared/store/store.ts";
import type { PlanBuilder } from "./plan-builder.ts";

export function alertBackupProblems(builder: PlanBuilder): void {
  const { cluster, now } = builder;
  const [any] = cluster.backups.values();
  if (!any) return;
  const holders = new Set([...cluster.data.values()].map(({ agent }) => agent));
  for (const agent of cluster.agents.keys()) {
    const key = keys.backup(agent);
    const found = cluster.backups.get(agent);
    if (!found && holders.has(agent)) {
      // Other servers have backups, so this one's kept data must not go without them unnoticed.
      const conditions = [{ missing: key }, unchangedEntry(any.entry)];
      builder.addAction({ conditions, changes: [putJson(key, { startedAt: now.wallMs })] });
    }
    if (!found) continue;
    const { error, isReported, isDamageReported } = found.value;
    const problem = isReported ? undefined : describeBackupProblem(agent, found.value, now.wallMs);
    const message = problem ?? (isDamageReported ? undefined : describeDamage(found.value));
    if (!message) continue;
    const kind = problem && error === undefined ? "backup-overdue" : "backup-failed";
    const flag = problem ? "isReported" : "isDamageReported";
    const marked = putJson(key, { ...jsonOf(found.entry), [flag]: true });
    builder.addAction({
      conditions: [unchangedEntry(found.entry)],
      changes: [
        marked,
        ...builder.alert({ kind, agent, message }, problem ? kind : "backup-damaged"),
      ],
      event: { kind, agent, message },
    });
  }
}
