// The timed assumptions of a member in doubt. Unlike the proofs in judge.ts, each of them can be
// wrong. They exist because harmless events leave the same evidence as a loss, and a member that
// waited for a proof could keep its cluster unavailable forever.
//
// docs/internals/repair.md says when each assumption is wrong. The model checker replaces the exported
// functions by name (sim/model/rules.ts).

import { majorityOf } from "../quorum/quorum.ts";
import type { Absences } from "./absences.ts";
import { type Evidence, missingVoters, reportsOf } from "./evidence.ts";
import type { Assumption } from "./judge.ts";

export interface WaitOptions {
  readonly electionTick: number;
  /** The longest wait for silent voters. Infinity forbids assuming a harmless cause. */
  readonly absentVoterTicks: number;
}

/** How long remnants of a later term can delay an election after a log has changed. */
const offerTicks = 20;
/** The shortest wait for silent voters, in election timeouts. */
const minWaitTimeouts = 3;

/** Measures a member's waits. Each `now` is the number of ticks that it has spent without a leader. */
export class Patience {
  /** Set once the member has stopped waiting for silent voters. It is never withdrawn. */
  assumption: Assumption | undefined = undefined;
  /** Number of ticks for which a majority has answered without interruption. */
  #majorityTicks = 0;
  /** When a report last showed a log that was new or had changed. */
  #changedTick = 0;

  onLogChanged(now: number): void {
    this.#changedTick = now;
  }

  areOffersOver(now: number): boolean {
    return now - this.#changedTick >= offerTicks;
  }

  /** The wait runs only while a majority answers, so that members which start together are all heard. */
  tick(evidence: Evidence): void {
    const { otherVoters, answers } = evidence;
    const heard = otherVoters.filter((id) => answers.has(id));
    const hasMajority = 1 + heard.length >= majorityOf(otherVoters.length + 1);
    const isWaiting = hasMajority && missingVoters(evidence).length > 0;
    this.#majorityTicks = isWaiting ? this.#majorityTicks + 1 : 0;
  }

  /** Returns the harmless cause that the member has waited long enough to assume, if there is one. */
  dueCause(evidence: Evidence, options: WaitOptions): Assumption | undefined {
    if (!allowsAssumptions(options)) return undefined;
    if (fitsPowerCut(evidence))
      return this.#majorityTicks >= options.absentVoterTicks ? "powerCut" : undefined;
    return this.#majorityTicks >= moveWaitTicks(evidence, options) ? "move" : undefined;
  }
}

/** A member that accepts a loss needs neither a majority nor a cause, but lets its peers answer first. */
export function isAcceptedLossDue(now: number, { electionTick }: WaitOptions): boolean {
  return now >= minWaitTimeouts * electionTick;
}

export function allowsAssumptions({ absentVoterTicks }: WaitOptions): boolean {
  return absentVoterTicks !== Number.POSITIVE_INFINITY;
}

export function fitsPowerCut({ loss }: Evidence): boolean {
  return loss.cause === "powerCut";
}

/** Returns the wait before the member assumes a move, or Infinity if the evidence does not fit one. */
function moveWaitTicks(evidence: Evidence, options: WaitOptions): number {
  const { loss, own, answers } = evidence;
  if (loss.cause !== "move") return Number.POSITIVE_INFINITY;
  const leader = reportsOf(own, answers.values()).find((one) => fitsMove(one.absences, evidence));
  if (!leader) return Number.POSITIVE_INFINITY;
  // A leader that has kept running would have heard the absent voters, unless it was cut off.
  const hasKeptRunning = leader.ledTerm === leader.absences.term;
  const { absentVoterTicks, electionTick } = options;
  if (!hasKeptRunning) return absentVoterTicks;
  return Math.min(minWaitTimeouts * electionTick, absentVoterTicks);
}

/**
 * If `record` fits, the member's copy can be outdated only if the missing voters returned and formed a
 * quorum with this member, unseen by every member that answers.
 */
export function fitsMove(record: Absences, evidence: Evidence): boolean {
  return (
    isFromLastLeader(record, evidence) &&
    namesMissingVoters(record, evidence) &&
    isCopyComplete(record, evidence)
  );
}

/** No log has an entry of a term after the record's. A peer without a report may have one of its term. */
export function isFromLastLeader(record: Absences, { own, answers }: Evidence): boolean {
  const terms = [...answers.values()].map(({ report, term }) => report?.last.term ?? term);
  return record.term >= Math.max(own.last.term, ...terms);
}

export function namesMissingVoters(record: Absences, evidence: Evidence): boolean {
  return missingVoters(evidence).every((id) => record.matches.has(id));
}

/**
 * The copy has every entry for which the leader counted this member. Unless the record names the
 * member too, that may be any committed entry.
 */
export function isCopyComplete(record: Absences, { id, own, answers }: Evidence): boolean {
  const commit = Math.max(...reportsOf(own, answers.values()).map((one) => one.commit));
  return own.last.index >= (record.matches.get(id) ?? commit);
}
