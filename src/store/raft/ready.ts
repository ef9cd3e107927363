// The outputs of the Raft core: the Ready with its pending work, and status reports.

import type { Absences } from "./doubt/absences.ts";
import type { ConfState, Message, Snapshot } from "./message.ts";
import type { Entry, HardState } from "./types.ts";

export type Role = "follower" | "preCandidate" | "candidate" | "leader";

export interface SoftState {
  /** The current leader, or 0n if it is unknown. */
  readonly leader: bigint;
  readonly role: Role;
}

/** Allows the read that was requested with `context` to be served once entry `index` is applied. */
export interface ReadState {
  readonly index: number;
  readonly context: Uint8Array;
}

/**
 * The work that the caller must carry out.
 *
 * With `asyncStorageWrites`, the caller dispatches each of the `messages` by its recipient:
 *
 * - `localAppendThread`: Persist the entries, hard state and snapshot, in message order. Deliver
 *   the message's `responses` once they are durable.
 * - `localApplyThread`: Apply the entries, and then deliver the message's `responses`.
 * - A peer: Send the message immediately.
 *
 * To deliver a response, step it if it is addressed to this member, and send it otherwise.
 *
 * Without `asyncStorageWrites`, the caller persists `entries`, `hardState` and `snapshot`. It then
 * sends `messages`, applies `committedEntries` and calls `advance`.
 */
export interface Ready {
  readonly softState: SoftState | undefined;
  readonly hardState: HardState | undefined;
  readonly readStates: readonly ReadState[];
  readonly entries: readonly Entry[];
  readonly snapshot: Snapshot | undefined;
  readonly committedEntries: readonly Entry[];
  readonly messages: readonly Message[];
  readonly mustSync: boolean;
  /** The caller replaces the stored absences with these, and then calls `reportAbsencesStored`. */
  readonly absences: Absences | undefined;
}

export type ProgressState = "probe" | "replicate" | "snapshot";

/** The leader's view of one member's replication progress. */
export interface ProgressStatus {
  readonly id: bigint;
  readonly match: number;
  readonly next: number;
  readonly state: ProgressState;
  readonly isLearner: boolean;
  readonly recentActive: boolean;
  readonly pendingSnapshot: number;
  /** The number of unacknowledged append messages. */
  readonly inflight: number;
  readonly isWindowFull: boolean;
  /** True if appends are paused, because a probe or snapshot is in flight or the window is full. */
  readonly isPaused: boolean;
}

export interface RaftStatus extends HardState, SoftState {
  readonly id: bigint;
  readonly applied: number;
  readonly lastIndex: number;
  /** The target of the leadership transfer in progress, or 0n if there is none. */
  readonly leadTransferee: bigint;
  readonly confState: ConfState;
  /** The progress of every member. It is empty unless this member is the leader. */
  readonly progress: readonly ProgressStatus[];
}

/**
 * How a member with a slow disk avoids becoming the leader. This extends etcd's Raft. A leader that
 * hands over because of its disk puts its stall into the `index` of MsgTimeoutNow, which etcd ignores.
 */
export interface Reluctance {
  /** Ticks that are added to the election timeout. */
  readonly delayTicks: number;
  /** The member declines a transfer that names a shorter stall than this. */
  readonly minLeaderStallMs: number;
  /** Whether the member declines a transfer that names no stall, such as an operator's. */
  readonly declinesPlainTransfers: boolean;
}
