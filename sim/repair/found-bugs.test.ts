// Scripted versions of the failures that seeds have found and that need a whole cluster.

import { expect, it, onTestFinished } from "vitest";
import type { Machine } from "../machine.ts";
import { ScriptedCluster } from "../scripted-cluster.ts";
import { memberFolder } from "./read-holdings.ts";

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
