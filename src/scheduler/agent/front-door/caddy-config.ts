// Builds Caddy's configuration, for Caddy 2.6 and later.
//
// A reload closes every WebSocket: at once in 2.6, and after `stream_close_delay` in later versions.
// The configuration therefore names no workers or instances. It lists the names that need a
// certificate, and sends all requests to the forwarder. It has no site's settings either.

import { formatAddress, type HostPort } from "../../../base/text/address.ts";
import { challengePattern, relayHeader } from "../../shared/model/site.ts";
import { type Edition, ruleRoutes } from "./rule-routes.ts";

export interface CaddySettings {
  readonly adminSocket: string;
  /** The socket of the forwarder's `DomainListener`. */
  readonly siteSocket: string;
  readonly dataFolder: string;
  /** The file for Caddy's log, instead of its standard error. */
  readonly log: string | undefined;
  /** The file in which Caddy logs why it cannot get a certificate. */
  readonly certificateLog: string;
  /** An empty host stands for all interfaces. */
  readonly http: HostPort;
  readonly https: HostPort;
  readonly acmeDirectory?: string | undefined;
  readonly acmeCaFile?: string | undefined;
  readonly acmeEmail?: string | undefined;
}

interface Server {
  readonly listen?: readonly string[];
  readonly routes?: readonly { readonly match?: readonly { readonly host?: string[] }[] }[];
}

/** The parts of a configuration that Portal reads back. */
export interface CaddyConfig {
  readonly apps?: { readonly http?: { readonly servers?: Readonly<Record<string, Server>> } };
}

/**
 * Each level adds to the one before it. `basic` is the configuration of version 0.3.0, `rules` applies
 * the settings of sites, and `shared` lets a challenge of the authority arrive at any machine.
 */
export const levels = ["basic", "rules", "shared"] as const;
export type Level = (typeof levels)[number];

/**
 * Caddy retries at Let's Encrypt's staging server, and orders in production once that succeeds. If
 * that order fails, it gives up for good (`ErrNoRetry` in certmagic's `ACMEIssuer.Issue`). However,
 * only the error of the last issuer counts. This name is the ACME server of a second issuer, which
 * Caddy rejects with an ordinary error, and without a connection, because its URL lacks TLS.
 *
 * Setting `test_ca` to the production server would also keep Caddy trying. A name whose DNS records
 * are not ready would then use up the limit on failed validations within minutes.
 */
export const retryIssuer = "see-the-previous-error.invalid";

export function caddyConfig(
  settings: CaddySettings,
  tlsHosts: readonly string[],
  canDelayClose: boolean,
  level: Level = "rules",
  edition: Edition = "current",
): CaddyConfig {
  const { http, https } = settings;
  const rules =
    level !== "basic" ? ruleRoutes(`${literal(settings.dataFolder)}/public`, edition) : undefined;
  const proxy = {
    handler: "reverse_proxy",
    upstreams: [{ dial: `unix/${literal(settings.siteSocket)}` }],
    // Requests wait while the forwarder restarts.
    load_balancing: { try_duration: "10s", try_interval: "100ms" },
    // Caddy closes idle connections before an exiting forwarder does, so no request races with that.
    transport: {
      protocol: "http",
      compression: false,
      keep_alive: { idle_timeout: "1s", max_idle_conns_per_host: 256 },
    },
    stream_close_delay: canDelayClose ? "24h" : undefined,
    handle_response: rules?.responses,
    headers: rules && { response: rules.responseHeaders },
  };
  const Location = [
    `https://{http.request.host}${portSuffix(settings, "https")}{http.request.uri}`,
  ];
  const redirect = { handler: "static_response", status_code: 308, headers: { Location } };
  // Caddy answers its own challenges before it looks at the routes.
  const isChallenge = {
    protocol: "http",
    vars_regexp: { "{http.request.uri}": { pattern: challengePattern.source } },
    header: { [relayHeader]: null },
  };
  const server = ({ host, port }: HostPort, names: readonly string[], forNames: object) => ({
    listen: [formatAddress(host, port)],
    protocols: ["h1", "h2"],
    read_header_timeout: "60s",
    automatic_https: { disable_redirects: true },
    routes: [
      ...(rules?.requests ?? []),
      ...(level === "shared" ? [{ match: [isChallenge], handle: [proxy] }] : []),
      ...(names.length > 0 ? [{ match: [{ host: names }], handle: [forNames] }] : []),
      { handle: [proxy] },
    ],
  });
  const servers = {
    // The forwarder also serves a name with a final dot, which Caddy treats as another name.
    http: server(http, [...tlsHosts, ...tlsHosts.map((name) => `${name}.`)], redirect),
    https: tlsHosts.length > 0 ? server(https, tlsHosts, proxy) : undefined,
  };
  const writer = (path: string) => ({
    output: "file",
    filename: literal(path),
    roll_size_mb: 1,
    roll_keep: 3,
  });
  const include = ["tls.obtain", "tls.renew"];
  const logs = {
    // At INFO, Caddy logs each of the agent's polls, and 2.6 ignores `exclude` for them.
    default: { writer: settings.log && writer(settings.log), level: "WARN" },
    certificates: { writer: writer(settings.certificateLog), level: "ERROR", include },
  };
  const config = {
    ...bootstrapConfig(settings.adminSocket),
    logging: { logs },
    apps: {
      http: { http_port: http.port, https_port: https.port, servers },
      tls: { automation: { policies: policies(settings, tlsHosts, level, edition) } },
      pki: { certificate_authorities: { local: { install_trust: false } } },
    },
  };
  // Without its undefined fields, the result equals what Caddy returns.
  return JSON.parse(JSON.stringify(config));
}

/** Returns a configuration that opens only the admin API. */
export function bootstrapConfig(adminSocket: string): object {
  return { admin: { listen: `unix/${literal(adminSocket)}`, origins: ["localhost"] } };
}

export function tlsHostsOf(config: CaddyConfig): readonly string[] {
  return config.apps?.http?.servers?.https?.routes?.at(-2)?.match?.[0]?.host ?? [];
}

/** Whether Caddy's own authority serves the name, because no public one would. */
export function isLocalName(host: string, { acmeDirectory }: CaddySettings): boolean {
  return !acmeDirectory && /^[^.]+$|\.(?:localhost|local|internal|test|home\.arpa)$/.test(host);
}

/** Returns the port as it appears in a URL. */
export function portSuffix(settings: CaddySettings, scheme: "http" | "https"): string {
  const { port } = settings[scheme];
  return port === (scheme === "http" ? 80 : 443) ? "" : `:${port}`;
}

function policies(
  settings: CaddySettings,
  hosts: readonly string[],
  level: Level,
  edition: Edition,
): object[] {
  const { acmeDirectory, acmeCaFile, acmeEmail, http, https } = settings;
  const acme = {
    module: "acme",
    ca: acmeDirectory,
    // Caddy retries at this directory, which must not be a public one if `ca` is private.
    test_ca: acmeDirectory,
    email: acmeEmail,
    trusted_roots_pem_files: acmeCaFile && [acmeCaFile],
    challenges: {
      http: { alternate_port: http.port },
      // Another machine cannot relay this challenge.
      "tls-alpn": level === "shared" ? { disabled: true } : { alternate_port: https.port },
      bind_host: http.host,
    },
  };
  const needsRetry = edition === "current" && !acmeDirectory;
  const url = `http://${retryIssuer}`;
  const issuers = needsRetry ? [acme, { ...acme, ca: url, test_ca: url }] : [acme];
  const isLocal = (host: string) => isLocalName(host, settings);
  return [
    { subjects: hosts.filter(isLocal), issuers: [{ module: "internal" }] },
    { subjects: hosts.filter((host) => !isLocal(host)), issuers },
  ].filter(({ subjects }) => subjects.length > 0);
}

/** Keeps Caddy from reading braces as a placeholder. */
function literal(text: string): string {
  return text.replace(/[{}]/g, "\\$&");
}
