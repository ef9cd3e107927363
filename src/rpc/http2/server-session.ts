// The server side of an HTTP/2 connection. It opens a stream for each well-formed request within
// the limits and passes it to the handler. Any other request gets an error response, a stream error
// or a connection error.

import type { Connection } from "../../io/net/network.ts";
import { maxStreamId, readUint32 } from "./frames.ts";
import { checkRequest, checkTrailers } from "./header-rules.ts";
import type { HeaderBlock } from "./hpack/hpack-decoder.ts";
import { Session } from "./session.ts";
import { SessionHost } from "./session-host.ts";
import { Stream, StreamState } from "./stream.ts";
import { ErrorCode, errorCodeName, type Http2Options, type ServerHandler } from "./types.ts";

/**
 * Header lists up to this size, the default limit of gRPC libraries, are exempt from the budget.
 * The larger lists of a listener may together use half of `totalBytesMax`.
 */
const uncountedListBytes = 8 << 10;
const headerBudgetMessage = "too many header bytes are in flight; try again";

export class ServerSession extends Session {
  readonly isServer = true;
  readonly #handler: ServerHandler;
  readonly #maxStreams: number;
  /** The highest stream id that the peer had opened at the last sweep. */
  #sweptStreamId = 0;
  /**
   * This session's share of the host's `headerBytes`. `#blockBytes` covers the incomplete header
   * block, and `#listBytes` covers the open streams.
   */
  #blockBytes = 0;
  #listBytes: Map<Stream, number> | undefined = undefined;

  /** Takes ownership of the connection. The sessions of one listener should share a host. */
  constructor(
    connection: Connection,
    handler: ServerHandler,
    options?: Http2Options,
    host: SessionHost = new SessionHost(),
  ) {
    super(connection, handler, options, host, true);
    this.#handler = handler;
    this.#maxStreams = this.options.maxConcurrentStreams;
    this.writeInitialFrames();
  }

  /** On a server, a stream completes as soon as its response ends, so the two counts are equal. */
  get streamsSucceeded(): number {
    return this.streamsCompleted;
  }

  override onData(chunk: Buffer): void {
    super.onData(chunk);
    if (this.reader.blockBytes !== this.#blockBytes) this.#countBlock();
  }

  override onClose(error: Error | undefined): void {
    super.onClose(error);
    this.#countBlock();
  }

  onHeaderBlock(
    source: Buffer,
    start: number,
    end: number,
    streamId: number,
    endStream: boolean,
    selfDependent: boolean,
  ): void {
    const known = this.streams.get(streamId);
    // Decode every block, even for a refused stream, to keep the HPACK dynamic table in sync.
    const block = this.decodeBlock(source, start, end, known === undefined ? 0 : 1);
    if (block === undefined) return;
    if (known !== undefined) return this.#onTrailers(known, block, endStream);
    if (streamId <= this.lastPeerStreamId || (streamId & 1) === 0) {
      return this.#onClosedStream(streamId);
    }
    this.lastPeerStreamId = streamId;
    if (streamId > this.lastServedStreamId || this.streams.size >= this.#maxStreams) {
      return this.streamError(streamId, ErrorCode.REFUSED_STREAM, "refused");
    }
    if (this.overLimit) {
      return this.streamError(streamId, ErrorCode.REFUSED_STREAM, "too many bytes buffered");
    }
    const fault = block.tooLarge ? "" : checkRequest(block);
    const mismatch = endStream && block.contentLength > 0;
    if (fault !== "" || selfDependent || mismatch) {
      return this.streamError(streamId, ErrorCode.PROTOCOL_ERROR, fault);
    }
    const stream = new Stream(
      this,
      streamId,
      this.peerWindowBytes,
      this.newStreamWindowBytes,
      block.contentLength,
    );
    this.streams.add(stream);
    this.streamsStarted++;
    this.lastStreamMs = this.lastReceivedMs;
    if (endStream) stream.state = StreamState.REMOTE_ENDED;
    if (block.tooLarge) {
      const sizes = `${block.listBytes} vs. ${this.options.headerListBytesMax} bytes`;
      return this.#refuse(stream, block, 431, `the headers are larger than max (${sizes})`);
    }
    if (block.listBytes > uncountedListBytes && !this.#countList(stream, block.listBytes)) {
      return this.#refuse(stream, block, 503, headerBudgetMessage);
    }
    stream.receiver = this.#handler.onStream(stream, block.list, endStream);
  }

  override dropStream(stream: Stream): void {
    super.dropStream(stream);
    if (this.#listBytes === undefined) return;
    this.host.headerBytes -= this.#listBytes.get(stream) ?? 0;
    this.#listBytes.delete(stream);
  }

  #fitsHeaderBudget(headerBytes: number): boolean {
    return this.host.headerBytes + headerBytes <= this.options.totalBytesMax / 2;
  }

  #countList(stream: Stream, bytes: number): boolean {
    this.#countBlock();
    if (!this.#fitsHeaderBudget(bytes)) return false;
    this.host.headerBytes += bytes;
    this.#listBytes ??= new Map();
    this.#listBytes.set(stream, bytes);
    return true;
  }

  /**
   * Charges the incomplete header block to the budget. If it does not fit, the connection is
   * closed, because skipping a block would corrupt the HPACK dynamic table.
   */
  #countBlock(): void {
    const { reader, host } = this;
    host.headerBytes -= this.#blockBytes;
    if (reader.blockBytes > uncountedListBytes && !this.#fitsHeaderBudget(reader.blockBytes)) {
      this.connectionError(ErrorCode.ENHANCE_YOUR_CALM, headerBudgetMessage);
    }
    if (!this.reading) reader.dropBlock();
    this.#blockBytes = reader.blockBytes;
    host.headerBytes += this.#blockBytes;
  }

  #refuse(stream: Stream, { list }: HeaderBlock, status: number, reason: string): void {
    if (this.#handler.refuseHeaders) this.#handler.refuseHeaders(stream, list, status, reason);
    else stream.sendHeaders([":status", String(status), "content-length", "0"], true);
  }

  #onTrailers(stream: Stream, block: HeaderBlock, endStream: boolean): void {
    if ((stream.state & StreamState.REMOTE_ENDED) !== 0) {
      return this.failStream(stream, ErrorCode.STREAM_CLOSED, "HEADERS after END_STREAM");
    }
    const fault = block.tooLarge ? "trailers too large" : checkTrailers(block);
    if (fault !== "" || !endStream || stream.expectedBytes > 0) {
      return this.failStream(stream, ErrorCode.PROTOCOL_ERROR, fault || "bad trailers");
    }
    stream.state |= StreamState.REMOTE_ENDED;
    stream.receiver.onTrailers(block.list);
    this.onRemoteEnd(stream);
  }

  #onClosedStream(streamId: number): void {
    const how = (streamId & 1) === 0 ? "unknown" : this.closedStreams.lookUp(streamId);
    if (how === "reset-by-us") return;
    if (how === "ended") {
      return this.connectionError(ErrorCode.STREAM_CLOSED, "HEADERS on a closed stream");
    }
    this.connectionError(ErrorCode.PROTOCOL_ERROR, "stream ids must be odd and increasing");
  }

  onGoAwayFrame(source: Buffer, start: number): void {
    const errorCode = readUint32(source, start + 4);
    // With NO_ERROR, a client's GOAWAY only forbids server push. An unknown code must not trigger
    // special behaviour (RFC 9113 section 7).
    if (errorCode === ErrorCode.NO_ERROR || errorCode > ErrorCode.HTTP_1_1_REQUIRED) return;
    const reason = `the client went away with ${errorCodeName(errorCode)}`;
    this.close(ErrorCode.CANCEL, reason, new Error(reason));
  }

  onLocalEnd(stream: Stream): void {
    if ((stream.state & StreamState.REMOTE_ENDED) === 0) {
      // The response is complete, so tell the client to stop sending its request.
      this.closedStreams.addReset(stream.id);
      this.sender.resetFrame(stream.id, ErrorCode.NO_ERROR);
    }
    this.completeStream(stream);
  }

  override sweep(nowMs: number): void {
    this.#sweptStreamId = this.lastPeerStreamId;
    super.sweep(nowMs);
  }

  /**
   * Zero while memory is scarce, so that a connection then holds no more than its flow-control
   * window.
   */
  protected get unreadBytesAllowed(): number {
    const { sessionBytesMax, totalBytesMax } = this.options;
    return this.host.totalBytes * 4 < totalBytesMax ? Math.floor(sessionBytesMax / 2) : 0;
  }

  /**
   * Counts only streams opened since the last sweep. A client may cancel all its long-lived calls
   * at once. The rapid reset attack opens and resets streams repeatedly.
   */
  protected isRapidReset(streamId: number): boolean {
    return streamId > this.#sweptStreamId;
  }

  protected isIdle(streamId: number): boolean {
    return streamId > this.lastPeerStreamId || (streamId & 1) === 0;
  }

  protected onPeerSettings(): void {}

  protected onStreamGone(): void {
    if (this.lastServedStreamId !== maxStreamId) this.closeWhenIdle();
  }

  protected onStreamsLost(): void {}
}
