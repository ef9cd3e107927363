// Checks Caddy's version, that it accepts the agent's configuration, and that it listens if any site
// has a domain.

import { tryParseJson } from "../../base/encoding/try-parse-json.ts";
import type { Client } from "../../client/client.ts";
import type { Host } from "../../io/process/system-host.ts";
import type { CaddyAdmin } from "../../scheduler/agent/front-door/caddy-admin.ts";
import {
  endpointRecordSchema,
  listenerRecordSchema,
} from "../../scheduler/shared/model/endpoint-records.ts";
import { prefixes } from "../../scheduler/shared/model/keys.ts";
import { domainsOf } from "../../scheduler/shared/model/site.ts";
import { frontDoorSocket } from "./layout.ts";

/** Returns the problem as a phrase that follows the unit's name, or undefined if there is none. */
export async function findFrontDoorProblem(
  caddy: Pick<CaddyAdmin, "config">,
  client: Client,
  agent: string,
): Promise<string | undefined> {
  const config = await caddy.config();
  if (!config) return `does not answer on ${frontDoorSocket}`;
  // Caddy rejects a configuration whose ports it cannot open.
  if (config.apps) return undefined;
  const { kvs } = await client.getAll({ prefix: prefixes.endpoints });
  const sites = kvs.map(
    ({ text }) => endpointRecordSchema.safeParse(tryParseJson(text)).data?.site,
  );
  if (sites.flatMap(domainsOf).length === 0) return undefined;
  const reports = await client.getAll({ prefix: prefixes.listeners });
  const cause = reports.kvs
    .filter(({ key }) => Buffer.from(key).toString().endsWith(`/${agent}`))
    .flatMap(({ text }) => listenerRecordSchema.safeParse(tryParseJson(text)).data?.addresses ?? [])
    .find(({ url, error }) => url && error)?.error?.message;
  return `serves no site: ${cause ?? "the agent has not configured it; see `journalctl -u portal-agent`"}`;
}

/** The first version that aborts a response when its upstream fails. */
const minAbortingVersion = "2.7.6";

/** Returns no warning if Caddy is missing or does not state its version. */
export async function caddyVersionWarnings(host: Pick<Host, "run">): Promise<string[]> {
  const output = await host.run("caddy", "version").catch(() => "");
  const version = /^v?(\d+\.\d+\.\d+)/m.exec(output)?.[1];
  if (!version || version.localeCompare(minAbortingVersion, "en", { numeric: true }) >= 0)
    return [];
  return [
    `With Caddy ${version}, a download without Content-Length looks complete if the app exits halfway. Caddy ${minAbortingVersion} fixes that, and from 2.8 large responses are compressed too. Install a newer one (https://caddyserver.com/docs/install), and run \`sudo systemctl restart portal-front-door portal-agent\`.`,
  ];
}
