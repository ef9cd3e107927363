// Reports the end of each alert. `PlanBuilder.alert` stores an open alert beside the queued one, and this
// file deletes it, in the transaction that queues its `resolved` alert. An end is therefore reported
// once, whichever planner leads.
//
// Each end is derived from the present state instead of from a transition. It is thus also found if a
// planner of an earlier release has led in between.

import { unreachable } from "../../../base/assert.ts";
import type { OpenAlertRecord } from "../../shared/model/alerts.ts";
import { describeBackupProblem } from "../../shared/model/backups.ts";
import { releaseSlot } from "../../shared/model/names.ts";
import { isCurrent } from "../../shared/model/records.ts";
import { jsonOf } from "../../shared/store/record.ts";
import { putJson, unchangedEntry } from "../../shared/store/store.ts";
import type { ClusterState, Observed, Result, WorkerState } from "../state/cluster-state.ts";
import { exitsOf } from "./exits.ts";
import { suspicionOf } from "./failing-instances.ts";
import type { PlanBuilder } from "./plan-builder.ts";
import { isReady, runOf } from "./replica-set.ts";
import { shouldServe } from "./site-outages.ts";

type OpenAlert = Observed<OpenAlertRecord>;

/** A crashing or failing instance looks healthy for a while after each start. */
const recoveredMs = 60_000;
/** Machines with generated names never return, so their alerts must not pile up. */
const maxLostMs = 30 * 86_400_000;

export function resolveAlerts(builder: PlanBuilder): void {
  const { cluster, now } = builder;
  // The alerts of all slots of a worker share one end.
  const ends = new Map<string, string | undefined>();
  for (const open of cluster.openAlerts.values()) {
    const { value, entry } = open;
    if (isAbandoned(builder, open)) {
      builder.deleteEntry(entry);
      continue;
    }
    const subject = `${value.topic} ${value.worker ?? value.agent}`;
    if (!ends.has(subject)) ends.set(subject, describeEnd(builder, open));
    const end = ends.get(subject);
    const conditions = [unchangedEntry(entry)];
    if (value.topic === "instance-failed" || value.topic === "instance-unhealthy") {
      const isEnding = end !== undefined;
      if (isEnding !== (value.isEnding ?? false)) {
        const changes = [putJson(entry.key, { ...jsonOf(entry), isEnding })];
        builder.addAction({ conditions, changes });
        continue;
      }
      if (isEnding) builder.wakeAt(open.seenMs + recoveredMs);
      if (now.ms < open.seenMs + recoveredMs) continue;
    }
    if (end === undefined) continue;
    const changes = [{ delete: entry.key }, ...builder.resolution(value, end)];
    builder.addAction({ conditions, changes });
  }
}

/** Whether the alert went to a webhook that has been removed, or concerns a machine that is long gone. */
function isAbandoned({ cluster, now }: PlanBuilder, { value, entry }: OpenAlert): boolean {
  if (now.alertsSince === undefined || entry.modRevision < now.alertsSince) return true;
  const isGone = value.worker === undefined && !cluster.agents.has(value.agent ?? "");
  return isGone && now.wallMs - value.at > maxLostMs;
}

/** Returns what has ended the alert, or undefined if its cause may persist. */
function describeEnd({ cluster, now }: PlanBuilder, open: OpenAlert): string | undefined {
  const { topic, agent = "", worker = "" } = open.value;
  const backup = cluster.backups.get(agent)?.value;
  switch (topic) {
    case "agent-lost":
      return cluster.agents.has(agent) ? `agent ${agent} has returned` : undefined;
    case "backup-failed":
    case "backup-overdue":
      if (!backup) return `the backups of ${agent} were turned off or reset`;
      if (backup.isReported || describeBackupProblem(agent, backup, now.wallMs)) return undefined;
      return `a backup of ${agent} has succeeded`;
    case "backup-damaged":
      if (!backup) return `the backups of ${agent} were turned off or reset`;
      return backup.damaged ? undefined : `the last check of ${agent} found all backups intact`;
    case "missing-data":
      if (!cluster.data.has(worker)) return `the kept data of ${worker} was deleted or forgotten`;
      return cluster.data.get(worker)?.problem
        ? undefined
        : `${worker} no longer waits for its data`;
    default:
      return describeWorkerEnd(cluster, topic, open);
  }
}

function describeWorkerEnd(
  cluster: ClusterState,
  topic: Exclude<OpenAlertRecord["topic"], "agent-lost" | `backup-${string}` | "missing-data">,
  { value: { worker: name = "" }, entry }: OpenAlert,
): string | undefined {
  const worker = cluster.workers.get(name);
  if (!worker?.record) return worker?.isUnreadable ? undefined : `${name} was deleted`;
  const { stopped, spec } = worker.record.value;
  const { state, generation } = worker.deployment?.value ?? {};
  const isDeploy = topic === "deployment-failed" || topic === "rolled-back";
  // A stopped worker still has the generation that failed, and so may the other processes of its app.
  if (!isDeploy && (stopped || spec.count === 0)) return `${name} was stopped`;
  const newer = () =>
    [...worker.results.values()].filter(
      ({ slot, createRevision }) => slot !== releaseSlot && createRevision > entry.modRevision,
    );
  switch (topic) {
    case "site-down":
      if (worker.outage && worker.outage.value.state !== "pending") return undefined;
      return shouldServe(cluster, worker) ? `${name} is up again` : `${name} was taken offline`;
    case "instance-failed":
    case "instance-unhealthy":
      if (spec.kind === "job" || spec.schedule) return `${name} is no longer a service`;
      return isWhole(cluster, worker) ? `all instances of ${name} are healthy` : undefined;
    case "deployment-failed":
    case "rolled-back":
      return state === "succeeded" ? `generation ${generation} of ${name} is deployed` : undefined;
    case "job-failed":
      if (spec.kind !== "job" && !spec.schedule) return `${name} is no longer a job`;
      return hasLastRunSucceeded(worker) ? `a later run of ${name} has succeeded` : undefined;
    case "schedule-missed":
      if (!spec.schedule) return `${name} no longer has a schedule`;
      if (worker.schedule?.value.misses || newer().length === 0) return undefined;
      return `${name} runs on schedule again`;
    default:
      return unreachable(topic);
  }
}

/** Whether each wanted instance of a service serves the current generation, or has finished cleanly. */
function isWhole(cluster: ClusterState, worker: WorkerState): boolean {
  const record = worker.record?.value;
  if (!record) return false;
  const serving = [...worker.slots.values()].filter(
    (it) => isReady(it) && isCurrent(record, it.state?.generation) && !suspicionOf(cluster, it),
  );
  const finished = exitsOf(worker, record).filter(({ succeeded }) => succeeded);
  return serving.length + finished.length >= record.spec.count;
}

/** Whether the run that ended last is complete, and all its instances have succeeded. */
function hasLastRunSucceeded({ record, results }: WorkerState): boolean {
  const all = [...results.values()].filter(({ slot }) => slot !== releaseSlot);
  const last = all.sort((a, b) => a.createRevision - b.createRevision).at(-1);
  if (!last || !record) return false;
  const { schedule, count } = record.value.spec;
  const runKey = ({ slot, generation }: Result) => (schedule ? runOf(slot) : generation);
  const run = all.filter((result) => runKey(result) === runKey(last));
  return run.length >= count && run.every(({ succeeded }) => succeeded);
}
