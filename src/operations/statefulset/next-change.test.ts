import { describe, expect, it } from "vitest";
import { type Change, type LeaderView, type MemberView, nextChange } from "./next-change.ts";
import type { PodState } from "./pod-state.ts";

/**
 * A cluster is written as one letter for each pod:
 *
 *   L the leader    v a running voter     d a voter that is down    x a voter with an empty volume
 *   l a learner     k a learner that is down                        y a learner with an empty volume
 *   u an unclaimed learner, whose pod is about to join              s a voter that is starting
 *   z a voter that is down but still seems connected
 *   e an empty pod  r a pod with a removed member's volume          - no pod and no member
 */
function viewOf(cluster: string, replicas: number): LeaderView {
  const pods = new Map<number, PodState>();
  const members: MemberView[] = [];
  for (const [ordinal, letter] of [...cluster].entries()) {
    const id = BigInt(100 + ordinal);
    if ("vl".includes(letter)) pods.set(ordinal, { kind: "member", clusterId: 1n, memberId: id });
    else if ("xyue".includes(letter)) pods.set(ordinal, { kind: "empty" });
    else if (letter === "r") pods.set(ordinal, { kind: "removed" });
    else if (letter === "s") pods.set(ordinal, { kind: "starting" });
    else if (letter !== "L") pods.set(ordinal, { kind: "unreachable", reason: "" });
    if ("er-".includes(letter)) continue;
    const [isLearner, isConnected] = ["lkyu".includes(letter), "vlz".includes(letter)];
    members.push({ id, ordinal, isLearner, isConnected, isUnclaimed: letter === "u" });
  }
  return { leaderId: BigInt(100 + cluster.indexOf("L")), replicas, members, pods };
}

function ordinalIn(change: Change): number {
  return change.kind === "add" ? change.ordinal : (change.member.ordinal as number);
}

function apply(cluster: string, change: Change): string {
  const letters = [...(change.kind === "transfer" ? cluster.replace("L", "v") : cluster)];
  const at = ordinalIn(change);
  const removed = "xyu".includes(letters[at] as string) ? "e" : "-";
  letters[at] = { add: "l", promote: "v", transfer: "L", remove: removed, keep: "" }[change.kind];
  return letters.join("");
}

/** Applies changes until none is left. `check` sees each one. */
function settle(start: string, replicas: number, check = (_: string, __: Change) => {}) {
  const steps: string[] = [];
  for (let cluster = start; steps.length < 30; ) {
    const change = nextChange(viewOf(cluster, replicas));
    if (change) steps.push(`${change.kind} ${ordinalIn(change)}`);
    if (change === undefined || change.kind === "keep") return { cluster, steps: steps.join(", ") };
    check(cluster, change);
    cluster = apply(cluster, change);
  }
  throw new Error(`${start} with ${replicas} replicas does not settle`);
}

const count = (cluster: string, letters: string) =>
  [...cluster].filter((letter) => letters.includes(letter)).length;
const hasQuorum = (cluster: string) => count(cluster, "Lv") > count(cluster, "Lvdxsz") / 2;

describe("nextChange", () => {
  it.each([
    ["leaves a complete cluster alone", "Lvv", 3, ""],
    ["keeps members that are down or restarting", "Lvvds", 5, ""],
    ["keeps all members when scaled to zero", "Lvx", 0, ""],
    ["grows from one member", "Lee", 3, "add 1, promote 1, add 2, promote 2"],
    ["takes back pods with old volumes", "vLvrr", 5, "add 3, promote 3, add 4, promote 4"],
    ["adds no member for a pod that is not running", "Lvv-e", 5, "add 4, promote 4"],
    ["adds no member for a pod beyond the replicas", "Lvvee", 3, ""],
    ["lets one pod join at a time", "Lvvue", 5, ""],
    ["does not wait for a learner that is down", "Lvxk", 4, "remove 2, add 2, promote 2"],
    ["replaces a lost volume", "xLv", 3, "remove 0, add 0, promote 0"],
    ["replaces a learner's lost volume", "Lvy", 3, "remove 2, add 2, promote 2"],
    ["shrinks from the highest ordinal", "Lvvvv", 3, "remove 4, remove 3"],
    ["shrinks while a pod that stays is down", "Ldvvv", 3, "remove 4, remove 3"],
    ["removes a member that is down first", "Ldvdv", 3, "remove 3, remove 4"],
    ["removes pods that were killed before they left", "Lvvdd", 3, "remove 4, remove 3"],
    ["keeps members that the quorum needs", "Lddvv", 3, "keep 4"],
    ["does not count a connection to a silent pod", "Lzdvv", 3, "keep 4"],
    ["moves the leadership to a voter that stays", "dvvvL", 3, "transfer 1, remove 4, remove 3"],
    ["shrinks to one member", "vvL", 1, "transfer 0, remove 2, remove 1"],
    ["does not shrink to a pod that is down", "dLv", 1, "keep 2"],
    ["removes surplus learners instead of promoting them", "Lvvlu", 3, "remove 4, remove 3"],
    [
      "copies the data to the pod that stays before the others leave",
      "xLv",
      1,
      "remove 0, add 0, promote 0, transfer 0, remove 2, remove 1",
    ],
  ])("%s", (_, cluster, replicas, steps) => {
    expect(settle(cluster, replicas).steps).toBe(steps);
  });

  it("does not count a pod that runs as another member", () => {
    const view = viewOf("Lvdvv", 3);
    const pods = new Map(view.pods).set(1, { kind: "member", clusterId: 1n, memberId: 5n });
    expect(nextChange({ ...view, pods })?.kind).toBe("keep");
  });

  it("counts members outside the StatefulSet, and never changes them", () => {
    const view = viewOf("Ldv", 2);
    const outsider = {
      ordinal: undefined,
      isLearner: false,
      isUnclaimed: false,
      isConnected: true,
    };
    const others = [
      { ...outsider, id: 1n },
      { ...outsider, id: 2n, isLearner: true },
    ];
    const members = [...view.members, ...others];
    expect(nextChange({ ...view, members })).toMatchObject({
      kind: "remove",
      member: { id: 102n },
    });
    expect(nextChange({ ...view, members, replicas: 3 })).toBeUndefined();
  });

  it("keeps the quorum and every intact member that stays, in all clusters of five pods", () => {
    const faults: string[] = [];
    for (const start of clustersOf(5).filter(hasQuorum)) {
      for (const replicas of [1, 2, 3, 4, 5]) {
        const { cluster: end } = settle(start, replicas, (cluster, change) => {
          const at = ordinalIn(change);
          const isWanted = at < replicas && cluster[at] !== "x";
          if (!hasQuorum(apply(cluster, change)) || (change.kind === "remove" && isWanted))
            faults.push(`${change.kind} ${at} in ${cluster} of ${replicas}`);
        });
        const canFinish = !/[d-]/.test(start.slice(0, replicas));
        const isFinished = count(end, "Lv") === replicas && !/[^Lv]/.test(end.slice(0, replicas));
        if (canFinish && !isFinished) faults.push(`${start} of ${replicas} ends as ${end}`);
      }
    }
    expect(faults).toEqual([]);
  });
});

function clustersOf(size: number): string[] {
  let clusters = [""];
  for (let pods = 0; pods < size; pods++)
    clusters = clusters.flatMap((start) => [..."Lvdxle-"].map((letter) => start + letter));
  return clusters.filter((cluster) => count(cluster, "L") === 1);
}
