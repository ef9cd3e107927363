// Has Node take keys and authorities as Go does: PEM in any form, and every certificate in `ca` as a root of trust, also
// an intermediate one. OpenSSL alone wants each chain to end in one that has signed itself.

import type tls from "node:tls";
import { normalizePem } from "./pem.ts";

/** For both ends; a server needs `setServerContext` as well. */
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

/** New certificates for connections to come. */
export function setServerContext(server: tls.Server, options: tls.SecureContextOptions): void {
  server.setSecureContext(normalizeTlsOptions(options));
  trustIntermediates(server, options);
}

/** Node's servers do not hand `allowPartialTrustChain` on to their context. Should its insides change, less is trusted. */
export function trustIntermediates(server: tls.Server, options: tls.SecureContextOptions): void {
  if (!trustsIntermediates(options)) return;
  const { _sharedCreds: shared } = server as { _sharedCreds?: tls.SecureContext };
  shared?.context.setAllowPartialTrustChain?.();
}

/** Not with `crl`: OpenSSL needs the whole chain to find an intermediate authority revoked. */
function trustsIntermediates(options: tls.SecureContextOptions): boolean {
  return options.allowPartialTrustChain ?? (Boolean(options.ca) && !options.crl);
}

function normalize(pem: unknown): unknown {
  if (Array.isArray(pem)) return pem.map(normalize);
  return typeof pem === "string" || pem instanceof Uint8Array ? normalizePem(pem) : pem;
}
