// The messages that members exchange, and that the core sends to its local storage. Names and
// numbers follow raftpb. Ids are bigints, where 0n means no member. Terms and indexes are safe
// integers, where 0 means none.

import type { Entry } from "./types.ts";

/**
 * The values of raftpb.MessageType. The types from `storageAppend` to `forgetLeader` are local to a
 * member.
 */
export const MessageType = {
  hup: 0,
  beat: 1,
  prop: 2,
  app: 3,
  appResp: 4,
  vote: 5,
  voteResp: 6,
  snap: 7,
  heartbeat: 8,
  heartbeatResp: 9,
  unreachable: 10,
  snapStatus: 11,
  checkQuorum: 12,
  transferLeader: 13,
  timeoutNow: 14,
  readIndex: 15,
  readIndexResp: 16,
  preVote: 17,
  preVoteResp: 18,
  storageAppend: 19,
  storageAppendResp: 20,
  storageApply: 21,
  storageApplyResp: 22,
  forgetLeader: 23,
  /**
   * A Portal extension that asks a member for its applied index. It is handled outside the Raft
   * core.
   */
  appliedPoll: 100,
  appliedPollResp: 101,
  /** A Portal extension that forwards proposals to one term's leader, also outside the core. */
  forward: 102,
  forwardGap: 103,
  /** A Portal extension in which a member describes its health, also outside the core. */
  healthReport: 104,
  /** Like `forward`, for proposals that include a client's numbered write. */
  forwardScreened: 105,
} as const;

export type MessageType = (typeof MessageType)[keyof typeof MessageType];

/** The membership configuration, as in raftpb.ConfState. All lists are sorted. */
export interface ConfState {
  readonly voters: readonly bigint[];
  readonly learners: readonly bigint[];
  readonly votersOutgoing: readonly bigint[];
  readonly learnersNext: readonly bigint[];
  readonly autoLeave: boolean;
}

export const emptyConfState: ConfState = {
  voters: [],
  learners: [],
  votersOutgoing: [],
  learnersNext: [],
  autoLeave: false,
};

export interface SnapshotMetadata {
  readonly index: number;
  readonly term: number;
  readonly confState: ConfState;
}

/**
 * A snapshot replaces all entries up to its index. The database file is sent separately, so `data`
 * is small.
 */
export interface Snapshot {
  readonly metadata: SnapshotMetadata;
  readonly data: Uint8Array;
}

export interface Message {
  readonly type: MessageType;
  readonly to: bigint;
  readonly from: bigint;
  readonly term: number;
  readonly logTerm: number;
  readonly index: number;
  /** The entries are shared with the log and must not be modified. */
  readonly entries: readonly Entry[];
  readonly commit: number;
  readonly vote: bigint;
  readonly snapshot: Snapshot | undefined;
  readonly reject: boolean;
  readonly rejectHint: number;
  /** Opaque data that identifies a read or marks a transfer election. It is empty if unused. */
  readonly context: Uint8Array;
  /**
   * The messages to deliver when the work of a storageAppend or storageApply message is complete.
   */
  readonly responses: readonly Message[];
}

/** The pseudo ids to which storageAppend and storageApply messages are addressed. */
export const localAppendThread = 0xffff_ffff_ffff_ffffn;
export const localApplyThread = 0xffff_ffff_ffff_fffen;
