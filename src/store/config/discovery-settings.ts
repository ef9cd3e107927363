// Resolves the --discovery-* flags into the settings for a client of the discovery service.

import { ConfigError } from "./config-error.ts";
import type { FlagSettings } from "./flags/flag-table.ts";

export interface DiscoverySettings extends Omit<FlagSettings["discovery"], "user" | "password"> {
  readonly user: { readonly name: string; readonly password: string } | undefined;
}

/**
 * Returns undefined if discovery is not configured. Throws a ConfigError for incomplete
 * credentials.
 */
export function resolveDiscovery({
  user,
  password,
  ...settings
}: FlagSettings["discovery"]): DiscoverySettings | undefined {
  if (settings.endpoints.length === 0) return undefined;
  if ((settings.certFile === "") !== (settings.keyFile === "")) {
    throw new ConfigError("--discovery-cert and --discovery-key must be given together");
  }
  return { ...settings, user: resolveUser(user, password) };
}

/** The password is either given separately or appended to the user as "name:password". */
function resolveUser(user: string, password: string): DiscoverySettings["user"] {
  if (user === "") return undefined;
  if (password !== "") return { name: user, password };
  const colon = user.indexOf(":");
  if (colon < 0) {
    throw new ConfigError("--discovery-user needs a password", {
      hint: "Set --discovery-password, or use --discovery-user name:password.",
    });
  }
  return { name: user.slice(0, colon), password: user.slice(colon + 1) };
}
