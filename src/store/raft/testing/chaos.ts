// Runs a Raft group under a random schedule that is determined by a seed. Any member may take the
// next step, and any member may crash between two steps. Messages may be delayed, duplicated,
// dropped or reordered. There is no shared clock, so members tick at arbitrary rates.

import { assert } from "../../../base/assert.ts";
import { Random } from "../../../base/random.ts";
import { ConfChange, ConfChangeV2 } from "../../../wire/generated/raft.ts";
import { allVoters, applyChange } from "../confchange/changer.ts";
import { decodeMembershipChange } from "../confchange/conf-change.ts";
import { noAbsences } from "../doubt/absences.ts";
import { type ConfState, emptyConfState, type Message } from "../message.ts";
import { EntryType, type Proposal } from "../types.ts";
import { SafetyChecker } from "./safety-checker.ts";
import { configOf, isSnapshotMessage, type MemberSettings, TestMember } from "./test-member.ts";

/** Maximum number of messages in the network. Further messages are dropped. */
const maxInFlight = 400;
const maxFairRounds = 2_000;

export class Chaos {
  readonly members: readonly TestMember[];
  readonly checker = new SafetyChecker();
  readonly #random: Random;
  #network: Message[] = [];
  /**
   * True with preVote or checkQuorum. Without them, a former voter with a higher term ignores the
   * leader permanently.
   */
  readonly #recoversFromHighTerms: boolean;
  /** The average number of steps between changes of the fault profile. */
  readonly #profileSteps: number;
  #lossRate = 0;
  #crashRate = 0;
  readonly #slowDisks = new Set<bigint>();
  readonly #slowAppliers = new Set<bigint>();
  /** The partition of each member. Only members in the same partition can communicate. */
  #partition = new Map<bigint, number>();
  #proposed = 0;

  constructor(seed: number) {
    this.#random = new Random(seed);
    this.#profileSteps = this.#random.pick([300, 1_500, 4_000]);
    const settings = this.#settings();
    this.#recoversFromHighTerms = settings.preVote === true || settings.checkQuorum === true;
    const ids = [1n, 2n, 3n, 4n, 5n];
    const voters = ids.slice(0, this.#random.pick([1, 3, 3, 4, 5]));
    const founders = configOf(voters, ids.slice(voters.length, voters.length + 1));
    this.members = ids.map((id) => {
      const config = [...voters, ...founders.learners].includes(id) ? founders : emptyConfState;
      return new TestMember(id, config, settings, this.checker, seed);
    });
  }

  #settings(): MemberSettings {
    const random = this.#random;
    return {
      electionTick: random.between(3, 6),
      preVote: random.chance(0.5),
      checkQuorum: random.chance(0.5),
      omitsRedundantMessages: random.chance(0.5),
      stepDownOnRemoval: random.chance(0.5),
      asyncStorageWrites: random.chance(0.7),
      absences: noAbsences,
      maxInflightMsgs: random.pick([1, 2, 4, 64]),
      maxSizePerMsg: random.pick([0, 30, 200, Number.POSITIVE_INFINITY]),
      maxCommittedSizePerReady: random.pick([1, 40, Number.POSITIVE_INFINITY]),
      maxUncommittedEntriesSize: random.pick([60, Number.POSITIVE_INFINITY]),
    };
  }

  /** Runs random steps, changing the fault profile from time to time. */
  run(steps: number): void {
    for (let i = 0; i < steps; i++) {
      if (this.#random.chance(1 / this.#profileSteps)) this.#changeFaultProfile();
      this.#step();
    }
  }

  /** Stops injecting faults and runs until all members have converged under one leader. */
  heal(): void {
    this.#lossRate = 0;
    this.#partition.clear();
    this.#slowDisks.clear();
    this.#slowAppliers.clear();
    for (const member of this.members) if (!member.isUp) this.#restart(member);
    for (let round = 0; round < maxFairRounds; round++) {
      if (round % 200 === 0) this.#propose(this.#leader() ?? this.#random.pick(this.members));
      this.#fairRound();
      if (this.#hasConverged()) return;
    }
    assert(!this.#recoversFromHighTerms, `the group did not converge: ${this.describe()}`);
  }

  describe(): string {
    return this.members
      .map(({ id, raft, state }) => {
        const { voters, votersOutgoing, learners } = raft.status().confState;
        const config = [voters, votersOutgoing, learners].join("|");
        return `${id} ${raft.role} term ${raft.term} commit ${raft.commit} applied ${state.index} of ${raft.lastIndex} config ${config}`;
      })
      .join("; ");
  }

  /**
   * Picks a new fault profile. Some have no faults, because a group under constant faults rarely
   * elects a leader or commits.
   */
  #changeFaultProfile(): void {
    const random = this.#random;
    const hasFaults = random.chance(0.6);
    this.#lossRate = hasFaults ? random.pick([0, 0.02, 0.1, 0.4]) : 0;
    this.#crashRate = hasFaults ? random.pick([0, 0.002, 0.01]) : 0;
    this.#partition.clear();
    this.#slowDisks.clear();
    this.#slowAppliers.clear();
    if (!hasFaults) return;
    const isPartitioned = random.chance(0.6);
    for (const { id, raft } of this.members) {
      // Usually this leaves the leader in the minority partition, possibly without it noticing.
      const isLeader = raft.role === "leader";
      if (isPartitioned) this.#partition.set(id, isLeader || random.chance(0.35) ? 1 : 0);
      if (random.chance(0.2)) this.#slowDisks.add(id);
      if (random.chance(0.2)) this.#slowAppliers.add(id);
    }
  }

  #step(): void {
    const random = this.#random;
    const member = random.pick(this.members);
    if (!member.isUp) {
      if (random.chance(0.05)) this.#restart(member);
      return;
    }
    if (random.chance(this.#crashRate)) {
      member.crash();
      return;
    }
    const roll = random.below(1000);
    if (roll < 350) this.#deliverSome(random.between(1, 4));
    else if (roll < 720) this.#work(member);
    else if (roll < 830) member.raft.tick();
    else if (roll < 900) this.#propose(random.chance(0.5) ? (this.#leader() ?? member) : member);
    else if (roll < 940) this.#read(member);
    else if (roll < 965) this.#proposeConfChange(this.#leader() ?? member);
    else if (roll < 970) member.raft.transferLeader(random.pick(this.members).id);
    else if (roll < 980) member.compact();
    else if (roll < 982) member.raft.campaign();
    else if (roll < 984) member.raft.forgetLeader();
    this.checker.observe(member);
  }

  /** Runs one of the member's pending tasks, chosen at random. */
  #work(member: TestMember): void {
    const { id, raft, appendWork, applyWork } = member;
    const shouldRun = (slow: ReadonlySet<bigint>) => !slow.has(id) || this.#random.chance(0.03);
    const tasks: (() => void)[] = [];
    if (raft.hasReady()) tasks.push(() => this.#send(member.handleReady()));
    if (appendWork.length > 0 && shouldRun(this.#slowDisks))
      tasks.push(() => this.#send(member.writeNext()));
    if (applyWork.length > 0 && shouldRun(this.#slowAppliers)) tasks.push(() => member.applyNext());
    if (member.absenceWork && shouldRun(this.#slowDisks))
      tasks.push(() => member.storeAbsences(!this.#random.chance(this.#lossRate)));
    if (tasks.length === 0) return;
    this.#random.pick(tasks)();
    this.checker.observe(member);
  }

  #fairRound(): void {
    for (const member of this.members) {
      if (this.#random.chance(0.5)) member.raft.tick();
      this.checker.observe(member);
      for (let i = 0; i < 9; i++) this.#work(member);
    }
    this.#deliverSome(this.#network.length);
  }

  #deliverSome(count: number): void {
    for (let i = 0; i < count && this.#network.length > 0; i++) {
      // Messages are mostly delivered in order, with occasional reordering.
      const reach = this.#random.chance(0.8) ? 1 : Math.min(this.#network.length, 40);
      const at = this.#random.below(reach);
      const message = this.#network[at] as Message;
      if (!this.#random.chance(this.#lossRate / 2)) this.#network.splice(at, 1);
      this.#deliver(message);
    }
  }

  #deliver(message: Message): void {
    const to = this.#find(message.to);
    const from = this.#find(message.from);
    const isConnected = this.#partition.get(to.id) === this.#partition.get(from.id);
    const isLost = !to.isUp || !isConnected || this.#random.chance(this.#lossRate);
    if (!isLost) {
      to.raft.step(message);
      this.checker.observe(to);
    }
    if (!from.isUp) return;
    // The outcome of a snapshot is always reported, but other lost messages are reported only
    // sometimes.
    if (isSnapshotMessage(message)) from.raft.reportSnapshot(to.id, !isLost);
    else if (isLost && this.#random.chance(0.3)) from.raft.reportUnreachable(to.id);
    this.checker.observe(from);
  }

  #send(messages: readonly Message[]): void {
    for (const message of messages) {
      if (this.#network.length < maxInFlight) this.#network.push(message);
      else if (isSnapshotMessage(message)) {
        this.#find(message.from).raft.reportSnapshot(message.to, false);
      }
    }
  }

  #propose(member: TestMember): void {
    const count = this.#random.between(1, 3);
    const proposals = Array.from({ length: count }, () => ({
      type: EntryType.normal,
      data: Buffer.from(`${++this.#proposed}`.padEnd(this.#random.pick([1, 1, 30]), ".")),
    }));
    member.raft.propose(proposals);
  }

  #read(member: TestMember): void {
    const context = this.#random.bytes(8);
    this.checker.readRequested(context);
    member.raft.readIndex(context);
  }

  #proposeConfChange(member: TestMember): void {
    const random = this.#random;
    const change = () => ({
      type: random.pick([0, 0, 1, 3] as const),
      nodeId: random.pick(this.members).id,
    });
    let proposal: Proposal;
    if (random.chance(0.5)) {
      const data = ConfChange.encode(ConfChange.create(change())).finish();
      proposal = { type: EntryType.confChange, data };
    } else {
      const transition = random.pick([0, 0, 1, 2] as const);
      const changes = Array.from({ length: random.between(0, 3) }, change);
      const data = ConfChangeV2.encode(ConfChangeV2.create({ transition, changes })).finish();
      proposal = { type: EntryType.confChangeV2, data };
    }
    if (canSurvive(member.raft.confState, proposal)) member.raft.propose([proposal]);
  }

  #restart(member: TestMember): void {
    member.restart();
    this.checker.restarted(member);
  }

  #leader(): TestMember | undefined {
    const leaders = this.members.filter(({ raft, isUp }) => isUp && raft.role === "leader");
    return leaders.sort((a, b) => b.raft.term - a.raft.term)[0];
  }

  /**
   * Returns whether all members of the configuration have applied the leader's whole log, including
   * an entry from its term.
   */
  #hasConverged(): boolean {
    const leader = this.#leader();
    if (leader === undefined || leader.state.term !== leader.raft.term) return false;
    const { voters, votersOutgoing, learners } = leader.raft.confState;
    const all = [...voters, ...votersOutgoing, ...learners];
    const isSame = ({ state }: TestMember) =>
      state.index === leader.state.index && state.hash === leader.state.hash;
    const isJoint = votersOutgoing.length > 0 && leader.raft.confState.autoLeave;
    return (
      !isJoint &&
      leader.raft.lastIndex === leader.state.index &&
      all.every((id) => isSame(this.#find(id)))
    );
  }

  #find(id: bigint): TestMember {
    const member = this.members[Number(id) - 1];
    assert(member !== undefined, `there is no member ${id}`);
    return member;
  }
}

/**
 * Returns whether the group is guaranteed to elect a leader after this change. A configuration
 * takes effect on a member only when that member applies it. A removed voter with the longest log
 * can therefore permanently deny its vote to members that still need it, unless the remaining
 * voters are a majority both before and after the change.
 */
function canSurvive(before: ConfState, { type, data }: Proposal): boolean {
  const result = applyChange(before, decodeMembershipChange(type, data));
  if ("refused" in result) return true;
  const old = allVoters(before);
  const { voters } = result.config;
  const kept = old.filter((id) => voters.includes(id)).length;
  return kept === old.length || (kept * 2 > old.length && kept * 2 > voters.length);
}
