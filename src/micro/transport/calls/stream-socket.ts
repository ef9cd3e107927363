// The transport-independent Socket of a streaming call. It exists before the connection does. Until
// then, messages are buffered and `send` stays pending.

import { markHandled } from "../../../base/async/mark-handled.ts";
import { Status, StatusError } from "../../../base/status.ts";
import { MessageQueue } from "../../../rpc/grpc/message-queue.ts";
import type { Socket } from "../transport.ts";

/** The transport's side of a stream. Its methods do not call back into the socket synchronously. */
export interface StreamCarrier {
  /** Always accepts the message. If it returns false, wait for `onDrain` before writing another. */
  write(body: Uint8Array): boolean;
  /** Ends the outgoing stream. */
  end(): void;
  /** Stops delivering messages, which eventually applies backpressure to the sender. */
  pause(): void;
  resume(): void;
}

/** A sender yields to the event loop after this many consecutive sends. */
const maxConsecutiveSends = 256;

interface Waiter {
  resolve(): void;
  reject(error: StatusError): void;
}

export class StreamSocket implements Socket {
  readonly messages: MessageQueue<Uint8Array>;
  readonly #onCancel: () => void;
  readonly #buffered: Uint8Array[] = [];
  readonly #waiters: Waiter[] = [];
  #carrier: StreamCarrier | undefined;
  #consecutiveSends = 0;
  #isPaused = false;
  #hasEnded = false;
  /** The error for further sends, set when the call ends. */
  #endError: StatusError | undefined;

  /** `onAbandoned` is called when the reader leaves its loop early. */
  constructor(onCancel: () => void, onAbandoned: () => void) {
    this.#onCancel = onCancel;
    this.messages = new MessageQueue({
      pause: () => this.#pause(true),
      resume: () => this.#pause(false),
      onAbandoned: () => {
        this.#pause(false);
        onAbandoned();
      },
    });
  }

  /** Connects the socket to its carrier and flushes the buffered messages. */
  attach(carrier: StreamCarrier): void {
    this.#carrier = carrier;
    if (this.#isPaused) carrier.pause();
    let isWritable = true;
    for (const body of this.#buffered.splice(0)) isWritable = carrier.write(body);
    if (this.#hasEnded) carrier.end();
    if (isWritable) this.onDrain();
  }

  send(body: Uint8Array): Promise<void> {
    if (this.#endError !== undefined) return rejected(this.#endError);
    if (this.#hasEnded) {
      const text = "Cannot send: end() was already called on this side of the stream";
      return rejected(new StatusError(Status.FAILED_PRECONDITION, text));
    }
    if (this.#carrier === undefined) this.#buffered.push(body);
    else if (this.#carrier.write(body)) {
      if (++this.#consecutiveSends < maxConsecutiveSends) return Promise.resolve();
      this.#consecutiveSends = 0;
      return new Promise((resolve) => setImmediate(resolve));
    }
    return markHandled(
      new Promise((resolve, reject) => {
        this.#waiters.push({ resolve, reject });
      }),
    );
  }

  end(): void {
    if (this.#hasEnded || this.#endError !== undefined) return;
    this.#hasEnded = true;
    this.#carrier?.end();
  }

  cancel(): void {
    if (this.#endError === undefined) this.#onCancel();
  }

  /** Called by the carrier when a message arrives. */
  onMessage(body: Uint8Array): void {
    this.messages.push(body, body.length);
  }

  /** Called by the carrier when the peer has finished sending. */
  onHalfClose(): void {
    this.messages.finish();
  }

  /** Called by the carrier when it can accept more messages. */
  onDrain(): void {
    for (const waiter of this.#waiters.splice(0)) waiter.resolve();
  }

  /** Ends the call. The reader receives `error`, if any, after the buffered messages. */
  finish(error?: StatusError): void {
    if (this.#endError !== undefined) return;
    this.#endError = error ?? new StatusError(Status.CANCELLED, "the call has ended");
    this.#buffered.length = 0;
    for (const waiter of this.#waiters.splice(0)) waiter.reject(this.#endError);
    this.messages.finish(error);
  }

  #pause(isPaused: boolean): void {
    if (this.#isPaused === isPaused) return;
    this.#isPaused = isPaused;
    if (isPaused) this.#carrier?.pause();
    else this.#carrier?.resume();
  }
}

function rejected(error: StatusError): Promise<void> {
  return markHandled(Promise.reject(error));
}
