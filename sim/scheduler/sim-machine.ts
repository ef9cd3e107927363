// A machine in the scheduler simulation. Its agent process runs a real Agent and a real PlannerLoop
// on a client of the in-memory store. The disk, the workers, the guard and the clock outlive that
// process. Every input reaches the process through its ProcessLife, so that it can be paused or
// killed at any point.

import { type Logger, silentLogger } from "../../src/base/log/logger.ts";
import type { Random } from "../../src/base/random.ts";
import { MemoryDisk } from "../../src/io/testing/memory-disk.ts";
import type { Timer } from "../../src/io/time/clock.ts";
import { Agent, type AgentDependencies } from "../../src/scheduler/agent/agent.ts";
import { AgentDirectory } from "../../src/scheduler/agent/directory/agent-directory.ts";
import type { Route } from "../../src/scheduler/agent/forwarder/address-table.ts";
import { mergeRoutes } from "../../src/scheduler/agent/forwarder/forwarder-link.ts";
import type { CreateInstance, InstanceOptions } from "../../src/scheduler/agent/instance/types.ts";
import type { Guard } from "../../src/scheduler/agent/lease/lease-watchdog.ts";
import {
  type FakeProcess,
  FakeProcesses,
} from "../../src/scheduler/agent/testing/fake-processes.ts";
import { fakeTraffic } from "../../src/scheduler/agent/traffic/testing/fake-traffic.ts";
import { PlannerLoop } from "../../src/scheduler/planner/planner-loop.ts";
import type {
  Change,
  Condition,
  StoreDependencies,
} from "../../src/scheduler/shared/store/store.ts";
import type { MemoryClient } from "../../src/scheduler/shared/store/testing/memory-client.ts";
import type { MemoryStore } from "../../src/scheduler/shared/store/testing/memory-store.ts";
import type { EventQueue } from "../world/event-queue.ts";
import { type MachineTime, MemberClock } from "../world/member-clock.ts";
import { ProcessLife } from "../world/process-life.ts";

export interface SimMachineOptions {
  readonly name: string;
  readonly labels: Readonly<Record<string, string>>;
  readonly leaseTtlMs: number;
  readonly offsetMs: number;
}

export interface SimMachineWorld {
  readonly queue: EventQueue;
  readonly random: Random;
  readonly store: MemoryStore;
  /** Called when a worker process starts, before it is counted as live. */
  readonly onBegin: (machine: string, options: InstanceOptions) => void;
  /** Called when a transaction is sent, whether or not it commits. */
  readonly onCommit: (conditions: readonly Condition[], changes: readonly Change[]) => void;
  /** Gives each start of the agent its releases. Without it, no worker may have an artifact. */
  readonly openReleases?: (
    agent: StoreDependencies & { readonly life: ProcessLife; readonly identity: string },
  ) => NonNullable<AgentDependencies["releases"]>;
  readonly log?: Logger;
}

class WatchedProcesses extends FakeProcesses {
  onBegin: (options: InstanceOptions) => void = () => {};

  override begin(options: InstanceOptions): FakeProcess {
    this.onBegin(options);
    return super.begin(options);
  }
}

const restartMs = 1_000;

interface Running {
  readonly life: ProcessLife;
  readonly client: MemoryClient;
  readonly planner: PlannerLoop;
}

export class SimMachine {
  readonly name: string;
  readonly processes: WatchedProcesses;
  readonly time: MachineTime;
  /** The routes of the forwarder, which outlives the agent. The next agent replaces the map. */
  routes = new Map<string, Route>();
  /** Probability that a reply from the store is lost. */
  loss = 0;
  /**
   * Maximum delay of the occasional slow request or reply, or 0 for none. It can exceed the
   * client's timeout.
   */
  slowMs = 0;
  readonly #options: SimMachineOptions;
  readonly #world: SimMachineWorld;
  readonly #clock: MemberClock;
  readonly #disk: MemoryDisk;
  readonly #guard: Guard;
  #guardTimer: Timer | undefined;
  #running: Running | undefined;

  constructor(options: SimMachineOptions, world: SimMachineWorld) {
    this.name = options.name;
    this.#options = options;
    this.#world = world;
    this.time = { offsetMs: options.offsetMs, wallOffsetMs: 0 };
    this.#clock = new MemberClock(world.queue, new ProcessLife(), this.time);
    this.#disk = new MemoryDisk(1);
    this.processes = new WatchedProcesses(this.#clock);
    this.processes.onBegin = (started) => world.onBegin(this.name, started);
    this.#guard = {
      watch: async ({ killAtMs }) => {
        this.#guardTimer?.cancel();
        const end = () => this.processes.killWhere(({ whenCutOff }) => whenCutOff === "stop");
        const leftMs = Math.max(0, killAtMs - this.#clock.now());
        this.#guardTimer = this.#clock.setTimer(leftMs, end);
      },
      release: async () => this.#guardTimer?.cancel(),
    };
  }

  get isLeading(): boolean {
    return this.#running?.planner.isLeading ?? false;
  }

  /** Whether the agent is running and gets timely replies from the store. */
  get isInContact(): boolean {
    const running = this.#running;
    return !!running && !running.life.isPaused && !running.client.isCut && this.slowMs === 0;
  }

  async start(): Promise<void> {
    if (this.#running) return;
    const { queue, random, store, openReleases, log = silentLogger } = this.#world;
    const life = new ProcessLife();
    const clock = new MemberClock(queue, life, this.time);
    const client = store.client({
      clock,
      timeoutMs: 3_000,
      electionTtlMs: 8_000,
      delayMs: () => random.between(0, this.slowMs > 0 && random.chance(0.2) ? this.slowMs : 20),
      losesReply: () => this.loss > 0 && random.chance(this.loss),
    });
    const commit = client.commit.bind(client);
    client.commit = (conditions, changes) => {
      this.#world.onCommit(conditions, changes);
      return commit(conditions, changes);
    };
    const planner = new PlannerLoop({ name: `agent ${this.name}` }, { store: client, clock });
    this.#running = { life, client, planner };
    const randomId = () => `id of ${this.name}`;
    const folder = await AgentDirectory.open({ path: "/data" }, { disk: this.#disk, randomId });
    const { name, labels, leaseTtlMs } = this.#options;
    const releases = openReleases?.({ store: client, clock, log, life, identity: folder.identity });
    const agent = new Agent(
      {
        name,
        labels,
        leaseTtlMs,
        version: "1",
        endpoints: "",
        reserveCpu: 0,
        reserveMemoryBytes: 0,
      },
      {
        store: client,
        clock,
        disk: this.#disk,
        folder,
        log,
        ...(releases && { releases }),
        guard: this.#guard,
        traffic: fakeTraffic(
          name,
          { store: client, clock, log: silentLogger },
          this.#connectForwarder(),
        ),
        orphans: this.processes.orphans,
        machine: { read: () => idleMachine },
        createInstance: throughLife(this.processes.creatorBy(clock), life),
        openChannel: async () => ({ path: "", send() {}, configure() {}, async close() {} }),
      },
    );
    // The agent exits if the store rejects it at startup. Restart it, as a service manager would.
    agent.ended.catch(() => {
      if (this.#running?.life !== life) return;
      this.kill();
      queue.schedule(restartMs, () => void this.start());
    });
    planner.start();
  }

  /**
   * Kills the agent as SIGKILL does. The workers keep running, and the guard still enforces their
   * deadline.
   */
  kill(): void {
    if (!this.#running) return;
    const { life, client } = this.#running;
    this.#running = undefined;
    client.cut();
    life.end();
    this.processes.forgetAgent();
  }

  powerOff(): void {
    this.kill();
    this.#guardTimer?.cancel();
    this.processes.endWhere(() => true);
    this.routes.clear();
  }

  pause(): void {
    this.#running?.life.pause();
  }

  resume(): void {
    this.#running?.life.resume();
  }

  cut(): void {
    this.#running?.client.cut();
  }

  heal(): void {
    this.#running?.client.heal();
  }

  /** Returns the receiver of a new agent's routes. Its first list replaces all earlier routes. */
  #connectForwarder(): (changes: readonly Route[]) => void {
    let isFirst = true;
    return (changes) => {
      if (isFirst) this.routes = new Map();
      isFirst = false;
      mergeRoutes(this.routes, changes);
    };
  }
}

/**
 * Wraps `createInstance` so that an instance's notifications are held while the agent is paused.
 */
function throughLife(createInstance: CreateInstance, life: ProcessLife): CreateInstance {
  const held = <Value>(promise: Promise<Value>): Promise<Value> =>
    new Promise((resolve) => {
      void promise.then((value) => life.deliver(() => resolve(value)));
    });
  return (options, host) => {
    const changed = () => life.deliver(() => host.changed());
    // An agent that dies within a system call still runs the rest of its turn.
    const mayBegin = () => !life.isOver && host.mayBegin();
    const instance = createInstance(options, { ...host, changed, mayBegin, send: () => {} });
    const ended = held(instance.ended);
    // Vary the CPU usage between samples, as in a real process. The agent then reports its state
    // again, which repairs any state that a delayed write has overwritten.
    let samples = 0;
    instance.sample = async () => {
      const cpuUsed = (++samples % 10) / 10;
      Object.assign(instance, { facts: { ...instance.facts, cpuUsed } });
      changed();
    };
    const stop = instance.stop.bind(instance);
    instance.stop = (graceMs) => held(stop(graceMs));
    return Object.defineProperty(instance, "ended", { value: ended });
  };
}

const idleMachine = {
  host: "sim",
  platform: "sim",
  cpus: 4,
  memoryBytes: 2 ** 33,
  cpuUsed: 0,
  memoryUsedBytes: 0,
  diskBytes: 1,
  diskUsedBytes: 0,
  load: [0, 0, 0] as const,
};
