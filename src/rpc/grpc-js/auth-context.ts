// The auth context, which tells a client or server how a call's connection is secured.

import type { PeerCertificate } from "node:tls";
import type { Peer } from "../grpc/types.ts";

export interface AuthContext {
  transportSecurityType?: string;
  sslPeerCertificate?: PeerCertificate;
}

export function authContextOf({ secure, certificate }: Peer): AuthContext {
  if (!secure) return {};
  const presented = certificate !== undefined && {
    sslPeerCertificate: certificate as PeerCertificate,
  };
  return { transportSecurityType: "ssl", ...presented };
}
