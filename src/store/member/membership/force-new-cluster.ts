// Implements --force-new-cluster, which restarts a surviving member as a single-member cluster. It
// commits the member's whole log, and appends entries that remove all other members.
//
// The log is not cut at the recorded commit index. That index is written lazily, and a follower
// learns it late, so the last acknowledged writes lie beyond it. Committing an entry that never
// reached a quorum is what any new leader may do: its client was never told that it had failed.
//
// The one exception is an uncommitted membership change that would take the survivor's vote, because
// a removed id can never return. An empty entry replaces it. The entries after it keep their indexes
// but move to a new term, so that an index and a term still identify one entry.
//
// Writes that reached only the lost members are gone.

import { ConfChangeKind, encodeConfChange } from "../../../wire/conf-change.ts";
import { ConfChange, ConfChangeType, ConfChangeV2 } from "../../../wire/generated/raft.ts";
import { memberJson, promotionJson } from "../../../wire/member-json.ts";
import { allVoters, applyChange, isJoint } from "../../raft/confchange/changer.ts";
import { decodeMembershipChange, leaveJointProposal } from "../../raft/confchange/conf-change.ts";
import type { ConfState } from "../../raft/message.ts";
import { type Entry, EntryType, type HardState, type Proposal } from "../../raft/types.ts";
import { BootstrapError } from "./bootstrap-error.ts";
import type { Membership } from "./membership.ts";

export interface ForcedLog {
  readonly memberId: bigint;
  /** The last entry that the store applied. It is certainly committed. */
  readonly applied: { readonly index: number; readonly term: number };
  /** A copy of the membership at `applied`, which `forceNewCluster` modifies. */
  readonly membership: Membership;
  /** The Raft configuration at `applied`. */
  readonly confState: ConfState;
  /** If true, a member that is missing from its own membership is refused instead of added. */
  readonly requiresVoter: boolean;
  /** If true, a learner is promoted instead of refused. */
  readonly promotesLearner: boolean;
  readonly hardState: HardState;
  /** The log entries after `applied`. */
  readonly entries: readonly Entry[];
}

export interface ForcedStart {
  /** The new hard state. Its commit index covers all of `entries`. */
  readonly hardState: HardState;
  /** The new log entries after `applied`. */
  readonly entries: readonly Entry[];
  /**
   * The suffix of `entries` that the caller must write to the WAL first. The write must be atomic,
   * because a part of it would cut off the entries that it rewrites.
   */
  readonly added: readonly Entry[];
  /** The membership changes that were replaced by empty entries. */
  readonly discarded: readonly Entry[];
}

const emptyEntry: Proposal = { type: EntryType.normal, data: new Uint8Array(0) };

/**
 * The member has no vote. It could not elect itself after removing the others, and its data may be
 * arbitrarily old.
 */
export class NotVoterError extends BootstrapError {
  constructor(memberId: bigint) {
    super(
      `Cannot force a new cluster: member ${memberId.toString(16)} is not a voting member`,
      "Choose a voting member. If none is left, restore a backup, or pass this member's data directory to `portal snapshot restore`.",
    );
  }
}

/** Throws a NotVoterError if the log leaves the member as a learner, or has committed its removal. */
export function forceNewCluster(log: ForcedLog): ForcedStart {
  const { hardState, applied, memberId, membership } = log;
  const replay = new MembershipReplay(log);
  const discarded: Entry[] = [];
  for (const entry of log.entries) {
    if (entry.type === EntryType.normal) continue;
    if (entry.index > hardState.commit && !replay.keepsVoteOf(memberId, entry))
      discarded.push(entry);
    else replay.apply(entry);
  }
  const isRefused = membership.get(memberId)
    ? membership.isLearner(memberId) && !log.promotesLearner
    : log.requiresVoter && !allVoters(replay.confState).includes(memberId);
  if (isRefused || membership.isRemoved(memberId)) throw new NotVoterError(memberId);
  const last = log.entries.at(-1) ?? applied;
  const firstAdded = discarded[0]?.index ?? last.index + 1;
  const kept = log.entries.filter(({ index }) => index < firstAdded);
  const proposals = [
    ...log.entries.slice(kept.length).map((one) => (discarded.includes(one) ? emptyEntry : one)),
    ...replay.reduceTo(memberId),
  ];
  // A torn write can keep entries without the hard state of their term.
  const term = Math.max(hardState.term, last.term) + (proposals.length > 0 ? 1 : 0);
  const added = proposals.map(({ type, data }, i) => ({ term, index: firstAdded + i, type, data }));
  const vote = term === hardState.term ? hardState.vote : 0n;
  return {
    hardState: { term, vote, commit: firstAdded - 1 + added.length },
    entries: [...kept, ...added],
    added,
    discarded,
  };
}

/** Predicts what the state machine will do with configuration changes, including its refusals. */
class MembershipReplay {
  confState: ConfState;
  readonly #membership: Membership;

  constructor({ confState, membership }: ForcedLog) {
    this.confState = confState;
    this.#membership = membership;
  }

  /** Returns false if the change would take the vote of member `id`, or cannot be applied at all. */
  keepsVoteOf(id: bigint, change: Proposal): boolean {
    const after = this.#confStateAfter(change);
    return (
      after !== undefined && (after.voters.includes(id) || !this.confState.voters.includes(id))
    );
  }

  apply(change: Proposal): void {
    this.confState = this.#confStateAfter(change) ?? this.confState;
    if (change.type === EntryType.confChange)
      this.#membership.applyConfChange(ConfChange.decode(change.data));
  }

  /** Applies and returns the changes that leave `id` as the only member. */
  reduceTo(id: bigint): Proposal[] {
    const changes: Proposal[] = [];
    const add = (change: Proposal) => {
      this.apply(change);
      changes.push(change);
    };
    if (isJoint(this.confState)) add(leaveJointProposal);
    // Add this member before removing the others, so that the configuration is never empty.
    if (!this.#membership.get(id)) add(this.#additionOf(id));
    if (this.#membership.isLearner(id)) {
      const context = Buffer.from(promotionJson(id));
      const data = encodeConfChange({ type: ConfChangeKind.addNode, nodeId: id, context });
      add({ type: EntryType.confChange, data });
    }
    if (!this.confState.voters.includes(id)) add(coreChange(ConfChangeType.ConfChangeAddNode, id));
    for (const { ID: nodeId } of this.#membership.list()) {
      const data = encodeConfChange({ type: ConfChangeKind.removeNode, nodeId });
      if (nodeId !== id) add({ type: EntryType.confChange, data });
    }
    for (const other of [...this.confState.voters, ...this.confState.learners]) {
      if (other !== id) add(coreChange(ConfChangeType.ConfChangeRemoveNode, other));
    }
    return changes;
  }

  #confStateAfter({ type, data }: Proposal): ConfState | undefined {
    const isRefused =
      type === EntryType.confChange && this.#membership.validate(ConfChange.decode(data));
    if (isRefused) return this.confState;
    const result = applyChange(this.confState, decodeMembershipChange(type, data));
    return "config" in result ? result.config : undefined;
  }

  /**
   * Adds a member that is missing from its own membership. As in etcd, it gets a placeholder for its
   * peer URL, which the operator must update. The state machine would refuse a URL that is taken.
   */
  #additionOf(nodeId: bigint): Proposal {
    const taken = this.#membership.list().flatMap((member) => member.peerURLs);
    let port = 2380;
    while (taken.includes(`http://localhost:${port}`)) port++;
    const context = Buffer.from(memberJson({ ID: nodeId, peerURLs: [`http://localhost:${port}`] }));
    const data = encodeConfChange({ type: ConfChangeKind.addNode, nodeId, context });
    return { type: EntryType.confChange, data };
  }
}

/** Returns a ConfChangeV2, which changes the Raft configuration but not the membership. */
function coreChange(type: ConfChangeType, nodeId: bigint): Proposal {
  const change = ConfChangeV2.fromPartial({ changes: [{ type, nodeId }] });
  return { type: EntryType.confChangeV2, data: ConfChangeV2.encode(change).finish() };
}
