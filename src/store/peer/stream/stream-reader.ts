// The receiving end of one stream. It sends a GET to the peer, decodes the long-lived response and
// redials when the response ends. Messages from one socket read are delivered in one batch. If the
// peer is silent for too long or sends malformed data, the reader closes the connection and
// redials.

import type { ClientRequest, IncomingMessage } from "node:http";
import { Backoff } from "../../../base/async/backoff.ts";
import type { Timer } from "../../../io/time/clock.ts";
import type { Message } from "../../raft/message.ts";
import type { PeerLink } from "../peer-link.ts";
import {
  archiveHeader,
  formatId,
  forwardHeader,
  hasStreams,
  healthHeader,
  identityHeaders,
  paths,
  pollHeader,
  screenHeader,
} from "../peer-protocol.ts";
import { isRemovalNotice, readReply } from "../peer-request.ts";
import type { PeerAddress } from "../peer-url.ts";
import { StreamDecoder } from "./stream-decoder.ts";
import type { StreamKind } from "./stream-encoder.ts";
import { StreamInput } from "./stream-input.ts";

/** A stream that has been open for this long is redialed without backoff when it ends. */
const stableStreamMs = 1000;

export class StreamReader {
  readonly #link: PeerLink;
  readonly #kind: StreamKind;
  /**
   * The peer's other reader. While the peer is down, only that reader keeps redialing, and it dials
   * this one once it connects.
   */
  readonly #first: StreamReader | undefined;
  #next: StreamReader | undefined = undefined;
  #request: ClientRequest | undefined = undefined;
  #address: PeerAddress | undefined = undefined;
  #isReading = false;
  #lastReceivedMs = 0;
  /** When the current stream was established. */
  #openedMs = 0;
  /** The number of consecutive dials that failed because nothing was listening. */
  #refusedDials = 0;
  #timer: Timer | undefined = undefined;
  readonly #backoff: Backoff;
  #closed = false;

  constructor(link: PeerLink, kind: StreamKind, first?: StreamReader) {
    this.#link = link;
    this.#kind = kind;
    this.#first = first;
    if (first !== undefined) first.#next = this;
    const { limits, random } = link.context;
    const rule = { initialMs: limits.minRedialMs, maxMs: limits.maxRedialMs, jitter: 0.2 };
    this.#backoff = new Backoff(rule, () => random.float());
  }

  get isConnected(): boolean {
    return this.#request !== undefined && this.#isReading;
  }

  /**
   * Dials immediately, cancelling any backoff. Does nothing if a stream is open or a dial is in
   * progress.
   */
  dial(): void {
    if (this.#closed || this.#request !== undefined) return;
    this.#timer?.cancel();
    this.#timer = undefined;
    const address = this.#link.picker.current;
    if (address === undefined) return this.#scheduleRedial("dial", "the peer has no valid URL");
    const { identity, clock, dialer } = this.#link.context;
    const input = new StreamInput();
    const request = dialer.open(address, {
      onread: input.onread,
      method: "GET",
      path: `${paths.streamPrefix}${this.#kind}/${formatId(identity.memberId)}`,
      headers: {
        ...identityHeaders(identity),
        "X-Raft-To": formatId(this.#link.peerId),
        [archiveHeader.name]: archiveHeader.value,
        [pollHeader.name]: pollHeader.value,
        [forwardHeader.name]: forwardHeader.value,
        [screenHeader.name]: screenHeader.value,
        [healthHeader.name]: healthHeader.value,
      },
    });
    input.request = request;
    this.#request = request;
    this.#address = address;
    this.#isReading = false;
    this.#lastReceivedMs = clock.now();
    request.on("error", (error) => {
      this.#countRefusedDial(request, error);
      this.#onEnded(request, "dial", error.message);
    });
    request.once("socket", (socket) => {
      const onProgress = (): void => this.resetIdleTimeout(clock.now());
      socket.once("connect", onProgress).once("secureConnect", onProgress);
    });
    request.once("response", (response) => this.#onResponse(request, response, input));
    request.end();
  }

  /**
   * Abandons a dial in progress and dials again, because the peer's addresses have changed. An
   * established stream stays open.
   */
  redial(): void {
    const request = this.#request;
    this.#backoff.reset();
    if (request !== undefined && this.#isReading) return;
    this.#request = undefined;
    request?.destroy();
    this.dial();
  }

  /**
   * Closes the connection if it has been idle for too long. The transport calls this several times
   * per idle timeout.
   */
  tick(nowMs: number): void {
    const { idleTimeoutMs, dialTimeoutMs } = this.#link.context.limits;
    // Each step of a dial takes up to two round trips, whereas heartbeats keep their pace at any distance.
    const timeoutMs = this.#isReading ? idleTimeoutMs : Math.max(idleTimeoutMs, 2 * dialTimeoutMs);
    const request = this.#request;
    if (request === undefined || nowMs - this.#lastReceivedMs < timeoutMs) return;
    const action = this.#isReading ? "read" : "dial";
    this.#onEnded(request, action, `no data received for ${timeoutMs} ms`);
    request.destroy();
  }

  resetIdleTimeout(nowMs: number): void {
    this.#lastReceivedMs = nowMs;
  }

  close(): void {
    this.#closed = true;
    this.#timer?.cancel();
    const request = this.#request;
    this.#request = undefined;
    request?.destroy();
  }

  #onResponse(request: ClientRequest, response: IncomingMessage, input: StreamInput): void {
    if (request !== this.#request) {
      response.destroy();
      return;
    }
    if (response.statusCode !== 200 || !hasStreams(response.headers)) {
      void this.#onRejected(request, response);
      return;
    }
    this.#lastReceivedMs = this.#link.context.clock.now();
    this.#openedMs = this.#lastReceivedMs;
    this.#refusedDials = 0;
    this.#backoff.reset();
    this.#isReading = true;
    this.#link.status.activate();
    this.#log("info", "established TCP streaming connection with remote peer");
    this.#next?.dial();
    const decoder = new StreamDecoder({
      kind: this.#kind,
      localId: this.#link.context.identity.memberId,
      peerId: this.#link.peerId,
      maxMessageBytes: this.#link.context.limits.maxMessageBytes,
    });
    input.takeBody(response, {
      onData: (chunk) => this.#onData(request, decoder, chunk),
      onEnd: (error) => this.#abandon(request, error),
    });
    response.on("error", (error) => this.#onEnded(request, "read", error.message));
    response.once("close", () =>
      this.#onEnded(request, undefined, "the peer closed the connection"),
    );
  }

  #onData(request: ClientRequest, decoder: StreamDecoder, chunk: Buffer): void {
    if (request !== this.#request) return;
    this.#lastReceivedMs = this.#link.context.clock.now();
    this.#link.counters.receivedBytes.value += chunk.length;
    const messages: Message[] = [];
    try {
      decoder.push(chunk, messages);
    } catch (error) {
      this.#abandon(request, error as Error);
    }
    if (messages.length > 0) this.#link.context.receive(messages, this.#link.counters);
  }

  /** Closes a connection whose body has ended, or is malformed if `error` is given. */
  #abandon(request: ClientRequest, error: Error | undefined): void {
    if (error !== undefined) this.#link.counters.receiveFailures.value++;
    this.#onEnded(request, error && "read", error?.message ?? "the peer closed the connection");
    request.destroy();
  }

  async #onRejected(request: ClientRequest, response: IncomingMessage): Promise<void> {
    const text = await readReply(this.#link.context.clock, response);
    if (request !== this.#request) return;
    const status = response.statusCode ?? 0;
    this.#onEnded(request, "dial", rejectionReason(status, text));
    if (isRemovalNotice(status, text)) this.#link.context.handler.onRemovedFromCluster();
  }

  /**
   * Reports the peer as gone once every address has refused a connection. This allows a fast
   * failover if it was the leader.
   */
  #countRefusedDial(request: ClientRequest, error: NodeJS.ErrnoException): void {
    if (request !== this.#request || this.#isReading) return;
    const isRefused = error.code === "ECONNREFUSED" || error.code === "ENOENT";
    this.#refusedDials = isRefused ? this.#refusedDials + 1 : 0;
    if (this.#refusedDials === this.#link.picker.count)
      this.#link.context.reportGone(this.#link.peerId);
  }

  /**
   * Handles the end of a connection. `action` is undefined for a clean close, which does not mark
   * the peer inactive.
   */
  #onEnded(request: ClientRequest, action: "dial" | "read" | undefined, reason: string): void {
    if (request !== this.#request) return;
    this.#request = undefined;
    if (action !== "dial")
      this.#log("warn", "lost TCP streaming connection with remote peer", reason);
    this.#scheduleRedial(action, reason);
  }

  #scheduleRedial(action: "dial" | "read" | undefined, reason: string): void {
    if (action !== undefined) this.#link.status.deactivate(`stream ${this.#kind}`, action, reason);
    if (action === "dial") this.#link.picker.failed(this.#address);
    if (action === "dial" && this.#first?.isConnected === false) return;
    const { clock, limits } = this.#link.context;
    const wasStable = action !== "dial" && clock.now() - this.#openedMs > stableStreamMs;
    const delayMs = wasStable ? limits.firstRedialMs : this.#backoff.nextDelayMs();
    this.#timer = clock.setTimer(delayMs, () => this.dial(), { unref: true });
  }

  #log(level: "info" | "warn", message: string, error?: string): void {
    this.#link.context.log[level](message, {
      "stream-reader-type": `stream ${this.#kind}`,
      "remote-peer-id": formatId(this.#link.peerId),
      ...(error === undefined ? {} : { error }),
    });
  }
}

function rejectionReason(status: number, text: string): string {
  if (status === 200) return "the peer's version does not support this stream type";
  return `status ${status}: ${text.trim()}`;
}
