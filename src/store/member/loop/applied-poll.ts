// Lets linearizable reads proceed while a long entry is committed but still being applied.
//
// With plain ReadIndex, a read waits until this member has applied the leader's commit index. One
// large delete would then block every linearizable read for as long as it takes to apply. That wait
// is stronger than necessary. A read must only see the entries that some client could have observed
// before the read began, and a client observes an entry only through a member that has applied it.
//
// While the applier is busy and reads are waiting, the member does the following:
//
// 1. It notes the newest read round and sends `appliedPoll`, with a unique context, to every other
//    member.
// 2. Each member answers with its applied index.
// 3. When all have answered, and this member has applied the highest answer, it serves the rounds
//    up to the noted one. These rounds still need the leader's confirmation, but they no longer
//    wait for their read index.
//
// Invariant: the highest answer covers every entry that any client had observed when those reads
// began. It holds because the poll is sent after the reads began, applied indexes only grow, and
// every member answers. Each of the following would break it:
//
// - Waiting only for a majority. Any single member, including a learner, can answer a client.
// - Counting an answer for a later poll than its own. The context prevents that. An answer does count
//   for earlier polls, which stay open when a poll is repeated.
// - A restart. The member may have applied more before it stopped than it has replayed since. That
//   can even include entries that it had not written. It therefore answers no poll until it has
//   applied an entry that it proposed during this run (`isEnabled`).
// - A configuration change. A removed member is no longer polled but may have been ahead, and an
//   added member was not polled. Applying a change cancels the polls and raises `#minReportedIndex`
//   to the end of the log. A member that has not yet applied the poller's latest change answers
//   with its last log index.
//
// If a member does not answer or does not support polls, as etcd members do not, reads wait for
// their read index as usual. The poll can only shorten the wait.
//
// A poll also carries, in `commit`, the index of the long entry that its sender is still working
// on. Faster members use it to delay making that entry visible (see applier.ts), since the sender's
// reads would have to wait from then on. This is only an optimization, and no result depends on it.

import type { Clock } from "../../../io/time/clock.ts";
import type { Transport } from "../../peer/types.ts";
import { makeMessage, noBytes } from "../../raft/make-message.ts";
import { type Message, MessageType } from "../../raft/message.ts";
import type { RawNode } from "../../raft/raw-node.ts";
import type { RequestIds } from "../apply/request-id.ts";
import type { Applier } from "./applier.ts";
import type { ReadRounds } from "./read-rounds.ts";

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
  readonly sentMs: number;
  /** The newest read round that began before the poll was sent. */
  readonly round: number;
  readonly unanswered: Set<bigint>;
  /** The highest index reported so far. */
  index: number;
}

const retryMs = 500;
/** Answers to older surveys are ignored. */
const maxSurveys = 16;
/**
 * A member that has not polled for this long is assumed to have no waiting reads, or to be down.
 */
const pollerTimeoutMs = 250;

export class AppliedPoll {
  /**
   * False until one of this member's own entries is applied. Before that, it may know only some of
   * the initial members, and may lack entries that it had applied before a restart.
   */
  isEnabled = false;
  readonly #dependencies: AppliedPollDependencies;
  /** The open polls, oldest first. They are `retryMs` apart, and expire with their reads. */
  #polls: Poll[] = [];
  /**
   * Lower bound for the index that this member reports. Clients may have observed entries up to it
   * through a removed member.
   */
  #minReportedIndex = 0;
  /** Index since which the configuration has not changed. */
  #configIndex = 0;
  /**
   * The unfinished entry that this member's last poll advertised, or 0. `#pollers` holds the same
   * for the other members.
   */
  #advertisedIndex = 0;
  readonly #pollers = new Map<bigint, { readonly index: number; readonly sentMs: number }>();
  readonly #surveys: { readonly context: Uint8Array; onAnswer(index: number): void }[] = [];

  constructor(dependencies: AppliedPollDependencies) {
    this.#dependencies = dependencies;
    this.onConfigChange(dependencies.applier.index);
  }

  /**
   * Resets the poll because the configuration may have changed at `index`. A new member was not
   * polled and may be the furthest ahead.
   */
  onConfigChange(index: number): void {
    this.#polls = [];
    this.#pollers.clear();
    this.#configIndex = index;
    this.#minReportedIndex = this.#dependencies.raw.lastIndex;
  }

  /**
   * Serves the reads that the open polls allow, and starts a new poll for the reads that are
   * still waiting.
   */
  run(): void {
    const { applier, reads, clock } = this.#dependencies;
    // Other members may be holding back the advertised entry, so notify them that it is finished
    // here. The empty context matches no poll, so their answers are ignored.
    if (this.#advertisedIndex !== 0 && this.#advertisedIndex !== applier.unfinishedIndex)
      this.#send(noBytes);
    if (this.#polls.length > 0) {
      const isReached = (poll: Poll) => poll.unanswered.size === 0 && poll.index <= applier.index;
      const isRecent = (poll: Poll) => clock.now() - poll.sentMs < retryMs;
      for (const poll of this.#polls) if (isReached(poll)) reads.releaseUpTo(poll.round);
      // A recent poll stays open even without reads, so that a silent member is not polled faster.
      this.#polls = this.#polls.filter(
        (poll) => reads.isWaitingUpTo(poll.round) || (isRecent(poll) && !isReached(poll)),
      );
      if (this.#polls.some(isRecent)) return;
    }
    const round = reads.lastRound;
    if (round !== undefined && this.isEnabled && !applier.isIdle) this.#startPoll(round);
  }

  /**
   * Returns true if another member has waiting reads and is still working on the entry at `index`.
   */
  hasReadersBefore(index: number): boolean {
    const sinceMs = this.#dependencies.clock.now() - pollerTimeoutMs;
    return [...this.#pollers.values()].some((one) => one.index === index && one.sentMs > sinceMs);
  }

  /** Asks the other members how far they have applied. An answer may be too high, or never arrive. */
  survey(onAnswer: (index: number) => void): void {
    const context = this.#dependencies.ids.nextContext();
    if (this.#surveys.push({ context, onAnswer }) > maxSurveys) this.#surveys.shift();
    this.#send(context, this.#advertisedIndex);
  }

  /**
   * Handles a poll or an answer to one. Returns false for any other message, which belongs to the
   * Raft core.
   */
  handleMessage({ type, from, index, commit, context }: Message): boolean {
    if (type === MessageType.appliedPoll) {
      if (!this.isEnabled) return true;
      const { applier, raw, transport, clock } = this.#dependencies;
      if (this.#others().includes(from))
        this.#pollers.set(from, { index: commit, sentMs: clock.now() });
      // If this member has not applied the poller's latest configuration change, it may still be
      // replicating with a member that the poller no longer polls. It then reports its whole log.
      const reportedIndex = applier.index < index ? raw.lastIndex : this.#observableIndex();
      transport.send([
        {
          ...makeMessage(MessageType.appliedPollResp, from, raw.id),
          index: reportedIndex,
          context,
        },
      ]);
      return true;
    }
    if (type !== MessageType.appliedPollResp) return false;
    const isAnswered = (one: Pick<Poll, "context">) => Buffer.compare(one.context, context) === 0;
    for (const poll of this.#polls.slice(0, this.#polls.findIndex(isAnswered) + 1)) {
      if (poll.unanswered.delete(from)) poll.index = Math.max(poll.index, index);
    }
    this.#surveys.find(isAnswered)?.onAnswer(index);
    return true;
  }

  #startPoll(round: number): void {
    const { transport, ids, clock } = this.#dependencies;
    const others = this.#others();
    if (!others.every((id) => transport.answersPolls?.(id))) return;
    const context = ids.nextContext();
    const unanswered = new Set(others);
    this.#polls.push({
      context,
      sentMs: clock.now(),
      round,
      unanswered,
      index: this.#observableIndex(),
    });
    this.#send(context, this.#dependencies.applier.unfinishedIndex);
  }

  #send(context: Uint8Array, advertisedIndex = 0): void {
    const { raw, transport } = this.#dependencies;
    this.#advertisedIndex = advertisedIndex;
    const fields = { index: this.#configIndex, commit: advertisedIndex, context };
    const recipients = this.#others().filter((id) => transport.answersPolls?.(id));
    transport.send(
      recipients.map((id) => ({ ...makeMessage(MessageType.appliedPoll, id, raw.id), ...fields })),
    );
  }

  #others(): bigint[] {
    const { id, confState } = this.#dependencies.raw;
    const { voters, learners, votersOutgoing } = confState;
    return [...voters, ...learners, ...votersOutgoing].filter((other) => other !== id);
  }

  /** Returns the highest index that this member must assume a client has observed. */
  #observableIndex(): number {
    return Math.max(this.#dependencies.applier.index, this.#minReportedIndex);
  }
}
