// One small interface for TCP, TLS and Unix socket connections, so that protocols can also run over
// in-memory connections in tests and in the simulator. Only one write is in flight at a time.
// Nothing is queued here, so the connection's owner controls how much is buffered.

import net from "node:net";
import type { Duplex } from "node:stream";
import type tls from "node:tls";
import { withoutSharedWrites } from "../disk/directory-access.ts";
import { addressToBind } from "../dns/host-names.ts";
import { nodeTls } from "../node-modules.ts";
import { followClusterWorker } from "./cluster-worker.ts";
import { keepDescriptorReserve } from "./descriptor-reserve.ts";
import { abortReason, type DialTarget, dial, tcpKeepAliveMs, wrapOrClose } from "./dial.ts";
import { readingInto, UpstreamSocket } from "./proxy-sockets.ts";
import { requireSocketPath } from "./socket-path.ts";
import {
  describeRejected,
  detectTls,
  observeHandshakes,
  peerCertificateOf,
  socketAddress,
  type TlsRules,
} from "./tls-accept.ts";
import { normalizeTlsOptions, setServerContext, trustIntermediates } from "./tls-trust.ts";
import { writeNow } from "./write-now.ts";

/**
 * Receives the events of a connection. Its methods are never called synchronously from a method of
 * the connection.
 */
export interface ConnectionHandler {
  /** Called with received bytes. The handler may keep the chunk, except with `proxyBuffer`. */
  onData(chunk: Buffer): void;
  /** Called when a write that returned false has completed. */
  onWritable(): void;
  /** Called when the peer has finished sending. */
  onEnd(): void;
  /** Called once, as the last event. `error` is undefined after a clean close. */
  onClose(error: Error | undefined): void;
}

/** A TCP, TLS or Unix socket connection. Only one write is in flight at a time. */
export interface Connection {
  /** Receives the connection's events. The owner must set it as soon as it gets the connection. */
  handler: ConnectionHandler;
  /** The peer's address as "address:port", "[address]:port" or "unix:". */
  readonly remoteAddress: string;
  /** The address of this end, in the same form as `remoteAddress`. */
  readonly localAddress: string;
  /** The protocol negotiated by ALPN, or "" if there is none. */
  readonly protocol: string;
  /** True if the connection uses TLS. */
  readonly secure: boolean;
  /**
   * Returns the peer's certificate, or undefined if it presented none or the connection does not
   * use TLS.
   */
  peerCertificate(): tls.PeerCertificate | undefined;
  /**
   * Writes bytes. Returns true if the operating system took them all, so that the caller may reuse
   * the buffer. After false, the caller must neither reuse the buffer nor write again until
   * `onWritable`. With `keep`, the buffer is free at once. That function receives the bytes that
   * have to wait, and returns a copy.
   */
  write(bytes: Uint8Array, keep?: (unsent: Uint8Array) => Uint8Array): boolean;
  /** Stops calls to `onData` until `resume`. */
  pause(): void;
  /** Continues the calls to `onData` after `pause`. */
  resume(): void;
  /** Sends the pending data and then a FIN. */
  end(): void;
  /** Closes the connection immediately. */
  destroy(error?: Error): void;
  /**
   * Converts the connection to a Node stream that first yields `seen`. The handler receives no
   * further events.
   */
  handOver(seen: Buffer): Duplex;
}

/** A TCP address or the path of a Unix socket. */
export interface NetworkAddress {
  /** A host name or an IP address. Default "127.0.0.1". */
  readonly host?: string;
  /** The TCP port. For a listener, the default of 0 picks a free port. */
  readonly port?: number;
  /** The path of a Unix socket, used instead of host and port. */
  readonly path?: string;
}

/** The address and socket settings of `Network.listen`. */
export interface NetworkListenOptions extends NetworkAddress {
  /** Maximum number of connections that wait to be accepted. Default 4,096. */
  readonly backlog?: number;
  /**
   * Whether the address belongs to this process alone. Without it, the workers of `node:cluster`
   * that listen on the same address share one socket and each gets some of the connections. That
   * includes port 0, for which all get the same port. Set it for every listener whose address
   * identifies one process. Default: true for port 0, otherwise false.
   */
  readonly exclusive?: boolean | undefined;
  /**
   * If true, every user on the machine who can reach the Unix socket's directory may connect to it.
   */
  readonly isOpenToAll?: boolean;
  /**
   * Enables TLS. The options include those for client certificates (`requestCert`,
   * `rejectUnauthorized`, `ca`) and `ALPNProtocols`.
   */
  readonly tls?: tls.TlsOptions | undefined;
  /**
   * If true, a TLS listener also accepts plaintext connections. The first byte identifies the
   * protocol.
   */
  readonly alsoPlain?: boolean | undefined;
  /** Hooks that authorize TLS connections and observe the rejected ones. */
  readonly tlsRules?: TlsRules | undefined;
  /** Idle time before TCP keepalive probes start. Default: 30 s. */
  readonly keepAliveMs?: number | undefined;
}

/** @internal */
export interface PrivateListenOptions extends NetworkListenOptions {
  /**
   * Keeps other users from connecting to a Unix socket from the moment at which it is created,
   * whatever the umask. A later chmod would not end their connections. Requires `exclusive` and the
   * main thread.
   */
  readonly isPrivate?: boolean;
  /** Makes plain connections read into this buffer, like the option of `connect`. */
  readonly proxyBuffer?: Buffer;
}

/** The address and socket settings of `Network.connect`. */
export interface NetworkConnectOptions extends NetworkAddress {
  /** Enables TLS with these options of `node:tls`. Default: plaintext. */
  readonly tls?: tls.ConnectionOptions | undefined;
  /** Cancels the connection attempt when it aborts. */
  readonly signal?: AbortSignal | undefined;
  /** If true, the connection does not keep the process alive. */
  readonly unref?: boolean;
  /**
   * Makes a plain connection an `UpstreamSocket` that reads into this buffer. A chunk then lasts
   * only for the call of `onData`, and several connections may share the buffer.
   *
   * @internal
   */
  readonly proxyBuffer?: Buffer;
}

/** A bound socket that accepts connections. */
export interface NetworkListener {
  /** The bound address as "address:port", "[address]:port" or "unix:path". */
  readonly address: string;
  /** The bound port, or 0 for a Unix socket. */
  readonly port: number;
  /** The descriptor for a child process to inherit. Undefined once the listener is closed. */
  readonly fd?: number | undefined;
  /** Replaces the certificates for future connections. Does nothing on a listener without TLS. */
  setSecureContext(options: tls.SecureContextOptions): void;
  /** Stops accepting connections. Established connections stay open. */
  close(): Promise<void>;
}

/** Opens and accepts connections. Tests can implement it to run protocols in memory. */
export interface Network {
  /**
   * Starts listening, or rejects if the address cannot be bound. `onConnection` must set the
   * connection's handler synchronously. `fd` is an inherited socket that is bound to the address.
   */
  listen(
    options: NetworkListenOptions,
    onConnection: (connection: Connection) => void,
    fd?: number,
  ): Promise<NetworkListener>;
  /** Resolves when the connection is established and, with TLS, the peer has been verified. */
  connect(options: NetworkConnectOptions): Promise<Connection>;
}

const defaultBacklog = 4_096;
const tlsHandshakeTimeoutMs = 10_000;

/** The real network. */
export const systemNetwork: Network = {
  async listen(options: PrivateListenOptions, onConnection, fd) {
    const target = await listenTarget(options);
    const acceptor =
      options.tls === undefined
        ? plainAcceptor(options, onConnection)
        : tlsAcceptor(options, onConnection);
    const { server } = acceptor;
    keepDescriptorReserve(server, "clients", options.tlsRules?.onRejected);
    return new Promise((resolve, reject) => {
      server.once("error", reject);
      const bind = () =>
        server.listen(fd === undefined ? target : { fd }, target.backlog, () => {
          server.off("error", reject);
          // An accept error, such as running out of file descriptors, must not crash the process.
          server.on("error", () => {});
          if (target.exclusive) followClusterWorker(server);
          resolve(new SocketListener(acceptor, options.path));
        });
      if (options.isPrivate) withoutSharedWrites(bind);
      else bind();
    });
  },

  async connect({ host = "127.0.0.1", port = 0, path, tls: secure, signal, unref, proxyBuffer }) {
    if (path !== undefined) requireSocketPath(path);
    const target = path !== undefined ? { path } : { host, port };
    const tunnel = secure?.socket as net.Socket | undefined;
    const connect =
      proxyBuffer && ((to: DialTarget) => new UpstreamSocket(proxyBuffer).connect(to));
    const plain = { ...target, allowHalfOpen: secure === undefined };
    const socket = tunnel ?? (await dial(plain, signal, connect && { connect }));
    if (unref) socket.unref?.();
    if (secure === undefined) return new SocketConnection(socket);
    const begin = () => nodeTls().connect({ ...target, ...normalizeTlsOptions(secure), socket });
    return afterHandshake(wrapOrClose(socket, begin), signal);
  },
};

async function listenTarget(options: NetworkListenOptions): Promise<net.ListenOptions> {
  const { path, backlog = defaultBacklog, exclusive } = options;
  if (path !== undefined) {
    requireSocketPath(path);
    return { path, backlog, exclusive, writableAll: options.isOpenToAll === true };
  }
  const host = await addressToBind(options.host ?? "127.0.0.1");
  // The port may be a string if it came from an environment variable, hence the conversion below.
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

/**
 * Wraps a stream that is already open in a Connection. The caller must set the handler in the
 * current event loop iteration.
 */
export function connectionOver(stream: Duplex): Connection {
  const connection = new SocketConnection(stream as net.Socket);
  if (!(stream instanceof net.Socket)) {
    // Streams other than sockets pass the bytes on without copying them, but the writer will reuse
    // its buffer.
    const write = connection.write.bind(connection);
    connection.write = (bytes) => write(Buffer.from(bytes));
  }
  stream.pause();
  setImmediate(() => stream.resume());
  return connection;
}

/** Opens a socket that the parent process has passed on. */
export function inheritedSocket(fd: number): Duplex {
  return new net.Socket({ fd });
}

function serverOptions({ keepAliveMs = tcpKeepAliveMs }: NetworkListenOptions): net.ServerOpts {
  return {
    noDelay: true,
    allowHalfOpen: true,
    keepAlive: true,
    keepAliveInitialDelay: keepAliveMs,
  };
}

/**
 * The server that listens, and the TLS server that performs the handshakes. They may be the same
 * object.
 */
interface Acceptor {
  readonly server: net.Server;
  readonly secure: tls.Server | undefined;
  /** Sockets whose first byte has not arrived yet, so that it is unknown whether they use TLS. */
  readonly undecided: ReadonlySet<net.Socket>;
}

function plainAcceptor(
  options: PrivateListenOptions,
  onConnection: (connection: Connection) => void,
): Acceptor {
  const { proxyBuffer } = options;
  const accept = (socket: net.Socket): void =>
    onConnection(new SocketConnection(proxyBuffer ? readingInto(proxyBuffer, socket) : socket));
  return {
    server: net.createServer({ ...serverOptions(options), pauseOnConnect: !!proxyBuffer }, accept),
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
  // A half-open socket would leak if the client disconnected during the handshake.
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

  get fd(): number | undefined {
    return (this.#acceptor.server as { _handle?: { fd: number } })._handle?.fd;
  }

  setSecureContext(options: tls.SecureContextOptions): void {
    if (this.#acceptor.secure) setServerContext(this.#acceptor.secure, options);
  }

  async close(): Promise<void> {
    // Resolve immediately. Node's close callback would wait for the established connections,
    // which the listener does not own.
    this.#acceptor.server.close();
    for (const socket of this.#acceptor.undecided) socket.destroy();
  }
}

export const noopHandler: ConnectionHandler = {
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

  write(bytes: Uint8Array, keep?: (unsent: Uint8Array) => Uint8Array): boolean {
    const socket = this.#socket;
    if (this.#ended || socket.destroyed) return true;
    const written = writeNow(socket, bytes);
    if (written === bytes.length) return true;
    // Node writes synchronously when it can, and its queue is then empty.
    const unsent = written === 0 ? bytes : bytes.subarray(written);
    socket.write(keep ? keep(unsent) : unsent, this.#onWritten);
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
    if (!this.#ended) this.#socket.end();
    this.#ended = true;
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
