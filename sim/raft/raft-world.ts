// Simulates a group of bare Raft cores in one thread, deterministically from a seed. Disks tear
// writes, the network fails, members crash or pause, and the membership changes. The safety
// properties in figure 3 of the Raft paper are checked throughout. Finally, all faults are healed
// and the group must make progress.

import { Random } from "../../src/base/random.ts";
import { type Message, MessageType, type Snapshot } from "../../src/store/raft/message.ts";
import { type Entry, EntryType } from "../../src/store/raft/types.ts";
import { ConfChange, ConfChangeTransition, ConfChangeV2 } from "../../src/wire/generated/raft.ts";
import type { Violation } from "../checkers/history.ts";
import { CommittedLog, ElectionSafety, LogMatching } from "../checkers/raft-properties.ts";
import { EventLog } from "../event-log.ts";
import { EventQueue } from "../world/event-queue.ts";
import { Network } from "../world/network.ts";
import type { ProcessLife } from "../world/process-life.ts";
import { describeMessage } from "./describe-message.ts";
import { LogLoss } from "./log-loss.ts";
import {
  contentOf,
  isMembershipEntry,
  RaftMember,
  type RaftMemberOptions,
  type RaftMemberWorld,
} from "./raft-member.ts";
import { RaftNemesis } from "./raft-nemesis.ts";

export type RaftMemberClass = new (
  ...values: ConstructorParameters<typeof RaftMember>
) => RaftMember;

export interface RaftSeedOptions {
  readonly recordsEvents?: boolean;
  /** Lets crashed members lose parts of their logs, and restart in doubt. */
  readonly losesLogs?: boolean | undefined;
  /** A RaftMember subclass with a planted bug. */
  readonly memberClass?: RaftMemberClass;
}

export interface RaftSeedResult {
  readonly seed: number;
  readonly violation: Violation | undefined;
  readonly eventLog: EventLog;
  readonly counts: RaftCounts;
}

export interface RaftCounts {
  leaders: number;
  committed: number;
  crashes: number;
  snapshots: number;
  reads: number;
  membershipChanges: number;
  transfers: number;
}

const safetyMs = 15_000;
/** Time limit for a healed group to elect a leader and commit. */
export const livenessMs = 15_000;

interface PendingRead {
  readonly member: RaftMember;
  /** The highest index that any member had applied when the read was requested. */
  readonly minIndex: number;
}

/** Runs one seed to completion, or until the first invariant violation. */
export function runRaftSeed(seed: number, options: RaftSeedOptions = {}): RaftSeedResult {
  const world = new RaftWorld(seed, options);
  world.run();
  const { violation, eventLog, counts } = world;
  return { seed, violation, eventLog, counts: { ...counts, ...world.logLoss?.counts } };
}

class RaftWorld implements RaftMemberWorld {
  readonly queue = new EventQueue();
  readonly random: Random;
  readonly eventLog: EventLog;
  readonly counts: RaftCounts = {
    leaders: 0,
    committed: 0,
    crashes: 0,
    snapshots: 0,
    reads: 0,
    membershipChanges: 0,
    transfers: 0,
  };
  violation: Violation | undefined;
  readonly network: Network<bigint, Message>;
  readonly members = new Map<bigint, RaftMember>();
  readonly logLoss: LogLoss | undefined;
  /** The process to which a message was sent. A successor that has lost its log must not get it. */
  readonly #recipients = new WeakMap<Message, ProcessLife>();
  readonly #memberClass: RaftMemberClass;
  readonly #common: Omit<RaftMemberOptions, "id">;
  readonly #report = (violation: Violation): void => {
    if (!this.logLoss?.ledger.excuses(violation)) this.violation ??= violation;
  };
  readonly #elections = new ElectionSafety(this.#report);
  readonly #matching = new LogMatching(this.#report);
  readonly #committed = new CommittedLog(this.#report);
  readonly #ledTerms = new Map<bigint, number>();
  readonly #reads = new Map<string, PendingRead>();
  readonly #states = new Map<number, string>();
  /**
   * Whether a leader may remove itself. Doing so is safe, but it can break liveness if the
   * remaining members still need its vote.
   */
  readonly #canRemoveLeader: boolean;
  readonly #nemesis: RaftNemesis;
  #proposals = 0;
  #isHealed = false;

  constructor(
    seed: number,
    { recordsEvents = false, memberClass = RaftMember, losesLogs }: RaftSeedOptions,
  ) {
    this.random = new Random(seed);
    const { random } = this;
    this.eventLog = new EventLog(recordsEvents, () => this.queue.nowMs);
    this.#memberClass = memberClass;
    this.network = new Network(this.queue, random.fork());
    const modern = random.chance(0.7) || losesLogs === true;
    this.#common = {
      electionTick: random.pick([5, 10]),
      heartbeatTick: random.pick([1, 1, 2]),
      maxSizePerMsg: random.pick([0, 60, 1024 * 1024]),
      maxCommittedSizePerReady: random.pick([1, 100, 1024 * 1024]),
      maxInflightMsgs: random.pick([1, 2, 8, 256]),
      maxUncommittedEntriesSize: random.pick([0, 0, 200]),
      checkQuorum: modern || random.chance(0.5),
      preVote: modern || random.chance(0.5),
      omitsRedundantMessages: modern,
      tickMs: 50,
      snapshotEntries: random.pick([4, 20, 10_000]),
      stepDownOnRemoval: random.chance(0.5),
      recordsAbsences: losesLogs === true,
    };
    this.#canRemoveLeader = random.chance(0.3) && !losesLogs;
    const isStormy = random.chance(0.35);
    const sizes = isStormy ? [3, 5, 5] : [losesLogs ? 4 : 1, 2, 3, 3, 3, 5];
    const initialVoters = Array.from({ length: random.pick(sizes) }, (_, i) => BigInt(i + 1));
    for (const id of initialVoters) this.#addMember(id, initialVoters);
    this.logLoss = losesLogs ? new LogLoss(this, initialVoters) : undefined;
    this.#nemesis = new RaftNemesis(this, isStormy);
  }

  run(): void {
    for (const member of this.members.values()) member.drain();
    this.#scheduleWork();
    this.#nemesis.schedule();
    if (!this.#runUntil(safetyMs)) return;
    this.#isHealed = true;
    this.#nemesis.heal();
    const { checkQuorum, preVote } = this.#common;
    // Liveness needs CheckQuorum or PreVote. Without both of them, a stale leader may never learn
    // of a higher term.
    if ((checkQuorum || preVote) && !this.#canRemoveLeader) this.#checkLiveness();
    else this.#runUntil(safetyMs + 2000);
  }

  diskMs(): number {
    return 0.1 + this.random.float() * this.#nemesis.maxDiskMs;
  }

  transmit(message: Message): void {
    this.#noteMessage(message);
    this.logLoss?.ledger.noteMessage(message);
    const recipient = this.logLoss && this.members.get(message.to);
    if (recipient?.isRunning) this.#recipients.set(message, recipient.life);
    const sent = this.network.send(message.from, message.to, message);
    this.eventLog.note(`m${message.from}`, () => describeMessage(message, sent));
    if (sent === "cut" && this.random.chance(0.3)) {
      this.members.get(message.from)?.input((node) => node.reportUnreachable(message.to));
    }
    if (message.type === MessageType.snap) this.#reportSnapshot(message, sent === "sent");
    this.#nemesis.maybeFaultSender(message);
  }

  onApplied(member: RaftMember, entry: Entry): void {
    this.counts.committed = Math.max(this.counts.committed, entry.index);
    if (entry.index > this.#committed.lastIndex && isMembershipEntry(entry)) {
      this.counts.membershipChanges++;
    }
    const { name, node } = member;
    this.#committed.noteApplied(entry.index, entry.term, contentOf(entry), name, node.term);
    this.eventLog.note(
      member.name,
      () => `applies ${entry.index} of term ${entry.term}: ${textOf(entry)}`,
    );
  }

  onSnapshotApplied(member: RaftMember, { metadata }: Snapshot): void {
    this.counts.snapshots++;
    this.eventLog.note(member.name, () => `restores snapshot ${metadata.index}`);
  }

  onReadState(member: RaftMember, context: string, index: number): void {
    const read = this.#reads.get(context);
    if (read === undefined || read.member !== member) return;
    this.#reads.delete(context);
    this.counts.reads++;
    if (index >= read.minIndex) return;
    this.#report({
      property: "stale read",
      text: `${member.name} got read index ${index}, although entry ${read.minIndex} was applied before the request`,
    });
  }

  onFailure(member: RaftMember, error: Error): void {
    this.#report({
      property: "assertion",
      text: `${member.name}: ${error.stack ?? error.message}`,
    });
  }

  onDoubtEnded(): void {
    if (this.logLoss) this.logLoss.counts.doubtsEnded++;
  }

  afterStep(member: RaftMember): void {
    this.logLoss?.observe(member);
    const { node, appliedIndex, state } = member;
    if (node.role === "leader" && this.#ledTerms.get(member.id) !== node.term) {
      this.#ledTerms.set(member.id, node.term);
      this.counts.leaders++;
      this.eventLog.note(member.name, () => `becomes leader in term ${node.term}`);
      this.#elections.noteLeader(node.term, member.name);
      this.#checkLeader(member);
    }
    const known = this.#states.get(appliedIndex);
    if (known === undefined) this.#states.set(appliedIndex, state);
    else if (known !== state) {
      this.#report({
        property: "equal state",
        text: `after entry ${appliedIndex}, the state of ${member.name} differs from that of another member`,
      });
    }
  }

  #checkLeader(member: RaftMember): void {
    const { storage, node } = member;
    this.#committed.checkLeader(member.name, node.term, {
      firstIndex: storage.firstIndex(),
      // A leader's log may have entries that are not on its disk yet.
      lastIndex: Math.min(storage.lastIndex(), node.lastIndex),
      termAt: (index) => storage.term(index),
    });
  }

  #runUntil(limitMs: number): boolean {
    while (this.queue.runNext(limitMs)) if (this.violation) return false;
    return this.violation === undefined;
  }

  #addMember(id: bigint, initialVoters: readonly bigint[]): RaftMember {
    const member = new this.#memberClass({ ...this.#common, id }, this, initialVoters);
    this.members.set(id, member);
    this.network.attach(id, (message) => {
      if (this.#recipients.get(message)?.isOver) return;
      if (this.#isHealed && this.#isDisruptiveVote(message)) return;
      if (member.isRunning)
        this.eventLog.note(member.name, () => describeMessage(message, "arrived"));
      member.receive(message);
    });
    return member;
  }

  /**
   * Without PreVote, a removed member can keep raising the term. A real transport rejects its messages
   * once the recipient has applied the removal. Here they arrive during the faults, to test safety.
   */
  #isDisruptiveVote({ type, from, to }: Message): boolean {
    if (this.#common.preVote || type !== MessageType.vote) return false;
    const [sender, recipient] = [this.members.get(from), this.members.get(to)];
    if (!sender || !recipient || recipient.appliedIndex <= sender.appliedIndex) return false;
    const { voters, votersOutgoing, learners } = recipient.confState;
    return ![...voters, ...votersOutgoing, ...learners].includes(from);
  }

  /** Checks log matching against the entries in an append message. */
  #noteMessage(message: Message): void {
    if (message.type !== MessageType.app) return;
    let previousTerm = message.logTerm;
    for (const entry of message.entries) {
      const name = `m${message.from}`;
      this.#matching.noteEntry(entry.index, entry.term, previousTerm, contentOf(entry), name);
      previousTerm = entry.term;
    }
  }

  #reportSnapshot(message: Message, isSent: boolean): void {
    const sender = this.members.get(message.from);
    this.queue.schedule(this.random.between(1, 100), () =>
      sender?.input((node) => node.reportSnapshot(message.to, isSent && this.random.chance(0.9))),
    );
  }

  #scheduleWork(): void {
    this.queue.schedule(this.random.float() * 60, () => {
      if (this.#isHealed) return;
      this.#work();
      this.#scheduleWork();
    });
  }

  #work(): void {
    const { random } = this;
    const all = [...this.members.values()];
    // Prefer members that consider themselves the leader, including stale leaders.
    const leaders = all.filter(({ isRunning, node }) => isRunning && node.role === "leader");
    const member = random.pick(leaders.length > 0 && random.chance(0.4) ? leaders : all);
    const roll = random.float();
    if (roll < 0.6) this.#propose(member);
    else if (roll < 0.9) this.#read(member);
    else if (roll < 0.96) this.#changeMembers();
    else {
      const to = random.pick([...this.members.keys()]);
      this.counts.transfers++;
      this.eventLog.note("world", () => `asks ${member.name} to transfer leadership to m${to}`);
      member.input((node) => node.transferLeader(to));
    }
  }

  #propose(member: RaftMember): void {
    const count = this.random.pick([1, 1, 1, 5]);
    const proposals = Array.from({ length: count }, () => ({
      type: EntryType.normal,
      data: Buffer.from(`p${this.#proposals++}`),
    }));
    member.input((node) => {
      this.eventLog.note(member.name, () => `proposes ${proposals.map(({ data }) => data).join()}`);
      node.propose(proposals);
    });
  }

  #read(member: RaftMember): void {
    const context = `r${this.#reads.size}-${this.queue.nowMs}-${member.id}`;
    member.input((node) => {
      this.#reads.set(context, { member, minIndex: this.#committed.lastIndex });
      this.eventLog.note(
        member.name,
        () => `requests a read index, which must be at least ${this.#committed.lastIndex}`,
      );
      node.readIndex(Buffer.from(context));
    });
  }

  /**
   * Proposes a random configuration change. The change may be invalid at this point, and the core
   * must still remain safe.
   */
  #changeMembers(): void {
    const { random } = this;
    const leader = [...this.members.values()].find((m) => m.isRunning && m.node.role === "leader");
    if (leader === undefined) return;
    const { voters, learners } = leader.node.confState;
    const id = BigInt(random.between(1, 6));
    const kinds = [
      ...(voters.includes(id) || learners.includes(id) ? [] : [0, 3]),
      ...(learners.includes(id) ? [0, 1] : []),
      ...(voters.includes(id) && voters.length > 1 ? [1, 3] : []),
    ];
    if (kinds.length === 0 || (id === leader.id && !this.#canRemoveLeader)) return;
    const type = random.pick(kinds);
    if (this.logLoss?.allowsChange(id, type !== 0) === false) return;
    if (!this.members.has(id)) this.#addMember(id, []);
    this.eventLog.note(
      "world",
      () => `asks ${leader.name} to propose a configuration change of type ${type} for m${id}`,
    );
    const others = voters.filter(
      (voter) => voter !== id && (voter !== leader.id || this.#canRemoveLeader),
    );
    const isJoint = random.chance(0.3) && others.length > 1 && !this.logLoss;
    leader.input((node) => {
      if (!isJoint) {
        const data = ConfChange.encode({ type: type as never, nodeId: id }).finish();
        node.propose([{ type: EntryType.confChange, data }]);
        return;
      }
      const swapped = { type: random.pick([1, 3]) as never, nodeId: random.pick(others) };
      const transition = random.pick([
        ConfChangeTransition.ConfChangeTransitionAuto,
        ConfChangeTransition.ConfChangeTransitionJointImplicit,
      ]);
      const changes = [{ type: type as never, nodeId: id }, swapped];
      const data = ConfChangeV2.encode(ConfChangeV2.fromPartial({ transition, changes })).finish();
      node.propose([{ type: EntryType.confChangeV2, data }]);
    });
  }

  #checkLiveness(): void {
    const endMs = safetyMs + livenessMs;
    const text = "alive";
    while (this.queue.nowMs < endMs) {
      const limitMs = this.queue.nowMs + 500;
      if (!this.#runUntil(limitMs)) return;
      const leader = this.leader();
      if (leader === undefined) continue;
      const { voters, learners } = leader.confState;
      const isCaughtUp = [...voters, ...learners].every(
        (id) =>
          (this.members.get(id)?.appliedIndex ?? 0) >= leader.appliedIndex &&
          !this.members.get(id)?.doubt,
      );
      const hasCommittedInTerm =
        this.#committed.lastIndex > 0 && leader.appliedTerm === leader.node.term;
      if (isCaughtUp && hasCommittedInTerm && leader.node.commit === leader.node.lastIndex) return;
      leader.input((node) => node.propose([{ type: EntryType.normal, data: Buffer.from(text) }]));
      // Give this round's proposal time to commit.
      if (!this.#runUntil(this.queue.nowMs + 300)) return;
    }
    if (this.#isBlockedByRemovedLeader()) return;
    this.#report({
      property: "progress",
      text: `the group has not recovered ${livenessMs} ms after all faults were healed: ${this.#describeMembers()}`,
    });
  }

  /**
   * Detects a known loss of liveness. A leader can leave the voters and step down before the others
   * learn that the change is committed. They still need its vote, but it rejects them because its
   * log is longer. etcd's Raft also stalls in this case, without violating safety.
   */
  #isBlockedByRemovedLeader(): boolean {
    const members = [...this.members.values()];
    return members.some(({ id, node, confState }) => {
      const { voters, votersOutgoing } = confState;
      if (voters.length === 0 || voters.includes(id) || votersOutgoing.includes(id)) return false;
      return voters.every(
        (voter) => (this.members.get(voter)?.node.lastIndex ?? 0) < node.lastIndex,
      );
    });
  }

  leader(): RaftMember | undefined {
    let best: RaftMember | undefined;
    for (const member of this.members.values()) {
      if (!member.isRunning || member.node.role !== "leader") continue;
      if (best === undefined || member.node.term > best.node.term) best = member;
    }
    return best;
  }

  #describeMembers(): string {
    return [...this.members.values()]
      .map(({ name, node, appliedIndex, confState }) => {
        const { role, term, commit, lastIndex } = node;
        return `${name} ${node.doubt ? "doubting " : ""}${role} of term ${term}, last index ${lastIndex}, commit ${commit}, applied ${appliedIndex}, voters ${confState.voters.join()} learners ${confState.learners.join()}`;
      })
      .join("; ");
  }
}

function textOf(entry: Entry): string {
  return entry.type === EntryType.normal
    ? Buffer.from(entry.data).toString()
    : "a configuration change";
}
