// Executes one order on this agent, from its arrival until its processes and keys are gone. The
// desired state can change at any time. A single loop (`#step`) converges on it, and never starts a
// process before the previous one has exited.

import { AutoResetEvent } from "../../base/async/auto-reset-event.ts";
import { errorText } from "../../base/error-text.ts";
import type { Logger } from "../../base/log/logger.ts";
import type { Clock } from "../../io/time/clock.ts";
import type { Releases } from "../artifacts/releases.ts";
import type {
  CreateInstance,
  Instance,
  InstanceFacts,
  InstanceOutcome,
} from "../instance/types.ts";
import { instanceId } from "../model/names.ts";
import type { OrderRecord, StateRecord } from "../model/records.ts";
import type { Store } from "../store/store.ts";
import type { InstanceTraffic } from "../traffic/instance-traffic.ts";
import type { Traffic } from "../traffic/traffic.ts";
import type { AgentDirectory } from "./agent-directory.ts";
import { EnvironmentError, resolveEnvironment } from "./environment.ts";
import { EnvironmentWait } from "./environment-wait.ts";
import { finishOrder } from "./finish-order.ts";
import { hasExitedBefore } from "./has-exited-before.ts";
import type { KeyWatches } from "./key-watches.ts";
import type { LogTails } from "./log-tails.ts";
import { SlotChannel } from "./slot-channel.ts";
import { type ReleaseStatus, SlotRelease } from "./slot-release.ts";
import type { OpenChannel } from "./worker-channel.ts";

export interface AssignmentOptions {
  readonly agent: string;
  /** Store endpoints for the worker's own client. */
  readonly endpoints: string;
  readonly order: OrderRecord;
  /** Create revision of the order and its claim. It serves as the fencing token. */
  readonly createRevision: number;
  /** Resolves when the previous assignment of this slot on this agent has finished. */
  readonly after: Promise<void> | undefined;
}

export interface AssignmentDependencies {
  readonly clock: Clock;
  readonly store: Store;
  readonly folder: AgentDirectory;
  readonly createInstance: CreateInstance;
  readonly openChannel: OpenChannel;
  readonly releases?: Pick<Releases, "open"> | undefined;
  readonly tails: LogTails;
  readonly keyWatches: KeyWatches;
  readonly traffic: Pick<Traffic, "track">;
  readonly log: Logger;
  /** Whether the lease is guaranteed to last long enough to start a process. */
  readonly isSafe: () => boolean;
  /** Called after the assignment's `state` has changed. */
  readonly onChange: (assignment: Assignment, before: InstanceFacts | undefined) => void;
  /** See `InstanceHost.warn`. */
  readonly onWarning: (assignment: Assignment, text: string, eventKind?: string) => void;
}

/**
 * The desired state of an assignment.
 *
 * - `run`: the instance should be running.
 * - `hold`: the order remains, but no process may run, because the agent has lost contact or is
 *   shutting down.
 * - `stop`: the planner has asked the instance to stop.
 * - `gone`: the order was deleted, so another agent may already own the slot.
 */
type DesiredState = "run" | "hold" | "stop" | "gone";

/**
 * Delay before a failed step is retried. A missing key may be written, or a full disk cleared, in
 * the meantime.
 */
const retryMs = 2_000;

export class Assignment {
  readonly id: string;
  readonly createRevision: number;
  /** Resolves when the assignment has finished, or when the agent has detached from it. */
  readonly finished: Promise<void>;
  readonly #options: AssignmentOptions;
  readonly #dependencies: AssignmentDependencies;
  readonly #wakeup: AutoResetEvent;
  readonly #release: SlotRelease;
  readonly #traffic: InstanceTraffic;
  readonly #channel: SlotChannel;
  readonly #wait = new EnvironmentWait();
  #order: OrderRecord;
  /** The order that `#instance` was created for. */
  #instanceOrder: OrderRecord;
  #desired: DesiredState = "run";
  #instance: Instance | undefined;
  #facts: InstanceFacts | undefined;
  #outcome: InstanceOutcome | undefined;
  /** False once it is certain that no process of this slot is alive on this machine. */
  #mayHaveProcesses = true;
  #isStopping = false;
  /** Deadline by which the processes of a held assignment must be dead. */
  #killAtMs = Number.POSITIVE_INFINITY;
  /** Explains why the instance has not been started. */
  #message = "";
  /** Reported until adoption, so that the planner does not replace a scheduled run that has begun. */
  #earlierStart: number | undefined;
  readonly #detached = new AbortController();
  /** Detaches the latest instance, when the agent detaches or the next instance is created. */
  #handedOver = new AbortController();
  #isFinished = false;
  /** True if the instance was adopted and that has not been logged yet. */
  #isAdoptionUnlogged = false;

  constructor(options: AssignmentOptions, dependencies: AssignmentDependencies) {
    this.#options = options;
    this.#dependencies = dependencies;
    this.#wakeup = new AutoResetEvent(dependencies.clock, this.#detached.signal);
    this.#order = options.order;
    this.#release = new SlotRelease(options.order, dependencies.releases, () => this.#wakeup.set());
    this.#instanceOrder = options.order;
    const onChange = () => this.#report();
    this.#traffic = dependencies.traffic.track(options.order, options.createRevision, onChange);
    this.createRevision = options.createRevision;
    this.id = instanceId(options.order.worker, options.order.slot);
    const name = `${this.id}/${this.createRevision}`;
    this.#channel = new SlotChannel(name, dependencies, (message) =>
      this.#instance?.receive(message),
    );
    if (options.order.stop) this.#desired = "stop";
    this.finished = this.#run();
  }

  get order(): OrderRecord {
    return this.#order;
  }

  /**
   * Whether this agent has deleted the order but has not yet seen the deletion. Any copy of the
   * order is then stale.
   */
  get isFinished(): boolean {
    return this.#isFinished && this.#desired !== "gone";
  }

  /** Whether no process of this assignment is alive. */
  get isStopped(): boolean {
    return !this.#mayHaveProcesses || this.#outcome !== undefined;
  }

  /** Whether the instance must be dead before another agent can take over its slot. */
  get stopsWhenCutOff(): boolean {
    return this.#order.spec.whenCutOff === "stop";
  }

  get state(): StateRecord {
    const { worker, slot, generation } = this.#order;
    const none = {
      phase: this.#desired === "run" ? ("starting" as const) : ("stopping" as const),
      ready: false,
      restarts: 0,
      message: this.#message,
      ...(this.#message !== "" && { isBlocked: true }),
      ...(this.#earlierStart !== undefined && { startedAt: Math.round(this.#earlierStart) }),
      cpuUsed: 0,
      memoryBytes: 0,
    };
    const release = this.#release.report(this.#order, this.#instance, this.#desired === "run");
    if (this.#instance === undefined) return { worker, slot, generation, ...none, ...release };
    // An instance that is being replaced reports its own generation, so that its restarts do not
    // count against its successor.
    const own = this.#traffic.describe(this.#instance.facts);
    const { generation: running = this.#instanceOrder.generation, ...facts } = own;
    const message = this.#message || facts.message;
    return { worker, slot, generation: running, ...facts, message, ...release };
  }

  /** Applies a new version of the order, or resumes the order after a hold. */
  follow(order: OrderRecord): void {
    const { restarts } = this.#order;
    this.#order = order;
    if (this.#desired === "gone" || this.#desired === "stop") return;
    this.#desired = order.stop ? "stop" : "run";
    this.#killAtMs = Number.POSITIVE_INFINITY;
    if (!order.stop && order.restarts > restarts) this.#restart(order.restarts);
    this.#wakeup.set();
  }

  /**
   * Stops the instance, killing it at `killAtMs` if necessary. It stays down until `follow` is
   * called.
   */
  hold(killAtMs: number): void {
    if (this.#desired === "run") this.#desired = "hold";
    this.#killAtMs = killAtMs;
    // Without a deadline, a stop that is already in progress continues as it is.
    if (killAtMs === Number.POSITIVE_INFINITY) return this.#wakeup.set();
    this.#traffic.hurry();
    if (this.#isStopping) void this.#instance?.stop(this.#graceMs());
    this.#wakeup.set();
  }

  /** Kills the instance immediately, because its order was deleted. */
  drop(): void {
    this.#desired = "gone";
    this.hold(this.#dependencies.clock.now());
  }

  /** Detaches from the processes and leaves them running. */
  detach(): void {
    this.#detached.abort();
    this.#handedOver.abort();
    this.#traffic.hurry();
  }

  get #isDetached(): boolean {
    return this.#detached.signal.aborted;
  }

  /** See `Instance.signal`. */
  async signal(signal: NodeJS.Signals): Promise<number[]> {
    return this.#instance?.signal(signal) ?? [];
  }

  async sample(): Promise<void> {
    await this.#instance?.sample();
  }

  async #run(): Promise<void> {
    const { folder, tails } = this.#dependencies;
    await this.#options.after;
    if (this.#order.spec.schedule) {
      this.#earlierStart = await folder.findStart(this.#order, this.createRevision);
    }
    while (!this.#isDetached) {
      try {
        if (await this.#step()) break;
      } catch (error) {
        this.#setMessage(`Retrying after an error: ${errorText(error)}`);
        await this.#wakeup.wait(retryMs);
      }
    }
    await this.#channel.close();
    const { worker, slot } = this.#order;
    if (this.#isDetached) return;
    this.#release.close();
    this.#traffic.close();
    for (const removed of await folder.retire(worker, slot).catch(() => [])) tails.forget(removed);
  }

  /** Takes one step towards the desired state. Returns true when the assignment has finished. */
  async #step(): Promise<boolean> {
    const isDone = this.#outcome !== undefined && this.#order.spec.kind === "job";
    // The outcome of an earlier generation does not count for the current one.
    const isCurrent = this.#instanceOrder.generation === this.#order.generation;
    if (isDone && isCurrent && this.#desired !== "gone") return this.#finish();
    if (this.#desired === "run") {
      const release = this.#release.require(this.#order);
      if (release.state !== "ready") return this.#stepWithoutRelease(release);
      if (this.#instance === undefined) return this.#start();
      if (isCurrent) await this.#wakeup.wait();
      else if (this.#instance.canReload(this.#order.spec)) return this.#start();
      else await this.#stop();
      return false;
    }
    if (this.#mayHaveProcesses) {
      await this.#stop();
      return false;
    }
    if (this.#desired === "stop") return this.#finish();
    if (this.#desired === "hold") await this.#wakeup.wait();
    return this.#desired === "gone";
  }

  /** A service keeps its earlier generation running until the new release is installed. */
  async #stepWithoutRelease({ state, message }: ReleaseStatus): Promise<boolean> {
    const isJob = this.#order.spec.kind === "job";
    if (this.#outcome !== undefined || (isJob && state === "failed" && this.#mayHaveProcesses)) {
      await this.#stop();
    } else if (isJob && state === "failed") {
      return this.#failUnstarted(message);
    } else {
      this.#changed();
      await this.#wakeup.wait();
    }
    return false;
  }

  /**
   * Adopts the process that an earlier agent left running, or starts a new one. If there is an
   * instance, the new one takes over its cluster and reloads it. Returns true if the job has
   * failed instead, because its environment was unavailable for its whole time limit.
   */
  async #start(): Promise<boolean> {
    const order = this.#order;
    let environment: Record<string, string> = {};
    let failure: string | undefined;
    try {
      environment = await this.#environment(order);
      this.#wait.end();
    } catch (error) {
      failure = this.#wait.noteFailure(order, error, this.#dependencies.clock.now());
      if (failure === undefined) {
        if (!(error instanceof EnvironmentError)) throw error;
        this.#setMessage(error.message);
        await this.#wakeup.wait(retryMs);
        return false;
      }
    }
    if (this.#desired !== "run" || this.#isDetached) return false;
    // Even an overdue job adopts first, because an earlier agent may have started it.
    const instance = await this.#create(order, environment, failure === undefined);
    this.#mayHaveProcesses = true;
    const { store } = this.#dependencies;
    const isAdopted = await instance.adopt(true).catch((error) => {
      this.#instance = undefined; // It has been detached.
      throw error;
    });
    if (!isAdopted && (await hasExitedBefore(order, this.createRevision, store))) {
      // Release the order. The planner's record of the exit keeps the slot empty.
      this.follow({ ...this.#order, stop: true });
      return false;
    }
    if (this.#isDetached) return false;
    if (failure !== undefined && !isAdopted) {
      this.#mayHaveProcesses = false;
      return this.#order === order && this.#desired === "run" && this.#failUnstarted(failure);
    }
    this.#instance = instance;
    this.#instanceOrder = order;
    this.#message = "";
    if (failure === undefined) this.#channel.followConfiguration(instance, order, environment);
    this.#dependencies.tails.follow(order, instance);
    this.#isAdoptionUnlogged = isAdopted;
    if (this.#desired === "run") {
      if (!isAdopted) instance.start();
      else if (this.#order.restarts > order.restarts) instance.restart(this.#order.restarts);
    }
    void instance.ended.then((outcome) => {
      if (this.#instance !== instance) return;
      this.#outcome = outcome;
      const { succeeded, message } = outcome;
      // A failure is logged separately, as a change of phase.
      if (succeeded) this.#dependencies.log.info(`${this.id} is done`, { message });
      this.#wakeup.set();
    });
    this.#changed();
    return false;
  }

  #failUnstarted(message: string): Promise<true> {
    const endedAt = Math.round(this.#dependencies.clock.wallNow());
    return this.#finish({ succeeded: false, message, endedAt });
  }

  async #environment(order: OrderRecord): Promise<Record<string, string>> {
    const { agent, endpoints } = this.#options;
    const channel = await this.#channel.open(order.spec.user !== undefined);
    return resolveEnvironment(
      { order, fencingToken: this.createRevision, agent, endpoints, channel },
      this.#dependencies.store,
    );
  }

  async #create(
    order: OrderRecord,
    environment: Record<string, string>,
    mayStart = true,
  ): Promise<Instance> {
    const { worker, slot, generation, restarts: restartsAsked } = order;
    const spec = this.#release.use(order);
    const { folder, createInstance } = this.#dependencies;
    const place = { folder: await folder.acquire(worker, slot), fencingToken: this.createRevision };
    this.#handedOver.abort();
    if (!this.#isDetached) this.#handedOver = new AbortController();
    const instance = createInstance(
      { worker, slot, generation, spec, environment, restartsAsked, ...place },
      {
        detached: this.#handedOver.signal,
        changed: () => {
          if (this.#instance === instance) this.#changed();
        },
        warn: (message, eventKind) => this.#dependencies.onWarning(this, message, eventKind),
        mayBegin: () => mayStart && (!this.stopsWhenCutOff || this.#dependencies.isSafe()),
        send: (message) => this.#channel.send(message),
      },
    );
    return instance;
  }

  #restart(restartsAsked: number): void {
    if (this.#isStopping) return;
    const instance = this.#instance;
    void this.#traffic.drainThen(() => {
      if (this.#isStopping || this.#instance !== instance) return;
      if (this.#outcome === undefined) return instance?.restart(restartsAsked);
      // The instance had stopped permanently. Create a new one, with a fresh restart budget.
      this.#outcome = undefined;
      this.#instance = undefined;
      this.#wakeup.set();
    });
  }

  /** Stops the instance, and resolves when no process of this slot is left on this machine. */
  async #stop(): Promise<void> {
    let instance = this.#instance;
    if (instance === undefined) {
      // An earlier agent may have left a process that has not been adopted yet.
      instance = await this.#create(this.#order, {});
      this.#instanceOrder = this.#order;
      if (await instance.adopt()) this.#instance = instance;
    }
    if (this.#isDetached) return;
    if (this.#instance !== undefined) {
      this.#isStopping = true;
      const { ready, lastLines } = instance.facts;
      const stop = () => instance.stop(this.#graceMs());
      this.#traffic.update(this.#instanceOrder, instance.facts);
      // A deadline means that the store is unreachable or the slot is lost, so no drain can work.
      await (this.#killAtMs === Number.POSITIVE_INFINITY ? this.#traffic.drainThen(stop) : stop());
      await this.#dependencies.tails.finish(
        this.#order,
        instance,
        ready && !lastLines ? "well" : "unwell",
      );
      this.#isStopping = false;
      if (this.#isDetached) return;
    }
    this.#instance = undefined;
    this.#outcome = undefined;
    this.#mayHaveProcesses = false;
    this.#changed();
  }

  #graceMs(): number {
    if (this.#desired === "gone") return 0;
    const leftMs = Math.max(0, this.#killAtMs - this.#dependencies.clock.now());
    return Math.min(this.#order.spec.stop.timeoutMs, leftMs);
  }

  async #finish(outcome = this.#outcome): Promise<true> {
    const { store, clock, log, tails } = this.#dependencies;
    const { createRevision } = this;
    // Capture the order before awaiting anything, because a later version of it does not belong to
    // this outcome.
    const finished = {
      agent: this.#options.agent,
      order: this.#order,
      createRevision,
      outcome,
    };
    if (this.#instance)
      await tails.finish(
        this.#order,
        this.#instance,
        finished.outcome?.succeeded ? "well" : "unwell",
      );
    // Once the claim is deleted, only the tail record shows which agent has a service's log.
    await tails.flush();
    await finishOrder(finished, {
      store,
      clock,
      log,
      isNeeded: () => !this.#isDetached && this.#desired !== "gone",
    });
    this.#isFinished = !this.#isDetached && this.#desired !== "gone";
    return true;
  }

  #changed(): void {
    const facts = this.#instance?.facts;
    if (this.#isAdoptionUnlogged && facts?.pid !== undefined) {
      this.#isAdoptionUnlogged = false;
      // Prevents the adopted process from being reported as newly started.
      this.#facts = facts;
      this.#dependencies.log.info(`found ${this.id} running (pid ${facts.pid})`);
    }
    if (facts) this.#traffic.update(this.#instanceOrder, facts);
    else if (!this.#mayHaveProcesses) this.#traffic.update(this.#order, undefined);
    this.#report();
  }

  #report(): void {
    const before = this.#facts;
    this.#facts = this.#instance && this.#traffic.describe(this.#instance.facts);
    this.#dependencies.onChange(this, before);
  }

  #setMessage(message: string): void {
    if (this.#message === message) return;
    this.#message = message;
    this.#dependencies.log.warn(`${this.id}: ${message}`);
    this.#changed();
  }
}
