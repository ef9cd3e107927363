// What gRPC's environment variables say about TLS, for both ends.

import type { SecureContextOptions } from "node:tls";
import { readFileNow } from "../../io/disk/blocking-disk.ts";

/** Whom to trust, unless `rootCerts` says it, and which ciphers to use. */
export function tlsDefaults(rootCerts: Buffer | null | undefined): SecureContextOptions {
  const { GRPC_DEFAULT_SSL_ROOTS_FILE_PATH: rootsFile, GRPC_SSL_CIPHER_SUITES: ciphers } =
    process.env;
  const ca = rootCerts ?? (rootsFile && readFileNow(rootsFile));
  return { ...(ca && { ca }), ...(ciphers && { ciphers }) };
}

export function checkBuffer(value: unknown, name: string): void {
  if (!Buffer.isBuffer(value)) throw new TypeError(`${name} must be a Buffer`);
}
