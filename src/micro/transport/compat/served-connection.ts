// The server side of a framed connection. It dispatches calls to the handler and sends the results.
// It stops reading while too many request or reply bytes are outstanding. When it closes, it
// reports how many calls it accepted, so that the client knows that later ones were not executed.

import type { ByteBudget } from "../../../base/limits/byte-budget.ts";
import { Status, type StatusCode, StatusError } from "../../../base/status.ts";
import { linger } from "../../../io/net/linger.ts";
import type { Connection } from "../../../io/net/network.ts";
import type { OutputHost } from "../../../io/net/output.ts";
import {
  cancelledError,
  deadlineError,
  failureOf,
  tooLongError,
  unknownEndpoint,
  wrongKind,
} from "../calls/call-error.ts";
import { maxRunning, type RunningCall, type RunningCalls } from "../calls/running-calls.ts";
import { serveStream, serveUnary } from "../calls/serve-call.ts";
import { StreamSocket } from "../calls/stream-socket.ts";
import type { CallFailure, CallHandler, CallHead } from "../transport.ts";
import { CallFrames, type CallFramesOwner } from "./call-frames.ts";
import { FramedStream } from "./framed-stream.ts";
import { encodeFailure, encodeReplyHead, FrameKind, HeadReader, maxHeadBytes } from "./frames.ts";

/** Reading pauses when in-flight unary requests or unread replies exceed these limits. */
const maxRequestBytes = 64 * 1024 * 1024;
const maxUnreadBytes = 1024 * 1024;
/**
 * Pausing does not limit the replies of calls that were already read. Above this many unread bytes,
 * those calls fail.
 */
const maxHeldBytes = 64 * 1024 * 1024;
const frameTimeoutMs = 30_000;
const stallTimeoutMs = 60_000;

export interface ServedDependencies {
  readonly handler: CallHandler;
  readonly maxMessageBytes: number;
  readonly host: OutputHost;
  /** The memory budget for partial frames, shared by all connections. */
  readonly budget: ByteBudget;
  readonly running: RunningCalls;

  readonly onClose: (connection: ServedConnection) => void;
}

interface ServedCall {
  readonly running: RunningCall;
  readonly socket: StreamSocket | undefined;
  readonly stream: FramedStream | undefined;
}

export class ServedConnection implements CallFramesOwner {
  readonly #dependencies: ServedDependencies;
  readonly #frames: CallFrames;
  readonly #peer: string;
  readonly #heads = new HeadReader();
  /** The calls that have not been answered yet. */
  readonly #calls = new Map<number, ServedCall>();
  #acceptedCalls = 0;
  #handlers = 0;
  #requestBytes = 0;
  #isPaused = false;
  #isDraining = false;
  #hasEnded = false;
  #isAborted = false;

  constructor(connection: Connection, dependencies: ServedDependencies) {
    this.#dependencies = dependencies;
    this.#peer = connection.remoteAddress;
    const maxPayloadBytes = dependencies.maxMessageBytes + maxHeadBytes;
    this.#frames = new CallFrames(connection, this, { ...dependencies, maxPayloadBytes });
  }

  /** Stops accepting calls, and closes once the in-flight calls are answered. */
  drain(): void {
    if (this.#isDraining) return;
    this.#isDraining = true;
    const taken = Buffer.allocUnsafe(8);
    taken.writeDoubleBE(this.#acceptedCalls);
    this.#frames.send(FrameKind.leaving, 0, taken);
    this.#updateFlow();
  }

  /** Fails the in-flight calls and closes. */
  abort(): void {
    this.drain();
    const closing = new StatusError(Status.UNAVAILABLE, "the server was closed during the call");
    for (const id of [...this.#calls.keys()]) this.#abandon(id, closing);
    this.#isAborted = true;
    this.#end();
  }

  /**
   * Closes a stalled connection. While reading is paused, pings the client to show that the server
   * is alive.
   */
  checkLiveness(): void {
    const frames = this.#frames;
    const silentMs = this.#dependencies.host.clock.now() - frames.link.receivedMs;
    if (
      frames.stalledMs > stallTimeoutMs ||
      (frames.link.isMidFrame && silentMs > frameTimeoutMs)
    ) {
      frames.link.destroy(new Error("the client has stalled"));
    } else if (this.#isPaused) frames.send(FrameKind.ping, 0);
  }

  onFrame(kind: number, id: number, payload: Buffer): void {
    switch (kind) {
      case FrameKind.call:
      case FrameKind.open:
        if (!this.#isDraining) this.#accept(kind, id, payload);
        break;
      case FrameKind.message:
        this.#onMessage(id, payload);
        break;
      case FrameKind.end:
        this.#calls.get(id)?.socket?.onHalfClose();
        break;
      case FrameKind.cancel:
        this.#drop(id, cancelledError());
        break;
      case FrameKind.window:
        this.#calls.get(id)?.stream?.onWindow(payload);
        break;
      case FrameKind.ping:
        this.#frames.send(FrameKind.ping, id);
        break;
      default:
        this.#frames.link.destroy(new Error("the client speaks another protocol"));
    }
  }

  onTooLong(kind: number, id: number): void {
    const error = tooLongError(this.#dependencies.maxMessageBytes);
    if (kind === FrameKind.call && !this.#isDraining) {
      this.#acceptedCalls++;
      this.#sendFailure(id, error);
    } else if (kind === FrameKind.message) this.#abandon(id, error);
    else if (kind !== FrameKind.call) {
      this.#frames.link.destroy(new Error("the client speaks another protocol"));
    }
  }

  onDrain(): void {
    for (const { stream } of this.#calls.values()) stream?.onDrain();
    this.#updateFlow();
  }

  onClose(): void {
    const lost = new StatusError(Status.CANCELLED, "the connection to the caller was lost");
    for (const id of [...this.#calls.keys()]) this.#drop(id, lost);
    this.#dependencies.onClose(this);
  }

  #accept(kind: number, id: number, payload: Buffer): void {
    this.#acceptedCalls++;
    const isStream = kind === FrameKind.open;
    try {
      const { head, body } = this.#heads.read(payload);
      const { handler, maxMessageBytes } = this.#dependencies;
      const wanted = handler.kindOf(head.service, head.endpoint);
      if (wanted === undefined) {
        this.#sendFailure(id, unknownEndpoint(head.service, head.endpoint));
      } else if ((wanted === "stream") !== isStream) {
        this.#sendFailure(id, wrongKind(head.service, head.endpoint, !isStream));
      } else if (this.#calls.has(id) || this.#handlers >= maxRunning || handler.isFull) {
        const text = encodeFailure(Status.UNAVAILABLE, "too many calls are in flight");
        this.#frames.send(FrameKind.refusal, id, text);
      } else if (body.length > maxMessageBytes) {
        throw tooLongError(maxMessageBytes);
      } else if (isStream) this.#open(id, head);
      else this.#call(id, head, body);
    } catch (error) {
      this.#sendFailure(id, failureOf(error));
    }
  }

  #call(id: number, head: CallHead, body: Buffer): void {
    const running = this.#begin(id, head);
    const served: ServedCall = { running, socket: undefined, stream: undefined };
    this.#calls.set(id, served);
    this.#requestBytes += body.length;
    const isActive = (): boolean => this.#calls.get(id) === served;
    void serveUnary(this.#dependencies.handler, head, body, running, {
      reply: (reply) => {
        if (!isActive()) return;
        if (this.#frames.pendingBytes > maxHeldBytes) throw tooMuchUnread();
        this.#frames.send(FrameKind.reply, id, encodeReplyHead(reply.headers), reply.body);
      },
      fail: (failure) => {
        if (isActive()) this.#sendFailure(id, failure);
      },
    }).then(() => {
      if (isActive()) this.#calls.delete(id);
      this.#requestBytes -= body.length;
      this.#handlers--;
      this.#updateFlow();
    });
    this.#updateFlow();
  }

  #open(id: number, head: CallHead): void {
    const { handler, maxMessageBytes } = this.#dependencies;
    const running = this.#begin(id, head);
    // A handler that stops reading may still reply.
    const socket = new StreamSocket(
      () => this.#abandon(id, cancelledError()),
      () => undefined,
    );
    const stream = new FramedStream(this.#frames, id, socket, { maxMessageBytes, isCaller: false });
    const served = { running, socket, stream };
    this.#calls.set(id, served);
    socket.attach(stream);
    const isActive = (): boolean => this.#calls.get(id) === served;
    void serveStream(handler, head, socket, running, (failure) => {
      // Send the status after any queued messages.
      stream.finish(() => {
        if (!isActive()) return;
        if (failure === undefined) this.#frames.send(FrameKind.end, id);
        else this.#sendFailure(id, failure);
        this.#calls.delete(id);
        socket.finish();
        this.#updateFlow();
      });
    }).then(() => {
      this.#handlers--;
      this.#updateFlow();
    });
  }

  #begin(id: number, head: CallHead): RunningCall {
    this.#handlers++;
    return this.#dependencies.running.begin(this.#peer, head.timeoutMs, () =>
      this.#abandon(id, deadlineError()),
    );
  }

  #onMessage(id: number, payload: Buffer): void {
    try {
      this.#calls.get(id)?.stream?.onMessage(payload);
    } catch (error) {
      this.#abandon(id, error as StatusError);
    }
  }

  #sendFailure(id: number, { code, message }: CallFailure): void {
    this.#frames.send(FrameKind.failure, id, encodeFailure(code as StatusCode, message));
  }

  /** Aborts a running call and sends the error to its client. */
  #abandon(id: number, error: StatusError): void {
    if (!this.#calls.has(id)) return;
    this.#sendFailure(id, error);
    this.#drop(id, error);
  }

  /** Aborts a running call without notifying its client. */
  #drop(id: number, reason: StatusError): void {
    const served = this.#calls.get(id);
    if (served === undefined) return;
    this.#calls.delete(id);
    served.running.abort(reason);
    served.socket?.finish(reason);
    this.#updateFlow();
  }

  /** Pauses or resumes reading, and closes a draining connection once it has no calls. */
  #updateFlow(): void {
    const frames = this.#frames;
    if (frames.pendingBytes > maxUnreadBytes) frames.link.output.flush();
    const isFull = this.#requestBytes > maxRequestBytes || frames.pendingBytes > maxUnreadBytes;
    if (isFull && !this.#hasEnded) {
      this.#isPaused = true;
      frames.link.pause();
    } else if (this.#isPaused) {
      this.#isPaused = false;
      frames.link.resume();
    }
    if (this.#isDraining && this.#calls.size === 0) this.#end();
  }

  /**
   * Closes the connection but keeps discarding input. Unread bytes would cause a TCP reset, which
   * can destroy the final frames.
   */
  #end(): void {
    if (this.#hasEnded) return;
    this.#hasEnded = true;
    this.#isPaused = false;
    this.#frames.link.resume();
    this.#frames.end();
    linger(this.#frames.link, this.#dependencies.host.clock, () => !this.#isAborted);
  }
}

function tooMuchUnread(): StatusError {
  const text = "too many bytes of earlier replies have not been read";
  return new StatusError(Status.RESOURCE_EXHAUSTED, text);
}
