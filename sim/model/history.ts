// The safety properties. The history is the part of a state that no member sees: which entries were
// acknowledged, which terms had a leader, and what the faults have really destroyed. It shares no
// code with the rules that it checks.
//
// A loss is permitted only after a warning, and only in these cases:
//
// - Faults have destroyed every copy of the entry, and left no trace of its commit. Where leaders
//   record absences, only the copies that a leader has counted matter.
// - A member has assumed a power cut or a move, although it had really lost something.
// - The operator has accepted the loss.
//
// Nothing is promised after such a loss, so the search ends there.

import { type Disk, endOf, isBehind, isChange } from "./disk.ts";
import type { Observation, View } from "./observe.ts";
import { type Action, changedVoters, type Fault, foundersOf, type Scenario } from "./scenario.ts";

export interface Acknowledged {
  readonly term: number;
  /** The term of the leader that committed the entry. Every later leader must have it. */
  readonly commitTerm: number;
  /** A bit for each member whose copy matters. */
  readonly counted: number;
  /** A `damaged` entry has no copy left, but the disks show that it was committed. */
  readonly fate: "kept" | "damaged" | "vanished";
}

export interface History {
  readonly acknowledged: readonly Acknowledged[];
  readonly ledTerms: readonly number[];
  /** The log with which the leader of the latest term was elected, as the term of each entry. */
  readonly electedLog: readonly number[];
  readonly hasCommittedChange: boolean;
  /** A bit for each member that has lost something in a way that looks harmless. */
  readonly harmed: number;
  /** True if a member has warned since an entry lost its last copy. */
  readonly hasWarned: boolean;
  /** The remaining budgets. */
  readonly writes: number;
  readonly changes: number;
  readonly faults: number;
  readonly elections: number;
  /** The term of the campaign that has used up the budget, or 0. */
  readonly finalTerm: number;
}

export type Outcome = History | "unpromised" | { readonly violation: string };

const everyMember = 0b111110;

export function firstHistory(scenario: Scenario): History {
  const entry: Acknowledged = { term: 1, commitTerm: 1, counted: everyMember, fate: "kept" };
  return {
    acknowledged: foundersOf(scenario).map(() => entry),
    ledTerms: [],
    electedLog: [],
    hasCommittedChange: false,
    harmed: 0,
    hasWarned: false,
    writes: 0,
    changes: scenario.change ? 1 : 0,
    faults: 0,
    elections: 0,
    finalTerm: 0,
  };
}

export function budgetOf(action: Action): "writes" | "changes" | undefined {
  if (action.kind === "change") return "changes";
  return action.kind === "write" || action.kind === "slowWrite" ? "writes" : undefined;
}

export function votersOf(history: History, scenario: Scenario): readonly number[] {
  return history.hasCommittedChange ? changedVoters(scenario) : foundersOf(scenario);
}

export function afterObservation(before: History, seen: Observation, scenario: Scenario): Outcome {
  const { id, error, progress } = seen;
  if (error !== undefined) return { violation: `member ${id} fails: ${error}` };
  if (
    seen.hasAssumed &&
    (scenario.forbidsAssumptions || (scenario.wait ?? "unlimited") === "unlimited")
  )
    return {
      violation: `member ${id} stops waiting, although the settings or the evidence forbid that`,
    };
  if (seen.hasAssumed && (scenario.wait === "acceptsLoss" || before.harmed & (1 << id)))
    return "unpromised";
  const lacksCopy = before.acknowledged.some(({ fate }) => fate !== "kept");
  const history = seen.hasWarned && lacksCopy ? { ...before, hasWarned: true } : before;
  if (progress === undefined) return history;
  const { term, log, commit, isElected, isLeader } = progress;
  if (isElected && history.ledTerms.includes(term))
    return { violation: `term ${term} has a second leader, member ${id}` };
  const missing = history.acknowledged.findIndex(
    (entry, at) =>
      log[at] !== entry.term && (at < commit || (isElected && entry.commitTerm < term)),
  );
  if (missing >= 0) return judgeLoss(history, missing + 1, id, scenario);
  const isDeposed = isLeader && term < (history.ledTerms.at(-1) ?? 0);
  if (
    isDeposed &&
    commit > history.acknowledged.length &&
    history.electedLog[commit - 1] !== log[commit - 1]
  )
    return { violation: `member ${id} acknowledges entry ${commit}, which a later leader lacks` };
  if (isLeader) return afterLeaderProgress(history, progress);
  if (commit <= history.acknowledged.length) return history;
  return { violation: `member ${id} commits entry ${commit}, which no leader has committed` };
}

function judgeLoss(history: History, index: number, id: number, { wait }: Scenario): Outcome {
  const { fate } = history.acknowledged[index - 1] as Acknowledged;
  const loss = `acknowledged entry ${index} is lost on member ${id}`;
  if (fate === "kept") return { violation: `${loss}, although a copy survived the faults` };
  if (fate === "damaged" && wait !== "acceptsLoss")
    return { violation: `${loss}, although the disks show that it was committed` };
  return history.hasWarned ? "unpromised" : { violation: `${loss} without a warning` };
}

function afterLeaderProgress(
  history: History,
  { term, log, commit, matches, ...progress }: NonNullable<Observation["progress"]>,
): History {
  const acknowledged = [...history.acknowledged];
  for (const [at, entryTerm] of log.slice(0, commit).entries()) {
    const known = acknowledged[at] ?? {
      term: entryTerm,
      commitTerm: term,
      counted: 0,
      fate: "kept",
    };
    let counted = matches ? known.counted : everyMember;
    for (const [id, match] of Object.entries(matches ?? {}))
      if (match > at) counted |= 1 << Number(id);
    acknowledged[at] = { ...known, counted };
  }
  return {
    ...history,
    acknowledged,
    ledTerms: [...new Set([...history.ledTerms, term])].sort((a, b) => a - b),
    electedLog: term > (history.ledTerms.at(-1) ?? 0) ? log : history.electedLog,
    hasCommittedChange: history.hasCommittedChange || progress.hasCommittedChange,
  };
}

/** `views` are the members after the fault has hit `victim`, which is shown as it was before. */
export function afterFault(
  history: History,
  { kind }: Fault,
  victim: View,
  views: readonly View[],
  scenario: Scenario,
): Outcome {
  const voters = views.filter(({ id }) => votersOf(history, scenario).includes(id));
  // No member can know of a term that every voter has forgotten.
  if (voters.every(({ disk }) => disk.hardState.term < (history.ledTerms.at(-1) ?? 0)))
    return "unpromised";
  // The old configuration applies again if all its remaining voters have lost the change.
  const founders = views.slice(0, foundersOf(scenario).length);
  const isChangeKnown = founders.some(
    (one) => voters.includes(one) && one.disk.entries.some(isChange),
  );
  const holders = isChangeKnown ? voters : founders;
  let isBroken = false;
  const acknowledged = history.acknowledged.map((entry, at): Acknowledged => {
    const disks = holders.filter(({ id }) => entry.counted & (1 << id)).map(({ disk }) => disk);
    const previousTerm = history.acknowledged[at - 1]?.term;
    isBroken ||= !disks.some(({ entries, doubt }) => {
      const remnant = doubt?.remnants.get(at + 1);
      const isRemnant = remnant?.term === entry.term && remnant.previousTerm === previousTerm;
      return isRemnant || entries[at]?.term === entry.term;
    });
    if (!isBroken) return { ...entry, fate: "kept" };
    return { ...entry, fate: showCommit(disks, at + 1, voters.length) ? "damaged" : "vanished" };
  });
  const isHarmful = kind === "cut" || (kind === "restored" && isOutdated(victim));
  const harmed = history.harmed | (isHarmful && scenario.wait === "bounded" ? 1 << victim.id : 0);
  return { ...history, acknowledged, harmed, faults: history.faults - 1 };
}

/** Returns true if a disk records the commit of an entry, or a majority shows a damaged entry there. */
function showCommit(disks: readonly Disk[], index: number, voterCount: number): boolean {
  const holders = disks.filter(
    ({ doubt, entries }) =>
      doubt && doubt.held.index >= index && isBehind(endOf(entries), doubt.held),
  );
  return (
    2 * holders.length > voterCount || disks.some(({ doubt }) => (doubt?.commit ?? 0) >= index)
  );
}

function isOutdated({ disk, backup = disk }: View): boolean {
  const [now, then] = [disk.hardState, backup.hardState];
  const isShorter = isBehind(endOf(backup.entries), endOf(disk.entries));
  return isShorter || now.term !== then.term || now.vote !== then.vote;
}
