// Helpers for accepting TLS connections. They detect whether a connection uses TLS, call the
// listener's hooks, and describe failed handshakes.

import type net from "node:net";
import type tls from "node:tls";
import { formatAddress } from "../../base/text/address.ts";
import { nodeTls } from "../node-modules.ts";

/**
 * Hooks with which a listener authorizes incoming TLS connections and observes the rejected ones.
 */
export interface TlsRules {
  /** Called before each handshake. A secure context that is set here applies to that handshake. */
  onHandshake?(): void;
  /**
   * Called after the handshake. Returns the reason to reject the connection, or undefined to accept
   * it. `certificate` is the client's verified certificate with its issuers, or undefined if the
   * client presented none.
   */
  refuses?(certificate: tls.DetailedPeerCertificate | undefined): string | undefined;
  /**
   * Called when a handshake fails or a connection is rejected. The listener closes the connection.
   */
  onRejected?(rejected: RejectedConnection): void;
}

/** A connection that failed its TLS handshake or that the listener refused. */
export interface RejectedConnection {
  /** The client's address and port. */
  readonly remoteAddress: string;
  /** The server name that the client requested (SNI), or "" if it sent none. */
  readonly serverName: string;
  /** The client's certificate, or undefined if it presented none. */
  readonly certificate: tls.PeerCertificate | undefined;
  /** The handshake's error, or the text that `refuses` returned. */
  readonly reason: string;
  /**
   * True if the client disconnected without sending anything, as port scanners and load balancers
   * do.
   */
  readonly isSilent: boolean;
}

/**
 * Calls `rules.onHandshake` before each handshake, and `rules.onRejected` after each one that
 * fails.
 */
export function observeHandshakes(server: tls.Server, rules: TlsRules): void {
  // A failed handshake affects only that client, so it is reported and its socket is closed.
  server.on("tlsClientError", (error, socket) => {
    rules.onRejected?.(describeRejected(socket, error));
    socket.destroy();
  });
  // This listener must run first, because Node's own listener picks up the secure context.
  server.prependListener("connection", (socket: net.Socket) => {
    void socket.remoteAddress; // This caches the address, which a closed socket cannot report.
    rules.onHandshake?.();
  });
}

/** The first byte of every TLS connection: the content type of a handshake record. */
const TLS_HANDSHAKE_RECORD = 0x16;

/**
 * Detects the protocol from the first byte, puts the data back, and calls `decided` once. "gone"
 * means that the connection closed or sent nothing in time.
 */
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
    // node:tls reads the unshifted data itself, and needs the socket to stay paused.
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

/**
 * The reason logged when a client disconnects in mid-handshake. Node clients do that when they
 * reject the server's certificate, whereas Go clients send the alert that is quoted here.
 */
export const certificateRejectedReason =
  "EOF: the other end may not accept this member's certificate (remote error: tls: bad certificate)";

function hasReceivedData(socket: tls.TLSSocket): boolean {
  return (underlyingSocket(socket)?.bytesRead ?? 0) > 0;
}

function remoteAddressOf(socket: tls.TLSSocket): string {
  const known = socket.remoteAddress === undefined ? underlyingSocket(socket) : socket;
  return socketAddress(known?.remoteAddress, known?.remotePort);
}

/** Returns the TCP socket under a TLS socket. */
export function underlyingSocket(socket: net.Socket): net.Socket | undefined {
  return (socket as unknown as { _parent?: net.Socket })._parent;
}

function reasonOf(error: Error, socket: tls.TLSSocket): string {
  // When Node cannot verify a certificate, it closes the connection and reports only a hang-up.
  const unverified = socket.authorizationError as unknown;
  if (unverified) return `tls: failed to verify certificate: ${String(unverified)}`;
  const { code, reason } = error as { code?: unknown; reason?: unknown };
  if (code === "ECONNRESET") return hasReceivedData(socket) ? certificateRejectedReason : eofReason;
  // OpenSSL's message includes its own source location. `reason` is the readable part.
  return typeof reason === "string" ? `tls: ${reason}` : error.message;
}

/**
 * Returns the peer's certificate, or undefined if it presented none. With `detailed`, the issuer
 * chain is included.
 */
export function peerCertificateOf(
  socket: tls.TLSSocket,
  detailed: boolean,
): tls.DetailedPeerCertificate | undefined {
  const certificate = socket.getPeerCertificate(detailed as true);
  return certificate && Object.keys(certificate).length > 0 ? certificate : undefined;
}

/** Throws if OpenSSL cannot use the options. */
export function checkTlsOptions(options: tls.SecureContextOptions): void {
  nodeTls().createSecureContext(options);
}

/** Formats an address as "address:port", "[address]:port" or "unix:". */
export function socketAddress(address: string | undefined, port: number | undefined): string {
  if (address === undefined || port === undefined) return "unix:";
  return formatAddress(plainAddress(address), port);
}

/**
 * Strips the prefix of an IPv4-mapped address. A socket bound to [::] reports 10.0.0.2 as
 * "::ffff:10.0.0.2", but certificates, limits and users expect the plain form.
 */
export function plainAddress(address: string): string {
  return address.replace(/^::ffff:(?=\d+\.)/, "");
}
