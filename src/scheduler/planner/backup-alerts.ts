// Reports a server whose backups fail or are overdue, once until its next success. The planner
// decides this, because a backup that hangs or never starts cannot report itself.
//
// A lost agent has an alert of its own. The limit is hours long, so it needs no timer and tolerates
// the difference between two machines' clocks.

import { describeBackupProblem } from "../model/backups.ts";
import { keys } from "../model/keys.ts";
import { putJson, unchangedEntry } from "../store/store.ts";
import { jsonOf } from "./cluster-state.ts";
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
    const message = found && describeBackupProblem(agent, found.value, now.wallMs);
    if (!message || found.value.isReported) continue;
    const kind = found.value.error === undefined ? "backup-overdue" : "backup-failed";
    const marked = putJson(key, { ...jsonOf(found.entry), isReported: true });
    builder.addAction({
      conditions: [unchangedEntry(found.entry)],
      changes: [marked, ...builder.alert({ kind, agent, message })],
      event: { kind, agent, message },
    });
  }
}
