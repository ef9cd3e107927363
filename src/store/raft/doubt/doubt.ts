// The state of a member whose own log may be incomplete. It records the peers' answers, derives from
// them the voters and a lost term, and presents them as evidence to judge.ts and patience.ts.
// step-doubt.ts exchanges the messages, and docs/internals/repair.md gives the design.
//
// Invariant: a peer's log counts only as reported in a term after the doubt's. The peer can then
// accept nothing more from the leaders that may have counted this member's lost acknowledgements.

import { assert } from "../../../base/assert.ts";
import { isBefore, type LogPosition } from "../raft-log.ts";
import {
  type Answer,
  type Evidence,
  isAfterDoubt,
  type Loss,
  missingVoters,
  reportsOf,
} from "./evidence.ts";
import type { Report } from "./inquiry.ts";
import { type Assumption, type Candidate, judge, type Verdict } from "./judge.ts";
import { isAcceptedLossDue, Patience, type WaitOptions } from "./patience.ts";
import { type Remnants, type Span, spansOf } from "./remnants.ts";

/** Describes a possible loss. The caller must keep it until an entry after `term` is durable. */
export interface LogDoubt extends Loss {
  /** The highest index that is known to be committed. */
  readonly commit: number;
  /** A term that a committed entry is known to have. */
  readonly commitTerm?: number;
  readonly remnants: Remnants;
  /** Makes the member settle for the best log among the voters that answer. */
  readonly acceptsLoss?: boolean | undefined;
  /** The voters, if the caller knows them better than the core's configuration does. */
  voters?: readonly bigint[] | undefined;
  /** Called periodically until the doubt ends. */
  onWaiting?: ((status: WaitStatus) => void) | undefined;
  /** Called when the member stops waiting for these voters without a proof. */
  onGivenUp?: ((missing: readonly bigint[]) => void) | undefined;
  /** Called when the member supports a candidate because no voter has a more recent log. */
  onBestRemaining?: ((last: LogPosition) => void) | undefined;
}

/** While there is no leader, the status is the verdict on the most recent log that is known. */
export type WaitStatus = Verdict | { readonly kind: "hasLeader" };

/** The latest leader that has reported. */
export interface ReportedLeader {
  readonly term: number;
  /** The end of its log at its first report. */
  readonly index: number;
  /** True if it has since committed an entry after `index`. */
  hasAdvanced: boolean;
}

export class Doubt {
  readonly loss: LogDoubt;
  readonly nonce: number;
  readonly spans: readonly Span[];
  readonly answers = new Map<bigint, Answer>();
  /** The recent senders of any message. An outdated configuration may lack them. */
  readonly contacts = new Set<bigint>();
  readonly patience = new Patience();
  /** Number of ticks without a leader. */
  ticks = 0;
  readonly #id: bigint;
  /** The report with the most recent configuration. */
  #newest: Report | undefined;
  #leader: ReportedLeader = { term: 0, index: 0, hasAdvanced: false };

  constructor(id: bigint, loss: LogDoubt, nonce: number) {
    this.#id = id;
    this.loss = loss;
    this.nonce = nonce;
    this.spans = spansOf(loss.remnants);
  }

  onReport(from: bigint, term: number, report: Report): void {
    const last = countedEnd(report, term, this.loss);
    if (last?.index !== this.answers.get(from)?.last?.index) this.patience.onLogChanged(this.ticks);
    this.answers.set(from, { tick: this.ticks, term, last, report });
    if (report.voters.length > 0 && report.applied >= (this.#newest?.applied ?? 0))
      this.#newest = report;
    if (report.ledTerm !== term || term < this.#leader.term) return;
    if (term === this.#leader.term) this.#leader.hasAdvanced ||= report.commit > this.#leader.index;
    else this.#leader = { term, index: report.last.index, hasAdvanced: false };
  }

  /** Records a plain rejection of an inquiry, which comes from etcd or an earlier release. */
  onRejection(from: bigint, term: number): void {
    const known = this.answers.get(from);
    if (!known?.report) this.answers.set(from, { tick: this.ticks, term, last: known?.last });
  }

  /** Records the log of a peer that sends no reports, as its request for a vote names it. */
  onCampaign(from: bigint, term: number, last: LogPosition): void {
    const known = this.answers.get(from);
    if (known && !known.report && this.isAfter(term))
      this.answers.set(from, { tick: this.ticks, term, last });
  }

  forgetOldAnswers(maxAgeTicks: number): void {
    for (const [id, { tick }] of this.answers)
      if (this.ticks - tick > maxAgeTicks) this.answers.delete(id);
  }

  isAfter(term: number): boolean {
    return isAfterDoubt(term, this.loss);
  }

  /** Returns the other voters of the most recent configuration that is known. */
  otherVoters(own: Report): bigint[] {
    return latestVoters(own, this.#newest, this.loss.voters).filter((id) => id !== this.#id);
  }

  /** Returns the other members that a leader may have counted: the voters and the joiners. */
  awaited(own: Report): bigint[] {
    // A change that is older than the most recent configuration is already part of it.
    const applied = Math.max(own.applied, this.#newest?.applied ?? 0);
    const ahead = reportsOf(own, this.answers.values()).filter(({ last }) => last.index > applied);
    const joiners = ahead.flatMap((one) => one.joiners).filter((id) => id !== this.#id);
    return [...new Set([...this.otherVoters(own), ...joiners])];
  }

  /** Returns a term beyond which the member's forgotten votes cannot matter, if the answers show one. */
  learnedTerm(own: Report): number | undefined {
    // The answers were admitted by comparison with the doubt's term, so that term must not change.
    assert(this.loss.term === undefined, "the term of a doubt must be learned only once");
    const isKnown =
      haveAllAnswered(this.#evidence(own)) ||
      hasCommittedWithoutMember(this.#leader) ||
      this.patience.assumption !== undefined;
    if (!isKnown) return undefined;
    return Math.max(this.#leader.term, ...[...this.answers.values()].map(({ term }) => term));
  }

  /** Ends the wait for silent voters if it has lasted long enough. */
  tickWait(own: Report, options: WaitOptions): void {
    const evidence = this.#evidence(own);
    this.patience.tick(evidence);
    if (this.patience.assumption) return;
    const assumption = this.#dueAssumption(evidence, options);
    if (assumption && this.giveUp(assumption, own)) this.loss.onGivenUp?.(missingVoters(evidence));
  }

  /**
   * Makes the assumption if that ends a wait now, and returns whether it has. Otherwise the assumption
   * would take effect later and without a warning, when the answers that make it unnecessary or
   * useless have expired.
   */
  giveUp(assumption: Assumption, own: Report): boolean {
    assert(!this.patience.assumption, "a member in doubt must give up its wait only once");
    const isWaiting = (assumed?: Assumption) => this.judgeBest(own, assumed).kind === "unreported";
    if (!isWaiting() || isWaiting(assumption)) return false;
    this.patience.assumption = assumption;
    return true;
  }

  /** Decides whether the log of `candidate` may become the leader's. */
  judge(candidate: Candidate, own: Report, silentVoters = this.patience.assumption): Verdict {
    return judge(candidate, this.#evidence(own), {
      silentVoters,
      areOffersOver: this.patience.areOffersOver(this.ticks),
      acceptsLoss: this.loss.acceptsLoss ?? false,
    });
  }

  /** Judges the voters' most recent log, which shows why there is no leader. */
  judgeBest(own: Report, silentVoters = this.patience.assumption): Verdict {
    let best: Candidate = { id: this.#id, last: own.last };
    for (const id of this.awaited(own)) {
      const last = this.answers.get(id)?.last;
      if (last && isBefore(best.last, last)) best = { id, last };
    }
    return this.judge(best, own, silentVoters);
  }

  #dueAssumption(evidence: Evidence, options: WaitOptions): Assumption | undefined {
    if (!this.loss.acceptsLoss) return this.patience.dueCause(evidence, options);
    return isAcceptedLossDue(this.ticks, options) ? "acceptedLoss" : undefined;
  }

  #evidence(own: Report): Evidence {
    return {
      id: this.#id,
      loss: this.loss,
      own,
      answers: this.answers,
      otherVoters: this.otherVoters(own),
      awaited: this.awaited(own),
      configurationIndex: this.#newest?.applied ?? 0,
    };
  }
}

/** Returns the end of the log in a report from `term`, unless a doubted leader can still extend it. */
export function countedEnd(report: Report, term: number, loss: Loss): LogPosition | undefined {
  return isAfterDoubt(term, loss) ? report.last : undefined;
}

/** The member's own configuration may have been lost with its log, so it is the last resort. */
export function latestVoters(
  own: Report,
  newest: Report | undefined,
  named: readonly bigint[] | undefined,
): readonly bigint[] {
  if (newest && newest.applied >= own.applied) return newest.voters;
  return named ?? own.voters;
}

/** Each candidate remembers the terms in which it asked for this member's vote. */
export function haveAllAnswered(evidence: Evidence): boolean {
  return evidence.otherVoters.length > 0 && missingVoters(evidence).length === 0;
}

/** A silent candidate can no longer win once a quorum without this member has accepted a newer entry. */
export function hasCommittedWithoutMember(leader: ReportedLeader): boolean {
  return leader.hasAdvanced;
}
