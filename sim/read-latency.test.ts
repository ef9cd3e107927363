// Measures linearizable reads between distant members, in round trips of the simulated network.

import { expect, it, onTestFinished } from "vitest";
import { Random } from "../src/base/random.ts";
import { CommandField } from "../src/store/member/apply/command-field.ts";
import { MessageType } from "../src/store/raft/message.ts";
import { PutRequest } from "../src/wire/generated/rpc.ts";
import { ScriptedCluster } from "./scripted-cluster.ts";
import { healthyNetwork } from "./world/network.ts";

const put = PutRequest.encode(PutRequest.fromPartial({ key: Buffer.from("k") })).finish();

it.each([
  { size: 3, tripMs: 20, perSecond: 5, writeShare: 0 },
  { size: 3, tripMs: 20, perSecond: 3000, writeShare: 0 },
  { size: 3, tripMs: 80, perSecond: 50, writeShare: 0 },
  { size: 3, tripMs: 80, perSecond: 50, writeShare: 0.3 },
  { size: 3, tripMs: 80, perSecond: 2000, writeShare: 0.02 },
  { size: 3, tripMs: 600, perSecond: 1, writeShare: 0.1 },
  { size: 3, tripMs: 1000, perSecond: 5, writeShare: 0 },
  { size: 3, tripMs: 1000, perSecond: 200, writeShare: 0 },
  { size: 5, tripMs: 80, perSecond: 200, writeShare: 0.05 },
  { size: 5, tripMs: 600, perSecond: 10, writeShare: 0 },
])("a read hardly waits for other rounds: %o", async ({ size, tripMs, perSecond, writeShare }) => {
  const electionTimeoutMs = Math.max(1000, 2 * tripMs);
  const cluster = new ScriptedCluster(size, 1, { electionTimeoutMs, requestTimeoutMs: 7000 });
  onTestFinished(() => cluster.stop());
  const machines = await cluster.start();
  const { queue, peers } = cluster;
  // A sudden rise to the full delay could depose the leader.
  for (const delayMs of [tripMs / 4, tripMs / 2]) {
    peers.network.conditions = { ...healthyNetwork, minDelayMs: delayMs, maxDelayMs: delayMs };
    await cluster.pass(1000);
  }
  let requests = 0;
  peers.filter = (message) => {
    if (message.type === MessageType.readIndex) requests++;
    return message;
  };
  const random = new Random(1);
  const durationMs = Math.max(8 * tripMs, 30_000 / perSecond);
  const count = (durationMs * perSecond) / 1000;
  const trips = machines.map(({ replica }) => {
    const measured: number[] = [];
    const read = () => {
      const startMs = queue.nowMs;
      const onReadable = () => measured.push((queue.nowMs - startMs) / tripMs);
      replica?.readIndex({ onReadable, fail() {} });
      if (random.chance(writeShare)) void replica?.proposeAsync(CommandField.put, put);
    };
    for (let i = 0; i < count; i++) queue.schedule(random.float() * durationMs, read);
    return measured;
  });
  await cluster.pass(durationMs + 4 * tripMs);

  for (const [at, measured] of trips.entries()) {
    // Among five voters, the leader needs heartbeats before it can answer a follower.
    const minTrips = size > 3 && at > 0 ? 2 : 1;
    expect(measured).toHaveLength(count);
    measured.sort((a, b) => a - b);
    expect(measured[Math.floor(count / 2)]).toBeLessThan(1.15 * minTrips);
    expect(measured[Math.floor(0.9 * count)]).toBeLessThan(1.25 * minTrips);
  }
  expect(requests / (size - 1) / (durationMs / tripMs)).toBeLessThan(13);
});
