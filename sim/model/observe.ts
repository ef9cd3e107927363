// Extracts from a member the facts that the search and the properties need.

import type { Absences } from "../../src/store/raft/doubt/absences.ts";
import type { Role } from "../../src/store/raft/ready.ts";
import { type Disk, isChange } from "./disk.ts";
import { diskOf, type Effects, logOf, type Member } from "./member.ts";
import type { Scenario } from "./scenario.ts";
import { coreOf } from "./timers.ts";

/** The facts that are kept for every state. */
export interface Status {
  readonly id: number;
  readonly role: Role;
  readonly term: number;
  readonly lastIndex: number;
  readonly commit: number;
  readonly isInDoubt: boolean;
  /** The term of the doubt, which the member may have learned since it started. */
  readonly doubtTerm: number | undefined;
  /** Number of writes that wait for a stalled disk. */
  readonly stalledWrites: number;
  readonly isStoringAbsences: boolean;
  /** The match indexes of a leader that records absences, by member. */
  readonly matches: Readonly<Record<number, number>> | undefined;
}

/** The facts that are needed only between rounds. */
export interface View extends Status {
  readonly disk: Disk;
  readonly backup: Disk | undefined;
  readonly voters: readonly number[];
  readonly ledTerm: number;
  /** The record in memory, which may be ahead of the disk. */
  readonly absences: Absences;
  readonly answered: readonly number[];
  readonly knowsRemnants: boolean;
}

/** A transition's meaning for the history. */
export interface Observation {
  readonly id: number;
  readonly error?: string;
  readonly hasWarned?: boolean;
  readonly hasAssumed?: boolean;
  readonly progress?: {
    readonly term: number;
    readonly isLeader: boolean;
    readonly isElected: boolean;
    readonly commit: number;
    /** The term of each entry. */
    readonly log: readonly number[];
    readonly hasCommittedChange: boolean;
    readonly matches: Status["matches"];
  };
}

export function statusOf({ raw, stalled, nextAbsences }: Member, scenario: Scenario): Status {
  const { role, term, lastIndex, commit } = raw;
  const matches =
    scenario.absences && role === "leader"
      ? Object.fromEntries(coreOf(raw).tracker.all.map(({ id, match }) => [id, match]))
      : undefined;
  return {
    id: Number(raw.id),
    role,
    term,
    lastIndex,
    commit,
    isInDoubt: raw.doubt !== undefined,
    doubtTerm: raw.doubt?.term,
    stalledWrites: stalled?.length ?? 0,
    isStoringAbsences: nextAbsences !== undefined,
    matches,
  };
}

export function viewOf(member: Member, status: Status): View {
  const core = coreOf(member.raw);
  const own = core.report(0);
  const answers = [...(core.doubt?.answers ?? [])];
  const reports = [own, ...answers.flatMap(([, { report }]) => report ?? [])];
  return {
    ...status,
    disk: diskOf(member),
    backup: member.backup,
    voters: own.voters.map(Number),
    ledTerm: own.ledTerm,
    absences: own.absences,
    answered: answers.map(([id]) => Number(id)),
    knowsRemnants: reports.some(({ spans }) => spans.length > 0),
  };
}

export function observe(
  before: Status,
  after: Status,
  member: Member,
  { hasWarned, hasAssumed }: Effects,
): Observation | undefined {
  const { id, term, commit, matches } = after;
  const wasLeader = before.role === "leader" && before.term === term;
  const isElected = after.role === "leader" && !wasLeader;
  const hasCounted = matches && JSON.stringify(matches) !== JSON.stringify(before.matches);
  if (!isElected && !hasCounted && commit <= before.commit)
    return hasWarned || hasAssumed ? { id, hasWarned, hasAssumed } : undefined;
  const entries = logOf(member);
  const progress = {
    term,
    isLeader: wasLeader || isElected,
    isElected,
    commit,
    log: entries.map((entry) => entry.term),
    hasCommittedChange: entries.slice(0, commit).some(isChange),
    matches,
  };
  return { id, hasWarned, hasAssumed, progress };
}
