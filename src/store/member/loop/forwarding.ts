// The protocol by which a follower forwards proposals to a Portal leader.
//
// Raft's MsgProp can be lost, and any later leader may append it. Its sender therefore never learns
// that it is safe to propose again. `MessageType.forward` adds two guarantees:
//
// 1. Only the leader of the term that the message names appends its proposals. No member keeps them
//    or passes them on. proposal-feed.ts relies on this after an election.
// 2. That leader appends each proposal at most once, and in the sender's order.
//
// For the second one, the sender numbers its proposals, and the leader remembers the highest number
// that it has appended. It skips the proposals up to that number, and ignores a message whose
// predecessor is missing. Memory is enough, because a member never leads the same term after a restart.
//
// There are no acknowledgements. While proposals are outstanding, the sender periodically sends a
// probe, which is a message without entries. The leader answers only if it lacks the predecessor, and
// the sender then repeats what is missing. This covers a broken connection, a full queue in the
// transport, an aborted leadership transfer and the leader's limit on uncommitted entries.
//
//   Field        forward                             forwardGap
//   logTerm      the leader's term                   copied
//   commit       identifies the sender's run         copied
//   rejectHint   the number of gaps handled so far   copied
//   index        the predecessor's number, or 0      the highest appended number
//   entries      proposals, numbered in `index`      none
//
// A term on an ordinary MsgProp would not be enough. etcd honours it, but earlier releases of Portal
// keep a proposal during a leader change, and pass it on without the term. Such a release can replace
// the leader while a message is in flight. A new type is safe even then, because etcd ignores it and
// earlier releases reject it. For the same reason, a message with a client's numbered write has the type
// `forwardScreened`, which only a leader with a `SequenceScreen` accepts.

import { entryPrefixBytes, hasPrefix } from "../../../wire/write-numbers.ts";
import { makeMessage, noEntries } from "../../raft/make-message.ts";
import { type Message, MessageType } from "../../raft/message.ts";
import type { RawNode } from "../../raft/raw-node.ts";
import type { Entry } from "../../raft/types.ts";
import type { NumberedProposal, Proposals } from "./proposals.ts";
import type { SequenceScreen } from "./sequence-screen.ts";

export interface ForwardingDependencies {
  readonly raw: Pick<RawNode, "id" | "term" | "role" | "leader" | "leadTransferee">;
  readonly screen: Pick<SequenceScreen, "append">;
  readonly proposals: Proposals;
  send(message: Message): void;
}

/** Maximum size of the proposals that are forwarded to the leader in one message. */
export const maxForwardedBytes = 1024 * 1024;
const probeIntervalMs = 100;
/**
 * The leader forgets the run that has been silent longest. A run with outstanding proposals sends
 * probes, and no message stays in flight for this many restarts of members.
 */
const maxRuns = 4096;

/** The follower's side. All of the member's sent proposals must belong to the current term. */
export class ForwardSender {
  readonly #dependencies: ForwardingDependencies;
  /** The number of the proposal that the next message follows. */
  #last = 0;
  #probeDueMs = 0;
  #gaps = 0;
  /** The highest appended number, as of the last gap. */
  #appended = 0;

  constructor(dependencies: ForwardingDependencies) {
    this.#dependencies = dependencies;
  }

  /** Sends proposals that have just been numbered. */
  send(batch: readonly NumberedProposal[], nowMs: number): void {
    const hasPredecessor = this.#dependencies.proposals.sent > batch.length;
    if (!hasPredecessor) this.#probeDueMs = nowMs + probeIntervalMs;
    this.#send(hasPredecessor ? this.#last : 0, batch.map(toEntry));
    this.#last = (batch.at(-1) as NumberedProposal).sequence;
  }

  /** Sends a probe if one is due. The leader's heartbeats run the loop, so this needs no timer. */
  probe(nowMs: number): void {
    if (this.#dependencies.proposals.sent === 0 || nowMs < this.#probeDueMs) return;
    this.#probeDueMs = nowMs + probeIntervalMs;
    this.#send(this.#last, noEntries);
  }

  /**
   * Repeats one message's worth of missing proposals. The next probe follows at once only if the
   * leader makes progress, so that an overloaded leader is not flooded.
   */
  onGap({ from, logTerm, commit, rejectHint, index }: Message): void {
    const { raw, proposals } = this.#dependencies;
    if (from !== raw.leader || logTerm !== raw.term) return;
    if (commit !== proposals.runId || rejectHint !== this.#gaps) return;
    this.#gaps++;
    const { batch, hasMore } = proposals.repeatableAfter(index, maxForwardedBytes);
    if (batch.length > 0) this.#send(index, batch.map(toEntry));
    // Later messages must not wait for a proposal that will never be repeated.
    if (!hasMore) this.#last = batch.at(-1)?.sequence ?? index;
    else if (index > this.#appended) this.#probeDueMs = 0;
    this.#appended = index;
  }

  #send(predecessor: number, entries: readonly Entry[]): void {
    const { raw, proposals, send } = this.#dependencies;
    const isScreened = entries.some(({ data }) =>
      hasPrefix(data, 0, data.length, entryPrefixBytes),
    );
    const type = isScreened ? MessageType.forwardScreened : MessageType.forward;
    const message = makeMessage(type, raw.leader, raw.id);
    message.logTerm = raw.term;
    message.commit = proposals.runId;
    message.rejectHint = this.#gaps;
    message.index = predecessor;
    message.entries = entries;
    send(message);
  }
}

/** The leader's side. */
export class ForwardReceiver {
  readonly #dependencies: ForwardingDependencies;
  /** The highest number that was appended in `#term` for each run, least recently heard first. */
  readonly #appended = new Map<string, number>();
  #term = 0;

  constructor(dependencies: ForwardingDependencies) {
    this.#dependencies = dependencies;
  }

  receive(message: Message): void {
    const { raw } = this.#dependencies;
    if (raw.role !== "leader" || message.logTerm !== raw.term) return;
    const runs = this.#appended;
    if (this.#term !== raw.term) runs.clear();
    this.#term = raw.term;
    const run = `${message.from}/${message.commit}`;
    const appended = runs.get(run) ?? 0;
    runs.delete(run);
    runs.set(run, this.#append(message, appended));
    if (runs.size > maxRuns) runs.delete(runs.keys().next().value as string);
  }

  /** Appends the message's proposals after number `appended`, and returns the new highest number. */
  #append(message: Message, appended: number): number {
    const { raw, screen, send } = this.#dependencies;
    const { from, index, entries } = message;
    if (index <= appended) {
      const fresh = entries.filter((entry) => entry.index > appended);
      const last = fresh.at(-1);
      return last === undefined || screen.append(fresh) === "dropped" ? appended : last.index;
    }
    if (entries.length === 0 && raw.leadTransferee === 0n)
      send({ ...message, type: MessageType.forwardGap, to: from, from: raw.id, index: appended });
    return appended;
  }
}

function toEntry({ type, data, sequence }: NumberedProposal): Entry {
  return { term: 0, index: sequence, type, data };
}
