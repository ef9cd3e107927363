// Reads the certificates that a TLS server presents, even if they have expired. The handshake
// verifies nothing, so no data is sent after it.

import { X509Certificate } from "node:crypto";
import { once } from "node:events";
import { isIP } from "node:net";
import type { ConnectionOptions, DetailedPeerCertificate } from "node:tls";
import { nodeTls } from "../node-modules.ts";
import { type DialTarget, dial } from "./dial.ts";

/** Resolves to the chain as PEM, leaf first. Rejects if the handshake fails or takes too long. */
export async function presentedChain(
  target: DialTarget,
  { cert, key, servername = nameOf(target) }: ConnectionOptions,
  timeoutMs: number,
): Promise<string[]> {
  const signal = AbortSignal.timeout(timeoutMs);
  const socket = await dial(target, signal);
  try {
    // Node would append a trusted CA to the chain, as if the server had sent it.
    const unverified = { ca: [], rejectUnauthorized: false };
    const secure = nodeTls().connect({ socket, cert, key, servername, ...unverified });
    secure.on("error", () => {});
    await once(secure, "secureConnect", { signal });
    const chain = new Set<DetailedPeerCertificate>();
    let next = secure.getPeerCertificate(true);
    // A self-signed certificate is its own issuer.
    for (; next?.raw && !chain.has(next); next = next.issuerCertificate) chain.add(next);
    // After an abrupt close, the server would log a rejected connection.
    await once(secure.resume().end(), "close", { signal }).catch(() => {});
    return [...chain].map(({ raw }) => new X509Certificate(raw).toString());
  } finally {
    socket.destroy();
  }
}

function nameOf(target: DialTarget): string {
  return "host" in target && target.host && !isIP(target.host) ? target.host : "";
}
