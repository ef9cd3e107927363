// Decides whether a sound copy of every write that may have been acknowledged still exists. It
// learns which entries matter from the Raft messages and the disks, and shares only a codec with
// the repair.
//
// The ledger errs in one direction. It requires every entry that two members have held in its own
// term, which includes all that a group of two or more voters can have committed.

import { decodeReport, type Report } from "../../src/store/raft/doubt/inquiry.ts";
import { type Message, MessageType } from "../../src/store/raft/message.ts";
import type { Violation } from "../checkers/history.ts";

/** The intact data on one member's disk. */
export interface Holdings {
  /** The last entry in the database, or undefined if the database is damaged or missing. */
  readonly databaseIndex: number | undefined;
  readonly entries: ReadonlyMap<number, HeldEntry>;
  /** The highest term and commit index in any record. */
  readonly term: number;
  readonly commit: number;
}

export interface HeldEntry {
  readonly term: number;
  /** True if the term of the preceding entry is unreadable. */
  readonly followsGap: boolean;
}

/**
 * The outcomes that are allowed after damage, from the strictest to the most lenient.
 *
 * - `heals`: it must lose nothing and return to full health.
 * - `mayWait`: it must lose nothing, but may stay unavailable.
 * - `mayLose`: the last entries may have left no trace, so it may continue after a warning.
 * - `mayDiverge`: no member can know of the loss. Only assertions are ruled out.
 */
export const outlooks = ["heals", "mayWait", "mayLose", "mayDiverge"] as const;

export type Outlook = (typeof outlooks)[number];

export class CopyLedger {
  /** The most lenient outlook that the run has had. */
  outlook: Outlook = "heals";
  /** Whether a member has warned that it continues with the best remaining log. */
  hasWarned = false;
  /** The first entry of each term. */
  readonly #starts = new Map<number, { readonly index: number; readonly previousTerm: number }>();
  /** For each term, the last of its entries that each member has ever held. */
  readonly #reached = new Map<number, Map<bigint, number>>();
  /** Each member's last report on its log, since a leader last sent anything. */
  readonly #reports = new Map<bigint, Report>();
  /** The last term that has committed an entry. Its log supersedes those of earlier terms. */
  #committedTerm = 0;
  #ledTerm = 0;

  /** The last term that has had a leader, and the highest index that any member has held. */
  get frontier(): { readonly term: number; readonly index: number } {
    const indexes = [...this.#reached.values()].flatMap((reached) => [...reached.values()]);
    return { term: this.#ledTerm, index: Math.max(0, ...indexes) };
  }

  noteMessage(message: Message): void {
    const { type, from, to, term, index, logTerm, entries, commit, reject } = message;
    const report = type === MessageType.preVoteResp && decodeReport(message);
    if (report) this.#reports.set(from, report);
    if (type === MessageType.app || type === MessageType.heartbeat) this.#reports.clear();
    const firstIndex = this.#starts.get(term)?.index ?? Number.POSITIVE_INFINITY;
    if (type === MessageType.appResp && !reject && index >= firstIndex) {
      this.#noteHeld(from, index, term);
      this.#noteHeld(to, index, term);
    }
    if (type !== MessageType.app) return;
    this.#ledTerm = Math.max(this.#ledTerm, term);
    if (commit >= firstIndex) this.#committedTerm = Math.max(this.#committedTerm, term);
    let previousTerm = logTerm;
    for (const entry of entries) {
      if (entry.term !== previousTerm)
        this.#starts.set(entry.term, { index: entry.index, previousTerm });
      previousTerm = entry.term;
    }
  }

  /** Call this for every member before any damage, because an acknowledgement may be yet to come. */
  noteHoldings(id: bigint, { entries }: Holdings): void {
    for (const [index, { term }] of entries) this.#noteHeld(id, index, term);
  }

  /** Returns the outlook of a cluster whose voters hold exactly this. */
  judge(voters: readonly Holdings[]): Outlook {
    if (voters.every(({ term }) => term < this.#ledTerm)) return "mayDiverge";
    let missing = 0;
    for (const [term, reached] of this.#reached) {
      if (term < this.#committedTerm) continue;
      const index = [...reached.values()].sort((a, b) => b - a)[1] ?? 0;
      missing = Math.max(missing, this.#lastMissing(voters, index, term));
    }
    if (voters.every(({ commit }) => commit < missing)) return "mayLose";
    const hasDatabase = voters.some(({ databaseIndex }) => databaseIndex !== undefined);
    return missing === 0 && hasDatabase ? "heals" : "mayWait";
  }

  lowerTo(outlook: Outlook): void {
    if (!isWithin(outlook, this.outlook)) this.outlook = outlook;
  }

  /** Returns true if the damage so far permits the violation. */
  excuses({ property }: Violation): boolean {
    if (property === "assertion") return false;
    if (property === "progress" && this.isBlockedByRivalEntries()) return true;
    if (property === "progress" || property === "availability") return this.outlook !== "heals";
    return this.outlook === "mayDiverge" || (this.outlook === "mayLose" && this.hasWarned);
  }

  /**
   * Returns true if there is no leader, and a majority truthfully reports that it has held the index
   * after the best log, each member with a different entry. None of those was committed, so the outlook
   * is still `heals`. A report does not show that the entries differed, and the members wait.
   */
  isBlockedByRivalEntries(): boolean {
    const reports = [...this.#reports.values()];
    const [best] = reports.sort((a, b) => b.last.term - a.last.term || b.last.index - a.last.index);
    if (best === undefined) return false;
    const holdersByTerm = [...this.#reached]
      .filter(([term]) => term >= this.#committedTerm)
      .map(([, reached]) => [...reached].flatMap(([id, at]) => (at > best.last.index ? id : [])));
    if (holdersByTerm.some((ids) => ids.length > 1)) return false;
    const holders = new Set(holdersByTerm.flat());
    const aware = best.voters.filter(
      (id) => holders.has(id) && (this.#reports.get(id)?.held.index ?? 0) > best.last.index,
    );
    return aware.length > best.voters.length / 2;
  }

  #noteHeld(id: bigint, index: number, term: number): void {
    const reached = this.#reached.get(term) ?? new Map<bigint, number>();
    this.#reached.set(term, reached.set(id, Math.max(index, reached.get(id) ?? 0)));
  }

  /** Returns the last entry without a copy in the log that ends at this position, or 0. */
  #lastMissing(voters: readonly Holdings[], lastIndex: number, lastTerm: number): number {
    const covered = Math.max(0, ...voters.map(({ databaseIndex }) => databaseIndex ?? 0));
    for (let index = lastIndex, term = lastTerm; index > covered; index--) {
      const start = this.#starts.get(term);
      const isFirst = start?.index === index;
      const hasCopy = voters.some(({ entries }) => {
        const entry = entries.get(index);
        // A term's first entry does not say which log it continues.
        return entry?.term === term && !(isFirst && entry.followsGap);
      });
      if (!hasCopy) return index;
      if (isFirst) term = start.previousTerm;
    }
    return 0;
  }
}

/** Returns true if `outlook` is at least as strict as `limit`. */
export function isWithin(outlook: Outlook, limit: Outlook): boolean {
  return outlooks.indexOf(outlook) <= outlooks.indexOf(limit);
}
