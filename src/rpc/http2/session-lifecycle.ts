// The lifecycle of a session: connection events, memory accounting, GOAWAY, timeouts and closing.
//
// After a connection error the session processes no more input. It sends GOAWAY and closes
// gracefully, so that the peer can read the reason.

import { AsyncResource } from "node:async_hooks";
import type { PeerCertificate } from "node:tls";
import { AssertionError } from "../../base/assert.ts";
import type { Connection, ConnectionHandler } from "../../io/net/network.ts";
import { Output } from "../../io/net/output.ts";
import type { FrameReader } from "./frame-reader.ts";
import { FrameType, maxStreamId, writeUint32 } from "./frames.ts";
import { OpenStreams } from "./open-streams.ts";
import { completeOptions } from "./options.ts";
import { PingTracker } from "./ping-tracker.ts";
import { Sender, type SenderOwner } from "./sender.ts";
import type { SessionHost, SweptSession } from "./session-host.ts";
import { type Stream, StreamState } from "./stream.ts";
import { ErrorCode, type Http2Options, type Http2Session, type SessionEvents } from "./types.ts";

/** Reading pauses while more than this much output is waiting for the socket. */
const pauseOutputBytes = 512 << 10;
/** The time that a closing connection has to finish before it is destroyed. */
const lingerMs = 1_000;

export abstract class SessionLifecycle
  implements Http2Session, ConnectionHandler, SenderOwner, SweptSession
{
  abstract readonly isServer: boolean;
  abstract readonly streamsSucceeded: number;
  context: unknown = undefined;
  account: unknown = undefined;
  origins: unknown = undefined;
  readonly options: Required<Http2Options>;
  readonly host: SessionHost;
  readonly output: Output;
  readonly sender: Sender;
  readonly streams = new OpenStreams<Stream>();
  readonly whenClosed: Promise<void>;
  lastReceivedMs: number;
  streamsStarted = 0;
  lastStreamMs = 0;
  messagesSent = 0;
  messagesReceived = 0;
  draining = false;
  peerHeaderListBytesMax = Number.POSITIVE_INFINITY;
  /** False after a connection error or close. Further input is discarded. */
  reading = true;
  /** The highest stream id that the peer has opened. */
  lastPeerStreamId = 0;
  protected abstract readonly reader: FrameReader;
  protected readonly connection: Connection;
  protected readonly events: SessionEvents;
  protected readonly pings: PingTracker;
  /** The last stream id announced in our GOAWAY. Higher ids are refused. */
  protected lastServedStreamId = maxStreamId;
  /** Bytes received and not yet consumed, across all streams. */
  protected unconsumedBytes = 0;
  #accountedBytes = 0;
  #certificate: PeerCertificate | undefined;
  #paused = false;
  /** True once closing has started. No streams remain, and only pending output is still written. */
  #closing = false;
  /** True once the connection has closed. */
  #isConnectionClosed = false;
  #lingerUntilMs = Number.POSITIVE_INFINITY;
  #closeError: Error | undefined = undefined;
  #resolveClosed: () => void = () => {};
  /**
   * Resumes reading in the connection's own async context. Node delivers buffered data in the
   * context of the code that resumes, which would usually be an unrelated call.
   */
  readonly #resume = AsyncResource.bind(() => this.connection.resume());
  readonly #startedMs: number;
  #blockMark = 0;
  #blockMarkMs = 0;

  constructor(
    connection: Connection,
    events: SessionEvents,
    options: Http2Options | undefined,
    host: SessionHost,
  ) {
    this.connection = connection;
    this.events = events;
    this.options = completeOptions(options);
    this.host = host;
    this.output = new Output(connection, host);
    this.sender = new Sender(this, this.output, this.options);
    this.pings = new PingTracker(this.sender, host.clock);
    this.#startedMs = host.clock.now();
    this.lastReceivedMs = this.#startedMs;
    this.whenClosed = new Promise((resolve) => {
      this.#resolveClosed = resolve;
    });
    connection.handler = this;
    host.add(this);
  }

  abstract onLocalEnd(stream: Stream): void;
  /** Removes a stream without sending a frame. The caller must notify its receiver. */
  abstract dropStream(stream: Stream): void;
  /** Sends RST_STREAM for a stream error by the peer, and notifies the receiver. */
  abstract failStream(stream: Stream, errorCode: number, reason: string): void;
  /** Called after a stream has been removed from the session. */
  protected abstract onStreamGone(): void;
  /** Called when the session ends, to fail queued streams that are not in `streams`. */
  protected abstract onStreamsLost(errorCode: number, reason: string): void;

  // ---- Properties ----

  get remoteAddress(): string {
    return this.connection.remoteAddress;
  }

  get localAddress(): string {
    return this.connection.localAddress;
  }

  get secure(): boolean {
    return this.connection.secure;
  }

  peerCertificate(): PeerCertificate | undefined {
    this.#certificate ??= this.connection.peerCertificate();
    return this.#certificate;
  }

  get closed(): boolean {
    return this.#closing;
  }

  get activeStreams(): number {
    return this.streams.size;
  }

  get framesSent(): number {
    return this.sender.framesSent;
  }

  get bufferedBytes(): number {
    return this.sender.queuedBytes + this.output.pendingBytes + this.unconsumedBytes;
  }

  /** True if the buffered bytes exceed the limit for this session or for all sessions. */
  get overLimit(): boolean {
    return (
      this.bufferedBytes > this.options.sessionBytesMax ||
      this.host.totalBytes > this.options.totalBytesMax
    );
  }

  // ---- Connection events ----

  onData(chunk: Buffer): void {
    if (!this.reading) return;
    this.lastReceivedMs = this.host.clock.now();
    try {
      this.reader.read(chunk);
    } catch (error) {
      this.destroy(error as Error);
      if (error instanceof AssertionError) throw error;
    }
    this.#account();
    if (this.output.pendingBytes > pauseOutputBytes && this.output.writing && !this.#paused) {
      this.#paused = true;
      this.connection.pause();
    }
  }

  onWritable(): void {
    this.output.onWritable();
    this.sender.pump();
    if (this.#paused && this.output.pendingBytes <= pauseOutputBytes) {
      this.#paused = false;
      this.#resume();
    }
    this.#account();
  }

  onEnd(): void {
    this.close(ErrorCode.CANCEL, "the peer closed the connection", undefined);
  }

  onClose(error: Error | undefined): void {
    if (this.#isConnectionClosed) return;
    this.#isConnectionClosed = true;
    this.#closing = true;
    this.reading = false;
    this.draining = true;
    const cause = this.#closeError ?? error;
    this.output.discard();
    this.host.remove(this);
    this.host.totalBytes -= this.#accountedBytes;
    this.#accountedBytes = 0;
    this.#failAllStreams(ErrorCode.CANCEL, cause?.message ?? "connection closed");
    this.pings.fail(cause ?? new Error("connection closed"));
    this.events.onClose?.(this, cause);
    this.#resolveClosed();
  }

  /** Updates the host's total with this session's buffered bytes. */
  #account(): void {
    if (this.#isConnectionClosed) return;
    const bytes = this.bufferedBytes;
    this.host.totalBytes += bytes - this.#accountedBytes;
    this.#accountedBytes = bytes;
  }

  ping(): Promise<number> {
    if (this.closed) return Promise.reject(new Error("connection closed"));
    return this.pings.send();
  }

  // ---- Closing ----

  connectionError(errorCode: number, reason: string): void {
    if (!this.reading) return;
    this.goAway(errorCode, reason);
  }

  goAway(errorCode: number, debug = ""): void {
    if (this.#closing) return;
    this.draining = true;
    if (this.lastServedStreamId === maxStreamId) this.lastServedStreamId = this.lastPeerStreamId;
    this.writeGoAway(this.lastServedStreamId, errorCode, debug);
    if (errorCode === ErrorCode.NO_ERROR) {
      this.onStreamGone();
      return;
    }
    const text = `HTTP/2 error ${errorCode}: ${debug}`;
    const isNotHttp2 = !this.isServer && !this.reader.settingsSeen;
    this.close(errorCode, debug, isNotHttp2 ? new NotHttp2Error(text) : new Error(text));
  }

  protected writeGoAway(lastStreamId: number, errorCode: number, debug: string): void {
    const payload = Buffer.allocUnsafe(8 + Buffer.byteLength(debug));
    writeUint32(payload, writeUint32(payload, 0, lastStreamId), errorCode);
    payload.write(debug, 8);
    this.sender.controlFrame(FrameType.GOAWAY, 0, payload, 0, payload.length);
  }

  async shutdown(graceMs: number): Promise<void> {
    if (this.closed) return;
    const timer = this.host.clock.setTimer(graceMs, () => {
      this.close(ErrorCode.CANCEL, "shut down", undefined);
    });
    if (this.isServer && !this.draining) {
      // First send a GOAWAY with the maximum stream id, so that requests already in flight are
      // still served (RFC 9113 section 6.8).
      this.draining = true;
      this.writeGoAway(maxStreamId, ErrorCode.NO_ERROR, "");
      // Wait one round trip. If the PING fails, for example on a closed connection, the shutdown
      // continues.
      await this.ping().catch(() => {});
    }
    this.goAway(ErrorCode.NO_ERROR);
    await this.whenClosed;
    timer.cancel();
  }

  /** Tells the peer which requests it may safely repeat, and closes without waiting for the rest. */
  disconnect(): void {
    this.goAway(ErrorCode.NO_ERROR);
    this.close(ErrorCode.CANCEL, "disconnected", undefined);
  }

  destroy(error?: Error): void {
    if (this.#isConnectionClosed) return;
    this.#closeError ??= error;
    this.reading = false;
    this.draining = true;
    this.#closing = true;
    this.#failAllStreams(ErrorCode.CANCEL, error?.message ?? "connection destroyed");
    this.connection.destroy(error);
  }

  /**
   * Closes gracefully: flushes pending output and sends FIN. Input is discarded until the peer
   * closes or the linger time ends.
   */
  protected close(errorCode: number, reason: string, error: Error | undefined): void {
    if (this.#closing) return;
    this.#closing = true;
    this.reading = false;
    this.draining = true;
    this.#failAllStreams(errorCode, reason);
    this.#closeError ??= error;
    this.#lingerUntilMs = this.host.clock.now() + lingerMs;
    if (this.#paused) this.#resume();
    this.output.end();
  }

  /** Closes a draining session if it has no streams left. */
  protected closeWhenIdle(): void {
    if (this.draining && this.streams.size === 0) {
      this.close(ErrorCode.NO_ERROR, "done", undefined);
    }
  }

  #failAllStreams(errorCode: number, reason: string): void {
    const lost = this.streams.list();
    this.streams.clear();
    for (const stream of lost) {
      // The `onReset` callback of an earlier stream may have closed this one.
      if ((stream.state & StreamState.CLOSED) !== 0) continue;
      this.dropStream(stream);
      stream.receiver.onReset(errorCode, reason);
    }
    this.onStreamsLost(errorCode, reason);
  }

  sweep(nowMs: number): void {
    this.#account();
    if (nowMs > this.#lingerUntilMs) return this.connection.destroy();
    if (
      this.output.writing &&
      nowMs - this.output.stalledSinceMs > this.options.writeStallTimeoutMs
    ) {
      return this.destroy(new Error("the peer stopped reading"));
    }
    const limit = this.options.handshakeTimeoutMs;
    if (!this.reader.settingsSeen && nowMs - this.#startedMs > limit) {
      return this.destroy(new Error("timed out waiting for SETTINGS"));
    }
    if (!this.reader.midBlock || this.reader.blocksBegun !== this.#blockMark) {
      this.#blockMark = this.reader.blocksBegun;
      this.#blockMarkMs = nowMs;
    } else if (nowMs - this.#blockMarkMs > limit && !this.#paused) {
      return this.connectionError(
        ErrorCode.ENHANCE_YOUR_CALM,
        "timed out waiting for the rest of a frame",
      );
    }
    this.#sweepStalledStreams(nowMs);
  }

  /** Resets streams whose output is stalled, but only while a memory limit is exceeded. */
  #sweepStalledStreams(nowMs: number): void {
    if (this.sender.queuedBytes === 0 || !this.overLimit) return;
    for (const stream of this.streams.list()) {
      const queue = stream.queue;
      if (queue === undefined || stream.bufferedBytes === 0) continue;
      if (queue.markedBytes !== queue.sentBytes) {
        queue.markedBytes = queue.sentBytes;
        queue.markedMs = nowMs;
      } else if (nowMs - queue.markedMs > this.options.streamStallTimeoutMs) {
        this.failStream(stream, ErrorCode.ENHANCE_YOUR_CALM, "the peer stopped reading");
      }
    }
    this.#account();
  }
}

/** The error that a client reports when the server's first bytes are not valid HTTP/2. */
export class NotHttp2Error extends Error {
  constructor(detail: string) {
    super(`the server does not speak HTTP/2 (${detail})`);
  }
}
