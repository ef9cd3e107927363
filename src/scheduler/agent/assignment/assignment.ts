// Executes one order on this agent, from its arrival until its processes and keys are gone. A single
// loop (`#step`) converges on the goal, and never starts a process before the previous one has
// exited. assignment-state.ts describes the states and their invariants.

import { AutoResetEvent } from "../../../base/async/wakeup.ts";
import { errorText } from "../../../base/error-text.ts";
import { cutOffPolicy, servesUntilReplaced } from "../../shared/model/cut-off-policy.ts";
import { instanceId } from "../../shared/model/names.ts";
import type { OrderRecord, StateRecord } from "../../shared/model/records.ts";
import type { StoreDependencies } from "../../shared/store/store.ts";
import type { AgentDirectory } from "../directory/agent-directory.ts";
import type {
  CreateInstance,
  Instance,
  InstanceFacts,
  InstanceOutcome,
} from "../instance/types.ts";
import type { Releases } from "../releases/releases.ts";
import type { InstanceTraffic } from "../traffic/instance-traffic.ts";
import type { Traffic } from "../traffic/traffic.ts";
import {
  type AssignmentEvent,
  type AssignmentState,
  initialState,
  isOver,
  killTimeMs,
  mayRunAgain,
  type Occupant,
  transition,
} from "./assignment-state.ts";
import { type BuildDependencies, buildRelease } from "./build-release.ts";
import { findPreviousOrder, hasExitedBefore } from "./earlier-runs.ts";
import { EnvironmentError, EnvironmentWait, resolveEnvironment } from "./environment.ts";
import { finishOrder } from "./finish-order.ts";
import { FirstStart } from "./first-start.ts";
import type { KeyWatches } from "./key-watches.ts";
import type { LogTails } from "./log-tails.ts";
import { IsolationError } from "./require-isolation.ts";
import { SlotChannel } from "./slot-channel.ts";
import { type ReleaseStatus, SlotRelease } from "./slot-release.ts";
import type { OpenChannel } from "./worker-channel.ts";

export interface AssignmentOptions {
  readonly agent: string;
  /** Store endpoints for the worker's own client. */
  readonly endpoints: string;
  readonly order: OrderRecord;
  /** Applies the agent's choice of user to an earlier version of the order. */
  readonly withUser: (order: OrderRecord) => OrderRecord;
  /** Create revision of the order and its claim. It serves as the fencing token. */
  readonly createRevision: number;
  /** Resolves when the previous assignment of this slot on this agent has finished. */
  readonly after: Promise<void> | undefined;
}

export interface AssignmentDependencies extends StoreDependencies {
  readonly folder: AgentDirectory;
  readonly createInstance: CreateInstance;
  readonly openChannel: OpenChannel;
  readonly checkRuntimes?: BuildDependencies["checkRuntimes"];
  readonly appUsers?: { prepare(user: string): Promise<void> } | undefined;
  readonly releases?: Pick<Releases, "open"> | undefined;
  readonly tails: LogTails;
  readonly keyWatches: KeyWatches;
  readonly traffic: Pick<Traffic, "track">;
  /** Whether the lease is guaranteed to last long enough to start a process. */
  readonly isSafe: () => boolean;
  /** Called after the assignment's `state` has changed. */
  readonly onChange: (assignment: Assignment, before: InstanceFacts | undefined) => void;
  /** See `InstanceHost.warn`. */
  readonly onWarning: (assignment: Assignment, text: string, eventKind?: string) => void;
}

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
  readonly #firstStart = new FirstStart();
  readonly #detached = new AbortController();
  /** Detaches the latest instance, when the agent detaches or the next instance is created. */
  #handedOver = new AbortController();
  /** Only `#apply` replaces it. */
  #state: AssignmentState;

  // The remaining fields affect only what is reported.
  #facts: InstanceFacts | undefined;
  /** Explains why the instance has not been started. */
  #message = "";
  /** Reported until adoption, so that the planner does not replace a scheduled run that has begun. */
  #earlierStart: number | undefined;
  /** True if the instance was adopted and that has not been logged yet. */
  #isAdoptionUnlogged = false;

  constructor(options: AssignmentOptions, dependencies: AssignmentDependencies) {
    this.#options = options;
    this.#dependencies = dependencies;
    this.#wakeup = new AutoResetEvent(dependencies.clock, this.#detached.signal);
    this.#state = initialState(options.order);
    this.#release = new SlotRelease(options.order, dependencies.releases, () => this.#wakeup.set());
    const onChange = () => this.#report();
    this.#traffic = dependencies.traffic.track(options.order, options.createRevision, onChange);
    this.createRevision = options.createRevision;
    this.id = instanceId(options.order.worker, options.order.slot);
    const name = `${this.id}/${this.createRevision}`;
    this.#channel = new SlotChannel(name, dependencies, (message) =>
      this.#occupant?.instance?.receive(message),
    );
    this.finished = this.#run();
  }

  get order(): OrderRecord {
    return this.#state.order;
  }

  /**
   * Whether this agent has deleted the order but has not yet seen the deletion. Any copy of the
   * order is then stale.
   */
  get isFinished(): boolean {
    return this.#state.goal.kind === "released";
  }

  /** Whether no process of this assignment is alive. */
  get isStopped(): boolean {
    return this.#state.slot.kind === "empty" || "outcome" in this.#state.slot;
  }

  /** Whether the instance must be dead before another agent can take over its slot. */
  get stopsWhenCutOff(): boolean {
    return cutOffPolicy(this.order.spec) === "stop";
  }

  get state(): StateRecord {
    const { worker, slot, generation } = this.order;
    const occupant = this.#occupant;
    const none = {
      phase: this.#shouldRun ? ("starting" as const) : ("stopping" as const),
      ready: false,
      restarts: 0,
      message: this.#message,
      ...(this.#message !== "" && { isBlocked: true }),
      ...(this.#earlierStart !== undefined && { startedAt: Math.round(this.#earlierStart) }),
      cpuUsed: 0,
      memoryBytes: 0,
    };
    const release = this.#release.report(this.order, occupant?.instance, this.#shouldRun);
    if (!occupant) return { worker, slot, generation, ...none, ...release };
    // An instance that is being replaced reports its own generation, so that its restarts do not
    // count against its successor.
    const own = this.#traffic.describe(occupant.instance.facts);
    const { generation: running = occupant.order.generation, ...facts } = own;
    const message = this.#message || facts.message;
    return { worker, slot, generation: running, ...facts, message, ...release };
  }

  /** Applies a new version of the order, or resumes the order after a hold. */
  follow(order: OrderRecord): void {
    const before = this.#state;
    this.#apply({ type: "ordered", order });
    if (!mayRunAgain(before)) return;
    if (!order.stop && order.restarts > before.order.restarts) this.#restart(order.restarts);
    this.#wakeup.set();
  }

  /**
   * Stops the instance, killing it at `killAtMs` if necessary. It stays down until `follow` is
   * called.
   */
  hold(killAtMs: number): void {
    const { slot } = this.#apply({ type: "held", killAtMs });
    // Without a deadline, a stop that is already in progress continues as it is.
    if (killAtMs === Number.POSITIVE_INFINITY) return this.#wakeup.set();
    this.#traffic.hurry();
    if (slot.kind === "stopping") void slot.instance.stop(this.#graceMs());
    this.#wakeup.set();
  }

  /** Ends the instance, because its order was deleted. Only one that may overlap is drained first. */
  drop(): void {
    if (servesUntilReplaced(this.order.spec)) return this.follow({ ...this.order, stop: true });
    this.#apply({ type: "dropped" });
    this.hold(this.#dependencies.clock.now());
  }

  /** Detaches from the processes and leaves them running. */
  detach(): void {
    this.#detached.abort();
    this.#handedOver.abort();
    this.#traffic.hurry();
  }

  /** See `Instance.signal`. */
  async signal(signal: NodeJS.Signals): Promise<number[]> {
    return this.#occupant?.instance?.signal(signal) ?? [];
  }

  async sample(): Promise<void> {
    await this.#occupant?.instance?.sample();
  }

  #apply(event: AssignmentEvent): AssignmentState {
    this.#state = transition(this.#state, event);
    return this.#state;
  }

  get #occupant(): Occupant | undefined {
    return "instance" in this.#state.slot ? this.#state.slot : undefined;
  }

  get #shouldRun(): boolean {
    return this.#state.goal.kind === "run";
  }

  get #isDetached(): boolean {
    return this.#detached.signal.aborted;
  }

  async #run(): Promise<void> {
    const { folder, tails, appUsers } = this.#dependencies;
    await this.#options.after;
    if (this.order.spec.schedule) {
      this.#earlierStart = await folder.findStart(this.order, this.createRevision);
    }
    while (!this.#isDetached && !isOver(this.#state)) {
      try {
        if (appUsers && this.#shouldRun) await appUsers.prepare(this.order.spec.user as string);
        if (!this.#isDetached) await this.#step();
      } catch (error) {
        this.#setMessage(`Retrying after an error: ${errorText(error)}`);
        await this.#wakeup.wait(retryMs);
      }
    }
    await this.#channel.close();
    const { worker, slot } = this.order;
    if (this.#isDetached) return;
    this.#release.close();
    this.#traffic.close();
    for (const removed of await folder.retire(worker, slot).catch(() => [])) tails.forget(removed);
  }

  /** Takes one step towards the goal. */
  async #step(): Promise<void> {
    const { order, goal, slot } = this.#state;
    const isCurrent = this.#occupant?.order.generation === order.generation;
    if (slot.kind === "ended" && isCurrent && order.spec.kind === "job" && goal.kind !== "gone") {
      return this.#finish(slot.outcome);
    }
    if (goal.kind !== "run" || this.#release.isPaused) {
      if (slot.kind !== "empty") return this.#stop();
      this.#release.noteStopped();
      return goal.kind === "stop" ? this.#finish(undefined) : this.#wakeup.wait();
    }
    const release = this.#release.require(order, buildRelease(order, this.#dependencies));
    if (release.state !== "ready") return this.#stepWithoutRelease(release);
    if (isCurrent) return this.#wakeup.wait();
    const mustStop = "instance" in slot && !slot.instance.canReload(order.spec);
    return mustStop ? this.#stop() : this.#start();
  }

  /** A service keeps its earlier generation running until the new release is installed. */
  async #stepWithoutRelease({ state, message, lastLines }: ReleaseStatus): Promise<void> {
    const { order, slot } = this.#state;
    if (slot.kind === "ended") return this.#stop();
    if (order.spec.kind === "job" && state === "failed") {
      return slot.kind === "empty" ? this.#failUnstarted(message, lastLines) : this.#stop();
    }
    this.#changed();
    if (slot.kind === "unknown") await this.#adoptPrevious();
    return this.#wakeup.wait();
  }

  /** Adopts the previous generation's process, if the agent was restarted during an installation. */
  async #adoptPrevious(): Promise<void> {
    const previous = await findPreviousOrder(this.order, this.createRevision, this.#dependencies);
    if (!previous) return;
    const order = this.#options.withUser(previous);
    const environment = await this.#environment(order);
    if (this.#isDetached) return;
    const instance = await this.#create(order, environment);
    if (!(await instance.adopt()) || this.#isDetached) return;
    this.#channel.followConfiguration(instance, order, environment);
    this.#occupy({ instance, order }, true);
  }

  /**
   * Adopts the process that an earlier agent left running, or starts a new one. If there is an
   * instance, the new one takes over its cluster and reloads it. A job fails instead if
   * its environment was unavailable for its whole time limit.
   */
  async #start(): Promise<void> {
    const order = this.order;
    let environment: Record<string, string> = {};
    let failure: string | undefined;
    try {
      environment = await this.#environment(order);
      this.#wait.end();
    } catch (error) {
      if (error instanceof IsolationError) return this.#release.refuse(order, error.message);
      failure = this.#wait.noteFailure(order, error, this.#dependencies.clock.now());
      if (failure === undefined) {
        if (!(error instanceof EnvironmentError)) throw error;
        this.#setMessage(error.message);
        return this.#wakeup.wait(retryMs);
      }
    }
    if (!this.#shouldRun || this.#isDetached) return;
    // Even an overdue job adopts first, because an earlier agent may have started it.
    const instance = await this.#create(order, environment, failure === undefined);
    this.#apply({ type: "adopting" });
    const { store } = this.#dependencies;
    const isAdopted = await instance.adopt(true).catch((error) => {
      this.#apply({ type: "discarded" }); // `#create` has detached the previous instance.
      throw error;
    });
    if (!isAdopted && (await hasExitedBefore(order, this.createRevision, store))) {
      // Release the order. The planner's record of the exit keeps the slot empty.
      return this.follow({ ...this.order, stop: true });
    }
    if (!isAdopted && !this.#isDetached)
      failure ??= await this.#firstStart.admit(order, this.createRevision, store);
    if (this.#isDetached) return;
    if (failure !== undefined && !isAdopted) {
      this.#apply({ type: "emptied" });
      if (this.order === order && this.#shouldRun) await this.#failUnstarted(failure);
      return;
    }
    if (failure === undefined) this.#channel.followConfiguration(instance, order, environment);
    this.#occupy({ instance, order }, isAdopted);
  }

  /** Makes the instance the slot's own, and starts it unless the goal has changed meanwhile. */
  #occupy(occupant: Occupant, isAdopted: boolean): void {
    const { instance, order } = occupant;
    this.#apply({ type: "occupied", occupant });
    this.#release.noteStarted();
    this.#message = "";
    this.#dependencies.tails.follow(order, instance);
    this.#isAdoptionUnlogged = isAdopted;
    if (this.#shouldRun) {
      if (!isAdopted) instance.start();
      else if (this.order.restarts > order.restarts) instance.restart(this.order.restarts);
    }
    void instance.ended.then((outcome) => {
      if (this.#occupant?.instance !== instance) return;
      this.#apply({ type: "ended", outcome });
      const { succeeded, message } = outcome;
      // A failure is logged separately, as a change of phase.
      if (succeeded) this.#dependencies.log.info(`${this.id} is done`, { message });
      this.#wakeup.set();
    });
    this.#changed();
  }

  #failUnstarted(message: string, lastLines?: string[]): Promise<void> {
    const endedAt = Math.round(this.#dependencies.clock.wallNow());
    return this.#finish({ succeeded: false, message, endedAt, lastLines });
  }

  async #environment(order: OrderRecord): Promise<Record<string, string>> {
    const { agent, endpoints } = this.#options;
    const channel = await this.#channel.open(order.spec.user);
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
          if (this.#occupant?.instance === instance) this.#changed();
        },
        warn: (message, eventKind) => this.#dependencies.onWarning(this, message, eventKind),
        prepareStart: () => this.#release.prepareStart(),
        isProven: () => this.order.provenGeneration === generation,
        mayBegin: () => mayStart && (!this.stopsWhenCutOff || this.#dependencies.isSafe()),
        send: (message) => this.#channel.send(message),
      },
    );
    return instance;
  }

  #restart(restartsAsked: number): void {
    if (this.#state.slot.kind === "stopping") return;
    const instance = this.#occupant?.instance;
    this.#traffic.expectSuccessor(this.order);
    void this.#traffic.drainThen(() => {
      if (this.#occupant?.instance !== instance) return;
      const { slot } = this.#state;
      if (slot.kind === "running") slot.instance.restart(restartsAsked);
      if (slot.kind !== "ended") return;
      // The instance had stopped permanently. Create a new one, with a fresh restart budget.
      this.#apply({ type: "discarded" });
      this.#wakeup.set();
    });
  }

  /** Stops the instance, and resolves when no process of this slot is left on this machine. */
  async #stop(): Promise<void> {
    if (this.#state.slot.kind === "unknown") {
      // An earlier agent may have left a process that has not been adopted yet.
      const occupant = { instance: await this.#create(this.order, {}), order: this.order };
      if (await occupant.instance.adopt()) this.#apply({ type: "occupied", occupant });
      if (this.#isDetached) return;
    }
    const { slot } = this.#apply({ type: "stopping" });
    if (slot.kind === "stopping") {
      const { instance, order } = slot;
      const end = instance.facts.ready && !instance.facts.lastLines ? "well" : "unwell";
      const stop = () => instance.stop(this.#graceMs());
      this.#traffic.update(order, instance.facts);
      this.#traffic.expectSuccessor(this.#shouldRun ? this.order : undefined);
      // A deadline means that the store is unreachable or the slot is lost, so no drain can work.
      const mayDrain = killTimeMs(this.#state) === Number.POSITIVE_INFINITY;
      await (mayDrain ? this.#traffic.drainThen(stop) : stop());
      await this.#dependencies.tails.finish(order, instance, end);
      if (mayDrain && !this.#shouldRun && !this.#isDetached) await this.#release.noteIdle();
      if (this.#isDetached) return;
    }
    this.#apply({ type: "emptied" });
    this.#changed();
  }

  #graceMs(): number {
    const leftMs = Math.max(0, killTimeMs(this.#state) - this.#dependencies.clock.now());
    return Math.min(this.order.spec.stop.timeoutMs, leftMs);
  }

  async #finish(outcome: InstanceOutcome | undefined): Promise<void> {
    const { store, clock, log, tails } = this.#dependencies;
    // Capture the order before awaiting anything, because a later version of it does not belong to
    // this outcome.
    const { order, createRevision } = this;
    const instance = this.#occupant?.instance;
    if (instance) await tails.finish(order, instance, outcome?.succeeded ? "well" : "unwell");
    // Once the claim is deleted, only the tail record shows which agent has a service's log.
    await tails.flush();
    const finished = { agent: this.#options.agent, order, createRevision, outcome };
    const isNeeded = () => !this.#isDetached && this.#state.goal.kind !== "gone";
    await finishOrder(finished, { store, clock, log, isNeeded });
    if (!this.#isDetached) this.#apply({ type: "released" });
  }

  #changed(): void {
    const facts = this.#occupant?.instance?.facts;
    if (this.#isAdoptionUnlogged && facts?.pid !== undefined) {
      this.#isAdoptionUnlogged = false;
      // Prevents the adopted process from being reported as newly started.
      this.#facts = facts;
      this.#dependencies.log.info(`found ${this.id} running (pid ${facts.pid})`);
    }
    if (this.#occupant) this.#traffic.update(this.#occupant.order, facts);
    else if (this.#state.slot.kind === "empty") this.#traffic.update(this.order, undefined);
    this.#report();
  }

  #report(): void {
    const before = this.#facts;
    this.#facts = this.#occupant && this.#traffic.describe(this.#occupant.instance.facts);
    this.#dependencies.onChange(this, before);
  }

  #setMessage(message: string): void {
    if (this.#message === message) return;
    this.#message = message;
    this.#dependencies.log.warn(`${this.id}: ${message}`);
    this.#changed();
  }
}
