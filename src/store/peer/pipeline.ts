// Messages without a stream: each is a POST of its own, a few at a time. Used while streams are down, and
// to answer members that are not known yet. Order is not kept between posts. A peer that does not answer gets one at a
// time, with pauses between them: what waits is old by the time that it is back.

import type { ClientRequest, IncomingMessage } from "node:http";
import { backoffDelayMs } from "../../base/async/backoff.ts";
import { BoundedQueue } from "../../base/collections/bounded-queue.ts";
import type { Timer } from "../../io/time/clock.ts";
import type { Message } from "../raft/message.ts";
import { isRemovalNotice, readReply } from "./http-reply.ts";
import { messageSize, writeMessage } from "./message-codec.ts";
import { IdleTimer } from "./peer-context.ts";
import type { PeerLink } from "./peer-link.ts";
import { identityHeaders, paths } from "./peer-protocol.ts";

const maxPosts = 4;
const maxQueued = 64;

export class Pipeline {
  readonly #link: PeerLink;
  readonly #queue = new BoundedQueue<Message>(maxQueued);
  readonly #underWay = new Set<ClientRequest>();
  #queuedBytes = 0;
  #posts = 0;
  /** Pauses in a row; 0 while the peer answers. */
  #pauses = 0;
  #pause: Timer | undefined = undefined;
  #closed = false;

  constructor(link: PeerLink) {
    this.#link = link;
  }

  /** False when it was dropped: too much waits already. */
  send(message: Message): boolean {
    if (this.#closed) return false;
    const size = messageSize(message);
    const { queuedBytesMax } = this.#link.context.limits;
    if (this.#queuedBytes > 0 && this.#queuedBytes + size > queuedBytesMax) return false;
    if (!this.#queue.push(message)) return false;
    this.#queuedBytes += size;
    this.#next();
    return true;
  }

  close(): void {
    this.#closed = true;
    this.#pause?.cancel();
    this.#queue.clear();
    for (const request of this.#underWay) request.destroy();
  }

  #next(): void {
    while (this.#pause === undefined && this.#posts < (this.#pauses > 0 ? 1 : maxPosts)) {
      const message = this.#queue.shift();
      if (message === undefined) return;
      this.#posts++;
      void this.#deliver(message);
    }
  }

  async #deliver(message: Message): Promise<void> {
    const body = Buffer.allocUnsafe(messageSize(message));
    writeMessage(body, 0, message);
    const failure = await this.#post(body);
    this.#posts--;
    this.#queuedBytes -= body.length;
    if (this.#closed) return;
    if (failure === undefined) {
      this.#pauses = 0;
      this.#link.status.activate();
      this.#link.counters.sentBytes.value += body.length;
    } else {
      this.#link.status.deactivate("pipeline", "write", failure);
      this.#link.counters.sendFailures.value++;
      this.#link.context.reportUnreachable(this.#link.peerId);
      this.#rest();
    }
    this.#next();
  }

  /** Posts that fail together have one pause. */
  #rest(): void {
    if (this.#pause !== undefined) return;
    const { clock, limits } = this.#link.context;
    const rule = { initialMs: limits.redialMinMs, maxMs: limits.redialMaxMs };
    this.#pause = clock.setTimer(
      backoffDelayMs(rule, this.#pauses++),
      () => {
        this.#pause = undefined;
        this.#next();
      },
      { unref: true },
    );
  }

  /** Resolves to why it failed, undefined when the peer took it. Once more when a kept connection turned out to be closed. */
  async #post(body: Buffer): Promise<string | undefined> {
    const first = await this.#attempt(body);
    return first === "stale" ? this.#attempt(body) : first;
  }

  #attempt(body: Buffer): Promise<string | undefined> {
    const address = this.#link.picker.current;
    if (address === undefined) return Promise.resolve("no usable address");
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
      this.#underWay.add(request);
      const timer = new IdleTimer(clock, limits.postTimeoutMs, () =>
        request.destroy(new Error(`no reply within ${limits.postTimeoutMs} ms`)),
      );
      const settle = (failure: string | undefined): void => {
        timer.cancel();
        this.#underWay.delete(request);
        if (failure !== undefined && failure !== "stale") this.#link.picker.failed(address);
        resolve(failure);
      };
      request.once("response", (response) => {
        void this.#judge(response).then(settle);
      });
      request.on("error", (error: NodeJS.ErrnoException) => {
        settle(request.reusedSocket && error.code === "ECONNRESET" ? "stale" : error.message);
      });
      request.end(body);
    });
  }

  async #judge(response: IncomingMessage): Promise<string | undefined> {
    const text = await readReply(this.#link.context.clock, response);
    const status = response.statusCode ?? 0;
    if (status === 204) return undefined;
    if (isRemovalNotice(status, text)) this.#link.context.handler.onRemovedFromCluster();
    return `status ${status}: ${text.trim()}`;
  }
}
