// Lets root use the store of a machine that `portal setup` has prepared, without any flags.

import { readFileSync } from "node:fs";
import { settingsPath } from "../../operations/setup/layout.ts";
import type { GlobalOptions } from "./global-options.ts";

/**
 * Adds the administrator's address and credentials, unless the user has chosen any of those. The
 * password therefore never goes to another server.
 */
export async function withAdminLogin(
  globals: GlobalOptions,
  path = settingsPath("admin"),
): Promise<GlobalOptions> {
  const { endpointsSource, endpointsError, user, token, caFile, certFile, insecureSkipTlsVerify } =
    globals;
  if (
    endpointsSource ||
    endpointsError ||
    user ||
    token ||
    caFile ||
    certFile ||
    insecureSkipTlsVerify
  )
    return globals;
  let text: string;
  try {
    text = readFileSync(path, "utf8");
  } catch {
    // The machine has not been set up, or the user is not root.
    return globals;
  }
  const saved = (await import("../../scheduler/commands/import/env-file.ts")).parseSystemdEnvFile(
    text,
  );
  return {
    ...globals,
    endpoints: saved.PORTAL_ENDPOINTS?.split(",") ?? globals.endpoints,
    caFile: saved.PORTAL_CACERT,
    user: saved.PORTAL_USER,
    password: saved.PORTAL_PASSWORD,
  };
}
