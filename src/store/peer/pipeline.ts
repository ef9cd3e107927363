// Sends each message as a separate POST, a few at a time and in no guaranteed order. The pipeline
// is used while a peer's stream is down, and to reply to members that are not known yet. After a
// failure, it sends one POST at a time, with backoff, until the peer responds again.

import type { ClientRequest, IncomingMessage } from "node:http";
import { backoffDelayMs } from "../../base/async/backoff.ts";
import { BoundedQueue } from "../../base/collections/bounded-queue.ts";
import type { Timer } from "../../io/time/clock.ts";
import { type Message, MessageType } from "../raft/message.ts";
import { IdleTimer } from "./idle-timer.ts";
import { messageSize, writeMessage } from "./message-codec.ts";
import type { PeerContext } from "./peer-context.ts";
import { linkTo, type PeerLink } from "./peer-link.ts";
import { identityHeaders, paths } from "./peer-protocol.ts";
import { isRemovalNotice, readReply } from "./peer-request.ts";

const maxPosts = 4;
const maxQueued = 64;
/** The kernel's buffers hide the progress of a POST, so its timeout allows for this narrow a link. */
const minBytesPerMs = 10;
/** The result of an attempt on a pooled connection that the peer had already closed. */
const staleConnection = Symbol("stale connection");

/** The reason why an attempt failed, or undefined if it succeeded. */
type AttemptResult = string | typeof staleConnection | undefined;

export class Pipeline {
  readonly #link: PeerLink;
  readonly #queue = new BoundedQueue<Message>(maxQueued);
  readonly #inFlight = new Set<ClientRequest>();
  #queuedBytes = 0;
  #posts = 0;
  /** The number of consecutive backoffs. It is 0 while the peer responds. */
  #backoffs = 0;
  #backoffTimer: Timer | undefined = undefined;
  #closed = false;

  constructor(link: PeerLink) {
    this.#link = link;
  }

  /**
   * Queues a message. Returns false if it was dropped because the queue is full or the pipeline is
   * closed.
   */
  send(message: Message): boolean {
    if (this.#closed) return false;
    const size = messageSize(message);
    const { maxQueuedBytes } = this.#link.context.limits;
    if (this.#queuedBytes > 0 && this.#queuedBytes + size > maxQueuedBytes) return false;
    if (!this.#queue.push(message)) return false;
    this.#queuedBytes += size;
    this.#sendQueued();
    return true;
  }

  close(): void {
    this.#closed = true;
    this.#backoffTimer?.cancel();
    this.#queue.clear();
    for (const request of this.#inFlight) request.destroy();
  }

  #sendQueued(): void {
    while (this.#backoffTimer === undefined && this.#posts < (this.#backoffs > 0 ? 1 : maxPosts)) {
      const message = this.#queue.shift();
      if (message === undefined) return;
      this.#posts++;
      void this.#deliver(message);
    }
  }

  async #deliver(message: Message): Promise<void> {
    const body = Buffer.allocUnsafe(messageSize(message));
    writeMessage(body, 0, message);
    const failure = await this.#post(body, message.type !== MessageType.prop);
    this.#posts--;
    this.#queuedBytes -= body.length;
    if (this.#closed) return;
    if (failure === undefined) {
      this.#backoffs = 0;
      this.#link.status.activate();
      this.#link.counters.sentBytes.value += body.length;
    } else {
      this.#link.status.deactivate("pipeline", "write", failure);
      this.#link.counters.sendFailures.value++;
      this.#link.context.reportUnreachable(this.#link.peerId);
      this.#backOff();
    }
    this.#sendQueued();
  }

  /** Starts a backoff delay. POSTs that fail at the same time share one delay. */
  #backOff(): void {
    if (this.#backoffTimer !== undefined) return;
    const { clock, limits } = this.#link.context;
    const rule = { initialMs: limits.minRedialMs, maxMs: limits.maxRedialMs };
    this.#backoffTimer = clock.setTimer(
      backoffDelayMs(rule, this.#backoffs++),
      () => {
        this.#backoffTimer = undefined;
        this.#sendQueued();
      },
      { unref: true },
    );
  }

  /**
   * Posts a message and resolves to the reason for failure, or to undefined on success. It retries
   * once if the peer had closed the pooled connection. The reset may also have followed the delivery,
   * so a MsgProp is not repeatable: the leader would append it twice.
   */
  async #post(body: Buffer, isRepeatable: boolean): Promise<string | undefined> {
    let result = await this.#attempt(body);
    if (result === staleConnection && isRepeatable) result = await this.#attempt(body);
    return result === staleConnection ? "the peer reset the connection" : result;
  }

  #attempt(body: Buffer): Promise<AttemptResult> {
    const address = this.#link.picker.current;
    if (address === undefined) return Promise.resolve("the peer has no valid URL");
    const { clock, dialer, identity, limits } = this.#link.context;
    return new Promise((resolve) => {
      const request = dialer.open(address, {
        method: "POST",
        path: paths.raft,
        headers: {
          ...identityHeaders(identity),
          "Content-Type": "application/protobuf",
          "Content-Length": String(body.length),
        },
      });
      this.#inFlight.add(request);
      const timeoutMs = limits.postTimeoutMs + Math.floor(body.length / minBytesPerMs);
      const timer = new IdleTimer(clock, timeoutMs, () =>
        request.destroy(new Error(`no reply within ${timeoutMs} ms`)),
      );
      const settle = (failure: AttemptResult): void => {
        timer.cancel();
        this.#inFlight.delete(request);
        if (typeof failure === "string") this.#link.picker.failed(address);
        resolve(failure);
      };
      request.once("response", (response) => {
        void this.#checkResponse(response).then(settle);
      });
      request.on("error", (error: NodeJS.ErrnoException) => {
        settle(
          request.reusedSocket && error.code === "ECONNRESET" ? staleConnection : error.message,
        );
      });
      request.end(body);
    });
  }

  async #checkResponse(response: IncomingMessage): Promise<string | undefined> {
    const text = await readReply(this.#link.context.clock, response);
    const status = response.statusCode ?? 0;
    if (status === 204) return undefined;
    if (isRemovalNotice(status, text)) this.#link.context.handler.onRemovedFromCluster();
    return `status ${status}: ${text.trim()}`;
  }
}

/**
 * A sender that is not in this member's configuration yet. Replies reach it only through POSTs.
 * This lets a lagging member catch up from a leader that joined in an entry that it has not
 * applied.
 */
export class Remote {
  readonly #pipeline: Pipeline;
  readonly #link: PeerLink;

  constructor(context: PeerContext, id: bigint, urls: readonly string[]) {
    this.#link = linkTo(context, id, urls);
    this.#pipeline = new Pipeline(this.#link);
  }

  send(message: Message): void {
    if (!this.#pipeline.send(message)) this.#link.counters.sendFailures.value++;
  }

  close(): void {
    this.#pipeline.close();
  }
}
