// A machine whose real agent has real releases and kept data, on an in-memory file system.

import { createLogger } from "../../src/base/log/logger.ts";
import type { Random } from "../../src/base/random.ts";
import type { TreeDisk } from "../../src/io/disk/tree-disk.ts";
import type { Flock } from "../../src/io/lock/flock.ts";
import { type Inode, MemoryFileSystem } from "../../src/io/testing/memory-file-system.ts";
import { type CallHooks, memoryTreeDisk } from "../../src/io/testing/memory-tree-disk.ts";
import type { InstanceOptions } from "../../src/scheduler/agent/instance/types.ts";
import { InterruptedRestores } from "../../src/scheduler/agent/kept-data/interrupted-restores.ts";
import { KeptDirectories } from "../../src/scheduler/agent/kept-data/kept-directories.ts";
import type { ReleaseSystem } from "../../src/scheduler/agent/kept-data/release-system.ts";
import { Releases } from "../../src/scheduler/agent/releases/releases.ts";
import { EventWriter } from "../../src/scheduler/shared/store/event-writer.ts";
import type { MemoryStore } from "../../src/scheduler/shared/store/testing/memory-store.ts";
import type { EventLog } from "../event-log.ts";
import { SimMachine, type SimMachineWorld } from "../scheduler/sim-machine.ts";
import type { EventQueue } from "../world/event-queue.ts";
import type { ProcessLife } from "../world/process-life.ts";
import { dataFolder } from "./app-files.ts";
import { simulatedReleaseSystem } from "./release-system.ts";

export interface DataMachineWorld {
  readonly queue: EventQueue;
  readonly random: Random;
  readonly store: MemoryStore;
  readonly eventLog: EventLog;
  onBegin(machine: DataMachine, options: InstanceOptions): void;
  /** Called before each system call that changes or syncs a file. `kill` kills the caller. */
  beforeChange(machine: DataMachine, kill: () => void, text: string): void;
}

const bootMs = 1_000;

export class DataMachine {
  readonly name: string;
  readonly files: MemoryFileSystem;
  /** A disk for checks, whose calls take no time and cause no faults. */
  readonly instantDisk: TreeDisk;
  readonly agent: SimMachine;
  /** The root directory of each extra volume, by its mount point, in the order of mounting. */
  readonly volumes = new Map<string, Inode>();
  /** The processes other than the agent that a power cut ends. */
  readonly commands = new Set<() => void>();
  readonly #world: DataMachineWorld;
  #lockHolder: ProcessLife | undefined;
  #ids = 0;
  #isOn = false;

  constructor(name: string, world: DataMachineWorld) {
    const { queue, random, store, eventLog } = world;
    this.name = name;
    this.#world = world;
    this.files = new MemoryFileSystem(() => store.clock.wallNow());
    this.files.makeDirectories(dataFolder, 0o755);
    this.files.syncVolume();
    this.instantDisk = memoryTreeDisk(this.files);
    const write = (line: string) => {
      const { msg, error = "" } = JSON.parse(line);
      eventLog.note(name, () => `${msg} ${error}`);
    };
    const log = createLogger({ level: "info", format: "json", write, now: () => 0 });
    this.agent = new SimMachine(
      { name, labels: {}, leaseTtlMs: 20_000, offsetMs: 0 },
      {
        ...{ queue, random, store },
        ...(eventLog.isEnabled && { log }),
        onCommit: () => {},
        onBegin: (_, options) => world.onBegin(this, options),
        openReleases: (agent) => this.#openReleases(agent),
      },
    );
  }

  get identity(): string {
    return `id of ${this.name}`;
  }

  /** Returns the disk and the users of one process. `kill` must end `life`. */
  systemOf(life: ProcessLife, kill: () => void): ReleaseSystem {
    const { queue, random, eventLog } = this.#world;
    const { files } = this;
    const hooks: CallHooks = {
      wait(isChange) {
        if (!isChange && !life.isOver) return undefined;
        return new Promise((done) => queue.schedule(random.below(2), () => life.deliver(done)));
      },
      beforeChange: (call, paths) => {
        if (!life.isOver) this.#world.beforeChange(this, kill, [call, ...paths].join(" "));
        if (life.isOver) throw new Error("the process has died");
        const show = (path: string) => files.withoutDescriptor(path).replace(`${dataFolder}/`, "");
        eventLog.note("disk", () => `${call} ${paths.map(show).join(" ")}`);
      },
    };
    const randomId = () => `id${++this.#ids}`;
    return simulatedReleaseSystem(files, memoryTreeDisk(files, hooks), hooks, randomId);
  }

  /** Takes the lock of restores, which a process holds until it releases it or dies. */
  lockRestores(life: ProcessLife): Flock {
    if (this.#lockHolder?.isOver === false) return { isHeld: false, release: () => {} };
    this.#lockHolder = life;
    const release = () => {
      if (this.#lockHolder === life) this.#lockHolder = undefined;
    };
    return { isHeld: true, release };
  }

  killAgent(): void {
    this.agent.kill();
    this.#world.queue.schedule(bootMs, () => void (this.#isOn && this.agent.start()));
  }

  turnOff(): void {
    this.#isOn = false;
    this.cutPower(() => false);
  }

  turnOn(): void {
    this.#isOn = true;
    void this.agent.start();
  }

  /** Calls `survives` for each unsynced change, and boots again. */
  cutPower(survives: () => boolean): void {
    this.agent.powerOff();
    for (const kill of this.commands) kill();
    this.files.cutPower(survives);
    this.killAgent();
  }

  /** Fills all volumes, or frees them again. */
  setLack(lacks: "blocks" | "names" | undefined): void {
    for (const { volume } of [this.files.root, ...this.volumes.values()]) volume.lacks = lacks;
  }

  #openReleases(agent: Parameters<NonNullable<SimMachineWorld["openReleases"]>>[0]): Releases {
    const { life, identity, store, clock, log } = agent;
    const common = { ...this.systemOf(life, () => this.killAgent()), store, clock, log };
    const events = new EventWriter(`${this.name}-data`, common);
    const options = { dataFolder, agent: this.name, identity };
    const kept = new KeptDirectories(options, { ...common, events });
    const lock = async () => this.lockRestores(life);
    void new InterruptedRestores(options, { ...common, events, lock }).poll();
    return new Releases(dataFolder, { ...common, kept });
  }
}
