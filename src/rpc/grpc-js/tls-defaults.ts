// Reads the TLS defaults for clients and servers from gRPC's environment variables.

import type { SecureContextOptions } from "node:tls";
import { readFileNow } from "../../io/disk/blocking-disk.ts";
import { readEnvironment } from "../../io/platform/environment.ts";

/**
 * Returns the trusted root certificates and the cipher suites. `rootCerts` overrides the
 * environment.
 */
export function tlsDefaults(rootCerts: Buffer | null | undefined): SecureContextOptions {
  const { GRPC_DEFAULT_SSL_ROOTS_FILE_PATH: rootsFile, GRPC_SSL_CIPHER_SUITES: ciphers } =
    readEnvironment();
  const ca = rootCerts ?? (rootsFile && readFileNow(rootsFile));
  return { ...(ca && { ca }), ...(ciphers && { ciphers }) };
}
