// Judges a cluster by what its clients notice, deterministically from a seed. Programs with a model of
// etcd's client write, read, watch and hold leases, while one member after another has a fault.
//
// While a quorum is healthy, a client must lose no lease and wait at most 3 s for a call or an event,
// plus the time that split votes cost.
// Only the writes that were in flight on the failed member may fail, or wait for the request timeout. No
// write may apply twice, and the state of a member must not flap.

import { Random } from "../../src/base/random.ts";
import {
  LeaseGrantRequest,
  LeaseTimeToLiveRequest,
  PutRequest,
  PutResponse,
  RangeRequest,
  RangeResponse,
} from "../../src/wire/generated/rpc.ts";
import type { Violation } from "../checkers/history.ts";
import { ClientNetwork } from "../client/client-network.ts";
import { replaceGlobals } from "../client/process-globals.ts";
import { EventLog } from "../event-log.ts";
import type { Machine } from "../machine.ts";
import { ScriptedCluster } from "../scripted-cluster.ts";
import { MemberClock } from "../world/member-clock.ts";
import { ProcessLife } from "../world/process-life.ts";
import { EtcdClient } from "./etcd-client.ts";
import { heal, type MemberFault, memberFaults } from "./member-faults.ts";
import { SplitVotes } from "./split-votes.ts";

export interface ClientViewResult {
  readonly violation: Violation | undefined;
  readonly eventLog: EventLog;
  readonly counts: Record<string, number>;
}

const maxWaitMs = 3000;
/** A member notices its fault within this time, and accepts no write afterwards. */
const noticeMs = 2000;
/** The request timeout, and the time for a member to notice that it has passed. */
const maxDoubtMs = 7500;
const leaseTtl = 10;
/** Time for a member to recover, and to forget that its disk has stalled. */
const calmMs = 17_000;
const faults: [string, MemberFault][] = Object.entries(memberFaults);

/** The first fault of consecutive seeds goes through every kind, on a leader and on a follower. */
export const seedsPerCycle = 2 * faults.length;

export async function runClientViewSeed(
  seed: number,
  { recordsEvents = false, rounds = 2 } = {},
): Promise<ClientViewResult> {
  const world = new ClientView(seed, recordsEvents);
  await world.run(seed, rounds);
  return world;
}

class ClientView implements ClientViewResult {
  violation: Violation | undefined;
  readonly eventLog: EventLog;
  readonly counts = { calls: 0, failed: 0, events: 0, faults: 0, outOfService: 0, splitVotes: 0 };
  readonly #random: Random;
  readonly #cluster: ScriptedCluster;
  readonly #network: ClientNetwork;
  readonly #splitVotes: SplitVotes;
  readonly #clients: EtcdClient[] = [];
  /** The time at which each written value was acknowledged. */
  readonly #acknowledgedMs = new Map<string, number>();
  /** The values that each program's watch has delivered. */
  readonly #watched: Set<string>[] = [];
  /** The last fault that may cost a result, and the member that has it. */
  #loss: { readonly sinceMs: number; readonly machine: Machine } | undefined;
  /** The member that has last received each program's current write. */
  readonly #calledAt = new Map<string, Machine>();
  #faultText = "no fault";
  #pauseMs = 0;
  #isOver = false;

  constructor(seed: number, recordsEvents: boolean) {
    const random = new Random(seed);
    this.#random = random;
    const options = { flushDelayMs: 10_000 };
    this.#cluster = new ScriptedCluster(random.pick([3, 3, 5]), random.uint32(), options);
    this.#cluster.peers.falseAlarmChance = 0;
    this.#splitVotes = new SplitVotes(this.#cluster);
    this.#network = new ClientNetwork(true, this.#cluster, random.fork());
    this.#network.onCall = ({ client, machine }, path) => {
      if (path.endsWith("/Put")) this.#calledAt.set(client, machine);
    };
    this.eventLog = new EventLog(recordsEvents, () => this.#nowMs);
  }

  get #nowMs(): number {
    return this.#cluster.queue.nowMs;
  }

  async run(seed: number, rounds: number): Promise<void> {
    const [cluster, random] = [this.#cluster, this.#random];
    const time = { offsetMs: 0, wallOffsetMs: 0 };
    const clock = new MemberClock(cluster.queue, new ProcessLife(), time);
    const restore = replaceGlobals(clock, random.fork(), this.#network.connect, { count: 0 });
    try {
      await cluster.start();
      for (let id = 1; id <= 4; id++)
        this.#runProgram(id).catch((error: Error) => this.#report("exception", `${error.stack}`));
      for (let round = 0; round < rounds; round++)
        await this.#runFault(round === 0 ? seed : random.below(seedsPerCycle));
      this.#isOver = true;
      this.counts.splitVotes = this.#splitVotes.count;
      await cluster.pass(maxWaitMs);
      for (const value of this.#acknowledgedMs.keys())
        if (!this.#watched.every((values) => values.has(value)))
          this.#report("waits", `a watch has not delivered ${value}`);
    } finally {
      this.#isOver = true;
      for (const client of this.#clients) void client.close();
      await cluster.pass(1000);
      cluster.stop();
      restore();
    }
  }

  async #runFault(choice: number): Promise<void> {
    const [cluster, random] = [this.#cluster, this.#random];
    // The programs are busy when the fault strikes, so that it catches writes in flight.
    await this.#pass(1000, 100);
    await this.#pass(random.between(100, 200), 5);
    const [name, fault] = faults[Math.floor(choice / 2) % faults.length] as [string, MemberFault];
    const isLeader = choice % 2 === 0;
    const machine = random.pick(
      cluster.machines.filter((one) => (one === cluster.leader) === isLeader),
    );
    this.#faultText = `${name} on the ${isLeader ? "leader" : "follower"} ${machine.name}`;
    this.eventLog.note("nemesis", () => this.#faultText);
    this.#loss = fault.losesResults ? { sinceMs: this.#nowMs, machine } : undefined;
    const stops = cluster.machines.map((one) => this.#observeState(one, one === machine ? 1 : 0));
    this.counts.faults++;
    fault.inject(machine, { cluster, network: this.#network });
    await this.#pass(200, 5);
    await this.#pass(random.pick([1000, 4000, 12_000, 12_000]), 300);
    this.eventLog.note("nemesis", () => "the fault ends");
    heal(machine, cluster);
    await this.#pass(calmMs, 1000);
    for (const stop of stops) stop?.();
    const problem = machine.replica ? machine.replica.service.problem : "the member is down";
    if (problem) this.#report("state", `long after the fault, ${problem}`);
  }

  async #pass(ms: number, pauseMs: number): Promise<void> {
    this.#pauseMs = pauseMs;
    await this.#cluster.pass(ms);
  }

  /** Checks that the member goes out of service at most `allowed` times. */
  #observeState({ name, replica }: Machine, allowed: number): (() => void) | undefined {
    let [count, wasOut] = [0, false];
    return replica?.service.subscribe(() => {
      const { fault, sendsAway } = replica.service;
      this.eventLog.note(name, () => `fault: ${fault}, sends clients away: ${sendsAway}`);
      if (fault && !wasOut) {
        this.counts.outOfService++;
        if (++count > allowed) this.#report("state", `${name} goes out of service (${fault})`);
      }
      wasOut = fault !== undefined;
    });
  }

  async #runProgram(id: number): Promise<void> {
    const name = `c${id}`;
    const client = new EtcdClient(this.#random.shuffle(this.#network.endpointsOf(name)));
    this.#clients.push(client);
    await this.#sleep(50);
    const [key, lease] = [Buffer.from(name), BigInt(id)];
    const grant = LeaseGrantRequest.encode({ ID: lease, TTL: leaseTtl }).finish();
    await client.call("Lease/LeaseGrant", grant, "read");
    void client
      .keepAlive(lease, leaseTtl)
      .then((isLost) => isLost && this.#report("leases", `${name} gives up its lease`));
    this.#watch(name, client);
    const get = RangeRequest.encode(RangeRequest.fromPartial({ key })).finish();
    const times = LeaseTimeToLiveRequest.encode({ ID: lease, keys: false }).finish();
    for (let turn = 1; !this.#isOver; turn++) {
      const value = `${name}.${turn}`;
      const put = PutRequest.fromPartial({ key, value: Buffer.from(value), lease });
      const request = PutRequest.encode(put).finish();
      const reply = await this.#time(name, "write", () => client.call("KV/Put", request, "write"));
      if (reply) this.#acknowledgedMs.set(value, this.#nowMs);
      const range = await this.#time(name, "read", () => client.call("KV/Range", get, "read"));
      const revision = reply && PutResponse.decode(reply).header?.revision;
      if (range && (RangeResponse.decode(range).kvs[0]?.modRevision ?? 0) < (revision ?? 0))
        this.#report("linearizability", `${name} does not read ${value}`);
      if (this.#random.chance(0.2))
        await this.#time(name, "read", () => client.call("Lease/LeaseTimeToLive", times, "read"));
      await this.#sleep(this.#pauseMs * this.#random.float());
    }
  }

  #watch(name: string, client: EtcdClient): void {
    const values = new Set<string>();
    this.#watched.push(values);
    void client.watch(({ kv }) => {
      const value = Buffer.from(kv?.value ?? []).toString();
      const waitMs = Math.round(this.#nowMs - (this.#acknowledgedMs.get(value) ?? this.#nowMs));
      this.counts.events++;
      if (value === "") this.#report("leases", "a lease has expired");
      if (values.has(value)) this.#report("at most once", `${name} sees ${value} twice`);
      if (this.#isTooLong(waitMs))
        this.#report("waits", `${name} sees ${value} after ${waitMs} ms`);
      values.add(value);
    });
  }

  async #time(name: string, kind: "read" | "write", call: () => Promise<Buffer>) {
    const startedMs = this.#nowMs;
    this.counts.calls++;
    const isInDoubt = () => {
      const loss = kind === "write" ? this.#loss : undefined;
      const machine = this.#calledAt.get(name) ?? loss?.machine;
      return loss && startedMs < loss.sinceMs + noticeMs && machine === loss.machine;
    };
    const reply = await call().catch((error: Error) => {
      const text = `a ${kind} of ${name} fails: ${error.message}`;
      this.counts.failed++;
      this.eventLog.note(name, () => text);
      if (!isInDoubt()) this.#report("errors", text);
      return undefined;
    });
    const waitMs = Math.round(this.#nowMs - startedMs);
    if (isInDoubt() ? waitMs > maxDoubtMs : this.#isTooLong(waitMs))
      this.#report("waits", `a ${kind} of ${name} takes ${waitMs} ms`);
    this.#calledAt.delete(name);
    return reply;
  }

  #isTooLong(waitMs: number): boolean {
    return waitMs > maxWaitMs && waitMs > maxWaitMs + this.#splitVotes.delayMsWithin(waitMs);
  }

  #sleep(ms: number): Promise<void> {
    return new Promise((resolve) => this.#cluster.queue.schedule(ms, resolve));
  }

  #report(property: string, text: string): void {
    this.eventLog.note("checker", () => `${property}: ${text}`);
    this.violation ??= { property, text: `${text}, with ${this.#faultText}` };
  }
}
