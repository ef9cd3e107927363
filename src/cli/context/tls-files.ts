// Loads the TLS files named by --cacert, --cert and --key, or by the equivalent flags for a second
// cluster.

import { UsageError } from "../../base/operation-error.ts";
import type { TlsOptions } from "../../client/connection/grpc-transport.ts";
import { nodeTls } from "../../io/node-modules.ts";
import { ConfigError } from "../../store/config/config-error.ts";
import type { TlsFiles, TlsFlags } from "../../store/config/tls/pem-files.ts";
import type { GlobalOptions } from "./global-options.ts";

/** Returns the client's TLS options, or undefined if no flag or endpoint requires TLS. */
export async function loadTls(
  globals: GlobalOptions,
  endpoints: readonly string[],
): Promise<TlsOptions | undefined> {
  const { caFile, certFile, keyFile, insecureSkipTlsVerify: skipVerify } = globals;
  const isSecure =
    globals.requiresTls || endpoints.some((endpoint) => /^(https|unixs):/i.test(endpoint));
  if (!isSecure && !caFile && !certFile && !keyFile && !skipVerify) return undefined;
  const files = { caFile, certFile, keyFile, skipVerify };
  const tls = {
    ...(await loadTlsFiles(files, globals.flagNames?.tls)),
    ...(globals.serverName !== undefined && { servername: globals.serverName }),
  };
  return caFile || skipVerify ? tls : { ...tls, ...(await systemAuthorities()) };
}

/**
 * Adds the system's CA certificates to Node's bundled ones. etcdctl trusts a private CA that is
 * installed on the machine, but Node ignores it by default.
 */
async function systemAuthorities(): Promise<Pick<TlsOptions, "ca">> {
  // Respect an explicit trust configuration for Node.
  const { NODE_EXTRA_CA_CERTS, NODE_OPTIONS = "" } = process.env;
  if (NODE_EXTRA_CA_CERTS || /--use-\w+-ca/.test(NODE_OPTIONS)) return {};
  const own = (await import("../../store/config/tls/pem-files.ts")).readSystemAuthorities();
  return own ? { ca: [...nodeTls().rootCertificates, own].join("\n") } : {};
}

/** Calls `readTlsFiles`, and converts a ConfigError into an OperationError. */
export async function loadTlsFiles(files: TlsFiles, flags?: TlsFlags) {
  const { readTlsFiles } = await import("../../store/config/tls/pem-files.ts");
  try {
    return readTlsFiles(files, flags);
  } catch (error) {
    throw error instanceof ConfigError ? new UsageError(error.message, error.hint) : error;
  }
}
