// The client side of a framed connection, which matches responses to calls by id. It knows that a
// call was not executed if its frame was never written, or if the server's `leaving` frame does not
// count it.

import { repeat } from "../../../base/async/repeat.ts";
import { Wakeup } from "../../../base/async/wakeup.ts";
import { ByteBudget } from "../../../base/limits/byte-budget.ts";
import { Status, StatusError } from "../../../base/status.ts";
import type { Connection } from "../../../io/net/network.ts";
import { OutputHost } from "../../../io/net/output.ts";
import type { Timer } from "../../../io/time/clock.ts";
import { notExecutedError, tooLongError } from "../calls/call-error.ts";
import { type OutgoingCall, StreamCall, UnaryCall } from "../calls/outgoing-call.ts";
import type { Session, SessionSettings } from "../calls/shared-connection.ts";
import { CallFrames, type CallFramesOwner } from "./call-frames.ts";
import { FramedStream } from "./framed-stream.ts";
import {
  decodeFailure,
  decodeReply,
  encodeHead,
  FrameKind,
  maxCallId,
  maxHeadBytes,
} from "./frames.ts";

/**
 * The client pings a server that has been silent this long after a send, and waits as long again
 * for a response.
 */
const silenceMs = 15_000;
const checkIntervalMs = 5_000;

interface ActiveCall {
  readonly call: OutgoingCall;
  /** The call's ordinal number on this connection, starting at 1. */
  readonly count: number;
  readonly stream: FramedStream | undefined;
}

export class FramedSession implements Session, CallFramesOwner {
  readonly whenClosed: Promise<void>;
  readonly #frames: CallFrames;
  readonly #maxMessageBytes: number;
  readonly #calls = new Map<number, ActiveCall>();
  readonly #checkTimer: Timer;
  readonly #host: OutputHost;
  readonly #idle = new Wakeup();
  #lastId = 0;
  #count = 0;
  #isDraining = false;
  #pingedMs = 0;
  #onClosed!: () => void;

  constructor(connection: Connection, { maxMessageBytes, clock }: SessionSettings) {
    const host = new OutputHost(clock);
    this.#host = host;
    this.#maxMessageBytes = maxMessageBytes;
    const maxPayloadBytes = maxMessageBytes + maxHeadBytes;
    const budget = new ByteBudget(2 * maxPayloadBytes);
    this.#frames = new CallFrames(connection, this, {
      host,
      maxPayloadBytes,
      budget,
    });
    this.whenClosed = new Promise((resolve) => {
      this.#onClosed = resolve;
    });
    this.#checkTimer = repeat(host.clock, checkIntervalMs, () => this.#checkLiveness());
  }

  get isUsable(): boolean {
    return !this.#isDraining && !this.#frames.link.isClosed;
  }

  begin(call: OutgoingCall): void {
    if (!this.isUsable) {
      return call.fail(notExecutedError("the connection has just been closed by the server"));
    }
    const id = this.#nextId();
    const count = ++this.#count;
    const head = encodeHead(call.head, call.timeLeftMs);
    if (call instanceof UnaryCall) {
      this.#calls.set(id, { call, count, stream: undefined });
      this.#frames.send(FrameKind.call, id, head, call.body);
    } else if (call instanceof StreamCall) {
      const options = { maxMessageBytes: this.#maxMessageBytes, isCaller: true };
      const stream = new FramedStream(this.#frames, id, call.socket, options);
      this.#calls.set(id, { call, count, stream });
      this.#frames.send(FrameKind.open, id, head);
      call.socket.attach(stream);
    }
    call.onAborted = () => {
      this.#frames.send(FrameKind.cancel, id);
      this.#remove(id);
    };
  }

  async close(graceMs: number): Promise<void> {
    this.#isDraining = true;
    if (this.#calls.size > 0 && graceMs > 0) await this.#idle.waitAtMost(this.#host.clock, graceMs);
    const closed = new StatusError(Status.CANCELLED, "the connection was closed");
    for (const { call } of [...this.#calls.values()]) call.abort(closed);
    this.#frames.end();
    const timer = this.#host.clock.setTimer(1_000, () => this.#frames.link.destroy(), {
      unref: true,
    });
    await this.whenClosed;
    timer.cancel();
  }

  onFrame(kind: number, id: number, payload: Buffer): void {
    if (kind === FrameKind.leaving) return this.#onLeaving(payload);
    const active = this.#calls.get(id);
    // The call was cancelled before the server learned of it.
    if (active === undefined) return;
    const { call, stream } = active;
    try {
      if (kind === FrameKind.reply && call instanceof UnaryCall) {
        const reply = decodeReply(payload);
        if (reply.body.length > this.#maxMessageBytes) {
          throw tooLongError(this.#maxMessageBytes);
        }
        this.#remove(id);
        call.reply(reply);
      } else if (kind === FrameKind.failure) {
        this.#remove(id);
        call.fail(decodeFailure(payload));
      } else if (kind === FrameKind.refusal) {
        this.#remove(id);
        call.fail(notExecutedError(decodeFailure(payload).message));
      } else if (kind === FrameKind.message) stream?.onMessage(payload);
      else if (kind === FrameKind.window) stream?.onWindow(payload);
      else if (kind === FrameKind.end && call instanceof StreamCall) {
        this.#remove(id);
        call.finish();
      }
    } catch (error) {
      call.abort(error as StatusError);
    }
  }

  onTooLong(_kind: number, id: number): void {
    this.#calls.get(id)?.call.abort(tooLongError(this.#maxMessageBytes));
  }

  onDrain(): void {
    for (const { stream } of this.#calls.values()) stream?.onDrain();
  }

  onClose(error: Error | undefined): void {
    const reason = error?.message ?? "the server closed it";
    this.#checkTimer.cancel();
    this.#failAfter(this.#frames.callsWritten, `the connection was lost: ${reason}`);
    const lost = new StatusError(
      Status.UNAVAILABLE,
      `the connection was lost during the call: ${reason}`,
      { cause: error },
    );
    for (const { call } of [...this.#calls.values()]) call.fail(lost);
    this.#calls.clear();
    this.#idle.wake();
    this.#onClosed();
  }

  #onLeaving(payload: Buffer): void {
    if (payload.length !== 8) return;
    this.#isDraining = true;
    this.#failAfter(payload.readDoubleBE(0), "the server is no longer accepting calls");
    if (this.#calls.size === 0) this.#frames.end();
  }

  /** Fails all calls after the first `count` as not executed. */
  #failAfter(count: number, reason: string): void {
    for (const [id, active] of [...this.#calls]) {
      if (active.count <= count) continue;
      this.#remove(id);
      active.call.fail(notExecutedError(reason));
    }
  }

  #remove(id: number): void {
    this.#calls.delete(id);
    if (this.#calls.size > 0) return;
    this.#idle.wake();
    if (this.#isDraining) this.#frames.end();
  }

  #nextId(): number {
    do this.#lastId = this.#lastId === maxCallId ? 1 : this.#lastId + 1;
    while (this.#calls.has(this.#lastId));
    return this.#lastId;
  }

  /** Pings a silent server, and closes the connection if it does not respond. */
  #checkLiveness(): void {
    const frames = this.#frames;
    const nowMs = this.#host.clock.now();
    // With equal times, the last frame may have been sent after the last one was received.
    if (frames.sentMs < frames.link.receivedMs || nowMs - frames.link.receivedMs < silenceMs)
      return;
    if (this.#pingedMs < frames.link.receivedMs) {
      this.#pingedMs = nowMs;
      frames.send(FrameKind.ping, 0);
    } else if (nowMs - this.#pingedMs > silenceMs) {
      frames.link.destroy(new Error("the server does not answer"));
    }
  }
}
