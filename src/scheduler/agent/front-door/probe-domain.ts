// Requests a domain's home page through this machine's front door, whatever DNS says about the name.

import { request as httpRequest } from "node:http";
import { request as httpsRequest, type RequestOptions } from "node:https";
import { errorText } from "../../../base/error-text.ts";
import type { Domain } from "../../shared/model/site.ts";
import type { CaddyAdmin } from "./caddy-admin.ts";
import { type CaddyConfig, tlsHostsOf } from "./caddy-config.ts";

export interface ProbeResult {
  /** A phrase that follows the domain. Undefined if the site answers. */
  readonly problem?: string;
  readonly lacksCertificate?: boolean;
}

const timeoutMs = 15_000;

/**
 * Any status below 500 counts as an answer. Never rejects.
 *
 * Caddy refuses TLS for a name until it has a certificate, which it may get only once DNS leads here.
 * The request then goes to the socket to which Caddy would have passed it.
 */
export async function probeDomain(
  caddy: Pick<CaddyAdmin, "config">,
  { host, scheme }: Domain,
): Promise<ProbeResult> {
  try {
    const config = await caddy.config();
    if (!config)
      return { problem: "has no front door. Install Caddy with `sudo apt install caddy`" };
    const server = config.apps?.http?.servers?.[scheme];
    const [, ip, port] = /^\[?(.*?)\]?:(\d+)$/.exec(server?.listen?.[0] ?? "") ?? [];
    if (!port || (scheme === "https" && !tlsHostsOf(config).includes(host)))
      return { problem: "is not in Caddy's configuration. See `journalctl -u portal-agent`" };
    const target = { host: ip || "127.0.0.1", port, headers: { host } };
    if (scheme === "http") return await get(httpRequest, target);
    // No secret is sent, and the certificate may have expired since the backup.
    const tls = { ...target, servername: host, rejectUnauthorized: false };
    return await get(httpsRequest, tls).catch(async (error) => {
      const socketPath = upstreamOf(config);
      if (!/^(EPROTO$|ERR_SSL_)/.test(error.code) || !socketPath) throw error;
      const headers = { host, "x-forwarded-proto": "https", "x-forwarded-for": "127.0.0.1" };
      return { ...(await get(httpRequest, { socketPath, headers })), lacksCertificate: true };
    });
  } catch (error) {
    return { problem: `does not answer: ${errorText(error)}` };
  }
}

function get(request: typeof httpsRequest, options: RequestOptions): Promise<ProbeResult> {
  return new Promise((resolve, reject) => {
    const signal = AbortSignal.timeout(timeoutMs);
    const late = new Error(`no response within ${timeoutMs / 1000} s`);
    request({ ...options, agent: false, signal }, (response) => {
      const { statusCode = 0 } = response;
      response.destroy();
      resolve(statusCode < 500 ? {} : { problem: `answers with status ${statusCode}` });
    })
      .on("error", (error) => reject(signal.aborted ? late : error))
      .end();
  });
}

function upstreamOf({ apps }: CaddyConfig): string | undefined {
  const route = apps?.http?.servers?.https?.routes?.at(-1) as
    | { handle?: { upstreams?: { dial?: string }[] }[] }
    | undefined;
  return /^unix\/(.+)/.exec(route?.handle?.[0]?.upstreams?.[0]?.dial ?? "")?.[1];
}
