// The front door's settings, derived from the agent's flags and directories.

import { dirname, join, resolve } from "node:path";
import type { HostPort } from "../../base/text/address.ts";
import type { CaddySettings } from "./caddy-config.ts";

export interface FrontDoorFlags
  extends Pick<CaddySettings, "acmeDirectory" | "acmeCaFile" | "acmeEmail"> {
  readonly caddy?: string;
  readonly frontDoorSocket?: string;
  readonly httpPort?: HostPort;
  readonly httpsPort?: HostPort;
}

export interface FrontDoorOptions extends CaddySettings {
  /** Caddy's executable, or undefined if a service manager runs Caddy. */
  readonly program: string | undefined;
  readonly dataFolder: string;
  /** Holds the certificates and logs of a Caddy that the agent starts. */
  readonly folder: string;
}

export function frontDoorOptions(
  flags: FrontDoorFlags,
  dataFolder: string,
  siteSocket: string,
): FrontDoorOptions {
  const external = flags.frontDoorSocket && resolve(flags.frontDoorSocket);
  const folder = join(dataFolder, "front-door");
  return {
    dataFolder,
    folder,
    program: external ? undefined : (flags.caddy ?? "caddy"),
    adminSocket: external || ownAdminSocket(siteSocket),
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

/** Returns the admin socket of a Caddy that the agent starts. */
export function ownAdminSocket(siteSocket: string): string {
  return join(dirname(siteSocket), "private", "caddy");
}
