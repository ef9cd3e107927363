// etcd's rules for deciding from the members' hashes which members to report as corrupt. The
// functions are pure, and corruption-checks.ts supplies the hashes.

import type { Member } from "../../../wire/generated/rpc.ts";
import type { KeyValueHash } from "../../mvcc/hash/history-hash.ts";
import type { RemoteHash } from "../../peer/peer-client.ts";

/** The result of asking a peer for its hash. `answer` is undefined if the request failed. */
export interface PeerHash {
  readonly id: bigint;
  readonly urls: readonly string[];
  readonly answer: Omit<RemoteHash, "hashRevision"> | undefined;
  readonly error?: unknown;
}

export interface Finding {
  readonly id: bigint;
  readonly message: string;
  readonly fields: Readonly<Record<string, unknown>>;
}

export interface OwnHashes {
  readonly id: bigint;
  /** The leader's hash from before it queried the peers. */
  readonly before: KeyValueHash;
  /**
   * The leader's hash from afterwards, once it had applied everything committed in the meantime.
   */
  readonly after: KeyValueHash;
  readonly currentRevision: number;
}

/**
 * Returns the inconsistencies that a periodic check found. The caller logs all of them and raises
 * an alarm for the first.
 */
export function comparePeriodicHashes(
  own: OwnHashes,
  peers: readonly PeerHash[],
): readonly Finding[] {
  const { before, after, currentRevision } = own;
  const findings: Finding[] = [];
  const isSameState =
    after.revision === before.revision && after.compactRevision === before.compactRevision;
  if (isSameState && after.hash !== before.hash) {
    findings.push({
      id: own.id,
      message: "found hash mismatch",
      fields: {
        "revision-1": before.revision,
        "compact-revision-1": before.compactRevision,
        "hash-1": before.hash,
        "revision-2": after.revision,
        "compact-revision-2": after.compactRevision,
        "hash-2": after.hash,
      },
    });
  }
  for (const { id, answer } of peers) {
    if (!answer) continue;
    const follower = { "follower-peer-id": id.toString(16) };
    if (answer.currentRevision > currentRevision) {
      findings.push({
        id,
        message: "revision from follower must be less than or equal to leader's",
        fields: {
          "leader-revision": currentRevision,
          "follower-revision": answer.currentRevision,
          ...follower,
        },
      });
    }
    const revisions = {
      "leader-compact-revision": after.compactRevision,
      "follower-compact-revision": answer.compactRevision,
    };
    if (answer.compactRevision > after.compactRevision) {
      findings.push({
        id,
        message: "compact revision from follower must be less than or equal to leader's",
        fields: { ...revisions, ...follower },
      });
    }
    if (answer.compactRevision === before.compactRevision && answer.hash !== before.hash) {
      findings.push({
        id,
        message: "same compact revision then hashes must match",
        fields: {
          ...revisions,
          "leader-hash": before.hash,
          "follower-hash": answer.hash,
          ...follower,
        },
      });
    }
  }
  return findings;
}

export type CompactionVerdict =
  /** All members have the same hash. */
  | { readonly kind: "same"; readonly checked: number }
  /** The compared hashes match, but some members could not be compared. */
  | { readonly kind: "incomplete"; readonly checked: number }
  | {
      readonly kind: "different";
      /** Ids of the members to report. It holds the single id 0 if no majority agrees on a hash. */
      readonly corrupt: readonly bigint[];
      readonly groups: readonly { readonly hash: number; readonly members: readonly bigint[] }[];
      readonly hasQuorum: boolean;
    };

export interface Skipped {
  readonly id: bigint;
  readonly reason: string;
}

/**
 * Compares the members' hashes of one compaction. The hash that a majority has is taken as correct.
 */
export function compareCompactionHashes(
  ownId: bigint,
  own: KeyValueHash,
  peers: readonly PeerHash[],
): { readonly verdict: CompactionVerdict; readonly skipped: readonly Skipped[] } {
  const skipped: Skipped[] = [];
  const members = new Map<number, bigint[]>([[own.hash, [ownId]]]);
  let checked = 0;
  for (const { id, answer } of peers) {
    if (!answer) {
      skipped.push({ id, reason: "no response" });
    } else if (answer.compactRevision !== own.compactRevision) {
      const reason = `the peer's CompactRevision ${answer.compactRevision} doesn't match leader's CompactRevision ${own.compactRevision}`;
      skipped.push({ id, reason });
    } else {
      checked++;
      const group = members.get(answer.hash === own.uncompactedHash ? own.hash : answer.hash);
      if (group) group.push(id);
      else members.set(answer.hash, [id]);
    }
  }
  if (members.size === 1) {
    const kind = checked === peers.length ? "same" : "incomplete";
    return { verdict: { kind, checked }, skipped };
  }
  const quorum = Math.floor((peers.length + 1) / 2) + 1;
  const groups = [...members].map(([hash, ids]) => ({ hash, members: ids }));
  const minorities = groups.filter((group) => group.members.length < quorum);
  const hasQuorum = minorities.length < groups.length;
  const corrupt = hasQuorum ? minorities.flatMap((group) => group.members) : [0n];
  const reported = hasQuorum ? minorities : groups;
  return { verdict: { kind: "different", corrupt, groups: reported, hasQuorum }, skipped };
}

/** Returns the peers whose hash can be compared with `own` and differs from it. */
export function differingFrom(own: KeyValueHash, peers: readonly PeerHash[]): bigint[] {
  return peers
    .filter(({ answer }) => answer?.compactRevision === own.compactRevision)
    .filter(({ answer }) => answer?.hash !== own.hash && answer?.hash !== own.uncompactedHash)
    .map(({ id }) => id);
}

/** Returns the members that have the same hash as a majority of all voters, or none. */
export function agreeingMajority(
  members: readonly Member[],
  hashes: ReadonlyMap<bigint, number | string>,
): bigint[] {
  const voters = members.filter(({ isLearner }) => !isLearner);
  const votesFor = (id: bigint) => voters.filter(({ ID }) => hashes.get(ID) === hashes.get(id));
  return [...hashes.keys()].filter((id) => votesFor(id).length > voters.length / 2);
}
