// A simulated cluster on slow links, with a program and a watch on every member. A script drives it by
// waiting for conditions. Each wait runs the safety checkers, and throws at the first violation.

import type { Random } from "../../src/base/random.ts";
import type { MemberReplica } from "../../src/store/member/replica/member-replica.ts";
import { testOptions } from "../../src/store/member/testing/member-world.ts";
import type { Report, Violation } from "../checkers/history.ts";
import { LeaseRules } from "../checkers/lease-rules.ts";
import { checkRegisters } from "../checkers/registers.ts";
import { checkRevisionOrder } from "../checkers/revision-order.ts";
import { checkWatch } from "../checkers/watch-order.ts";
import { History } from "../clients.ts";
import { isLeaseEnd } from "../cluster.ts";
import { EventLog } from "../event-log.ts";
import { Machine, type MachineOptions } from "../machine.ts";
import { Observer } from "../observer.ts";
import { describeMessage } from "../raft/describe-message.ts";
import { unlessDamaged } from "../repair/unless-damaged.ts";
import { WatchClient } from "../watch-client.ts";
import { EventQueue } from "../world/event-queue.ts";
import { PeerNetwork } from "../world/peer-network.ts";
import { SlowLinks } from "../world/slow-links.ts";
import { Turns } from "../world/turns.ts";
import { PinnedProgram } from "./pinned-program.ts";
import type { Slowness } from "./slowness.ts";

/** The limit for one wait. A repair needs a few hundred disk operations in a row. */
const maxElectionTimeouts = 400;

export class SlowCluster {
  readonly queue = new EventQueue();
  readonly links = new SlowLinks(this.queue);
  readonly history = new History();
  readonly turns = new Turns();
  readonly slowness: Slowness;
  readonly random: Random;
  readonly eventLog: EventLog;
  readonly options: MachineOptions;
  readonly electionTimeoutMs: number;
  /** Longer than the request timeout, so that a failure has the member's own error. */
  readonly callTimeoutMs: number;
  readonly machines: readonly Machine[];
  readonly founders: readonly Machine[];
  readonly spare: Machine;
  programs: readonly PinnedProgram[] = [];
  violation: Violation | undefined;
  readonly report: Report = (violation) => {
    this.violation ??= violation;
    this.eventLog.note("checker", () => `${violation.property}: ${violation.text}`);
  };
  readonly leases = new LeaseRules(this.report);
  readonly observer = new Observer(this.report, this.leases, () => this.queue.nowMs);
  readonly #watches = new Map<Machine, WatchClient>();
  #startedPrograms = 0;

  constructor(slowness: Slowness, random: Random, recordsEvents: boolean) {
    this.slowness = slowness;
    this.random = random;
    this.eventLog = new EventLog(recordsEvents, () => this.queue.nowMs);
    this.electionTimeoutMs = random.pick([1000, 1000, 2500]);
    this.options = optionsFor(this.electionTimeoutMs);
    this.callTimeoutMs = 2 * this.options.requestTimeoutMs;
    const peers = new PeerNetwork(this.queue, random.fork());
    peers.network.links = this.links;
    peers.falseAlarmChance = 0;
    peers.onMessage = (message, fate) => {
      this.observer.noteMessage(message);
      this.eventLog.note("network", () => describeMessage(message, fate));
    };
    const names = Array.from({ length: random.pick([3, 3, 3, 5]) + 1 }, (_, at) => `m${at + 1}`);
    const named = names.slice(0, -1).map((name) => ({ name, peerUrls: [`http://${name}:2380`] }));
    const onBug = ({ name }: Machine, { stack }: Error) =>
      this.report({ property: "assertion", text: `${name}: ${stack}` });
    const world = { ...this, peers, onBug, isCold: false };
    this.machines = names.map(
      (name) => new Machine(name, this.options, { ...world, random: random.fork() }, named),
    );
    for (const machine of this.machines) peers.attach(machine);
    this.founders = this.machines.slice(0, -1);
    this.spare = this.machines.at(-1) as Machine;
  }

  get leader(): Machine | undefined {
    return this.machines.find(({ replica }) => replica?.isLeader);
  }

  get appliedIndex(): number {
    return Math.max(...this.machines.map(({ replica }) => replica?.appliedIndex ?? 0));
  }

  /** Starts the members that are down. Once all are sound and have caught up, starts their clients. */
  async start(machines: readonly Machine[]): Promise<void> {
    for (const machine of machines) machine.start();
    const isSound = ({ replica, repairStatus }: Machine) =>
      replica?.isReady && !replica.service.sendsAway && repairStatus.damages.length === 0;
    const names = machines.map(({ name }) => name).join();
    await this.until(`the start or repair of ${names}`, () => machines.every(isSound));
    await this.untilAllApplied();
    for (const machine of machines) {
      this.programs = [...this.programs, new PinnedProgram(++this.#startedPrograms, machine, this)];
      if (this.#watches.has(machine)) continue;
      const world = { ...this, machines: [machine] };
      const all = { key: "\0", rangeEnd: "\0" };
      const watch = new WatchClient(`watch of ${machine.name}`, world, this.random.fork(), all);
      this.#watches.set(machine, watch);
    }
  }

  stopPrograms(machines: readonly Machine[]): void {
    for (const program of this.programs) if (machines.includes(program.machine)) program.stop();
    this.programs = this.programs.filter(({ machine }) => !machines.includes(machine));
  }

  /** Runs `action` in a member's process, and waits until it has succeeded. */
  async call<Result>(
    name: string,
    machine: Machine,
    action: (replica: MemberReplica) => Promise<Result>,
  ): Promise<Result> {
    const results: Result[] = [];
    machine.life.deliver(() =>
      action(machine.replica as MemberReplica).then(
        (result) => results.push(result),
        ({ message }: Error) =>
          this.report({ property: "calls succeed", text: `${name} fails: ${message}` }),
      ),
    );
    await this.until(name, () => results.length > 0);
    return results[0] as Result;
  }

  untilAllApplied(): Promise<void> {
    const { appliedIndex, machines } = this;
    return this.until("catching up", () =>
      machines.every(({ replica }) => !replica || replica.appliedIndex >= appliedIndex),
    );
  }

  async until(step: string, isDone: () => boolean): Promise<void> {
    this.eventLog.note("operator", () => `waits for ${step}`);
    for (let waits = 0; !isDone(); waits++) {
      if (waits === 10 * maxElectionTimeouts)
        this.report({ property: "progress", text: `${step} does not finish` });
      await this.pass(this.electionTimeoutMs / 10);
    }
  }

  async pass(ms: number): Promise<void> {
    const endMs = this.queue.nowMs + ms;
    do {
      await this.turns.settle();
      this.#observe();
      if (this.violation) throw new Error(this.violation.text);
    } while (this.queue.runNext(endMs));
  }

  /** Checks the calls so far, and that every watch has delivered the changes up to `revision`. */
  checkHistory(revision: number): void {
    const { changes, lastRevision } = this.observer.state;
    const { calls } = this.history;
    checkRevisionOrder({ changes, lastRevision, calls, isLeaseEnd }, this.report);
    checkRegisters(calls, this.report);
    for (const one of this.#watches.values()) checkWatch(one.seen(revision), changes, this.report);
  }

  #observe(): void {
    for (const machine of this.machines) {
      unlessDamaged(() => this.observer.observe(machine));
      const { name, failure } = machine;
      if (failure) this.report({ property: "progress", text: `${name} exits: ${failure.message}` });
    }
    for (const { machine } of this.programs) {
      const service = machine.replica?.service;
      if (!service?.sendsAway) continue;
      const text = `${machine.name} sends its clients away: ${service.problem}`;
      this.report({ property: "members serve", text });
    }
  }
}

/** The times follow from the election timeout as they do in a real server. */
function optionsFor(electionTimeoutMs: number): MachineOptions {
  return {
    ...testOptions,
    electionTimeoutMs,
    heartbeatMs: electionTimeoutMs / 10,
    requestTimeoutMs: 5000 + 2 * electionTimeoutMs,
    flushDelayMs: 5 * electionTimeoutMs,
    snapshotCount: 100,
    snapshotCatchupEntries: 100,
    walSegmentBytes: 1024 * 1024,
  };
}
