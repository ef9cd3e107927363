// Simulates a whole cluster in one thread, deterministically from a seed. Real members run on
// simulated machines, together with clients, a nemesis and checkers. A run has three phases:
//
// 1. Safety: the nemesis injects faults while clients issue calls.
// 2. Liveness: all faults are healed, and the cluster must elect a leader, commit and converge
//    within a time limit.
// 3. The checkers verify the clients' history.

import { Random } from "../src/base/random.ts";
import type { MemberReplica } from "../src/store/member/replica/member-replica.ts";
import type { Message } from "../src/store/raft/message.ts";
import { Administrator } from "./administrator.ts";
import type { ObservedEvent, Report, Violation } from "./checkers/history.ts";
import { LeaseRules } from "./checkers/lease-rules.ts";
import { checkRegisters } from "./checkers/registers.ts";
import { checkRevisionOrder } from "./checkers/revision-order.ts";
import { checkWatch } from "./checkers/watch-order.ts";
import { Caller, History, KvClient, LeaseClient, ReadClient } from "./clients.ts";
import { drawOptions, drawRepairOptions } from "./draw-options.ts";
import { EventLog } from "./event-log.ts";
import { Machine, type MachineDependencies, type MachineOptions } from "./machine.ts";
import { MembershipChanges } from "./membership-changes.ts";
import { type FaultKind, Nemesis } from "./nemesis.ts";
import { digestOf, Observer } from "./observer.ts";
import { describeMessage } from "./raft/describe-message.ts";
import { RepairRun, type RepairRunOptions } from "./repair/repair-run.ts";
import { unlessDamaged } from "./repair/unless-damaged.ts";
import { WatchClient } from "./watch-client.ts";
import { EventQueue } from "./world/event-queue.ts";
import { PeerNetwork } from "./world/peer-network.ts";
import { Turns } from "./world/turns.ts";

export interface ClusterSeedOptions {
  readonly recordsEvents?: boolean;
  /** Also damages the files of up to all members. */
  readonly repair?: RepairRunOptions | undefined;
  /** Restricts the nemesis to these faults. */
  readonly faults?: readonly FaultKind[] | undefined;
  /**
   * Slows down the apply of commands, and adds a client that reads continuously from each initial
   * member.
   */
  readonly hasReaders?: boolean | undefined;
  /** Replaces the dependencies of every member, to plant a bug. */
  readonly plant?: MachineDependencies["plant"];
  readonly filter?: (message: Message) => Message | undefined;
  readonly onOpened?: (machine: Machine, replica: MemberReplica) => void;
}

export interface ClusterSeedResult {
  readonly seed: number;
  readonly violation: Violation | undefined;
  readonly eventLog: EventLog;
  readonly counts: Record<string, number>;
  /** A hash of the history. It changes if anything that a client observed changes. */
  readonly digest: string;
}

const safetyMs = 8000;
/** How long clients keep issuing calls after all faults are healed. */
const clientsMs = 1500;
/** Time limit for a healed cluster to elect a leader, commit and bring every member up to date. */
export const livenessMs = 20_000;
const watchTimeoutMs = 5000;
/**
 * Extra time for a lease to expire. In the worst case, an election takes place and the new leader
 * restarts the TTL.
 */
const leaseGraceMs = 4000;

/** Runs one seed to completion, or until the first invariant violation. */
export async function runClusterSeed(
  seed: number,
  options: ClusterSeedOptions = {},
): Promise<ClusterSeedResult> {
  const cluster = new Cluster(seed, options);
  await cluster.run();
  const { violation, eventLog } = cluster;
  return { seed, violation, eventLog, counts: cluster.counts(), digest: cluster.digest() };
}

class Cluster {
  readonly queue = new EventQueue();
  readonly eventLog: EventLog;
  readonly machines: Machine[] = [];
  readonly history = new History();
  readonly leases: LeaseRules;
  readonly peers: PeerNetwork;
  violation: Violation | undefined;
  readonly #options: MachineOptions;
  readonly #random: Random;
  readonly #turns = new Turns();
  readonly #observer: Observer;
  readonly #changes: MembershipChanges;
  readonly #nemesis: Nemesis;
  readonly #repair: RepairRun | undefined;
  readonly #clients: (KvClient | ReadClient | LeaseClient | Administrator)[] = [];
  #administrator: Administrator | undefined;
  readonly #watchers: WatchClient[] = [];
  readonly #report = (violation: Violation): void => {
    if (this.#repair?.excuses(violation)) return;
    this.violation ??= violation;
    this.eventLog.note("checker", () => `${violation.property}: ${violation.text}`);
  };

  constructor(
    seed: number,
    {
      recordsEvents = false,
      plant,
      filter,
      onOpened,
      faults,
      hasReaders,
      repair,
    }: ClusterSeedOptions,
  ) {
    this.#random = new Random(seed);
    const random = this.#random;
    this.eventLog = new EventLog(recordsEvents, () => this.queue.nowMs);
    this.leases = new LeaseRules(this.#report);
    this.#observer = new Observer(this.#report, this.leases, () => this.queue.nowMs);
    this.peers = new PeerNetwork(this.queue, random.fork());
    // In these seeds, about half of the members get plain proposals, as in a mixed cluster.
    if (seed % 5 < 2) this.peers.takesForwards = (id) => (id + BigInt(seed)) % 2n === 0n;
    if (filter) this.peers.filter = filter;
    this.peers.onMessage = (message, fate) => {
      this.#repair?.noteMessage(message);
      this.#observer.noteMessage(message);
      this.eventLog.note("network", () => describeMessage(message, fate));
    };
    const options = {
      ...drawOptions(random),
      autoRepair: seed % 3 !== 0,
      scrubIntervalMs: 200_000,
      ...(repair && drawRepairOptions(random)),
      ...(hasReaders && { stepKeys: 1, applyPauseMs: 8 }),
      ...(repair?.absentVoterTimeoutMs !== undefined && {
        absentVoterTimeoutMs: repair.absentVoterTimeoutMs,
      }),
    };
    this.#options = options;
    const initialSize = random.pick([repair && seed % 2 === 1 ? 3 : 1, 3, 3, 3, 3, 5]);
    const named = Array.from({ length: initialSize }, (_, i) => ({
      name: `m${i + 1}`,
      peerUrls: [`http://m${i + 1}:2380`],
    }));
    for (let i = 1; i <= initialSize + 1; i++) {
      const dependencies: MachineDependencies = {
        ...this,
        random: random.fork(),
        isCold: seed % 4 === 0,
        onBug: (machine, error) => this.#onBug(machine, error),
        onWarning: (machine, line) => this.#repair?.noteWarning(machine, line),
        ...(plant ? { plant } : {}),
        ...(onOpened ? { onOpened } : {}),
      };
      const machine = new Machine(`m${i}`, options, dependencies, named);
      this.machines.push(machine);
      this.peers.attach(machine);
    }
    this.#changes = new MembershipChanges(this, random.fork(), repair ? 2 : 0);
    this.#addClients(random, initialSize);
    for (const machine of this.machines.slice(0, hasReaders ? initialSize : 0)) {
      this.#clients.push(new ReadClient(machine, this, random.fork()));
    }
    if (Administrator.isIn(seed)) this.#addAdministrator(seed, initialSize);
    const world = { ...this, changes: this.#changes, observer: this.#observer };
    this.#nemesis = new Nemesis(world, random.fork(), faults, repair !== undefined);
    this.#repair = repair && new RepairRun(repair, world, random.fork());
  }

  async run(): Promise<void> {
    this.#turns.install();
    try {
      for (const machine of this.machines.slice(0, -1)) machine.start();
      await this.#turns.settle();
      await this.#runUntil(safetyMs);
      const hasRecovered = !this.violation && (await this.#checkLiveness());
      if (!this.violation) this.#checkHistory();
      if (!this.violation && hasRecovered) this.#checkFinalState();
    } finally {
      for (const machine of this.machines) machine.life.end();
      this.#turns.restore();
    }
  }

  counts(): Record<string, number> {
    const { calls } = this.history;
    const of = (kind: string) => calls.filter(({ outcome }) => outcome.kind === kind).length;
    return {
      calls: calls.length,
      ok: of("ok"),
      refused: of("refused"),
      unknown: of("unknown"),
      revisions: this.#observer.state.lastRevision,
      terms: this.#observer.elections.terms,
      starts: this.machines.reduce((sum, { starts }) => sum + starts, 0),
      membershipChanges: this.#changes.done,
      permissionRounds: this.#administrator?.rounds ?? 0,
      snapshots: this.machines.reduce(
        (sum, { replica }) => sum + (replica?.metrics.snapshotsInstalled.value ?? 0),
        0,
      ),
      turns: this.#turns.taken,
      ...this.#repair?.counts(),
    };
  }

  digest(): string {
    const { calls } = this.history;
    let hash = 0x811c_9dc5;
    const text = JSON.stringify(calls, (_, value) =>
      typeof value === "bigint" ? `${value}` : value,
    );
    for (let i = 0; i < text.length; i++) hash = Math.imul(hash ^ text.charCodeAt(i), 0x0100_0193);
    return `${calls.length}-${(hash >>> 0).toString(16)}-${this.queue.nowMs}`;
  }

  #addClients(random: Random, initialSize: number): void {
    // These clients connect only to the initial members.
    const world = { ...this, machines: this.machines.slice(0, initialSize) };
    for (let i = 0; i < random.between(2, 4); i++) {
      this.#clients.push(new KvClient(`c${i}`, world, random.fork()));
    }
    for (let i = 0; i < random.below(3); i++) {
      this.#clients.push(new LeaseClient(i + 1, world, random.fork()));
    }
    const all = { key: "\0", rangeEnd: "\0" };
    const some = { key: "t", rangeEnd: "u" };
    this.#watchers.push(new WatchClient("w0", this, random.fork(), all));
    this.#watchers.push(new WatchClient("w1", this, random.fork(), some));
  }

  #addAdministrator(seed: number, initialSize: number): void {
    const world = { ...this, machines: this.machines.slice(0, initialSize) };
    this.#administrator = new Administrator(world, new Random(~seed), this.#report);
    this.#clients.push(this.#administrator);
  }

  #onBug(machine: Machine, error: Error): void {
    this.#report({
      property: "assertion",
      text: `${machine.name}: ${error.stack ?? error.message}`,
    });
  }

  async #runUntil(limitMs: number): Promise<void> {
    while (this.violation === undefined && this.queue.runNext(limitMs)) {
      await this.#turns.settle();
      for (const machine of this.machines) {
        unlessDamaged(() => this.#observer.observe(machine));
        if (machine.disk.crashed) {
          machine.crash(true);
          this.queue.schedule(this.#random.float() * 2000, () => machine.start());
        }
      }
    }
  }

  /** Heals all faults and resolves to whether the cluster recovers within the time limit. */
  async #checkLiveness(): Promise<boolean> {
    const heal = (): void => {
      this.#repair?.heal();
      this.#nemesis.heal();
    };
    const pass = (ms: number) => this.#runUntil(this.queue.nowMs + ms).then(() => !this.violation);
    await this.#repair?.checkAvailability(this.#options, { heal, pass, report: this.#report });
    heal();
    const healedMs = this.queue.nowMs;
    const endMs = healedMs + livenessMs;
    await this.#runUntil(healedMs + clientsMs);
    for (const client of this.#clients) client.stop();
    // Wait for the calls in flight to complete or time out.
    while (this.violation === undefined && this.history.open > 0) {
      await this.#runUntil(this.queue.nowMs + 100);
    }
    let problem = "";
    while (this.violation === undefined && this.queue.nowMs < endMs) {
      problem = await this.#findProblem();
      if (problem === "") break;
      await this.#runUntil(this.queue.nowMs + 500);
    }
    if (this.violation === undefined && problem !== "") {
      this.#report({
        property: "progress",
        text: `the cluster has not recovered ${livenessMs} ms after all faults were healed: ${problem}; ${this.#describeMembers()}`,
      });
    }
    if (problem !== "" || this.#repair?.hasDiverged) return false;
    if (this.violation === undefined) await this.#awaitLeases(this.queue.nowMs);
    // Give slow watchers time to receive the last changes.
    const watchDeadlineMs = this.queue.nowMs + watchTimeoutMs;
    while (this.violation === undefined && this.queue.nowMs < watchDeadlineMs) {
      await this.#runUntil(this.queue.nowMs + 300);
      let isCaughtUp = true;
      this.#checkWatches(() => {
        isCaughtUp = false;
      });
      if (isCaughtUp) break;
    }
    return true;
  }

  /** Checks that all leases expire in time now that the clients have stopped renewing them. */
  async #awaitLeases(quietSinceMs: number): Promise<void> {
    for (;;) {
      const held = this.#leader()?.lessor.leases() ?? [];
      this.leases.checkExpired(held, this.queue.nowMs, quietSinceMs, leaseGraceMs);
      if (held.length === 0 || this.violation !== undefined || this.#repair?.hasDiverged) return;
      await this.#runUntil(this.queue.nowMs + 200);
    }
  }

  /**
   * Restarts or replaces members as an operator would. Returns the reason why the cluster is still
   * unhealthy, or an empty string if it has recovered.
   */
  async #findProblem(): Promise<string> {
    for (const machine of this.machines) {
      if (machine.hasData && !machine.isCorrupt) machine.start();
    }
    const leader = this.#leader();
    if (leader === undefined) {
      // The quorum may depend on a voter that was added but never started.
      for (const { replica } of this.machines) {
        const knows = replica?.members().some(({ ID }) => ID === replica.memberId);
        if (replica && knows) this.#changes.startMissing(replica);
      }
      return "there is no leader";
    }
    const corrupt = this.machines.find(({ isCorrupt, state }) => isCorrupt && state === "down");
    if (corrupt) {
      this.#changes.replace(leader, corrupt);
      return `${corrupt.name} has a corrupt WAL and has not been replaced`;
    }
    this.#changes.startMissing(leader);
    const members = leader.members();
    for (const { peerURLs, ID } of members) {
      const machine = this.machines.find(({ url }) => peerURLs.includes(url));
      const { replica } = machine ?? {};
      if (machine === undefined || replica?.memberId !== ID) {
        return `member ${ID.toString(16)} is not running${machine?.failure ? `: ${machine.failure.message}` : ""}`;
      }
      const damage = await this.#repair?.findDamage(machine, (ms) =>
        this.#runUntil(this.queue.nowMs + ms),
      );
      if (damage) return damage;
      const outcome = await this.#probe(machine);
      if (outcome !== "ok") return `a put on ${machine.name} had the outcome "${outcome}"`;
    }
    const indexes = members.map(
      ({ peerURLs }) =>
        this.machines.find(({ url }) => peerURLs.includes(url))?.replica?.appliedIndex ?? 0,
    );
    return new Set(indexes).size === 1 ? "" : `the applied indexes differ: ${indexes.join()}`;
  }

  async #probe(machine: Machine): Promise<string> {
    const caller = new Caller("probe", this, this.#random);
    caller.machine = machine;
    let outcome = "";
    const value = `probe-${this.history.calls.length}`;
    const put = { kind: "put", key: "p", value, lease: 0n } as const;
    caller.call({ kind: "write", compares: [], success: [put], failure: [] }, (result) => {
      outcome = result.kind;
    });
    while (outcome === "" && this.violation === undefined) {
      await this.#runUntil(this.queue.nowMs + 50);
    }
    return outcome;
  }

  #leader(): MemberReplica | undefined {
    let best: MemberReplica | undefined;
    for (const { replica } of this.machines) {
      if (replica?.isLeader && replica.raftTerm > (best?.raftTerm ?? 0)) best = replica;
    }
    return best;
  }

  #checkHistory(): void {
    if (this.#repair?.hasDiverged) return;
    const { changes, lastRevision } = this.#observer.state;
    const { calls } = this.history;
    checkRevisionOrder({ changes, lastRevision, calls, isLeaseEnd }, this.#report);
    checkRegisters(calls, this.#report);
  }

  #checkFinalState(): void {
    const members = new Set(
      this.#leader()
        ?.members()
        .map(({ ID }) => ID),
    );
    const running = this.machines.filter(({ replica }) => replica && members.has(replica.memberId));
    this.#checkWatches(this.#report);
    for (const machine of running) this.#checkVoters(machine.replica as MemberReplica);
    const hashes = running.map(({ replica }) => hashOf(replica as MemberReplica));
    if (new Set(hashes).size > 1) {
      this.#report({
        property: "equal state",
        text: `the members' final hashes differ: ${hashes.join(" / ")}`,
      });
    }
  }

  #checkWatches(report: Report): void {
    const { changes, lastRevision } = this.#observer.state;
    for (const watcher of this.#watchers) checkWatch(watcher.seen(lastRevision), changes, report);
  }

  /**
   * Checks that the voters in the Raft configuration are exactly the members that are not learners.
   */
  #checkVoters(replica: MemberReplica): void {
    const { voters, votersOutgoing } = replica.raftStatus().confState;
    const names = (ids: readonly bigint[]) =>
      [...ids]
        .map((id) => id.toString(16))
        .sort()
        .join();
    const members = replica.members().filter(({ isLearner }) => !isLearner);
    const expected = names(members.map(({ ID }) => ID));
    if (names(voters) === expected && votersOutgoing.length === 0) return;
    const text = `${replica.memberId.toString(16)} has the Raft voters ${names(voters)}, but the voting members are ${expected}`;
    this.#report({ property: "voters are members", text });
  }

  #describeMembers(): string {
    return this.machines
      .map(({ name, state, replica, failure, repairStatus }) => {
        const repairs = repairStatus.damages
          .map(({ kind, activity }) => ` [${kind}: ${activity}]`)
          .join("");
        if (!replica) return `${name}${repairs} ${state}${failure ? ` (${failure.message})` : ""}`;
        const { role, term, commit, applied, confState } = replica.raftStatus();
        return `${name}${repairs} ${replica.memberId.toString(16)} ${role} of term ${term}, commit ${commit}, applied ${applied}, voters ${confState.voters.map((id) => id.toString(16)).join()}`;
      })
      .join("; ");
  }
}

/**
 * Returns true if the events look like the end of a lease. Each simulated lease has one key, which
 * starts with `l`.
 */
export function isLeaseEnd(events: readonly ObservedEvent[]): boolean {
  return events.length === 1 && events[0]?.type === "delete" && events[0].key.startsWith("l");
}

function hashOf(replica: MemberReplica): string {
  const hash = replica.store.hashKv(0);
  return `${"error" in hash ? hash.error : hash.hash} ${digestOf(replica)}`;
}
