// Summarizes the cluster's health and suggests a remedy for each problem.

import type { ClusterView } from "../../api.ts";
import type { Tone } from "../parts/pill.tsx";

export interface Health {
  readonly tone: Tone;
  readonly word: string;
  /** Descriptions of the problems as full sentences, most important first. */
  readonly problems: readonly string[];
}

const ALARMS: Readonly<Record<string, string>> = {
  nospace:
    "has no space left. If its disk is full, make room there. If its quota is used up, the cluster takes no writes: compact, then end the alarm: portal alarm disarm",
  corrupt: "has other data than the rest. Replace that member.",
};

export function clusterHealth({ members, alarms }: ClusterView): Health {
  const voters = members.filter(({ isLearner }) => !isLearner);
  const silent = members.filter(({ status }) => !status);
  const answering = voters.filter(({ status }) => status).length;
  const needed = Math.floor(voters.length / 2) + 1;
  const problems = alarms.map(({ member, alarm }) => `${member} ${ALARMS[alarm] ?? alarm}`);
  for (const { name, id, problem } of silent) {
    problems.push(`${name || id} does not answer${problem ? `: ${problem}` : ""}.`);
  }
  if (!members.some(({ isLeader }) => isLeader)) {
    problems.unshift("There is no leader: nothing can be written until one is elected.");
    return { tone: "bad", word: "No leader", problems };
  }
  if (alarms.length > 0) return { tone: "bad", word: "Alarm", problems };
  if (silent.length === 0) return { tone: "good", word: "Healthy", problems };
  if (answering <= needed && answering < voters.length) {
    problems.push("If one more member fails, the cluster stops taking writes.");
  }
  return { tone: "warn", word: "Degraded", problems };
}
