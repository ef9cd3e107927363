// One HTTP/2 stream: its state, flow-control windows and queued output. The object is kept small
// because a busy server creates hundreds of thousands per second. The session processes its input,
// and the session's `Sender` processes its output.

import type {
  HeaderList,
  Http2Session,
  Http2Stream,
  PreparedHeaders,
  StreamReceiver,
} from "./types.ts";

/** Bits of `Stream.state`. */
export const StreamState = {
  /** The peer has sent END_STREAM. */
  REMOTE_ENDED: 1,
  /** We have sent END_STREAM. */
  LOCAL_ENDED: 2,
  /** The stream has been removed from the session, because both sides ended it or it was reset. */
  CLOSED: 4,
  /** Client only: the final (not 1xx) response headers have arrived. */
  RESPONSE_SEEN: 8,
  /** The stream is in the sender's ready list. */
  READY: 16,
  /**
   * Queued output has exceeded the high-water mark, so `onWritable` must be called when it drains.
   */
  NEEDS_DRAIN: 32,
  /** END_STREAM will be sent after the queued output. */
  END_QUEUED: 64,
  /**
   * Client only: the request is HEAD, so the response may have a content-length but has no body.
   */
  HEAD: 128,
} as const;

/** A stream's output that is waiting for a flow-control window or the socket, in order. */
export class SendQueue {
  readonly sources: Uint8Array[] = [];
  readonly starts: number[] = [];
  readonly ends: number[] = [];
  head = 0;
  trailers: HeaderList | PreparedHeaders | undefined = undefined;
  /**
   * Total bytes sent from this queue. To detect stalls, `markedBytes` and `markedMs` record the
   * value and time at the last sweep that saw progress.
   */
  sentBytes = 0;
  markedBytes = -1;
  markedMs = 0;
}

/** A receiver that discards all input. A stream uses it until its owner sets a receiver. */
export const ignoringReceiver: StreamReceiver = {
  onData() {},
  onTrailers() {},
  onHeaders() {},
  onReset() {},
  onWritable() {},
};

/** The session methods that a stream calls. */
export interface StreamSession extends Http2Session {
  readonly sender: StreamSender;
  consume(stream: Stream, bytes: number): void;
  resetStream(stream: Stream, errorCode: number): void;
  dropStream(stream: Stream): void;
}

/** The send methods of `Http2Stream`, each with the stream as its first parameter. */
export interface StreamSender {
  headers(stream: Stream, ...rest: Parameters<Http2Stream["sendHeaders"]>): void;
  data(stream: Stream, ...rest: Parameters<Http2Stream["sendData"]>): void;
  message(stream: Stream, ...rest: Parameters<Http2Stream["sendMessage"]>): void;
  unary(stream: Stream, ...rest: Parameters<Http2Stream["sendUnary"]>): void;
  trailers(stream: Stream, ...rest: Parameters<Http2Stream["sendTrailers"]>): void;
}

export class Stream implements Http2Stream {
  id: number;
  readonly session: StreamSession;
  readonly sender: StreamSender;
  receiver: StreamReceiver = ignoringReceiver;
  context: unknown = undefined;
  state = 0;
  sendWindow: number;
  /** The number of bytes that the peer may still send. */
  receiveWindow: number;
  /** Bytes received and not yet consumed. */
  unconsumedBytes = 0;
  /** Bytes consumed and not yet returned to the peer by WINDOW_UPDATE. */
  creditBytes = 0;
  /** Body bytes still expected according to content-length, or -1 if that header is absent. */
  expectedBytes: number;
  bufferedBytes = 0;
  queue: SendQueue | undefined = undefined;

  constructor(
    session: StreamSession,
    id: number,
    sendWindow: number,
    receiveWindow: number,
    expectedBytes: number,
  ) {
    this.session = session;
    this.sender = session.sender;
    this.id = id;
    this.sendWindow = sendWindow;
    this.receiveWindow = receiveWindow;
    this.expectedBytes = expectedBytes;
  }

  get writeEnded(): boolean {
    return (
      (this.state & (StreamState.LOCAL_ENDED | StreamState.CLOSED | StreamState.END_QUEUED)) !== 0
    );
  }

  sendHeaders(headers: HeaderList | PreparedHeaders, endStream: boolean): void {
    if (!this.writeEnded) this.sender.headers(this, headers, endStream);
  }

  sendData(source: Uint8Array, start: number, end: number, endStream: boolean): void {
    if (!this.writeEnded) this.sender.data(this, source, start, end, endStream);
  }

  sendMessage(source: Uint8Array, start: number, end: number, endStream: boolean): void {
    if (!this.writeEnded) this.sender.message(this, source, start, end, endStream);
  }

  sendUnary(
    headers: PreparedHeaders,
    source: Uint8Array,
    start: number,
    end: number,
    trailers: PreparedHeaders,
  ): void {
    if (!this.writeEnded) this.sender.unary(this, headers, source, start, end, trailers);
  }

  sendTrailers(headers: HeaderList | PreparedHeaders): void {
    if (!this.writeEnded) this.sender.trailers(this, headers);
  }

  reset(errorCode: number): void {
    if ((this.state & StreamState.CLOSED) === 0) this.session.resetStream(this, errorCode);
  }

  consume(bytes: number): void {
    if ((this.state & StreamState.CLOSED) === 0) this.session.consume(this, bytes);
  }
}
