// Decides whether a member in doubt may support a candidate, and names the reason. The decision is a
// pure function of the evidence. Everything that rests on elapsed time or on the operator's word is a
// separate argument, which patience.ts supplies.
//
// Let T be the doubt's term. The member may have forgotten acknowledgements up to T, so Raft's
// comparison with its own log no longer shows that a candidate has every committed entry. One of two
// arguments takes its place:
//
// - A single fact shows that the candidate's log is complete. See `proveComplete`.
// - Every other copy of an entry has been accounted for, and none is more recent than the candidate's
//   log. See `proveAccountedFor`. This shows only that nothing better remains, so the member still
//   refuses a log that lacks an entry which is known to be committed.
//
// Both rely on a peer's log counting only as reported in a term after T. The peer can then accept
// nothing more from the leaders that may have counted the lost acknowledgements.
//
// Each rule is an exported function, which the model checker replaces by name to show that the rule is
// necessary (sim/model/rules.ts). docs/internals/repair.md uses the same names.

import { majorityOf } from "../quorum/quorum.ts";
import { isBefore, type LogPosition } from "../raft-log.ts";
import type { Absences } from "./absences.ts";
import {
  type Answer,
  assertEvidence,
  type Evidence,
  type HarmlessCause,
  isAfterDoubt,
  missingVoters,
  reportsOf,
} from "./evidence.ts";
import type { Report } from "./inquiry.ts";
import { continues } from "./remnants.ts";

export interface Candidate {
  readonly id: bigint;
  /** The end of its log. */
  readonly last: LogPosition;
}

type CompletenessProof = "laterTerm" | "knownEnd" | "formerLeader";
type AccountingProof = "allReported" | "recordedAbsence";

/** A reason to support a candidate without a proof. */
export type Assumption = HarmlessCause | "acceptedLoss";

/** The facts that the member takes for granted beyond the evidence. */
export interface Assumptions {
  /** Set once the member has stopped waiting for silent voters. */
  readonly silentVoters: Assumption | undefined;
  /** True once remnants of a later term have had their time to attach to a log. */
  readonly areOffersOver: boolean;
  /** True if the operator gives up the entries that no remaining log has. */
  readonly acceptsLoss: boolean;
}

/** The first three kinds allow the member to support the candidate. */
export type Verdict =
  /** The log has every entry that was committed up to the doubt's term. */
  | { readonly kind: "complete"; readonly proof: CompletenessProof }
  /** No voter has a more recent log. An entry whose copies all vanished without a trace is lost. */
  | { readonly kind: "bestRemaining"; readonly proof: AccountingProof }
  /** No voter that answers has a more recent log, but nothing proves that this suffices. */
  | { readonly kind: "assumed"; readonly assumption: Assumption }
  /** Another member has, or may still report, a later entry. */
  | { readonly kind: "behind" }
  /** `missing` is empty if the member does not know the other voters yet. */
  | { readonly kind: "unreported"; readonly missing: readonly bigint[] }
  /** An entry from `index` on was or may have been committed, and no member has it. */
  | { readonly kind: "lost"; readonly index: number };

/** Decides whether the log of `candidate` may become the leader's. */
export function judge(candidate: Candidate, evidence: Evidence, assumptions: Assumptions): Verdict {
  assertEvidence(evidence);
  const { last } = candidate;
  const proof = proveComplete(last, evidence);
  if (proof) return { kind: "complete", proof };

  const missing = missingVoters(evidence);
  const support = supportOf(proveAccountedFor(last, evidence), assumptions.silentVoters);
  if (!support) return { kind: "unreported", missing };
  if (isBehind(candidate, evidence, assumptions.areOffersOver)) return { kind: "behind" };
  if (!lacksKnownEntry(last, evidence)) return support;
  if (assumptions.acceptsLoss) return { kind: "assumed", assumption: "acceptedLoss" };
  // A silent voter may still have the entry.
  if (missing.length > 0) return { kind: "unreported", missing };
  return { kind: "lost", index: last.index + 1 };
}

function supportOf(
  proof: AccountingProof | undefined,
  assumption: Assumption | undefined,
): Verdict | undefined {
  if (proof) return { kind: "bestRemaining", proof };
  return assumption && { kind: "assumed", assumption };
}

// The proofs that a log is complete.

function proveComplete(last: LogPosition, evidence: Evidence): CompletenessProof | undefined {
  // Each proof is about the entries up to the doubt's term.
  if (evidence.loss.term === undefined) return undefined;
  if (endsInLaterTerm(last, evidence)) return "laterTerm";
  if (reachesKnownEnd(last, evidence)) return "knownEnd";
  if (reachesFormerLeader(last, evidence)) return "formerLeader";
  return undefined;
}

/** The leader of a later term had every committed entry, and the log matches that leader's. */
export function endsInLaterTerm(last: LogPosition, { loss }: Evidence): boolean {
  return isAfterDoubt(last.term, loss);
}

/** This is Raft's own comparison, made with the log that the member had before the damage. */
export function reachesKnownEnd(last: LogPosition, { loss }: Evidence): boolean {
  return loss.isEndKnown && !isBefore(last, loss.held);
}

/** The leader of the doubt's term still has everything that it could have committed. */
export function reachesFormerLeader(last: LogPosition, { loss, answers }: Evidence): boolean {
  return [...answers.values()].some(
    (answer) =>
      answer.last !== undefined &&
      answer.last.term === loss.term &&
      hasLedSinceStart(answer, loss.term) &&
      !isBefore(last, answer.last),
  );
}

/** A leader that has restarted may have lost entries too, so it no longer reports the term. */
export function hasLedSinceStart({ report }: Answer, term: number): boolean {
  return report?.ledTerm === term;
}

// The proofs that no unheard voter holds the only other copy of a committed entry.

function proveAccountedFor(last: LogPosition, evidence: Evidence): AccountingProof | undefined {
  if (!knowsOtherVoters(evidence)) return undefined;
  const missing = missingVoters(evidence);
  if (missing.length === 0) return "allReported";
  return missing.every((id) => isExcused(id, last, evidence)) ? "recordedAbsence" : undefined;
}

/** A member that replays its cluster's history may appear to be the only voter. */
export function knowsOtherVoters({ otherVoters }: Evidence): boolean {
  return otherVoters.length > 0;
}

/** Returns true if any member's record of absences makes the answer of `voter` unnecessary. */
export function isExcused(voter: bigint, last: LogPosition, evidence: Evidence): boolean {
  const { own, answers, loss } = evidence;
  return reportsOf(own, answers.values()).some(({ absences }) =>
    excuses(absences, voter, last, loss.term),
  );
}

/** Returns true if `record` shows that the log has every entry for which `voter` was counted. */
export function excuses(
  record: Absences,
  voter: bigint,
  last: LogPosition,
  doubtTerm: number | undefined,
): boolean {
  const match = record.matches.get(voter);
  // A copied record may lack the voter's return.
  if (match === undefined || !record.isCurrent) return false;
  // The record says nothing about the leaders of other terms.
  const isOfDoubtTerm = record.term === doubtTerm;
  // The indexes of two logs are comparable only if the same leader has written both ends.
  const isComparable = record.term === last.term;
  return isOfDoubtTerm && isComparable && last.index >= match;
}

// The signs that a better log exists or can still be assembled.

function isBehind({ id, last }: Candidate, evidence: Evidence, areOffersOver: boolean): boolean {
  const answers = awaitedAnswers(evidence);
  if (answers.some((answer) => mayHaveLaterLog(answer, last))) return true;
  // A candidate that sends no reports accepts no remnants either, so waiting would not improve it.
  const takesRemnants = id === evidence.id || evidence.answers.get(id)?.report !== undefined;
  if (!takesRemnants) return false;
  return reportsOf(evidence.own, answers).some(
    (report) => continues(report.spans, last) || (!areOffersOver && mayReplaceEnd(report, last)),
  );
}

/** A peer that has not named its log in a term after the doubt's may have any log. */
export function mayHaveLaterLog(answer: Answer, last: LogPosition): boolean {
  return answer.last === undefined || isBefore(last, answer.last);
}

/** Only an attempt shows whether remnants of a later term attach to a log. */
export function mayReplaceEnd({ spans, held }: Report, last: LogPosition): boolean {
  return spans.length > 0 && held.term > last.term;
}

// The signs that even the best log lacks an entry which was or may have been committed.

function lacksKnownEntry(last: LogPosition, evidence: Evidence): boolean {
  const reports = reportsOf(evidence.own, awaitedAnswers(evidence));
  return (
    lacksCommittedIndex(last, reports) ||
    lacksCommittedTerm(last, reports) ||
    lacksMajorityEntry(last, reports, evidence.otherVoters.length + 1) ||
    lacksConfiguration(last, evidence)
  );
}

export function lacksCommittedIndex(last: LogPosition, reports: readonly Report[]): boolean {
  return reports.some(({ commit }) => commit > last.index);
}

export function lacksCommittedTerm(last: LogPosition, reports: readonly Report[]): boolean {
  return reports.some(({ commitTerm }) => commitTerm > last.term);
}

/** An entry that a majority has held may have been committed, even if no member knows of that. */
export function lacksMajorityEntry(
  last: LogPosition,
  reports: readonly Report[],
  voterCount: number,
): boolean {
  const later = reports.filter(({ held }) => isBefore(last, held));
  // A longer log of the same term and a shorter one of a later term have lost different entries.
  const longer = later.filter(({ held }) => held.index > last.index);
  const ofLaterTerm = later.filter(({ held }) => held.term > last.term);
  return Math.max(longer.length, ofLaterTerm.length) >= majorityOf(voterCount);
}

/**
 * The sender of the most recent configuration may have applied its own removal. It is then not
 * awaited, so `lacksCommittedIndex` does not see its report.
 */
export function lacksConfiguration(last: LogPosition, { configurationIndex }: Evidence): boolean {
  return configurationIndex > last.index;
}

function awaitedAnswers({ awaited, answers }: Evidence): Answer[] {
  return awaited.flatMap((id) => answers.get(id) ?? []);
}
