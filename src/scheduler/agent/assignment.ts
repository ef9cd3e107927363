// One order that this agent has, from its arrival until nothing is left of it. What is wanted of it may change at any
// time; one loop (`#step`) brings about what is wanted now, and never begins a process before the last one has ended.

import { AutoResetEvent } from "../../base/async/auto-reset-event.ts";
import { errorText } from "../../base/error-text.ts";
import type { Logger } from "../../base/log/logger.ts";
import type { Clock } from "../../io/time/clock.ts";
import type {
  CreateInstance,
  Instance,
  InstanceFacts,
  InstanceOutcome,
} from "../instance/types.ts";
import { keys } from "../model/keys.ts";
import { instanceId } from "../model/names.ts";
import { type OrderRecord, type StateRecord, setbackRecordSchema } from "../model/records.ts";
import { restartPolicy } from "../model/worker-spec.ts";
import { recordOf } from "../store/record.ts";
import type { Store } from "../store/store.ts";
import type { AgentFolder } from "./agent-folder.ts";
import { EnvironmentError, resolveEnvironment } from "./environment.ts";
import { finishOrder } from "./finish-order.ts";
import type { KeyWatches } from "./key-watches.ts";
import type { LogTails } from "./log-tails.ts";
import type { OpenChannel, WorkerChannel } from "./worker-channel.ts";

export interface AssignmentOptions {
  readonly agent: string;
  /** For the programs' own clients. */
  readonly endpoints: string;
  readonly order: OrderRecord;
  /** Of the order, and of the claim that was written with it: the fencing token. */
  readonly createRevision: number;
  /** Settled when nothing is left of whoever had this slot here before. */
  readonly after: Promise<void> | undefined;
}

export interface AssignmentDependencies {
  readonly clock: Clock;
  readonly store: Store;
  readonly folder: AgentFolder;
  readonly createInstance: CreateInstance;
  readonly openChannel: OpenChannel;
  readonly tails: LogTails;
  readonly keyWatches: KeyWatches;
  readonly log: Logger;
  /** Whether the agent is sure to hold its lease for a while. */
  readonly isSafe: () => boolean;
  /** `state` is another one now. */
  readonly onChange: (assignment: Assignment, before: InstanceFacts | undefined) => void;
}

/**
 * `hold`: the agent may not be heard any more, or ends: no process, but the order stands. `stop`: the planner wants it
 * to end. `gone`: the order is not there any more, so that the slot may be somebody else's already.
 */
type Wanted = "run" | "hold" | "stop" | "gone";

/** A key that is missing may be written, a full disk emptied. */
const tryAgainMs = 2_000;

export class Assignment {
  readonly id: string;
  readonly createRevision: number;
  /** Resolves when its processes have ended for good and the store knows, or need not. */
  readonly over: Promise<void>;
  readonly #options: AssignmentOptions;
  readonly #dependencies: AssignmentDependencies;
  readonly #wakeup: AutoResetEvent;
  #order: OrderRecord;
  #wanted: Wanted = "run";
  #instance: Instance | undefined;
  #generation = 0;
  #facts: InstanceFacts | undefined;
  #outcome: InstanceOutcome | undefined;
  /** False once it is sure that no process of the slot lives here. */
  #mayLive = true;
  #isEnding = false;
  /** What is held has to be dead by then. */
  #killAtMs = Number.POSITIVE_INFINITY;
  #channel: WorkerChannel | undefined;
  #isChannelForOthers = false;
  #unwatch: (() => void) | undefined;
  /** Why there is no instance. */
  #message = "";
  readonly #left = new AbortController();
  #isFinished = false;
  /** It was taken up, and nobody has been told yet. */
  #isFound = false;

  constructor(options: AssignmentOptions, dependencies: AssignmentDependencies) {
    this.#options = options;
    this.#dependencies = dependencies;
    this.#wakeup = new AutoResetEvent(dependencies.clock, this.#left.signal);
    this.#order = options.order;
    this.createRevision = options.createRevision;
    this.id = instanceId(options.order.worker, options.order.slot);
    if (options.order.stop) this.#wanted = "stop";
    this.over = this.#live();
  }

  get order(): OrderRecord {
    return this.#order;
  }

  /** The order is carried out to its end, and nobody has seen its deletion yet: whoever still sees it has old news. */
  get isFinished(): boolean {
    return this.#isFinished && this.#wanted !== "gone";
  }

  /** No process of it lives here. */
  get isQuiet(): boolean {
    return !this.#mayLive || this.#outcome !== undefined;
  }

  /** Whether it must end before others may take it over. */
  get endsWhenCutOff(): boolean {
    return this.#order.spec.whenCutOff === "stop";
  }

  get state(): StateRecord {
    const { worker, slot, generation } = this.#order;
    const none = {
      phase: this.#wanted === "run" ? ("starting" as const) : ("stopping" as const),
      ready: false,
      restarts: 0,
      message: this.#message,
      cpuUsed: 0,
      memoryBytes: 0,
    };
    if (this.#instance === undefined) return { worker, slot, generation, ...none };
    // What ends for a new generation tells of its own: its restarts are no failure of its successor.
    return { worker, slot, generation: this.#generation, ...this.#instance.facts };
  }

  /** The order has changed, or still stands after a hold. */
  follow(order: OrderRecord): void {
    const { restarts } = this.#order;
    this.#order = order;
    if (this.#wanted === "gone" || this.#wanted === "stop") return;
    this.#wanted = order.stop ? "stop" : "run";
    this.#killAtMs = Number.POSITIVE_INFINITY;
    if (!order.stop && order.restarts > restarts) this.#restart(order.restarts);
    this.#wakeup.set();
  }

  /** No process until `follow` is called: what runs is asked to end, and dead by `killAtMs`. */
  hold(killAtMs: number): void {
    if (this.#wanted === "run") this.#wanted = "hold";
    this.#killAtMs = killAtMs;
    // One that is stopping already has to hurry.
    if (this.#isEnding) void this.#instance?.stop(this.#graceMs());
    this.#wakeup.set();
  }

  /** Its order is not there any more. */
  drop(): void {
    this.#wanted = "gone";
    this.hold(this.#dependencies.clock.now());
  }

  /** Lets the processes run on without this agent. */
  leave(): void {
    this.#left.abort();
  }

  get #isLeft(): boolean {
    return this.#left.signal.aborted;
  }

  async sample(): Promise<void> {
    await this.#instance?.sample();
  }

  async #live(): Promise<void> {
    await this.#options.after;
    while (!this.#isLeft) {
      try {
        if (await this.#step()) break;
      } catch (error) {
        this.#say(`Cannot go on yet: ${errorText(error)}`);
        await this.#wakeup.wait(tryAgainMs);
      }
    }
    this.#unwatch?.();
    // The next one in this slot waits for this to be over: a socket that can not be removed is no reason to wait for ever.
    await this.#channel?.close().catch(() => undefined);
    const { worker, slot } = this.#order;
    if (this.#isLeft) return;
    const { folder, tails } = this.#dependencies;
    for (const removed of await folder.retire(worker, slot).catch(() => [])) tails.forget(removed);
  }

  /** One step towards what is wanted; true when there is nothing left to do. */
  async #step(): Promise<boolean> {
    const isDone = this.#outcome !== undefined && this.#order.spec.kind === "job";
    // What came of an earlier generation says nothing of the one that is wanted by now.
    const isCurrent = this.#generation === this.#order.generation;
    if (isDone && isCurrent && this.#wanted !== "gone") return this.#finish();
    if (this.#wanted === "run") {
      if (this.#instance === undefined) await this.#begin();
      else if (this.#generation !== this.#order.generation) await this.#end();
      else await this.#wakeup.wait();
      return false;
    }
    if (this.#mayLive) {
      await this.#end();
      return false;
    }
    if (this.#wanted === "stop") return this.#finish();
    if (this.#wanted === "hold") await this.#wakeup.wait();
    return this.#wanted === "gone";
  }

  /** Takes up what an earlier agent has left running, or starts. */
  async #begin(): Promise<void> {
    const order = this.#order;
    let environment: Record<string, string>;
    try {
      environment = await this.#environment(order);
    } catch (error) {
      if (!(error instanceof EnvironmentError)) throw error;
      this.#say(error.message);
      return this.#wakeup.wait(tryAgainMs);
    }
    if (this.#wanted !== "run" || this.#isLeft) return;
    const instance = await this.#create(order, environment);
    this.#mayLive = true;
    const isAdopted = await instance.adopt();
    if (!isAdopted && (await this.#hasExitedBefore(order))) {
      // The order is given back. The planner's record of the exit keeps the slot empty.
      return this.follow({ ...this.#order, stop: true });
    }
    if (this.#isLeft) return;
    this.#instance = instance;
    this.#generation = order.generation;
    this.#message = "";
    this.#followConfiguration(instance, order, environment);
    this.#dependencies.tails.follow(order, instance);
    this.#isFound = isAdopted;
    if (this.#wanted === "run") {
      if (!isAdopted) instance.start();
      else if (this.#order.restarts > order.restarts) instance.restart(this.#order.restarts);
    }
    void instance.ended.then((outcome) => {
      if (this.#instance !== instance) return;
      this.#outcome = outcome;
      const { succeeded, message } = outcome;
      // A failure is a phase as well, and told as such.
      if (succeeded) this.#dependencies.log.info(`${this.id} is done`, { message });
      this.#wakeup.set();
    });
    this.#changed();
  }

  /**
   * Whether the planner has recorded a final exit of this order. An agent that returns under the same name with an
   * empty data directory inherits the order, but has no record of its own that the program has already run.
   */
  async #hasExitedBefore({ worker, slot, generation, spec }: OrderRecord): Promise<boolean> {
    if (spec.kind === "job" || restartPolicy(spec) === "always") return false;
    const [entry] = (await this.#dependencies.store.readKeys([keys.setback(worker, slot)])).entries;
    if (!entry || entry.modRevision < this.createRevision) return false;
    const setback = recordOf(setbackRecordSchema, entry);
    return setback?.final !== undefined && setback.generation === generation;
  }

  async #environment(order: OrderRecord): Promise<Record<string, string>> {
    const { agent, endpoints } = this.#options;
    const channel = (await this.#openChannel(order.spec.user !== undefined)).path;
    return resolveEnvironment(
      { order, fencingToken: this.createRevision, agent, endpoints, channel },
      this.#dependencies.store,
    );
  }

  /** Anew when a new generation runs as somebody who could not open it. */
  async #openChannel(isForOthers: boolean): Promise<WorkerChannel> {
    if (this.#channel !== undefined && this.#isChannelForOthers !== isForOthers) {
      await this.#channel.close();
      this.#channel = undefined;
    }
    this.#isChannelForOthers = isForOthers;
    this.#channel ??= await this.#dependencies.openChannel({
      name: `${this.id}/${this.createRevision}`,
      isForOthers,
      onMessage: (message) => this.#instance?.receive(message),
    });
    return this.#channel;
  }

  async #create(order: OrderRecord, environment: Record<string, string>): Promise<Instance> {
    const { worker, slot, generation, spec, restarts: restartsAsked } = order;
    const { folder, createInstance } = this.#dependencies;
    const place = { folder: await folder.take(worker, slot), fencingToken: this.createRevision };
    const instance = createInstance(
      { worker, slot, generation, spec, environment, restartsAsked, ...place },
      {
        left: this.#left.signal,
        changed: () => {
          if (this.#instance === instance) this.#changed();
        },
        mayBegin: () => !this.endsWhenCutOff || this.#dependencies.isSafe(),
        send: (message) => this.#channel?.send(message),
      },
    );
    return instance;
  }

  #followConfiguration(
    instance: Instance,
    order: OrderRecord,
    values: Record<string, string>,
  ): void {
    this.#unwatch?.();
    const { configuration } = order.spec;
    const names = Object.keys(configuration);
    if (names.length === 0) return;
    // One that was taken up may still have earlier ones.
    const current = Object.fromEntries(names.map((name) => [name, values[name] ?? ""]));
    this.#channel?.configure(current);
    this.#unwatch = this.#dependencies.keyWatches.follow(configuration, values, (changed) => {
      this.#channel?.configure(changed);
      instance.configure(changed);
    });
  }

  #restart(restartsAsked: number): void {
    if (this.#isEnding) return;
    if (this.#outcome === undefined) {
      this.#instance?.restart(restartsAsked);
      return;
    }
    // It had ended for good: another one, whose attempts count anew.
    this.#outcome = undefined;
    this.#instance = undefined;
  }

  /** Resolves when no process of this slot is left here. */
  async #end(): Promise<void> {
    let instance = this.#instance;
    if (instance === undefined) {
      // An earlier agent may have left one that nobody has taken up yet.
      instance = await this.#create(this.#order, {});
      this.#generation = this.#order.generation;
      if (await instance.adopt()) this.#instance = instance;
    }
    if (this.#isLeft) return;
    if (this.#instance !== undefined) {
      this.#isEnding = true;
      const { ready, lastLines } = instance.facts;
      await instance.stop(this.#graceMs());
      await this.#dependencies.tails.finish(
        this.#order,
        instance,
        ready && !lastLines ? "well" : "unwell",
      );
      this.#isEnding = false;
      if (this.#isLeft) return;
    }
    this.#instance = undefined;
    this.#outcome = undefined;
    this.#mayLive = false;
    this.#changed();
  }

  #graceMs(): number {
    if (this.#wanted === "gone") return 0;
    const leftMs = Math.max(0, this.#killAtMs - this.#dependencies.clock.now());
    return Math.min(this.#order.spec.stop.timeoutMs, leftMs);
  }

  async #finish(): Promise<true> {
    const { store, clock, log, tails } = this.#dependencies;
    const { createRevision } = this;
    // Before any waiting: an order that changes meanwhile is not the one that has this outcome.
    const finished = {
      agent: this.#options.agent,
      order: this.#order,
      createRevision,
      outcome: this.#outcome,
    };
    if (this.#instance)
      await tails.finish(
        this.#order,
        this.#instance,
        finished.outcome?.succeeded ? "well" : "unwell",
      );
    // Once the claim is gone, nothing else tells where the log of a service is.
    await tails.flush();
    await finishOrder(finished, {
      store,
      clock,
      log,
      isNeeded: () => !this.#isLeft && this.#wanted !== "gone",
    });
    this.#isFinished = !this.#isLeft && this.#wanted !== "gone";
    return true;
  }

  #changed(): void {
    const facts = this.#instance?.facts;
    if (this.#isFound && facts?.pid !== undefined) {
      this.#isFound = false;
      // Not told as something that has begun.
      this.#facts = facts;
      this.#dependencies.log.info(`found ${this.id} running (pid ${facts.pid})`);
    }
    const before = this.#facts;
    this.#facts = facts;
    this.#dependencies.onChange(this, before);
  }

  #say(message: string): void {
    if (this.#message === message) return;
    this.#message = message;
    this.#dependencies.log.warn(`${this.id}: ${message}`);
    this.#changed();
  }
}
