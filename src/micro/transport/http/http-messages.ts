// The message framing of an HTTP/2 stream, on either side. Each message is prefixed with a flag and
// its length. The server's last message carries the call's status.

import { parseJsonObject } from "../../../base/encoding/try-parse-json.ts";
import { Status, StatusError } from "../../../base/status.ts";
import { MessageReader, writeFrameHeader } from "../../../rpc/grpc/message-reader.ts";
import { defaultHttp2Options } from "../../../rpc/http2/options.ts";
import type { Http2Stream } from "../../../rpc/http2/types.ts";
import type { StreamCarrier, StreamSocket } from "../calls/stream-socket.ts";
import type { CallFailure } from "../transport.ts";
import { errorOfJson, failureJson } from "./http-errors.ts";
import type { MessageLimits } from "./http-limits.ts";

const endFlag = 2;
const maxFlag = 3;

/** Creates a reader that also accepts the end-of-stream flag. */
export function createMessageReader({ maxMessageBytes, budget }: MessageLimits): MessageReader {
  return new MessageReader(maxMessageBytes, budget, maxFlag);
}

/** Returns the error that stopped the reader, if any. */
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

/** Encodes the server's end-of-stream message. */
export function encodeEnd(failure: CallFailure | undefined): Buffer {
  const end = failure === undefined ? {} : { error: failureJson(failure) };
  const frame = encodeMessage(Buffer.from(JSON.stringify(end)));
  frame[0] = endFlag;
  return frame;
}

export interface MessageEvents {
  /** Called for the server's end-of-stream message, with an error if the call failed. */
  onEnd(error: StatusError | undefined): void;
  /** Called when the input ends, after all messages have been delivered. */
  onInputEnd(): void;
  /** Called when the input is malformed or exceeds a limit. */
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

  /** Stops reading and frees the buffers. */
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

  /**
   * Delivers buffered messages. It guards against reentry, because a reader may call `resume`
   * during delivery.
   */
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
      const text = "received a compressed message, but compression was not negotiated";
      this.#events.onFailure(new StatusError(Status.UNIMPLEMENTED, text));
    } else if (reader.flag === endFlag) {
      const end = parseJsonObject(body.toString());
      this.#events.onEnd(errorOfJson(end?.error));
    } else this.#socket.onMessage(body);
  }
}
