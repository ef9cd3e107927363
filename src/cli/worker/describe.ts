// Formats workers, instances and agents for the terminal.

import { formatAddress } from "../../base/text/address.ts";
import { escapeLine } from "../../base/text/escape-controls.ts";
import { humanBytes } from "../../base/text/human-bytes.ts";
import type {
  AgentView,
  EventView,
  HistoryView,
  InstanceView,
  JobView,
  WorkerStatus,
  WorkerView,
} from "../../scheduler/commands/api/api.ts";
import { releaseId } from "../../scheduler/shared/model/artifact.ts";
import { stableAddress } from "../../scheduler/shared/model/ports.ts";
import { plainTable, type Screen } from "../output/plain-table.ts";
import type { Colors } from "../terminal/cli-io.ts";

export function workerTable(workers: readonly WorkerView[], screen: Screen): string {
  const hasAddress = workers.some(({ spec }) => stableAddress(spec));
  const rows = workers.map((worker) => [
    worker.name,
    colorStatus(worker.status, screen.colors),
    `${worker.ready}/${worker.wanted}`,
    worker.changedAt === 0 ? "" : age(worker.changedAt, screen.now),
    ...(hasAddress ? [stableAddress(worker.spec) ?? ""] : []),
    escapeLine(commandOf(worker)),
  ]);
  const address = hasAddress ? ["ADDRESS"] : [];
  return plainTable(["NAME", "STATUS", "READY", "CHANGED", ...address, "COMMAND"], rows, screen);
}

/** Formats the details of one worker for `portal worker show`. */
export function workerText(worker: WorkerView, reasons: readonly string[], screen: Screen): string {
  const { colors, now } = screen;
  const { spec, generation, changedAt, changedBy, ready, wanted, status, nextRunAt } = worker;
  const facts: [string, string | undefined][] = [
    ["command", commandOf(worker)],
    ["release", spec.artifact && releaseId(spec.artifact)],
    ["source", spec.artifact?.url],
    ["build", spec.buildCommand],
    ["on release", spec.releaseCommand],
    ["directory", spec.directory],
    ["data", worker.data ? dataText(worker.data) : spec.keep?.join(", ")],
    ["address", addressText(worker)],
    ["schedule", spec.schedule && `${spec.schedule.cron} (${spec.schedule.timeZone})`],
    ["next run", nextRunAt === undefined ? undefined : new Date(nextRunAt).toISOString()],
    [
      "generation",
      changedAt === 0
        ? `${generation}`
        : `${generation}, changed ${age(changedAt, now)} ago by ${changedBy}`,
    ],
  ];
  const lines = factLines(colors, facts);
  const title = `${colors.bold(worker.name)}: ${colorStatus(status, colors)}, ${ready} of ${wanted} ready`;
  const instances =
    worker.instances.length > 0 ? ["", instanceTable(worker.instances, screen)] : [""];
  const problems = reasons.map((reason) => `${colors.yellow("!")} ${reason}\n`).join("");
  const runs = worker.runs?.filter(({ endedAt }) => endedAt !== undefined) ?? [];
  const ended = runs.length > 0 ? `\n${jobTable([{ name: worker.name, runs }], screen)}` : "";
  return (
    [title, ...lines, ...instances].join("\n") + ended + problems + lastOutputText(worker.lastWords)
  );
}

/** Formats the facts that have a value, one on each line. */
export function factLines(
  colors: Colors,
  facts: readonly [string, string | undefined][],
): string[] {
  return facts
    .filter(([, value]) => value !== undefined)
    .map(([name, value = ""]) => `  ${colors.dim(name.padEnd(10))}  ${escapeLine(value)}`);
}

export function dataText(data: NonNullable<WorkerView["data"]>): string {
  const { agent, directory, paths, problem, replacements } = data;
  const newer = replacements ? ` (newer until it stops: ${replacements.join(", ")})` : "";
  return `${paths?.join(", ") || "nothing yet"} on agent ${agent}${directory ? `, in ${directory}` : ""}${problem ? " (missing)" : newer}`;
}

export function instanceTable(instances: readonly InstanceView[], screen: Screen): string {
  const hasProgress = instances.some(({ progress }) => progress !== undefined);
  const hasPorts = instances.some(({ ports }) => ports !== undefined);
  const rows = instances.map((instance) => [
    instance.id,
    phaseOf(instance, screen.colors),
    instance.agent ?? "",
    instance.pid === undefined ? "" : String(instance.pid),
    String(instance.restarts),
    instance.cpuUsed.toFixed(2),
    instance.memoryBytes === 0 ? "" : humanBytes(instance.memoryBytes),
    instance.startedAt === undefined ? "" : age(instance.startedAt, screen.now),
    ...(hasPorts ? [portsText(instance)] : []),
    ...(hasProgress ? [progressOf(instance)] : []),
  ]);
  const columns = ["INSTANCE", "STATE", "AGENT", "PID", "RESTARTS", "CPU", "MEMORY", "SINCE"];
  if (hasPorts) columns.push("PORTS");
  if (hasProgress) columns.push("PROGRESS");
  return plainTable(columns, rows, screen);
}

export function agentTable(agents: readonly AgentView[], screen: Screen): string {
  const rows = agents.map((agent) => [
    agent.name,
    agent.state === "ready" ? screen.colors.green("ready") : screen.colors.yellow(agent.state),
    String(agent.instances.length),
    agent.cpus === undefined ? "" : `${percent(agent.cpuUsed ?? 0)} of ${agent.cpus}`,
    agent.memoryBytes === undefined
      ? ""
      : `${percent((agent.memoryUsedBytes ?? 0) / agent.memoryBytes)} of ${humanBytes(agent.memoryBytes)}`,
    Object.entries(agent.labels ?? {})
      .map(([name, value]) => `${name}=${value}`)
      .join(","),
  ]);
  return plainTable(["NAME", "STATE", "INSTANCES", "CPU", "MEMORY", "LABELS"], rows, screen);
}

export function historyTable({ generations }: HistoryView, screen: Screen): string {
  const hasCommits = generations.some(({ commit }) => commit);
  const commitText = ({ commit }: HistoryView["generations"][number]) =>
    commit ? `${commit.id.slice(0, 12)}${commit.isModified ? " (modified)" : ""}` : "";
  const rows = generations.map((one) => [
    `${one.generation}${one.isCurrent ? "*" : ""}`,
    `${age(one.at, screen.now)} ago`,
    one.by,
    ...(hasCommits ? [commitText(one)] : []),
    [one.reason, ...one.changes].join("; "),
  ]);
  const titles = ["GENERATION", "WHEN", "BY", ...(hasCommits ? ["COMMIT"] : []), "CHANGES"];
  return plainTable(titles, rows, screen);
}

export function jobTable(
  jobs: readonly Pick<JobView, "name" | "runs" | "nextRunAt">[],
  screen: Screen,
): string {
  const rows = jobs.flatMap(({ name, runs, nextRunAt }) => [
    ...(nextRunAt === undefined
      ? []
      : [[name, "next", "", `in ${age(screen.now, nextRunAt)}`, "", ""]]),
    ...runs
      .slice(0, 10)
      .map(({ slot, state, agent = "", dueAt, startedAt = dueAt, endedAt, message }) => [
        `${name}/${slot}`,
        state,
        agent,
        startedAt === undefined ? "" : `${age(startedAt, screen.now)} ago`,
        startedAt === undefined || endedAt === undefined ? "" : age(startedAt, endedAt),
        message,
      ]),
  ]);
  return plainTable(["RUN", "STATE", "AGENT", "STARTED", "DURATION", "MESSAGE"], rows, screen);
}

/**
 * Formats an instance's last output lines as a separate paragraph. Returns "" if there are none.
 */
export function lastOutputText(words: WorkerView["lastWords"]): string {
  if (!words) return "";
  return `\nLast lines of ${words.instance}:\n${words.lines.map((line) => `  | ${line}\n`).join("")}`;
}

export function eventLines(events: readonly EventView[], { colors }: Screen): string {
  return events
    .map(
      ({ at, message }) => `${colors.dim(new Date(at).toISOString().slice(0, 19))}  ${message}\n`,
    )
    .join("");
}

export function commandOf({ spec: { run, site } }: Pick<WorkerView, "spec">): string {
  if (site?.static?.["/"]) return `(static files from ${site.static["/"]})`;
  if ("shell" in run) return run.shell;
  if ("command" in run) return run.command.map(quoted).join(" ");
  const threads = run.threadCount === 1 ? "" : ` (${run.threadCount} threads)`;
  return `${[run.module, ...run.arguments].map(quoted).join(" ")}${threads}`;
}

/** Formats the time between two timestamps, such as "45 s", "12 min", "3 h" or "2 d". */
export function age(since: number, now: number): string {
  const seconds = Math.max(0, Math.round((now - since) / 1000));
  if (seconds < 120) return `${seconds} s`;
  if (seconds < 7200) return `${Math.round(seconds / 60)} min`;
  if (seconds < 172_800) return `${Math.round(seconds / 3600)} h`;
  return `${Math.round(seconds / 86_400)} d`;
}

/** Formats the stable addresses with the agents that listen, such as "127.0.0.1:8080 on a, b". */
function addressText({ spec, addresses = [] }: WorkerView): string | undefined {
  const wanted = stableAddress(spec);
  const agentsOf = new Map<string, string[]>(wanted === undefined ? [] : [[wanted, []]]);
  for (const { address, agent, state } of addresses) {
    if (state === "listening") agentsOf.set(address, [...(agentsOf.get(address) ?? []), agent]);
  }
  const texts = [...agentsOf].map(([address, agents]) => {
    if (agents.length === 0) return `${address} (not listening)`;
    const url = addresses.find((one) => one.address === address && one.url)?.url;
    return `${url ?? address} on ${agents.length > 3 ? `${agents.length} agents` : agents.join(", ")}`;
  });
  return texts.join("; ") || undefined;
}

/** Formats an instance's ports, such as "http=10.0.0.5:14002 admin=10.0.0.5:17650". */
function portsText({ ports = {}, host }: InstanceView): string {
  const addressOf = (port: number) => (host === undefined ? port : formatAddress(host, port));
  return Object.entries(ports)
    .map(([name, port]) => `${name}=${addressOf(port)}`)
    .join(" ");
}

function phaseOf({ phase, ready, isDone, suspicion }: InstanceView, colors: Colors): string {
  if (isDone) return colors.green("done");
  if (ready) return colors.green("ready");
  if (suspicion) return colors.red("failing");
  return phase === "failed" || phase === "lost" ? colors.red(phase) : colors.yellow(phase);
}

function progressOf({ progress, message }: InstanceView): string {
  return progress === undefined ? "" : `${percent(progress)} ${message.replace(/\p{Cc}/gu, " ")}`;
}

export function colorStatus(status: WorkerStatus, colors: Colors): string {
  if (["running", "done", "scheduled"].includes(status)) return colors.green(status);
  if (status === "failed" || status === "degraded") return colors.red(status);
  return status === "stopped" ? status : colors.yellow(status);
}

function quoted(word: string): string {
  return /^[\w./:=@%+,-]+$/.test(word) ? word : JSON.stringify(word);
}

function percent(part: number): string {
  return `${Math.round(part * 100)}%`;
}
