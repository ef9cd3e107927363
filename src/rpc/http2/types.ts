// The interfaces between HTTP/2 and the protocols on top of it.
//
// Sessions call receivers and handlers synchronously from the parse loop. These callbacks must not
// block or throw, and an exception destroys the session. Output is buffered and written in one
// batch on `process.nextTick`.

import type { PeerCertificate } from "node:tls";

/**
 * A flat list of alternating names and values. Names are lowercase, values are latin1, and
 * pseudo-headers come first.
 *
 * Never modify a list that came from a session, because requests with the same header block usually
 * share one list. The identity of a list is therefore a valid cache key for anything derived from
 * it.
 */
export type HeaderList = readonly string[];

/**
 * A constant header list whose HPACK encoding each session caches. Create it once with
 * `prepareHeaders(list)`.
 */
export interface PreparedHeaders {
  /** The names and values, which must not be modified. */
  readonly list: HeaderList;
}

/** Receives a stream's input. */
export interface StreamReceiver {
  /**
   * Called with the body bytes source[start, end). One DATA frame may arrive in several calls, and
   * the range may be empty if `endStream` is true. The receiver may keep `source`, which is never
   * overwritten but retains up to 64 KiB.
   *
   * The bytes count against the stream's window until `stream.consume(n)` is called. The session
   * releases unconsumed bytes when the stream closes, so a unary handler does not need to consume.
   */
  onData(source: Buffer, start: number, end: number, endStream: boolean): void;
  /**
   * Called with the request trailers on a server, or the response trailers on a client. Trailers
   * always end the stream's input.
   */
  onTrailers(headers: HeaderList): void;
  /**
   * Client only. Called with response headers, including 1xx responses, with `:status` first.
   * `endStream` is true for a response without a body (gRPC's Trailers-Only).
   */
  onHeaders?(headers: HeaderList, endStream: boolean): void;
  /**
   * Called at most once if the stream ends abnormally, through the peer's RST_STREAM, a protocol
   * error or a lost connection. It is not called after both sides have ended, or for the owner's
   * own `stream.reset()`.
   *
   * `errorCode` is an `ErrorCode`. On a client, REFUSED_STREAM means that the server did not
   * process the request, so a retry is safe.
   */
  onReset(errorCode: number, reason: string): void;
  /**
   * Called when buffered output falls to the low-water mark after it exceeded the high-water mark.
   */
  onWritable(): void;
}

/** One request and its response on an HTTP/2 connection. */
export interface Http2Stream {
  /**
   * The stream id. It is 0 while a client stream is queued behind the peer's
   * MAX_CONCURRENT_STREAMS.
   */
  readonly id: number;
  /** The connection that carries the stream. */
  readonly session: Http2Session;
  /** The object to which the stream delivers its input. */
  receiver: StreamReceiver;
  /** Arbitrary data for the stream's owner. */
  context: unknown;
  /**
   * True once the output has ended, the stream was reset or the connection was lost. Further sends
   * do nothing.
   */
  readonly writeEnded: boolean;
  /** Bytes accepted by `sendData` and not yet passed to the socket. */
  readonly bufferedBytes: number;
  /**
   * Server only. Sends 1xx or final response headers. With `endStream`, they are the whole response
   * (gRPC's Trailers-Only).
   */
  sendHeaders(headers: HeaderList | PreparedHeaders, endStream: boolean): void;
  /**
   * Sends source[start, end), queueing whatever exceeds the flow-control window. The caller must
   * not modify the bytes afterwards.
   */
  sendData(source: Uint8Array, start: number, end: number, endStream: boolean): void;
  /** Works like `sendData`, but first writes the 5-byte gRPC prefix of an uncompressed message. */
  sendMessage(source: Uint8Array, start: number, end: number, endStream: boolean): void;
  /**
   * Server only. Sends the headers, one gRPC message in source[start, end) and the trailers
   * together. This is the hot path for unary responses.
   */
  sendUnary(
    headers: PreparedHeaders,
    source: Uint8Array,
    start: number,
    end: number,
    trailers: PreparedHeaders,
  ): void;
  /** Ends the output with trailers, after all queued data. */
  sendTrailers(headers: HeaderList | PreparedHeaders): void;
  /**
   * Sends RST_STREAM immediately and discards queued output. The receiver gets no further calls.
   */
  reset(errorCode: number): void;
  /**
   * Returns flow-control credit to the stream and connection windows. Does nothing once the stream
   * is closed.
   */
  consume(bytes: number): void;
}

/** One HTTP/2 connection, on a server or a client. */
export interface Http2Session {
  /** True on the end that accepted the connection. */
  readonly isServer: boolean;
  /** The peer's address, as "address:port" or "[address]:port". It is "unix:" for a Unix socket. */
  readonly remoteAddress: string;
  /** The address of this end, in the same form as `remoteAddress`. */
  readonly localAddress: string;
  /** True if the connection uses TLS. */
  readonly secure: boolean;
  /**
   * Returns the peer's certificate, or undefined if the connection has no TLS or the peer presented
   * none.
   */
  peerCertificate(): PeerCertificate | undefined;
  /** Arbitrary data for the session's owner, such as keepalive or authentication state. */
  context: unknown;
  /**
   * The admission-control account that this session's calls are charged to. The server sets it on
   * the first call.
   */
  account?: unknown;
  /** @internal The state that the taps of this session's calls share. */
  origins?: unknown;
  /**
   * True if the consumer buffers all output, so there is no backpressure. Only in-process sessions
   * have this property.
   */
  readonly keepsOutput?: boolean;
  /** The number of streams that are open now. */
  readonly activeStreams: number;
  /** The total number of streams opened. */
  readonly streamsStarted: number;
  /** The number of closed streams whose response was sent or received in full. */
  readonly streamsSucceeded: number;
  /**
   * Clock time in milliseconds when the last stream was opened. On a client, the code that opens
   * streams sets it.
   */
  lastStreamMs: number;
  /**
   * The number of messages sent. Stream owners update the message counts, because the session does
   * not parse messages.
   */
  messagesSent: number;
  /** Number of gRPC messages received on all streams. */
  messagesReceived: number;
  /**
   * Bytes buffered for this peer: output not yet passed to the socket, and input not yet consumed.
   */
  readonly bufferedBytes: number;
  /**
   * True if the bytes buffered for this peer, or for all peers together, exceed their limit. No new
   * work should be accepted for this peer.
   */
  readonly overLimit: boolean;
  /** Clock time in milliseconds when bytes last arrived. */
  readonly lastReceivedMs: number;
  /**
   * The total number of HEADERS and DATA frames sent. Keepalive enforcement uses it to detect
   * activity.
   */
  readonly framesSent: number;
  /** True once the connection has ended, for any reason. */
  readonly closed: boolean;
  /**
   * The peer's SETTINGS_MAX_HEADER_LIST_SIZE, or Infinity if it sent none. The session does not
   * enforce it.
   */
  readonly peerHeaderListBytesMax: number;
  /** True once a GOAWAY was sent or received. No new streams may be opened. */
  readonly draining: boolean;
  /**
   * Sends a PING and resolves with the round-trip time in milliseconds. Rejects if the session
   * closes first.
   */
  ping(): Promise<number>;
  /**
   * Sends GOAWAY. NO_ERROR only forbids new streams. Any other code closes the connection once the
   * frame is written.
   */
  goAway(errorCode: number, debug?: string): void;
  /**
   * Sends GOAWAY, waits for the open streams, and closes. Streams still open after `graceMs` are
   * cancelled.
   */
  shutdown(graceMs: number): Promise<void>;
  /** Closes the connection immediately. Open streams get `onReset`. */
  destroy(error?: Error): void;
  /** Resolves when the session has closed, and never rejects. */
  readonly whenClosed: Promise<void>;
}

/** Callbacks for connection-level events. */
export interface SessionEvents {
  /** Called once when the session has closed. `error` is undefined after a graceful close. */
  onClose?(session: Http2Session, error: Error | undefined): void;
  /**
   * Called for each PING from the peer, for keepalive enforcement. The session has already
   * acknowledged it.
   */
  onPing?(session: Http2Session): void;
}

/** Receives the requests of a server's HTTP/2 connections. */
export interface ServerHandler extends SessionEvents {
  /**
   * Called for each request after its headers have been validated. Returns the receiver for the
   * stream's input. If `endStream` is true, no input follows.
   */
  onStream(stream: Http2Stream, headers: HeaderList, endStream: boolean): StreamReceiver;
  /**
   * Responds to a request whose headers exceed a size limit. `headers` holds the fields that fit,
   * which may not have been validated. The default response has only the status.
   */
  refuseHeaders?(stream: Http2Stream, headers: HeaderList, status: number, reason: string): void;
}

export interface ClientHandler extends SessionEvents {
  /**
   * Called once, when the server's first SETTINGS frame arrives and the connection is known to
   * work.
   */
  onReady?(session: ClientHttp2Session): void;
  /**
   * Called when the server sends GOAWAY. Streams that it will not process are reset with
   * REFUSED_STREAM after this call.
   */
  onGoAway?(session: ClientHttp2Session, errorCode: number, debug: string): void;
}

/** The client's end of an HTTP/2 connection, which opens the streams. */
export interface ClientHttp2Session extends Http2Session {
  /**
   * Opens a stream. If the peer's MAX_CONCURRENT_STREAMS is reached, the request is queued, up to
   * `pendingStreamsMax`. If the session cannot accept the request, the receiver gets
   * `onReset(REFUSED_STREAM)` on the next tick.
   */
  request(
    headers: HeaderList | PreparedHeaders,
    endStream: boolean,
    receiver: StreamReceiver,
  ): Http2Stream;
  /** The maximum number of concurrent streams that the peer allows. */
  readonly streamsMax: number;
  /** True once the server's SETTINGS have arrived. */
  readonly ready: boolean;
  /** @internal True if both sides have the option `keepsOrder`. */
  readonly keepsOrder?: boolean;
  /** @internal The server's `Http2Options.announce`. */
  readonly announcement?: Uint8Array | undefined;
  /** True once the server has started a response on any stream. */
  readonly hasAnswered: boolean;
  /** The server's most recent GOAWAY. It is set before the streams are notified. */
  readonly farewell: GoAwayInfo | undefined;
}

/** Describes a GOAWAY frame that a server has sent. */
export interface GoAwayInfo {
  /** The HTTP/2 error code, which is 0 for a graceful close. */
  readonly errorCode: number;
  /**
   * True if the server accepted some requests and reported no error. It only wants later requests
   * to use a new connection.
   */
  readonly isRenewal: boolean;
}

/** Limits and buffer sizes of HTTP/2 connections. */
export interface Http2Options {
  /**
   * Maximum number of streams that the peer may have open at once. A server always advertises a
   * finite value. Default 10,000.
   */
  readonly maxConcurrentStreams?: number;
  /** The receive window of each stream. Default 1 MiB. */
  readonly streamWindowBytes?: number;
  /** The receive window that all streams of a connection share. Default 8 MiB. */
  readonly connectionWindowBytes?: number;
  /** The largest frame payload that we accept (SETTINGS_MAX_FRAME_SIZE). Default 16 KiB. */
  readonly maxFrameBytes?: number;
  /**
   * Maximum size of a decoded header list, counting name, value and 32 bytes per field. A larger
   * list gets status 431 or a stream reset, and a far larger list closes the connection. Default 64
   * KiB on a server and 4 MiB on a channel.
   */
  readonly headerListBytesMax?: number;
  /** The size of the HPACK dynamic table that the peer's encoder may use. Default 4,096. */
  readonly headerTableBytes?: number;
  /** Maximum size of the HPACK dynamic table for outgoing headers. Default 4,096. */
  readonly encoderTableBytesMax?: number;
  /**
   * Maximum number of CONTINUATION frames in one header block. Default 64 on a server and 1,024 on
   * a channel.
   */
  readonly continuationsMax?: number;
  /**
   * Maximum number of SETTINGS frames per second. The options below limit other cheap frames in the
   * same way. Exceeding a limit closes the connection with ENHANCE_YOUR_CALM. Default 200.
   */
  readonly settingsPerSecondMax?: number;
  /** The rate limit for PING frames. Default 50,000. */
  readonly pingsPerSecondMax?: number;
  /** The rate limit for DATA frames without a payload. Default 1,000. */
  readonly emptyDataPerSecondMax?: number;
  /** The rate limit for stream resets. Default 5,000. */
  readonly resetsPerSecondMax?: number;
  /** The rate limit for PRIORITY frames. Default 2,000. */
  readonly prioritiesPerSecondMax?: number;
  /** The rate limit for WINDOW_UPDATE frames. Default 20,000. */
  readonly windowUpdatesPerSecondMax?: number;
  /** The rate limit for frames of unknown types. Default 1,000. */
  readonly unknownFramesPerSecondMax?: number;
  /** Maximum bytes buffered for one peer before its new streams are refused. Default 64 MiB. */
  readonly sessionBytesMax?: number;
  /** Like `sessionBytesMax`, for all sessions of a listener or client together. Default 512 MiB. */
  readonly totalBytesMax?: number;
  /**
   * A stream stops being writable when its buffered output exceeds this size. `onWritable` is
   * called once it falls to `streamLowWaterBytes`. Default 64 KiB.
   */
  readonly streamHighWaterBytes?: number;
  /** The buffered output at which a blocked stream becomes writable again. Default 16 KiB. */
  readonly streamLowWaterBytes?: number;
  /**
   * Time limit for the peer to send its connection preface and SETTINGS, and to complete any header
   * block that it starts. Default 10,000.
   */
  readonly handshakeTimeoutMs?: number;
  /**
   * The connection is destroyed if output is pending and the socket accepts no bytes for this long.
   * Default 60,000.
   */
  readonly writeStallTimeoutMs?: number;
  /**
   * Streams that cannot send for this long are reset, but only while a memory limit is exceeded.
   * Default 10,000.
   */
  readonly streamStallTimeoutMs?: number;
  /**
   * @internal A server announces that it executes writes in the order of their arrival. A client then
   * sends each whole request before it starts the next, so that a small one cannot overtake a large one.
   */
  readonly keepsOrder?: boolean;
  /** @internal Returns 16 bytes that a server passes to each new client, before the client's first call. */
  readonly announce?: () => Buffer | undefined;
  /**
   * Client only. Maximum number of requests queued behind the peer's MAX_CONCURRENT_STREAMS.
   * Default 10,000.
   */
  readonly pendingStreamsMax?: number;
}

/** HTTP/2 error codes (RFC 9113 section 7). */
export const ErrorCode = {
  NO_ERROR: 0,
  PROTOCOL_ERROR: 1,
  INTERNAL_ERROR: 2,
  FLOW_CONTROL_ERROR: 3,
  SETTINGS_TIMEOUT: 4,
  STREAM_CLOSED: 5,
  FRAME_SIZE_ERROR: 6,
  REFUSED_STREAM: 7,
  CANCEL: 8,
  COMPRESSION_ERROR: 9,
  CONNECT_ERROR: 10,
  ENHANCE_YOUR_CALM: 11,
  INADEQUATE_SECURITY: 12,
  HTTP_1_1_REQUIRED: 13,
} as const;

export type ErrorCode = (typeof ErrorCode)[keyof typeof ErrorCode];

/**
 * Returns the name of an error code, such as "CANCEL" for 8, or the number if the code is unknown.
 */
export function errorCodeName(code: number): string {
  return Object.keys(ErrorCode)[code] ?? String(code);
}

/** The reason passed to `onReset` when the peer sends RST_STREAM. */
export const resetByPeer = "reset by the peer";
