// Online checkers for the safety properties in figure 3 of the Raft paper:
//
// - Election safety: a term has at most one leader.
// - Log matching: two logs that have an entry with the same index and term are identical up to that
//   entry.
// - Leader completeness: a leader has every entry that was committed in an earlier term.
// - State machine safety: all members apply the same entry at an index.

import type { Report } from "./history.ts";

export class ElectionSafety {
  readonly #report: Report;
  readonly #leaders = new Map<number, string>();

  constructor(report: Report) {
    this.#report = report;
  }

  noteLeader(term: number, member: string): void {
    const other = this.#leaders.get(term);
    if (other === undefined) this.#leaders.set(term, member);
    else if (other !== member) {
      this.#report({
        property: "one leader per term",
        text: `${member} and ${other} are both leaders in term ${term}`,
      });
    }
  }

  get terms(): number {
    return this.#leaders.size;
  }
}

interface LogEntryRecord {
  /** The entry's type and data. Entries with equal strings are identical. */
  readonly content: string;
  readonly previousTerm: number;
}

/**
 * Checks log matching. Entries with the same index and term must have the same content and the same
 * preceding term. By induction, the logs before them are then identical.
 */
export class LogMatching {
  readonly #report: Report;
  readonly #entries = new Map<number, Map<number, LogEntryRecord>>();

  constructor(report: Report) {
    this.#report = report;
  }

  /** Records an entry in a member's log, or compares it with the one already recorded. */
  noteEntry(
    index: number,
    term: number,
    previousTerm: number,
    content: string,
    member: string,
  ): void {
    let terms = this.#entries.get(index);
    if (terms === undefined) {
      terms = new Map();
      this.#entries.set(index, terms);
    }
    const known = terms.get(term);
    if (known === undefined) {
      terms.set(term, { content, previousTerm });
      return;
    }
    if (known.content === content && known.previousTerm === previousTerm) return;
    this.#report({
      property: "log matching",
      text: `entry ${index} of term ${term} is ${content} after term ${previousTerm} on ${member}, but ${known.content} after term ${known.previousTerm} on another member`,
    });
  }
}

interface Applied {
  readonly term: number;
  /**
   * The current term of the first member that applied the entry. The entry was committed in this
   * term or an earlier one.
   */
  readonly committedIn: number;
  readonly content: string;
  readonly member: string;
}

/**
 * Checks state machine safety and leader completeness. Call `noteApplied` for every applied entry
 * and `checkLeader` after every election.
 */
export class CommittedLog {
  readonly #report: Report;
  readonly #applied: (Applied | undefined)[] = [];

  constructor(report: Report) {
    this.#report = report;
  }

  get lastIndex(): number {
    return this.#applied.length - 1;
  }

  termAt(index: number): number | undefined {
    return this.#applied[index]?.term;
  }

  /**
   * Records or compares an applied entry. `term` is the entry's term, and `currentTerm` is the
   * member's.
   */
  noteApplied(
    index: number,
    term: number,
    content: string,
    member: string,
    currentTerm: number,
  ): void {
    const known = this.#applied[index];
    if (known === undefined) {
      this.#applied[index] = { term, content, member, committedIn: currentTerm };
      return;
    }
    if (known.term === term && known.content === content) return;
    this.#report({
      property: "state machine safety",
      text: `${member} applied ${content} of term ${term} at index ${index}, but ${known.member} applied ${known.content} of term ${known.term}`,
    });
  }

  /**
   * Checks that a new leader's log has every entry committed in an earlier term. `log.termAt`
   * returns undefined for an index outside the log.
   */
  checkLeader(
    member: string,
    term: number,
    log: {
      readonly firstIndex: number;
      readonly lastIndex: number;
      termAt(index: number): number | undefined;
    },
  ): void {
    for (let index = log.firstIndex; index < this.#applied.length; index++) {
      const committed = this.#applied[index];
      if (committed === undefined || committed.committedIn >= term) continue;
      const found = index > log.lastIndex ? undefined : log.termAt(index);
      if (found === committed.term) continue;
      this.#report({
        property: "leader completeness",
        text: `${member} is the leader in term ${term} but lacks committed entry ${index} of term ${committed.term} (term at that index: ${found ?? "none"})`,
      });
      return;
    }
  }
}
