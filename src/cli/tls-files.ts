// The certificates that --cacert, --cert and --key name, and their likes.

import type { TlsOptions } from "../client/grpc-transport.ts";
import { ConfigError } from "../config/config-error.ts";
import type { TlsFiles, TlsFlags } from "../config/pem-files.ts";
import type { GlobalOptions } from "./commands/global-options.ts";
import { badArguments } from "./exit-code.ts";

/** Undefined when nothing asks for TLS. */
export async function loadTls(
  globals: GlobalOptions,
  endpoints: readonly string[],
): Promise<TlsOptions | undefined> {
  const { caFile, certFile, keyFile, insecureSkipTlsVerify: skipVerify } = globals;
  const isSecure = endpoints.some((endpoint) => /^(https|unixs):/i.test(endpoint));
  if (!isSecure && !caFile && !certFile && !keyFile && !skipVerify) return undefined;
  return loadTlsFiles({ caFile, certFile, keyFile, skipVerify });
}

/** `readTlsFiles`, with a command's errors. */
export async function loadTlsFiles(files: TlsFiles, flags?: TlsFlags) {
  const { readTlsFiles } = await import("../config/pem-files.ts");
  try {
    return readTlsFiles(files, flags);
  } catch (error) {
    throw error instanceof ConfigError ? badArguments(error.message, error.hint) : error;
  }
}
