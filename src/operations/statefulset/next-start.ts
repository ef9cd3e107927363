// Decides what a pod without a usable member does: found the cluster, join it, or wait. The function
// is pure.
//
// Silence is never evidence that no cluster exists. Pod 0 founds a cluster only if both of these hold:
//
// - The cluster record names no cluster. The record is outside the volumes, so it still protects a
//   cluster whose pods are all unreachable, or whose data is on volumes that no pod mounts.
// - Every other pod replies that its volume is empty. This protects the volumes of an uninstalled
//   release, whose record was deleted with it. The caller also checks that no volume exists beyond
//   the replicas, where no pod could reply.

import { ordinalsOf, type PodNames } from "./pod-names.ts";
import type { PodState, PodStates, RosterEntry, VacantVolume } from "./pod-state.ts";

export interface StartView {
  readonly names: PodNames;
  readonly volume: VacantVolume;
  readonly replicas: number;
  /** The id in the cluster record. */
  readonly recordedId: bigint | undefined;
  /** The id of a cluster that this volume began to found, but that has never served. */
  readonly pendingId: bigint | undefined;
  readonly pods: PodStates;
}

export type Start =
  | { readonly kind: "found" }
  | {
      readonly kind: "join";
      readonly clusterId: bigint;
      readonly memberId: bigint;
      readonly roster: readonly RosterEntry[];
    }
  | { readonly kind: "wait"; readonly reason: string; readonly advice?: string | undefined };

export function nextStart(view: StartView): Start {
  const { names, volume, replicas, recordedId, pendingId, pods } = view;
  if (names.own >= replicas) return wait(`the StatefulSet has only ${replicas} replicas`);
  const mayFound = names.own === 0 && volume === "empty";
  if (recordedId !== undefined)
    return mayFound && pendingId === recordedId ? { kind: "found" } : join(view, recordedId);
  if (!mayFound) return wait("no cluster is recorded yet");
  const obstacles = ordinalsOf(replicas)
    .filter((ordinal) => ordinal !== 0 && pods.get(ordinal)?.kind !== "empty")
    .map((ordinal) => `${names.nameOf(ordinal)} ${describe(pods.get(ordinal))}`);
  if (obstacles.length === 0) return { kind: "found" };
  return wait(`a cluster is founded only when every pod is empty, but ${obstacles.join(", and ")}`);
}

function join({ names, replicas, pods }: StartView, clusterId: bigint): Start {
  const ownUrl = names.peerUrlOf(names.own);
  let hasLeader = false;
  for (const pod of pods.values()) {
    if (pod.kind !== "member" || pod.clusterId !== clusterId || !pod.roster) continue;
    hasLeader = true;
    const own = pod.roster.find((one) => one.isUnclaimed && one.peerUrls.includes(ownUrl));
    if (own) return { kind: "join", clusterId, memberId: own.memberId, roster: pod.roster };
  }
  if (hasLeader) return wait("the leader has not added this pod yet");
  const others = [...pods]
    .filter(([ordinal]) => ordinal < replicas)
    .map(([ordinal, pod]) => `${names.nameOf(ordinal)} ${describe(pod)}`);
  return wait(
    `cluster ${clusterId.toString(16)} exists, but no pod leads it (${others.join(", ") || "there is no other pod"})`,
    "If a majority of its volumes is lost, recover from a survivor or restore a backup",
  );
}

function describe(pod: PodState | undefined): string {
  if (pod === undefined) return "was not asked";
  if (pod.kind === "unreachable") return `is unreachable: ${pod.reason}`;
  return pod.kind === "empty" || pod.kind === "starting" ? `is ${pod.kind}` : "has data";
}

function wait(reason: string, advice?: string): Start {
  return { kind: "wait", reason, advice };
}
