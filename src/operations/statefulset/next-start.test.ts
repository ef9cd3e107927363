import { describe, expect, it } from "vitest";
import { nextStart, type StartView } from "./next-start.ts";
import type { PodState } from "./pod-state.ts";
import { namesOfPod } from "./testing/test-names.ts";

const empty: PodState = { kind: "empty" };
const silent: PodState = { kind: "unreachable", reason: "no such host" };
const follower = { kind: "member", clusterId: 7n, memberId: 1n } as const;
const states: readonly PodState[] = [
  empty,
  silent,
  follower,
  { kind: "removed" },
  { kind: "starting" },
];

function leader(ordinal: number, isUnclaimed: boolean, clusterId = 7n): PodState {
  const peerUrls = [namesOfPod(0).peerUrlOf(ordinal)];
  return { ...follower, clusterId, roster: [{ memberId: 42n, peerUrls, isUnclaimed }] };
}

/** Decides for pod 0, whose peers are in the given states. */
function decide(others: readonly PodState[], view: Partial<StartView> = {}) {
  return nextStart({
    names: namesOfPod(0),
    volume: "empty",
    replicas: others.length + 1,
    recordedId: undefined,
    pendingId: undefined,
    pods: new Map(others.map((state, at) => [at + 1, state])),
    ...view,
  });
}

describe("founding", () => {
  it("happens only on an empty pod 0, without a record, when every other pod is empty", () => {
    const founders = [];
    for (const own of [0, 1, 2])
      for (const volume of ["empty", "removed"] as const)
        for (const recordedId of [undefined, 7n])
          for (const others of states.flatMap((a) => states.map((b) => [a, b]))) {
            const { kind } = decide(others, { names: namesOfPod(own), volume, recordedId });
            if (kind === "found") founders.push([own, volume, recordedId, others]);
          }
    expect(founders).toEqual([[0, "empty", undefined, [empty, empty]]]);
  });

  it("needs no peer with one replica, but happens only once", () => {
    expect(decide([]).kind).toBe("found");
    expect(decide([], { recordedId: 7n })).toEqual({
      kind: "wait",
      reason: expect.stringMatching(/no pod leads it \(there is no other pod\)$/),
      advice: expect.stringContaining("restore a backup"),
    });
  });

  it("does not happen in a StatefulSet that is scaled to zero", () => {
    expect(decide([], { replicas: 0 }).kind).toBe("wait");
  });

  it("waits for a pod that was not asked, and names the obstacles", () => {
    expect(decide([silent], { replicas: 3 })).toEqual({
      kind: "wait",
      reason: expect.stringContaining("db-1 is unreachable: no such host, and db-2 was not asked"),
    });
  });

  it("resumes only on the volume that wrote the record", () => {
    expect(decide([silent], { recordedId: 7n, pendingId: 7n }).kind).toBe("found");
    expect(decide([empty], { recordedId: 7n, pendingId: 8n }).kind).toBe("wait");
    expect(decide([empty], { recordedId: 7n, pendingId: 7n, volume: "removed" }).kind).toBe("wait");
    expect(decide([silent], { pendingId: 7n }).kind).toBe("wait");
  });
});

describe("joining", () => {
  it.each(["empty", "removed"] as const)("takes the id of its learner (%s volume)", (volume) => {
    expect(decide([silent, leader(0, true)], { recordedId: 7n, volume })).toMatchObject({
      kind: "join",
      clusterId: 7n,
      memberId: 42n,
    });
  });

  it.each([
    ["the id of a member that had data", leader(0, false)],
    ["the id of another pod's learner", leader(2, true)],
    ["an id in a cluster other than the recorded one", leader(0, true, 8n)],
    ["any id without a leader", follower],
  ])("does not take %s", (_, peer) => {
    expect(decide([peer, empty], { recordedId: 7n }).kind).toBe("wait");
  });

  it("does not happen on a pod beyond the replicas", () => {
    const view = { names: namesOfPod(3), recordedId: 7n };
    expect(decide([leader(3, true), follower], view).kind).toBe("wait");
  });
});
