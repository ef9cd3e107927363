// The client side of an HTTP/2 connection. It assigns stream ids and respects the server's
// SETTINGS_MAX_CONCURRENT_STREAMS, holding excess requests in a bounded queue. Requests that the
// server never processed fail with REFUSED_STREAM, so callers know that a retry is safe.

import type { Connection } from "../../io/net/network.ts";
import { maxStreamId, PREFACE, readUint32 } from "./frames.ts";
import { checkResponse, checkTrailers } from "./header-rules.ts";
import type { HeaderBlock } from "./hpack/hpack-decoder.ts";
import { PreparedHeaderList } from "./prepared-headers.ts";
import { Session } from "./session.ts";
import { SessionHost } from "./session-host.ts";
import type { PeerSettings } from "./settings.ts";
import { Stream, StreamState } from "./stream.ts";
import {
  type ClientHandler,
  type ClientHttp2Session,
  ErrorCode,
  errorCodeName,
  type GoAwayInfo,
  type HeaderList,
  type Http2Options,
  type PreparedHeaders,
  type StreamReceiver,
} from "./types.ts";

/** Maximum number of concurrent streams until the server's SETTINGS arrive. */
const maxStreamsBeforeSettings = 100;

interface PendingRequest {
  readonly headers: HeaderList | PreparedHeaders;
  readonly endStream: boolean;
}

export class ClientSession extends Session implements ClientHttp2Session {
  readonly isServer = false;
  streamsMax = maxStreamsBeforeSettings;
  ready = false;
  keepsOrder = false;
  announcement: Uint8Array | undefined = undefined;
  hasAnswered = false;
  farewell: GoAwayInfo | undefined = undefined;
  streamsSucceeded = 0;
  readonly #handler: ClientHandler;
  #nextStreamId = 1;
  /** With `keepsOrder`, the stream that was opened last. */
  #latest: Stream | undefined;
  /** Requests that are waiting for the concurrency limit or for `#latest`, oldest first. */
  readonly #pending = new Map<Stream, PendingRequest>();

  constructor(
    connection: Connection,
    handler: ClientHandler,
    options?: Http2Options,
    host: SessionHost = new SessionHost(),
  ) {
    super(connection, handler, options, host, false);
    this.#handler = handler;
    const at = this.output.reserve(PREFACE.length);
    PREFACE.copy(this.output.bytes, at);
    this.output.length = at + PREFACE.length;
    this.writeInitialFrames();
  }

  request(
    headers: HeaderList | PreparedHeaders,
    endStream: boolean,
    receiver: StreamReceiver,
  ): Stream {
    const stream = new Stream(this, 0, this.peerWindowBytes, this.newStreamWindowBytes, -1);
    stream.receiver = receiver;
    const list = headers instanceof PreparedHeaderList ? headers.list : (headers as HeaderList);
    if (list[0] === ":method" && list[1] === "HEAD") stream.state |= StreamState.HEAD;
    if (endStream) stream.state |= StreamState.END_QUEUED;
    if (this.#pending.size >= this.options.pendingStreamsMax) {
      process.nextTick(
        refuse,
        stream,
        "too many requests are queued behind the server's stream limit",
      );
    } else if (this.draining || this.closed) {
      process.nextTick(refuse, stream, this.closed ? "connection closed" : "connection draining");
    } else if (this.#mayOpen && this.#pending.size === 0) {
      this.#open(stream, headers, endStream);
    } else {
      this.#pending.set(stream, { headers, endStream });
    }
    return stream;
  }

  get #mayOpen(): boolean {
    const isSending = this.#latest?.writeEnded && this.#latest.bufferedBytes > 0;
    return this.streams.size < this.streamsMax && !isSending;
  }

  #open(stream: Stream, headers: HeaderList | PreparedHeaders, endStream: boolean): void {
    if (this.keepsOrder) this.#latest = stream;
    stream.id = this.#nextStreamId;
    this.#nextStreamId += 2;
    // The initial window size may have changed while the request was queued.
    stream.sendWindow = this.peerWindowBytes;
    this.streams.add(stream);
    this.streamsStarted++;
    if (endStream) stream.state &= ~StreamState.END_QUEUED;
    this.sender.headers(stream, headers, endStream);
    if (!endStream && (stream.bufferedBytes > 0 || stream.writeEnded)) this.sender.opened(stream);
    if (this.#nextStreamId > maxStreamId) this.draining = true;
  }

  /** Opens queued requests up to the server's concurrency limit. */
  #openPending(): void {
    for (const [stream, { headers, endStream }] of this.#pending) {
      if (!this.#mayOpen || this.draining) return;
      this.#pending.delete(stream);
      this.#open(stream, headers, endStream);
    }
  }

  override dropStream(stream: Stream): void {
    // A stream without an id was cancelled while it was queued.
    if (stream.id === 0) this.#pending.delete(stream);
    const { REMOTE_ENDED, CLOSED } = StreamState;
    if ((stream.state & (REMOTE_ENDED | CLOSED)) === REMOTE_ENDED) this.streamsSucceeded++;
    super.dropStream(stream);
  }

  onHeaderBlock(
    source: Buffer,
    start: number,
    end: number,
    streamId: number,
    endStream: boolean,
  ): void {
    const stream = this.streams.get(streamId);
    const trailers = stream !== undefined && (stream.state & StreamState.RESPONSE_SEEN) !== 0;
    const block = this.decodeBlock(source, start, end, trailers ? 1 : 0);
    if (block === undefined) return;
    if (stream === undefined) return this.#onClosedStream(streamId);
    if ((stream.state & StreamState.REMOTE_ENDED) !== 0) {
      return this.failStream(stream, ErrorCode.STREAM_CLOSED, "HEADERS after END_STREAM");
    }
    if (block.tooLarge) {
      const sizes = `${block.listBytes} vs. ${this.options.headerListBytesMax}`;
      const reason = `received headers larger than max (${sizes})`;
      return this.failStream(stream, ErrorCode.ENHANCE_YOUR_CALM, reason);
    }
    const fault = trailers ? checkTrailers(block) : checkResponse(block);
    if (fault !== "" || (trailers && (!endStream || stream.expectedBytes > 0))) {
      return this.failStream(stream, ErrorCode.PROTOCOL_ERROR, fault || "bad trailers");
    }
    if (trailers) this.#onTrailers(stream, block);
    else this.#onResponse(stream, block, endStream);
  }

  #onResponse(stream: Stream, block: HeaderBlock, endStream: boolean): void {
    const status = block.list[1] as string;
    const informational = status.startsWith("1");
    if (informational && endStream) {
      return this.failStream(stream, ErrorCode.PROTOCOL_ERROR, "1xx response with END_STREAM");
    }
    if (!informational) {
      this.hasAnswered = true;
      stream.state |= StreamState.RESPONSE_SEEN;
      const bodiless =
        (stream.state & StreamState.HEAD) !== 0 || status === "204" || status === "304";
      if (!bodiless) stream.expectedBytes = block.contentLength;
      if (endStream && stream.expectedBytes > 0) {
        return this.failStream(stream, ErrorCode.PROTOCOL_ERROR, "content-length does not match");
      }
    }
    if (endStream) stream.state |= StreamState.REMOTE_ENDED;
    stream.receiver.onHeaders?.(block.list, endStream);
    if (endStream) this.onRemoteEnd(stream);
  }

  #onTrailers(stream: Stream, block: HeaderBlock): void {
    stream.state |= StreamState.REMOTE_ENDED;
    stream.receiver.onTrailers(block.list);
    this.onRemoteEnd(stream);
  }

  #onClosedStream(streamId: number): void {
    if (this.isIdle(streamId)) {
      return this.connectionError(ErrorCode.PROTOCOL_ERROR, "HEADERS on an idle stream");
    }
    // Responses on streams that we reset are ignored, even if the reset is too old to be
    // remembered.
    if (this.closedStreams.lookUp(streamId) === "ended") {
      this.connectionError(ErrorCode.STREAM_CLOSED, "HEADERS on a closed stream");
    }
  }

  onGoAwayFrame(source: Buffer, start: number, end: number): void {
    const lastStreamId = readUint32(source, start) & maxStreamId;
    const errorCode = readUint32(source, start + 4);
    const debug = source.toString("utf8", start + 8, Math.min(end, start + 1_032));
    const isGraceful = errorCode === ErrorCode.NO_ERROR;
    const detail = debug === "" ? "" : ` (${JSON.stringify(debug)})`;
    const reason = `the server went away with ${errorCodeName(errorCode)}${detail}`;
    this.draining = true;
    this.farewell = { errorCode, isRenewal: isGraceful && lastStreamId > 0 };
    // Notify the handler first, so that the streams refused below are retried on another
    // connection.
    this.#handler.onGoAway?.(this, errorCode, debug);
    for (const stream of this.streams.list()) {
      if (stream.id > lastStreamId) refuse(stream, reason);
    }
    this.#refusePending(reason);
    // A server sends no more responses after a GOAWAY with an error. Close from this side, because
    // some servers, such as node:http2, wait for the client to do so.
    if (isGraceful) this.onStreamGone();
    else this.close(ErrorCode.CANCEL, reason, new Error(reason));
  }

  onLocalEnd(stream: Stream): void {
    if ((stream.state & StreamState.REMOTE_ENDED) !== 0) this.completeStream(stream);
    else if (stream === this.#latest && this.#pending.size > 0) this.#openPending();
  }

  /** Unlimited, because the client opens the streams and so controls how many hold unread data. */
  protected get unreadBytesAllowed(): number {
    return Number.POSITIVE_INFINITY;
  }

  protected isRapidReset(): boolean {
    return false;
  }

  protected isIdle(streamId: number): boolean {
    return streamId >= this.#nextStreamId || (streamId & 1) === 0;
  }

  protected onPeerSettings(settings: PeerSettings): void {
    if (settings.maxStreams >= 0) this.streamsMax = settings.maxStreams;
    else if (!this.ready) this.streamsMax = maxStreamId;
    if (settings.keepsOrder === 1) this.keepsOrder = this.options.keepsOrder;
    if (this.keepsOrder) this.announcement ??= settings.announcement;
    const first = !this.ready;
    this.ready = true;
    if (first) this.#handler.onReady?.(this);
    this.#openPending();
  }

  protected onStreamGone(): void {
    if (this.draining) {
      // Requests that have not started can be retried on another connection.
      this.#refusePending("connection draining");
      if (this.streams.size === 0) this.closeWhenIdle();
    } else if (this.#pending.size > 0) this.#openPending();
  }

  protected onStreamsLost(_errorCode: number, reason: string): void {
    this.#refusePending(reason);
  }

  #refusePending(reason: string): void {
    const pending = [...this.#pending.keys()];
    this.#pending.clear();
    for (const stream of pending) refuse(stream, reason);
  }
}

/** Fails a stream that the server never processed with REFUSED_STREAM. */
function refuse(stream: Stream, reason: string): void {
  if ((stream.state & StreamState.CLOSED) !== 0) return;
  stream.session.dropStream(stream);
  stream.receiver.onReset(ErrorCode.REFUSED_STREAM, reason);
}
