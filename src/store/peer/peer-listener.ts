// Listens on one peer address for HTTP/1.1, optionally with mutual TLS. Requests under /raft go to
// the PeerServer, and all others go to the HTTP handler. Certificates and allowed names can be
// replaced at runtime, which affects only new connections.

import { once } from "node:events";
import http, { type IncomingMessage, type ServerResponse } from "node:http";
import https from "node:https";
import type { AddressInfo, Socket } from "node:net";
import type { DetailedPeerCertificate, TLSSocket, TlsOptions } from "node:tls";
import { gracePeriod } from "../../base/log/grace-period.ts";
import type { Logger } from "../../base/log/logger.ts";
import { addressToBind } from "../../io/dns/host-names.ts";
import { followClusterWorker } from "../../io/net/cluster-worker.ts";
import { keepDescriptorReserve } from "../../io/net/descriptor-reserve.ts";
import { tcpKeepAliveMs } from "../../io/net/dial.ts";
import { limitHeaders, maxHeaderBytes } from "../../io/net/http-header-limits.ts";
import type { NetworkAddress } from "../../io/net/network.ts";
import { RejectionLog } from "../../io/net/rejection-log.ts";
import {
  certificateRejectedReason,
  describeRejected,
  observeHandshakes,
  peerCertificateOf,
  plainAddress,
  type RejectedConnection,
} from "../../io/net/tls-accept.ts";
import { setServerContext, trustIntermediates } from "../../io/net/tls-trust.ts";
import { systemClock } from "../../io/time/clock.ts";
import { handshakeTimeoutMs } from "./peer-dialer.ts";
import { paths } from "./peer-protocol.ts";
import { type PeerServer, readBody } from "./peer-server.ts";

/** The limits for the body of a request outside /raft. */
const bodyLimits = { idleTimeoutMs: 5000, maxMessageBytes: 4 << 20 };
const maxConnections = 1024;
/**
 * How long a rejected connection stays open, so that the peer can send a request and receive the
 * reason.
 */
const rejectedLingerMs = 1000;

/** A request for a peer endpoint outside /raft, with its complete body. */
export interface PeerHttpRequest {
  readonly method: string;
  readonly path: string;
  readonly query: URLSearchParams;
  readonly headers: Readonly<Record<string, string | undefined>>;
  readonly body: Buffer;
  readonly secure: boolean;
}

export interface PeerHttpReply {
  readonly status: number;
  readonly headers: Readonly<Record<string, string>>;
  readonly body: string | Uint8Array;
}

/** Handles the peer endpoints outside /raft. If it throws or rejects, the reply has status 500. */
export type PeerHttpHandler = (request: PeerHttpRequest) => PeerHttpReply | Promise<PeerHttpReply>;

export interface PeerListenTls {
  /**
   * The certificate and key. Mutual TLS also needs `requestCert`, `rejectUnauthorized` and `ca`.
   */
  readonly options: TlsOptions;
  /** Called before each handshake. The callback can reload certificates with `setTls`. */
  readonly onHandshake?: () => void;
  /**
   * Checks a verified client certificate. Resolves to the reason for rejecting the peer, or to
   * undefined to accept it. Without this callback, every peer is accepted.
   */
  readonly refuses?: (
    certificate: DetailedPeerCertificate | undefined,
    remoteAddress: string,
  ) => Promise<string | undefined>;
  /** Returns true if the peer's rejection may end once DNS has published its address. */
  readonly mayAwaitDns?: (certificate: DetailedPeerCertificate | undefined) => boolean;
}

/** Port 0 picks a free port. */
export interface PeerListenOptions extends NetworkAddress {
  readonly tls?: PeerListenTls | undefined;
  /** Undefined until the member has started. Endpoints outside /raft are served before that. */
  readonly server: PeerServer | undefined;
  readonly httpHandler?: PeerHttpHandler;
  readonly log: Logger;
}

export class PeerListener {
  /** The server for requests under /raft. Those requests get status 503 until it is set. */
  server: PeerServer | undefined;
  readonly #http: http.Server | https.Server;
  readonly #httpHandler: PeerHttpHandler;
  readonly #log: Logger;
  readonly #rejections: RejectionLog;
  readonly #awaitingDnsLevel = gracePeriod(90_000);
  /**
   * The result of the certificate check for each connection that is still being checked or was
   * rejected. Requests can arrive right after the handshake and must wait for this result.
   */
  readonly #admissions = new WeakMap<Socket, Promise<boolean>>();
  /**
   * All open sockets, including those still in the TLS handshake, which the HTTP server does not
   * track.
   */
  readonly #sockets = new Set<Socket>();
  /** TLS connections that have not sent a request yet. */
  readonly #unusedSockets = new WeakSet<Socket>();
  #tls: PeerListenTls | undefined;

  private constructor(options: PeerListenOptions) {
    this.server = options.server;
    this.#httpHandler = options.httpHandler ?? notFound;
    this.#log = options.log.named("peer/listener");
    const message = "rejected connection on peer endpoint";
    this.#rejections = new RejectionLog(this.#log, message, systemClock);
    this.#tls = options.tls;
    const limits: http.ServerOptions = {
      requestTimeout: 0, // Snapshots can take long, so only idle timeouts apply.
      maxHeaderSize: maxHeaderBytes,
      headersTimeout: handshakeTimeoutMs,
      connectionsCheckingInterval: handshakeTimeoutMs / 2,
      keepAlive: true,
      keepAliveInitialDelay: tcpKeepAliveMs,
      noDelay: true,
    };
    const onRequest = (request: IncomingMessage, response: ServerResponse): void =>
      this.#onRequest(request, response);
    this.#http =
      options.tls === undefined
        ? http.createServer(limits, onRequest)
        : https.createServer(
            { ...options.tls.options, ...limits, handshakeTimeout: handshakeTimeoutMs },
            onRequest,
          );
    this.#http.maxConnections = maxConnections;
    limitHeaders(this.#http);
    this.#http.on("connection", (socket: Socket) => {
      this.#sockets.add(socket);
      socket.once("close", () => this.#sockets.delete(socket));
    });
    this.#http.on("secureConnection", (socket: TLSSocket) => this.#admit(socket));
    if (!(this.#http instanceof https.Server)) return;
    trustIntermediates(this.#http, options.tls?.options ?? {});
    observeHandshakes(this.#http, {
      onHandshake: () => this.#tls?.onHandshake?.(),
      onRejected: (rejected) => this.#reportLost(rejected),
    });
  }

  /** Starts listening. Rejects if the address cannot be bound. */
  static async open(options: PeerListenOptions): Promise<PeerListener> {
    const { port = 0, path } = options;
    const host = await addressToBind(options.host ?? "");
    const listener = new PeerListener(options);
    keepDescriptorReserve(listener.#http, "peers", (rejected) =>
      listener.#rejections.report(rejected),
    );
    const target = path === undefined ? { port, ...(host ? { host } : {}) } : { path };
    await once(listener.#http.listen({ ...target, exclusive: true }), "listening");
    listener.#http.on("error", (error) => listener.#log.error("peer listener failed", { error }));
    followClusterWorker(listener.#http);
    return listener;
  }

  /** The bound port, or 0 for a Unix socket. */
  get port(): number {
    const address = this.#http.address() as AddressInfo | string | null;
    return address === null || typeof address === "string" ? 0 : address.port;
  }

  /**
   * Sets the certificates and certificate check for new connections. The listener must have been
   * opened with TLS.
   */
  setTls(tls: PeerListenTls): void {
    this.#tls = tls;
    if (this.#http instanceof https.Server) setServerContext(this.#http, tls.options);
  }

  /**
   * Stops listening and closes all connections, because peer streams would otherwise stay open
   * indefinitely.
   */
  async close(): Promise<void> {
    const closed = new Promise<void>((resolve) => this.#http.close(() => resolve()));
    this.#http.closeAllConnections();
    for (const socket of this.#sockets) socket.destroy();
    await closed;
  }

  /** Logs a connection that ended before its first request, unless `close` ended it. */
  #reportLost(connection: RejectedConnection): void {
    if (this.#http.listening) this.#rejections.report(connection);
  }

  #admit(socket: TLSSocket): void {
    this.#unusedSockets.add(socket);
    socket.once("close", () => {
      if (this.#unusedSockets.has(socket))
        this.#reportLost(describeRejected(socket, certificateRejectedReason));
    });
    const refuses = this.#tls?.refuses;
    if (refuses === undefined) return;
    const certificate = peerCertificateOf(socket, true);
    // Strip the zone from a link-local address, because certificates do not include it.
    const decision = refuses(
      certificate,
      plainAddress(socket.remoteAddress ?? "").replace(/%.*/, ""),
    )
      .catch((error: unknown) => String(error))
      .then((reason) => {
        if (reason === undefined) this.#admissions.delete(socket);
        else this.#reject(socket, reason, this.#tls?.mayAwaitDns?.(certificate));
        return reason === undefined;
      });
    this.#admissions.set(socket, decision);
  }

  #reject(socket: TLSSocket, reason: string, mayAwaitDns = false): void {
    this.#unusedSockets.delete(socket);
    const level = mayAwaitDns ? this.#awaitingDnsLevel(systemClock.now()) : "warn";
    this.#rejections.report(describeRejected(socket, reason), level);
    const destroy = (): void => void socket.destroy();
    const timer = systemClock.setTimer(rejectedLingerMs, destroy, { unref: true });
    socket.once("close", () => timer.cancel());
  }

  #onRequest(request: IncomingMessage, response: ServerResponse): void {
    this.#unusedSockets.delete(request.socket);
    const admission = this.#admissions.get(request.socket);
    if (admission === undefined) return this.#handle(request, response);
    void admission.then((isAdmitted) => {
      if (isAdmitted) return this.#handle(request, response);
      // Node cannot send a TLS alert after the handshake, so the reply carries the alert's text
      // instead.
      response.writeHead(401, { "Content-Type": "text/plain", Connection: "close" });
      response.end("remote error: tls: bad certificate\n");
    });
  }

  #handle(request: IncomingMessage, response: ServerResponse): void {
    const isRaft = request.url === "/raft" || request.url?.startsWith("/raft/");
    if (isFromBrowser(request)) {
      response.writeHead(403, { "Content-Type": "text/plain", Connection: "close" });
      response.end("The peer port does not serve web pages. Use a client URL.\n");
    } else if (isRaft && this.server === undefined) {
      response.writeHead(503, { "Content-Type": "text/plain" }).end("the member is starting\n");
    } else if (this.server?.handle(request, response) !== true) {
      void this.#serve(request, response);
    }
  }

  async #serve(request: IncomingMessage, response: ServerResponse): Promise<void> {
    response.on("error", () => undefined);
    request.on("error", () => undefined);
    const body = await readBody(systemClock, request, bodyLimits);
    const reply =
      body === undefined
        ? { status: 413, headers: {}, body: "" }
        : await this.#reply(request, body).catch((error: unknown) => {
            this.#log.warn("failed to handle a peer HTTP request", { path: request.url, error });
            return { status: 500, headers: {}, body: "Internal Server Error\n" };
          });
    if (response.destroyed) return;
    if (body === undefined) response.setHeader("Connection", "close");
    response.writeHead(reply.status, reply.headers).end(reply.body);
  }

  async #reply(request: IncomingMessage, body: Buffer): Promise<PeerHttpReply> {
    const [path = "/", query = ""] = (request.url ?? "/").split("?", 2);
    return this.#httpHandler({
      method: request.method ?? "GET",
      path,
      query: new URLSearchParams(query),
      headers: request.headers as Readonly<Record<string, string | undefined>>,
      body,
      secure: this.#tls !== undefined,
    });
  }
}

/**
 * Returns true for a browser's request that could change something. After DNS rebinding, a page can
 * set all of a peer's headers. The browser then adds Origin to a POST, but not to the GET that takes
 * over a Raft stream. It adds Accept-Language to both, which no member sends.
 */
function isFromBrowser({ headers, url = "" }: IncomingMessage): boolean {
  if (headers.origin !== undefined) return true;
  return url.startsWith(paths.streamPrefix) && headers["accept-language"] !== undefined;
}

const notFound: PeerHttpHandler = () => ({
  status: 404,
  headers: { "Content-Type": "text/plain; charset=utf-8" },
  body: "404 page not found\n",
});
