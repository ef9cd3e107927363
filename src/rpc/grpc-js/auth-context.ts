// The auth context, which tells a client or server how a call's connection is secured.

import type { Duplex } from "node:stream";
import type { PeerCertificate, TLSSocket } from "node:tls";
import type { Peer } from "../grpc/types.ts";

/**
 * The peer's identity. It is empty unless the peer presented a certificate that passed
 * verification.
 */
export interface AuthContext {
  /** "ssl" if the peer has a verified certificate. */
  transportSecurityType?: string;
  /** The peer's verified certificate. */
  sslPeerCertificate?: PeerCertificate;
}

/**
 * Returns an empty context unless the peer presented a certificate that passed verification. The
 * handshakes of this layer hide any other certificate with `hideUnverifiedCertificate`.
 */
export function authContextOf({ certificate }: Peer): AuthContext {
  if (certificate === undefined) return {};
  return { transportSecurityType: "ssl", sslPeerCertificate: certificate as PeerCertificate };
}

/** Keeps an application from mistaking a certificate that anyone could forge for an identity. */
export function hideUnverifiedCertificate(socket: Duplex): void {
  if ((socket as Partial<TLSSocket>).authorized === false)
    Object.assign(socket, { getPeerCertificate: () => ({}) });
}
