// Makes Node treat keys and CAs as Go does. Loosely formatted PEM is accepted, and every
// certificate in `ca` is a trust anchor, including intermediate ones. By default, OpenSSL requires
// each chain to end in a self-signed certificate.

import type tls from "node:tls";
import { normalizePem } from "./pem.ts";

/**
 * Returns options with normalized PEM and with partial chains allowed, for a client or a server. A
 * server also needs `trustIntermediates`.
 */
export function normalizeTlsOptions<Options extends tls.SecureContextOptions>(
  options: Options,
): Options {
  const { ca, cert, key } = options;
  return {
    ...options,
    ...(ca && { ca: normalize(ca), allowPartialTrustChain: trustsIntermediates(options) }),
    ...(cert && { cert: normalize(cert) }),
    ...(key && { key: normalize(key) }),
  };
}

/** Replaces the certificates for future connections. */
export function setServerContext(server: tls.Server, options: tls.SecureContextOptions): void {
  server.setSecureContext(normalizeTlsOptions(options));
  trustIntermediates(server, options);
}

/**
 * Allows partial chains on a server, because Node does not pass `allowPartialTrustChain` on to a
 * server's context. This relies on Node's internals. If they change, it fails safe by trusting
 * less.
 */
export function trustIntermediates(server: tls.Server, options: tls.SecureContextOptions): void {
  if (!trustsIntermediates(options)) return;
  const { _sharedCreds: shared } = server as { _sharedCreds?: tls.SecureContext };
  shared?.context.setAllowPartialTrustChain?.();
}

/**
 * Partial chains are off by default with `crl`, because OpenSSL needs the whole chain to detect a
 * revoked intermediate CA.
 */
function trustsIntermediates(options: tls.SecureContextOptions): boolean {
  return options.allowPartialTrustChain ?? (Boolean(options.ca) && !options.crl);
}

function normalize(pem: unknown): unknown {
  if (Array.isArray(pem)) return pem.map(normalize);
  return typeof pem === "string" || pem instanceof Uint8Array ? normalizePem(pem) : pem;
}
