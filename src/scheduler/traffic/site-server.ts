// Reads the HTTP/1.1 requests of sites from accepted connections, and passes them to a handler.

import { createServer, IncomingMessage, ServerResponse } from "node:http";
import type { Socket } from "node:net";
import type { Connection } from "../../io/net/network.ts";

/** For a WebSocket handshake, the handler may take over the request's socket. */
export type RequestHandler = (request: SiteRequest, response: ServerResponse) => void;

export interface ClientConnection {
  /** Closes the connection at a moment at which that loses no request. */
  endWhenIdle(): void;
  destroy(): void;
}

export const maxHeaderSize = 65_536;
/** Exceeds the usual keep-alive timeouts of clients and load balancers, so that they close first. */
const keepAliveTimeout = 120_000;

export class SiteServer {
  readonly #handlers = new Map<object, RequestHandler>();
  // An upload may take any time.
  readonly #server = createServer({
    IncomingMessage: SiteRequest,
    maxHeaderSize,
    keepAliveTimeout,
    requestTimeout: 0,
    headersTimeout: 60_000,
  });

  constructor() {
    const handle: RequestHandler = (request, response) =>
      this.#handlers.get(request.socket)?.(request, response);
    this.#server.on("request", handle).on("upgrade", (request, socket, head) => {
      const response = new ServerResponse(request);
      try {
        response.assignSocket(socket as Socket);
      } catch {
        // The handshake was pipelined behind a request that has no response yet.
        return void socket.destroy();
      }
      socket.unshift(head);
      // Without this, a client that leaves during the handshake would not be noticed.
      socket.once("end", () => response.headersSent || socket.destroy());
      socket.on("drain", () => response.emit("drain"));
      response.shouldKeepAlive = false;
      response.once("finish", () => request.socket.destroySoon());
      handle(request, response);
    });
    // Node drops the headers beyond its default count, which may include the body's length.
    this.#server.maxHeadersCount = 0;
  }

  serve(
    client: Connection,
    handler: RequestHandler,
    onClose: (connection: ClientConnection) => void,
  ): ClientConnection {
    // Node reads headers as Latin-1, but `flushHeaders` writes them in the default encoding.
    const socket = client.handOver(Buffer.alloc(0)).setDefaultEncoding("latin1");
    let isEnding = false;
    const connection = {
      endWhenIdle() {
        isEnding = true;
      },
      destroy: () => void socket.destroy(),
    };
    // This event starts the timer that enforces `headersTimeout`, and `close` stops it.
    if (this.#handlers.size === 0) this.#server.emit("listening");
    this.#handlers.set(socket, (request, response) => {
      if (isEnding) response.shouldKeepAlive = false;
      if (request.url?.startsWith("/")) return handler(request, response);
      refuse(response, 400, "The request target must be a path.");
    });
    socket.once("close", () => {
      this.#handlers.delete(socket);
      if (this.#handlers.size === 0) this.#server.close();
      onClose(connection);
    });
    this.#server.emit("connection", socket);
    socket.resume();
    return connection;
  }
}

export class SiteRequest extends IncomingMessage {
  get hasBody(): boolean {
    return "transfer-encoding" in this.headers || Number(this.headers["content-length"]) > 0;
  }

  /**
   * Node reads this to decide whether the connection leaves HTTP/1.1. Only WebSockets may, because
   * the requests in a tunnel such as h2c could carry forged forwarding headers.
   */
  get upgrade(): boolean {
    return (
      this.method === "GET" && !this.hasBody && /^websocket$/i.test(this.headers.upgrade ?? "")
    );
  }

  set upgrade(_: boolean) {}
}

/** Answers with an error of the forwarder's own, or aborts a response that has begun. */
export function refuse(response: ServerResponse, status: number, text: string): void {
  if (response.headersSent) return void response.destroy();
  const headers = {
    "Content-Type": "text/plain",
    "Cache-Control": "no-store",
    Connection: "close",
  };
  response.writeHead(status, headers).end(`${text}\n`);
}
