// The protocol logic shared by server and client sessions: stream input, receive flow control,
// resets, SETTINGS, PING and WINDOW_UPDATE. Frames that are cheap to send are rate-limited, and a
// flood of them closes the connection.

import type { Connection } from "../../io/net/network.ts";
import { ClosedStreams } from "./closed-streams.ts";
import { FloodGuard, type FloodKind } from "./flood-guard.ts";
import { FrameReader, type FrameSink } from "./frame-reader.ts";
import { defaultWindowBytes, Flag, FrameType, maxWindowBytes } from "./frames.ts";
import { type HeaderBlock, HpackDecoder } from "./hpack/hpack-decoder.ts";
import type { SessionHost } from "./session-host.ts";
import { SessionLifecycle } from "./session-lifecycle.ts";
import { type PeerSettings, readSettings, writeOwnSettings } from "./settings.ts";
import { type Stream, StreamState } from "./stream.ts";
import { ErrorCode, type Http2Options, resetByPeer, type SessionEvents } from "./types.ts";

/** A piece is at least one small TCP segment. */
const slowUpload = { minPieceBytes: 512, updateMs: 100 } as const;

export abstract class Session extends SessionLifecycle implements FrameSink {
  readonly closedStreams = new ClosedStreams();
  /** The number of streams that completed normally. */
  streamsCompleted = 0;
  /** The initial send window of new streams. */
  peerWindowBytes = defaultWindowBytes;
  protected readonly reader: FrameReader;
  readonly #decoder: HpackDecoder;
  readonly #guard: FloodGuard;
  #receiveWindow: number;
  /** Bytes received and not yet returned to the connection's window by WINDOW_UPDATE. */
  #owedBytes = 0;
  /** When the first piece of an upload arrived that no WINDOW_UPDATE has acknowledged. */
  #uploadSinceMs: number | undefined;
  #settingsAcked = false;

  constructor(
    connection: Connection,
    events: SessionEvents,
    options: Http2Options | undefined,
    host: SessionHost,
    expectPreface: boolean,
  ) {
    super(connection, events, options, host);
    const { headerTableBytes, headerListBytesMax, maxFrameBytes, continuationsMax } = this.options;
    this.#decoder = new HpackDecoder(headerTableBytes, headerListBytesMax);
    const limits = {
      maxFrameBytes,
      maxHeaderBlockBytes: headerListBytesMax * 2,
      maxContinuations: continuationsMax,
    };
    this.reader = new FrameReader(this, limits, expectPreface);
    this.#guard = new FloodGuard(this.options, host.clock);
    this.#receiveWindow = Math.max(this.options.connectionWindowBytes, defaultWindowBytes);
  }

  /**
   * Writes our SETTINGS, and a WINDOW_UPDATE if the connection's window is larger than the default.
   */
  protected writeInitialFrames(): void {
    writeOwnSettings(this.sender, this.options, this.isServer);
    const more = this.#receiveWindow - defaultWindowBytes;
    if (more > 0) this.sender.windowUpdateFrame(0, more);
  }

  // ---- Implemented by subclasses ----

  abstract onHeaderBlock(...block: Parameters<FrameSink["onHeaderBlock"]>): void;
  abstract onGoAwayFrame(source: Buffer, start: number, end: number): void;
  /** Returns whether the stream is idle, which means that neither side has opened it. */
  protected abstract isIdle(streamId: number): boolean;
  /**
   * The unread bytes that streams may hold before they reduce the connection's window, which slows
   * every other stream.
   */
  protected abstract readonly unreadBytesAllowed: number;
  /** Returns whether a reset of this open stream counts towards the flood limit. */
  protected abstract isRapidReset(streamId: number): boolean;
  protected abstract onPeerSettings(settings: PeerSettings): void;

  /** The initial receive window of a new stream. */
  get newStreamWindowBytes(): number {
    const window = this.options.streamWindowBytes;
    return this.#settingsAcked ? window : Math.max(window, defaultWindowBytes);
  }

  // ---- DATA and receive windows ----

  onDataFrame(
    source: Buffer,
    start: number,
    end: number,
    streamId: number,
    flowBytes: number,
    endStream: boolean,
  ): void {
    this.#receiveWindow -= flowBytes;
    this.#owedBytes += flowBytes;
    if (this.#receiveWindow < 0) {
      return this.connectionError(ErrorCode.FLOW_CONTROL_ERROR, "connection window exceeded");
    }
    const stream = this.streams.get(streamId);
    if (stream === undefined) return this.#dataOnClosed(streamId);
    if ((stream.state & StreamState.REMOTE_ENDED) !== 0) {
      this.#updateConnectionWindow();
      return this.failStream(stream, ErrorCode.STREAM_CLOSED, "DATA after END_STREAM");
    }
    stream.receiveWindow -= flowBytes;
    stream.unconsumedBytes += flowBytes;
    this.unconsumedBytes += flowBytes;
    this.#updateConnectionWindow(!endStream && this.#isSlowUpload(flowBytes));
    if (stream.receiveWindow < 0) {
      return this.failStream(stream, ErrorCode.FLOW_CONTROL_ERROR, "stream window exceeded");
    }
    const length = end - start;
    if (stream.expectedBytes >= 0) {
      stream.expectedBytes -= length;
      if (stream.expectedBytes < 0 || (endStream && stream.expectedBytes > 0)) {
        return this.failStream(stream, ErrorCode.PROTOCOL_ERROR, "content-length does not match");
      }
    }
    if (endStream) stream.state |= StreamState.REMOTE_ENDED;
    const padding = flowBytes - length;
    if (padding > 0) this.consume(stream, padding);
    if (length > 0 || endStream) stream.receiver.onData(source, start, end, endStream);
    if (endStream) this.onRemoteEnd(stream);
  }

  /**
   * Returns true if a large request has been arriving for a while. On a narrow link, the client's pings
   * and probes queue behind it, so only a WINDOW_UPDATE shows the client that the server is alive.
   */
  #isSlowUpload(pieceBytes: number): boolean {
    if (pieceBytes < slowUpload.minPieceBytes || !this.isServer) return false;
    this.#uploadSinceMs ??= this.lastReceivedMs;
    return this.lastReceivedMs - this.#uploadSinceMs >= slowUpload.updateMs;
  }

  #dataOnClosed(streamId: number): void {
    if (this.isIdle(streamId)) {
      return this.connectionError(ErrorCode.PROTOCOL_ERROR, "DATA on an idle stream");
    }
    this.#updateConnectionWindow();
    // A stream that is too old to be remembered may have been reset by us, so its DATA is ignored.
    if (this.closedStreams.lookUp(streamId) === "ended") {
      this.connectionError(ErrorCode.STREAM_CLOSED, "DATA on a closed stream");
    }
  }

  onEmptyDataFrame(): void {
    this.allowFrame("emptyData", 0);
  }

  consume(stream: Stream, bytes: number): void {
    const consumed = Math.min(bytes, stream.unconsumedBytes);
    stream.unconsumedBytes -= consumed;
    this.unconsumedBytes -= consumed;
    this.#updateConnectionWindow();
    if ((stream.state & StreamState.REMOTE_ENDED) !== 0) return;
    stream.creditBytes += consumed;
    if (stream.creditBytes * 2 < this.options.streamWindowBytes) return;
    stream.receiveWindow += stream.creditBytes;
    this.sender.windowUpdateFrame(stream.id, stream.creditBytes);
    stream.creditBytes = 0;
  }

  /**
   * Sends a connection-level WINDOW_UPDATE once the increment is at least the peer's remaining
   * window. That happens at half the window, unless unread bytes hold back part of it. With `isDue`,
   * any increment is sent.
   */
  #updateConnectionWindow(isDue = false): void {
    const minBytes = isDue ? 1 : this.#receiveWindow;
    if (this.#owedBytes < minBytes) return;
    const bytes = this.#owedBytes - Math.max(0, this.unconsumedBytes - this.unreadBytesAllowed);
    if (bytes <= 0 || bytes < minBytes) return;
    this.#uploadSinceMs = undefined;
    this.#owedBytes -= bytes;
    this.#receiveWindow += bytes;
    this.sender.windowUpdateFrame(0, bytes);
  }

  /** Handles the end of a stream's input, after the receiver has been notified. */
  onRemoteEnd(stream: Stream): void {
    if ((stream.state & StreamState.LOCAL_ENDED) !== 0) this.completeStream(stream);
  }

  /** Closes a stream normally, when both sides have ended or its remaining input is not needed. */
  completeStream(stream: Stream): void {
    if ((stream.state & StreamState.CLOSED) !== 0) return;
    this.streamsCompleted++;
    this.closedStreams.addEnded(stream.id);
    this.dropStream(stream);
    this.onStreamGone();
  }

  dropStream(stream: Stream): void {
    stream.state |= StreamState.CLOSED;
    this.streams.delete(stream.id);
    if (stream.bufferedBytes > 0) this.sender.drop(stream);
    if (stream.unconsumedBytes > 0) {
      this.unconsumedBytes -= stream.unconsumedBytes;
      this.#updateConnectionWindow();
      stream.unconsumedBytes = 0;
    }
  }

  // ---- Resets ----

  /** Sends RST_STREAM at the request of the stream's owner. The receiver is not notified. */
  resetStream(stream: Stream, errorCode: number): void {
    if (stream.id !== 0 && !this.closed) {
      this.closedStreams.addReset(stream.id);
      this.sender.resetFrame(stream.id, errorCode);
    }
    this.dropStream(stream);
    this.onStreamGone();
  }

  /**
   * Sends RST_STREAM for a stream error by the peer. Such resets count towards the flood limit,
   * like those that the peer sends.
   */
  failStream(stream: Stream, errorCode: number, reason: string): void {
    this.resetStream(stream, errorCode);
    stream.receiver.onReset(errorCode, reason);
    this.allowFrame("reset", this.streamsCompleted);
  }

  streamError(streamId: number, errorCode: number, reason: string): void {
    const stream = this.streams.get(streamId);
    if (stream !== undefined) return this.failStream(stream, errorCode, reason);
    this.closedStreams.addReset(streamId);
    this.sender.resetFrame(streamId, errorCode);
    this.allowFrame("reset", this.streamsCompleted);
  }

  onResetFrame(streamId: number, errorCode: number): void {
    const stream = this.streams.get(streamId);
    if (stream === undefined && this.isIdle(streamId)) {
      return this.connectionError(ErrorCode.PROTOCOL_ERROR, "RST_STREAM on an idle stream");
    }
    const counts = stream === undefined || this.isRapidReset(streamId);
    if ((counts && !this.allowFrame("reset", this.streamsCompleted)) || stream === undefined)
      return;
    this.closedStreams.addEnded(streamId);
    this.dropStream(stream);
    stream.receiver.onReset(errorCode, resetByPeer);
    this.onStreamGone();
  }

  // ---- Other frames ----

  onPriorityFrame(_streamId: number): void {
    this.allowFrame("priority", this.streamsCompleted);
  }

  onUnknownFrame(): void {
    this.allowFrame("unknown", 0);
  }

  onWindowUpdateFrame(streamId: number, increment: number): void {
    // The data that we sent earns the peer additional updates, but not enough to open a window byte
    // by byte.
    const credit = this.streamsCompleted * 2 + (this.sender.dataBytesSent >>> 8);
    if (!this.allowFrame("windowUpdate", credit)) return;
    if (streamId === 0) {
      if (increment === 0) {
        return this.connectionError(
          ErrorCode.PROTOCOL_ERROR,
          "WINDOW_UPDATE with an increment of 0",
        );
      }
      this.sender.window += increment;
      if (this.sender.window > maxWindowBytes) {
        return this.connectionError(
          ErrorCode.FLOW_CONTROL_ERROR,
          "connection window exceeds 2^31-1",
        );
      }
      return this.sender.pump();
    }
    const stream = this.streams.get(streamId);
    if (stream === undefined) {
      if (this.isIdle(streamId)) {
        this.connectionError(ErrorCode.PROTOCOL_ERROR, "WINDOW_UPDATE on an idle stream");
      }
      return;
    }
    if (increment === 0) {
      return this.failStream(
        stream,
        ErrorCode.PROTOCOL_ERROR,
        "WINDOW_UPDATE with an increment of 0",
      );
    }
    stream.sendWindow += increment;
    if (stream.sendWindow > maxWindowBytes) {
      return this.failStream(stream, ErrorCode.FLOW_CONTROL_ERROR, "stream window exceeds 2^31-1");
    }
    this.sender.windowOpened(stream);
    this.sender.pump();
  }

  onSettingsFrame(source: Buffer, start: number, end: number): void {
    if (!this.allowFrame("settings", 0)) return;
    const settings = readSettings(source, start, end, this.isServer);
    if (typeof settings === "string") {
      const window = settings === "INITIAL_WINDOW_SIZE";
      return this.connectionError(
        window ? ErrorCode.FLOW_CONTROL_ERROR : ErrorCode.PROTOCOL_ERROR,
        `invalid value for SETTINGS_${settings}`,
      );
    }
    if (settings.headerTableBytes >= 0)
      this.sender.encoder.setTableBytes(settings.headerTableBytes);
    if (settings.maxHeaderListBytes >= 0) this.peerHeaderListBytesMax = settings.maxHeaderListBytes;
    if (settings.windowBytes >= 0) this.#changePeerWindow(settings.windowBytes);
    if (!this.reading) return;
    this.sender.controlFrame(FrameType.SETTINGS, Flag.ACK, source, start, start);
    this.onPeerSettings(settings);
    this.sender.pump();
  }

  #changePeerWindow(bytes: number): void {
    const change = bytes - this.peerWindowBytes;
    this.peerWindowBytes = bytes;
    for (const stream of this.streams.list()) {
      stream.sendWindow += change;
      if (stream.sendWindow > maxWindowBytes) {
        return this.connectionError(ErrorCode.FLOW_CONTROL_ERROR, "stream window exceeds 2^31-1");
      }
      this.sender.windowOpened(stream);
    }
  }

  onSettingsAck(): void {
    this.#settingsAcked = true;
  }

  onPingFrame(source: Buffer, start: number, ack: boolean): void {
    if (ack) return this.pings.onAck(source, start);
    if (!this.allowFrame("ping", this.sender.framesSent)) return;
    this.pings.acknowledge(source, start, this.lastReceivedMs);
    this.events.onPing?.(this);
  }

  /**
   * Counts a rate-limited frame. If it exceeds the limit, closes the connection and returns false.
   */
  protected allowFrame(kind: FloodKind, credit: number): boolean {
    if (this.#guard.allow(kind, credit)) return true;
    this.connectionError(ErrorCode.ENHANCE_YOUR_CALM, `too many frames: ${kind}`);
    return false;
  }

  /** Decodes a header block. On failure, raises a connection error and returns undefined. */
  protected decodeBlock(
    source: Buffer,
    start: number,
    end: number,
    kind: number,
  ): HeaderBlock | undefined {
    const block = this.#decoder.decode(source, start, end, kind);
    if (block !== undefined) return block;
    if (this.#decoder.failure === "compression") {
      this.connectionError(ErrorCode.COMPRESSION_ERROR, "bad header block");
    } else {
      this.connectionError(ErrorCode.ENHANCE_YOUR_CALM, "header list far too large");
    }
    return undefined;
  }
}
