// The peer and the statistics of one connection, on either the client or the server.

import type { Clock } from "../../io/time/clock.ts";
import type { Http2Session } from "../http2/types.ts";
import type { Keepalive } from "./keepalive.ts";
import type { Peer } from "./types.ts";

/** The addresses and counters of one HTTP/2 connection, on a client or a server. */
export interface ConnectionStatistics {
  /** Identifies the connection within its server or subchannel, starting from 1. */
  readonly id: number;
  /** The peer's address as "address:port", or "unix:" for a Unix socket. */
  readonly remoteAddress: string;
  /** The address of this end, in the same form as `remoteAddress`. */
  readonly localAddress: string;
  /** True if the connection uses TLS. */
  readonly secure: boolean;
  /** Number of calls in flight. */
  readonly openCalls: number;
  /** Number of HTTP/2 streams opened. Each attempt of a retried call uses its own stream. */
  readonly streamsStarted: number;
  /** Number of streams whose response was completed, regardless of its gRPC status. */
  readonly streamsSucceeded: number;
  /** Number of streams that closed without a complete response. */
  readonly streamsFailed: number;
  /** Number of gRPC messages sent on all streams. */
  readonly messagesSent: number;
  /** Number of gRPC messages received on all streams. */
  readonly messagesReceived: number;
  /** Number of keepalive pings that this end has sent. */
  readonly keepalivesSent: number;
  /** When the last stream was opened. Undefined before the first stream. */
  readonly lastStreamAt: Date | undefined;
  /** When the connection was established. */
  readonly openedAt: Date;
  /** When data was last received. */
  readonly lastReceivedAt: Date;
}

/** The details that a server or subchannel records for each connection. */
export interface ConnectionRecord {
  readonly id: number;
  readonly openedMs: number;
  readonly keepalive: Keepalive | undefined;
}

export function connectionStatistics(
  session: Http2Session,
  { id, openedMs, keepalive }: ConnectionRecord,
  clock: Clock,
): ConnectionStatistics {
  const { streamsStarted, streamsSucceeded, activeStreams } = session;
  const bootMs = clock.wallNow() - clock.now();
  return {
    id,
    remoteAddress: session.remoteAddress,
    localAddress: session.localAddress,
    secure: session.secure,
    openCalls: activeStreams,
    streamsStarted,
    streamsSucceeded,
    streamsFailed: streamsStarted - streamsSucceeded - activeStreams,
    messagesSent: session.messagesSent,
    messagesReceived: session.messagesReceived,
    keepalivesSent: keepalive?.pingsSent ?? 0,
    lastStreamAt: streamsStarted === 0 ? undefined : new Date(bootMs + session.lastStreamMs),
    openedAt: new Date(bootMs + openedMs),
    lastReceivedAt: new Date(bootMs + session.lastReceivedMs),
  };
}

/** Describes the remote end of a connection, for both client and server calls. */
export function peerOf(session: Http2Session): Peer {
  return {
    address: session.remoteAddress,
    localAddress: session.localAddress,
    secure: session.secure,
    certificate: session.peerCertificate(),
  };
}
