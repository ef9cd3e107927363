// Simulates an app with kept data, deterministically. The real deploy, planner, agent, releases and
// restore run on an in-memory file system, while the app writes and the owner follows a scenario.
// A fault can strike before any system call that changes or syncs a file.
//
// The invariant: whatever the app has synced to a kept path is still there, or was replaced on the
// owner's command and rescued. data-model.ts makes that precise. It is checked whenever a process
// starts or writes, and against the inventory of a backup after every event that changes a file.
//
// Once the faults end, the app must run again without any command, and a further deploy must succeed.

import { Random } from "../../src/base/random.ts";
import { type DataRecord, dataRecordSchema } from "../../src/scheduler/shared/model/kept-data.ts";
import { keys } from "../../src/scheduler/shared/model/keys.ts";
import { recordOf } from "../../src/scheduler/shared/store/record.ts";
import { MemoryStore } from "../../src/scheduler/shared/store/testing/memory-store.ts";
import type { Violation } from "../checkers/history.ts";
import { EventLog } from "../event-log.ts";
import { EventQueue, type ScheduledEvent } from "../world/event-queue.ts";
import { MemberClock } from "../world/member-clock.ts";
import { ProcessLife } from "../world/process-life.ts";
import { Turns } from "../world/turns.ts";
import { type AppCode, packAppCode } from "./app-code.ts";
import { allDataPaths, appName } from "./app-files.ts";
import { AppOwner } from "./app-owner.ts";
import { DataMachine } from "./data-machine.ts";
import type { Backup } from "./restore-command.ts";
import { RunningApp } from "./running-app.ts";
import type { FaultKind, FaultPlan, Scenario } from "./steps.ts";

export interface DataRunOptions {
  readonly seed: number;
  readonly faults: FaultPlan;
  /** The inventory is checked from this call on, because a sweep has checked the earlier ones. */
  readonly firstCheckedCall?: number;
  readonly recordsEvents?: boolean | undefined;
}

export interface DataRunResult {
  readonly violation: Violation | undefined;
  readonly eventLog: EventLog;
  readonly counts: DataWorld["counts"] & RunningApp["counts"] & AppOwner["counts"];
}

const fullDiskMs = 15_000;
const recoveryMs = 180_000;

export async function runScenario(
  scenario: Scenario,
  options: DataRunOptions,
): Promise<DataRunResult> {
  const code = await packAppCode();
  const [turns, { random }, jitter] = [new Turns(), Math, new Random(options.seed)];
  turns.install();
  Math.random = () => jitter.float();
  try {
    const world = new DataWorld(options, code);
    await world.run(scenario, turns);
    const { violation, eventLog, counts, app, owner } = world;
    return { violation, eventLog, counts: { ...counts, ...app.counts, ...owner.counts } };
  } finally {
    Math.random = random;
    turns.restore();
  }
}

/** The records in the store accept only integers as times. */
class WholeMillisecondQueue extends EventQueue {
  override schedule(delayMs: number, callback: () => void): ScheduledEvent {
    return super.schedule(Math.ceil(delayMs), callback);
  }
}

class DataWorld {
  readonly queue = new WholeMillisecondQueue();
  readonly counts = { calls: 0, faults: 0 };
  readonly random: Random;
  readonly eventLog: EventLog;
  readonly store: MemoryStore;
  readonly app: RunningApp;
  readonly owner: AppOwner;
  readonly code: AppCode;
  violation: Violation | undefined;
  record: DataRecord | undefined;
  readonly #options: DataRunOptions;
  readonly #machines: DataMachine[] = [];
  #phase: "setup" | "faults" | "healed" | "done" = "setup";
  #restored: Backup = new Map();
  #recordRevision = 0;

  constructor(options: DataRunOptions, code: AppCode) {
    this.#options = options;
    this.code = code;
    this.random = new Random(options.seed);
    this.eventLog = new EventLog(options.recordsEvents ?? false, () => this.queue.nowMs);
    const time = { offsetMs: 0, wallOffsetMs: 0 };
    this.store = new MemoryStore(new MemberClock(this.queue, new ProcessLife(), time));
    this.store.onChange(() => this.#readRecord());
    this.app = new RunningApp(this);
    this.owner = new AppOwner(this);
  }

  get machine(): DataMachine {
    const pinned = this.#machines.find(({ name }) => name === this.record?.agent);
    return pinned ?? (this.#machines[0] as DataMachine);
  }

  async run(scenario: Scenario, turns: Turns): Promise<void> {
    this.addMachine();
    this.#play(scenario).then(
      () => (this.#phase = "done"),
      (error) => this.report("no exception", error.stack ?? String(error)),
    );
    let checked = "";
    do {
      await turns.settle();
      const { machine, record } = this;
      const state = `${machine.files.version} ${this.#recordRevision} ${this.app.counts.starts}`;
      if (state === checked || this.counts.calls < (this.#options.firstCheckedCall ?? 0)) continue;
      checked = state;
      if (record && !record.isDeleting) await this.app.checkInventory(machine, record, true);
    } while (!this.violation && this.#phase !== "done" && this.queue.runNext(Infinity));
  }

  addMachine(): DataMachine {
    const machine = new DataMachine(`m${this.#machines.length + 1}`, this);
    this.#machines.push(machine);
    machine.turnOn();
    return machine;
  }

  expectRestore(backup: Backup): void {
    this.#restored = backup;
  }

  onBegin(...started: Parameters<RunningApp["begin"]>): void {
    this.app.begin(...started);
  }

  beforeChange(machine: DataMachine, kill: () => void, text: string): void {
    if (this.#phase !== "faults") return;
    const fault = this.#options.faults(++this.counts.calls, text);
    if (!fault) return;
    this.counts.faults++;
    this.eventLog.note("fault", () => `${fault} before call ${this.counts.calls}`);
    this.#inject(fault, machine, kill);
  }

  report(property: string, text: string): void {
    if (!this.violation) this.eventLog.note("checker", () => `${property}: ${text}`);
    this.violation ??= { property, text };
  }

  async #play({ setup, steps, background }: Scenario): Promise<void> {
    const { owner, app } = this;
    for (const step of setup) {
      await owner.perform(step);
      if (owner.failure) this.report("the setup succeeds", owner.failure);
    }
    this.#phase = "faults";
    app.background = background;
    for (const step of steps) await owner.perform(step);
    // The agent removes releases after a deploy has ended.
    await owner.until(() => false, 2_000);
    this.#phase = "healed";
    app.background = undefined;
    this.eventLog.note("fault", () => "all faults are healed");
    for (const machine of this.#machines) machine.setLack(undefined);
    if (owner.expectsApp) await this.#requireServing("without a command");
    app.actEverywhere("append");
    await this.#loseUnsynced();
    await owner.perform({ do: "deploy", keep: allDataPaths });
    if (owner.failure) this.report("recovery", `the last deploy fails: ${owner.failure}`);
    if (!owner.expectsApp) await owner.perform({ do: "start" });
    await this.#requireServing("after the last deploy");
    await this.#loseUnsynced();
    if (this.record) await app.checkInventory(this.machine, this.record, false);
  }

  /** Shows whether the state that the faults have left is durable. */
  async #loseUnsynced(): Promise<void> {
    for (const machine of this.#machines) machine.cutPower(() => false);
    this.app.checkRescued(this.#machines);
    if (this.owner.expectsApp) await this.#requireServing("after a reboot");
  }

  async #requireServing(when: string): Promise<void> {
    const { owner, app } = this;
    if (!(await owner.until(() => app.isServing, recoveryMs)))
      this.report("recovery", `the app does not run ${when}, within ${recoveryMs / 1000} s`);
    if (!(await owner.until(() => app.findDenied() === undefined, recoveryMs)))
      this.report("recovery", `the app's user cannot use ${app.findDenied()} ${when}`);
  }

  #inject(fault: FaultKind, machine: DataMachine, kill: () => void): void {
    switch (fault) {
      case "append":
      case "save":
        return this.app.actEverywhere(fault);
      case "kill":
        return kill();
      case "noBlocks":
      case "noNames":
        machine.setLack(fault === "noBlocks" ? "blocks" : "names");
        return void this.queue.schedule(fullDiskMs, () => machine.setLack(undefined));
      case "syncAndLoseAll":
        this.app.actEverywhere("append");
        return machine.cutPower(() => false);
      case "loseSome":
        return machine.cutPower(() => this.random.chance(0.5));
      case "loseAll":
      case "loseNone":
        return machine.cutPower(() => fault === "loseNone");
    }
  }

  /** Passes the promises and the commands that the record in the store shows to the model. */
  #readRecord(): void {
    const entry = this.store.read([keys.data(appName)]).entries[0];
    if ((entry?.modRevision ?? 0) === this.#recordRevision) return;
    this.#recordRevision = entry?.modRevision ?? 0;
    const [before, record] = [this.record, entry && recordOf(dataRecordSchema, entry)];
    this.record = record;
    this.eventLog.note("store", () => `the data's record is ${JSON.stringify(record)}`);
    const { model } = this.app;
    if (record?.isDeleting) return model.noteDeletion();
    if (record && before && record.agent !== before.agent) model.noteMove();
    if (record?.restoreId && record.restoreId !== before?.restoreId)
      model.noteRestore(this.#restored);
    model.promise(record?.paths ?? []);
  }
}
