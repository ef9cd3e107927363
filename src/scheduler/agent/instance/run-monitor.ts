// Monitors one run. It runs the health checks, measures resource usage and classifies the exit. It
// only reports, and never signals a process.

import { describeBytes, describeProcessEnd } from "../../shared/model/describe.ts";
import { expandPorts, loopback, portVariables, trafficPort } from "../../shared/model/ports.ts";
import { domainsOf } from "../../shared/model/site.ts";
import type { WorkerSpec } from "../../shared/model/worker-spec.ts";
import { type HealthListener, HealthMonitor } from "./health/health-monitor.ts";
import type { RepeatedCheckDependencies } from "./health/repeated-check.ts";
import type { Run, RunEnd } from "./run.ts";
import type { RunFiles } from "./run-files.ts";
import type { RunRecord } from "./run-record.ts";

export interface RunMonitorOptions {
  readonly spec: WorkerSpec;
  readonly record: RunRecord;
  /** False if the run was adopted from an earlier agent. */
  readonly isNew: boolean;
  /** Shown as the instance's message while it is ready. */
  readonly warning?: string | undefined;
}

export interface RunMonitorDependencies extends RepeatedCheckDependencies {
  readonly run: Pick<Run, "usage">;
  readonly files: Pick<RunFiles, "writeRun">;
  /** See `InstanceHost.isProven`. */
  readonly isProven: () => boolean;
}

export interface ExitResult {
  /** True if the run exited with code 0 and was not stopped for a fault. */
  readonly succeeded: boolean;
  readonly ranMs: number;
  readonly message: string;
}

/** Shortest interval over which CPU usage is computed. Shorter intervals are mostly noise. */
const minPeriodMs = 200;
/**
 * A service that exits within this time and leaves processes behind is assumed to have daemonized.
 */
const maxDaemonStartMs = 60_000;
const daemonizedMessage =
  "went into the background: it exited with code 0, and the processes that it left running were stopped. " +
  "Keep it in the foreground (no `&`, no --daemonize; nginx: -g 'daemon off;')";

export class RunMonitor {
  readonly health: HealthMonitor;
  readonly #spec: WorkerSpec;
  readonly #listener: HealthListener;
  readonly #dependencies: RunMonitorDependencies;
  readonly #startedMs: number;
  readonly #warning: string | undefined;
  #record: RunRecord;
  #failure = "";
  #last: { readonly atMs: number; readonly cpuMs: number; readonly cpuUsed: number };

  constructor(
    { spec, record, isNew, warning }: RunMonitorOptions,
    listener: HealthListener,
    dependencies: RunMonitorDependencies,
  ) {
    this.#spec = spec;
    this.#record = record;
    this.#warning = warning;
    this.#listener = listener;
    this.#dependencies = dependencies;
    this.#startedMs = dependencies.clock.now();
    // CPU time that an adopted run used earlier must not count towards the first interval.
    this.#last = { atMs: this.#startedMs, cpuMs: isNew ? 0 : Number.POSITIVE_INFINITY, cpuUsed: 0 };
    const isReady = record.readySince !== undefined;
    const confirmMs = isReady ? 0 : spec.update.healthyMs;
    const target = targetOf(spec, record, dependencies.isProven);
    this.health = new HealthMonitor(
      { checks: checksOf(spec, record), target, isReady, confirmMs },
      {
        onReady: (...report) => this.#noteReady(...report),
        onSuspicion: (why) => listener.onSuspicion?.(why),
        onUnhealthy: (why) => this.fail(why),
      },
      dependencies,
    );
  }

  /**
   * Measures usage and enforces the memory limit. `cpuUsed` is the mean number of cores since the
   * last measurement.
   */
  async measure(): Promise<{ readonly cpuUsed: number; readonly memoryBytes: number }> {
    const { cpuMs, memoryBytes } = await this.#dependencies.run.usage();
    const atMs = this.#dependencies.clock.now();
    const periodMs = atMs - this.#last.atMs;
    if (periodMs >= minPeriodMs) {
      // The total can decrease, because the CPU time of a child that exits without being waited for
      // is lost.
      const cores = Math.max(0, cpuMs - this.#last.cpuMs) / periodMs;
      this.#last = { atMs, cpuMs, cpuUsed: Math.round(cores * 1_000) / 1_000 };
    }
    const { memoryBytesMax = Number.POSITIVE_INFINITY } = this.#spec.resources;
    // If the run has a control group, the kernel enforces the limit.
    if (memoryBytes > memoryBytesMax && this.#record.cgroup === undefined) {
      this.fail(`used ${describeBytes(memoryBytes)}, ${this.#overMemory()}`);
    }
    return { cpuUsed: this.#last.cpuUsed, memoryBytes };
  }

  classifyExit(end: RunEnd): ExitResult {
    const { clock } = this.#dependencies;
    const ranMs = Math.max(clock.now() - this.#startedMs, clock.wallNow() - this.#record.startedAt);
    const fault =
      this.#failure || (end.isOutOfMemory && `was killed for using ${this.#overMemory()}`);
    if (fault) return { succeeded: false, ranMs, message: fault };
    const succeeded = end.exitCode === 0;
    if (!succeeded && end.isMachineOutOfMemory)
      return { succeeded, ranMs, message: "was killed because the machine ran out of memory" };
    if (!succeeded || !end.leftOrphans)
      return { succeeded, ranMs, message: describeProcessEnd(end) };
    const isDaemon = this.#spec.kind === "service" && ranMs < maxDaemonStartMs;
    const message = isDaemon
      ? daemonizedMessage
      : `${describeProcessEnd(end)}; its remaining background processes were stopped`;
    return { succeeded: !isDaemon, ranMs, message };
  }

  /** Marks the run as failed, whatever its exit code, and asks the listener to stop it. */
  fail(why: string): void {
    if (this.#failure !== "") return;
    this.#failure = why;
    this.#listener.onUnhealthy(why);
  }

  #noteReady(isReady: boolean, why: string, isUnconfirmed?: boolean): void {
    const { clock, files } = this.#dependencies;
    const { readySince, ...record } = this.#record;
    if (isReady !== (readySince !== undefined)) {
      // Save the readiness for an agent that adopts this run. If the write fails, the run just has
      // to become ready again.
      this.#record = isReady ? { ...record, readySince: clock.wallNow() } : record;
      files.writeRun(this.#record).catch(() => undefined);
    }
    this.#listener.onReady(isReady, isReady ? this.#limitWarning() : why, isUnconfirmed);
  }

  #limitWarning(): string {
    if (this.#warning !== undefined) return this.#warning;
    if (this.#spec.resources.cpuMax === undefined || this.#record.cgroup !== undefined) return "";
    return "cpuMax is not enforced: the agent cannot create control groups on this machine";
  }

  #overMemory(): string {
    return `more memory than its limit of ${describeBytes(this.#spec.resources.memoryBytesMax ?? 0)}`;
  }
}

/** Returns the target of the default check, or undefined if the run receives no traffic. */
function targetOf(spec: WorkerSpec, { ports }: RunRecord, isProven: () => boolean) {
  const port = ports?.[trafficPort(spec) ?? ""];
  if (port === undefined || spec.site?.static?.["/"]) return undefined;
  const address = `${loopback}:${port}`;
  const homePage = spec.site && { http: `http://${address}/`, headers: siteHeaders(spec) };
  return { address, homePage, isProven };
}

/** Fits the worker's checks to the run's ports and to the site's domain. */
function checksOf(spec: WorkerSpec, { ports }: RunRecord): WorkerSpec["checks"] {
  if (ports === undefined || spec.site?.static?.["/"]) return spec.checks;
  const checks = { ...spec.checks };
  const variables = portVariables(ports);
  for (const name of ["start", "ready", "live"] as const) {
    const check = checks[name];
    if (!check) continue;
    const { probe } = check;
    if ("http" in probe && /^(?:\/|http:\/\/127\.0\.0\.1:)/.test(probe.http)) {
      const headers = { ...siteHeaders(spec), ...probe.headers };
      checks[name] = { ...check, probe: { ...probe, headers } };
    } else if ("command" in probe) {
      const command = probe.command.map((word) => expandPorts(word, variables));
      checks[name] = { ...check, probe: { command } };
    }
  }
  return checks;
}

/** Without these headers, many frameworks reject or redirect a request before the app sees it. */
function siteHeaders({ site }: WorkerSpec): Record<string, string> {
  const [domain] = domainsOf(site);
  return domain ? { Host: domain.host, "X-Forwarded-Proto": domain.scheme } : {};
}
