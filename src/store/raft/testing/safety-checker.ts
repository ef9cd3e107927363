// Checks the safety properties in figure 3 of the Raft paper after every step: Election Safety,
// Leader Append-Only, Log Matching, Leader Completeness and State Machine Safety. It also checks
// that every read index covers all entries that were committed when the read was requested.

import { assert } from "../../../base/assert.ts";
import type { ReadState, Ready } from "../ready.ts";
import type { Entry } from "../types.ts";
import type { MachineState, MemberEvents, TestMember } from "./test-member.ts";

interface MemberView {
  /**
   * The term of each entry that the member has submitted for writing. Earlier indexes are covered
   * by a snapshot.
   */
  log: Map<number, number>;
  lastIndex: number;
  term: number;
  commit: number;
  /** The last term in which Leader Completeness was checked for this member. */
  checkedTerm: number;
}

interface Committed {
  readonly term: number;
  /** The term in which the entry was first seen to be committed. */
  readonly inTerm: number;
}

export class SafetyChecker implements MemberEvents {
  readonly #leaders = new Map<number, bigint>();
  readonly #entries = new Map<string, string>();
  readonly #committed = new Map<number, Committed>();
  readonly #applied = new Map<number, string>();
  readonly #views = new Map<bigint, MemberView>();
  readonly #reads = new Map<string, number>();
  /** The number of reads that were answered. */
  readsAnswered = 0;
  commitIndex = 0;

  /** Checks a member's term, commit index and role. Call this after every step. */
  observe(member: TestMember): void {
    const { raft } = member;
    const view = this.#view(member);
    assert(raft.term >= view.term, `the term of member ${member.id} decreased to ${raft.term}`);
    assert(raft.commit >= view.commit, `the commit index of member ${member.id} decreased`);
    view.term = raft.term;
    view.commit = raft.commit;
    this.#noteCommitIndex(member, view);
    if (raft.role !== "leader") return;
    const leader = this.#leaders.get(raft.term);
    assert(leader === undefined || leader === member.id, `two leaders in term ${raft.term}`);
    this.#leaders.set(raft.term, member.id);
  }

  /** Resets the view of a member to the contents of its disk. */
  restarted(member: TestMember): void {
    this.#views.delete(member.id);
    this.observe(member);
  }

  readRequested(context: Uint8Array): void {
    this.#reads.set(Buffer.from(context).toString("hex"), this.commitIndex);
  }

  mayRead(member: TestMember, { index, context }: ReadState): void {
    const minIndex = this.#reads.get(Buffer.from(context).toString("hex"));
    assert(
      minIndex !== undefined,
      `member ${member.id} received a read state that was never requested`,
    );
    assert(
      index >= minIndex,
      `read index ${index} is below index ${minIndex}, which was committed before the read`,
    );
    this.readsAnswered++;
  }

  handledReady(member: TestMember, ready: Ready): void {
    const view = this.#view(member);
    const isLeader = member.raft.role === "leader";
    if (ready.snapshot !== undefined) {
      view.log.clear();
      view.lastIndex = ready.snapshot.metadata.index;
    }
    const first = ready.entries[0];
    if (first !== undefined) {
      const isAppend = first.index > view.lastIndex;
      const wasLeader = isLeader && view.log.get(view.lastIndex) === member.raft.term;
      assert(isAppend || !wasLeader, `leader ${member.id} overwrote its own entry ${first.index}`);
      this.#extend(view, ready.entries);
    }
    if (isLeader && view.checkedTerm < member.raft.term) {
      view.checkedTerm = member.raft.term;
      this.#checkCompleteness(member, view);
    }
    for (const entry of ready.committedEntries) this.#noteCommitted(member, entry);
  }

  applied(member: TestMember, state: MachineState, entry: Entry): void {
    const { voters, learners, votersOutgoing, learnersNext } = state.confState;
    const config = [voters, learners, votersOutgoing, learnersNext].join("/");
    const text = `${entry.term} ${state.hash} ${config} ${state.confState.autoLeave}`;
    const known = this.#applied.get(entry.index);
    assert(
      known === undefined || known === text,
      `member ${member.id} diverged at entry ${entry.index}: expected ${known}, found ${text}`,
    );
    this.#applied.set(entry.index, text);
  }

  #extend(view: MemberView, entries: readonly Entry[]): void {
    const first = entries[0] as Entry;
    let previous = view.log.get(first.index - 1);
    for (let index = first.index; index <= view.lastIndex; index++) view.log.delete(index);
    for (const { index, term, type, data } of entries) {
      const content = `${type} ${Buffer.from(data).toString("hex")} after ${previous ?? "?"}`;
      this.#checkMatching(`${index}/${term}`, content);
      view.log.set(index, term);
      view.lastIndex = index;
      previous = term;
    }
  }

  /**
   * Checks Log Matching. Directly after a snapshot the previous term is unknown ("?"), and the
   * comparison is skipped.
   */
  #checkMatching(place: string, content: string): void {
    const known = this.#entries.get(place);
    if (known === undefined || known.endsWith("?")) {
      this.#entries.set(place, content);
    } else if (!content.endsWith("?")) {
      assert(known === content, `entries with index/term ${place} differ: ${known} and ${content}`);
    }
  }

  /** Checks that a leader's log holds every entry that was committed in an earlier term. */
  #checkCompleteness(member: TestMember, view: MemberView): void {
    for (const [index, { term, inTerm }] of this.#committed) {
      if (inTerm >= member.raft.term || index <= member.state.index) continue;
      const own = view.log.get(index);
      assert(
        own === term,
        `leader ${member.id} has term ${own} at index ${index}, but term ${term} is committed there`,
      );
    }
  }

  /**
   * Records newly committed entries. The first member to reach a commit index is the leader that
   * committed it.
   */
  #noteCommitIndex(member: TestMember, { log }: MemberView): void {
    const { commit, term } = member.raft;
    for (let index = this.commitIndex + 1; index <= commit; index++) {
      const own = log.get(index);
      if (own !== undefined) this.#committed.set(index, { term: own, inTerm: term });
    }
    this.commitIndex = Math.max(this.commitIndex, commit);
  }

  #noteCommitted(member: TestMember, entry: Entry): void {
    const known = this.#committed.get(entry.index);
    assert(
      known === undefined || known.term === entry.term,
      `member ${member.id} committed term ${entry.term} at index ${entry.index}, but others committed term ${known?.term}`,
    );
  }

  #view(member: TestMember): MemberView {
    let view = this.#views.get(member.id);
    if (view === undefined) {
      view = {
        log: new Map(),
        lastIndex: member.disk.lastIndex(),
        term: 0,
        commit: 0,
        checkedTerm: 0,
      };
      for (let i = member.disk.firstIndex(); i <= view.lastIndex; i++) {
        view.log.set(i, member.disk.term(i) as number);
      }
      this.#views.set(member.id, view);
    }
    return view;
  }
}
