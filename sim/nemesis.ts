// The nemesis, which injects faults into a simulated cluster. The seed determines the kind, time
// and target of each fault. Each run uses only a subset of the fault kinds, so that every kind is
// frequent in some runs (swarm testing). `heal` ends the fault injection.

import type { Random } from "../src/base/random.ts";
import { systemError } from "../src/io/testing/memory-disk.ts";
import type { Story } from "./event-log.ts";
import type { Machine } from "./machine.ts";
import type { MembershipChanges } from "./membership-changes.ts";
import type { EventQueue } from "./world/event-queue.ts";
import type { PeerNetwork } from "./world/peer-network.ts";

export interface FaultsWorld {
  readonly queue: EventQueue;
  readonly story: Story;
  readonly peers: PeerNetwork;
  readonly machines: readonly Machine[];
  readonly changes: MembershipChanges;
}

const kinds = [
  "kill",
  "powerLoss",
  "tornWrite",
  "close",
  "pause",
  "cutOff",
  "split",
  "openNetwork",
  "badNetwork",
  "slowDisk",
  "diskError",
  "fullDisk",
  "databaseError",
  "damage",
  "wallClock",
  "moveLeader",
  "members",
] as const;

export type FaultKind = (typeof kinds)[number];

export class Faults {
  readonly counts = new Map<FaultKind, number>();
  readonly #world: FaultsWorld;
  readonly #random: Random;
  readonly #kinds: FaultKind[];
  readonly #intervalMs: number;
  #isOver = false;
  #hasDamaged = false;

  constructor(world: FaultsWorld, random: Random, only?: readonly FaultKind[]) {
    this.#world = world;
    this.#random = random;
    // Choose a subset of the fault kinds, and always include the one that heals network partitions.
    this.#kinds = random.shuffle([...kinds]).slice(0, random.between(3, 9));
    this.#kinds.push("openNetwork");
    if (random.chance(0.3)) this.#kinds.push("members", "members", "moveLeader");
    if (random.chance(0.3)) this.#kinds.push("pause", "pause");
    if (only) this.#kinds = [...only];
    this.#intervalMs = random.pick([400, 900, 2000]);
    this.#next();
  }

  /**
   * Stops injecting faults, repairs the network and the disks, and resumes or restarts the
   * machines.
   */
  heal(): void {
    this.#isOver = true;
    const { peers, machines, story } = this.#world;
    story.note("world", () => "all faults are healed");
    peers.network.heal();
    for (const machine of machines) {
      this.#mendDisk(machine);
      machine.speed.maxMs = 2;
      if (machine.isPaused) machine.life.resume();
      if (machine.starts > 0) machine.start();
    }
  }

  #next(): void {
    this.#world.queue.schedule(this.#random.float() * 2 * this.#intervalMs, () => {
      if (this.#isOver) return;
      const kind = this.#random.pick(this.#kinds);
      this.counts.set(kind, (this.counts.get(kind) ?? 0) + 1);
      this.#cause(kind);
      this.#next();
    });
  }

  /**
   * Picks a running machine, with a bias towards the leader because faults there are the most
   * disruptive.
   */
  #target(): Machine | undefined {
    const { machines } = this.#world;
    const running = machines.filter(({ replica }) => replica !== undefined);
    const leader = running.find(({ replica }) => replica?.isLeader);
    if (leader && this.#random.chance(0.4)) return leader;
    return running.length > 0 ? this.#random.pick(running) : undefined;
  }

  #cause(kind: FaultKind): void {
    const machine = this.#target();
    if (machine === undefined) return;
    const random = this.#random;
    const { peers, story, changes } = this.#world;
    switch (kind) {
      case "kill":
      case "powerLoss":
        machine.crash(kind === "powerLoss");
        return this.#restartLater(machine);
      case "tornWrite":
        machine.disk.writesUntilCrash = random.between(0, 6);
        return;
      case "close":
        void machine.close().then(() => this.#restartLater(machine));
        return;
      case "pause":
        return this.#pause(machine);
      case "cutOff":
        return this.#cutOff(machine, random.pick(["both", "in", "out"]));
      case "split":
        return this.#split();
      case "openNetwork":
        story.note("world", () => "the network is healed");
        return peers.network.heal();
      case "badNetwork":
        return this.#worsenNetwork();
      case "slowDisk":
        machine.speed.maxMs = random.pick([2, 20, 200, 1000]);
        story.note(machine.name, () => `disk latency is now up to ${machine.speed.maxMs} ms`);
        return;
      case "diskError":
      case "fullDisk":
      case "databaseError":
        return this.#damageDisk(machine, kind);
      case "damage":
        return this.#damageLog(machine);
      case "wallClock":
        machine.time.wallOffsetMs += random.between(-100_000, 100_000);
        return;
      case "moveLeader":
        return changes.moveLeader();
      case "members":
        return changes.change();
    }
  }

  #restartLater(machine: Machine): void {
    this.#world.queue.schedule(this.#random.float() * 2500, () => machine.start());
  }

  #pause(machine: Machine): void {
    const { life } = machine;
    if (life.isPaused) return;
    const ms = this.#random.float() * this.#random.pick([600, 3500, 6000]);
    this.#world.story.note(machine.name, () => `is paused for ${ms.toFixed(0)} ms`);
    life.pause();
    this.#world.queue.schedule(ms, () => {
      if (life.isOver || !life.isPaused) return;
      this.#world.story.note(machine.name, () => "is resumed");
      life.resume();
    });
  }

  #cutOff(machine: Machine, which: "both" | "in" | "out"): void {
    const { story, peers, machines } = this.#world;
    story.note("world", () => `${machine.name} is isolated (direction: ${which})`);
    for (const { name } of machines) {
      if (name === machine.name) continue;
      if (which !== "in") peers.network.cut(machine.name, name);
      if (which !== "out") peers.network.cut(name, machine.name);
    }
  }

  #split(): void {
    const { story, peers, machines } = this.#world;
    const names = this.#random.shuffle(machines.map(({ name }) => name));
    const few = names.slice(0, this.#random.between(1, Math.max(1, names.length >> 1)));
    story.note(
      "world",
      () => `the network is partitioned between ${few.join(" and ")} and the other machines`,
    );
    for (const a of few) {
      for (const b of names) {
        if (few.includes(b)) continue;
        peers.network.cut(a, b);
        peers.network.cut(b, a);
      }
    }
  }

  #worsenNetwork(): void {
    const random = this.#random;
    const { network } = this.#world.peers;
    network.conditions = {
      delayMinMs: 0.2,
      delayMaxMs: random.pick([2, 20, 200]),
      loss: random.pick([0, 0.05, 0.3]),
      duplicate: random.pick([0, 0.1, 0.3]),
      straggle: random.pick([0, 0.05, 0.3]),
    };
    this.#world.story.note("world", () => `network: ${JSON.stringify(network.conditions)}`);
  }

  /**
   * Corrupts a member's WAL, which forces its replacement. This happens at most once per run, and
   * only if the other voters form a quorum.
   */
  #damageLog(machine: Machine): void {
    const voters = machine.replica?.members().filter(({ isLearner }) => !isLearner) ?? [];
    if (this.#hasDamaged || voters.length < 3 || this.#world.changes.isBusy) return;
    // This member may not have applied a removal yet. If only two voters remain, neither can be
    // replaced.
    if (voters.filter(({ ID }) => !this.#world.changes.mayBeRemoved.has(ID)).length < 3) return;
    this.#hasDamaged = true;
    machine.crash(false);
    void machine.damageLog(this.#random).then(() => this.#restartLater(machine));
  }

  #damageDisk(machine: Machine, kind: "diskError" | "fullDisk" | "databaseError"): void {
    const { disk, name } = machine;
    const { queue, story } = this.#world;
    story.note(name, () => `disk: ${kind}`);
    if (kind === "databaseError") {
      const code = this.#random.pick(["ENOSPC", "EDQUOT", "EIO"]);
      disk.fault = (_, path) =>
        path.includes("/tables/") && this.#random.chance(0.5) ? systemError(code, path) : undefined;
    } else if (kind === "fullDisk") {
      disk.capacityBytes = 2 ** 40;
      disk.capacityBytes = 2 ** 40 - disk.availableBytes(2 ** 40) + this.#random.below(4000);
    } else {
      disk.fault = (operation) =>
        operation === "write" || operation === "datasync" ? systemError("EIO", name) : undefined;
    }
    queue.schedule(this.#random.float() * 2500, () => {
      this.#mendDisk(machine);
      machine.start();
    });
  }

  #mendDisk({ disk }: Machine): void {
    disk.fault = () => undefined;
    disk.capacityBytes = Number.POSITIVE_INFINITY;
    disk.writesUntilCrash = Number.POSITIVE_INFINITY;
  }
}
