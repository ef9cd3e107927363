// The facts from which a member in doubt draws its conclusions. doubt.ts collects them, and judge.ts
// and patience.ts read them.
//
// A peer may be etcd, an earlier release or a damaged member, and its messages may arrive late. The
// contents of an answer therefore satisfy no invariant. `assertEvidence` checks only what this member
// guarantees by the way it records answers.

import { assert } from "../../../base/assert.ts";
import type { LogPosition } from "../raft-log.ts";
import type { Report } from "./inquiry.ts";

/** An event that loses nothing, but leaves the same evidence as a loss. */
export type HarmlessCause = "powerCut" | "move";

/** Describes a possible loss, as the member's own files reveal it. */
export interface Loss {
  /**
   * The last term in which the member may have voted or acknowledged entries. If it is undefined,
   * the core learns it from the peers and sets it.
   */
  term: number | undefined;
  /** A position that the log is known to have reached. */
  readonly held: LogPosition;
  /** True if the log is known to have ended at `held`. */
  readonly isEndKnown: boolean;
  /** Set if this event alone would explain the evidence. */
  readonly cause?: HarmlessCause | undefined;
}

/** The latest facts about a peer. Only members that support inquiries send a `report`. */
export interface Answer {
  readonly tick: number;
  readonly term: number;
  /** The end of the peer's log, if the peer has named it in a term after the doubt's. */
  readonly last: LogPosition | undefined;
  readonly report?: Report;
}

export interface Evidence {
  /** The member in doubt. */
  readonly id: bigint;
  readonly loss: Readonly<Loss>;
  /** The member's report on its own log. */
  readonly own: Report;
  /** The recent answers by sender, including those of members that are not awaited. */
  readonly answers: ReadonlyMap<bigint, Answer>;
  /** The other voters of the most recent configuration that is known. */
  readonly otherVoters: readonly bigint[];
  /** The other members that a leader may have counted: `otherVoters` and the joiners. */
  readonly awaited: readonly bigint[];
  /** The index as of which a peer has reported the most recent configuration, or 0. */
  readonly configurationIndex: number;
}

/** Returns the awaited members that have not answered. */
export function missingVoters({ awaited, answers }: Evidence): bigint[] {
  return awaited.filter((id) => !answers.has(id));
}

/** Returns the member's own report, followed by those among `answers`. */
export function reportsOf(own: Report, answers: Iterable<Answer>): Report[] {
  return [own, ...[...answers].flatMap(({ report }) => report ?? [])];
}

/** Returns true if `term` is after the doubt's. No term is while the doubt's own is unknown. */
export function isAfterDoubt(term: number, loss: Readonly<Loss>): boolean {
  return loss.term !== undefined && term > loss.term;
}

export function assertEvidence({ id, loss, answers, otherVoters, awaited }: Evidence): void {
  // The holders of an entry are counted against a majority, so each member must appear once.
  assert(!awaited.includes(id) && !answers.has(id), "a member in doubt must not be its own peer");
  assert(new Set(awaited).size === awaited.length, "a member must be awaited only once");
  assert(
    otherVoters.every((voter) => awaited.includes(voter)),
    "every other voter must be awaited",
  );
  for (const { term, last, report } of answers.values()) {
    if (last === undefined) continue;
    // Without a report, `term` may be that of a delayed rejection, which is older than `last`.
    const isCounted = report ? isAfterDoubt(term, loss) : loss.term !== undefined;
    assert(isCounted, "a peer's log must count only as named in a term after the doubt's");
  }
}
