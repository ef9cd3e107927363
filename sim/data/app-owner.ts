// Performs the owner's steps of a scenario with Portal's real commands.

import { OperationError } from "../../src/base/operation-error.ts";
import { delay } from "../../src/io/time/delay.ts";
import type { CreateRequest } from "../../src/scheduler/commands/api/worker-requests.ts";
import { changeData } from "../../src/scheduler/commands/data/change-data.ts";
import { type DeployObserver, deploy } from "../../src/scheduler/commands/deploy/deploy.ts";
import { outcomeOf } from "../../src/scheduler/commands/view/change-outcome.ts";
import { ClusterWatch } from "../../src/scheduler/commands/view/cluster-watch.ts";
import { rollBackWorker } from "../../src/scheduler/commands/workers/roll-back.ts";
import { storeSplitArchive } from "../../src/scheduler/shared/artifacts/stored-artifacts.ts";
import { findWorker } from "../../src/scheduler/shared/changes/find-worker.ts";
import {
  type Author,
  type Changed,
  restartWorker,
  stopWorker,
} from "../../src/scheduler/shared/changes/worker-changes.ts";
import { ControlError } from "../../src/scheduler/shared/model/control-error.ts";
import type { DataRecord } from "../../src/scheduler/shared/model/kept-data.ts";
import { keys } from "../../src/scheduler/shared/model/keys.ts";
import { putJson } from "../../src/scheduler/shared/store/store.ts";
import type { MemoryStore } from "../../src/scheduler/shared/store/testing/memory-store.ts";
import type { EventLog } from "../event-log.ts";
import type { AppCode } from "./app-code.ts";
import { appName, dataFolder } from "./app-files.ts";
import type { DataMachine } from "./data-machine.ts";
import { leaveStrays, moveToVolume } from "./owner-files.ts";
import { users } from "./release-system.ts";
import { type Backup, runRestore } from "./restore-command.ts";
import type { RunningApp } from "./running-app.ts";
import type { Deploy, Step } from "./steps.ts";

export interface AppOwnerWorld {
  readonly store: MemoryStore;
  readonly eventLog: EventLog;
  readonly app: RunningApp;
  readonly code: AppCode;
  /** The machine that has the data. */
  readonly machine: DataMachine;
  readonly record: DataRecord | undefined;
  /** Starts a further machine. */
  addMachine(): DataMachine;
  /** Reports the backup that the next commit of a restore stands for. */
  expectRestore(backup: Backup): void;
}

const maxWaitMs = 120_000;
const pollMs = 250;

export class AppOwner {
  readonly counts = { deploys: 0, failedCommands: 0, restores: 0 };
  /** Whether the app has been deployed, and the owner has not stopped it since. */
  expectsApp = false;
  /** Why the latest step has failed, if it has. */
  failure: string | undefined;
  readonly #world: AppOwnerWorld;
  readonly #author: Author;
  #version = 0;
  #hasSeeds = false;
  #isPlain = false;
  #backup: Backup | undefined;

  constructor(world: AppOwnerWorld) {
    const { store } = world;
    this.#world = world;
    const now = () => store.clock.wallNow();
    this.#author = { store: store.client(), by: "sim", now, events: { write: async () => {} } };
  }

  /** A command that Portal refuses, or that fails with a message for the user, is not a violation. */
  async perform(step: Step): Promise<void> {
    const { eventLog } = this.#world;
    eventLog.note("owner", () => JSON.stringify(step));
    this.failure = undefined;
    await this.#perform(step).catch((error) => {
      if (!(error instanceof ControlError || error instanceof OperationError)) throw error;
      this.counts.failedCommands++;
      this.failure = error.message;
      eventLog.note("owner", () => `the command fails: ${error.message}`);
    });
  }

  /** Resolves to false if the condition does not hold within the time limit. */
  async until(holds: () => boolean | Promise<boolean>, limitMs = maxWaitMs): Promise<boolean> {
    for (let waitedMs = 0; waitedMs < limitMs; waitedMs += pollMs) {
      if (await holds()) return true;
      await this.#sleep(pollMs);
    }
    return false;
  }

  async #perform(step: Step): Promise<unknown> {
    const { app, machine } = this.#world;
    switch (step.do) {
      case "write":
        if (this.expectsApp) await this.until(() => app.isServing, 30_000);
        return app.act(step.verb, step.path);
      case "deploy":
        return this.#deploy(step);
      case "rollBack":
        return this.#wait(await rollBackWorker(this.#author, appName));
      case "restart":
        return this.#wait(await restartWorker(this.#author, appName));
      case "stop":
      case "start":
        return this.#setStopped(step.do === "stop");
      case "moveToVolume":
        return this.#whileStopped(async () => this.#withSpace(() => moveToVolume(machine, step)));
      case "leaveStrays":
        return this.#withSpace(() => leaveStrays(machine));
      case "forgetVolumes":
        return this.#forgetVolumes(step.meanwhile);
      case "deleteData":
        return this.#whileStopped(async () => {
          await changeData(this.#author, appName, { action: "delete" });
          await this.until(() => this.#world.record === undefined);
        });
      case "acceptData":
        return this.#whileStopped(async () => {
          await changeData(this.#author, appName, { action: "move", agent: machine.name });
        });
      case "backUp":
        this.#backup = app.model.snapshot();
        return;
      case "restore":
        return this.#restore(machine);
      case "restoreElsewhere":
        return this.#restoreElsewhere();
      case "reboot":
        machine.cutPower(() => false);
        return this.#sleep(3_000);
      case "killAgent":
        machine.killAgent();
        return this.#sleep(3_000);
      case "killApp":
        machine.agent.processes.killWhere(({ worker }) => worker === appName);
        return this.#sleep(3_000);
      case "skipDay":
        // Carried assets expire, and the agent prunes when it starts.
        machine.agent.time.wallOffsetMs += 25 * 3_600_000;
        return this.#perform({ do: "killAgent" });
      case "upgrade":
        return this.#upgrade();
    }
  }

  async #deploy(step: Deploy): Promise<void> {
    const { code, eventLog } = this.#world;
    const { store } = this.#author;
    if (!step.isSameCode) [this.#version, this.#hasSeeds] = [this.#version + 1, !!step.hasSeeds];
    this.#isPlain ||= !!step.isPlain;
    const archive = code(this.#version, this.#hasSeeds);
    const upload = () => storeSplitArchive(store, archive);
    const note = async (_: unknown, line: string) => eventLog.note("owner", () => line);
    const observer: DeployObserver = {
      note: (line) => void note(undefined, line),
      onCommit: note,
      onRollback: note,
      wait: (changed) => this.#wait(changed),
    };
    const readCode = async () => ({ sha256: archive.sha256, upload });
    const settings = { replace: () => settingsOf(step, this.#isPlain) };
    const { record } = await deploy(this.#author, { name: appName, readCode, settings }, observer);
    this.counts.deploys++;
    this.expectsApp = !record.stopped && !step.crashes;
  }

  async #wait(changed: Changed): Promise<void> {
    const { store, now } = this.#author;
    await using watch = new ClusterWatch(
      store,
      this.#world.store.clock,
      new AbortController().signal,
    );
    await watch.load();
    for (const endMs = now() + maxWaitMs; ; await watch.next()) {
      const outcome = outcomeOf(watch.cluster, changed, this.#world.store.clock.now());
      if (outcome.state === "succeeded") return;
      if (outcome.state !== "pending" || now() > endMs)
        throw new OperationError(JSON.stringify(outcome));
    }
  }

  async #setStopped(isStopped: boolean): Promise<void> {
    const changed = await stopWorker(this.#author, appName, isStopped);
    this.expectsApp = false;
    await this.#wait(changed);
    this.expectsApp = !isStopped && !changed.record.spec.environment.CRASHES;
  }

  async #whileStopped(work: () => Promise<void>): Promise<void> {
    const wasRunning = (await findWorker(this.#author.store, appName))?.record.stopped === false;
    const { expectsApp } = this;
    try {
      await this.#setStopped(true);
      // No person is as fast as the agent's work after a stop.
      await this.#sleep(5_000);
      if (this.#world.app.isStopped) await work();
    } finally {
      if (wasRunning)
        await this.#setStopped(false).finally(() => Object.assign(this, { expectsApp }));
    }
  }

  #withSpace(work: () => void): void {
    this.#world.machine.setLack(undefined);
    work();
  }

  async #forgetVolumes(meanwhile: Step | undefined): Promise<void> {
    const { machine, app } = this.#world;
    // The agent cannot know a volume that the app has never run with.
    if (machine.volumes.size === 0 || !(await this.until(() => app.isServing, 30_000))) return;
    machine.cutPower(() => false);
    for (const top of machine.volumes.values()) machine.files.unmount(top);
    await this.#sleep(10_000);
    if (meanwhile) await this.perform(meanwhile);
    for (const [point, top] of machine.volumes) machine.files.mount(point, top);
    this.#world.eventLog.note("owner", () => "mounts the volumes");
  }

  async #upgrade(): Promise<void> {
    const { machine, store, record } = this.#world;
    const { agent, identity, directory, paths } = record ?? {};
    machine.killAgent();
    machine.files.remove(`${dataFolder}/links/${appName}.json`);
    machine.files.syncVolume();
    store.commit([], [putJson(keys.data(appName), { agent, identity, directory, paths })]);
    await this.#sleep(3_000);
  }

  async #restore(machine: DataMachine): Promise<void> {
    if (!this.#backup?.size) return;
    this.#world.expectRestore(this.#backup);
    await runRestore(machine, this.#backup, {
      store: this.#world.store,
      wait: (it) => this.#wait(it),
    });
    this.counts.restores++;
  }

  /** Restores the app on a new machine while the old one is off, and then lets that one return. */
  async #restoreElsewhere(): Promise<void> {
    if (!this.#backup?.size) return;
    const lost = this.#world.machine;
    lost.turnOff();
    const machine = this.#world.addMachine();
    await this.#sleep(60_000);
    await this.#restore(machine).finally(() => lost.turnOn());
    await this.#sleep(10_000);
  }

  #sleep(durationMs: number): Promise<void> {
    return delay(this.#world.store.clock, durationMs);
  }
}

function settingsOf(
  { keep, crashes, migrates, overlaps, hasMailer, user = 0 }: Deploy,
  isPlain: boolean,
): CreateRequest {
  const run = { command: ["run"] };
  return {
    run,
    user: users[user],
    assets: ["assets"],
    ...(!isPlain && {
      processes: hasMailer ? { mailer: { run, update: { healthyMs: 500 } } } : {},
    }),
    update: { order: overlaps ? "start-first" : "stop-first", healthyMs: 500, deadlineMs: 40_000 },
    ...(keep.length > 0 && { keep: [...keep] }),
    ...(crashes && { environment: { CRASHES: "1" } }),
    ...(migrates && { releaseCommand: "migrate" }),
  };
}
