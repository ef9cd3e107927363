// Chooses the next step towards the right voters for a cluster of servers. The function is pure.
//
// Two voters would need both servers for a quorum, and so be less available than one. A cluster
// therefore has one voter until three members are running, and returns to one when it has only two
// servers left. etcd's protocol cannot demote a voter, so the second is removed, and its server then
// joins again as a learner.
//
// The order of the steps and their safety are those of a StatefulSet (see next-change.ts). This file
// only ranks the members as its pods: the voters that are wanted get the ordinals below the replicas.

import { type Change, nextChange } from "../../statefulset/next-change.ts";
import type { PodState } from "../../statefulset/pod-state.ts";
import type { Roster, RosterMember } from "./roster.ts";

export const maxMembers = 3;

/**
 * `joiningId` is that of the server whose setup calls this. It counts as up, even if it has no record
 * or services yet. The result is never "add", because each server adds its own member.
 */
export function nextMemberChange(roster: Roster, joiningId?: string): Change | undefined {
  const { servers, members, leaderId } = roster;
  // Among equals, the oldest server stays a voter, because all later ones know its address.
  const rank = ({ isLearner, isRunning }: RosterMember) =>
    (isLearner ? 2 : 0) + (isRunning ? 0 : 1);
  const staying = servers.flatMap(({ member }) => member ?? []).sort((a, b) => rank(a) - rank(b));
  const replicas = wantsThreeVoters(roster, staying, joiningId) ? maxMembers : 1;
  const pods = new Map<number, PodState>();
  const views = members.map((member, position) => {
    const { id, name, server, isLearner, isRunning } = member;
    const place = staying.includes(member)
      ? staying.indexOf(member)
      : members.length + maxMembers + position;
    const isLeftAlone = !server || (isLearner && !server.isRemoved && place >= replicas);
    if (isRunning) pods.set(place, { kind: "member", clusterId: 0n, memberId: id });
    const ordinal = isLeftAlone ? undefined : place;
    return { id, ordinal, isLearner, isUnclaimed: name === "", isConnected: isRunning };
  });
  return nextChange({ leaderId, replicas, members: views, pods });
}

function wantsThreeVoters(
  { servers, members }: Roster,
  staying: readonly RosterMember[],
  joiningId: string | undefined,
): boolean {
  const voters = members.filter(({ isLearner, server }) => !isLearner && !server?.isRemoved);
  if (voters.length < 2) return staying.filter(({ isRunning }) => isRunning).length >= maxMembers;
  // A member that is merely down keeps its place. A server without one takes a vacancy only if it is up.
  const candidates = servers.filter(({ member, isUp }) => member || isUp).map(({ id }) => id);
  if (joiningId !== undefined && !candidates.includes(joiningId)) candidates.push(joiningId);
  return candidates.length + members.filter(({ server }) => !server).length >= maxMembers;
}
