// Lets linearizable reads pass entries that are committed and still being applied. Clients learn of an entry only from a
// member that has applied it. So when every member has said how far it is, asked after a read began, the furthest of
// them is all that the read must see. Without everybody's answer it waits for the leader's index, as in etcd.

import type { Clock } from "../../io/clock.ts";
import type { Transport } from "../../peer/types.ts";
import { makeMessage } from "../../raft/make-message.ts";
import { type Message, MessageType } from "../../raft/message.ts";
import type { RawNode } from "../../raft/raw-node.ts";
import type { Applier } from "./applier.ts";
import type { ReadRounds } from "./read-rounds.ts";
import type { RequestIds } from "./request-id.ts";

export interface AppliedPollParts {
  readonly clock: Pick<Clock, "now">;
  readonly raw: Pick<RawNode, "id" | "lastIndex" | "confState">;
  readonly transport: Pick<Transport, "send" | "answersPolls">;
  readonly applier: Pick<Applier, "index" | "isIdle">;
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

export class AppliedPoll {
  /** Not before an entry of this member's own is applied: until then it may know only some of the founders. */
  mayAsk = false;
  readonly #parts: AppliedPollParts;
  #poll: Poll | undefined;
  /** Up to here clients may have learnt of entries from somebody who is not asked: a removed member, or this one before its start. */
  #unsureIndex = 0;
  /** The members have been the same since this entry. */
  #membersIndex = 0;

  constructor(parts: AppliedPollParts) {
    this.#parts = parts;
    this.onMembers(parts.applier.index);
  }

  /** From the entry at `index` on the members may be others. A new one was not asked, and may be the furthest. */
  onMembers(index: number): void {
    this.#poll = undefined;
    this.#membersIndex = index;
    this.#unsureIndex = this.#parts.raw.lastIndex;
  }

  /** Serves the reads that the answers allow, and asks for those that have come since. */
  run(): void {
    const { applier, reads, clock } = this.#parts;
    const poll = this.#poll;
    if (poll) {
      if (poll.silent.size === 0 && poll.index <= applier.index) reads.releaseUpTo(poll.round);
      else if (clock.now() - poll.askedMs < retryMs) return;
      this.#poll = undefined;
    }
    const round = reads.lastConfirmed;
    if (round !== undefined && this.mayAsk && !applier.isIdle) this.#ask(round);
  }

  /** False for a message that is the core's. */
  take({ type, from, index, context }: Message): boolean {
    if (type === MessageType.appliedPoll) {
      const { applier, raw, transport } = this.#parts;
      // Behind a change of members, this one may still share its log with somebody whom the asker has removed.
      const known = applier.index < index ? raw.lastIndex : this.#knownIndex();
      transport.send([this.#message(MessageType.appliedPollResp, from, known, context)]);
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
    const { raw, transport, ids, clock } = this.#parts;
    const { voters, learners, votersOutgoing } = raw.confState;
    const others = [...voters, ...learners, ...votersOutgoing].filter((id) => id !== raw.id);
    if (!others.every((id) => transport.answersPolls?.(id))) return;
    const context = ids.nextContext();
    const silent = new Set(others);
    this.#poll = { context, askedMs: clock.now(), round, silent, index: this.#knownIndex() };
    transport.send(
      others.map((id) => this.#message(MessageType.appliedPoll, id, this.#membersIndex, context)),
    );
  }

  /** The last entry that a client may know of through this member. */
  #knownIndex(): number {
    return Math.max(this.#parts.applier.index, this.#unsureIndex);
  }

  #message(type: MessageType, to: bigint, index: number, context: Uint8Array): Message {
    return Object.assign(makeMessage(type, to, this.#parts.raw.id), { index, context });
  }
}
