// Serves HTTP/1.1 with node:http, using etcd's limits instead of Node's. Headers may total 1 MiB.
// Idle connections never time out, because a proxy could send its next request on a connection that
// is just being closed.

import http from "node:http";
import type { PeerCertificate, TLSSocket } from "node:tls";
import { callAbortController } from "../../base/async/call-signal.ts";
import {
  limitHeaders,
  maxHeaderBytes,
  rejectionLingerMs,
} from "../../io/net/http-header-limits.ts";
import { plainAddress } from "../../io/net/tls-accept.ts";
import type { HttpDispatcher, HttpRefusal, HttpReply, HttpRequest } from "./http-handler.ts";
import type { BodyRefusal } from "./request-body.ts";

/**
 * Creates a node:http server that does not listen. The caller passes it sockets by emitting
 * "connection".
 */
export function makeHttp1Server(dispatcher: HttpDispatcher): http.Server {
  const { takesWebSockets } = dispatcher.handler;
  const server = http.createServer({
    ...(takesWebSockets && { IncomingMessage: WebSocketAwareMessage }),
    maxHeaderSize: maxHeaderBytes,
    keepAliveTimeout: 0,
    connectionsCheckingInterval: 5_000,
    // Node would reject the request without an explanation, so `serve` checks the Host header.
    requireHostHeader: false,
  });
  const endHeaders = limitHeaders(server, (status, reason) =>
    dispatcher.refusal(status, reason, {}),
  );
  let isClosed = false;
  server.on("close", () => {
    isClosed = true;
  });
  const closeIdleIfClosed = () => isClosed && server.closeIdleConnections();
  server.on("checkContinue", (incoming, response) => {
    if (!isTooLong(incoming, dispatcher)) response.writeContinue();
    server.emit("request", incoming, response);
  });
  server.on("checkExpectation", (incoming, response) => server.emit("request", incoming, response));
  server.on("request", (incoming, response) => {
    response.on("error", () => {}).on("close", closeIdleIfClosed);
    serve(incoming, response, dispatcher);
  });
  if (takesWebSockets) {
    server.on("upgrade", (incoming, socket, head) => {
      endHeaders(socket);
      socket.unshift(head);
      serveUpgrade(incoming, dispatcher);
    });
  }
  // Node starts its checks for idle and slow connections on the "listening" event.
  server.emit("listening");
  return server;
}

/**
 * Once a server listens for upgrades, Node detaches every request with an Upgrade header from its
 * parser. The others must remain ordinary requests, because curl and Java offer h2c on a POST with a
 * body. Node 20 has no option for that, but it consults this property.
 */
class WebSocketAwareMessage extends http.IncomingMessage {
  declare offersUpgrade: boolean;

  get upgrade(): boolean {
    if (!this.offersUpgrade || this.method === "CONNECT") return this.offersUpgrade;
    return this.method === "GET" && this.headers.upgrade?.toLowerCase() === "websocket";
  }

  set upgrade(offersUpgrade: boolean) {
    this.offersUpgrade = offersUpgrade;
  }
}

/** Dispatches a request for a WebSocket like any other, so that it passes the same checks. */
function serveUpgrade(incoming: http.IncomingMessage, dispatcher: HttpDispatcher): void {
  const { socket } = incoming;
  const response = new http.ServerResponse(incoming);
  response.shouldKeepAlive = false;
  response.on("error", () => {}).on("finish", () => socket.end(() => socket.destroy()));
  try {
    response.assignSocket(socket);
  } catch {
    // The client has pipelined this request behind one whose response is unfinished.
    return void socket.destroy();
  }
  const reply = new Http1Reply(response);
  const body = dispatcher.newBody();
  const request = requestOf(incoming, body.bytes, reply, { incoming, limits: dispatcher });
  dispatcher.dispatch(request, reply, body);
}

function isTooLong({ headers }: http.IncomingMessage, dispatcher: HttpDispatcher): boolean {
  return Number(headers["content-length"]) > dispatcher.maxBodyBytes;
}

function findRequestError({
  headers,
  httpVersion,
}: http.IncomingMessage): [status: number, reason: string] | undefined {
  if (httpVersion !== "1.1") return undefined;
  if (headers.host === undefined) return [400, "the Host header is missing"];
  if (headers.expect === undefined || /\b100-continue\b/i.test(headers.expect)) return undefined;
  return [417, "the Expect header must be 100-continue"];
}

function serve(
  incoming: http.IncomingMessage,
  response: http.ServerResponse,
  dispatcher: HttpDispatcher,
): void {
  const reply = new Http1Reply(response);
  const body = dispatcher.newBody();
  const refuse = (status: number, { headers, body: text }: HttpRefusal): void => {
    incoming.off("data", onData).off("end", onEnd).resume();
    const length = Buffer.byteLength(text);
    response.writeHead(status, { ...headers, connection: "close", "content-length": length });
    response.write(text);
    const timer = setTimeout(() => response.end(), rejectionLingerMs).unref();
    incoming.once("end", () => response.end());
    response.once("close", () => clearTimeout(timer));
  };
  const refuseBody = (status: BodyRefusal) =>
    refuse(status, dispatcher.bodyRefusal(status, headersOf(incoming)));
  const onData = (chunk: Buffer): void => {
    const refusal = body.add(chunk, 0, chunk.length);
    if (refusal !== undefined) refuseBody(refusal);
  };
  const onEnd = (): void => {
    if (response.destroyed) return body.release();
    dispatcher.dispatch(requestOf(incoming, body.bytes, reply), reply, body);
  };
  if (isTooLong(incoming, dispatcher)) return refuseBody(413);
  const fault = findRequestError(incoming);
  if (fault) return refuse(fault[0], dispatcher.refusal(...fault, headersOf(incoming)));
  incoming.on("data", onData).on("end", onEnd);
  incoming.on("close", () => incoming.readableEnded || body.release());
}

/** Converting a certificate costs more than a request, so each connection does it once. */
function certificateOf(socket: TLSSocket & { portalCertificate?: PeerCertificate }) {
  socket.portalCertificate ??= socket.getPeerCertificate();
  return socket.portalCertificate;
}

function requestOf(
  incoming: http.IncomingMessage,
  body: Buffer,
  reply: Http1Reply,
  upgrade?: HttpRequest["upgrade"],
): HttpRequest {
  const { socket, method = "", url: path = "" } = incoming;
  const secure = "encrypted" in socket && socket.encrypted === true;
  return {
    method,
    path,
    headers: headersOf(incoming),
    body,
    secure,
    remoteAddress: `${plainAddress(socket.remoteAddress ?? "")}:${socket.remotePort ?? 0}`,
    peerCertificate: () => (secure ? certificateOf(socket as TLSSocket) : undefined),
    get signal() {
      return reply.signal;
    },
    upgrade,
  };
}

function headersOf(incoming: http.IncomingMessage): HttpRequest["headers"] {
  const headers: Record<string, string | undefined> = {};
  for (const [name, value] of Object.entries(incoming.headers)) {
    headers[name] = Array.isArray(value) ? value.join(", ") : value;
  }
  return headers;
}

class Http1Reply implements HttpReply {
  onGone: (() => void) | undefined = undefined;
  readonly #response: http.ServerResponse;
  #abort: AbortController | undefined;
  #closeError: Error | undefined;

  constructor(response: http.ServerResponse) {
    this.#response = response;
    response.on("close", () => {
      if (response.writableFinished) return;
      this.#closeError = new Error("connection closed");
      this.#abort?.abort(this.#closeError);
      this.onGone?.();
    });
  }

  /**
   * The request's abort signal. It is created lazily because it accounts for a fifth of the cost of
   * a short request.
   */
  get signal(): AbortSignal {
    this.#abort ??= callAbortController();
    if (this.#closeError !== undefined) this.#abort.abort(this.#closeError);
    return this.#abort.signal;
  }

  send(status: number, headers: Readonly<Record<string, string>>, body: string | Uint8Array): void {
    if (this.#response.headersSent) return void this.#response.destroy();
    const length = typeof body === "string" ? Buffer.byteLength(body) : body.length;
    this.#response.writeHead(status, { ...headers, "content-length": length });
    this.#response.end(body);
  }

  head(status: number, headers: Readonly<Record<string, string>>): void {
    this.#response.writeHead(status, headers);
  }

  async write(chunk: Uint8Array): Promise<void> {
    const response = this.#response;
    if (response.write(chunk) || response.destroyed) return;
    await new Promise<void>((resolve) => {
      const done = (): void => {
        response.off("drain", done);
        response.off("close", done);
        resolve();
      };
      response.on("drain", done);
      response.on("close", done);
    });
  }

  hangUp(): void {
    this.#response.destroy();
  }

  end(): void {
    this.#response.end();
  }
}
