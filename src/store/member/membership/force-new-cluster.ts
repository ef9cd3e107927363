// Implements --force-new-cluster, which restarts a surviving member as a single-member cluster. It
// drops the entries that are not known to be committed, and appends entries that remove all other
// members. Those entries count as committed immediately.
//
// This is inherently unsafe. Writes that only the lost majority knew to be committed are discarded.

import { ConfChangeKind, encodeConfChange } from "../../../wire/conf-change.ts";
import { ConfChange } from "../../../wire/generated/raft.ts";
import { memberJson } from "../../../wire/member-json.ts";
import { type Entry, EntryType, type HardState } from "../../raft/types.ts";
import { BootstrapError } from "./bootstrap-error.ts";

export interface ForcedLog {
  readonly memberId: bigint;
  /** The last entry that the store applied. It is certainly committed. */
  readonly applied: { readonly index: number; readonly term: number };
  /** Ids of the voters and learners that are recorded in the store. */
  readonly voterIds: readonly bigint[];
  readonly learnerIds: readonly bigint[];
  /** If true, a member that is missing from its own membership is refused instead of added. */
  readonly requiresVoter: boolean;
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
   * The suffix of `entries` that the caller must write to the WAL first. It overwrites the dropped
   * entries.
   */
  readonly added: readonly Entry[];
  /** Number of uncommitted entries that were dropped. */
  readonly dropped: number;
}

/**
 * Peer URL for a member that is missing from its own membership. As in etcd, the operator must
 * update it afterwards.
 */
const unknownPeerUrl = "http://localhost:2380";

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

/** Throws a NotVoterError if the member is a learner as of its last committed entry. */
export function forceNewCluster(log: ForcedLog): ForcedStart {
  const { hardState, applied, memberId } = log;
  // The persisted commit index can lag, but every applied entry was committed.
  const commit = Math.max(hardState.commit, applied.index);
  const kept = log.entries.filter((entry) => entry.index <= commit);
  const { ids, voters } = membersAfter(log, kept);
  if (!voters.has(memberId) && (ids.has(memberId) || log.requiresVoter))
    throw new NotVoterError(memberId);
  const changes: Uint8Array[] = [];
  // Add this member before removing the others, so that the configuration is never empty.
  if (!ids.has(memberId)) {
    const context = Buffer.from(memberJson({ ID: memberId, peerURLs: [unknownPeerUrl] }));
    changes.push(encodeConfChange({ type: ConfChangeKind.addNode, nodeId: memberId, context }));
  }
  for (const id of [...ids].sort((a, b) => (a < b ? -1 : 1))) {
    if (id === memberId) continue;
    changes.push(encodeConfChange({ type: ConfChangeKind.removeNode, nodeId: id }));
  }
  const added = changes.map((data, i) => ({
    term: hardState.term,
    index: commit + 1 + i,
    type: EntryType.confChange,
    data,
  }));
  return {
    hardState: { ...hardState, commit: commit + added.length },
    entries: [...kept, ...added],
    added,
    dropped: log.entries.length - kept.length,
  };
}

function membersAfter({ voterIds, learnerIds }: ForcedLog, entries: readonly Entry[]) {
  const ids = new Set([...voterIds, ...learnerIds]);
  const voters = new Set(voterIds);
  for (const entry of entries) {
    if (entry.type !== EntryType.confChange) continue;
    const { type = ConfChangeKind.addNode, nodeId = 0n } = ConfChange.decode(entry.data);
    if (type === ConfChangeKind.removeNode) for (const set of [ids, voters]) set.delete(nodeId);
    else if (type !== ConfChangeKind.updateNode) ids.add(nodeId);
    if (type === ConfChangeKind.addNode) voters.add(nodeId);
  }
  return { ids, voters };
}
