// The context that all parts of the transport share: the local identity, the limits, and the clock,
// disk, random source and logger.

import type { Logger } from "../../base/log/logger.ts";
import type { Random } from "../../base/random.ts";
import type { Disk } from "../../io/disk/disk.ts";
import type { Clock } from "../../io/time/clock.ts";
import type { Message } from "../raft/message.ts";
import type { PeerDialer } from "./peer-dialer.ts";
import type { PeerCounters, PeerMetrics } from "./peer-metrics.ts";
import type { PeerIdentity } from "./peer-protocol.ts";
import type { TransportHandler } from "./types.ts";

/**
 * Timeouts and size limits of the transport. The defaults match etcd's where it has an equivalent
 * limit.
 */
export interface PeerLimits {
  /**
   * A connection that is idle for this long is closed. A stream without messages sends a link
   * heartbeat three times per period.
   */
  readonly idleTimeoutMs: number;
  /** Timeout for a TCP connection, which takes one round trip. It excludes the TLS handshake. */
  readonly dialTimeoutMs: number;
  /** The redial backoff starts at this delay and doubles up to `maxRedialMs`. */
  readonly minRedialMs: number;
  readonly maxRedialMs: number;
  /**
   * The redial delay after a stable stream ends. It is short because the attempt usually reveals
   * whether the peer has exited.
   */
  readonly firstRedialMs: number;
  /** etcd probes every 4 s, which would cost an idle member a tenth of its CPU time. */
  readonly probeIntervalMs: number;
  /** Timeout for the reply to a probe or a posted message. A large message gets longer. */
  readonly postTimeoutMs: number;
  /** How long a snapshot transfer may stall, for example on a slow disk. */
  readonly snapshotIdleTimeoutMs: number;
  /**
   * Timeout for the reply after the last byte of a snapshot. The peer installs the snapshot during
   * this time.
   */
  readonly snapshotReplyTimeoutMs: number;
  /**
   * The limits of one stream's send queue. Further messages are dropped, and the peer is reported
   * as unreachable.
   */
  readonly maxQueuedMessages: number;
  readonly maxQueuedBytes: number;
  readonly maxMessageBytes: number;
  readonly maxSnapshotBytes: number;
  readonly maxSnapshotReceives: number;
}

export const defaultPeerLimits: PeerLimits = {
  idleTimeoutMs: 5000,
  dialTimeoutMs: 2000,
  minRedialMs: 100,
  maxRedialMs: 400,
  firstRedialMs: 10,
  probeIntervalMs: 16_000,
  postTimeoutMs: 10_000,
  snapshotIdleTimeoutMs: 30_000,
  snapshotReplyTimeoutMs: 600_000,
  maxQueuedMessages: 4096,
  maxQueuedBytes: 64 << 20,
  maxMessageBytes: 512 << 20,
  maxSnapshotBytes: 2 ** 40,
  maxSnapshotReceives: 4,
};

/** Returns the limits for a cluster whose round trips may take as long as its election timeout. */
export function peerLimitsFor(electionTimeoutMs: number): PeerLimits {
  // As in etcd, the additional second is for queueing at the peer.
  const dialTimeoutMs = Math.max(1000 + electionTimeoutMs, defaultPeerLimits.dialTimeoutMs);
  const postTimeoutMs = 5 * dialTimeoutMs;
  return {
    ...defaultPeerLimits,
    dialTimeoutMs,
    postTimeoutMs,
    snapshotIdleTimeoutMs: Math.max(postTimeoutMs, defaultPeerLimits.snapshotIdleTimeoutMs),
  };
}

export interface PeerContext {
  readonly identity: PeerIdentity;
  readonly limits: PeerLimits;
  readonly clock: Clock;
  readonly disk: Disk;
  readonly random: Random;
  readonly log: Logger;
  readonly metrics: PeerMetrics;
  readonly dialer: PeerDialer;
  /** The member's handler. Reading it before the transport has started fails an assertion. */
  readonly handler: TransportHandler;
  /**
   * Notifies the handler asynchronously, so that it is never re-entered from one of the member's
   * own calls.
   */
  reportUnreachable(id: bigint): void;
  reportGone(id: bigint): void;
  reportSnapshotSent(id: bigint, ok: boolean): void;
  /**
   * Delivers a peer's messages to the handler, dropping those that a peer is not allowed to send.
   */
  receive(messages: readonly Message[], from: PeerCounters): void;
}
