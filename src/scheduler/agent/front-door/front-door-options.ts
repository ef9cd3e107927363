// The front door's settings, derived from the agent's flags and directories.

import { delimiter, dirname, join, relative, resolve } from "node:path";
import type { HostPort } from "../../../base/text/address.ts";
import { isProgram } from "../../../io/process/spawn-checks.ts";
import type { CaddySettings } from "./caddy-config.ts";

export interface FrontDoorFlags
  extends Pick<CaddySettings, "acmeDirectory" | "acmeCaFile" | "acmeEmail"> {
  readonly caddy?: string;
  readonly frontDoorSocket?: string;
  readonly frontDoorStorage?: string;
  readonly httpPort?: HostPort;
  readonly httpsPort?: HostPort;
}

export interface FrontDoorOptions extends CaddySettings {
  /** Caddy's executable, or undefined if a service manager runs Caddy. */
  readonly program: string | undefined;
  /** Holds the certificates and logs of a Caddy that the agent starts. */
  readonly folder: string;
  /** The root of Caddy's file storage, if the agent knows it. */
  readonly storage: string | undefined;
  /** Whether an agent that runs as root starts Caddy. See caddy-process.ts. */
  readonly isUnderRoot: boolean;
}

export function frontDoorOptions(
  flags: FrontDoorFlags,
  dataFolder: string,
  siteSocket: string,
): FrontDoorOptions {
  const external = flags.frontDoorSocket && resolve(flags.frontDoorSocket);
  const folder = join(dataFolder, "front-door");
  const isUnderRoot = !external && process.getuid?.() === 0;
  return {
    isUnderRoot,
    dataFolder,
    folder,
    storage: external
      ? flags.frontDoorStorage && resolve(flags.frontDoorStorage)
      : join(folder, "caddy"),
    program: external
      ? undefined
      : flags.caddy?.includes("/")
        ? resolve(flags.caddy)
        : (flags.caddy ?? "caddy"),
    adminSocket: external || ownAdminSocket(siteSocket, isUnderRoot),
    siteSocket,
    log: external ? undefined : join(folder, "caddy.log"),
    certificateLog: join(external ? dirname(external) : folder, "certificates.log"),
    http: flags.httpPort ?? { host: "", port: 80 },
    https: flags.httpsPort ?? { host: "", port: 443 },
    acmeDirectory: flags.acmeDirectory,
    acmeCaFile: flags.acmeCaFile && resolve(flags.acmeCaFile),
    acmeEmail: flags.acmeEmail,
  };
}

export function hasCaddy({ frontDoorSocket, caddy = "caddy" }: FrontDoorFlags): boolean {
  const folders = caddy.includes("/") ? ["."] : (process.env.PATH ?? "").split(delimiter);
  return Boolean(frontDoorSocket) || folders.some((it) => isProgram(resolve(it, caddy)));
}

/** Returns the admin socket of a Caddy that the agent starts. */
export function ownAdminSocket(siteSocket: string, isUnderRoot: boolean): string {
  return join(dirname(siteSocket), isUnderRoot ? "caddy/admin" : "private/caddy");
}

/**
 * Returns the paths as Caddy must name them. A root agent's data directory is often below one that
 * other users cannot enter, so Caddy reaches it as its working directory.
 */
export function asSeenByCaddy(options: FrontDoorOptions): FrontDoorOptions {
  if (!options.isUnderRoot) return options;
  const seen = { ...options, dataFolder: ".", acmeCaFile: options.acmeCaFile && "acme-ca.pem" };
  for (const name of ["adminSocket", "siteSocket", "log", "certificateLog", "folder"] as const) {
    const path = relative(options.dataFolder, options[name] ?? "");
    if (!path.startsWith("..")) seen[name] = path;
  }
  return seen;
}
