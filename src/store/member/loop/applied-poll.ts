// Lets linearizable reads pass entries that are committed and still being applied. Clients learn of an entry only from a
// member that has applied it. So when every member has said how far it is, asked after a read began, the furthest of
// them is all that the read must see. Without everybody's answer it waits for the leader's index, as in etcd.
// A question also names, as its `commit`, the long entry that the asker works on, so that all can end it together. That
// only shortens waits: no result depends on it.

import type { Clock } from "../../../io/time/clock.ts";
import type { Transport } from "../../peer/types.ts";
import { makeMessage, noBytes } from "../../raft/make-message.ts";
import { type Message, MessageType } from "../../raft/message.ts";
import type { RawNode } from "../../raft/raw-node.ts";
import type { Applier } from "./applier.ts";
import type { ReadRounds } from "./read-rounds.ts";
import type { RequestIds } from "./request-id.ts";

export interface AppliedPollDependencies {
  readonly clock: Pick<Clock, "now">;
  readonly raw: Pick<RawNode, "id" | "lastIndex" | "confState">;
  readonly transport: Pick<Transport, "send" | "answersPolls">;
  readonly applier: Pick<Applier, "index" | "isIdle" | "unfinishedIndex">;
  readonly reads: ReadRounds;
  readonly ids: RequestIds;
}

interface Poll {
  readonly context: Uint8Array;
  readonly askedMs: number;
  /** The last round of reads that began before it. */
  readonly round: number;
  readonly silent: Set<bigint>;
  /** The highest answer so far. */
  index: number;
}

const retryMs = 500;
/** A member that has not asked for so long has no readers, or is gone. */
const askerSilenceMs = 250;

export class AppliedPoll {
  /** Not before an entry of this member's own is applied: until then it may know only some of the founders. */
  mayAsk = false;
  readonly #parts: AppliedPollDependencies;
  #poll: Poll | undefined;
  /** Up to here clients may have learnt of entries from somebody who is not asked: a removed member, or this one before its start. */
  #unsureIndex = 0;
  /** The members have been the same since this entry. */
  #membersIndex = 0;
  /** The entries that the last questions have named: this member's, and the others'. */
  #namedIndex = 0;
  readonly #askers = new Map<bigint, { readonly index: number; readonly askedMs: number }>();

  constructor(parts: AppliedPollDependencies) {
    this.#parts = parts;
    this.onMembers(parts.applier.index);
  }

  /** From the entry at `index` on the members may be others. A new one was not asked, and may be the furthest. */
  onMembers(index: number): void {
    this.#poll = undefined;
    this.#askers.clear();
    this.#membersIndex = index;
    this.#unsureIndex = this.#parts.raw.lastIndex;
  }

  /** Serves the reads that the answers allow, and asks for those that have come since. */
  run(): void {
    const { applier, reads, clock } = this.#parts;
    // The others wait to hear of this, and their answers mean nothing.
    if (this.#namedIndex !== 0 && this.#namedIndex !== applier.unfinishedIndex) this.#send(noBytes);
    const poll = this.#poll;
    if (poll) {
      const isReached = poll.silent.size === 0 && poll.index <= applier.index;
      const isOver = isReached && reads.releaseUpTo(poll.round);
      if (!isOver && clock.now() - poll.askedMs < retryMs) return;
      this.#poll = undefined;
    }
    const round = reads.lastRound;
    if (round !== undefined && this.mayAsk && !applier.isIdle) this.#ask(round);
  }

  /** Whether another member has readers, and is not ready to end the entry at `index`. */
  isReadBefore(index: number): boolean {
    const sinceMs = this.#parts.clock.now() - askerSilenceMs;
    return [...this.#askers.values()].some((one) => one.index === index && one.askedMs > sinceMs);
  }

  /** False for a message that is the core's. */
  take({ type, from, index, commit, context }: Message): boolean {
    if (type === MessageType.appliedPoll) {
      const { applier, raw, transport, clock } = this.#parts;
      if (this.#others().includes(from))
        this.#askers.set(from, { index: commit, askedMs: clock.now() });
      // Behind a change of members, this one may still share its log with somebody whom the asker has removed.
      const known = applier.index < index ? raw.lastIndex : this.#knownIndex();
      transport.send([
        { ...makeMessage(MessageType.appliedPollResp, from, raw.id), index: known, context },
      ]);
      return true;
    }
    if (type !== MessageType.appliedPollResp) return false;
    const poll = this.#poll;
    if (poll && Buffer.compare(poll.context, context) === 0 && poll.silent.delete(from)) {
      poll.index = Math.max(poll.index, index);
    }
    return true;
  }

  #ask(round: number): void {
    const { transport, ids, clock } = this.#parts;
    const others = this.#others();
    if (!others.every((id) => transport.answersPolls?.(id))) return;
    const context = ids.nextContext();
    const silent = new Set(others);
    this.#poll = { context, askedMs: clock.now(), round, silent, index: this.#knownIndex() };
    this.#send(context, this.#parts.applier.unfinishedIndex);
  }

  #send(context: Uint8Array, namedIndex = 0): void {
    const { raw, transport } = this.#parts;
    this.#namedIndex = namedIndex;
    const fields = { index: this.#membersIndex, commit: namedIndex, context };
    const asked = this.#others().filter((id) => transport.answersPolls?.(id));
    transport.send(
      asked.map((id) => ({ ...makeMessage(MessageType.appliedPoll, id, raw.id), ...fields })),
    );
  }

  #others(): bigint[] {
    const { id, confState } = this.#parts.raw;
    const { voters, learners, votersOutgoing } = confState;
    return [...voters, ...learners, ...votersOutgoing].filter((other) => other !== id);
  }

  /** The last entry that a client may know of through this member. */
  #knownIndex(): number {
    return Math.max(this.#parts.applier.index, this.#unsureIndex);
  }
}
