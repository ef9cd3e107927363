// The basic types that the Raft core shares with its caller. Terms and indexes are safe integers,
// and ids are bigints.

/** The values of raftpb.EntryType. */
export const EntryType = { normal: 0, confChange: 1, confChangeV2: 2 } as const;

/** A log entry. Its `data` must not be modified after it is proposed. */
export interface Entry {
  readonly term: number;
  readonly index: number;
  readonly type: number;
  readonly data: Uint8Array;
}

/**
 * The persistent state of a member. The term and vote must be durable before it sends a message
 * that depends on them.
 */
export interface HardState {
  readonly term: number;
  readonly vote: bigint;
  readonly commit: number;
}

/** An entry that has not been assigned a term and index yet. */
export interface Proposal {
  readonly type: number;
  readonly data: Uint8Array;
}
