// Simulates real agents and planners on an in-memory store, deterministically from a seed. Machines
// are partitioned, killed and paused, replies are lost and clocks jump, while users change the
// workers.
//
// Throughout the run, a slot must not have two live processes unless its worker allows that. After
// all faults are healed, exactly the desired instances must be running within a time limit, and
// the reported status must agree with them.
//
// Every fifth seed instead has only faults that leave the processes alive, including losses of the
// quorum. A site must then answer its visitors on every machine at all times.

import { Random } from "../../src/base/random.ts";
import type { InstanceOptions } from "../../src/scheduler/agent/instance/types.ts";
import { cutOffPolicy } from "../../src/scheduler/shared/model/cut-off-policy.ts";
import { keys, prefixes } from "../../src/scheduler/shared/model/keys.ts";
import { appOf } from "../../src/scheduler/shared/model/names.ts";
import { MemoryStore } from "../../src/scheduler/shared/store/testing/memory-store.ts";
import type { Violation } from "../checkers/history.ts";
import { EventLog } from "../event-log.ts";
import { EventQueue } from "../world/event-queue.ts";
import { MemberClock } from "../world/member-clock.ts";
import { ProcessLife } from "../world/process-life.ts";
import { Turns } from "../world/turns.ts";
import { AppWorkload, simulatedApp } from "./app-workload.ts";
import { findDivergence } from "./convergence.ts";
import { LatePlans } from "./late-plans.ts";
import { findFalseReport } from "./reported-status.ts";
import { findStrayListing } from "./routing.ts";
import { SimMachine } from "./sim-machine.ts";
import { Visitors, visitedSite } from "./visitors.ts";
import { Workload } from "./workload.ts";

export interface SchedulerSeedOptions {
  readonly recordsEvents?: boolean;
}

export interface SchedulerSeedResult {
  readonly seed: number;
  readonly violation: Violation | undefined;
  readonly eventLog: EventLog;
  readonly counts: SchedulerCounts;
}

export interface SchedulerCounts {
  processes: number;
  faults: number;
  changes: number;
  lostAgents: number;
  planners: number;
  runs: number;
  revisions: number;
}

const faultKinds = [
  ...(["cut", "cut", "pause", "slow", "slow", "kill", "kill"] as const),
  ...(["power", "wall", "forget", "drain", "users"] as const),
];
const controlFaultKinds = ["quorum", "quorum", "cut", "pause", "slow", "kill", "forget"] as const;
/** The time that the visited site gets to start before the first fault. */
const warmUpMs = 55_000;
const visitIntervalMs = 100;
const safetyMs = 150_000;
/**
 * Time limit for convergence after healing. It allows for two lease TTLs, elections, rolling
 * updates and restart backoff.
 */
export const recoveryMs = 150_000;
const checkIntervalMs = 1_000;

/** Runs one seed to completion, or until the first invariant violation. */
export async function runSchedulerSeed(
  seed: number,
  options: SchedulerSeedOptions = {},
): Promise<SchedulerSeedResult> {
  const turns = new Turns();
  turns.install();
  try {
    const world = new SchedulerWorld(seed, options, turns);
    await world.run();
    const { violation, eventLog, counts } = world;
    return { seed, violation, eventLog, counts };
  } finally {
    turns.restore();
  }
}

class SchedulerWorld {
  readonly queue = new EventQueue();
  readonly eventLog: EventLog;
  readonly counts: SchedulerCounts = {
    processes: 0,
    faults: 0,
    changes: 0,
    lostAgents: 0,
    planners: 0,
    runs: 0,
    revisions: 0,
  };
  violation: Violation | undefined;
  readonly #random: Random;
  readonly #turns: Turns;
  readonly #store: MemoryStore;
  readonly #machines: SimMachine[];
  readonly #workload: Workload;
  readonly #latePlans = new LatePlans();
  /** Drives the users' operations, which only every third seed has. */
  readonly #operations: Random | undefined;
  /** Only every fourth seed has an app. */
  readonly #app: AppWorkload | undefined;
  readonly #visitors: Visitors | undefined;
  #leader: string | undefined;
  #isHealed = false;

  constructor(seed: number, { recordsEvents = false }: SchedulerSeedOptions, turns: Turns) {
    const random = new Random(seed);
    this.#random = random;
    this.#turns = turns;
    this.#operations = seed % 3 === 0 ? new Random(seed + 1_000_000) : undefined;
    this.eventLog = new EventLog(recordsEvents, () => this.queue.nowMs);
    const clock = new MemberClock(this.queue, new ProcessLife(), { offsetMs: 0, wallOffsetMs: 0 });
    const leaseDelayMs = () => (random.chance(0.2) ? random.between(0, 3_000) : 0);
    this.#store = new MemoryStore(clock, { leaseDelayMs });
    this.#app =
      seed % 4 === 2 ? new AppWorkload(this.#store, new Random(seed + 2_000_000)) : undefined;
    this.#store.onChange(() => {
      this.#report(this.#app?.checkStore());
      const text = findStrayListing(this.#store);
      if (text !== undefined) this.#report({ property: "only ready instances are listed", text });
    });
    this.#workload = new Workload(this.#store, random.fork());
    const leaseTtlMs = random.pick([6_000, 10_000, 20_000]);
    const machineWorld = {
      queue: this.queue,
      random: random.fork(),
      store: this.#store,
      onCommit: this.#latePlans.note,
      onBegin: (machine: string, started: InstanceOptions) => this.#onBegin(machine, started),
    };
    this.#machines = Array.from({ length: random.between(2, 4) }, (_, i) => {
      const name = `m${i + 1}`;
      const offsetMs = random.between(0, 1_000_000);
      const machine = new SimMachine({ name, labels: {}, leaseTtlMs, offsetMs }, machineWorld);
      machine.loss = random.pick([0, 0, 0.01, 0.05]);
      return machine;
    });
    if (seed % 5 === 0) {
      this.#visitors = new Visitors(this.#machines);
      this.#workload.addSite(visitedSite);
      for (const { processes } of this.#machines) processes.startTakesMs.set(visitedSite, 25_000);
    }
  }

  async run(): Promise<void> {
    for (const machine of this.#machines) await machine.start();
    if (this.#visitors) {
      await this.#runUntil(warmUpMs);
      this.#visit(this.#visitors);
    }
    this.#scheduleDisruption();
    this.#scheduleExits();
    if (this.#operations) this.#scheduleOperation(this.#operations);
    if (this.#app) this.#scheduleAppChange(this.#app, 0);
    await this.#runUntil(safetyMs);
    this.#heal();
    const endMs = safetyMs + recoveryMs;
    let divergence: string | undefined = "";
    while (this.violation === undefined && this.queue.nowMs < endMs) {
      await this.#runUntil(this.queue.nowMs + checkIntervalMs);
      divergence =
        findDivergence(this.#store, this.#machines) ?? findFalseReport(this.#store, this.#machines);
      if (divergence === undefined) break;
    }
    if (divergence !== undefined) {
      this.#report({
        property: "recovery",
        text: `not converged after ${recoveryMs / 1000} s: ${divergence}`,
      });
    }
    this.counts.revisions = this.#store.revision;
  }

  async #runUntil(endMs: number): Promise<void> {
    await this.#turns.settle();
    while (this.violation === undefined && this.queue.runNext(endMs)) {
      await this.#turns.settle();
      const now = this.#machines.find(({ isLeading }) => isLeading)?.name;
      if (now === undefined || now === this.#leader) continue;
      this.#leader = now;
      this.counts.planners++;
      this.eventLog.note(now, () => "becomes the planner");
    }
  }

  /**
   * Checks the main safety invariants when a process starts. A finished job must not run again. A
   * slot must have no other live process, unless its worker keeps running during a partition.
   */
  #onBegin(machine: string, started: InstanceOptions): void {
    const { worker, slot, spec, generation } = started;
    this.#report(this.#app?.checkStart(started));
    this.counts.processes++;
    const id = `${worker}/${slot}`;
    this.eventLog.note(machine, () => `${id} starts, generation ${generation}`);
    const result = keys.result(worker, slot, generation);
    if (this.#store.read([result]).entries.length > 0) {
      const text = `${id} started on ${machine} although it already has a result, so the job would run twice`;
      this.#report({ property: "jobs run once", text });
    }
    if (cutOffPolicy(spec) !== "stop") return;
    for (const other of this.#machines) {
      if (other.processes.find(worker, slot) === undefined) continue;
      const text = `${id} started on ${machine} while it is still running on ${other.name}`;
      this.#report({ property: "one process per slot", text });
    }
  }

  #report(violation: Violation | undefined): void {
    if (!violation) return;
    this.violation ??= violation;
    this.eventLog.note("checker", () => `${violation.property}: ${violation.text}`);
  }

  #visit(visitors: Visitors): void {
    this.#report(visitors.visit(this.queue.nowMs));
    this.queue.schedule(visitIntervalMs, () => this.#visit(visitors));
  }

  #scheduleDisruption(): void {
    this.queue.schedule(this.#random.between(500, 8_000), () => {
      if (this.#isHealed) return;
      if (this.#random.chance(0.3)) {
        this.counts.changes++;
        const text = this.#workload.change();
        this.eventLog.note("user", () => text);
      } else {
        this.counts.faults++;
        this.#fault(this.#random.pick(this.#machines));
      }
      this.#scheduleDisruption();
    });
  }

  #scheduleOperation(random: Random): void {
    this.queue.schedule(random.between(1_000, 15_000), async () => {
      if (this.#isHealed) return;
      this.#scheduleOperation(random);
      const text = await this.#workload.operate(random);
      this.eventLog.note("user", () => text);
    });
  }

  #scheduleAppChange(app: AppWorkload, delayMs: number): void {
    this.queue.schedule(delayMs, async () => {
      if (this.#isHealed) return;
      this.#scheduleAppChange(app, this.#random.between(500, 15_000));
      const text = await app.change();
      this.eventLog.note("user", () => text);
    });
  }

  #fault(machine: SimMachine): void {
    const random = this.#random;
    const durationMs = random.chance(0.5)
      ? random.between(100, 5_000)
      : random.between(5_000, 45_000);
    const kind = this.#visitors ? random.pick(controlFaultKinds) : random.pick(faultKinds);
    this.eventLog.note(machine.name, () => `${kind}, for ${durationMs} ms`);
    const later = (end: () => void) =>
      this.queue.schedule(durationMs, () => {
        if (this.#isHealed) return;
        this.eventLog.note(machine.name, () => `end of ${kind}`);
        end();
      });
    switch (kind) {
      case "quorum":
        for (const one of this.#machines) {
          one.cut();
          this.queue.schedule(durationMs + random.between(0, 15_000), () => one.heal());
        }
        break;
      case "cut":
        machine.cut();
        later(() => machine.heal());
        break;
      case "slow":
        machine.slowMs = random.pick([2_000, 40_000]);
        later(() => {
          machine.slowMs = 0;
        });
        break;
      case "pause":
        machine.pause();
        later(() => machine.resume());
        break;
      case "kill":
        machine.kill();
        later(() => void machine.start());
        break;
      case "power":
        machine.powerOff();
        later(() => void machine.start());
        break;
      case "wall":
        machine.time.wallOffsetMs += random.between(-100_000, 100_000);
        break;
      case "forget":
        this.#store.forgetHistory();
        break;
      case "users":
        // Enable authentication with no users, which locks out every client.
        this.#store.users = new Set();
        later(() => {
          this.#store.users = undefined;
        });
        break;
      case "drain": {
        const put = keys.drain(machine.name);
        this.#store.commit([], [{ put, value: JSON.stringify({ since: 0, by: "sim" }) }]);
        later(() => this.#store.commit([], [{ delete: put }]));
      }
    }
  }

  /** Periodically makes jobs exit, and occasionally makes a service fail. */
  #scheduleExits(): void {
    this.queue.schedule(this.#random.between(100, 3_000), () => {
      for (const { processes } of this.#machines) {
        for (const process of processes.living) {
          const { worker, slot } = process;
          if (worker === visitedSite) continue;
          if (appOf(worker) === simulatedApp) {
            const exitCode = this.#app?.exitCodeOf(process);
            if (exitCode !== undefined) processes.exit(worker, slot, exitCode);
            continue;
          }
          const isJob = worker === "job" || worker === "clockwork";
          if (isJob && this.#random.chance(0.4)) {
            this.counts.runs++;
            processes.exit(worker, slot, this.#random.chance(0.9) ? 0 : 1);
          } else if (!this.#isHealed && !isJob && this.#random.chance(0.002)) {
            this.eventLog.note("worker", () => `${worker}/${slot} fails permanently`);
            processes.exit(worker, slot, 1);
          }
        }
      }
      this.#scheduleExits();
    });
  }

  #heal(): void {
    this.#isHealed = true;
    this.#app?.heal();
    this.#store.users = undefined;
    this.eventLog.note("world", () => "all faults are healed");
    this.#latePlans.deliver(this.#store);
    this.#workload.startAll(this.#machines.length);
    const drains = this.#store.read([prefixes.drains]).entries.map(({ key }) => ({ delete: key }));
    this.#store.commit([], drains);
    for (const machine of this.#machines) {
      machine.loss = 0;
      machine.slowMs = 0;
      machine.time.wallOffsetMs = 0;
      machine.heal();
      machine.resume();
      void machine.start();
    }
  }
}
