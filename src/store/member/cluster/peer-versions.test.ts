// Tests that a starting member proposes nothing that could reach etcd 3.4.

import { expect, test, vi } from "vitest";
import { silentLogger } from "../../../base/log/logger.ts";
import { ManualClock } from "../../../io/testing/manual-clock.ts";
import { delay } from "../../../io/time/delay.ts";
import type { RemoteVersions } from "../../peer/peer-client.ts";
import { Membership } from "../membership/membership.ts";
import type { MemberAttributes } from "./publish-attributes.ts";
import { type PublishDependencies, publishAttributes } from "./publish-attributes.ts";

const old = { server: "3.4.23", cluster: "3.4.0" };
const upgraded = { ...old, server: "3.5.9" };
const converted = { ...old, server: "3.7.3" };
const hanging = undefined;
type Peer = RemoteVersions | undefined;

/** Publishes member 1. The test may change the leader and the answers of members 2 and 3 meanwhile. */
function start(second: Peer, third: Peer, { clusterVersion = "", isJoining = false, leader = 2n }) {
  const clock = new ManualClock();
  const peers: Record<string, Peer> = { 2: second, 3: third };
  const members = [1n, 2n, 3n].map((ID) => ({
    ID,
    name: `m${ID}`,
    peerURLs: [String(ID)],
    clientURLs: [],
    isLearner: false,
  }));
  const membership = new Membership(undefined);
  if (!isJoining) membership.restore({ members, removed: [] });
  membership.setClusterVersion(clusterVersion);
  const replica = { memberId: 1n, isStopped: false, proposeAsync: vi.fn(async () => {}) };
  const leadership = { leader, changed: (ms: number) => delay(clock, ms) };
  const versions = vi.fn(async ([url]: [string], ms: number) => peers[url] ?? delay(clock, ms));
  const warn = vi.fn();
  const dependencies = {
    clock,
    replica,
    membership,
    leadership,
    knownMembers: isJoining ? members : [],
    calls: { versions },
    logger: { named: () => ({ ...silentLogger, warn }) },
    timeouts: { electionTimeoutMs: 1000, requestTimeoutMs: 7000 },
    stateMachine: { publishCommands: () => [[0, Buffer.alloc(0)]] },
    loop: {},
    snapshots: {},
  } as unknown as PublishDependencies;
  const outcome = publishAttributes({} as MemberAttributes, dependencies).then(
    () => "published",
    String,
  );
  return { clock, peers, replica, leadership, versions, warn, outcome };
}

test.each([
  ["founds a cluster", { leader: 0n }],
  ["joins", { isJoining: true }],
  ["takes over a directory", { clusterVersion: "3.4.0" }],
])("a member that %s refuses a peer of etcd 3.4 that answers late", async (_, state) => {
  const { clock, peers, replica, outcome } = start(upgraded, hanging, state);
  await clock.pass(5000);
  peers[3] = old;
  await clock.pass(2000);
  expect(replica.proposeAsync).not.toHaveBeenCalled();
  expect(await outcome).toMatch(/member m3 runs etcd 3.4.23.*upgrade every member/);
});

test("waits while the leader's version is unknown, and ends when the member stops", async () => {
  const { clock, replica, outcome } = start(hanging, hanging, {});
  await clock.pass(5000);
  replica.isStopped = true;
  await clock.pass(2000);
  expect(replica.proposeAsync).not.toHaveBeenCalled();
  expect(await outcome).toMatch(/stopped/);
});

test("names the silent member of a 3.4 cluster once, and continues when it is upgraded", async () => {
  const { clock, peers, warn, outcome } = start(upgraded, hanging, { isJoining: true });
  await clock.pass(5000);
  expect(warn.mock.calls).toEqual([[expect.stringContaining("waiting for member m3")]]);
  peers[3] = upgraded;
  await clock.pass(2000);
  expect(await outcome).toBe("published");
});

test.each([
  ["no etcd could forward the entries", converted],
  ["a new cluster has not decided its version", { ...upgraded, cluster: "not_decided" }],
  ["a peer reports a cluster version of 3.5", { ...upgraded, cluster: "3.5.0" }],
])("does not wait for a silent member if %s", async (_, second) => {
  const { clock, outcome } = start(second, hanging, {});
  await clock.pass(1000);
  expect(await outcome).toBe("published");
});

test("uses an answer that takes several election timeouts", async () => {
  const { clock, versions, replica } = start(hanging, hanging, {});
  versions.mockImplementation(async (_, timeoutMs) => {
    await delay(clock, Math.min(timeoutMs, 3600));
    return timeoutMs < 3600 ? undefined : converted;
  });
  await clock.pass(8000);
  expect(replica.proposeAsync).toHaveBeenCalled();
});

test("asks no peer if the stored cluster version is supported", async () => {
  const { versions, outcome } = start(hanging, hanging, { clusterVersion: "3.5.0" });
  expect(await outcome).toBe("published");
  expect(versions).not.toHaveBeenCalled();
});
