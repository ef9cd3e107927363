// One connection of the native protocol's client: gives each reply to its request, and each event to its watch. When it is
// lost, or brings what is no reply, all that was under way on it fails, and it is of no more use.

import { Wakeup } from "../../base/async/wakeup.ts";
import { FieldReader } from "../../base/encoding/varint.ts";
import { ByteBudget } from "../../base/limits/byte-budget.ts";
import { Status, type StatusCode, StatusError } from "../../base/status.ts";
import type { Connection } from "../../io/net/network.ts";
import { OutputHost } from "../../io/net/output.ts";
import { systemClock, type Timer } from "../../io/time/clock.ts";
import {
  type DeepPartial,
  ErrorResponse,
  MessageType,
  type WatchCreateRequest,
  WatchEvent,
} from "../../wire/generated/portal.ts";
import { FrameLink, type FrameLinkOwner } from "../frames/frame-link.ts";
import { type Exchange, exchanges } from "./exchanges.ts";
import { NativeWatch } from "./native-watch.ts";

interface PendingReply {
  readonly resolve: (payload: Buffer) => void;
  readonly reject: (error: Error) => void;
  readonly timer: Timer | undefined;
}

/** Replies may be as long as their length can say; memory grows only with what has come. */
const maxReplyBytes = 0xffff_ffff;
/** No version of the protocol has such types; the first bytes of HTTP and TLS are read as one. */
const foreignTypesFrom = 256;
const foreignText =
  "the other end does not speak the native protocol (port 2378 by default), or wants TLS";

export class ClientConnection implements FrameLinkOwner {
  readonly link: FrameLink;
  readonly #timeoutMs: number;
  readonly #pending = new Map<number, PendingReply>();
  readonly #watches = new Map<number, NativeWatch>();
  readonly #closed = new Wakeup();
  #lastId = 0;
  #lastWatchId = 0;
  #fullWatches = 0;
  #isEnding = false;
  #failure: StatusError | undefined;

  /** `timeoutMs` is for each request. */
  constructor(connection: Connection, timeoutMs: number) {
    const budget = new ByteBudget(Number.POSITIVE_INFINITY);
    this.link = new FrameLink(connection, this, {
      host: new OutputHost(systemClock),
      budget,
      payloadBytesMax: maxReplyBytes,
    });
    this.#timeoutMs = timeoutMs;
  }

  get isUsable(): boolean {
    return this.#failure === undefined && !this.#isEnding;
  }

  async ask<Request, Reply>(
    { type, requests, replies }: Exchange<Request, Reply>,
    request: DeepPartial<Request>,
  ): Promise<Reply> {
    if (!this.isUsable) throw this.#failure ?? closedError();
    const requestId = ++this.#lastId;
    const message = requests.fromPartial(request) as Request & { requestId: bigint };
    message.requestId = BigInt(requestId);
    this.link.send(type, requests.encode(message).finish());
    const reply = await new Promise<Buffer>((resolve, reject) => {
      this.#pending.set(requestId, { resolve, reject, timer: this.#timerFor(requestId) });
    });
    return replies.decode(reply);
  }

  async watch(request: DeepPartial<WatchCreateRequest>): Promise<NativeWatch> {
    const watchId = ++this.#lastWatchId;
    const watch = new NativeWatch({
      onFull: (isFull) => this.#countFull(isFull),
      cancel: () => this.#cancel(watchId),
    });
    this.#watches.set(watchId, watch);
    try {
      await this.ask(exchanges.watch, { ...request, watchId });
      return watch;
    } catch (error) {
      // After a time-out the server may yet create it. If it has not, there is nothing to cancel.
      this.#cancel(watchId).catch(() => undefined);
      throw error;
    }
  }

  /** Waits for what is under way. */
  async close(): Promise<void> {
    this.#isEnding = true;
    this.#endWatches(undefined);
    if (this.#pending.size === 0) this.link.close();
    if (!this.link.isClosed) await this.#closed.wait();
  }

  onFrame(type: number, source: Buffer, start: number, end: number): void {
    if (type >= foreignTypesFrom) return this.link.destroy();
    try {
      this.#dispatch(type, source.subarray(start, end));
    } catch (cause) {
      this.link.destroy(new Error("a reply can not be read", { cause }));
    }
  }

  /** Neither comes, since the link has no bounds. */
  onTooLong(): void {}
  onNoMemory(): void {}

  onWritable(): void {}

  onEnd(): void {
    this.#lose(undefined);
    this.link.close();
  }

  onClose(error: Error | undefined): void {
    this.#lose(error);
    this.#closed.wake();
  }

  #dispatch(type: number, payload: Buffer): void {
    if (type === MessageType.MsgWatchEvent) {
      const event = WatchEvent.decode(payload);
      this.#watches.get(event.watchId)?.push(event);
      if (event.canceled) this.#watches.delete(event.watchId);
    } else if (type === MessageType.MsgErrorRsp) {
      const { code, message, cause, requestId } = ErrorResponse.decode(payload);
      const error = new StatusError(code as StatusCode, cause ? `${message} (${cause})` : message);
      if (requestId !== 0n) return this.#take(Number(requestId))?.reject(error);
      // Without an id nobody can tell which request it was.
      this.#fail(error);
      this.link.close();
    } else {
      this.#take(requestIdOf(payload))?.resolve(payload);
    }
  }

  #timerFor(requestId: number): Timer | undefined {
    if (this.#timeoutMs === Number.POSITIVE_INFINITY) return undefined;
    return systemClock.setTimer(this.#timeoutMs, () => {
      const text = `there was no reply within ${this.#timeoutMs} ms`;
      this.#take(requestId)?.reject(new StatusError(Status.DEADLINE_EXCEEDED, text));
    });
  }

  #take(requestId: number): PendingReply | undefined {
    const pending = this.#pending.get(requestId);
    this.#pending.delete(requestId);
    pending?.timer?.cancel();
    if (this.#isEnding && this.#pending.size === 0) this.link.close();
    return pending;
  }

  #countFull(isFull: boolean): void {
    this.#fullWatches += isFull ? 1 : -1;
    if (this.#fullWatches > 0) this.link.pauseSocket();
    else this.link.resume();
  }

  async #cancel(watchId: number): Promise<void> {
    if (!this.#watches.delete(watchId)) return;
    try {
      await this.ask(exchanges.cancelWatch, { watchId });
    } catch (error) {
      // With the connection the watch has ended, too.
      if (this.isUsable) throw error;
    }
  }

  #lose(cause: Error | undefined): void {
    const { lastType } = this.link;
    // Replies have odd types: with 0, none has ever come.
    const doubt =
      lastType >= foreignTypesFrom ? foreignText : lastType === 0 && `perhaps ${foreignText}`;
    const why = [cause?.message, doubt].filter(Boolean).join("; ");
    this.#fail(
      new StatusError(Status.UNAVAILABLE, `the connection was lost${why ? `: ${why}` : ""}`, {
        cause,
      }),
    );
  }

  #fail(error: StatusError): void {
    this.#failure ??= error;
    for (const requestId of this.#pending.keys()) this.#take(requestId)?.reject(this.#failure);
    this.#endWatches(this.#failure);
  }

  #endWatches(failure: Error | undefined): void {
    for (const watch of this.#watches.values()) watch.end(failure);
    this.#watches.clear();
  }
}

export function closedError(): StatusError {
  return new StatusError(Status.UNAVAILABLE, "the client is closed", { notExecuted: true });
}

/** It is the same field in every reply, and the last one: found from the end, without a look at the rest. */
function requestIdOf(payload: Buffer): number {
  let at = payload.length - 2;
  // All bytes of a number but the last are 128 or more; the tag before it is not.
  while (at > 0 && (payload[at] as number) >= 0x80) at--;
  const reader = new FieldReader(payload, Math.max(at, 0));
  return reader.next() ? reader.int64() : 0;
}
