// Chooses the leader's next step towards one voter for each pod of the StatefulSet. The function is
// pure, and the leader calls it again after every step.
//
// A member is removed for only two reasons: its ordinal is beyond the StatefulSet's replicas, or its
// pod reports that the volume no longer holds it. A pod that is merely down keeps its member for any
// length of time. A voter is removed only if a quorum of the remaining voters is running.

import { ordinalsOf } from "./pod-names.ts";
import type { PodStates } from "./pod-state.ts";

export interface MemberView {
  readonly id: bigint;
  /** Undefined for a member outside the StatefulSet, which is never changed. */
  readonly ordinal: number | undefined;
  readonly isLearner: boolean;
  /** True for a learner that has never received an entry. */
  readonly isUnclaimed: boolean;
  /** True if the leader has a Raft connection to the member. */
  readonly isConnected: boolean;
}

export interface LeaderView {
  readonly leaderId: bigint;
  readonly replicas: number;
  /**
   * The members as they were before the pods were probed. In the other order, a pod could report an
   * empty volume, then join, and appear to have lost its data.
   */
  readonly members: readonly MemberView[];
  readonly pods: PodStates;
}

export type Change =
  | { readonly kind: "add"; readonly ordinal: number }
  | { readonly kind: "promote"; readonly member: MemberView }
  | { readonly kind: "transfer"; readonly member: MemberView }
  | { readonly kind: "remove"; readonly member: MemberView; readonly cause: "lost" | "surplus" }
  /** The member is surplus, but the cluster needs it. */
  | { readonly kind: "keep"; readonly member: MemberView };

/** Returns undefined if there is nothing to do. */
export function nextChange(view: LeaderView): Change | undefined {
  // Scaling to zero pauses the cluster, which resumes with the same members.
  if (view.replicas === 0) return undefined;
  const surplus = view.members
    .filter((member) => isSurplus(member.ordinal, view.replicas))
    .sort((a, b) => (b.ordinal as number) - (a.ordinal as number));
  const change = removeNonVoting(view, surplus) ?? shrink(view, surplus) ?? grow(view);
  return change ?? (surplus[0] && { kind: "keep", member: surplus[0] });
}

export function isSurplus(ordinal: number | undefined, replicas: number): boolean {
  return replicas > 0 && ordinal !== undefined && ordinal >= replicas;
}

/** Unwanted members that cast no vote go first, because that can only lower the quorum. */
function removeNonVoting(view: LeaderView, surplus: readonly MemberView[]): Change | undefined {
  const lost = view.members.find(
    (member) => !member.isUnclaimed && isVacant(view, member.ordinal) && canRemove(view, member),
  );
  if (lost) return { kind: "remove", member: lost, cause: "lost" };
  const member = surplus.find(
    (one) => (one.isLearner || !isRunning(view, one)) && canRemove(view, one),
  );
  return member && { kind: "remove", member, cause: "surplus" };
}

function shrink(view: LeaderView, surplus: readonly MemberView[]): Change | undefined {
  const successor = view.members.find(
    (one) => !one.isLearner && !surplus.includes(one) && isRunning(view, one),
  );
  // Until a voter that stays is running, the surplus members have the only usable copies.
  if (successor === undefined) return undefined;
  if (surplus.some(({ id }) => id === view.leaderId))
    return { kind: "transfer", member: successor };
  const member = surplus.find((one) => canRemove(view, one));
  return member && { kind: "remove", member, cause: "surplus" };
}

function grow(view: LeaderView): Change | undefined {
  const { members, pods, replicas } = view;
  const learners = members.filter(
    ({ isLearner, ordinal }) => isLearner && ordinal !== undefined && ordinal < replicas,
  );
  const member = learners.find((one) => !one.isUnclaimed && isRunning(view, one));
  if (member) return { kind: "promote", member };
  // One pod joins at a time, but a learner whose pod is down does not hold up the others.
  if (learners.some((one) => pods.get(one.ordinal as number)?.kind !== "unreachable"))
    return undefined;
  const ordinal = ordinalsOf(replicas).find(
    (one) => isVacant(view, one) && members.every((other) => other.ordinal !== one),
  );
  return ordinal === undefined ? undefined : { kind: "add", ordinal };
}

function canRemove(view: LeaderView, member: MemberView): boolean {
  if (member.isLearner) return true;
  const rest = view.members.filter((one) => one !== member && !one.isLearner);
  return rest.filter((one) => isRunning(view, one)).length > rest.length / 2;
}

function isRunning({ leaderId, pods }: LeaderView, member: MemberView): boolean {
  if (member.id === leaderId) return true;
  if (member.ordinal === undefined) return member.isConnected;
  // A connection can outlive its pod by a few seconds, so the pod must also have just replied.
  const pod = pods.get(member.ordinal);
  return member.isConnected && pod?.kind === "member" && pod.memberId === member.id;
}

function isVacant({ pods }: LeaderView, ordinal: number | undefined): boolean {
  const kind = ordinal === undefined ? undefined : pods.get(ordinal)?.kind;
  return kind === "empty" || kind === "removed";
}
