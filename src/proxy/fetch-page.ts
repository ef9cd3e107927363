// One GET over HTTP/1.1, for what the proxy and the dashboard show of a member: its metrics.

import http from "node:http";
import https from "node:https";
import type { ConnectionOptions } from "node:tls";
import { withDial } from "../io/dial.ts";
import { usableTls } from "../io/tls-trust.ts";

export interface FetchedPage {
  readonly status: number;
  readonly body: Buffer;
}

const defaultTimeoutMs = 10_000;
const bodyBytesMax = 64 * 1024 * 1024;

/** Rejects when the page can not be had, or is larger than 64 MiB. */
export function fetchPage(
  url: string,
  { ca, cert, key, rejectUnauthorized }: ConnectionOptions,
  timeoutMs = defaultTimeoutMs,
): Promise<FetchedPage> {
  return new Promise((resolve, reject) => {
    const isSecure = url.startsWith("https:");
    const agent = withDial(isSecure ? new https.Agent() : new http.Agent(), timeoutMs);
    const options = { timeout: timeoutMs, agent };
    const secure = { ...options, ...usableTls({ ca, cert, key }), rejectUnauthorized };
    const take = (response: http.IncomingMessage) => {
      const chunks: Buffer[] = [];
      let bytes = 0;
      response.on("data", (chunk: Buffer) => {
        chunks.push(chunk);
        bytes += chunk.length;
        if (bytes > bodyBytesMax) request.destroy(new Error(`${url} is too large a page`));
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
