// Serves HTTP/2 and HTTP/1.1 on one address. HTTP/2 is detected by ALPN or by its connection
// preface. gRPC streams go to `onGrpcStream`, and other requests go to `onPlainStream` or
// `httpHandler`.

import type http from "node:http";
import type { Duplex } from "node:stream";
import type { SecureContextOptions, TlsOptions } from "node:tls";
import type { Logger } from "../../base/log/logger.ts";
import { warningLog } from "../../base/log/text-log.ts";
import { Status } from "../../base/status.ts";
import {
  type Connection,
  connectionOver,
  type Network,
  type NetworkListener,
  noopHandler,
  systemNetwork,
} from "../../io/net/network.ts";
import type { TlsRules } from "../../io/net/tls-accept.ts";
import { type Clock, systemClock } from "../../io/time/clock.ts";
import { findHeader } from "./header-rules.ts";
import { HttpDispatcher, type HttpHandler, refuseHttp2, serveHttp2 } from "./http-handler.ts";
import { makeHttp1Server } from "./http1-server.ts";
import { ServerSession } from "./server-session.ts";
import { SessionHost } from "./session-host.ts";
import type {
  HeaderList,
  Http2Options,
  Http2Session,
  Http2Stream,
  ServerHandler,
  SessionEvents,
  StreamReceiver,
} from "./types.ts";

/** The settings of a listener that serves HTTP/2 and HTTP/1.1 on one address. */
export interface ListenOptions {
  /** The host to listen on. The default, "127.0.0.1", is reachable only from this machine. */
  readonly host?: string;
  /** The port to listen on. The default, 0, picks a free port. */
  readonly port?: number;
  /** The path of a Unix socket, used instead of host and port. */
  readonly path?: string;
  /**
   * Whether this process owns the address exclusively, instead of sharing it among `node:cluster`
   * workers. The default is true for port 0, and false otherwise.
   */
  readonly exclusive?: boolean | undefined;
  /**
   * TLS options. Use `requestCert`, `rejectUnauthorized` and `ca` for client certificates. The
   * listener sets the ALPN protocols.
   */
  readonly tls?: TlsOptions | undefined;
  /** If `tls` is set, also accepts plaintext connections. */
  readonly alsoPlain?: boolean | undefined;
  /** Hooks that authorize TLS connections and observe the rejected ones. */
  readonly tlsRules?: TlsRules | undefined;
  /** Overrides the flow-control windows and protocol limits of each connection. */
  readonly http2Options?: Http2Options;
  /** Handles requests whose content-type starts with "application/grpc". */
  readonly onGrpcStream?: ServerHandler["onStream"] | undefined;
  /**
   * Called for every other HTTP/2 request. Return a receiver to stream the body, or undefined to
   * pass the request to `httpHandler`.
   */
  readonly onPlainStream?:
    | ((
        ...request: Parameters<ServerHandler["onStream"]>
      ) => ReturnType<ServerHandler["onStream"]> | undefined)
    | undefined;
  /**
   * Handles the remaining HTTP/2 requests and all HTTP/1.1 requests. Without a handler, they get
   * status 404.
   */
  readonly httpHandler?: HttpHandler | undefined;
  /**
   * Maximum body size of a request that is not gRPC. Larger bodies get status 413. The default is 4
   * MiB.
   */
  readonly httpBodyBytesMax?: number;
  /**
   * Called for each HTTP/2 connection before its first request. Return false to close the
   * connection.
   */
  readonly onSession?: (session: Http2Session) => boolean;
  /** Callbacks for the pings and the end of each HTTP/2 connection. */
  readonly sessionEvents?: SessionEvents;
}

export interface ListenDependencies {
  readonly network?: Network;
  readonly clock?: Clock;
  /** The logger for errors of `httpHandler`. Default: they are emitted as process warnings. */
  readonly log?: Logger | undefined;
}

/** An address on which a server accepts connections, as `GrpcServer.listen` returns it. */
export interface Listener {
  /** The bound address. */
  readonly address: string;
  /** The bound port, or 0 for a Unix socket. */
  readonly port: number;
  /** The HTTP/2 connections that are open now. */
  readonly sessions: ReadonlySet<Http2Session>;
  /** Replaces the certificates used for new connections. */
  setSecureContext(options: SecureContextOptions): void;
  /**
   * Gracefully closes the current HTTP/2 connections, as `close` does, but keeps accepting new
   * ones.
   */
  drain(graceMs: number): Promise<void>;
  /**
   * Ends the HTTP/2 connections and the unfinished HTTP/1.1 requests at once, and keeps accepting.
   * GET requests over HTTP/1.1 continue, so that no health probe fails.
   *
   * @internal
   */
  disconnect(): void;
  /**
   * Stops accepting connections, gives requests `graceMs` to finish, and then closes the remaining
   * connections.
   */
  close(graceMs: number): Promise<void>;
}

/** Starts listening. Rejects if the address cannot be bound. */
export async function listen(
  options: ListenOptions,
  dependencies: ListenDependencies = {},
): Promise<Listener> {
  const listener = new HttpListener(options, dependencies);
  const tls = options.tls && { ALPNProtocols: ["h2", "http/1.1"], ...options.tls };
  const network = dependencies.network ?? systemNetwork;
  listener.listener = await network.listen({ ...options, tls }, (connection) => {
    listener.accept(connection);
  });
  return listener;
}

/** Creates a listener without an address, which serves connections that the caller has accepted. */
export function acceptor(options: ListenOptions, dependencies: ListenDependencies = {}): Acceptor {
  const listener = new HttpListener(options, dependencies);
  return {
    sessions: listener.sessions,
    accept: (stream) => listener.accept(connectionOver(stream)),
    drain: (graceMs) => listener.drain(graceMs),
    close: (graceMs) => listener.close(graceMs),
  };
}

/** Serves connections that were accepted elsewhere. */
export interface Acceptor extends Pick<Listener, "sessions" | "drain" | "close"> {
  /** Serves a connection. If it uses TLS, the handshake must be complete. */
  accept(stream: Duplex): void;
}

/** @internal */
export const notFound: HttpHandler = (_request, reply) =>
  reply.send(404, {}, "404 page not found\n");

class HttpListener implements Listener, ServerHandler {
  readonly sessions = new Set<ServerSession>();
  listener: NetworkListener | undefined = undefined;
  readonly #options: ListenOptions;
  readonly #host: SessionHost;
  readonly #http1: http.Server;
  readonly #http1Sockets = new Set<Duplex>();
  /** The number of unfinished requests other than GET on each HTTP/1.1 socket. A WebSocket counts as one. */
  readonly #http1Calls = new WeakMap<Duplex, number>();
  /** Connections whose protocol has not been detected yet. */
  readonly #sniffing = new Set<Connection>();
  readonly #dispatcher: HttpDispatcher;
  /**
   * Caches whether the last header list was gRPC, because requests usually repeat the same list.
   */
  #lastHeaders: HeaderList | undefined = undefined;
  #lastIsGrpc = false;
  #closing = false;

  constructor(options: ListenOptions, dependencies: ListenDependencies) {
    const { clock = systemClock, log = warningLog(clock) } = dependencies;
    this.#options = options;
    this.#host = new SessionHost(clock);
    this.#dispatcher = new HttpDispatcher(
      { handler: options.httpHandler ?? notFound, maxBodyBytes: options.httpBodyBytesMax },
      { clock, log },
    );
    this.#http1 = makeHttp1Server(this.#dispatcher);
    if (options.httpHandler?.takesWebSockets)
      this.#http1.prependListener("upgrade", (_, socket) => this.#http1Calls.set(socket, 1));
    this.#http1.on("request", ({ method, socket }, response) => {
      if (method === "GET") return;
      const add = (n: number) =>
        this.#http1Calls.set(socket, (this.#http1Calls.get(socket) ?? 0) + n);
      add(1);
      response.on("close", () => add(-1));
    });
  }

  get address(): string {
    return this.listener?.address ?? "";
  }

  get port(): number {
    return this.listener?.port ?? 0;
  }

  setSecureContext(options: SecureContextOptions): void {
    this.listener?.setSecureContext(options);
  }

  accept(connection: Connection): void {
    if (this.#closing) return connection.destroy();
    if (connection.protocol === "h2") {
      this.#startHttp2(connection);
      return;
    }
    if (connection.protocol === "http/1.1") return this.#startHttp1(connection, Buffer.alloc(0));
    this.#sniffing.add(connection);
    const timer = this.#host.clock.setTimer(10_000, () => connection.destroy(), { unref: true });
    const stopSniffing = (): void => {
      timer.cancel();
      this.#sniffing.delete(connection);
    };
    const onClose = (): void => {
      stopSniffing();
      connection.destroy();
    };
    let seen: Buffer | undefined;
    const onData = (chunk: Buffer): void => {
      seen = seen === undefined ? chunk : Buffer.concat([seen, chunk]);
      if (seen.length < prefixBytes) return;
      stopSniffing();
      const prefix = seen.toString("latin1", 0, prefixBytes);
      if (prefix === "PRI ") this.#startHttp2(connection)?.onData(seen);
      else if (http1Prefixes.includes(prefix)) this.#startHttp1(connection, seen);
      else this.#closeUnknown(connection);
    };
    connection.handler = { onData, onWritable() {}, onEnd: onClose, onClose };
  }

  /** Closes a connection with an unknown protocol, without a response. */
  #closeUnknown(connection: Connection): void {
    const destroy = (): void => connection.destroy();
    const timer = this.#host.clock.setTimer(1_000, destroy, { unref: true });
    connection.handler = { ...noopHandler, onEnd: destroy, onClose: () => timer.cancel() };
    connection.end();
  }

  #startHttp2(connection: Connection): ServerSession | undefined {
    const session = new ServerSession(connection, this, this.#options.http2Options, this.#host);
    this.sessions.add(session);
    if (this.#options.onSession?.(session) === false) {
      session.destroy();
      return undefined;
    }
    return session;
  }

  #startHttp1(connection: Connection, seen: Buffer): void {
    const socket = connection.handOver(seen);
    this.#http1Sockets.add(socket);
    socket.once("close", () => this.#http1Sockets.delete(socket));
    socket.on("error", () => {});
    this.#http1.emit("connection", socket);
    // handOver paused the socket so that no data would be lost.
    socket.resume();
  }

  onStream(stream: Http2Stream, headers: HeaderList, endStream: boolean): StreamReceiver {
    if (headers !== this.#lastHeaders) {
      this.#lastHeaders = headers;
      this.#lastIsGrpc = this.#options.onGrpcStream !== undefined && isGrpc(headers);
    }
    if (this.#lastIsGrpc) {
      const onGrpcStream = this.#options.onGrpcStream as ServerHandler["onStream"];
      return onGrpcStream(stream, headers, endStream);
    }
    const receiver = this.#options.onPlainStream?.(stream, headers, endStream);
    return receiver ?? serveHttp2(stream, headers, endStream, this.#dispatcher);
  }

  refuseHeaders(stream: Http2Stream, headers: HeaderList, status: number, reason: string): void {
    if (!isGrpc(headers)) return refuseHttp2(stream, headers, status, reason, this.#dispatcher);
    const outcome = ["grpc-status", String(Status.RESOURCE_EXHAUSTED), "grpc-message", reason];
    stream.sendHeaders([":status", "200", "content-type", "application/grpc", ...outcome], true);
  }

  onPing(session: Http2Session): void {
    this.#options.sessionEvents?.onPing?.(session);
  }

  onClose(session: Http2Session, error: Error | undefined): void {
    this.sessions.delete(session as ServerSession);
    this.#options.sessionEvents?.onClose?.(session, error);
  }

  disconnect(): void {
    for (const session of this.sessions) session.disconnect();
    for (const socket of this.#http1Sockets) if (this.#http1Calls.get(socket)) socket.destroy();
  }

  async drain(graceMs: number): Promise<void> {
    await Promise.all([...this.sessions].map((session) => session.shutdown(graceMs)));
  }

  async close(graceMs: number): Promise<void> {
    this.#closing = true;
    await this.listener?.close();
    for (const connection of this.#sniffing) connection.destroy();
    const graceTimer = this.#host.clock.setTimer(graceMs, () => {
      for (const socket of this.#http1Sockets) socket.destroy();
    });
    const http1Done = [...this.#http1Sockets].map(
      (socket) => new Promise<void>((resolve) => socket.once("close", () => resolve())),
    );
    // Close idle keep-alive connections, and stop Node's timer that checks connections.
    this.#http1.close();
    this.#http1.closeIdleConnections();
    await Promise.all([this.drain(graceMs), ...http1Done]);
    graceTimer.cancel();
  }
}

function isGrpc(headers: HeaderList): boolean {
  return findHeader(headers, "content-type")?.startsWith("application/grpc") ?? false;
}

/** Without ALPN, the first bytes of a connection identify its protocol. */
const prefixBytes = 4;
const http1Prefixes = ["GET ", "HEAD", "POST", "PUT ", "DELE", "OPTI", "PATC", "CONN", "TRAC"];
