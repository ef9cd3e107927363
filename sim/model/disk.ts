// The durable state of a member, and what each fault leaves of it. The doubts are those that
// src/store/member/repair/log/ derives from the same damage to real files.

import { unreachable } from "../../src/base/assert.ts";
import { type Absences, noAbsences } from "../../src/store/raft/doubt/absences.ts";
import type { LogDoubt } from "../../src/store/raft/doubt/doubt.ts";
import type { Remnant } from "../../src/store/raft/doubt/remnants.ts";
import type { LogPosition } from "../../src/store/raft/raft-log.ts";
import { type Entry, EntryType, type HardState } from "../../src/store/raft/types.ts";
import { baseIndexOf, type Fault, foundersOf, type Scenario } from "./scenario.ts";

export type StoredDoubt = Required<
  Pick<LogDoubt, "term" | "held" | "isEndKnown" | "commit" | "commitTerm" | "remnants" | "cause">
> & { readonly voters: readonly bigint[] | undefined };

export interface Disk {
  readonly hardState: HardState;
  /** The whole log, from index 1. */
  readonly entries: readonly Entry[];
  readonly doubt: StoredDoubt | undefined;
  readonly absences: Absences;
}

export const emptyDisk: Disk = {
  hardState: { term: 0, vote: 0n, commit: 0 },
  entries: [],
  doubt: undefined,
  absences: noAbsences,
};

export function endOf(entries: readonly LogPosition[]): LogPosition {
  return { index: entries.length, term: entries.at(-1)?.term ?? 0 };
}

export function isBehind(a: LogPosition, b: LogPosition): boolean {
  return (a.term - b.term || a.index - b.index) < 0;
}

/** Returns true for a membership change after the founding. */
export function isChange({ term, type }: Entry): boolean {
  return term > 1 && type !== EntryType.normal;
}

export function withCommitUpTo(disk: Disk, index: number): Disk {
  const commit = Math.min(disk.hardState.commit, index);
  return { ...disk, hardState: { ...disk.hardState, commit } };
}

/** Returns the disk as the member finds it at its next start. */
export function damage(
  intact: Disk,
  fault: Fault,
  backup: Disk | undefined,
  scenario: Scenario,
): Disk {
  const disk = fault.losesCommit ? withCommitUpTo(intact, baseIndexOf(scenario)) : intact;
  const { index = disk.entries.length + 1 } = fault;
  switch (fault.kind) {
    case "torn":
    case "cut":
      return withDoubt(truncate(disk, index), { cause: "powerCut" });
    case "gap":
      return withGap(disk, index);
    case "lostVote": {
      const hardState = { ...disk.hardState, term: endOf(disk.entries).term, vote: 0n };
      return withDoubt({ ...disk, hardState }, { term: undefined });
    }
    case "moved":
      return asCopy(disk);
    case "restored":
      return asCopy(backup ?? disk);
    case "wiped":
      return withDoubt(emptyDisk, { term: undefined, voters: foundersOf(scenario).map(BigInt) });
    case "wipedAlone":
      return withDoubt(emptyDisk, { term: undefined });
    default:
      return unreachable(fault.kind);
  }
}

function truncate(disk: Disk, index: number): Disk {
  return { ...withCommitUpTo(disk, index - 1), entries: disk.entries.slice(0, index - 1) };
}

function asCopy(disk: Disk): Disk {
  return withDoubt(disk, { term: undefined, cause: "move" });
}

function withGap(disk: Disk, index: number): Disk {
  const shortened = truncate(disk, index);
  const rest = disk.entries.slice(index);
  const remnants = new Map<number, Remnant>(
    rest.map((entry, at) => [
      entry.index,
      { ...entry, previousTerm: (rest[at - 1] ?? entry).term },
    ]),
  );
  const { commit } = disk.hardState;
  const readable = [...shortened.entries, ...rest];
  return withDoubt(shortened, {
    held: { index: disk.entries.length, term: endOf(readable).term },
    isEndKnown: rest.length > 0,
    commit,
    commitTerm: readable.findLast((entry) => entry.index <= commit)?.term ?? 0,
    remnants,
  });
}

/** Adds a doubt to the one that the disk already records. */
function withDoubt(disk: Disk, facts: Partial<StoredDoubt>): Disk {
  const { hardState, entries, doubt: old } = disk;
  const added: StoredDoubt = {
    term: hardState.term,
    held: endOf(entries),
    isEndKnown: false,
    commit: hardState.commit,
    commitTerm: entries[hardState.commit - 1]?.term ?? 0,
    remnants: new Map(),
    cause: undefined,
    voters: undefined,
    ...facts,
  };
  if (old === undefined) return { ...disk, doubt: added };
  const doubt: StoredDoubt = {
    term: old.term === undefined ? undefined : added.term,
    held: isBehind(old.held, added.held) ? added.held : old.held,
    isEndKnown: old.isEndKnown && added.isEndKnown,
    commit: Math.max(old.commit, added.commit),
    commitTerm: Math.max(old.commitTerm, added.commitTerm),
    remnants: new Map([...old.remnants, ...added.remnants].sort(([a], [b]) => a - b)),
    cause: old.cause && added.cause && (old.cause === "move" ? "move" : added.cause),
    voters: old.voters,
  };
  return { ...disk, doubt };
}
