// Checks elections, leadership transfers and lease renewals with busy members, slow links and slow disks.

import { afterEach, describe, expect, it } from "vitest";
import { grantCommand, putCommand } from "../src/store/member/testing/member-world.ts";
import { MessageType } from "../src/store/raft/message.ts";
import { fillDisk } from "./client-view/member-faults.ts";
import type { Machine, MachineOptions } from "./machine.ts";
import { replaceMethod } from "./planted/patch.ts";
import { ScriptedCluster } from "./scripted-cluster.ts";
import { healthyNetwork } from "./world/network.ts";
import { PeerNetwork } from "./world/peer-network.ts";

let cluster: ScriptedCluster;
let restore: (() => void) | undefined;

afterEach(() => {
  cluster.stop();
  restore?.();
  restore = undefined;
});

const replicaOf = (machine: Machine) => machine.replica as NonNullable<Machine["replica"]>;
const pass = (ms: number, isDone?: () => boolean) => cluster.pass(ms, isDone);
const term = () => Math.max(...cluster.machines.map(({ replica }) => replica?.raftTerm ?? 0));
const isReplaced = (old: Machine) => () => ![old, undefined].includes(cluster.leader);

/** Resolves to the leader, followed by the other members in the order of their ids. */
async function start(size: number, options: Partial<MachineOptions> = {}) {
  cluster = new ScriptedCluster(size, 1, options);
  cluster.peers.falseAlarmChance = 0;
  const [leader, ...others] = await cluster.start();
  await pass(500);
  others.sort((a, b) => (a.memberId < b.memberId ? -1 : 1));
  return [leader, ...others] as [Machine, Machine, Machine, ...Machine[]];
}

async function slowLinks(roundTripMs: number) {
  const ms = roundTripMs / 2;
  cluster.peers.network.conditions = { ...healthyNetwork, minDelayMs: ms, maxDelayMs: ms };
  await pass(2000);
}

function slowDisks(ms: number, machines = cluster.machines) {
  for (const { speed } of machines) Object.assign(speed, { minMs: ms, maxMs: ms });
}

const put = (machine: Machine) => replicaOf(machine).proposeAsync(...putCommand("key", "value"));

/** Repeats a call at a fixed rate, and collects its errors and durations. */
function repeatCall(everyMs: number, call: () => Promise<unknown>) {
  const { queue } = cluster;
  const seen = { errors: [] as string[], times: [] as number[] };
  const next = () => {
    const startMs = queue.nowMs;
    call().then(
      () => seen.times.push(queue.nowMs - startMs),
      (error: Error) => seen.errors.push(error.message),
    );
    queue.schedule(everyMs, next);
  };
  next();
  return seen;
}

function countMessages(type: MessageType) {
  const sent = { count: 0 };
  cluster.peers.onMessage = (message) => {
    if (message.type === type) sent.count++;
  };
  return sent;
}

describe("after the leader exits", () => {
  const patient = { electionTimeoutMs: 4000 };

  it.each([
    { size: 3, behind: [0], busyMs: 300, roundTripMs: 2 },
    { size: 3, behind: [1], busyMs: 1500, roundTripMs: 2 },
    { size: 3, behind: [0], busyMs: 600, roundTripMs: 800 },
    { size: 5, behind: [0, 2, 3], busyMs: 300, roundTripMs: 2 },
    { size: 5, behind: [1, 2, 3], busyMs: 600, roundTripMs: 800 },
  ])("one prompt election follows ignored pre-votes: %j", async (world) => {
    const [old, ...others] = await start(world.size, patient);
    await slowLinks(world.roundTripMs);
    // The cut keeps the last entry and the exit from these members.
    for (const { name } of others.filter((_, at) => world.behind.includes(at))) {
      cluster.peers.network.cut(old.name, name);
      cluster.peers.network.cut(name, old.name);
    }
    put(old).catch(() => {});
    await pass(10);
    const before = term();
    old.crash(false);
    await pass(world.roundTripMs / 2 + world.busyMs);
    cluster.peers.network.open();
    expect(await pass(500 + 2 * world.roundTripMs, isReplaced(old))).toBe(true);
    await pass(3000);
    expect(term()).toBe(before + 1);
  });

  it.each([3, 5])("%i members that were all busy elect a leader promptly", async (size) => {
    const [old, ...others] = await start(size, patient);
    old.crash(false);
    await pass(25);
    for (const { life } of others) life.pause();
    await pass(400);
    for (const { life } of others) life.resume();
    expect(await pass(2000, isReplaced(old))).toBe(true);
  });

  it.each([
    [3, 300, 1],
    [3, 100, 200],
    [5, 380, 1],
  ])("%i members resolve a split vote (links %i ms, disks %i ms)", async (size, linkMs, diskMs) => {
    const [old] = await start(size, patient);
    await slowLinks(linkMs);
    slowDisks(diskMs);
    const before = term();
    old.crash(false);
    expect(await pass(3500, isReplaced(old))).toBe(true);
    await pass(5000);
    expect(term() - before).toBeLessThanOrEqual(2);
  });

  it("a voter without a quorum backs off, keeps its term, and stops when it closes", async () => {
    const [old, dead, survivor] = await start(3);
    const before = term();
    for (const machine of [old, dead]) machine.crash(false);
    const preVotes = countMessages(MessageType.preVote);
    await pass(60_000);
    expect([preVotes.count < 2 * 2 * 60, term()]).toEqual([true, before]);
    void replicaOf(survivor).close();
    await pass(3000);
    preVotes.count = 0;
    await pass(3000);
    expect(preVotes.count).toBe(0);
  });

  it("a voter campaigns only once without PreVote", async () => {
    const [old, dead] = await start(3, { ...patient, preVote: false });
    const before = term();
    for (const machine of [old, dead]) machine.crash(false);
    await pass(3500);
    expect(term()).toBe(before + 1);
  });
});

describe("under load, with a round trip close to the election timeout", () => {
  it.each<[string, (leader: Machine, to: Machine) => unknown]>([
    ["is moved", (leader, to) => replicaOf(leader).reconfigurer.moveLeader(to.memberId)],
    ["stops", (leader) => leader.close()],
    ["has a hung disk", ({ speed }) => Object.assign(speed, { hungPath: "/" })],
    ["is nearly full", ({ speed }) => Object.assign(speed, { freeBytes: 0 })],
    ["is full", fillDisk],
  ])("one election replaces a leader that %s", async (_, act) => {
    const [old, via] = await start(3);
    await slowLinks(850);
    const writer = repeatCall(200, () => put(via));
    repeatCall(200, async () => put(old));
    await pass(2000);
    const before = term();
    void act(old, via);
    expect(await pass(6000, isReplaced(old))).toBe(true);
    await pass(7000);
    expect([term(), writer.errors]).toEqual([before + 1, []]);
  });
});

it("a nearly full leader asks each voter once, and then serves for a while", async () => {
  const [sick] = await start(3);
  const asked = new Set<bigint>();
  cluster.peers.filter = (message) =>
    message.type === MessageType.timeoutNow ? void asked.add(message.to) : message;
  sick.speed.freeBytes = 0;
  repeatCall(1000, () => put(sick));
  await pass(5000);
  expect(asked.size).toBe(2);
  asked.clear();
  expect(await pass(20_000, () => asked.size > 0)).toBe(false);
  expect(await pass(15_000, () => asked.size > 0)).toBe(true);
});

describe("renewals succeed", () => {
  async function grant(machine: Machine, ttl: number) {
    void replicaOf(machine).proposeAsync(...grantCommand(1n, ttl));
    await pass(200);
  }

  async function expectRenewals(via: Machine, everyMs: number, maxMs: number) {
    const { errors, times } = repeatCall(everyMs, () => replicaOf(via).leaseCalls.renew(1n));
    await pass(10_000);
    expect([errors, times.length > 0]).toEqual([[], true]);
    expect(Math.max(...times)).toBeLessThan(maxMs);
  }

  it("for a long lease if only the followers' disks are slow", async () => {
    const [leader, ...others] = await start(3);
    await grant(leader, 100);
    slowDisks(2500, others);
    await expectRenewals(leader, 3000, 7000);
  });

  it("in little more than a round trip while a follower is paused", async () => {
    const [leader, paused] = await start(3);
    await grant(leader, 5);
    await slowLinks(850);
    paused.life.pause();
    await expectRenewals(leader, 130, 1200);
  });

  it("without queueing for a round trip if a follower forwards many of them", async () => {
    const [leader, follower] = await start(3);
    await grant(leader, 5);
    await slowLinks(850);
    await expectRenewals(follower, 25, 2200);
  });

  it.each([
    ["needs more than an election timeout", 1800, () => 1500],
    ["is lost", 1500, (sent: number) => (sent <= 2 ? 60_000 : 0)],
  ])("on hung disks if a notice to the witnesses %s", async (_, maxMs, delayOf) => {
    let sent = 0;
    restore = replaceMethod(
      PeerNetwork,
      "client",
      (create) =>
        function (this: PeerNetwork, machine) {
          const client = create.call(this, machine);
          const sendLeaseMessage: typeof client.sendLeaseMessage = (url, message, timeoutMs) =>
            new Promise((resolve, reject) => {
              const send = () => resolve(client.sendLeaseMessage?.(url, message, timeoutMs));
              this.queue.schedule(delayOf(++sent), send);
              this.queue.schedule(timeoutMs, () => reject(new Error("timed out")));
            });
          return { ...client, sendLeaseMessage };
        },
    );
    const [leader] = await start(3);
    await grant(leader, 10);
    for (const { speed } of cluster.machines) speed.hungPath = "/";
    await expectRenewals(leader, 3000, maxMs);
  });
});
