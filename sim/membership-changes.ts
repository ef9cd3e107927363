// The operator of a simulated cluster. It adds learners and voters on spare machines, promotes,
// removes and replaces members, and transfers leadership. It makes one membership change at a time.
// The cluster may reject a change, which is not a violation.

import type { Random } from "../src/base/random.ts";
import type { MemberReplica } from "../src/store/member/replica/member-replica.ts";
import type { EventLog } from "./event-log.ts";
import type { Machine } from "./machine.ts";
import type { EventQueue } from "./world/event-queue.ts";

export interface MembershipWorld {
  readonly queue: EventQueue;
  readonly eventLog: EventLog;
  readonly machines: readonly Machine[];
}

export class MembershipChanges {
  readonly #world: MembershipWorld;
  readonly #random: Random;
  readonly #minVoters: number;
  #isBusy = false;
  done = 0;
  /** Members whose removal has been requested, regardless of the outcome. */
  readonly mayBeRemoved = new Set<bigint>();

  /** Whether a change may be in flight. */
  get isBusy(): boolean {
    return this.#isBusy;
  }

  constructor(world: MembershipWorld, random: Random, minVoters = 0) {
    this.#minVoters = minVoters;
    this.#world = world;
    this.#random = random;
  }

  moveLeader(): void {
    const leader = this.#leader();
    if (leader === undefined) return;
    const others = leader.members().filter(({ ID }) => ID !== leader.memberId);
    if (others.length === 0) return;
    const { ID, name } = this.#random.pick(others);
    this.#world.eventLog.note("operator", () => `transfers leadership to ${name}`);
    this.#track(leader.reconfigurer.moveLeader(ID), () => {});
  }

  change(): void {
    const contact = this.#pickReplica();
    // As in etcd, no member can join until the cluster has agreed on a version.
    if (this.#isBusy || contact === undefined || contact.clusterVersion === "") return;
    const corrupt = this.#world.machines.find(({ isCorrupt }) => isCorrupt);
    if (corrupt) {
      this.replace(contact, corrupt);
      return;
    }
    const members = contact.members();
    const spare = this.#world.machines.filter(
      ({ url, state }) =>
        (state === "down" || state === "removed") && !members.some((m) => m.peerURLs.includes(url)),
    );
    const learners = members.filter(({ isLearner }) => isLearner);
    const lasting = members.filter(({ ID, isLearner }) => !isLearner && !this.mayBeRemoved.has(ID));
    const roll = this.#random.float();
    if (learners.length > 0 && roll < 0.6) this.#promote(contact, learners[0]?.ID as bigint);
    else if (spare.length > 0 && members.length < 5 && roll < 0.7) {
      this.#add(contact, this.#random.pick(spare), this.#random.chance(0.7));
    } else if (members.length > 1 && lasting.length > this.#minVoters)
      this.#remove(contact, this.#random.pick([...members]).ID);
  }

  /**
   * Starts members that were added but have never run. This happens if the response to the addition
   * was lost, or if the membership changed again before the member could join.
   */
  startMissing(replica: MemberReplica): void {
    for (const { peerURLs } of replica.members()) {
      const machine = this.#world.machines.find(({ url }) => peerURLs.includes(url));
      if (machine === undefined) continue;
      // The machine was a member with another id, and has been added again.
      if (machine.state === "removed") machine.wipe();
      if (machine.hasData) continue;
      // Without a leader, a peer with an outdated membership would refuse the member forever.
      if (!replica.isLeader && machine.failure?.message.includes("validating peerURLs"))
        machine.rejoins = true;
      this.#startJoining(machine, replica);
    }
  }

  /**
   * Performs the next step in replacing a machine that has lost its data. The first step removes
   * its member, and the second adds the machine again with an empty disk.
   */
  replace(leader: MemberReplica, machine: Machine): void {
    if (this.#isBusy || machine.state !== "down") return;
    const member = leader.members().find(({ peerURLs }) => peerURLs.includes(machine.url));
    if (member) this.#remove(leader, member.ID);
    else this.#add(leader, machine, false);
  }

  #add(contact: MemberReplica, machine: Machine, isLearner: boolean): void {
    this.#world.eventLog.note(
      "operator",
      () => `adds ${machine.name} as a ${isLearner ? "learner" : "voter"}`,
    );
    this.#track(contact.reconfigurer.addMember([machine.url], isLearner), () => {
      machine.wipe();
      this.#startJoining(machine, contact);
    });
  }

  #promote(contact: MemberReplica, id: bigint): void {
    this.#world.eventLog.note("operator", () => `promotes ${id.toString(16)}`);
    this.#track(contact.reconfigurer.promoteMember(id), () => {});
  }

  #remove(contact: MemberReplica, id: bigint): void {
    this.#world.eventLog.note("operator", () => `removes ${id.toString(16)}`);
    this.mayBeRemoved.add(id);
    this.#track(contact.reconfigurer.removeMember(id), () => {});
  }

  #startJoining(machine: Machine, replica: MemberReplica): void {
    if (machine.state !== "down") return;
    const members = replica.members().map(({ name, peerURLs }) => ({
      name: peerURLs.includes(machine.url) ? machine.name : name || (peerURLs[0] as string),
      peerUrls: [...peerURLs],
    }));
    machine.bootstrap = { clusterState: "existing", members };
    machine.start();
  }

  #track<Result>(change: Promise<Result>, onDone: () => void): void {
    this.#isBusy = true;
    change.then(
      () => {
        this.#isBusy = false;
        this.done++;
        this.#world.eventLog.note("operator", () => "the change succeeded");
        onDone();
      },
      (error: Error) => {
        this.#isBusy = false;
        this.#world.eventLog.note("operator", () => `the change failed: ${error.message}`);
      },
    );
    // The promise never settles if the member crashes, so stop waiting after a timeout.
    this.#world.queue.schedule(5000, () => {
      this.#isBusy = false;
    });
  }

  #leader(): MemberReplica | undefined {
    return this.#world.machines.find(({ replica }) => replica?.isLeader)?.replica;
  }

  /** Picks a running, unpaused replica that is in its own member list. */
  #pickReplica(): MemberReplica | undefined {
    const running = this.#world.machines.filter(
      ({ replica, isPaused }) =>
        replica?.members().some(({ ID }) => ID === replica.memberId) && !isPaused,
    );
    return running.length > 0 ? this.#random.pick(running).replica : undefined;
  }
}
