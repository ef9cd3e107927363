// What there is to tell about one connection, at either end.

import type { Clock } from "../../io/time/clock.ts";
import type { Http2Session } from "../http2/types.ts";
import type { Keepalive } from "./keepalive.ts";

export interface ConnectionStatistics {
  /** Counts from 1 in each server, and in each subchannel of a channel. */
  readonly id: number;
  /** "address:port"; "unix:" for a unix socket. */
  readonly remoteAddress: string;
  readonly localAddress: string;
  /** With TLS. */
  readonly secure: boolean;
  readonly openCalls: number;
  /** Streams of HTTP/2: a call that is sent again has another one. */
  readonly streamsStarted: number;
  /** Their response went to its end, whatever its status. */
  readonly streamsSucceeded: number;
  readonly streamsFailed: number;
  readonly messagesSent: number;
  readonly messagesReceived: number;
  readonly keepalivesSent: number;
  /** When the last stream was opened; undefined before the first. */
  readonly lastStreamAt: Date | undefined;
  readonly openedAt: Date;
  /** When bytes last came. */
  readonly lastReceivedAt: Date;
}

/** What its owner knows of a connection. */
export interface ConnectionMark {
  readonly id: number;
  readonly openedMs: number;
  readonly keepalive: Keepalive | undefined;
}

export function connectionStatistics(
  session: Http2Session,
  { id, openedMs, keepalive }: ConnectionMark,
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
