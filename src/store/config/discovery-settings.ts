// What the flags say about the cluster where the members of a new one find each other.

import { ConfigError } from "./config-error.ts";
import type { FlagValues } from "./flags/flag-table.ts";

export interface DiscoverySettings {
  readonly token: string;
  readonly endpoints: readonly string[];
  readonly dialTimeoutMs: number;
  readonly requestTimeoutMs: number;
  /** Use TLS even where neither an endpoint nor a file asks for it. */
  readonly isSecure: boolean;
  readonly skipVerify: boolean;
  /** PEM; empty: none. */
  readonly certFile: string;
  readonly keyFile: string;
  readonly caFile: string;
  readonly user: { readonly name: string; readonly password: string } | undefined;
}

/** Undefined when discovery is not asked for. Throws ConfigError. */
export function discoveryFrom(values: FlagValues): DiscoverySettings | undefined {
  if (values["discovery-endpoints"].length === 0) return undefined;
  const certFile = values["discovery-cert"];
  const keyFile = values["discovery-key"];
  if ((certFile === "") !== (keyFile === "")) {
    throw new ConfigError("--discovery-cert and --discovery-key must be given together");
  }
  return {
    token: values["discovery-token"],
    endpoints: values["discovery-endpoints"],
    dialTimeoutMs: values["discovery-dial-timeout"],
    requestTimeoutMs: values["discovery-request-timeout"],
    isSecure: !values["discovery-insecure-transport"],
    skipVerify: values["discovery-insecure-skip-tls-verify"],
    certFile,
    keyFile,
    caFile: values["discovery-cacert"],
    user: userFrom(values["discovery-user"], values["discovery-password"]),
  };
}

/** "name:password", or the two apart. */
function userFrom(user: string, password: string): DiscoverySettings["user"] {
  if (user === "") return undefined;
  const colon = user.indexOf(":");
  if (password !== "") return { name: user, password };
  if (colon < 0) {
    throw new ConfigError("--discovery-user needs a password", {
      hint: "Give --discovery-password, or --discovery-user name:password.",
    });
  }
  return { name: user.slice(0, colon), password: user.slice(colon + 1) };
}
