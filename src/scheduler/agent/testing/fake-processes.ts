// A fake process table for one machine. The processes outlive their agent, and the next agent
// adopts them.

import { AutoResetEvent } from "../../../base/async/wakeup.ts";
import type { Clock, Timer } from "../../../io/time/clock.ts";
import { cutOffPolicy } from "../../shared/model/cut-off-policy.ts";
import { portNames } from "../../shared/model/ports.ts";
import type { WorkerMessage } from "../../shared/protocols/worker-messages.ts";
import { awaitPermission } from "../instance/await-permission.ts";
import type { RunRecord } from "../instance/run-record.ts";
import type {
  CreateInstance,
  Instance,
  InstanceFacts,
  InstanceHost,
  InstanceOptions,
  InstanceOutcome,
} from "../instance/types.ts";

export interface FakeProcess extends RunRecord {
  readonly environment: Readonly<Record<string, string>>;
  /**
   * Time from the stop signal to the exit. The process is killed if its grace period is shorter.
   */
  stopTakesMs: number;
  isReady: boolean;
}

const restartMs = 500;

export class FakeProcesses {
  readonly #clock: Clock;
  readonly #byFolder = new Map<string, FakeProcess>();
  readonly #instances = new Map<string, FakeInstance>();
  #nextPid = 100;
  #nextPort = 14_000;
  /** The `stopTakesMs` of processes that are started from now on. */
  stopTakesMs = 10;
  /** The time until a process is ready, by worker. The default is 0. */
  readonly startTakesMs = new Map<string, number>();
  started = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  get living(): FakeProcess[] {
    return [...this.#byFolder.values()];
  }

  find(worker: string, slot: string): FakeProcess | undefined {
    return this.living.find((run) => run.worker === worker && run.slot === slot);
  }

  readonly createInstance: CreateInstance = (options, host) =>
    this.creatorBy(this.#clock)(options, host);

  /**
   * Returns an instance factory that uses the agent's clock, which can be paused while the workers
   * keep running.
   */
  creatorBy(clock: Clock): CreateInstance {
    return (options, host) => {
      const instance = new FakeInstance(options, host, { processes: this, clock });
      this.#instances.set(options.folder, instance);
      return instance;
    };
  }

  readonly orphans = {
    killLeaseBound: async () => this.endWhere((run) => run.whenCutOff === "stop"),
    killAllExcept: async (isWanted: (run: RunRecord) => boolean) =>
      this.endWhere((run) => !isWanted(run)),
  };

  endWhere(isOver: (run: RunRecord) => boolean): void {
    for (const [folder, run] of this.#byFolder) if (isOver(run)) this.end(folder);
  }

  /** Kills processes as the guard does. A live agent notices and restarts them. */
  killWhere(isOver: (run: RunRecord) => boolean): void {
    for (const [folder, run] of this.#byFolder) {
      if (!isOver(run)) continue;
      this.#byFolder.delete(folder);
      const instance = this.#instances.get(folder);
      // A paused agent notices only when it resumes.
      instance?.defer(() => instance.noteKilled());
    }
  }

  /** Makes a process exit, and notifies its agent if it has one. */
  exit(worker: string, slot: string, exitCode: number): void {
    for (const [folder, run] of this.#byFolder) {
      if (run.worker !== worker || run.slot !== slot) continue;
      this.#byFolder.delete(folder);
      this.#instances.get(folder)?.noteExit(exitCode);
    }
  }

  /** Detaches all processes from their killed agent. They keep running. */
  forgetAgent(): void {
    for (const instance of this.#instances.values()) instance.leave();
    this.#instances.clear();
  }

  at(folder: string): FakeProcess | undefined {
    return this.#byFolder.get(folder);
  }

  begin(options: InstanceOptions): FakeProcess {
    if (this.#byFolder.has(options.folder)) throw new Error(`two processes in ${options.folder}`);
    this.started++;
    const { worker, slot, generation, fencingToken, restartsAsked, environment } = options;
    const ports = portNames(options.spec).map((name) => [name, this.#nextPort++]);
    const process: FakeProcess = {
      ...(ports.length > 0 && { ports: Object.fromEntries(ports) }),
      worker,
      slot,
      generation,
      fencingToken,
      restartsAsked,
      environment,
      whenCutOff: cutOffPolicy(options.spec),
      pid: this.#nextPid++,
      startTime: String(this.#clock.now()),
      bootId: "boot",
      startedAt: this.#clock.wallNow(),
      restarts: 0,
      stopTakesMs: this.stopTakesMs,
      isReady: !this.startTakesMs.has(worker),
    };
    if (!process.isReady) {
      this.#clock.setTimer(this.startTakesMs.get(worker) ?? 0, () => {
        process.isReady = true;
        this.#instances.get(options.folder)?.noteReady(process.pid);
      });
    }
    this.#byFolder.set(options.folder, process);
    return process;
  }

  end(folder: string): void {
    this.#byFolder.delete(folder);
    this.#instances.get(folder)?.noteGone();
  }
}

class FakeInstance implements Instance {
  facts: InstanceFacts = {
    phase: "starting",
    ready: false,
    restarts: 0,
    message: "",
    cpuUsed: 0,
    memoryBytes: 0,
  };
  readonly ended: Promise<InstanceOutcome>;
  readonly #options: InstanceOptions;
  readonly #host: InstanceHost;
  readonly #world: { readonly processes: FakeProcesses; readonly clock: Clock };
  readonly #whenGone: (() => void)[] = [];
  #settleEnded!: (outcome: InstanceOutcome) => void;
  #killTimer: Timer | undefined;
  /** Exists while the instance waits for the permission to start. */
  #interrupt: AutoResetEvent | undefined;
  #isLeft = false;
  #isStopped = false;
  readonly #onLeft = () => this.leave();

  constructor(
    options: InstanceOptions,
    host: InstanceHost,
    world: { readonly processes: FakeProcesses; readonly clock: Clock },
  ) {
    this.#options = options;
    this.#host = host;
    this.#world = world;
    host.detached.addEventListener("abort", this.#onLeft);
    this.ended = new Promise((resolve) => {
      this.#settleEnded = resolve;
    });
  }

  /** Only a process with a release has data to wait for. Any other starts in the same turn. */
  start(): void {
    if (!this.#options.spec.artifact) return this.#begin();
    if (this.#interrupt) return;
    const interrupt = new AutoResetEvent(this.#world.clock, this.#host.detached);
    this.#interrupt = interrupt;
    const isWanted = () => !this.#isLeft && !this.#isStopped;
    const report = (facts: Partial<InstanceFacts>) => this.#set({ phase: "starting", ...facts });
    awaitPermission(this.#options.spec.kind, { host: this.#host, interrupt, isWanted, report })
      .finally(() => (this.#interrupt = undefined))
      .then(
        () => isWanted() && this.#begin(),
        () => isWanted() && this.noteExit(1),
      );
  }

  #begin(): void {
    if (!this.#host.mayBegin()) return this.noteKilled();
    const { pid, ports, isReady } = this.#world.processes.begin(this.#options);
    this.#set({ phase: "running", ready: isReady, pid, ...(ports && { ports }) });
  }

  async adopt(): Promise<boolean> {
    const { processes } = this.#world;
    const { folder, fencingToken, generation } = this.#options;
    const found = processes.at(folder);
    if (found?.fencingToken !== fencingToken || found.generation !== generation) {
      processes.end(folder);
      return false;
    }
    const { pid, ports, isReady } = found;
    this.#set({ phase: "running", ready: isReady, pid, ...(ports && { ports }) });
    return true;
  }

  async signal(): Promise<number[]> {
    return this.facts.pid === undefined ? [] : [this.facts.pid];
  }

  canReload(): boolean {
    return false;
  }

  restart(): void {
    this.#world.processes.end(this.#options.folder);
    this.start();
  }

  async stop(graceMs = this.#options.spec.stop.timeoutMs): Promise<void> {
    this.#isStopped = true;
    this.#interrupt?.set();
    const process = this.#world.processes.at(this.#options.folder);
    if (process === undefined) return this.noteGone();
    this.#set({ ...this.facts, phase: "stopping", ready: false });
    const delayMs = Math.min(graceMs, process.stopTakesMs);
    this.#killTimer?.cancel();
    if (delayMs === 0) return this.kill();
    this.#killTimer = this.#world.clock.setTimer(delayMs, () => this.kill());
    await new Promise<void>((resolve) => this.#whenGone.push(resolve));
  }

  kill(): void {
    if (!this.#isLeft) this.#world.processes.end(this.#options.folder);
  }

  leave(): void {
    this.#isLeft = true;
    this.#killTimer?.cancel();
  }

  async sample(): Promise<void> {}

  async readTail() {
    return { lines: [`generation ${this.#options.generation}`] };
  }

  configure(): void {}

  receive(message: WorkerMessage): void {
    if (message.type === "progress") this.#set({ ...this.facts, progress: message.value ?? 0 });
  }

  noteReady(pid: number): void {
    if (this.facts.pid === pid && !this.#isStopped) this.#set({ ...this.facts, ready: true });
  }

  noteExit(exitCode: number): void {
    if (this.#isLeft) return;
    const succeeded = exitCode === 0;
    const message = `exited with code ${exitCode}`;
    this.#set({ phase: "failed", ready: false, exitCode, message });
    this.#settleEnded({ succeeded, exitCode, message, endedAt: this.#world.clock.wallNow() });
  }

  defer(callback: () => void): void {
    this.#world.clock.setTimer(0, callback);
  }

  noteKilled(): void {
    if (this.#whenGone.length > 0) return this.noteGone(); // The instance was already stopping.
    this.#set({ phase: "backoff" });
    this.#world.clock.setTimer(restartMs, () => {
      const isOver = this.#isLeft || this.#isStopped;
      if (!isOver && !this.#world.processes.at(this.#options.folder)) this.start();
    });
  }

  noteGone(): void {
    if (this.#isStopped) this.#host.detached.removeEventListener("abort", this.#onLeft);
    for (const resolve of this.#whenGone.splice(0)) resolve();
  }

  #set(facts: Partial<InstanceFacts>): void {
    const none = { restarts: 0, message: "", cpuUsed: 0, memoryBytes: 0 };
    this.facts = { ...none, phase: "running", ready: false, ...facts };
    this.#host.changed();
  }
}
