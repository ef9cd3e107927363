// Supervises one instance. A single loop starts its processes, waits for them to exit and decides
// whether to restart. All other methods only set `#intent` and wake the loop. A new run therefore
// never starts before the previous one is gone, in whatever order the methods are called.

import { AutoResetEvent } from "../../../base/async/wakeup.ts";
import { withResolvers } from "../../../base/async/with-resolvers.ts";
import { Status } from "../../../base/status.ts";
import { directoryVariable } from "../../../io/process/marks.ts";
import {
  type CommandOptions,
  type HeldProcess,
  toStartError,
} from "../../../io/process/processes.ts";
import { isAppUser } from "../../../io/process/run-as.ts";
import { describeBytes, describeKill, describeMs, toMessage } from "../../shared/model/describe.ts";
import { type Ports, portNames, portVariables } from "../../shared/model/ports.ts";
import type { WorkerSpec } from "../../shared/model/worker-spec.ts";
import type { WorkerMessage } from "../../shared/protocols/worker-messages.ts";
import { withAbsolutePath } from "./absolute-path.ts";
import { awaitPermission } from "./await-permission.ts";
import { ClusterReload, programOf, reloadedRecord } from "./cluster-reload.ts";
import { ExitPolicy, type RunResult } from "./exit-policy.ts";
import type { HealthListener } from "./health/health-monitor.ts";
import type { ProbedRun, RunProbe } from "./health/probes.ts";
import { InstanceLogs } from "./instance-logs.ts";
import { hasFinalExits, type LaunchDependencies, type Launched, launch, rejoin } from "./launch.ts";
import type { LogIndexerDependencies } from "./logs/log-indexer.ts";
import type { PortAllocator } from "./port-allocator.ts";
import { hasKeyOf } from "./primary.ts";
import { redactSecrets } from "./redact-secrets.ts";
import { Run } from "./run.ts";
import { ignoreFailure } from "./run-files.ts";
import { RunMonitor, type RunMonitorOptions } from "./run-monitor.ts";
import type { RunRecord } from "./run-record.ts";
import type {
  Instance,
  InstanceFacts,
  InstanceHost,
  InstanceOptions,
  InstanceOutcome,
  LogTail,
} from "./types.ts";

export interface InstanceDependencies extends LaunchDependencies, LogIndexerDependencies {
  /** Creates the probe runner. Command probes use the given environment, directory and user. */
  readonly createProbes: (context: CommandContext, run: ProbedRun) => RunProbe;
  readonly ports: Pick<PortAllocator, "assign" | "reclaim" | "release">;
  /** Returns a random number in [0, 1). */
  readonly random: () => number;
  /** Returns the store's endpoints, which may have changed since the instance was created. */
  readonly currentEndpoints?: () => string;
  /** The part of the agent's environment that the worker inherits. */
  readonly inherited: Readonly<Record<string, string>>;
}

type Intent = "run" | "restart" | "stop";
type CommandContext = Omit<CommandOptions, "command">;

interface CurrentRun {
  readonly run: Run;
  readonly reloadKey: string | undefined;
  monitor: RunMonitor;
  reload?: ClusterReload;
}

const unready = { ready: false, readySince: undefined, suspicion: undefined };
const gone = {
  generation: undefined,
  refusal: undefined,
  pid: undefined,
  ports: undefined,
  ...unready,
  cpuUsed: 0,
  memoryBytes: 0,
};
/** The log lines of the last failure are reported until the instance has been ready for this long. */
const recoveredMs = 60_000;

export class ProcessInstance implements Instance {
  readonly ended: Promise<InstanceOutcome>;
  readonly #options: InstanceOptions;
  readonly #host: InstanceHost;
  readonly #dependencies: InstanceDependencies;
  readonly #exits: ExitPolicy;
  readonly #logs: InstanceLogs;
  #configured: Readonly<Record<string, string>> = {};
  #facts: InstanceFacts = {
    phase: "starting",
    ready: false,
    restarts: 0,
    message: "",
    cpuUsed: 0,
    memoryBytes: 0,
  };
  #intent: Intent = "run";
  #restartsAsked: number;
  /** Grace period for a stop that is requested while the processes are still being launched. */
  #graceMs: number;
  #current: CurrentRun | undefined;
  /** Resolves when the supervision loop exits. Undefined while the loop is not running. */
  #loop: Promise<void> | undefined;
  #pause: AutoResetEvent | undefined;
  readonly #completion = withResolvers<InstanceOutcome>();

  constructor(options: InstanceOptions, host: InstanceHost, dependencies: InstanceDependencies) {
    this.#options = options;
    this.#host = host;
    this.#dependencies = dependencies;
    this.#restartsAsked = options.restartsAsked;
    this.#graceMs = options.spec.stop.timeoutMs;
    this.#exits = new ExitPolicy(options.spec, dependencies);
    this.#logs = new InstanceLogs(options, dependencies, (bytes) => {
      const message = `the disk is full: discarded ${describeBytes(bytes)} of log output`;
      if (!host.detached.aborted) this.#set({ message, backoffCause: undefined });
    });
    this.ended = this.#completion.promise;
  }

  get facts(): InstanceFacts {
    return this.#facts;
  }

  start(): void {
    if (this.#loop === undefined && this.#intent === "run") this.#begin(undefined);
  }

  async adopt(mayReload = false): Promise<boolean> {
    const { files, processes } = this.#dependencies;
    const { generation, fencingToken, restartsAsked, spec } = this.#options;
    const outcome = await files.readOutcome(this.#options);
    if (outcome !== undefined) {
      this.#showOutcome(outcome);
      return true;
    }
    const record = await files.readRun();
    if (record === undefined) return false;
    const isOurs = record.generation === generation && record.fencingToken === fencingToken;
    const isOfThisBoot = record.bootId === (await processes.bootId());
    const isAlive = isOfThisBoot && (await processes.startTimeOf(record.pid)) === record.startTime;
    const hasExitStatus = hasFinalExits(spec) && (await files.readStatus()) !== undefined;
    const isReloadable =
      mayReload && record.fencingToken === fencingToken && hasKeyOf(record, spec);
    const isReloading = isAlive && isReloadable && (!isOurs || record.isReloading === true);
    // The agent's flags can give a worker another user, with its own release and socket. A job
    // still stays, because it must not run twice.
    const isOfUser = Boolean(record.isIsolated) === isAppUser(spec.user);
    const mayStay = spec.kind === "job" || (isOfUser && (record.user ?? spec.user) === spec.user);
    if (isReloading || (isOurs && ((isAlive && mayStay) || hasExitStatus))) {
      if (record.ports) await this.#dependencies.ports.reclaim(record.ports);
      this.#restartsAsked = record.restartsAsked;
      this.#exits.adopt(record.restarts);
      const renewed = isReloading && { restarts: 0, stop: spec.stop };
      const moved = isAlive && (await rejoin(this.#options, record, this.#dependencies));
      this.#begin({ ...record, ...moved, ...renewed, isReloading });
      if (restartsAsked > record.restartsAsked) this.restart(restartsAsked);
      return true;
    }
    const earlier = this.#createRun(record);
    earlier.stopWithin(spec.stop.timeoutMs);
    if (await earlier.ended) await files.removeRun();
    return false;
  }

  canReload(spec: WorkerSpec): boolean {
    return this.#facts.phase !== "stopping" && hasKeyOf(this.#current, spec);
  }

  restart(restartsAsked: number): void {
    this.#restartsAsked = Math.max(restartsAsked, this.#restartsAsked);
    if (this.#intent === "stop" || this.#host.detached.aborted) return;
    this.#exits.reset();
    if (this.#loop === undefined) return this.#begin(undefined);
    this.#intent = "restart";
    this.#requestStop(this.#options.spec.stop.timeoutMs, "is being restarted");
  }

  stop(graceMs = this.#options.spec.stop.timeoutMs): Promise<void> {
    if (this.#host.detached.aborted) return Promise.resolve();
    this.#intent = "stop";
    this.#graceMs = Math.min(graceMs, this.#graceMs);
    if (this.#loop === undefined) return Promise.resolve();
    this.#requestStop(graceMs, "");
    return this.#loop;
  }

  async signal(signal: NodeJS.Signals): Promise<number[]> {
    return this.#current?.run.signal(signal, this.#options.spec) ?? [];
  }

  readTail(): Promise<LogTail> {
    return this.#logs.readTail();
  }

  async sample(): Promise<void> {
    const current = this.#current;
    // Skip this sample if the process table cannot be read.
    const reading = await current?.monitor.measure().catch(() => undefined);
    if (reading === undefined || this.#current !== current) return;
    const { readySince = Number.POSITIVE_INFINITY, lastLines } = this.#facts;
    const isRecovered = this.#dependencies.clock.wallNow() - readySince > recoveredMs;
    this.#set({ ...reading, lastLines: isRecovered ? undefined : lastLines });
    if (await current?.run.hasLostChild())
      this.#host.warn("the kernel killed one of its processes for lack of memory", "killed");
  }

  configure(values: Readonly<Record<string, string>>): void {
    this.#configured = { ...this.#configured, ...values };
  }

  receive(message: WorkerMessage): void {
    const health = this.#current?.monitor.health;
    if (health === undefined) return;
    if (message.type === "ready") return health.noteReady();
    if (message.type === "heartbeat") return health.noteHeartbeat();
    if (message.type === "reload") return this.#current?.reload?.receive(message);
    const { value: progress = this.#facts.progress, text } = message;
    this.#set({ progress, message: text === undefined ? this.#facts.message : this.#quote(text) });
  }

  #begin(found: RunRecord | undefined): void {
    this.#logs.start();
    this.#loop = this.#supervise(found).then((outcome) => {
      this.#loop = undefined;
      this.#dependencies.ports.release();
      this.#logs.close(this.#host.detached.aborted);
      if (outcome !== undefined) this.#showOutcome(outcome);
    });
  }

  /**
   * The supervision loop. Returns the outcome if the restart policy forbids another run, and
   * undefined if the instance was stopped or detached.
   */
  async #supervise(found: RunRecord | undefined): Promise<InstanceOutcome | undefined> {
    const { files } = this.#dependencies;
    if (found === undefined) await ignoreFailure(files.removeOutcome());
    for (let record = found; ; record = undefined) {
      const end = await this.#runOnce(record);
      if (end === undefined || this.#host.detached.aborted) return undefined;
      const delayMs = this.#wants("run") ? this.#exits.delayAfter(end) : 0;
      if (delayMs === undefined) {
        const outcome = await this.#saveOutcome(end);
        if (!this.#wants("restart")) return outcome;
        await ignoreFailure(files.removeOutcome());
      }
      await ignoreFailure(files.removeRun());
      if (this.#wants("run")) await this.#backOff(end, delayMs ?? 0);
      if (this.#wants("stop") || this.#host.detached.aborted) return undefined;
      this.#intent = "run";
    }
  }

  async #backOff(end: RunResult, delayMs: number): Promise<void> {
    const message = `${end.message}; restarting in ${describeMs(delayMs)}`;
    const { clock } = this.#dependencies;
    this.#pause = new AutoResetEvent(clock, this.#host.detached);
    const restartAt = Math.round(clock.wallNow() + delayMs);
    this.#set({ phase: "backoff", message, backoffCause: end.message, restartAt });
    await this.#pause.wait(delayMs);
    if (this.#wants("run") && !end.lacksResources)
      this.#set({ restarts: this.#facts.restarts + 1 });
  }

  /**
   * Starts or adopts one run and waits for its end. Returns undefined if the agent has detached.
   */
  async #runOnce(found: RunRecord | undefined): Promise<RunResult | undefined> {
    if (found !== undefined) return this.#monitor(found);
    this.#set({
      phase: "starting",
      progress: undefined,
      startedAt: undefined,
      restartAt: undefined,
      backoffCause: undefined,
      isDone: undefined,
      lacksResources: undefined,
    });
    return this.#launch().then(
      (launched) => this.#monitor(launched.record, launched),
      (error) => {
        const { code, message } = toStartError(error);
        return {
          message: toMessage(message),
          lacksResources: code === Status.RESOURCE_EXHAUSTED,
          succeeded: false,
          ranMs: 0,
        };
      },
    );
  }

  async #launch(): Promise<Launched> {
    const [host, isWanted, report] = [this.#host, () => this.#wants("run"), this.#set.bind(this)];
    const interrupt = new AutoResetEvent(this.#dependencies.clock, host.detached);
    this.#pause = interrupt;
    await awaitPermission(this.#options.spec.kind, { host, interrupt, isWanted, report });
    const counted = { restarts: this.#facts.restarts, restartsAsked: this.#restartsAsked };
    const names = portNames(this.#options.spec);
    const assigned =
      names.length > 0 ? { ports: await this.#dependencies.ports.assign(names) } : {};
    const context = this.#contextWith(assigned.ports);
    const dependencies = { ...this.#dependencies, logs: this.#logs };
    return launch(this.#options, context, { ...counted, ...assigned }, dependencies);
  }

  #contextWith(ports: Ports = {}): CommandContext {
    const { environment, spec, folder } = this.#options;
    const endpoints = environment.PORTAL_AGENT && this.#dependencies.currentEndpoints?.();
    return {
      environment: {
        ...this.#dependencies.inherited,
        ...withAbsolutePath(environment, spec),
        ...(endpoints && { PORTAL_ENDPOINTS: endpoints }),
        ...this.#configured,
        ...portVariables(ports),
        [directoryVariable]: folder,
      },
      directory: spec.directory,
      user: spec.user,
    };
  }

  /**
   * Supervises one run until it exits. The second argument is present for a new run, whose process
   * is still held.
   */
  async #monitor(
    record: RunRecord,
    { held, warning }: Partial<Launched> = {},
  ): Promise<RunResult | undefined> {
    const { pid, startedAt, readySince, restarts } = record;
    const ready = readySince !== undefined;
    const isNew = held !== undefined;
    if (warning !== undefined) this.#host.warn(warning);
    this.#logs.noteRun(record, isNew);
    this.#set({
      phase: ready ? "running" : "starting",
      pid,
      ports: record.ports,
      startedAt,
      ready,
      readySince,
      restarts,
      message: record.isReloading ? "is replacing its processes one at a time" : "",
      generation: record.isReloading ? record.generation : undefined,
    });
    const run = this.#createRun(record, held);
    const monitor = this.#createMonitor(run, { record, isNew, warning });
    const current: CurrentRun = { run, monitor, reloadKey: record.reloadKey };
    this.#current = current;
    if (held && this.#wants("run") && this.#host.mayBegin()) held.release();
    else if (held) run.stopWithin(0);
    else if (!this.#wants("run")) this.#requestStop(this.#graceMs, "");
    else if (record.isReloading) void this.#reload(current, record);
    const timer = this.#exits.watch(record, (why) => {
      if (this.#current === current) current.monitor.fail(why);
    });
    const end = await run.ended;
    timer?.cancel();
    current.reload?.cancel();
    current.monitor.health.stop();
    this.#current = undefined;
    if (end === undefined) return undefined;
    if (end.killedAfterMs !== undefined) this.#host.warn(describeKill(end.killedAfterMs), "killed");
    const verdict = current.monitor.classifyExit(end);
    const isDone = verdict.succeeded && this.#options.spec.kind === "job";
    const lastLines = this.#wants("run") && !isDone ? await this.#logs.readLastLines() : undefined;
    // Do not notify the host yet. These changes are reported together with the next phase.
    this.#facts = {
      ...this.#facts,
      ...gone,
      exitCode: end.exitCode,
      signal: end.signal,
      lastLines,
    };
    return verdict;
  }

  #createRun(record: RunRecord, held?: HeldProcess): Run {
    const { folder, spec } = this.#options;
    const { detached: left } = this.#host;
    return new Run(
      { record, folder, stop: spec.stop, leaderExited: held?.ended, detached: left },
      this.#dependencies,
    );
  }

  #createMonitor(run: Run, options: Omit<RunMonitorOptions, "spec">, listener = this.#listener) {
    const redact = (text: string) => redactSecrets(text, this.#options);
    const { ports } = options.record;
    const probed = { ports, pids: () => run.pids(), redact };
    const probe = this.#dependencies.createProbes(this.#contextWith(ports), probed);
    const runProbe: RunProbe = async (...question) => {
      const wrong = await probe(...question);
      return wrong && this.#quote(wrong);
    };
    const isProven = () => this.#host.isProven?.() ?? false;
    const world = { ...this.#dependencies, run, runProbe, isProven };
    return new RunMonitor({ ...options, spec: this.#options.spec }, listener, world);
  }

  /**
   * Moves an adopted cluster to this generation. The instance reports its earlier generation until
   * the new processes have been checked, so that it stays ready and keeps its traffic.
   */
  async #reload(current: CurrentRun, record: RunRecord): Promise<void> {
    const { files, clock } = this.#dependencies;
    const program = programOf(this.#options, this.#contextWith(record.ports), record.ports);
    current.reload = new ClusterReload(program, this.#host, clock);
    await ignoreFailure(files.writeRun(record));
    const result = await current.reload.run();
    if (result.state === "cancelled") return;
    if (result.state === "unanswered") return this.restart(this.#restartsAsked);
    if (result.state === "failed") {
      const message = this.#quote(result.message);
      const refusal = { generation: program.generation, message };
      const lastLines = await this.#logs.readLastLines();
      if (this.#current === current) this.#set({ message, lastLines, refusal });
      return;
    }
    const reloaded = reloadedRecord(record, this.#options, this.#facts);
    const finish = () => this.#set({ generation: undefined, message: "" });
    const onReady: HealthListener["onReady"] = (...report) => {
      if (this.#facts.generation !== undefined) finish();
      this.#listener.onReady(...report);
    };
    const listener = { ...this.#listener, onReady };
    void ignoreFailure(files.writeRun(reloaded));
    current.monitor.health.stop();
    current.monitor = this.#createMonitor(
      current.run,
      { record: reloaded, isNew: false },
      listener,
    );
    if (reloaded.readySince !== undefined) finish();
  }

  readonly #listener: HealthListener = {
    onReady: (ready, message, needsMoreProbes) => {
      const isUnconfirmed = needsMoreProbes || undefined;
      if (!ready) return this.#set({ ...unready, message });
      if (isUnconfirmed !== this.#facts.isUnconfirmed) this.#set({ isUnconfirmed });
      if (this.#facts.ready) return;
      this.#set({
        phase: "running",
        ready,
        readySince: this.#dependencies.clock.wallNow(),
        message,
      });
    },
    onSuspicion: (suspicion) => this.#set({ suspicion }),
    onUnhealthy: (why) => this.#requestStop(this.#options.spec.stop.timeoutMs, why),
  };

  async #saveOutcome(end: RunResult): Promise<InstanceOutcome> {
    const { files } = this.#dependencies;
    const outcome = this.#exits.outcomeOf(end, this.#facts);
    const order = { ...this.#options, restartsAsked: this.#restartsAsked };
    // If the outcome cannot be written, run.json and the status file remain, and the next agent
    // derives it from them.
    await ignoreFailure(files.writeOutcome(order, outcome).then(() => files.removeRun()));
    return outcome;
  }

  #showOutcome(outcome: InstanceOutcome): void {
    const { succeeded, exitCode, signal, startedAt, message, lastLines } = outcome;
    const phase = succeeded ? "stopping" : "failed";
    this.#set({
      phase,
      exitCode,
      signal,
      startedAt,
      message,
      lastLines,
      isDone: succeeded || undefined,
      lacksResources: outcome.lacksResources,
    });
    this.#completion.resolve(outcome);
  }

  #requestStop(graceMs: number, message: string): void {
    this.#pause?.set();
    if (this.#current === undefined) return;
    this.#current.reload?.cancel();
    this.#current.monitor.health.stop();
    this.#set({ phase: "stopping", ...unready, message });
    this.#host.send({ type: "stopping", graceMs });
    this.#current.run.stopWithin(graceMs);
  }

  /**
   * A method instead of a comparison, so that TypeScript does not narrow `#intent` across an
   * `await`.
   */
  #wants(intent: Intent): boolean {
    return this.#intent === intent;
  }

  #quote(text: string): string {
    return toMessage(redactSecrets(text, this.#options));
  }

  #set(changes: Partial<InstanceFacts>): void {
    const entries = Object.entries(changes) as [keyof InstanceFacts, unknown][];
    if (entries.every(([name, value]) => this.#facts[name] === value)) return;
    this.#facts = { ...this.#facts, ...changes };
    this.#host.changed();
  }
}
