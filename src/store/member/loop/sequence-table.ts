// Remembers the highest applied number of each client's sequence of writes, and the replies that the
// client may still need. docs/internals/exactly-once.md has the protocol.
//
// Invariant: a sequence in the table has its highest applied number. A sequence that is not in the table
// has no applied entry after the horizon. The table must therefore see every entry, or be reset.
//
// The table is not replicated state. Members differ in what they remember, which affects only whether a
// repeated write gets its reply.

import { CopyRefusals, EntryPrefix, encodePosition, Verdict } from "../../../wire/write-numbers.ts";
import type { Entry } from "../../raft/types.ts";
import { KeptReplies, KeptReply } from "./kept-replies.ts";
import type { Proposer } from "./proposals.ts";

export interface SequenceTableOptions {
  /** The limit of the table's memory. The default depends on the heap. */
  readonly maxSequenceTableBytes?: number | undefined;
}

export interface SequenceTableDependencies {
  readonly store: { readonly currentRevision: number; readonly heapBytes: number };
  appliedIndex(): number;
}

/** Two writes with the same id belong to one sequence only if these fields are equal too. */
export interface SequenceState {
  readonly user: number;
  readonly sinceIndex: number;
  last: number;
  /** The auth revision of the entry with the number `last`. */
  authRevision: number;
  /** The index of the entry with the number `last`, or a later one. */
  lastIndex: number;
}

interface Sequence extends SequenceState {
  readonly id: number;
  readonly owner: Owner;
  readonly replies: KeptReplies;
}

/** A user on one host. */
interface Owner {
  readonly name: string;
  readonly sequences: Set<Sequence>;
  bytes: number;
}

/** A quarter of this holds 100,000 small replies, which is a connection's limit of calls in flight. */
const defaultMaxBytes = 64 * 1024 * 1024;
const heapShare = 1 / 16;
const ownerShare = 1 / 2;
const sequenceShare = 1 / 4;
const bytesPerSequence = 2048;
/** An eviction sorts the sequences, so it frees enough to be rare. */
const shareAfterEviction = 3 / 4;

export class SequenceTable {
  /** The number of bytes that count against the limit. */
  bytes = 0;
  readonly #maxBytes: number;
  readonly #dependencies: SequenceTableDependencies;
  readonly #sequences = new Map<number, Sequence>();
  readonly #owners = new Map<string, Owner>();
  readonly #prefix = new EntryPrefix();
  #horizonIndex = Number.POSITIVE_INFINITY;
  #horizonRevision = 0;

  /** The owner must call `reset` before the first entry. */
  constructor(options: SequenceTableOptions, dependencies: SequenceTableDependencies) {
    this.#maxBytes =
      options.maxSequenceTableBytes ??
      Math.min(defaultMaxBytes, heapShare * dependencies.store.heapBytes);
    this.#dependencies = dependencies;
  }

  get appliedIndex(): number {
    return this.#dependencies.appliedIndex();
  }

  /** The position at which a client can start a sequence. */
  get position(): Buffer {
    return encodePosition(this.appliedIndex, this.#dependencies.store.currentRevision);
  }

  get(id: number): SequenceState | undefined {
    return this.#sequences.get(id);
  }

  /** Reports whether the table has seen all entries of a sequence that it does not hold. */
  covers({ sinceIndex, sinceRevision }: EntryPrefix): boolean {
    return sinceIndex >= this.#horizonIndex && sinceRevision >= this.#horizonRevision;
  }

  /**
   * Forgets everything, because the store holds entries that the table has not seen. `lastApplied` are
   * the most recent of those without a gap, if they are known. Their data may be cut after the prefix.
   */
  reset(lastApplied: readonly Pick<Entry, "data">[] = []): void {
    for (const sequence of this.#sequences.values()) this.#evict(sequence);
    this.#horizonIndex = this.appliedIndex;
    this.#horizonRevision = this.#dependencies.store.currentRevision;
    const prefix = this.#prefix;
    for (const { data } of lastApplied)
      if (prefix.read(data) && prefix.verdict === Verdict.none)
        this.#advance(prefix).replies.dropThrough(prefix.number);
  }

  /**
   * Notes the entry that has just been applied. Returns the receiver of its result, which passes that on
   * to `proposer`. The proposer of an entry with a verdict is answered here instead.
   */
  onApplied(data: Uint8Array, proposer: Proposer | undefined): Proposer | undefined {
    const prefix = this.#prefix;
    if (!prefix.read(data)) return proposer;
    if (prefix.verdict !== Verdict.none) return void (proposer && this.#refuse(prefix, proposer));
    const { replies } = this.#advance(prefix);
    const reply = new KeptReply(prefix.number, replies, proposer);
    replies.dropThrough(Math.min(prefix.settled, prefix.number - 1));
    replies.add(reply);
    return reply;
  }

  /** Answers another copy of a write, and returns false if the table does not know the answer. */
  answer(prefix: EntryPrefix, proposer: Proposer): boolean {
    const sequence = this.#sequences.get(prefix.id);
    if (!sequence || !isSameSequence(sequence, prefix) || prefix.number > sequence.last)
      return false;
    return sequence.replies.answer(prefix.number, proposer);
  }

  #refuse(prefix: EntryPrefix, proposer: Proposer): void {
    const { verdict } = prefix;
    if (verdict === Verdict.duplicate && this.answer(prefix, proposer)) return;
    const name =
      verdict === Verdict.gap ? "gap" : verdict === Verdict.forgotten ? "forgotten" : "lost";
    if (name === "forgotten") proposer.numbering?.setReceipt(this.position.toString("hex"));
    proposer.fail(CopyRefusals[name].code, CopyRefusals[name].message);
  }

  #advance(prefix: EntryPrefix): Sequence {
    const known = this.#sequences.get(prefix.id);
    const sequence = known && isSameSequence(known, prefix) ? known : this.#add(prefix, known);
    sequence.last = prefix.number;
    sequence.authRevision = prefix.authRevision;
    sequence.lastIndex = this.appliedIndex;
    return sequence;
  }

  #add(prefix: EntryPrefix, replaced: Sequence | undefined): Sequence {
    if (replaced) this.#evict(replaced);
    const { id, user, sinceIndex, number, host, authRevision } = prefix;
    const name = `${user}/${host}`;
    const owner = this.#owners.get(name) ?? { name, sequences: new Set<Sequence>(), bytes: 0 };
    const replies = new KeptReplies(sequenceShare * this.#maxBytes, (bytes) =>
      this.#charge(sequence, bytes),
    );
    if (!this.covers(prefix)) replies.dropThrough(number - 1);
    const lastIndex = this.appliedIndex;
    const sequence = {
      id,
      user,
      sinceIndex,
      last: number,
      authRevision,
      lastIndex,
      owner,
      replies,
    };
    this.#owners.set(name, owner);
    this.#sequences.set(id, sequence);
    owner.sequences.add(sequence);
    this.#charge(sequence, bytesPerSequence);
    return sequence;
  }

  #charge({ owner }: Sequence, bytes: number): void {
    owner.bytes += bytes;
    this.bytes += bytes;
    if (bytes <= 0) return;
    const maxOwnerBytes = ownerShare * this.#maxBytes;
    if (owner.bytes > maxOwnerBytes) this.#shrink(owner, owner.sequences, maxOwnerBytes);
    if (this.bytes > this.#maxBytes) this.#shrink(this, this.#sequences.values(), this.#maxBytes);
  }

  #shrink(holder: { bytes: number }, sequences: Iterable<Sequence>, maxBytes: number): void {
    for (const sequence of [...sequences].sort((one, other) => one.lastIndex - other.lastIndex))
      if (holder.bytes > shareAfterEviction * maxBytes) this.#evict(sequence);
  }

  #evict(sequence: Sequence): void {
    const { id, owner, replies, lastIndex } = sequence;
    this.#horizonIndex = Math.max(this.#horizonIndex, lastIndex);
    this.#charge(sequence, -bytesPerSequence);
    replies.close();
    this.#sequences.delete(id);
    owner.sequences.delete(sequence);
    if (owner.sequences.size === 0) this.#owners.delete(owner.name);
  }
}

export function isSameSequence(sequence: SequenceState, prefix: EntryPrefix): boolean {
  return sequence.user === prefix.user && sequence.sinceIndex === prefix.sinceIndex;
}
