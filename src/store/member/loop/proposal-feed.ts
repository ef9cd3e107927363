// Passes proposals to the leader in the order in which a member received them, and proposes those
// again that a leader change has lost.
//
// A proposal counts as *sent* if only the leader of one term can append it. That holds for a leader's
// own proposals, and for those that a follower forwards to a Portal leader (forwarding.ts). Terms never
// decrease along the log. Once this member has applied an entry of a later term, a sent proposal that it
// has not applied can therefore never be applied. It returns to the front of the queue.
//
// Invariant: at most one copy of a proposal is applied. It holds because this member sees every entry
// of the proposal's term before it decides. A snapshot hides entries, so the proposals that were sent
// before one are never repeated. Discarding duplicates in the state machine instead would make it
// diverge from members of etcd and earlier releases.
//
// Newer proposals wait for the decision, which keeps the order and costs one commit. As a result, all
// sent proposals belong to the same term, however many elections follow each other.
//
// A leader of etcd or an earlier release gets a plain MsgProp, which is never repeated. During a
// leadership transfer, a Portal leader keeps such proposals and relays them to its successor. A
// follower's later proposals go to the successor directly, and could arrive first. The follower
// therefore holds them until the last plain one has been applied. That wait is limited, because a
// leader of etcd drops the proposals instead.
//
// A client's numbered write goes only to a leader that screens it (sequence-screen.ts). Under any other
// leader, the member refuses it.

import type { Transport } from "../../peer/types.ts";
import { isTransfer } from "../../raft/election.ts";
import { type Message, MessageType } from "../../raft/message.ts";
import type { RawNode } from "../../raft/raw-node.ts";
import { EntryType, type Proposal } from "../../raft/types.ts";
import {
  type ForwardingDependencies,
  ForwardReceiver,
  ForwardSender,
  maxForwardedBytes,
} from "./forwarding.ts";
import type { Proposals } from "./proposals.ts";

export interface ProposalFeedDependencies extends ForwardingDependencies {
  readonly raw: RawNode;
  readonly transport: Pick<Transport, "takesForwards" | "screensWrites">;
  /** Returns a term such that the proposers of all entries of earlier terms have been notified. */
  appliedTerm(): number;
}

const maxHoldMs = 300;

export class ProposalFeed {
  readonly #dependencies: ProposalFeedDependencies;
  readonly #raw: RawNode;
  readonly #proposals: Proposals;
  readonly #sender: ForwardSender;
  readonly #receiver: ForwardReceiver;
  /** The term of the sent proposals. */
  #sentTerm = 0;
  /** The latest term whose leader is known to take numbered proposals. */
  #forwardTerm = 0;
  /** The latest term whose leader is known to screen clients' numbered writes. */
  #screenTerm = 0;
  /** This member's own proposal that it has last forwarded in a plain MsgProp. */
  #lastPlain: Proposal | undefined;
  /** The time limit starts when the hold first delays a proposal. */
  #hold: { readonly behind: Proposal; untilMs?: number } | undefined;

  constructor(dependencies: ProposalFeedDependencies) {
    this.#dependencies = dependencies;
    this.#raw = dependencies.raw;
    this.#proposals = dependencies.proposals;
    this.#sender = new ForwardSender(dependencies);
    this.#receiver = new ForwardReceiver(dependencies);
  }

  /** Handles a peer's message, or passes it to the core. */
  step(message: Message): void {
    const { type } = message;
    if (type === MessageType.forward || type === MessageType.forwardScreened)
      this.#receiver.receive(message);
    else if (type === MessageType.forwardGap) this.#sender.onGap(message);
    else this.#stepCore(message);
  }

  /** Offers the queued proposals to the leader, which may be this member. */
  offer(nowMs: number): void {
    const raw = this.#raw;
    const proposals = this.#proposals;
    const isLeader = raw.role === "leader";
    if (!isLeader) proposals.dropLeaderProposals();
    if (proposals.sent > 0 && this.#dependencies.appliedTerm() > this.#sentTerm)
      proposals.requeueSent();
    if (raw.leader === 0n) return;
    const mayForward = !isLeader && this.#leaderTakesForwards();
    if (proposals.hasForwarded)
      proposals.relayForwarded(maxForwardedBytes, (batch) => raw.propose(batch) !== "dropped");
    if (proposals.sent > 0 && this.#sentTerm !== raw.term) return;
    if (mayForward) this.#sender.probe(nowMs);
    if (proposals.waiting === 0 || this.#isHeld(nowMs)) return;
    proposals.dropWithdrawn();
    if (!isLeader && this.#screenTerm !== raw.term) proposals.refuseNumbered();
    if (isLeader) this.#append();
    else if (mayForward) this.#forward(nowMs);
    else this.#forwardPlain();
  }

  /** Keeps the plain proposals that the core cannot take yet. */
  #stepCore(message: Message): void {
    const raw = this.#raw;
    const { type, entries, context } = message;
    if (type === MessageType.timeoutNow || (type === MessageType.vote && isTransfer(context)))
      this.#hold = this.#lastPlain && { behind: this.#lastPlain };
    const followsKept =
      type === MessageType.prop &&
      this.#proposals.hasForwarded &&
      entries.every((entry) => entry.type === EntryType.normal);
    if (!followsKept && raw.step(message) !== "dropped") return;
    const isChanging = raw.leadTransferee !== 0n || raw.leader === 0n;
    if (followsKept || isChanging) this.#proposals.addForwarded(entries);
  }

  /**
   * One process leads a whole term, so the last answer holds while its stream is closed. An idle
   * follower must ask too, because its first write may come from a client whose leader has just exited.
   */
  #leaderTakesForwards(): boolean {
    const { leader, term } = this.#raw;
    const { transport } = this.#dependencies;
    const answer = transport.takesForwards?.(leader);
    if (answer !== undefined) {
      this.#forwardTerm = answer ? term : 0;
      this.#screenTerm = answer && transport.screensWrites?.(leader) ? term : 0;
    }
    return this.#forwardTerm === term;
  }

  #append(): void {
    const batch = this.#proposals.peek();
    // The core drops proposals during a leadership transfer or when too much is uncommitted. They
    // stay queued for a later run.
    if (this.#dependencies.screen.append(batch) === "dropped") return;
    this.#sentTerm = this.#raw.term;
    this.#proposals.markSent(batch.length);
  }

  #forward(nowMs: number): void {
    this.#sentTerm = this.#raw.term;
    for (;;) {
      const batch = this.#proposals.peek(maxForwardedBytes);
      if (batch.length === 0) return;
      this.#proposals.markSent(batch.length);
      this.#sender.send(batch, nowMs);
    }
  }

  #forwardPlain(): void {
    // A repeated proposal could be applied after these newer ones.
    this.#proposals.forgetSent();
    for (;;) {
      const batch = this.#proposals.peek(maxForwardedBytes);
      if (batch.length === 0 || this.#raw.propose(batch) === "dropped") return;
      this.#proposals.dequeue(batch.length);
      this.#lastPlain = batch.at(-1);
    }
  }

  #isHeld(nowMs: number): boolean {
    const hold = this.#hold;
    if (hold === undefined) return false;
    hold.untilMs ??= nowMs + maxHoldMs;
    if (nowMs < hold.untilMs && this.#proposals.isPending(hold.behind)) return true;
    this.#hold = undefined;
    return false;
  }
}
