// The `site` field of a specification, which makes agents forward a worker's traffic as HTTP
// requests and serve it under its domains.

import { z } from "zod";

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

export const siteSchema = z.strictObject({
  /** Each name gets a certificate, unless it starts with "http://". */
  domains: z.array(domainSchema).max(100).optional(),
  /** Whether a client keeps reaching the same instance. The default is true. */
  sticky: z.boolean().optional(),
});

export type Site = z.output<typeof siteSchema>;

export interface Domain {
  readonly host: string;
  readonly scheme: "http" | "https";
  /** The URL without a port. It identifies the domain in listener records. */
  readonly address: string;
}

export function domainsOf(site: Site | undefined): Domain[] {
  return (site?.domains ?? []).map((text) => {
    const host = text.replace(plainPrefix, "");
    const scheme = host === text ? "https" : "http";
    return { host, scheme, address: `${scheme}://${host}` };
  });
}
