// Finds the deploy token that a command should use, in PORTAL_TOKEN or in the file of `portal login`.

import { mkdir, readFile, writeFile } from "node:fs/promises";
import { dirname, join } from "node:path";
import { UsageError } from "../../base/operation-error.ts";
import type { TokenClient } from "../../scheduler/commands/tokens/token-client.ts";
import type { CommandRun } from "../context/command-run.ts";

/** The order of precedence is --endpoints, PORTAL_TOKEN, PORTAL_ENDPOINTS and the saved login. */
export async function findTokenClient(run: CommandRun): Promise<TokenClient | undefined> {
  const { endpointsSource, endpointsError, user, token, caFile, certFile } = run.globals;
  const { PORTAL_TOKEN: variable } = run.cli.io.env;
  if (endpointsSource === "flag") return undefined;
  // An application may have its own PORTAL_TOKEN, which is not meant for Portal.
  if (variable?.includes("portal:")) return tokenClientOf(variable, "PORTAL_TOKEN", loginPath(run));
  if (endpointsSource || endpointsError) return undefined;
  if (variable !== undefined) {
    run.cli.note("Warning: PORTAL_TOKEN is ignored, because it does not start with portal://");
    // The variable may be a damaged token for another server than that of the saved login.
    return undefined;
  }
  const path = loginPath(run);
  const saved = path && (await readFile(path, "utf8").catch(() => undefined));
  if (!saved) return undefined;
  if (user || token || caFile || certFile) {
    run.cli.note("The saved login is ignored, because the command has credentials for a store.");
    return undefined;
  }
  const client = await tokenClientOf(saved, path, path);
  run.cli.note(`Using the login for ${client.address}.`);
  return client;
}

/**
 * `source` names the text in the error, which must not quote a secret. The client also tries the
 * servers that earlier commands have learned of, so that a token outlives those that it names. They
 * are cached beside `login`, the path of the saved login.
 */
export async function tokenClientOf(
  text: string,
  source: string,
  login?: string,
): Promise<TokenClient> {
  const { parseAddresses, parseToken } = await import(
    "../../scheduler/commands/tokens/deploy-tokens.ts"
  );
  const { TokenClient } = await import("../../scheduler/commands/tokens/token-client.ts");
  const token = parseToken(text);
  if (!token) {
    const hint = "copy the whole line that `portal token create` prints";
    throw new UsageError(`${source} is not a deploy token`, hint);
  }
  if (!login) return new TokenClient(token);
  // The file is only a cache. The pin keeps a wrong address in it from receiving the secret.
  const path = join(dirname(login), `servers-${token.pin}`);
  const known = await readFile(path, "utf8").catch(() => "");
  const learned = parseAddresses(known, token.addresses[0]?.port) ?? [];
  const client = new TokenClient({ ...token, addresses: [...token.addresses, ...learned] });
  client.onServers = async (addresses) => {
    if (addresses.length < 2 || addresses.join() === known) return;
    await mkdir(dirname(path), { recursive: true, mode: 0o700 })
      .then(() => writeFile(path, addresses.join()))
      .catch(() => undefined);
  };
  return client;
}

export function loginPath({ cli }: CommandRun): string | undefined {
  const { XDG_CONFIG_HOME, APPDATA, HOME } = cli.io.env;
  const directory = XDG_CONFIG_HOME || APPDATA || (HOME && join(HOME, ".config"));
  return directory && join(directory, "portal", "token");
}
