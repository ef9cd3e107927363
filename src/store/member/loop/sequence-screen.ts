// The leader's check of clients' numbered writes. docs/internals/exactly-once.md has the protocol.
//
// Invariant: the numbers of a sequence strictly increase along the log. A copy that would break that,
// or that cannot be judged, is replaced by an entry that changes nothing and carries the verdict.
//
// `SequenceTable` knows the applied entries, and this class adds the rest of the leader's log. The two are
// kept apart because a later leader may replace that rest.

import { EntryPrefix, PrefixAt, Verdict } from "../../../wire/write-numbers.ts";
import type { RawNode } from "../../raft/raw-node.ts";
import type { Proposal } from "../../raft/types.ts";
import { CommandView } from "../apply/command.ts";
import { isSameSequence, type SequenceState, type SequenceTable } from "./sequence-table.ts";

export interface SequenceScreenDependencies {
  readonly raw: Pick<RawNode, "term" | "lastIndex" | "leadTransferee" | "entriesAfter" | "propose">;
  readonly sequences: Pick<SequenceTable, "appliedIndex" | "get" | "covers">;
}

/** A transaction with only an unknown field. An empty one would be a leader's pledge to log renewals. */
const noOpCommand = Uint8Array.of(0x32, 3, 0xf8, 0x7f, 0);
const minSweptSize = 1024;

export class SequenceScreen {
  readonly #dependencies: SequenceScreenDependencies;
  readonly #prefix = new EntryPrefix();
  /** Every sequence that has an unapplied entry in the log of `#term`, and some others. */
  readonly #appended = new Map<number, SequenceState>();
  #term = 0;
  #sweptSize = minSweptSize;

  constructor(dependencies: SequenceScreenDependencies) {
    this.#dependencies = dependencies;
  }

  /** Works like `RawNode.propose` on a leader. Each numbered write must reach the log through here. */
  append(batch: readonly Proposal[]): "dropped" | undefined {
    const { raw } = this.#dependencies;
    if (raw.leadTransferee !== 0n) return "dropped";
    let screened: Proposal[] | undefined;
    for (let at = 0; at < batch.length; at++) {
      const { type, data } = batch[at] as Proposal;
      const verdict = this.judge(data, raw.lastIndex + 1 + at);
      if (verdict === Verdict.none) continue;
      screened ??= [...batch];
      screened[at] = { type, data: entryWith(verdict, data) };
    }
    const result = raw.propose(screened ?? batch);
    if (result === "dropped") this.reset();
    return result;
  }

  /** Must be called when the leader discards entries within its term. */
  reset(): void {
    this.#term = 0;
  }

  /** Decides on the entry that will get `index`, and notes it if it passes. */
  judge(data: Uint8Array, index: number): Verdict {
    const { raw, sequences } = this.#dependencies;
    const prefix = this.#prefix;
    if (!prefix.read(data)) return Verdict.none;
    if (this.#term !== raw.term) this.#readLog();
    const known = this.#appended.get(prefix.id) ?? sequences.get(prefix.id);
    const isNew = !known && prefix.sinceIndex < index && sequences.covers(prefix);
    if (known ? !isSameSequence(known, prefix) : !isNew) return Verdict.forgotten;
    const last = known?.last ?? 0;
    if (prefix.number <= last) return Verdict.duplicate;
    if (prefix.after > last) return Verdict.gap;
    // The predecessor may be rejected for its older auth revision, and must then be tried again first.
    if (prefix.after > 0 && prefix.authRevision !== known?.authRevision) return Verdict.gap;
    this.#note(prefix, index);
    if (this.#appended.size > this.#sweptSize) this.#sweep();
    return Verdict.none;
  }

  #readLog(): void {
    const { raw, sequences } = this.#dependencies;
    const prefix = new EntryPrefix();
    this.#term = raw.term;
    this.#appended.clear();
    for (const { data, index } of raw.entriesAfter(sequences.appliedIndex))
      if (prefix.read(data) && prefix.verdict === Verdict.none) this.#note(prefix, index);
  }

  #note({ id, user, sinceIndex, number, authRevision }: EntryPrefix, index: number): void {
    this.#appended.set(id, { user, sinceIndex, last: number, authRevision, lastIndex: index });
  }

  #sweep(): void {
    const { appliedIndex } = this.#dependencies.sequences;
    for (const [id, { lastIndex }] of this.#appended)
      if (lastIndex <= appliedIndex) this.#appended.delete(id);
    this.#sweptSize = Math.max(minSweptSize, 2 * this.#appended.size);
  }
}

/** Keeps the prefix and the header, whose request id leads to the proposer. */
function entryWith(verdict: Verdict, data: Uint8Array): Buffer {
  const { principalEnd } = new CommandView().read(data);
  const entry = Buffer.concat([data.subarray(0, principalEnd), noOpCommand]);
  entry[PrefixAt.flag] = verdict;
  return entry;
}
