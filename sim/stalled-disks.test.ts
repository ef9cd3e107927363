// Runs real members on simulated disks that hang or are slow, with no other fault. The random
// simulation checks safety under these faults. These tests check that the cluster keeps serving.

import { afterEach, describe, expect, it } from "vitest";
import { LogWriter } from "../src/store/member/log/log-writer.ts";
import { grantCommand, putCommand } from "../src/store/member/testing/member-world.ts";
import { outOfService } from "../src/wire/errors.ts";
import { repeatingHeaders } from "../src/wire/repeated-calls.ts";
import { byLength } from "../test/support/length.ts";
import type { Machine } from "./machine.ts";
import { replaceMethod } from "./planted/patch.ts";
import { ScriptedCluster } from "./scripted-cluster.ts";

const seeds = Array.from({ length: byLength({ short: 1, full: 2, long: 4 }) }, (_, at) => at + 1);
const repeated = { headers: repeatingHeaders };

let cluster: ScriptedCluster;

afterEach(() => cluster.stop());

function start(size: number, seed: number, more = {}) {
  cluster = new ScriptedCluster(size, seed, more);
  return cluster.start();
}

const pass = (ms: number, isDone?: () => boolean) => cluster.pass(ms, isDone);
const replicaOf = (machine: Machine) => machine.replica as NonNullable<Machine["replica"]>;
const term = () => Math.max(...cluster.machines.map(({ replica }) => replica?.raftTerm ?? 0));
const leader = () => cluster.leader;
const isReplaced = (old: Machine) => () => ![old, undefined].includes(leader());

/** Repeats a call at a fixed rate, and collects the outcomes and the longest time without success. */
function repeatCall(everyMs: number, call: () => Promise<unknown>) {
  let successMs = cluster.queue.nowMs;
  let gapMs = 0;
  const errors: string[] = [];
  const longestGapMs = () => Math.max(gapMs, cluster.queue.nowMs - successMs);
  const onSuccess = () => {
    gapMs = longestGapMs();
    successMs = cluster.queue.nowMs;
  };
  const next = () => {
    call().then(onSuccess, (error: Error) => errors.push(error.message));
    cluster.queue.schedule(everyMs, next);
  };
  next();
  return { errors, longestGapMs };
}

const put = (machine: Machine) =>
  replicaOf(machine).proposeAsync(...putCommand("key", `${cluster.queue.nowMs}`));

async function holdLease(machine: Machine, id: bigint, ttl: number) {
  void replicaOf(machine).proposeAsync(...grantCommand(id, ttl));
  await pass(100);
  return repeatCall((ttl * 1000) / 3, () => replicaOf(machine).leaseCalls.renew(id));
}

function slowDown(minMs: number, maxMs: number, slow = cluster.machines): void {
  for (const { speed } of slow) Object.assign(speed, { minMs, maxMs });
}

describe.each(seeds)("seed %i", (seed) => {
  it.each([
    [3, "/"],
    [5, "/wal"],
  ])("a leader of %i hands over when %s hangs, and live leases survive", async (size, path) => {
    const [sick, well] = await start(size, seed);
    const holders = [await holdLease(well, 1n, 3), await holdLease(sick, 2n, 3)];
    void replicaOf(well).proposeAsync(...grantCommand(3n, 3));
    await pass(500);
    const before = term();
    sick.speed.hungPath = path;
    const writer = repeatCall(200, () => put(well));
    expect(await pass(2000, isReplaced(sick))).toBe(true);
    await pass(8000);
    expect(replicaOf(well).lessor.leases()).toEqual([1n, 2n]);
    expect(writer.errors).toEqual([]);
    for (const holder of holders) {
      expect(holder.errors).toEqual([]);
      expect(holder.longestGapMs()).toBeLessThan(3000);
    }

    sick.speed.hungPath = undefined;
    await pass(1000);
    expect(replicaOf(sick).lessor.leases()).toEqual([1n, 2n]);
    expect(term()).toBe(before + 1);
  });

  it.each([
    [1, 3000],
    [2, 40_000],
  ])("a hung leader that cannot record %i returns gives way", async (count, limitMs) => {
    const [sick, ...others] = await start(3, seed);
    const away = others.slice(0, count);
    for (const machine of away) machine.crash(false);
    await pass(200);
    sick.speed.hungPath = "/";
    for (const machine of away) machine.start();
    put(sick).catch(() => {});
    expect(await pass(limitMs, isReplaced(sick))).toBe(true);
  });

  it("a leader hands over when only its flushes hang", async () => {
    const [sick] = await start(3, seed);
    sick.speed.hungPath = "/tables";
    void put(sick);
    expect(await pass(3000, () => replicaOf(sick).diskMonitor.stallMs > 0)).toBe(true);
    expect(await pass(2500, isReplaced(sick))).toBe(true);
  });

  it("a leader whose flush is merely slow stays", async () => {
    const [first] = await start(3, seed);
    first.speed.hungPath = "/tables";
    void put(first);
    expect(await pass(3000, () => replicaOf(first).diskMonitor.stallMs > 0)).toBe(true);
    await pass(1400);
    first.speed.hungPath = undefined;
    expect(await pass(2000, isReplaced(first))).toBe(false);
  });

  it("a leader whose flushes hang asks again when its stall has outgrown the others'", async () => {
    const [sick, ...others] = await start(3, seed);
    for (const { speed } of cluster.machines) speed.hungPath = "/tables";
    void put(sick);
    expect(await pass(3000, () => replicaOf(sick).diskMonitor.stallMs > 0)).toBe(true);
    await pass(1700);
    for (const { speed } of others) speed.hungPath = undefined;
    expect(await pass(5000, isReplaced(sick))).toBe(true);
  });

  it("a leader with the only slow disk hands over once", async () => {
    const [sick, well] = await start(3, seed);
    const before = term();
    slowDown(1500, 1500, [sick]);
    repeatCall(200, () => put(well));
    expect(await pass(2000, isReplaced(sick))).toBe(true);
    await pass(10_000);
    expect(term()).toBe(before + 1);
  });

  it("a hung leader passes over a voter whose tables hang", async () => {
    const [sick, alsoSick, well] = await start(3, seed);
    alsoSick.speed.hungPath = "/tables";
    repeatCall(200, () => put(alsoSick));
    // The member notices at its first flush, which a trickle of writes postpones for a minute.
    await pass(62_000);
    sick.speed.hungPath = "/";
    expect(await pass(3000, isReplaced(sick))).toBe(true);
    expect(leader()).toBe(well);
  });

  it("a hung leader stays if the others cannot elect a successor", async () => {
    const [sick, well, dead] = await start(3, seed);
    dead?.crash(false);
    const before = term();
    sick.speed.hungPath = "/";
    repeatCall(200, () => put(well));
    await pass(6000);
    expect([leader(), term()]).toEqual([sick, before]);
  });

  it("leadership does not return to a member whose tables still hang", async () => {
    const [first, sick] = await start(5, seed);
    sick.speed.hungPath = "/tables";
    void put(first);
    await pass(5000);
    replicaOf(first)
      .reconfigurer.moveLeader(replicaOf(sick).memberId)
      .catch(() => {});
    expect(await pass(2000, isReplaced(first))).toBe(false);
    for (let round = 0; round < 6; round++) {
      const old = leader() as Machine;
      if (round % 2 === 0) old.crash(false);
      else old.life.pause();
      const others = cluster.machines.filter((one) => one !== old);
      expect(await pass(5000, () => others.some(({ replica }) => replica?.isLeader))).toBe(true);
      expect(replicaOf(sick).isLeader).toBe(false);
      if (old.isPaused) old.life.resume();
      old.start();
      await pass(1000);
    }

    sick.speed.hungPath = undefined;
    await pass(500);
    void replicaOf(leader() as Machine).reconfigurer.moveLeader(replicaOf(sick).memberId);
    expect(await pass(1000, () => leader() === sick)).toBe(true);
  });

  it.each([
    [1200, 1200, 0],
    [3000, 3000, 0],
    [0, 2500, 2],
  ])("disks that all take %i to %i ms cause at most %i elections", async (minMs, maxMs, most) => {
    const [, via] = await start(3, seed);
    const before = term();
    slowDown(minMs, maxMs);
    repeatCall(500, () => put(via));
    await pass(45_000);
    expect(term() - before).toBeLessThanOrEqual(most);
    expect(leader()).toBeDefined();
  });

  it("disks that all hang and recover cause no election", async () => {
    const [first, via] = await start(3, seed);
    const before = term();
    repeatCall(500, () => put(via));
    for (const hungMs of [1500, 5000, 1500]) {
      for (const { speed } of cluster.machines) speed.hungPath = "/";
      await pass(hungMs);
      for (const { speed } of cluster.machines.toSorted((one) => (one === first ? 1 : -1))) {
        speed.hungPath = undefined;
        await pass(200);
      }
    }
    expect(term()).toBe(before);
  });

  it("replaces a leader that crashes as all disks resume after a long pause", async () => {
    const [old, via] = await start(3, seed);
    repeatCall(500, () => put(via));
    for (const { speed } of cluster.machines) speed.hungPath = "/";
    await pass(20_000);
    old.crash(false);
    for (const { speed } of cluster.machines) speed.hungPath = undefined;
    expect(await pass(3000, isReplaced(old))).toBe(true);
  });

  it("renews leases if all disks are slow", async () => {
    const [, via] = await start(3, seed);
    const holder = await holdLease(via, 1n, 10);
    slowDown(1300, 1300);
    repeatCall(500, () => put(via));
    await pass(15_000);
    expect(holder.errors).toEqual([]);
    expect(holder.longestGapMs()).toBeLessThan(10_000);
  });

  it("elects a leader although every write takes longer than the election timeout", async () => {
    const [old, via] = await start(3, seed);
    const before = term();
    slowDown(1200, 1200);
    repeatCall(500, () => put(via));
    await pass(5000);
    old.crash(false);
    expect(await pass(40_000, isReplaced(old))).toBe(true);
    expect(term() - before).toBeLessThanOrEqual(3);
  });
});

it("a hung follower refuses requests at once, and queues a bounded number of writes", async () => {
  const [first, sick] = await start(3, 1);
  let queued = 0;
  const restore = replaceMethod(
    LogWriter,
    "add",
    (add) =>
      function (this: LogWriter, message) {
        if (message.from === replicaOf(sick).memberId) queued++;
        add.call(this, message);
      },
  );
  try {
    sick.speed.hungPath = "/";
    void put(first);
    await pass(3000);
    const write = replicaOf(sick).proposeAsync(...putCommand("key", "v"), undefined, repeated);
    await expect(write).rejects.toThrow(outOfService.message);
    await expect(replicaOf(sick).readIndexAsync(repeated)).rejects.toThrow(outOfService.message);
    await pass(120_000);
    expect(queued).toBeLessThan(1050);
  } finally {
    restore();
  }
  sick.speed.hungPath = undefined;
  await pass(500);
  const writer = repeatCall(200, () => put(sick));
  await pass(1000);
  expect([writer.errors, writer.longestGapMs() < 500]).toEqual([[], true]);
});

it("a follower refuses reads at once when a hung flush has stopped it from applying", async () => {
  const [first, sick] = await start(3, 1, { heapBytes: 1024 * 1024 });
  sick.speed.hungPath = "/tables";
  for (let round = 0; round < 100 && !replicaOf(sick).store.isBacklogged; round++) {
    void replicaOf(first).proposeAsync(...putCommand(`key${round}`, "x".repeat(100_000)));
    await pass(100);
  }
  await pass(4000);
  const reader = repeatCall(1000, () => replicaOf(sick).readIndexAsync(repeated));
  await pass(100);
  expect(reader.errors).toEqual([outOfService.message]);
});

it("a probe of a slow disk does not hold up a health check for long", async () => {
  const [only] = await start(1, 1);
  await pass(5000);
  slowDown(1700, 1700);
  let isProbed = false;
  void replicaOf(only)
    .diskProbe.run()
    .then(() => {
      isProbed = true;
    });
  expect(await pass(2600, () => isProbed)).toBe(true);
  expect(replicaOf(only).diskMonitor.state).toBe("slow");
});

it("a probe finds the hung disk of an idle single member, and leaves no file behind", async () => {
  const [only] = await start(1, 1);
  const { diskProbe, diskMonitor } = replicaOf(only);
  await pass(5000);
  only.speed.hungPath = "/";
  await pass(5000);
  expect(diskMonitor.state).toBe("well");
  let isProbed = false;
  void diskProbe.run().then(() => {
    isProbed = true;
  });
  expect(await pass(2500, () => isProbed)).toBe(true);
  expect(replicaOf(only).status().errors).toEqual([
    expect.stringMatching(/^the disk is hung: a write has been waiting for 2/),
  ]);

  only.speed.hungPath = undefined;
  await pass(11_000);
  expect(replicaOf(only).status().errors).toEqual([]);
  expect(await only.disk.list("/data/member/snap")).toEqual(["db"]);
});
