// HTTP/1.1 by node:http, with etcd's limits in the place of Node's: headers of a mebibyte, and no end to an idle
// connection, since a proxy would send its next request into one that is just being closed.

import http from "node:http";
import type { Duplex } from "node:stream";
import type { TLSSocket } from "node:tls";
import { ByteBudget } from "../../base/byte-budget.ts";
import { callAbortController } from "../../base/call-signal.ts";
import { plainAddress } from "../../io/tls-door.ts";
import type { HttpEntrance, HttpReply, HttpRequest } from "./http-handler.ts";
import type { BodyRefusal } from "./request-body.ts";

/** Go adds a page to what it promises. */
const headBytesMax = (1 << 20) + 4096;
/** One read of a socket, which may bring the start of the body as well. */
const uncountedHeadBytes = 64 << 10;
const allHeadsBytesMax = 64 << 20;
/** Most clients read a refusal only when they have sent everything; closed sooner, they see a broken pipe. */
const farewellMs = 10_000;

/** A node:http server without a socket of its own: connections are emitted into it. */
export function makeHttp1Server(entrance: HttpEntrance): http.Server {
  const server = http.createServer({ maxHeaderSize: headBytesMax, keepAliveTimeout: 0 });
  const budget = new ByteBudget(allHeadsBytesMax);
  const heads = new WeakMap<Duplex, Heads>();
  let isClosed = false;
  server.on("close", () => {
    isClosed = true;
  });
  const closeIfOver = () => isClosed && server.closeIdleConnections();
  server.on("connection", (socket) => heads.set(socket, new Heads(socket, budget, entrance)));
  server.on("clientError", (error, socket) => heads.get(socket)?.refuse(...judge(error)));
  server.on("checkContinue", (incoming, response) => {
    if (!isTooLong(incoming, entrance)) response.writeContinue();
    server.emit("request", incoming, response);
  });
  server.on("request", (incoming, response) => {
    heads.get(incoming.socket)?.onRequest(response);
    response.on("error", () => {}).on("close", closeIfOver);
    serve(incoming, response, entrance);
  });
  // node starts its watch over idle and slow connections when a server begins to listen.
  server.emit("listening");
  return server;
}

/** Counts the long headers of one connection among those of all, from their first byte until they are answered. */
class Heads {
  readonly #socket: Duplex;
  readonly #budget: ByteBudget;
  readonly #entrance: HttpEntrance;
  #last: http.ServerResponse | undefined;
  #comingBytes = 0;
  #takenBytes = 0;

  constructor(socket: Duplex, budget: ByteBudget, entrance: HttpEntrance) {
    this.#socket = socket;
    this.#budget = budget;
    this.#entrance = entrance;
    socket.prependListener("data", (chunk: Buffer) => this.#onData(chunk.length));
    socket.once("close", () => this.#release());
  }

  onRequest(response: http.ServerResponse): void {
    this.#last = response;
    this.#comingBytes = 0;
    if (this.#takenBytes > 0)
      response.once("close", () => this.#last === response && this.#release());
  }

  /** Of what never became a request. */
  refuse(status: number, reason: string): void {
    const socket = this.#socket;
    // The parser repeats its error for all that follows, and keeps none of it.
    if (socket.writableEnded) return;
    const isAnswering = this.#last?.headersSent && !this.#last.writableEnded;
    if (!socket.writable || isAnswering) return void socket.destroy();
    const { headers, body } = this.#entrance.refusal(status, reason, {});
    const all = { ...headers, connection: "close", "content-length": Buffer.byteLength(body) };
    const lines = Object.entries(all).map(([name, value]) => `${name}: ${value}\r\n`);
    socket.end(`HTTP/1.1 ${status} ${http.STATUS_CODES[status]}\r\n${lines.join("")}\r\n${body}`);
    if (status === 431) setTimeout(() => socket.destroy(), farewellMs).unref();
    else socket.destroy();
  }

  #onData(bytes: number): void {
    if (this.#last?.req.complete === false || this.#socket.writableEnded) return;
    this.#comingBytes += bytes;
    if (this.#comingBytes <= uncountedHeadBytes) return;
    if (this.#budget.take(bytes)) this.#takenBytes += bytes;
    else this.refuse(503, "too many bytes of headers are under way; try again");
  }

  #release(): void {
    this.#budget.give(this.#takenBytes);
    this.#takenBytes = 0;
  }
}

function judge({ code, message }: NodeJS.ErrnoException): [status: number, reason: string] {
  if (code === "HPE_HEADER_OVERFLOW") return [431, "the headers are larger than 1 MiB"];
  if (code === "ERR_HTTP_REQUEST_TIMEOUT") return [408, "the request did not arrive in time"];
  return [400, message];
}

function isTooLong({ headers }: http.IncomingMessage, entrance: HttpEntrance): boolean {
  return Number(headers["content-length"]) > entrance.bodyBytesMax;
}

function serve(
  incoming: http.IncomingMessage,
  response: http.ServerResponse,
  entrance: HttpEntrance,
): void {
  const reply = new Http1Reply(response);
  const body = entrance.newBody();
  const refuse = (status: BodyRefusal): void => {
    incoming.off("data", onData).off("end", onEnd).resume();
    const { headers, body: text } = entrance.bodyRefusal(status, headersOf(incoming));
    const length = Buffer.byteLength(text);
    response.writeHead(status, { ...headers, connection: "close", "content-length": length });
    response.write(text);
    const timer = setTimeout(() => response.end(), farewellMs).unref();
    incoming.once("end", () => response.end());
    response.once("close", () => clearTimeout(timer));
  };
  const onData = (chunk: Buffer): void => {
    const refusal = body.add(chunk, 0, chunk.length);
    if (refusal !== undefined) refuse(refusal);
  };
  const onEnd = (): void => {
    if (response.destroyed) return body.release();
    const { socket, method = "", url: path = "" } = incoming;
    const secure = "encrypted" in socket && socket.encrypted === true;
    const request: HttpRequest = {
      method,
      path,
      headers: headersOf(incoming),
      body: body.bytes,
      secure,
      remoteAddress: `${plainAddress(socket.remoteAddress ?? "")}:${socket.remotePort ?? 0}`,
      peerCertificate: () => (secure ? (socket as TLSSocket).getPeerCertificate() : undefined),
      get signal() {
        return reply.signal;
      },
    };
    entrance.answer(request, reply, body);
  };
  if (isTooLong(incoming, entrance)) return refuse(413);
  incoming.on("data", onData).on("end", onEnd);
  incoming.on("close", () => incoming.readableEnded || body.release());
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
  #gone: Error | undefined;

  constructor(response: http.ServerResponse) {
    this.#response = response;
    response.on("close", () => {
      if (response.writableFinished) return;
      this.#gone = new Error("connection closed");
      this.#abort?.abort(this.#gone);
      this.onGone?.();
    });
  }

  /** Made when it is asked for: it is a fifth of what a short request costs. */
  get signal(): AbortSignal {
    this.#abort ??= callAbortController();
    if (this.#gone !== undefined) this.#abort.abort(this.#gone);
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

  end(): void {
    this.#response.end();
  }
}
