// Fetches a member's /metrics over HTTP/1.1, for the proxy, the dashboard and `check datascale`.

import http from "node:http";
import https from "node:https";
import type { ConnectionOptions } from "node:tls";
import { formatEndpoint, parseEndpoint } from "../../client/connection/endpoint.ts";
import { withDial } from "../../io/net/dial.ts";
import { normalizeTlsOptions } from "../../io/net/tls-trust.ts";

export interface HttpGetResult {
  readonly status: number;
  readonly body: Buffer;
}

const defaultTimeoutMs = 10_000;
const maxBodyBytes = 64 * 1024 * 1024;

/**
 * Returns the metrics of the member at a client endpoint. If `tls` is given, an endpoint without a
 * scheme uses HTTPS.
 */
export async function fetchMetrics(
  endpointText: string,
  tls: ConnectionOptions | undefined,
  timeoutMs: number,
): Promise<string> {
  const endpoint = parseEndpoint(endpointText);
  const isSecure = endpoint.secure || (tls !== undefined && !/^http:/i.test(endpointText));
  const socketPath = endpoint.kind === "unix" ? endpoint.path : undefined;
  const authority = socketPath === undefined ? formatEndpoint(endpoint) : "localhost";
  const url = `${isSecure ? "https" : "http"}://${authority}/metrics`;
  return httpGetText(url, tls ?? {}, timeoutMs, socketPath);
}

/** Like `httpGet`, but returns the body as text, and rejects unless the status is 200. */
export async function httpGetText(
  url: string,
  tls: ConnectionOptions,
  timeoutMs: number,
  socketPath?: string,
): Promise<string> {
  const { status, body } = await httpGet(url, tls, timeoutMs, socketPath);
  if (status !== 200) throw new Error(`${url} returned HTTP status ${status}`);
  return body.toString();
}

/** Sends a GET request. Rejects if it fails or the body is larger than 64 MiB. */
export function httpGet(
  url: string,
  { ca, cert, key, rejectUnauthorized }: ConnectionOptions,
  timeoutMs = defaultTimeoutMs,
  socketPath?: string,
): Promise<HttpGetResult> {
  return new Promise((resolve, reject) => {
    const isSecure = url.startsWith("https:");
    const agent = withDial(isSecure ? new https.Agent() : new http.Agent(), timeoutMs);
    const options = { timeout: timeoutMs, agent, socketPath };
    const secure = { ...options, ...normalizeTlsOptions({ ca, cert, key }), rejectUnauthorized };
    const take = (response: http.IncomingMessage) => {
      const chunks: Buffer[] = [];
      let bytes = 0;
      response.on("data", (chunk: Buffer) => {
        chunks.push(chunk);
        bytes += chunk.length;
        if (bytes > maxBodyBytes)
          request.destroy(new Error(`the response from ${url} is larger than 64 MiB`));
      });
      response.on("error", reject);
      response.on("end", () => {
        resolve({ status: response.statusCode ?? 0, body: Buffer.concat(chunks) });
      });
    };
    const request = isSecure ? https.get(url, secure, take) : http.get(url, options, take);
    request.on("timeout", () => request.destroy(new Error(`${url} did not answer in time`)));
    request.on("error", reject);
  });
}
