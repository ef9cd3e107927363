// Byte connections as an input: TCP, TLS and unix sockets behind one small interface, so that the
// protocols above can run on an in-memory pair in tests and in the simulator. One write is under way
// at a time; nothing is queued here, so the owner's bound is the bound.

import net from "node:net";
import type { Duplex } from "node:stream";
import type tls from "node:tls";
import { addressToBind } from "../dns/host-names.ts";
import { nodeTls } from "../node-modules.ts";
import { followClusterWorker } from "./cluster-worker.ts";
import { keepDescriptorReserve } from "./descriptor-reserve.ts";
import { abortReason, dial, tcpKeepAliveMs, wrapOrClose } from "./dial.ts";
import {
  describeRejected,
  detectTls,
  observeHandshakes,
  peerCertificateOf,
  socketAddress,
  type TlsRules,
} from "./tls-accept.ts";
import { normalizeTlsOptions, setServerContext, trustIntermediates } from "./tls-trust.ts";

/** What a connection tells its owner. Calls never come from inside a call to the connection. */
export interface ConnectionHandler {
  /** Bytes that came. The chunk is never overwritten. */
  onData(chunk: Buffer): void;
  /** The write that returned false is done. */
  onWritable(): void;
  /** The peer will send no more. */
  onEnd(): void;
  /** Once, at last. `error` is undefined after an orderly end. */
  onClose(error: Error | undefined): void;
}

export interface Connection {
  handler: ConnectionHandler;
  /** "address:port", "[address]:port", or "unix:". */
  readonly remoteAddress: string;
  readonly localAddress: string;
  /** What ALPN chose; "" without TLS or without agreement. */
  readonly protocol: string;
  readonly secure: boolean;
  /** The peer's certificate; undefined without TLS or when it showed none. */
  peerCertificate(): tls.PeerCertificate | undefined;
  /**
   * Hands bytes to the operating system. True: all taken, the buffer is the caller's again. False: the
   * buffer is in use, and no other write is allowed, until onWritable.
   */
  write(bytes: Uint8Array): boolean;
  /** No onData until resume. */
  pause(): void;
  resume(): void;
  /** Sends what is under way, then FIN. */
  end(): void;
  /** Closes at once. */
  destroy(error?: Error): void;
  /** Gives the connection away as a Node stream, with `seen` put back in front. The handler hears nothing more. */
  handOver(seen: Buffer): Duplex;
}

export interface NetworkAddress {
  readonly host?: string;
  readonly port?: number;
  /** A unix socket instead of host and port. */
  readonly path?: string;
}

export interface NetworkListenOptions extends NetworkAddress {
  readonly backlog?: number;
  /**
   * Whether the address belongs to this process alone. Without it, the workers of `node:cluster` that listen on the same
   * address share one socket and each gets some of the connections. That includes port 0, for which all get the same port.
   * Set it for every listener whose address identifies one process. Default: true for port 0, otherwise false.
   */
  readonly exclusive?: boolean | undefined;
  /** Other users of the machine may connect to the unix socket, if they reach its folder. */
  readonly isOpenToAll?: boolean;
  /** TLS; also client certificates (`requestCert`, `rejectUnauthorized`, `ca`) and `ALPNProtocols`. */
  readonly tls?: tls.TlsOptions | undefined;
  /** Connections without TLS are taken as well: the first byte tells. Only with `tls`. */
  readonly alsoPlain?: boolean | undefined;
  readonly tlsRules?: TlsRules | undefined;
  /** After so long a silence the system asks whether the peer is still there. Default: 30 s. */
  readonly keepAliveMs?: number | undefined;
}

export interface NetworkConnectOptions extends NetworkAddress {
  readonly tls?: tls.ConnectionOptions | undefined;
  /** Gives up when it aborts. */
  readonly signal?: AbortSignal | undefined;
  /** The connection does not keep the process alive. */
  readonly unref?: boolean;
}

export interface NetworkListener {
  /** "address:port", "[address]:port" or "unix:path" as bound. */
  readonly address: string;
  /** The bound port; 0 for a unix socket. */
  readonly port: number;
  /** New certificates for connections to come. Only with TLS. */
  setSecureContext(options: tls.SecureContextOptions): void;
  /** Accepts no more. Connections stay. */
  close(): Promise<void>;
}

export interface Network {
  /** Rejects when the address can not be bound. `onConnection` must set the connection's handler at once. */
  listen(
    options: NetworkListenOptions,
    onConnection: (connection: Connection) => void,
  ): Promise<NetworkListener>;
  /** Resolves when connected (and, with TLS, verified). */
  connect(options: NetworkConnectOptions): Promise<Connection>;
}

const defaultBacklog = 4_096;
const tlsHandshakeTimeoutMs = 10_000;

/** The machine's network. */
export const systemNetwork: Network = {
  async listen(options, onConnection) {
    const target = await listenTarget(options);
    const acceptor =
      options.tls === undefined
        ? plainAcceptor(options, onConnection)
        : tlsAcceptor(options, onConnection);
    const { server } = acceptor;
    keepDescriptorReserve(server, "clients", options.tlsRules?.onRejected);
    return new Promise((resolve, reject) => {
      server.once("error", reject);
      server.listen(target, () => {
        server.off("error", reject);
        // Errors of accept (out of file descriptors) must not end the process.
        server.on("error", () => {});
        if (target.exclusive) followClusterWorker(server);
        resolve(new SocketListener(acceptor, options.path));
      });
    });
  },

  async connect({ host = "127.0.0.1", port = 0, path, tls: secure, signal, unref }) {
    const target = path !== undefined ? { path } : { host, port };
    const tunnel = secure?.socket as net.Socket | undefined;
    const socket =
      tunnel ?? (await dial({ ...target, allowHalfOpen: secure === undefined }, signal));
    if (unref) socket.unref?.();
    if (secure === undefined) return new SocketConnection(socket);
    const begin = () => nodeTls().connect({ ...target, ...normalizeTlsOptions(secure), socket });
    return afterHandshake(wrapOrClose(socket, begin), signal);
  },
};

async function listenTarget(options: NetworkListenOptions): Promise<net.ListenOptions> {
  const { path, backlog = defaultBacklog, exclusive } = options;
  if (path !== undefined) {
    return { path, backlog, exclusive, writableAll: options.isOpenToAll === true };
  }
  const host = await addressToBind(options.host ?? "127.0.0.1");
  // A port from the environment is a string.
  const port = options.port ?? 0;
  return { host, port, backlog, exclusive: exclusive ?? Number(port) === 0 };
}

function afterHandshake(
  socket: tls.TLSSocket,
  signal: AbortSignal | undefined,
): Promise<Connection> {
  return new Promise((resolve, reject) => {
    const fail = (error: Error): void => {
      signal?.removeEventListener("abort", abort);
      socket.on("error", () => {});
      socket.destroy();
      reject(error);
    };
    const abort = (): void => fail(abortReason(signal));
    const closed = (): void => fail(new Error("connection closed while connecting"));
    if (signal?.aborted) return abort();
    signal?.addEventListener("abort", abort, { once: true });
    socket.once("error", fail);
    socket.once("close", closed);
    socket.once("secureConnect", () => {
      signal?.removeEventListener("abort", abort);
      socket.off("error", fail);
      socket.off("close", closed);
      resolve(new SocketConnection(socket));
    });
  });
}

/** A connection on a stream that somebody else has opened. Its handler must be set in this turn of the event loop. */
export function connectionOver(stream: Duplex): Connection {
  const connection = new SocketConnection(stream as net.Socket);
  if (!(stream instanceof net.Socket)) {
    // Other streams pass the bytes on without copying them, and their owner will use the buffer again.
    const write = connection.write.bind(connection);
    connection.write = (bytes) => write(Buffer.from(bytes));
  }
  stream.pause();
  setImmediate(() => stream.resume());
  return connection;
}

function serverOptions({ keepAliveMs = tcpKeepAliveMs }: NetworkListenOptions): net.ServerOpts {
  return {
    noDelay: true,
    allowHalfOpen: true,
    keepAlive: true,
    keepAliveInitialDelay: keepAliveMs,
  };
}

/** What listens, and what speaks TLS with those who come. */
interface Acceptor {
  readonly server: net.Server;
  readonly secure: tls.Server | undefined;
  /** Sockets of which nobody knows yet whether they speak TLS. */
  readonly undecided: ReadonlySet<net.Socket>;
}

function plainAcceptor(
  options: NetworkListenOptions,
  onConnection: (connection: Connection) => void,
): Acceptor {
  const accept = (socket: net.Socket): void => onConnection(new SocketConnection(socket));
  return {
    server: net.createServer(serverOptions(options), accept),
    secure: undefined,
    undecided: new Set(),
  };
}

function tlsAcceptor(
  options: NetworkListenOptions,
  onConnection: (connection: Connection) => void,
): Acceptor {
  const rules = options.tlsRules ?? {};
  const timeout = { handshakeTimeout: tlsHandshakeTimeoutMs };
  // A socket that is half open would stay for ever when the client goes in the middle of the handshake.
  const closing = { ...serverOptions(options), allowHalfOpen: false };
  const context = normalizeTlsOptions(options.tls ?? {});
  const secure = nodeTls().createServer({ ...timeout, ...closing, ...context });
  trustIntermediates(secure, context);
  observeHandshakes(secure, rules);
  secure.on("secureConnection", (socket) => {
    const refused = rules.refuses?.(peerCertificateOf(socket, true));
    if (refused === undefined) return onConnection(new SocketConnection(socket));
    rules.onRejected?.(describeRejected(socket, refused));
    socket.on("error", () => {});
    socket.destroy();
  });
  const undecided = new Set<net.Socket>();
  if (!options.alsoPlain) return { server: secure, secure, undecided };
  const server = net.createServer(serverOptions(options), (socket) => {
    undecided.add(socket);
    detectTls(socket, tlsHandshakeTimeoutMs, (protocol) => {
      undecided.delete(socket);
      if (protocol === "tls") {
        socket.allowHalfOpen = false;
        secure.emit("connection", socket);
      } else if (protocol === "plain") onConnection(new SocketConnection(socket));
    });
  });
  return { server, secure, undecided };
}

class SocketListener implements NetworkListener {
  readonly address: string;
  readonly port: number;
  readonly #acceptor: Acceptor;

  constructor(acceptor: Acceptor, path: string | undefined) {
    this.#acceptor = acceptor;
    const bound = acceptor.server.address();
    const isTcp = bound !== null && typeof bound === "object";
    this.port = isTcp ? bound.port : 0;
    this.address = isTcp ? socketAddress(bound.address, bound.port) : `unix:${path ?? ""}`;
  }

  setSecureContext(options: tls.SecureContextOptions): void {
    if (this.#acceptor.secure) setServerContext(this.#acceptor.secure, options);
  }

  close(): Promise<void> {
    return new Promise((resolve) => {
      // Resolves at once: node calls back only when the connections are gone, which are not ours.
      this.#acceptor.server.close();
      for (const socket of this.#acceptor.undecided) socket.destroy();
      resolve();
    });
  }
}

const noopHandler: ConnectionHandler = {
  onData() {},
  onWritable() {},
  onEnd() {},
  onClose() {},
};

class SocketConnection implements Connection {
  handler: ConnectionHandler = noopHandler;
  readonly remoteAddress: string;
  readonly localAddress: string;
  readonly protocol: string;
  readonly secure: boolean;
  readonly #socket: net.Socket;
  #waiting = false;
  #ended = false;
  #error: Error | undefined = undefined;
  #handedOver = false;
  readonly #onWritten = (): void => {
    if (!this.#waiting || this.#socket.writableLength > 0) return;
    this.#waiting = false;
    this.handler.onWritable();
  };

  constructor(socket: net.Socket) {
    this.#socket = socket;
    this.remoteAddress = socketAddress(socket.remoteAddress, socket.remotePort);
    this.localAddress = socketAddress(socket.localAddress, socket.localPort);
    this.secure = isSecure(socket);
    this.protocol = isSecure(socket) ? socket.alpnProtocol || "" : "";
    socket.on("data", (chunk: Buffer) => {
      if (!this.#handedOver) this.handler.onData(chunk);
    });
    socket.on("end", () => {
      if (!this.#handedOver) this.handler.onEnd();
    });
    socket.on("error", (error: Error) => {
      this.#error ??= error;
    });
    socket.on("close", () => {
      if (!this.#handedOver) this.handler.onClose(this.#error);
    });
  }

  peerCertificate(): tls.PeerCertificate | undefined {
    if (!isSecure(this.#socket)) return undefined;
    return peerCertificateOf(this.#socket, false);
  }

  write(bytes: Uint8Array): boolean {
    const socket = this.#socket;
    if (this.#ended || socket.destroyed) return true;
    // node writes at once when it can; nothing is left in its queue then.
    socket.write(bytes, this.#onWritten);
    if (socket.writableLength === 0) return true;
    this.#waiting = true;
    return false;
  }

  pause(): void {
    this.#socket.pause();
  }

  resume(): void {
    this.#socket.resume();
  }

  end(): void {
    this.#ended = true;
    this.#socket.end();
  }

  destroy(error?: Error): void {
    this.#error ??= error;
    this.#socket.destroy();
  }

  handOver(seen: Buffer): Duplex {
    const socket = this.#socket;
    this.#handedOver = true;
    socket.removeAllListeners("data");
    socket.removeAllListeners("end");
    socket.pause();
    if (seen.length > 0) socket.unshift(seen);
    return socket;
  }
}

function isSecure(socket: object): socket is tls.TLSSocket {
  return "encrypted" in socket;
}
