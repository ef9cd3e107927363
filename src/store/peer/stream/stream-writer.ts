// The sending end of one stream, which is the long-lived response to a GET from the peer. Messages
// are encoded immediately and queued in the socket, up to a limit in messages and bytes. A
// connection that makes no progress for too long is closed. The writer never blocks or throws.

import type { ServerResponse } from "node:http";
import type { Socket } from "node:net";
import { writeNow } from "../../../io/net/write-now.ts";
import type { Message } from "../../raft/message.ts";
import type { PeerLink } from "../peer-link.ts";
import { formatId } from "../peer-protocol.ts";
import {
  createStreamEncoder,
  frameBound,
  type StreamEncoder,
  type StreamKind,
} from "./stream-encoder.ts";

/** Target size of one encoded buffer. A buffer can exceed it by at most one message. */
const batchBytes = 1 << 20;

export class StreamWriter {
  readonly #link: PeerLink;
  readonly #kind: StreamKind;
  #connection: WriterConnection | undefined = undefined;

  constructor(link: PeerLink, kind: StreamKind) {
    this.#link = link;
    this.#kind = kind;
  }

  get isConnected(): boolean {
    return this.#connection !== undefined;
  }

  /**
   * Starts writing to `response`, whose headers must have been sent. Any previous connection is
   * closed.
   */
  attach(response: ServerResponse): void {
    this.#detach("replaced by a new connection");
    const { socket } = response;
    if (socket === null || socket.destroyed) return; // The peer has already disconnected.
    const connection = new WriterConnection(response, socket, createStreamEncoder(this.#kind));
    connection.progressMs = this.#link.context.clock.now();
    connection.usedMs = connection.tickedMs = connection.progressMs;
    this.#connection = connection;
    response.on("error", () => undefined); // A "close" event follows.
    response.once("close", () => {
      if (this.#connection === connection) this.#onLost("the peer closed the connection");
    });
    this.#link.status.activate();
    this.#log("info", "established TCP streaming connection with remote peer");
  }

  /**
   * Sends messages in order. Returns how many were dropped from the end because the queue is full.
   */
  send(messages: readonly Message[]): number {
    const connection = this.#connection;
    if (connection === undefined) return messages.length;
    connection.hasSent = true;
    let from = 0;
    while (from < messages.length) {
      if (this.#isFull(connection)) return messages.length - from;
      let to = from;
      let bytes = 0;
      do bytes += frameBound(messages[to++] as Message);
      while (to < messages.length && bytes < batchBytes);
      this.#write(connection, connection.encoder.encode(messages, from, to, bytes), to - from);
      from = to;
    }
    return 0;
  }

  /**
   * Sends a link heartbeat or closes a stalled connection. The transport calls this several times
   * per idle timeout.
   */
  tick(nowMs: number): void {
    const connection = this.#connection;
    if (connection === undefined) return;
    const { idleTimeoutMs } = this.#link.context.limits;
    // Any message proves to the reader that the link works, so a busy stream needs no heartbeat.
    if (connection.hasSent) connection.usedMs = connection.tickedMs;
    connection.hasSent = false;
    connection.tickedMs = nowMs;
    if (connection.queuedBytes > 0 && nowMs - connection.progressMs >= idleTimeoutMs) {
      this.#onLost(`no write completed for ${idleTimeoutMs} ms`);
    } else if (nowMs - connection.usedMs >= idleTimeoutMs / 4 && connection.queuedBytes === 0) {
      connection.usedMs = nowMs;
      this.#write(connection, connection.encoder.heartbeat, 0);
    }
  }

  /** Restarts the timeout after which a connection that completes no write is closed. */
  resetIdleTimeout(nowMs: number): void {
    if (this.#connection !== undefined) this.#connection.progressMs = nowMs;
  }

  close(): void {
    this.#detach(undefined);
  }

  #isFull(connection: WriterConnection): boolean {
    const { maxQueuedMessages, maxQueuedBytes } = this.#link.context.limits;
    return (
      connection.queuedMessages >= maxQueuedMessages || connection.queuedBytes >= maxQueuedBytes
    );
  }

  #write(connection: WriterConnection, chunk: Buffer, messages: number): void {
    this.#link.counters.sentBytes.value += chunk.length;
    // Write directly to the socket, because ServerResponse would split each chunk into four writes.
    const written = writeNow(connection.socket, chunk);
    if (written === chunk.length) return;
    const bytes = chunk.subarray(written);
    if (connection.queuedBytes === 0) connection.progressMs = this.#link.context.clock.now();
    connection.queuedBytes += bytes.length;
    connection.queuedMessages += messages;
    connection.socket.write(bytes, () => {
      connection.queuedBytes -= bytes.length;
      connection.queuedMessages -= messages;
      connection.progressMs = this.#link.context.clock.now();
    });
  }

  #onLost(reason: string): void {
    this.#link.status.deactivate(`stream ${this.#kind}`, "write", reason);
    this.#link.counters.sendFailures.value++;
    this.#detach(reason);
  }

  /** Closes the current connection. `reason` is undefined for a deliberate shutdown. */
  #detach(reason: string | undefined): void {
    const connection = this.#connection;
    if (connection === undefined) return;
    this.#connection = undefined;
    const hadQueued = connection.queuedMessages > 0;
    connection.response.destroy();
    if (reason === undefined)
      this.#log("info", "stopped TCP streaming connection with remote peer");
    else this.#log("warn", "lost TCP streaming connection with remote peer", reason);
    if (hadQueued) this.#link.context.reportUnreachable(this.#link.peerId);
  }

  #log(level: "info" | "warn", message: string, error?: string): void {
    this.#link.context.log[level](message, {
      "stream-writer-type": `stream ${this.#kind}`,
      "remote-peer-id": formatId(this.#link.peerId),
      ...(error === undefined ? {} : { error }),
    });
  }
}

/**
 * The state of one connection. Keeping it separate stops late callbacks of a closed connection from
 * affecting its successor.
 */
class WriterConnection {
  readonly response: ServerResponse;
  readonly socket: Socket;
  readonly encoder: StreamEncoder;
  queuedMessages = 0;
  queuedBytes = 0;
  /** When a write last completed, or when the queue became non-empty. */
  progressMs = 0;
  /** A time at or before the last write. It is updated on ticks, to save a clock read per write. */
  usedMs = 0;
  tickedMs = 0;
  /** Whether a message was sent since the last tick. */
  hasSent = false;

  constructor(response: ServerResponse, socket: Socket, encoder: StreamEncoder) {
    this.response = response;
    this.socket = socket;
    this.encoder = encoder;
  }
}
