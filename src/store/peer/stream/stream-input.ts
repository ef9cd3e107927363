// Reads the socket of one incoming stream. Node's HTTP client parses the head of the response, and
// the body of a rejection. The body of an accepted stream bypasses it, because two readable streams
// and the HTTP parser cost a quiet member more CPU time per message than Raft does.
//
// Node ignores `onread` on a TLS socket that wraps another socket, which is how a host name is
// dialed (src/io/net/dial.ts). Such a stream is read through the HTTP client.

import type { ClientRequest, IncomingMessage } from "node:http";
import type { OnReadOpts } from "node:net";
import { ChunkedBody } from "./chunked-body.ts";

export interface BodyHandler {
  /** Receives the body's bytes from one read of the socket. */
  onData(data: Buffer): void;
  /** If true, `data` is valid only during the call. Otherwise the handler may keep it. */
  readonly borrowsData?: boolean;
  /** Called when the body ends or its framing is invalid. The handler must close the connection. */
  onEnd(error: Error | undefined): void;
}

const lineFeed = 0x0a;

export class StreamInput {
  /** The request whose socket uses `onread`. The owner must set it before the socket connects. */
  request: ClientRequest | undefined;
  readonly #buffer: Buffer;
  readonly #body = new ChunkedBody();
  #handler: BodyHandler | undefined;
  #readsSocket = false;

  /** The socket option that directs all received bytes to this object. */
  readonly onread: OnReadOpts;

  constructor(readBufferBytes = 64 * 1024) {
    this.#buffer = Buffer.allocUnsafeSlow(readBufferBytes);
    const callback = (count: number): boolean => {
      this.#readsSocket = true;
      const start = this.#handler === undefined ? this.#passToHttp(count) : 0;
      if (start < count) this.#readBody(start, count);
      return true;
    };
    this.onread = { buffer: this.#buffer, callback };
  }

  /** Passes the body to `handler`. Call it synchronously from the request's "response" event. */
  takeBody(response: IncomingMessage, handler: BodyHandler): void {
    const isChunked = response.headers["transfer-encoding"]?.toLowerCase() === "chunked";
    if (isChunked && this.#readsSocket) this.#handler = handler;
    else response.on("data", handler.onData);
  }

  /**
   * Feeds the HTTP parser line by line, so that it sees nothing after the head of a stream. Returns
   * the offset of the first byte that it did not get.
   */
  #passToHttp(count: number): number {
    const bytes = this.#buffer.subarray(0, count);
    let at = 0;
    while (at < count && this.#handler === undefined) {
      const end = bytes.indexOf(lineFeed, at) + 1 || count;
      const socket = this.request?.socket;
      if (socket?.destroyed === false) socket.emit("data", Buffer.from(bytes.subarray(at, end)));
      at = end;
    }
    return at;
  }

  #readBody(start: number, end: number): void {
    const handler = this.#handler as BodyHandler;
    let data: Buffer;
    try {
      data = this.#body.decode(this.#buffer, start, end, handler.borrowsData);
    } catch (error) {
      handler.onEnd(error as Error);
      return;
    }
    handler.onData(data);
    if (this.#body.isComplete) handler.onEnd(undefined);
  }
}
