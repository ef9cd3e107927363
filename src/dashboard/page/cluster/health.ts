// Summarizes the cluster's health and suggests a remedy for each problem.

import { outOfServicePrefix } from "../../../wire/errors.ts";
import { describeDamage, isDamage, isRepairing, isWitness } from "../../../wire/repair-report.ts";
import type { ClusterView, MemberView } from "../../api.ts";
import type { Tone } from "../components/pill.tsx";

export interface Health {
  readonly tone: Tone;
  readonly label: string;
  /** Descriptions of the problems as full sentences, most important first. */
  readonly problems: readonly string[];
}

const alarmMessages: Readonly<Record<string, string>> = {
  nospace:
    "is out of space. If its disk is full, free some space. If it has reached its quota, the cluster rejects writes until you compact the store and disarm the alarm, both on the Maintenance page. The command “portal du” shows what fills the store.",
  corrupt:
    "has data that differs from the other members. If it does not repair itself, replace it.",
};

export function clusterHealth({ members, alarms }: ClusterView): Health {
  const voters = members.filter(({ isLearner }) => !isLearner);
  const unreachable = members.filter((one) => !responds(one) && !isRepairing(one.repair));
  const reachableVoters = voters.filter((one) => responds(one) || isWitness(one.repair)).length;
  const quorum = Math.floor(voters.length / 2) + 1;
  const problems = alarms.map(({ member, alarm }) => `${member} ${alarmMessages[alarm] ?? alarm}`);
  const damages = members.flatMap(({ name, repair }) =>
    (repair?.damages ?? []).map((damage) => ({ ...damage, name })),
  );
  problems.push(
    ...damages.map((one) => `On ${one.name}, ${describeDamage(one)}. Finding: ${one.finding}.`),
  );
  for (const { name, id, problem } of unreachable) {
    problems.push(`${name || id} is unreachable${problem ? `: ${problem}` : ""}.`);
  }
  // The Status RPC carries errors only as strings.
  const disks = members.flatMap(({ name, status }) =>
    (status?.errors ?? [])
      .filter((error) => /^the disk is (slow|hung):/.test(error))
      .map((error) => `On ${name}, ${error}. Check that device or volume.`),
  );
  const advice = reachableVoters < quorum ? "" : " Clients can use the other members.";
  const outages = members.flatMap(({ name, status }) =>
    (status?.errors ?? [])
      .filter((error) => error.startsWith(outOfServicePrefix))
      .map((error) => `On ${name}, ${error}.${advice}`),
  );
  const unchecked = members
    .filter(({ refusesSession }) => refusesSession)
    .map(
      ({ name }) =>
        `${name} is running, but does not know your session. To see its status, sign out and sign in again.`,
    );
  problems.push(...disks, ...outages, ...unchecked);
  if (!members.some(({ isLeader }) => isLeader)) {
    problems.unshift("The cluster has no leader and cannot accept writes until one is elected.");
    return { tone: "bad", label: "No leader", problems };
  }
  if (alarms.length > 0) return { tone: "bad", label: "Alarm", problems };
  const isDamaged = damages.some(isDamage);
  if (damages.some(({ isBlocked }) => isBlocked))
    return { tone: "bad", label: isDamaged ? "Damaged" : "Waiting", problems };
  if (problems.length === 0) return { tone: "good", label: "Healthy", problems };
  if (problems.length === unchecked.length)
    return { tone: "warn", label: "Not fully checked", problems };
  if (reachableVoters < quorum) {
    problems.push(
      `The dashboard reaches ${reachableVoters} of ${voters.length} voters, and the cluster needs ${quorum} to accept writes.`,
    );
  } else if (reachableVoters === quorum && reachableVoters < voters.length) {
    problems.push(
      "If one more member fails, the cluster will lose quorum and stop accepting writes.",
    );
  }
  return { tone: "warn", label: isDamaged ? "Repairing" : "Degraded", problems };
}

function responds({ status, refusesSession = false }: MemberView): boolean {
  return status !== undefined || refusesSession;
}
