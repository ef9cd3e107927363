// The WebSocket of one gateway call. It presents itself as an HTTP response, as the
// grpc-websocket-proxy in etcd does: each line of the body becomes a text message, the status and
// the headers are dropped, and the end of the body closes the socket.
//
// Invariant: every byte that was received and not yet handled counts against the listener's budget
// for request bodies. That includes the incomplete message that the library is assembling.

import { type WebSocket, WebSocketServer } from "ws";
import { Wakeup } from "../../../base/async/wakeup.ts";
import type { HttpReply, HttpUpgrade } from "../../../rpc/http2/http-handler.ts";

const CloseCode = { normal: 1000, tryAgainLater: 1013 } as const;
/** Above this, `write` waits and pings go unanswered. */
const maxBufferedBytes = 64 * 1024;
/** The header and the mask of a client's ping or pong. */
const controlFrameBytes = 6;
const newline = 0x0a;

export class GatewaySocket implements HttpReply {
  onGone: (() => void) | undefined = undefined;
  readonly #socket: WebSocket;
  readonly #budget: HttpUpgrade["limits"]["bodies"];
  /** The socket is paused while this is not empty, so it holds the messages of about one read. */
  readonly #received: { readonly body: Buffer; readonly chargedBytes: number }[] = [];
  readonly #changed = new Wakeup();
  /** The bytes that were charged since the last complete message. */
  #partialBytes = 0;
  #isReading = true;
  #hasHead = false;
  #isMidMessage = false;

  /** Completes the handshake. Returns undefined if it is invalid or the client has left. */
  static accept(upgrade: HttpUpgrade): GatewaySocket | undefined {
    const server = new WebSocketServer({
      noServer: true,
      autoPong: false,
      maxPayload: upgrade.limits.maxBodyBytes,
      // The default would confirm any subprotocol.
      handleProtocols: (offered) => offered.has("Bearer") && "Bearer",
    });
    let accepted: GatewaySocket | undefined;
    server.handleUpgrade(upgrade.incoming, upgrade.incoming.socket, Buffer.alloc(0), (socket) => {
      accepted = new GatewaySocket(socket, upgrade);
    });
    return accepted;
  }

  private constructor(socket: WebSocket, { incoming, limits }: HttpUpgrade) {
    this.#socket = socket;
    this.#budget = limits.bodies;
    incoming.socket.prependListener("data", ({ length }: Buffer) => {
      if (this.#budget.tryAcquire(length)) this.#partialBytes += length;
      else this.#overload();
    });
    socket.on("message", (body: Buffer) => {
      if (!this.#isReading) return this.#release(this.#partialBytes);
      this.#received.push({ body, chargedBytes: this.#partialBytes });
      this.#partialBytes = 0;
      socket.pause();
      this.#changed.wake();
    });
    socket.on("pong", ({ length }) => this.#release(controlFrameBytes + length));
    socket.on("ping", (data) => {
      this.#release(controlFrameBytes + data.length);
      if (socket.bufferedAmount < maxBufferedBytes) socket.pong(data);
    });
    // After an error, the library closes the socket with a code that names the cause.
    socket.on("error", () => this.onGone?.());
    socket.on("close", () => {
      this.#stopReading();
      this.#release(this.#partialBytes);
      this.onGone?.();
    });
  }

  /** Yields the client's messages until the socket closes. Those after the last one taken are dropped. */
  async *messages(): AsyncGenerator<Buffer> {
    try {
      while (this.#isReading) {
        const next = this.#received.shift();
        if (next === undefined) {
          this.#socket.resume();
          await this.#changed.wait();
          continue;
        }
        try {
          yield next.body;
        } finally {
          this.#budget.release(next.chargedBytes);
        }
      }
    } finally {
      this.#stopReading();
    }
  }

  /** As with an HTTP response, a call after `head` aborts the connection. */
  send(_status: number, _headers: unknown, body: string | Uint8Array): void {
    if (this.#hasHead) return this.#socket.terminate();
    if (body.length > 0) void this.write(Buffer.from(body));
    this.end();
  }

  head(): void {
    this.#hasHead = true;
  }

  /** `chunk` is a whole line or a part of one. */
  write(chunk: Uint8Array): Promise<void> {
    const fin = chunk.at(-1) === newline;
    this.#isMidMessage = !fin;
    return new Promise((resolve) => {
      this.#socket.send(fin ? chunk.subarray(0, -1) : chunk, { binary: false, fin }, () =>
        resolve(),
      );
      if (this.#socket.bufferedAmount < maxBufferedBytes) resolve();
    });
  }

  end(): void {
    if (this.#isMidMessage) this.#socket.send("");
    this.#stopReading();
    this.#socket.close(CloseCode.normal);
  }

  /** The library would keep assembling messages while it waits for the client to confirm the close. */
  #overload(): void {
    this.#socket.close(CloseCode.tryAgainLater, "too many request bytes are in flight");
    this.#socket.terminate();
  }

  /** Drops all further messages. The socket is still read, to notice its end. */
  #stopReading(): void {
    this.#isReading = false;
    for (const { chargedBytes } of this.#received.splice(0)) this.#budget.release(chargedBytes);
    this.#socket.resume();
    this.#changed.wake();
  }

  #release(bytes: number): void {
    const released = Math.min(bytes, this.#partialBytes);
    this.#partialBytes -= released;
    this.#budget.release(released);
  }
}
