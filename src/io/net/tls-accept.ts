// What happens at the door of an address with TLS: who decides about a connection, which handshakes failed and why, and
// whether a connection speaks TLS at all.

import type net from "node:net";
import type tls from "node:tls";
import { formatAddress } from "../../base/text/address.ts";
import { nodeTls } from "../node-modules.ts";

/** Who decides about connections that come over TLS, and hears of those that fail. */
export interface TlsRules {
  /** Before each handshake: the moment to set a new secure context. */
  onHandshake?(): void;
  /** After it: why the connection is refused. `certificate` is verified, with its issuers; undefined when none was shown. */
  refuses?(certificate: tls.DetailedPeerCertificate | undefined): string | undefined;
  /** A handshake failed, or the connection was refused. It is closed. */
  onRejected?(rejected: RejectedConnection): void;
}

export interface RejectedConnection {
  readonly remoteAddress: string;
  /** That the client asked for; "" when it named none. */
  readonly serverName: string;
  readonly certificate: tls.PeerCertificate | undefined;
  readonly reason: string;
  /** The client was gone before it had said anything, as port scanners and load balancers are. */
  readonly isSilent: boolean;
}

/** Tells the rules of every handshake: before it, and when nothing came of it. */
export function observeHandshakes(server: tls.Server, rules: TlsRules): void {
  // A failed handshake is the client's affair; the socket is closed by node:tls.
  server.on("tlsClientError", (error, socket) => {
    rules.onRejected?.(describeRejected(socket, error));
    socket.destroy();
  });
  // The first one to hear of a connection: node takes the secure context after it.
  server.prependListener("connection", (socket: net.Socket) => {
    void socket.remoteAddress; // remembered by the socket: a closed one can not tell it any more
    rules.onHandshake?.();
  });
}

/** The first byte of every TLS connection: a record of the handshake. */
const TLS_HANDSHAKE_RECORD = 0x16;

/** Calls `decided` once, with what was read put back. "gone": it ended, or said nothing in time. */
export function detectTls(
  socket: net.Socket,
  timeoutMs: number,
  decided: (protocol: "tls" | "plain" | "gone") => void,
): void {
  const close = (): void => void socket.destroy();
  const timer = setTimeout(close, timeoutMs).unref();
  const finish = (protocol: "tls" | "plain" | "gone"): void => {
    clearTimeout(timer);
    socket.off("data", read);
    socket.off("end", close);
    socket.off("error", close);
    socket.off("close", gone);
    decided(protocol);
  };
  const gone = (): void => finish("gone");
  const read = (chunk: Buffer): void => {
    socket.pause();
    socket.unshift(chunk);
    // node:tls takes what was put back by itself, and must not find it flowing.
    if (chunk[0] === TLS_HANDSHAKE_RECORD) return finish("tls");
    finish("plain");
    socket.resume();
  };
  socket.on("data", read);
  socket.on("end", close);
  socket.on("error", close);
  socket.on("close", gone);
}

export function describeRejected(
  socket: tls.TLSSocket,
  reason: Error | string,
): RejectedConnection {
  const text = typeof reason === "string" ? reason : reasonOf(reason, socket);
  return {
    remoteAddress: remoteAddressOf(socket),
    serverName: typeof socket.servername === "string" ? socket.servername : "",
    certificate: peerCertificateOf(socket, false),
    reason: text,
    isSilent: text === eofReason,
  };
}

const eofReason = "EOF";

/** Node's clients go without an alert when they do not like what they see; Go's send this one. */
export const certificateRejectedReason =
  "EOF: the other end may not accept this member's certificate (remote error: tls: bad certificate)";

function hasReceivedData(socket: tls.TLSSocket): boolean {
  return (underlyingSocket(socket)?.bytesRead ?? 0) > 0;
}

function remoteAddressOf(socket: tls.TLSSocket): string {
  const known = socket.remoteAddress === undefined ? underlyingSocket(socket) : socket;
  return socketAddress(known?.remoteAddress, known?.remotePort);
}

/** That which TLS goes over. */
function underlyingSocket(socket: tls.TLSSocket): net.Socket | undefined {
  return (socket as unknown as { _parent?: net.Socket })._parent;
}

function reasonOf(error: Error, socket: tls.TLSSocket): string {
  // Node closes a connection whose certificate it can not verify, and then calls it hung up.
  const unverified = socket.authorizationError as unknown;
  if (unverified) return `tls: failed to verify certificate: ${String(unverified)}`;
  const { code, reason } = error as { code?: unknown; reason?: unknown };
  if (code === "ECONNRESET") return hasReceivedData(socket) ? certificateRejectedReason : eofReason;
  // OpenSSL also says in which of its files it was; this is the part for people.
  return typeof reason === "string" ? `tls: ${reason}` : error.message;
}

/** With its issuers when `detailed`. Undefined when none was shown. */
export function peerCertificateOf(
  socket: tls.TLSSocket,
  detailed: boolean,
): tls.DetailedPeerCertificate | undefined {
  const certificate = socket.getPeerCertificate(detailed as true);
  return certificate && Object.keys(certificate).length > 0 ? certificate : undefined;
}

/** Throws when OpenSSL can not use them. */
export function checkTlsOptions(options: tls.SecureContextOptions): void {
  nodeTls().createSecureContext(options);
}

/** Whether a server's certificate carries the name by which it was called. */
export function verifyServerName(
  host: string,
  certificate: tls.PeerCertificate,
): Error | undefined {
  return nodeTls().checkServerIdentity(host, certificate);
}

/** "address:port", "[address]:port", or "unix:". */
export function socketAddress(address: string | undefined, port: number | undefined): string {
  if (address === undefined || port === undefined) return "unix:";
  return formatAddress(plainAddress(address), port);
}

/** A socket on [::] sees 10.0.0.2 as "::ffff:10.0.0.2". Certificates, limits and people know it without. */
export function plainAddress(address: string): string {
  return address.replace(/^::ffff:(?=\d+\.)/, "");
}
