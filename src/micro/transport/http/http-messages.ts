// The messages of a stream over HTTP/2, for either end: each behind a flag and its length, both ways at any time. The last
// one of the server says how the call has ended.

import { Status, StatusError } from "../../../base/status.ts";
import { MessageReader, writeFrameHeader } from "../../../rpc/grpc/message-reader.ts";
import { defaultHttp2Options } from "../../../rpc/http2/options.ts";
import type { Http2Stream } from "../../../rpc/http2/types.ts";
import type { StreamCarrier, StreamSocket } from "../calls/stream-socket.ts";
import type { CallFailure } from "../transport.ts";
import { errorOfJson, failureJson, parseJson } from "./http-errors.ts";
import type { MessageLimits } from "./http-limits.ts";

const endFlag = 2;
const maxFlag = 3;

/** Reads messages with their flags. */
export function createMessageReader({ messageBytesMax, budget }: MessageLimits): MessageReader {
  return new MessageReader(messageBytesMax, budget, maxFlag);
}

/** Why the reader can not go on. */
export function readFailure(reader: MessageReader): StatusError | undefined {
  const { failure } = reader;
  return failure && new StatusError(failure.code, failure.message.replace("grpc: ", ""));
}

export function encodeMessage(body: Uint8Array): Buffer {
  const frame = Buffer.allocUnsafe(5 + body.length);
  writeFrameHeader(frame, false, body.length);
  frame.set(body, 5);
  return frame;
}

/** The server's last message. */
export function encodeEnd(failure: CallFailure | undefined): Buffer {
  const end = failure === undefined ? {} : { error: failureJson(failure) };
  const frame = encodeMessage(Buffer.from(JSON.stringify(end)));
  frame[0] = endFlag;
  return frame;
}

export interface MessageEvents {
  /** The server's last message came; an error when the call has failed. */
  onEnd(error: StatusError | undefined): void;
  /** Nothing more comes, behind all messages. */
  onInputEnd(): void;
  /** What comes can not be read. */
  onFailure(error: StatusError): void;
}

export class HttpMessages implements StreamCarrier {
  readonly #stream: Http2Stream;
  readonly #socket: StreamSocket;
  readonly #reader: MessageReader;
  readonly #events: MessageEvents;
  #isPaused = false;
  #isReading = false;
  #hasEnded = false;
  #isOver = false;

  constructor(
    stream: Http2Stream,
    socket: StreamSocket,
    limits: MessageLimits,
    events: MessageEvents,
  ) {
    this.#stream = stream;
    this.#socket = socket;
    this.#reader = createMessageReader(limits);
    this.#events = events;
  }

  push(source: Buffer, start: number, end: number, isLast: boolean): void {
    if (isLast) this.#hasEnded = true;
    if (this.#isOver) return;
    this.#reader.push(source, start, end);
    this.#read();
  }

  /** Nothing more is read. */
  release(): void {
    this.#isOver = true;
    this.#reader.release();
  }

  write(body: Uint8Array): boolean {
    this.#stream.sendMessage(body, 0, body.length, false);
    return this.#stream.bufferedBytes <= defaultHttp2Options.streamHighWaterBytes;
  }

  end(): void {
    this.#stream.sendData(Buffer.alloc(0), 0, 0, true);
  }

  pause(): void {
    this.#isPaused = true;
  }

  resume(): void {
    this.#isPaused = false;
    this.#read();
  }

  /** Not entered twice: readers resume from inside. */
  #read(): void {
    if (this.#isReading || this.#isOver) return;
    this.#isReading = true;
    const reader = this.#reader;
    while (!this.#isOver && !this.#isPaused && reader.next()) this.#onMessage(reader);
    this.#isReading = false;
    const failure = readFailure(reader);
    if (failure !== undefined) this.#events.onFailure(failure);
    if (this.#isOver) return;
    this.#stream.consume(reader.takeCredit());
    if (!this.#hasEnded || this.#isPaused) return;
    this.#isOver = true;
    this.#events.onInputEnd();
  }

  #onMessage(reader: MessageReader): void {
    const body = reader.message.subarray(reader.start, reader.end);
    if (reader.compressed) {
      const text = "a message is compressed, which was not agreed on";
      this.#events.onFailure(new StatusError(Status.UNIMPLEMENTED, text));
    } else if (reader.flag === endFlag) {
      const end = parseJson(body) as { readonly error?: unknown } | undefined;
      this.#events.onEnd(errorOfJson(end?.error));
    } else this.#socket.onMessage(body);
  }
}
