// The `site` field of a specification, which makes agents forward a worker's traffic as HTTP
// requests and serve it under its domains.

import { z } from "zod";
import { pathSchema } from "./kept-data.ts";

const plainPrefix = "http://";
/** Excludes wildcards, IP addresses and every character that has a meaning in Caddy's configuration. */
const domainPattern =
  /^(?:http:\/\/)?(?:[a-z\d](?:[a-z\d-]{0,61}[a-z\d])?\.)*[a-z](?:[a-z\d-]{0,61}[a-z\d])?$/;

const domainSchema = z
  .string()
  .max(253)
  .regex(
    domainPattern,
    "use a lowercase name without a port, path or wildcard, such as shop.example.com, or http://NAME for no TLS",
  );

const urlPathSchema = z
  .string()
  .regex(/^(?=\/.{0,200}$)(?:\/(?!\.\.?(?:\/|$))[\w.~-]+)*\/?$/, "use a path such as /static");
const rangeSchema = z.union([z.ipv4(), z.ipv6(), z.cidrv4(), z.cidrv6()]);
const proxySchema = z.string().refine((text) => rangeSchema.safeParse(text).success, {
  error: "use an IP address, or a range such as 10.0.0.0/8",
});

export const siteSchema = z.strictObject({
  domains: z
    .array(domainSchema)
    .max(100)
    .optional()
    .describe(
      "The lowercase names under which the site is served. Each gets a certificate, unless it is written as `http://NAME`.",
    ),
  sticky: z
    .boolean()
    .optional()
    .describe(
      "Whether a client keeps reaching the same instance. With `false`, each request goes to the least busy one. Default: `true`.",
    ),
  redirects: z
    .array(domainSchema)
    .max(100)
    .optional()
    .describe("Further names, which redirect to the first of `domains`."),
  compress: z
    .boolean()
    .optional()
    .describe(
      "Whether text responses under the site's domains are compressed. Default: `true` for an app, and otherwise `false`.",
    ),
  static: z
    .record(urlPathSchema, pathSchema)
    .optional()
    .describe("Maps URL paths to the directories of the code whose files are served under them."),
  fallback: urlPathSchema
    .optional()
    .describe(
      "The URL path of the static file that answers for missing pages, such as `/index.html` in a single-page app.",
    ),
  trustedProxies: z
    .array(proxySchema)
    .max(1000)
    .optional()
    .describe(
      "The IP addresses or ranges whose `X-Forwarded-For` and `X-Forwarded-Proto` headers are trusted.",
    ),
  responseTimeoutMs: z
    .number()
    .int()
    .min(1_000)
    .max(86_400_000)
    .optional()
    .describe(
      "A request gets 504 if the app neither reads it nor begins its response for this long. Default: no limit.",
    ),
  streamRequests: z
    .boolean()
    .optional()
    .describe(
      "With `true`, the app gets a request's body as it arrives, and with `false` only once it is complete. Default: only slow bodies are streamed.",
    ),
});

/** The path of an ACME HTTP challenge. See front-door/shared-certificates.ts. */
export const challengePattern = /^\/\.well-known\/acme-challenge\/[\w-]+$/;
/** Marks a challenge that a forwarder has relayed, so that it is not relayed again. */
export const relayHeader = "portal-relayed";
/** The forwarder knows the issuer's Caddy as the only instance of this worker, whose name is invalid. */
export const issuerWorker = "(issuer)";

/** Where the copy of a site's static files has its fallback. No other hidden file is copied. */
export const fallbackPath = "/.fallback.html";
/** Where the copy has its 404.html, unless the site has a fallback. */
export const notFoundPath = "/.404.html";

/**
 * The `run` of a site that has only static files. The idle process lets the planner, the agent and
 * its guard treat the site like every other worker.
 */
export const idleRun = { command: ["sleep", "2147483647"] };

/** Whether the site has a setting that agents up to 0.3.0, and their Caddy, would ignore. */
export function hasRules(site: Site | undefined): boolean {
  return Boolean(site?.compress || site?.redirects || site?.static || site?.trustedProxies);
}

/** Agents that know `responseTimeoutMs` and `streamRequests` list this feature. */
export const requestSettingsFeature = "site.requests";

export function hasRequestSettings(site: Site | undefined): boolean {
  return site?.responseTimeoutMs !== undefined || site?.streamRequests !== undefined;
}

export type Site = z.output<typeof siteSchema>;

export interface Domain {
  readonly host: string;
  readonly scheme: "http" | "https";
  /** The URL without a port. It identifies the domain in listener records. */
  readonly address: string;
}

/** Lists all names of the site, with those that only redirect last. */
export function domainsOf(site: Site | undefined): Domain[] {
  return [...(site?.domains ?? []), ...(site?.redirects ?? [])].map((text) => {
    const host = text.replace(plainPrefix, "");
    const scheme = host === text ? "https" : "http";
    return { host, scheme, address: `${scheme}://${host}` };
  });
}
