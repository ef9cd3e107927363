// The interface between a member and its Raft transport. `PeerTransport` implements it with
// rafthttp, and the simulator has its own implementation. No method blocks or throws because of a
// peer's behaviour.

import type { Message } from "../raft/message.ts";

/** The callbacks through which the transport notifies its member. */
export interface TransportHandler {
  /**
   * Delivers messages from a peer. Their buffers are never reused, so the handler may retain them.
   */
  onMessages(messages: readonly Message[]): void;
  /** A message to this peer was dropped or could not be delivered. */
  onUnreachable(id: bigint): void;
  /** Reports whether a snapshot transfer to this peer succeeded. */
  onSnapshotSent(id: bigint, ok: boolean): void;
  /**
   * Reports that every address of this peer refuses connections, which means that its process has
   * exited. It may restart later.
   */
  onGone(id: bigint): void;
  /**
   * Returns whether a member was removed from the cluster. The transport rejects requests from such
   * members.
   */
  isRemoved(id: bigint): boolean;
  /** Reports that a peer says this member was removed from the cluster. The member should stop. */
  onRemovedFromCluster(): void;
  /**
   * Returns the path at which to save an incoming snapshot, or undefined to reject it. The file is
   * complete and durable at that path when `onSnapshot` is called.
   */
  snapshotPath(index: number, senderTerm: number): string | undefined;
  /**
   * Passes a received snapshot to the member. The sender gets its reply when the returned promise
   * settles.
   */
  onSnapshot(message: Message, path: string, sizeBytes: number): Promise<void>;
  /**
   * Downloads a database for a MsgSnap that came without a file, and reports each chunk's size.
   * Resolves to false if the leader must send a file instead.
   */
  onInvitation?(message: Message, onProgress: (bytes: number) => void): Promise<boolean>;
  /** Reports that a snapshot could not be saved or that `onSnapshot` rejected. */
  onSnapshotFailed?(error: unknown): void;
  /** Reports a sender of this cluster that is not a known peer. */
  onUnknownPeer?(id: bigint, urls: readonly string[]): void;
  /**
   * Serves `PeerClient.fetchDatabase`, or rejects with a StatusError. The caller must abort `signal`
   * when the transfer has ended, which unpins the database's files.
   */
  offerDatabase?(request: DatabaseRequest, signal: AbortSignal): Promise<DatabaseOffer>;
}

/** A damaged or lagging member's request for a peer's database. */
export interface DatabaseRequest {
  readonly clusterId: bigint;
  /** The member that asks. */
  readonly memberId: bigint;
  /** A committed position. A donor whose log has it applies that far, even without a leader. */
  readonly committed: { readonly index: number; readonly term: number };
  /** Asks only for the description, so that the offer has no chunks. */
  readonly isProbe: boolean;
  /** True if the member asks because of an invitation, and not for a repair. */
  readonly isInvited?: boolean;
  /** Asks for the changes from (`main`, `sub`) on, as of a compaction, instead of the database. */
  readonly history?:
    | Readonly<Record<"main" | "sub" | "revision" | "compactRevision", number>>
    | undefined;
  /** The number of bytes that the member already has of each of the donor's files. */
  readonly held?: Readonly<Record<string, number>> | undefined;
}

export interface DatabaseOffer {
  /** The database holds at least the entries up to this index. */
  readonly index: number;
  /** The donor's current term. */
  readonly raftTerm: number;
  readonly isLeader: boolean;
  /** The approximate size of the database. */
  readonly sizeBytes: number;
  /** The bytes of the delta. A chunk is valid only until the next one is requested. */
  readonly chunks: AsyncIterable<Uint8Array>;
}

export interface PeerHealth {
  readonly id: bigint;
  /**
   * When the peer became reachable, on the monotonic clock. It is undefined while the peer is
   * unreachable.
   */
  readonly activeSinceMs: number | undefined;
  /**
   * The smoothed round-trip time. `clockDriftMs` is the peer's clock minus ours. Both are undefined
   * until a probe succeeds.
   */
  readonly roundTripMs: number | undefined;
  readonly clockDriftMs: number | undefined;
}

/**
 * The file that accompanies an outgoing snapshot. Its creator removes it after `onSnapshotSent`.
 */
export interface SnapshotFile {
  readonly path: string;
  readonly sizeBytes: number;
  /**
   * True if the file is an archive of Portal's own database files instead of an etcd database file.
   */
  readonly isArchive?: boolean | undefined;
}

export interface Transport {
  /** Starts connecting to peers and calling `handler`. */
  start(handler: TransportHandler): void;
  /**
   * Sends messages, or drops them and calls `onUnreachable`. Messages on one stream keep their
   * order while it stays connected. Messages to unknown members are ignored.
   */
  send(messages: readonly Message[]): void;
  /**
   * Sends a MsgSnap without a file, which invites the peer to pull a database. Resolves to false if
   * the peer needs a file. Any other outcome is reported through `onSnapshotSent`.
   */
  invite?(message: Message): Promise<boolean>;
  /** Sends a MsgSnap and its file. The outcome is reported through `onSnapshotSent`. */
  sendSnapshot(message: Message, file: SnapshotFile): void;
  /**
   * Returns whether a peer accepts archives. It is false for etcd, for another Portal data format,
   * and until the peer connects.
   */
  takesArchives?(id: bigint): boolean;
  /**
   * Returns whether a peer is connected and supports `MessageType.appliedPoll`. Polls must not be
   * sent to other peers.
   */
  answersPolls?(id: bigint): boolean;
  /** Returns whether a peer supports `MessageType.forward`, or undefined while it is not connected. */
  takesForwards?(id: bigint): boolean | undefined;
  /** Returns whether a peer supported `MessageType.forwardScreened` when it last connected. */
  screensWrites?(id: bigint): boolean;
  /** Works like `takesForwards`, for `MessageType.healthReport`. */
  reportsHealth?(id: bigint): boolean | undefined;
  addPeer(id: bigint, urls: readonly string[]): void;
  updatePeer(id: bigint, urls: readonly string[]): void;
  removePeer(id: bigint): void;
  health(): readonly PeerHealth[];
  close(): Promise<void>;
}
