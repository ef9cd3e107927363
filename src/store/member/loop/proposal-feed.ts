// Passes proposals to the Raft core in the order in which a member received them, also through a
// leadership transfer.
//
// During a transfer, the old leader keeps the proposals that followers forward, and passes them on to its
// successor. A follower's later proposals go to the successor directly, and could arrive first. The
// follower therefore holds them until the last forwarded one has been applied. The wait is limited,
// because a leader of etcd drops such proposals. After any other election, nothing waits.

import { isTransfer } from "../../raft/election.ts";
import { type Message, MessageType } from "../../raft/message.ts";
import type { RawNode } from "../../raft/raw-node.ts";
import { EntryType, type Proposal } from "../../raft/types.ts";
import type { Proposals } from "./proposals.ts";

/** Maximum size of the proposals that are forwarded to the leader in one message. */
const maxForwardedBytes = 1024 * 1024;
const maxHoldMs = 300;

export class ProposalFeed {
  readonly #raw: RawNode;
  readonly #proposals: Proposals;
  /** This member's own proposal that it has forwarded last. */
  #lastForwarded: Proposal | undefined;
  /** The time limit starts when the hold first delays a proposal. */
  #hold: { readonly behind: Proposal; untilMs?: number } | undefined;

  constructor(raw: RawNode, proposals: Proposals) {
    this.#raw = raw;
    this.#proposals = proposals;
  }

  /** Passes a peer's message to the core, and keeps the proposals that it cannot take yet. */
  step(message: Message): void {
    const raw = this.#raw;
    const { type, entries, context } = message;
    if (type === MessageType.timeoutNow || (type === MessageType.vote && isTransfer(context)))
      this.#hold = this.#lastForwarded && { behind: this.#lastForwarded };
    const followsKept =
      type === MessageType.prop &&
      this.#proposals.hasForwarded &&
      entries.every((entry) => entry.type === EntryType.normal);
    if (!followsKept && raw.step(message) !== "dropped") return;
    const isChanging = raw.leadTransferee !== 0n || raw.leader === 0n;
    if (followsKept || isChanging) this.#proposals.addForwarded(entries);
  }

  /** Offers the queued proposals to the core. */
  offer(nowMs: number): void {
    const proposals = this.#proposals;
    const isLeader = this.#raw.role === "leader";
    if (!isLeader) proposals.dropLeaderProposals();
    if (proposals.waiting === 0 || this.#raw.leader === 0n || this.#isHeld(nowMs)) return;
    proposals.dropWithdrawn();
    while (proposals.waiting > 0) {
      const batch = proposals.peek(isLeader ? undefined : maxForwardedBytes);
      // The core drops proposals during a leadership transfer or when too much is uncommitted. They
      // stay queued for a later run.
      if (this.#raw.propose(batch) === "dropped") return;
      proposals.dequeue(batch.length);
      if (isLeader) continue;
      this.#lastForwarded =
        batch.findLast((one) => proposals.isPending(one)) ?? this.#lastForwarded;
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
