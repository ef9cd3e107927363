// Forwards the HTTP requests of one site to its instances.
//
// A request counts as a connection in the pool until its response has ended, so a drain waits for
// it. Nothing is sent before the connection is established, so every request can skip an instance
// that refuses. A request without a body or side effects is also sent again in two cases: once if
// its instance drops it, and to the other generations if its instance lacks the file. During an
// update, a page from either version therefore finds its scripts.

import { once } from "node:events";
import {
  Agent,
  type ClientRequest,
  type IncomingMessage,
  type ServerResponse,
  request as startRequest,
} from "node:http";
import type { NetConnectOpts, Socket } from "node:net";
import { pipeline } from "node:stream";
import type { HostPort } from "../../base/text/address.ts";
import { UpstreamSocket } from "../../io/net/upstream-socket.ts";
import type { Clock } from "../../io/time/clock.ts";
import type { BackendPool, ConnectOptions, Upstream } from "./backend-pool.ts";
import { safeMethods } from "./http-exchanges.ts";
import { maxHeaderSize, refuse, type SiteRequest } from "./site-server.ts";
import { StickySessions } from "./sticky-sessions.ts";

/** A request with the verified facts about its client. */
export interface Exchange {
  readonly request: SiteRequest;
  readonly response: ServerResponse;
  readonly clientAddress: string;
  readonly scheme: string;
}

interface Reply {
  readonly message: IncomingMessage;
  readonly upstream: Upstream<ClientRequest>;
}

/** Shorter than the keep-alive timeouts of servers (Gunicorn has 2 s), so that this side closes. */
const idleMs = 1_000;
const otherGenerationTimeoutMs = 5_000;
const droppedFromRequests =
  /^(?:connection|content-length|keep-alive|proxy(?:-connection)?|te|trailer|upgrade|expect|forwarded|x.forwarded(?:\W.*|_.*)?|(?:x.real|x.client|true.client).ip)$/i;
const droppedFromResponses =
  /^(?:connection|content-length|keep-alive|transfer-encoding|trailer|upgrade)$/i;

export class SiteProxy {
  readonly #pool: BackendPool;
  readonly #clock: Clock;
  readonly #sessions: StickySessions;
  readonly #agent = new Agent({ keepAlive: true, timeout: idleMs });

  constructor(worker: string, { pool, clock }: { pool: BackendPool; clock: Clock }) {
    this.#pool = pool;
    this.#clock = clock;
    this.#sessions = new StickySessions(worker, clock);
    this.#agent.createConnection = (options) =>
      new UpstreamSocket().setNoDelay().connect(options as NetConnectOpts);
  }

  forward(exchange: Exchange, isSticky: boolean): void {
    const {
      request: { socket },
      response,
    } = exchange;
    const done = new AbortController();
    const finish = () => {
      socket.off("close", finish);
      done.abort("closed");
    };
    // A response that waits behind a pipelined one gets no event when the client disconnects.
    socket.setMaxListeners(0).on("close", finish);
    response.on("close", finish);
    this.#forward(exchange, isSticky, done.signal).catch(() =>
      refuse(response, 502, "The site did not send a valid response."),
    );
  }

  async #forward(exchange: Exchange, isSticky: boolean, signal: AbortSignal): Promise<void> {
    const { request, response, clientAddress, scheme } = exchange;
    const session = isSticky
      ? this.#sessions.sessionOf(clientAddress, request.headers.cookie)
      : undefined;
    const isRepeatable = safeMethods.has(request.method ?? "") && !request.hasBody;
    const first = await this.#connect(exchange, { signal, rank: session?.rank });
    if (!first) return refuse(response, 503, "The site has no ready instance.");
    const cookie = session?.pin(first.instance);
    let reply = await send(request, first).catch(async (error: unknown) => {
      const second =
        isRepeatable && (await this.#connect(exchange, { signal, avoid: first.instance }));
      if (!second) throw error;
      return send(request, second);
    });
    if (isRepeatable && isMissing(request, reply.message)) {
      reply = await this.#tryOtherGenerations(exchange, reply, signal);
    }
    relay(exchange, reply.message, cookie && scheme === "https" ? `${cookie}; Secure` : cookie);
  }

  async #tryOtherGenerations(
    exchange: Exchange,
    missing: Reply,
    signal: AbortSignal,
  ): Promise<Reply> {
    for (const only of this.#pool.otherGenerations(missing.upstream.instance)) {
      const upstream = await this.#connect(exchange, { signal, only });
      if (!upstream) continue;
      const timer = this.#clock.setTimer(otherGenerationTimeoutMs, upstream.release);
      const reply = await send(exchange.request, upstream).catch(() => undefined);
      timer.cancel();
      const status = reply?.message.statusCode ?? 0;
      if (
        reply &&
        (status < 300 || status === 304) &&
        !isMissing(exchange.request, reply.message)
      ) {
        missing.upstream.release();
        return reply;
      }
      upstream.release();
    }
    return missing;
  }

  /** The result is released when the signal aborts. */
  async #connect(exchange: Exchange, options: Omit<ConnectOptions, "onLost">) {
    const { method, url: path } = exchange.request;
    const headers = requestHeaders(exchange);
    const dial = async (address: HostPort, signal: AbortSignal) => {
      const sent = startRequest({
        ...address,
        method,
        path,
        headers,
        maxHeaderSize,
        agent: this.#agent,
      });
      sent.on("error", () => {});
      try {
        const [socket] = (await once(sent, "socket")) as [Socket];
        if (socket.connecting) await once(socket, "connect", { signal });
        return sent;
      } catch (error) {
        sent.destroy();
        throw error;
      }
    };
    let upstream: Upstream<ClientRequest> | undefined;
    let hasResponse = false;
    // The connections to a dead machine stay open. A response that has begun may still complete.
    const onLost = () => hasResponse || upstream?.release();
    upstream = await this.#pool.connectWith(dial, { ...options, onLost });
    if (!upstream) return undefined;
    upstream.connection.once("response", () => {
      hasResponse = true;
    });
    if (options.signal.aborted) upstream.release();
    else options.signal.addEventListener("abort", upstream.release);
    return upstream;
  }
}

/** Resolves when the head of the response has arrived. */
function send(request: SiteRequest, upstream: Upstream<ClientRequest>): Promise<Reply> {
  const sent = upstream.connection;
  return new Promise((resolve, reject) => {
    sent.on("response", (message) => resolve({ message, upstream }));
    sent.on("close", () => {
      // The instance may answer without reading the body, which then blocks the client.
      request.unpipe(sent).resume();
      reject();
    });
    if (request.upgrade) {
      sent.on("upgrade", (message, socket, head) => {
        socket.on("error", () => {}).unshift(head);
        resolve({ message, upstream });
      });
    }
    if (request.hasBody) request.pipe(sent);
    else sent.end();
  });
}

function relay({ request, response }: Exchange, message: IncomingMessage, cookie?: string): void {
  const { statusCode = 502, socket } = message;
  const headers = headersWithout(message, droppedFromResponses);
  if (statusCode === 101) {
    if (!request.upgrade) throw new Error("the client did not request an upgrade");
    response.writeHead(101, [...headers, ...upgradeHeaders]).flushHeaders();
    pipeline(request.socket, socket, () => {});
    pipeline(socket, request.socket, () => request.socket.destroy());
    return;
  }
  // A cookie would keep shared caches from storing the response.
  const isShared = /public|s-maxage|max-age=[1-9]/i.test(message.headers["cache-control"] ?? "");
  if (cookie && !isShared) headers.push("Set-Cookie", cookie);
  if (message.errored) throw message.errored;
  response.writeHead(statusCode, headers);
  // An event stream may send nothing but its head for a long time.
  if (!message.complete && message.readableLength === 0) response.flushHeaders();
  message.on("error", () => response.destroy()).pipe(response);
}

const upgradeHeaders = ["Connection", "Upgrade", "Upgrade", "websocket"];

function requestHeaders({ request, clientAddress, scheme }: Exchange): string[] {
  const headers = headersWithout(request, droppedFromRequests);
  const { host, "content-length": length } = request.headers;
  headers.push("X-Forwarded-For", clientAddress, "X-Real-IP", clientAddress);
  headers.push("X-Forwarded-Proto", scheme);
  // HTTP/1.0 does not require a Host header.
  headers.push(...(host === undefined ? ["Host", "localhost"] : ["X-Forwarded-Host", host]));
  if (request.upgrade) headers.push(...upgradeHeaders);
  // Node would otherwise send an empty chunked body, which some servers do not read.
  const needsLength = !safeMethods.has(request.method ?? "") && !request.hasBody && !length;
  return needsLength ? [...headers, "Content-Length", "0"] : headers;
}

/** Content-Length comes last, because Node re-encodes a Content-Disposition that follows it. */
function headersWithout({ rawHeaders, headers }: IncomingMessage, names: RegExp): string[] {
  const kept = rawHeaders.filter((_, at) => !names.test(rawHeaders[at - (at % 2)] ?? ""));
  const length = headers["content-length"];
  return length ? [...kept, "Content-Length", length] : kept;
}

/** A single-page app answers a request for a missing script with its page instead of with 404. */
function isMissing({ url = "" }: SiteRequest, { statusCode, headers }: IncomingMessage): boolean {
  const isPage = statusCode === 200 && /^text\/html/i.test(headers["content-type"] ?? "");
  return statusCode === 404 || (isPage && /^[^?]*\.(?:m?js|css|wasm)(?:\?|$)/.test(url));
}
