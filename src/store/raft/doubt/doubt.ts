// Decides from the peers' reports which candidates a member may support while its own log may be
// incomplete. docs/internals/repair.md gives the rules and their reasons, and
// step-doubt.ts exchanges the messages.
//
// Invariant: a peer's log counts only as reported in a term after the doubt's. The peer can then
// accept nothing more from the leaders that may have counted this member's lost acknowledgements.

import { majorityOf } from "../quorum/quorum.ts";
import type { LogPosition } from "../raft-log.ts";
import type { Report } from "./inquiry.ts";
import { continues, type Remnants, type Span, spansOf } from "./remnants.ts";

/** An event that loses nothing, but leaves the same evidence as a loss. */
export type HarmlessCause = "powerCut" | "move";

/** Describes a possible loss. The caller must keep it until an entry after `term` is durable. */
export interface LogDoubt {
  /**
   * The last term in which the member may have voted or acknowledged entries. If it is undefined,
   * the core learns it from the peers and sets it.
   */
  term: number | undefined;
  /** A position that the log is known to have reached. */
  readonly held: LogPosition;
  /** True if the log is known to have ended at `held`. */
  readonly isEndKnown: boolean;
  /** The highest index that is known to be committed. */
  readonly commit: number;
  /** A term that a committed entry is known to have. */
  readonly commitTerm?: number;
  readonly remnants: Remnants;
  /** Set if this event alone would explain the evidence. */
  readonly cause?: HarmlessCause | undefined;
  /** Makes the member settle for the best log among the voters that answer. */
  readonly acceptsLoss?: boolean | undefined;
  /** The voters, if the caller knows them better than the core's configuration does. */
  voters?: readonly bigint[] | undefined;
  /** Called periodically with the verdict on the most recent log that is known. */
  onWaiting?: ((verdict: Verdict) => void) | undefined;
  /** Called when the member stops waiting for these voters without a proof. */
  onGivenUp?: ((missing: readonly bigint[]) => void) | undefined;
  /** Called when the member supports a candidate because no voter has a more recent log. */
  onBestRemaining?: ((last: LogPosition) => void) | undefined;
}

/**
 * A log may become the leader's if it is `complete` or the `bestRemaining`. It is `behind` if another
 * member has, or may still report, a later entry.
 */
export type Verdict =
  | { readonly kind: "complete" | "bestRemaining" | "behind" }
  /** `missing` is empty if the member does not know the other voters yet. */
  | { readonly kind: "unreported"; readonly missing: readonly bigint[] }
  | { readonly kind: "lost"; readonly index: number };

/** The latest facts about a peer. Only members that support inquiries send a `report`. */
interface Answer {
  readonly tick: number;
  readonly term: number;
  /** The end of its log, if it has named that in a term after the doubt's. */
  readonly last: LogPosition | undefined;
  readonly report?: Report;
}

const offerTicks = 20;
/** The shortest wait for silent voters, in election timeouts. */
const patienceTimeouts = 3;

export function isBefore(a: LogPosition, b: LogPosition): boolean {
  return a.term < b.term || (a.term === b.term && a.index < b.index);
}

export class Doubt {
  readonly loss: LogDoubt;
  readonly nonce: number;
  readonly spans: readonly Span[];
  readonly answers = new Map<bigint, Answer>();
  /** The recent senders of any message. An outdated configuration may lack them. */
  readonly contacts = new Set<bigint>();
  /** Number of ticks without a leader. */
  ticks = 0;
  /** True once the member has stopped waiting for silent voters. */
  #hasGivenUp = false;
  /** Number of ticks for which a majority has answered without interruption. */
  #majorityTicks = 0;
  readonly #id: bigint;
  /** When a report last showed a log that was new or had changed. */
  #changedTick = 0;
  /** The report with the most recent configuration. */
  #newest: Report | undefined;
  /** The end of the latest leader's log at its first report, and whether it has committed more. */
  #leader = { term: 0, index: 0, hasAdvanced: false };

  constructor(id: bigint, loss: LogDoubt, nonce: number) {
    this.#id = id;
    this.loss = loss;
    this.nonce = nonce;
    this.spans = spansOf(loss.remnants);
  }

  onReport(from: bigint, term: number, report: Report): void {
    const last = this.isAfter(term) ? report.last : undefined;
    if (last?.index !== this.answers.get(from)?.last?.index) this.#changedTick = this.ticks;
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

  isAfter(term: number): boolean {
    return this.loss.term !== undefined && term > this.loss.term;
  }

  /** Returns the other voters of the most recent configuration that is known. */
  otherVoters(own: Report): bigint[] {
    const reported = this.#newest && this.#newest.applied >= own.applied ? this.#newest : undefined;
    const voters = reported?.voters ?? this.loss.voters ?? own.voters;
    return voters.filter((id) => id !== this.#id);
  }

  /** Returns the other members that a leader may have counted: the voters and the joiners. */
  awaited(own: Report): bigint[] {
    // A change that is older than the most recent configuration is already part of it.
    const applied = Math.max(own.applied, this.#newest?.applied ?? 0);
    const ahead = this.#reports(own).filter(({ last }) => last.index > applied);
    const joiners = ahead.flatMap((one) => one.joiners).filter((id) => id !== this.#id);
    return [...new Set([...this.otherVoters(own), ...joiners])];
  }

  /**
   * Returns a term beyond which the member's forgotten votes cannot matter, if the answers show one.
   * Each candidate remembers the terms in which it asked for votes. One that does not answer can no
   * longer win once a quorum without this member has accepted a newer entry.
   */
  learnedTerm(own: Report): number | undefined {
    const haveAllAnswered = this.otherVoters(own).length > 0 && this.#missing(own).length === 0;
    if (!haveAllAnswered && !this.#leader.hasAdvanced && !this.#hasGivenUp) return undefined;
    return Math.max(this.#leader.term, ...[...this.answers.values()].map(({ term }) => term));
  }

  /**
   * Ends the wait for silent voters if it has lasted long enough. It counts only while a majority
   * answers, so that members which start together are all heard.
   */
  tickWait(own: Report, config: Record<"electionTick" | "absentVoterTicks", number>): void {
    const others = this.otherVoters(own);
    const missing = this.#missing(own);
    const heard = others.filter((id) => this.answers.has(id));
    const hasMajority = 1 + heard.length >= majorityOf(others.length + 1);
    this.#majorityTicks = hasMajority && missing.length > 0 ? this.#majorityTicks + 1 : 0;
    const minTicks = patienceTimeouts * config.electionTick;
    const isOver = this.loss.acceptsLoss
      ? this.ticks >= minTicks
      : this.#majorityTicks >= this.#waitTicks(own, missing, minTicks, config.absentVoterTicks);
    if (this.#hasGivenUp || !isOver || this.judgeBest(own).kind !== "unreported") return;
    // The member gives up only if that ends its wait now. Otherwise the decision would take effect
    // later and without a warning, when the answers that make it unnecessary or useless have expired.
    this.#hasGivenUp = true;
    if (this.judgeBest(own).kind === "unreported") this.#hasGivenUp = false;
    else this.loss.onGivenUp?.(missing);
  }

  /** Returns the ticks after which the member assumes the harmless cause, or Infinity. */
  #waitTicks(own: Report, missing: readonly bigint[], minTicks: number, maxTicks: number): number {
    const { cause } = this.loss;
    if (cause === "powerCut") return maxTicks;
    const leader = cause && this.#reports(own).find((one) => this.#fitsMove(own, one, missing));
    if (!leader || maxTicks === Number.POSITIVE_INFINITY) return Number.POSITIVE_INFINITY;
    // A leader that has kept running would have heard the absent voters, unless it was cut off.
    return leader.ledTerm === leader.absences.term ? Math.min(minTicks, maxTicks) : maxTicks;
  }

  /**
   * Returns true if `absences` is from the last known leader, names every missing voter, and shows
   * nothing that this member's copy lacks. The copy can then be outdated only if those voters returned
   * and formed a quorum with this member, unseen by every member that answers.
   */
  #fitsMove(own: Report, { absences }: Report, missing: readonly bigint[]): boolean {
    const terms = [...this.answers.values()].map(({ report, term }) => report?.last.term ?? term);
    const commit = Math.max(...this.#reports(own).map((one) => one.commit));
    return (
      absences.term >= Math.max(own.last.term, ...terms) &&
      missing.every((id) => absences.matches.has(id)) &&
      own.last.index >= (absences.matches.get(this.#id) ?? commit)
    );
  }

  /** Decides whether the log of `candidate`, which ends at `last`, may become the leader's. */
  judge(candidate: bigint, last: LogPosition, own: Report): Verdict {
    if (this.#isComplete(last)) return { kind: "complete" };
    const others = this.otherVoters(own);
    const missing = this.#missing(own);
    // A member that replays its cluster's history may appear to be the only voter.
    const isAwaited = others.length === 0 || missing.some((id) => !this.#isExcused(id, last, own));
    if (isAwaited && !this.#hasGivenUp) return { kind: "unreported", missing };
    const answers = this.awaited(own).flatMap((id) => this.answers.get(id) ?? []);
    const reports = [own, ...answers.flatMap(({ report }) => report ?? [])];
    const takesRemnants = candidate === this.#id || this.answers.get(candidate)?.report;
    const isBehind =
      answers.some((answer) => answer.last === undefined || isBefore(last, answer.last)) ||
      (takesRemnants && reports.some((report) => this.#mayImprove(report, last)));
    if (isBehind) return { kind: "behind" };
    // A longer log of the same term and a shorter one of a later term have lost different entries.
    const later = reports.filter(({ held }) => isBefore(last, held));
    const holders = Math.max(
      later.filter(({ held }) => held.index > last.index).length,
      later.filter(({ held }) => held.term > last.term).length,
    );
    // The sender of the most recent configuration may have applied its own removal, and is then not
    // among the reports.
    const isLost =
      (this.#newest?.applied ?? 0) > last.index ||
      reports.some(({ commit, commitTerm }) => commit > last.index || commitTerm > last.term) ||
      holders >= majorityOf(others.length + 1);
    if (!isLost || this.loss.acceptsLoss) return { kind: "bestRemaining" };
    // A silent voter may still have the entry.
    return missing.length > 0
      ? { kind: "unreported", missing }
      : { kind: "lost", index: last.index + 1 };
  }

  /** Judges the voters' most recent log, which tells why there is no leader. */
  judgeBest(own: Report): Verdict {
    let best = { id: this.#id, last: own.last };
    for (const id of this.awaited(own)) {
      const last = this.answers.get(id)?.last;
      if (last && isBefore(best.last, last)) best = { id, last };
    }
    return this.judge(best.id, best.last, own);
  }

  #missing(own: Report): bigint[] {
    return this.awaited(own).filter((id) => !this.answers.has(id));
  }

  #reports(own: Report): Report[] {
    return [own, ...[...this.answers.values()].flatMap(({ report }) => report ?? [])];
  }

  /** Returns true if a log that ends at `last` has every entry for which a voter was counted. */
  #isExcused(id: bigint, last: LogPosition, own: Report): boolean {
    return this.#reports(own).some(
      ({ absences: { term, matches, isCurrent } }) =>
        isCurrent &&
        term === this.loss.term &&
        term === last.term &&
        last.index >= (matches.get(id) ?? Number.POSITIVE_INFINITY),
    );
  }

  /** Only an attempt shows whether remnants of a later term attach to a log, so they get some time. */
  #mayImprove({ spans, held }: Report, last: LogPosition): boolean {
    const isEarly = this.ticks - this.#changedTick < offerTicks;
    return continues(spans, last) || (isEarly && spans.length > 0 && held.term > last.term);
  }

  #isComplete(last: LogPosition): boolean {
    const { term, held, isEndKnown } = this.loss;
    if (term === undefined) return false;
    if (last.term > term || (isEndKnown && !isBefore(last, held))) return true;
    // A former leader that has not restarted still has everything that it could have committed.
    return [...this.answers.values()].some(
      (one) => one.report?.ledTerm === term && one.last?.term === term && !isBefore(last, one.last),
    );
  }
}
