// The availability property. It says which groups of members must serve from a given state, if no
// further fault occurs and every other member stays down. fair-run.ts checks that they do.

import type { Absences } from "../../src/store/raft/doubt/absences.ts";
import type { Remnant } from "../../src/store/raft/doubt/remnants.ts";
import type { LogPosition } from "../../src/store/raft/raft-log.ts";
import { subsetsOf } from "./actions.ts";
import { endOf, isBehind, type StoredDoubt } from "./disk.ts";
import { type History, votersOf } from "./history.ts";
import type { View } from "./observe.ts";
import type { Scenario } from "./scenario.ts";

export interface Obligation {
  readonly up: readonly number[];
  /** Two members that cannot reach each other. */
  readonly partition?: readonly [number, number];
  /** If true, the group must serve without an election timeout. */
  readonly keepsLeader?: boolean;
}

export function obligationsOf(
  views: readonly View[],
  history: History,
  scenario: Scenario,
): Obligation[] {
  if (scenario.down)
    return [{ up: views.map(({ id }) => id).filter((id) => id !== scenario.down) }];
  // An uncounted copy can contradict the log that the others elect.
  const lacksCopy = history.acknowledged.some(({ fate }) => fate !== "kept");
  if (lacksCopy && (scenario.absences || scenario.change)) return [];
  const voterIds = votersOf(history, scenario);
  const voters = views.filter(({ id }) => voterIds.includes(id));
  // A removed member cannot lead, so its copies can only block an election.
  const hasLeft = history.hasCommittedChange && voters.length < views.length;
  if (hasLeft && isBehind(bestLog(voters), bestLog(views))) return [];
  const acceptsLoss = scenario.wait === "acceptsLoss";
  const groups: (readonly View[])[] = [];
  if (acceptsLoss || !showsLoss(views, voters.length)) groups.push(views);
  if (scenario.founders || scenario.plain)
    return groups.map((up) => ({ up: up.map(({ id }) => id) }));
  if (scenario.change === undefined || history.changes > 0) {
    const majorities = subsetsOf(voters).filter(({ length }) => length === 2);
    groups.push(...majorities.filter((up) => acceptsLoss || mustServe(up, history, scenario)));
  } else if (voters.length < views.length && history.hasCommittedChange) {
    // A removed member stops for good, which the others can know once one has applied the change.
    const isKnown = voters.some((view) => String(view.voters) === String(voterIds));
    if (isKnown && !showsLoss(voters, voters.length)) groups.push(voters);
  }
  const obligations = groups.map((up) => ({ up: up.map(({ id }) => id) }));
  return scenario.change ? obligations : [...obligations, ...leaderObligations(views)];
}

/** A running leader takes a damaged follower back without an election timeout. */
function leaderObligations(views: readonly View[]): Obligation[] {
  const leader = views.find(({ role }) => role === "leader");
  const [damaged, ...more] = views.filter(({ isInDoubt }) => isInDoubt);
  const third = views.find((view) => view !== leader && view !== damaged);
  if (!leader || !damaged || !third || more.length > 0) return [];
  const { term } = leader;
  const up = views.map(({ id }) => id);
  const obligations: Obligation[] = [];
  if (damaged.doubtTerm === term && damaged.term === term + 1)
    obligations.push({ up: up.filter((id) => id !== third.id) });
  if (third.term <= term) {
    // A member that cannot reach the leader must not depose it.
    obligations.push({ up, partition: [damaged.id, leader.id] });
    // A member that has lost its term can learn it from the leader alone.
    if (damaged.doubtTerm === undefined && damaged.term <= term)
      obligations.push({ up, partition: [damaged.id, third.id] });
  }
  return obligations.map((one) => ({ ...one, keepsLeader: true }));
}

/** Decides for two of three voters. Each case is one that docs/internals/repair.md promises. */
function mustServe(up: readonly View[], history: History, { wait }: Scenario): boolean {
  if (showsLoss(up, 3)) return false;
  if (doubtsOf(up).length === 0) return true;
  const best = bestLog(up);
  const commit = Math.max(...up.map((view) => view.commit));
  const [away = 0n] = [1n, 2n, 3n].filter((id) => !up.some((view) => BigInt(view.id) === id));
  const records = up.map(({ absences }) => absences).filter(({ matches }) => matches.has(away));
  return up.every(({ id, disk: { doubt, entries }, doubtTerm: term, answered }) => {
    if (doubt === undefined) return true;
    const isMoved = doubt.cause === "move" && !(history.harmed & (1 << id));
    // A lagging member relies on its own absence, which ends as soon as it takes part in Raft.
    const isNew = term === undefined && answered.length === 0;
    const fitsRecord = ({ term, matches }: Absences) =>
      term >= best.term && entries.length >= ((isNew && matches.get(BigInt(id))) || commit);
    if (wait === "bounded" && isMoved && records.some(fitsRecord)) return true;
    if (term === undefined) return false;
    const isExcused = records.some(
      (record) =>
        record.isCurrent &&
        record.term === term &&
        best.term === term &&
        best.index >= (record.matches.get(away) as number),
    );
    return (
      isExcused ||
      best.term > term ||
      (doubt.isEndKnown && !isBehind(best, doubt.held)) ||
      up.some(({ ledTerm, disk }) => ledTerm === term && endOf(disk.entries).term === term) ||
      (wait === "bounded" && doubt.cause === "powerCut")
    );
  });
}

/** Returns true if the disks show an entry that may be committed and that has no copy among them. */
function showsLoss(views: readonly View[], voterCount: number): boolean {
  const doubts = doubtsOf(views);
  if (doubts.length === 0) return false;
  const best = bestLog(views);
  return (
    doubts.some(({ commit, commitTerm }) => commit > best.index || commitTerm > best.term) ||
    2 * doubts.filter(({ held }) => isBehind(best, held)).length > voterCount
  );
}

/** Returns the end of the most recent log that can be assembled from all entries and remnants. */
function bestLog(views: readonly View[]): LogPosition {
  const reached = views.map(({ disk }) => endOf(disk.entries));
  const remnants: Remnant[] = [];
  for (const doubt of doubtsOf(views)) remnants.push(...doubt.remnants.values());
  for (const remnant of remnants.sort((a, b) => a.index - b.index)) {
    const { index, previousTerm } = remnant;
    const isAttached =
      views.some(({ disk }) => disk.entries[index - 2]?.term === previousTerm) ||
      reached.some((one) => one.index === index - 1 && one.term === previousTerm);
    if (isAttached) reached.push(remnant);
  }
  return reached.reduce((a, b) => (isBehind(a, b) ? b : a), { index: 0, term: 0 });
}

function doubtsOf(views: readonly View[]): StoredDoubt[] {
  return views.map(({ disk }) => disk.doubt).filter((doubt) => doubt !== undefined);
}
