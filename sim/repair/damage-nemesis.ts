// Damages the files of a simulated cluster, while the ordinary nemesis injects its faults. Random
// damage rarely hits an entry with few copies, so most scenarios first arrange for one.

import type { Random } from "../../src/base/random.ts";
import { type Message, MessageType } from "../../src/store/raft/message.ts";
import { Caller, type ClientWorld } from "../clients.ts";
import type { Machine } from "../machine.ts";
import type { NemesisWorld } from "../nemesis.ts";
import {
  applyDamage,
  type Backup,
  type DamageTarget,
  drawDamage,
  filesOn,
  isAt,
  takeBackup,
  withDamage,
} from "./file-damage.ts";
import {
  type Files,
  hasSegmentHeader,
  readHoldings,
  segmentPaths,
  votePath,
  walFolder,
} from "./read-holdings.ts";
import type { RepairOracle } from "./repair-oracle.ts";

const scenarios = [
  "oneMember",
  "allMembers",
  "allDatabases",
  "differentGaps",
  "bareMajority",
  "witnessInQuorum",
  "forgottenVote",
  "powerCut",
  "duringRepair",
] as const;

export type Scenario = (typeof scenarios)[number];

const logTargets: readonly DamageTarget[] = ["tail", "tail", "tail", "segment", "directory"];
const databaseTargets: readonly DamageTarget[] = ["table", "table", "manifest"];
const allTargets: readonly DamageTarget[] = [...logTargets, ...databaseTargets, "table", "vote"];
const maxBackups = 4;
const maxDraws = 4;
const coldKeys = 9;
/** The members have published their client URLs by this entry. */
const publishedIndex = 20;

export class DamageNemesis {
  /** How often each scenario, target and method has occurred. */
  readonly counts: Record<string, number> = {};
  readonly #world: NemesisWorld & ClientWorld;
  readonly #oracle: RepairOracle;
  readonly #random: Random;
  readonly #backups = new Map<bigint, Backup[]>();
  /** Sees each message until it returns true. */
  #trigger: ((message: Message) => boolean) | undefined;
  #isHealed = false;

  constructor(
    world: NemesisWorld & ClientWorld,
    oracle: RepairOracle,
    random: Random,
    only?: readonly Scenario[],
  ) {
    this.#world = world;
    this.#oracle = oracle;
    this.#random = random;
    const chosen = only ?? random.shuffle([...scenarios]).slice(0, random.between(1, 4));
    const maxPauseMs = random.pick([1500, 3000, 5000]);
    const next = (): void => {
      this.#play(random.pick(chosen));
      this.#after(100, maxPauseMs, next);
    };
    this.#after(800, 2500, next);
    this.#takeBackups();
    if (chosen.includes("allDatabases"))
      this.#after(1200, 1500, () => this.#writeColdKeys(coldKeys));
  }

  /**
   * Ends the damage. A member whose WAL no longer names it needs a serving peer or `--rejoin`, so it
   * gets the flag if no peer that knows it is serving.
   */
  heal(): void {
    this.#isHealed = true;
    for (const machine of this.#members) {
      const files = filesOn(machine.disk, "visible");
      const hasVoteRecord = files.has(votePath) && !this.#oracle.badVoteRecords.has(machine);
      if (machine.replica || hasVoteRecord || hasSegmentHeader(files)) continue;
      const isKnownTo = (peer: Machine) =>
        peer.replica?.membership.get(machine.memberId) && this.#oracle.isFit(peer);
      if (this.#members.some(isKnownTo)) continue;
      machine.crash(false);
      machine.rejoins = true;
    }
  }

  /** Damages keys or values on all these machines at the same moment. Usually they all notice at once. */
  damageDatabases(machines: readonly Machine[]): void {
    const random = this.#random;
    const hit = machines.filter((one) => this.#damage(one, ["rows"], 3 * maxDraws));
    if (hit.length === machines.length) this.#count("allDatabases");
    if (random.chance(0.7)) for (const { replica } of hit) replica?.scrub().catch(() => {});
    if (random.chance(0.2)) for (const machine of hit) this.#stop(machine, 0, 600);
  }

  noteMessage(message: Message): void {
    if (this.#trigger?.(message)) this.#trigger = undefined;
  }

  get #members(): Machine[] {
    return this.#world.machines.filter(({ hasData, state }) => hasData && state !== "removed");
  }

  #play(scenario: Scenario): void {
    const members = this.#random.shuffle(this.#members);
    const [first] = members;
    if (first === undefined) return;
    this.#world.eventLog.note("world", () => `scenario: ${scenario}`);
    switch (scenario) {
      case "oneMember":
        return this.#damageSome([first], allTargets, 0.4);
      case "allMembers":
        return this.#damageSome(members, allTargets, this.#random.pick([0, 0.5, 1]));
      case "allDatabases":
        return this.damageDatabases(members);
      case "differentGaps":
        return this.#damageSome(members, ["tail"], 1);
      case "bareMajority":
      case "witnessInQuorum":
        return this.#shrinkToMajority(members, scenario);
      case "forgottenVote":
        return this.#forgetVote();
      case "powerCut":
        return this.#cutPowerDuringWrite();
      case "duringRepair":
        this.#damageSome([first], allTargets, 0.4);
        return this.#disturbRepair(first, this.#world.queue.nowMs + 2500);
    }
  }

  #damageSome(machines: Machine[], targets: readonly DamageTarget[], stopChance: number): void {
    for (const machine of machines)
      if (this.#random.chance(stopChance)) this.#stop(machine, 0, 600);
    for (const machine of machines) {
      do this.#damage(machine, targets);
      while (this.#random.chance(0.3));
    }
  }

  /**
   * Lets a bare majority commit writes. One holder is damaged, the others leave, and the damaged one
   * then forms a majority with the members that lack the writes.
   */
  #shrinkToMajority(members: Machine[], scenario: Scenario): void {
    const random = this.#random;
    const followers = members.filter(({ replica }) => !replica?.isLeader);
    if (followers.length === members.length) return;
    const behind = followers.slice(0, (members.length - 1) >> 1);
    const [victim, ...holders] = members.filter((one) => !behind.includes(one)) as [Machine];
    this.#separate(behind);
    const isWitness = scenario === "witnessInQuorum";
    if (isWitness) this.#damage(victim, databaseTargets);
    this.#after(100, isWitness ? 2000 : 700, () => {
      this.#count(scenario);
      this.#stop(victim, 0, 200);
      if (!isWitness) this.#damage(victim, logTargets);
      this.#world.peers.network.open();
      if (random.chance(0.5)) this.#separate(holders);
      else for (const holder of holders) this.#stop(holder, 2000, 4000);
      if (random.chance(0.4)) this.#after(250, 600, () => this.#stop(victim, 0, 100));
      this.#after(2000, 4000, () => this.#world.peers.network.open());
    });
  }

  /** Forces an election. A voter then loses its vote, and only the candidate knows of that term. */
  #forgetVote(): void {
    const leader = this.#members.find(({ replica }) => replica?.isLeader);
    if (leader) this.#separate([leader]);
    this.#trigger = ({ type, reject, from, to }) => {
      const voter = this.#members.find(({ memberId }) => memberId === from);
      if (type !== MessageType.voteResp || reject || !voter) return false;
      this.#after(0, this.#random.pick([0, 20, 300]), () => {
        this.#count("forgottenVote");
        this.#stop(voter, 0, 50);
        if (this.#random.chance(0.6)) this.#damage(voter, ["directory"]);
        else for (const target of ["vote", "tail"] as const) this.#damage(voter, [target]);
        this.#world.peers.network.open();
        this.#separate(this.#members.filter(({ memberId }) => memberId === to));
        this.#after(1000, 3000, () => this.#world.peers.network.open());
      });
      return true;
    };
  }

  #cutPowerDuringWrite(): void {
    this.#trigger = ({ type, entries }) => {
      if (type !== MessageType.app || entries.length === 0) return false;
      this.#after(0.5, 2.5, () => {
        this.#count("powerCut");
        for (const machine of this.#members) this.#stop(machine, 0, 600, true);
      });
      return true;
    };
  }

  /** Waits until the machine repairs something, and then strikes it or a peer. */
  #disturbRepair(machine: Machine, deadlineMs: number): void {
    const random = this.#random;
    this.#after(0, 30, () => {
      if (machine.state === "down" || machine.repairStatus.damages.length === 0) {
        if (this.#world.queue.nowMs < deadlineMs) this.#disturbRepair(machine, deadlineMs);
        return;
      }
      this.#count("duringRepair");
      this.#after(0, random.pick([0, 30, 500]), () => {
        const victim = random.chance(0.7) ? machine : random.pick([machine, ...this.#members]);
        if (random.chance(0.3)) victim.disk.writesUntilCrash = random.below(8);
        else if (random.chance(0.5)) this.#stop(victim, 0, 200);
        else this.#damageSome([victim], allTargets, 0.5);
        if (random.chance(0.5)) this.#disturbRepair(machine, deadlineMs);
      });
    });
  }

  #damage(machine: Machine, targets: readonly DamageTarget[], draws = maxDraws): boolean {
    const random = this.#random;
    const { disk, memberId, hasData } = machine;
    const backups = this.#backups.get(memberId);
    for (let draw = 0; hasData && draw < draws; draw++) {
      const target = random.pick(targets);
      const backup = backups && random.pick(backups);
      const damage = drawDamage(random, target, filesOn(disk, "visible"), backup);
      if (damage === undefined) continue;
      const { method, path, offset } = damage;
      if (target === "directory" || damage.backup) this.#stop(machine, 0, 600, false);
      const isAnnounced = method === "revert" && isAt(walFolder, path) && random.chance(0.6);
      const rejoins = isAnnounced || looksNew(withDamage(filesOn(disk, "durable"), damage));
      if (!this.#oracle.admit(machine, damage, rejoins)) continue;
      applyDamage(disk, damage);
      machine.rejoins ||= rejoins;
      for (const name of [target, method, machine.state === "down" ? "stopped" : "running"])
        this.#count(`damage.${name}`);
      const place = offset === undefined ? path : `${path} at byte ${offset}`;
      this.#world.eventLog.note(machine.name, () => `damage: ${method} ${place}`);
      return true;
    }
    return false;
  }

  #stop(machine: Machine, minMs: number, maxMs: number, isPowerLost = this.#random.chance(0.5)) {
    machine.crash(isPowerLost);
    this.#after(minMs, maxMs, () => machine.start());
  }

  #separate(group: readonly Machine[]): void {
    const { machines, peers, eventLog } = this.#world;
    eventLog.note("world", () => `separates ${group.map(({ name }) => name).join(" and ")}`);
    for (const { name } of group) {
      for (const other of machines.filter((one) => !group.includes(one))) {
        peers.network.cut(name, other.name);
        peers.network.cut(other.name, name);
      }
    }
  }

  /** The clients' keys are all hot, so their whole history would fit in a block or two. */
  #writeColdKeys(count: number): void {
    const caller = new Caller("cold", this.#world, this.#random);
    caller.switchMachine();
    const put = {
      kind: "put",
      key: `c${count}`,
      value: `${count}`.repeat(2100),
      lease: 0n,
    } as const;
    caller.call({ kind: "write", compares: [], success: [put], failure: [] }, () => {
      if (count > 1) return this.#after(0, 10, () => this.#writeColdKeys(count - 1));
      for (const { replica } of this.#members)
        if (!replica?.store.openTxn) replica?.store.flush(replica.appliedIndex).catch(() => {});
    });
  }

  #takeBackups(): void {
    this.#after(100, 1200, () => {
      for (const machine of this.#members) {
        const { memberId, disk, replica } = machine;
        if (replica === undefined || this.#oracle.badVoteRecords.has(machine)) continue;
        const backups = [...(this.#backups.get(memberId) ?? []), takeBackup(disk)];
        this.#backups.set(memberId, backups.slice(-maxBackups));
      }
      this.#takeBackups();
    });
  }

  #after(minMs: number, maxMs: number, action: () => void): void {
    this.#world.queue.schedule(minMs + this.#random.float() * (maxMs - minMs), () => {
      if (!this.#isHealed) action();
    });
  }

  #count(name: string): void {
    this.counts[name] = (this.counts[name] ?? 0) + 1;
  }
}

/** Returns true if the files look like a new or a half-restored member's, so that it needs `--rejoin`. */
function looksNew(files: Files): boolean {
  return (
    segmentPaths(files).length === 0 && (readHoldings(files).databaseIndex ?? 0) < publishedIndex
  );
}
