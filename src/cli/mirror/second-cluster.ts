// The credential and TLS flags for a second cluster, such as `--from-user` and `--dest-cacert`.

import type { Command } from "commander";
import { UsageError } from "../../base/operation-error.ts";
import type { CommandRun } from "../context/command-run.ts";
import { splitUser } from "../context/global-options.ts";

/**
 * Adds the flags to `command`. `prefix` is "from" or "dest", and `what` names the cluster in the
 * help.
 */
export function addAccessFlags(command: Command, prefix: string, what: string): Command {
  return command
    .option(`--${prefix}-user <name[:password]>`, `user to authenticate as at the ${what}`)
    .option(
      `--${prefix}-password <password>`,
      `password for --${prefix}-user; prefer the environment variable ${variableOf(prefix)}`,
    )
    .option(`--${prefix}-cacert <file>`, `CA certificates for verifying the ${what}`)
    .option(`--${prefix}-cert <file>`, `client certificate for the ${what}`)
    .option(`--${prefix}-key <file>`, `private key for --${prefix}-cert`);
}

/**
 * Returns a command context for the second cluster, configured by the flags from `addAccessFlags`.
 */
export function secondClusterRun(
  run: CommandRun,
  endpoint: string,
  prefix: string,
  flags: Readonly<Record<string, unknown>>,
): CommandRun {
  const text = (name: string) => {
    const value = flags[`${prefix}${name}`];
    return typeof value === "string" ? value : undefined;
  };
  const endpoints = endpoint.split(",").filter((part) => part !== "");
  if (endpoints.length === 0)
    throw new UsageError(
      `no endpoint given for the ${prefix === "from" ? "source" : "destination"} cluster`,
    );
  const variable = run.cli.io.env[variableOf(prefix)];
  const [user, password] = splitUser(text("User"), text("Password") ?? (variable || undefined));
  return run.forCluster(endpoints, {
    user,
    password,
    token: undefined,
    caFile: text("Cacert"),
    certFile: text("Cert"),
    keyFile: text("Key"),
    insecureSkipTlsVerify: false,
    requiresTls: flags[`${prefix}InsecureTransport`] === false,
    flagNames: {
      endpoints: prefix === "from" ? "--from" : "the destination's address",
      user: `--${prefix}-user`,
      tls: [`--${prefix}-cacert`, `--${prefix}-cert`, `--${prefix}-key`],
    },
  });
}

function variableOf(prefix: string): string {
  return `PORTAL_${prefix.toUpperCase()}_PASSWORD`;
}
