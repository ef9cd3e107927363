// One end of a streaming call as its user sees it, on whatever carries the messages. It exists before there is a
// connection: what is sent until then waits, and so does its sender.

import { markHandled } from "../../../base/async/mark-handled.ts";
import { Status, StatusError } from "../../../base/status.ts";
import { MessageQueue } from "../../../rpc/grpc/message-queue.ts";
import type { Socket } from "../transport.ts";

/** What carries the messages. Nothing comes back from inside these calls. */
export interface StreamCarrier {
  /** Takes the message in any case. False: wait for `onDrain` before the next one. */
  write(body: Uint8Array): boolean;
  /** Nothing more will be written. */
  end(): void;
  /** No messages for now; in the end the sender is slowed down. */
  pause(): void;
  resume(): void;
}

/** After so many messages without a pause everybody else has a turn. */
const maxSendsInRow = 256;

interface Waiter {
  resolve(): void;
  reject(error: StatusError): void;
}

export class StreamSocket implements Socket {
  readonly messages: MessageQueue<Uint8Array>;
  readonly #onCancel: () => void;
  readonly #early: Uint8Array[] = [];
  readonly #waiters: Waiter[] = [];
  #carrier: StreamCarrier | undefined;
  #sendsInRow = 0;
  #isPaused = false;
  #hasEnded = false;
  /** Why nothing can be sent any more. */
  #over: StatusError | undefined;

  /** `onAbandoned`: the reader left its loop. */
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

  /** There is a connection. */
  attach(carrier: StreamCarrier): void {
    this.#carrier = carrier;
    if (this.#isPaused) carrier.pause();
    let isWritable = true;
    for (const body of this.#early.splice(0)) isWritable = carrier.write(body);
    if (this.#hasEnded) carrier.end();
    if (isWritable) this.onDrain();
  }

  send(body: Uint8Array): Promise<void> {
    if (this.#over !== undefined) return rejected(this.#over);
    if (this.#hasEnded) {
      const text = "Cannot send: this end of the call has said that nothing more comes";
      return rejected(new StatusError(Status.FAILED_PRECONDITION, text));
    }
    if (this.#carrier === undefined) this.#early.push(body);
    else if (this.#carrier.write(body)) {
      if (++this.#sendsInRow < maxSendsInRow) return Promise.resolve();
      this.#sendsInRow = 0;
      return new Promise((resolve) => setImmediate(resolve));
    }
    return markHandled(
      new Promise((resolve, reject) => {
        this.#waiters.push({ resolve, reject });
      }),
    );
  }

  end(): void {
    if (this.#hasEnded || this.#over !== undefined) return;
    this.#hasEnded = true;
    this.#carrier?.end();
  }

  cancel(): void {
    if (this.#over === undefined) this.#onCancel();
  }

  /** For the carrier: a message came. */
  onMessage(body: Uint8Array): void {
    this.messages.push(body, body.length);
  }

  /** For the carrier: the other end sends no more. */
  onHalfClose(): void {
    this.messages.finish();
  }

  /** For the carrier: there is room again. */
  onDrain(): void {
    for (const waiter of this.#waiters.splice(0)) waiter.resolve();
  }

  /** The call is over, well or with an error, which the reader gets behind what has come. */
  finish(error?: StatusError): void {
    if (this.#over !== undefined) return;
    this.#over = error ?? new StatusError(Status.CANCELLED, "the call has ended");
    this.#early.length = 0;
    for (const waiter of this.#waiters.splice(0)) waiter.reject(this.#over);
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
