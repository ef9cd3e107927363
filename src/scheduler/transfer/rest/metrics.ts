// Formats the scheduler's state as Prometheus metrics. Every value is computed from one read of the
// store, so all Transfers report the same, and the series of a deleted worker disappear with it.

import { formatHead, formatSample, type Labels } from "../../../base/metrics/metric-registry.ts";
import {
  type AgentView,
  agentViewSchema,
  type RunView,
  type WorkerView,
  workerStatusSchema,
} from "../../commands/api/api.ts";
import type { WebhookView } from "../../commands/api/operations-api.ts";
import { webhookView } from "../../commands/monitoring/webhook.ts";
import { agentViews } from "../../commands/view/agent-view.ts";
import { runViews } from "../../commands/view/run-view.ts";
import { workerViews } from "../../commands/view/worker-view.ts";
import { alertPrefixes } from "../../planner/alerts/webhook-sender.ts";
import { clusterStateOf, clusterStatePrefixes } from "../../planner/state/cluster-state.ts";
import { plannerElection } from "../../shared/model/keys.ts";
import type { Store } from "../../shared/store/store.ts";

type Value = number | boolean | undefined;

/** A metric of one kind of object. An undefined value omits the sample. */
type Family<Subject> = readonly [
  name: string,
  help: string,
  read: (subject: Subject) => Value | (readonly [labels: Labels, value: Value])[],
];

interface Job {
  readonly view: WorkerView;
  /** The finished instances, newest first. */
  readonly ended: readonly RunView[];
  /** The finished instances of the newest run that has any. */
  readonly last: readonly RunView[];
  readonly misses: number;
}

interface Scheduler {
  readonly planners: number;
  readonly agents: number;
  readonly ignored: number;
  readonly webhook: WebhookView | undefined;
}

const workerFamilies: readonly Family<WorkerView>[] = [
  [
    "portal_worker_status",
    "1 for the worker's present status, and 0 for the others.",
    ({ status }) => oneOf("status", workerStatusSchema.options, status),
  ],
  ["portal_worker_instances_wanted", "Desired number of instances.", ({ wanted }) => wanted],
  ["portal_worker_instances_running", "Instances that have a process.", ({ running }) => running],
  ["portal_worker_instances_ready", "Instances that are ready.", ({ ready }) => ready],
  ["portal_worker_generation", "The worker's newest generation.", ({ generation }) => generation],
  [
    "portal_worker_rolled_back",
    "1 while the newest generation is an automatic rollback.",
    ({ deployment, generation }) =>
      deployment?.generation === generation && deployment.takesBack !== undefined,
  ],
  [
    "portal_worker_restarts_total",
    "Restarts of an instance after it exited. Scheduled runs are omitted.",
    ({ spec, instances }) =>
      spec.schedule ? [] : instances.map(({ slot, restarts }) => [{ slot: `${slot}` }, restarts]),
  ],
  [
    "portal_worker_cpu_cores",
    "CPU usage of all instances.",
    ({ instances }) => sum(instances, "cpuUsed"),
  ],
  [
    "portal_worker_memory_bytes",
    "Memory usage of all instances.",
    ({ instances }) => sum(instances, "memoryBytes"),
  ],
];

const jobFamilies: readonly Family<Job>[] = [
  [
    "portal_job_last_run_failed",
    "1 if an instance of the last finished run has failed.",
    ({ last }) => (last.length === 0 ? undefined : last.some(({ state }) => state === "failed")),
  ],
  [
    "portal_job_last_run_duration_seconds",
    "Duration of the last attempt that finished.",
    ({ ended: [run] }) =>
      run?.startedAt === undefined ? undefined : seconds((run.endedAt ?? 0) - run.startedAt),
  ],
  [
    "portal_job_last_success_timestamp_seconds",
    "When an instance last succeeded, or 0 if no kept result did.",
    ({ ended }) => seconds(ended.find(({ state }) => state === "succeeded")?.endedAt ?? 0),
  ],
  [
    "portal_job_active_since_timestamp_seconds",
    "Start of the oldest process that is still running.",
    ({ view }) => {
      const starts = view.instances.flatMap(({ pid, startedAt }) => (pid && startedAt) || []);
      return starts.length === 0 ? undefined : seconds(Math.min(...starts));
    },
  ],
  [
    "portal_job_next_run_timestamp_seconds",
    "When the next scheduled run is due.",
    ({ view }) => seconds(view.nextRunAt),
  ],
  [
    "portal_job_missed_runs",
    "Consecutive scheduled runs that were skipped, replaced, too late or held by a dependency.",
    ({ view, misses }) => view.spec.schedule && misses,
  ],
];

const agentFamilies: readonly Family<AgentView>[] = [
  [
    "portal_agent_state",
    "1 for the agent's present state, and 0 for the others.",
    ({ state }) => oneOf("state", agentViewSchema.shape.state.options, state),
  ],
  [
    "portal_agent_instances",
    "Instances that are placed on the agent.",
    ({ instances }) => instances.length,
  ],
  ["portal_agent_cpu_cores", "Cores that the agent offers.", ({ cpus }) => cpus],
  [
    "portal_agent_cpu_reserved_cores",
    "Cores that its instances reserve.",
    ({ reservedCpu }) => reservedCpu,
  ],
  [
    "portal_agent_cpu_used_ratio",
    "CPU utilization of the machine, from 0 to 1.",
    ({ cpuUsed }) => cpuUsed,
  ],
  ["portal_agent_memory_bytes", "Memory that the agent offers.", ({ memoryBytes }) => memoryBytes],
  [
    "portal_agent_memory_reserved_bytes",
    "Memory that its instances reserve.",
    (agent) => agent.reservedMemoryBytes,
  ],
  [
    "portal_agent_memory_used_bytes",
    "Memory in use on the machine.",
    (agent) => agent.memoryUsedBytes,
  ],
  ["portal_agent_disk_bytes", "Size of the data directory's disk.", ({ diskBytes }) => diskBytes],
  [
    "portal_agent_disk_used_bytes",
    "Space in use on that disk.",
    ({ diskUsedBytes }) => diskUsedBytes,
  ],
  [
    "portal_agent_backup_failing",
    "1 if its server's last backup has failed, or the next one is overdue.",
    ({ backedUpAt, backupProblem }) => (backupProblem ? true : backedUpAt && false),
  ],
];

const schedulerFamilies: readonly Family<Scheduler>[] = [
  ["portal_scheduler_planners", "Processes that plan or are ready to.", ({ planners }) => planners],
  ["portal_scheduler_agents", "Registered agents.", ({ agents }) => agents],
  [
    "portal_scheduler_ignored_workers",
    "Workers whose record this version cannot plan.",
    ({ ignored }) => ignored,
  ],
  [
    "portal_webhook_pending_alerts",
    "Alerts that wait for delivery.",
    ({ webhook }) => webhook?.pending,
  ],
  [
    "portal_webhook_delivered_total",
    "Alerts that the webhook accepted.",
    ({ webhook }) => webhook?.delivered,
  ],
  [
    "portal_webhook_dropped_total",
    "Alerts that were never delivered.",
    ({ webhook }) => webhook?.dropped,
  ],
];

/** Returns all metrics in Prometheus's text format. */
export async function readMetrics(store: Store, now: number): Promise<string> {
  const election = `${plannerElection}/`;
  const { entries } = await store.read([...clusterStatePrefixes, ...alertPrefixes, election]);
  const cluster = clusterStateOf(entries, now);
  const workers = workerViews(cluster, now);
  const jobs = workers
    .filter(({ spec }) => spec.kind === "job" || spec.schedule)
    .map((view): Job => {
      const worker = cluster.workers.get(view.name);
      const ended = runViews([], worker?.results.values() ?? []);
      const last = ended.filter(
        (run) => run.dueAt === ended[0]?.dueAt && run.generation === ended[0]?.generation,
      );
      return { view, ended, last, misses: worker?.schedule?.value.misses?.count ?? 0 };
    });
  const scheduler: Scheduler = {
    planners: entries.filter(({ key }) => key.startsWith(election)).length,
    agents: cluster.agents.size,
    ignored: [...cluster.workers.values()].filter(({ isUnreadable }) => isUnreadable).length,
    webhook: webhookView(entries),
  };
  return [
    format(workerFamilies, workers, ({ name }) => ({ worker: name })),
    format(jobFamilies, jobs, ({ view }) => ({ worker: view.name })),
    format(agentFamilies, agentViews(cluster, now), ({ name }) => ({ agent: name })),
    format(schedulerFamilies, [scheduler], () => ({})),
  ].join("");
}

function format<Subject>(
  families: readonly Family<Subject>[],
  subjects: readonly Subject[],
  labelsOf: (subject: Subject) => Labels,
): string {
  let text = "";
  for (const [name, help, read] of families) {
    text += formatHead(name, help, name.endsWith("_total") ? "counter" : "gauge");
    for (const subject of subjects) {
      const found = read(subject);
      for (const [labels, value] of Array.isArray(found) ? found : [[{}, found] as const]) {
        if (value === undefined) continue;
        text += formatSample(name, { ...labelsOf(subject), ...labels }, Number(value));
      }
    }
  }
  return text;
}

function oneOf(label: string, options: readonly string[], present: string) {
  return options.map((option) => [{ [label]: option }, option === present] as const);
}

function sum(instances: WorkerView["instances"], field: "cpuUsed" | "memoryBytes"): number {
  return instances.reduce((total, instance) => total + instance[field], 0);
}

function seconds(ms: number | undefined): number | undefined {
  return ms === undefined ? undefined : ms / 1000;
}
