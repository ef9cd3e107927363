// Scripted versions of the failures that seeds have found and that need a whole cluster.

import { describe, expect, it, onTestFinished } from "vitest";
import { putCommand } from "../../src/store/member/testing/member-world.ts";
import type { Machine } from "../machine.ts";
import { ScriptedCluster } from "../scripted-cluster.ts";
import { applyDamage, filesOn, takeBackup } from "./file-damage.ts";
import { lazyRowSpans, memberFolder } from "./read-holdings.ts";

const isWhole = ({ replica, repairStatus }: Machine) =>
  replica?.isReady && repairStatus.damages.length === 0;

it("connects two emptied members that restart while the third is down", async () => {
  const cluster = new ScriptedCluster(3, 1);
  onTestFinished(() => cluster.stop());
  const [survivor, ...emptied] = await cluster.start();
  cluster.peers.filter = () => undefined;
  for (const machine of emptied) {
    machine.crash(false);
    machine.disk.erase(memberFolder);
    machine.rejoins = true;
    machine.start();
  }
  expect(await cluster.pass(5000, () => emptied.every(({ replica }) => replica))).toBe(true);
  for (const machine of cluster.machines) machine.crash(false);
  cluster.peers.filter = (message) => message;
  for (const machine of emptied) machine.start();
  await cluster.pass(500);
  survivor.start();
  expect(await cluster.pass(15_000, () => cluster.machines.every(isWhole))).toBe(true);
});

it("lets members rejoin although a peer that knows no member answers them", async () => {
  const cluster = new ScriptedCluster(3, 1, { flushDelayMs: 0 });
  onTestFinished(() => cluster.stop());
  const [leader, emptied, third] = (await cluster.start()) as [Machine, Machine, Machine];
  await cluster.pass(1000);
  cluster.peers.filter = () => undefined;
  emptied.crash(false);
  emptied.disk.erase(memberFolder);
  emptied.rejoins = true;
  emptied.start();
  expect(await cluster.pass(5000, () => emptied.replica !== undefined)).toBe(true);
  for (const machine of [leader, third]) {
    machine.crash(false);
    machine.disk.erase(`${memberFolder}/wal`);
    machine.rejoins = true;
    machine.start();
  }
  cluster.peers.filter = (message) => message;
  expect(await cluster.pass(20_000, () => cluster.machines.every(isWhole))).toBe(true);
});

describe("with a minority away, a cluster continues after the move of a leader", () => {
  it("whose successor rebuilds its database", async () => {
    const { cluster, leader, follower } = await startBareMajority(3);
    for (const machine of [leader, follower]) damageKeys(machine);
    const isRebuilding = () =>
      follower.repairStatus.damages[0]?.activity === "rebuilding the database";
    expect(await cluster.pass(10_000, isRebuilding)).toBe(true);
    await move(cluster, leader);
    await expectRecovery(cluster);
  });

  it("whose successor downloads a database", async () => {
    const { cluster, leader } = await startBareMajority(5);
    await move(cluster, leader);
    damageKeys(cluster.leader as Machine);
    await expectRecovery(cluster);
  });

  // The leadership returns within a heartbeat interval, before the damaged member has seen it leave.
  it.each([40, 80])("that took over from a damaged member %i ms ago", async (ms) => {
    const { cluster, leader, follower } = await startBareMajority(3);
    damageKeys(leader);
    expect(await cluster.pass(10_000, () => cluster.leader === follower)).toBe(true);
    await cluster.pass(ms);
    await move(cluster, follower);
    await expectRecovery(cluster);
  });
});

async function startBareMajority(size: number) {
  const cluster = new ScriptedCluster(size, 1, { flushDelayMs: 0, absentVoterTimeoutMs: 2000 });
  onTestFinished(() => cluster.stop());
  const [leader, follower, ...others] = await cluster.start();
  for (const machine of others.slice(-(size >> 1))) {
    machine.crash(true);
    machine.isAway = true;
  }
  void leader.replica?.proposeAsync(...putCommand("key", "value"));
  await cluster.pass(3000);
  return { cluster, leader, follower };
}

async function move(cluster: ScriptedCluster, machine: Machine): Promise<void> {
  void machine.close();
  expect(await cluster.pass(5000, () => machine.state === "down")).toBe(true);
  const backup = takeBackup(machine.disk);
  applyDamage(machine.disk, { target: "directory", method: "putBack", path: memberFolder, backup });
  machine.start();
}

async function expectRecovery(cluster: ScriptedCluster): Promise<void> {
  const present = cluster.machines.filter(({ isAway }) => !isAway);
  expect(await cluster.pass(20_000, () => present.every(isWhole))).toBe(true);
}

/** Damages a block of keys, which a member can rebuild without a peer, and lets the member find it. */
function damageKeys({ disk, replica }: Machine): void {
  for (const { path, start } of lazyRowSpans(filesOn(disk, "visible")).slice(-1))
    disk.edit(path, (bytes) => Buffer.from(bytes).fill(0xff, start + 8, start + 12));
  replica?.scrub().catch(() => {});
}
