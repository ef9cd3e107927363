// Sends one request to another member and buffers the reply, with limits on its size and duration.

import type { IncomingHttpHeaders, IncomingMessage } from "node:http";
import type { PeerDialer } from "./peer-dialer.ts";
import { parsePeerUrl } from "./peer-url.ts";

export interface PeerReply {
  readonly status: number;
  readonly headers: Readonly<IncomingHttpHeaders>;
  readonly body: Buffer;
}

export interface BufferedPeerRequest {
  readonly method: "GET" | "POST";
  /** The request path, such as "/members". */
  readonly path: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: Uint8Array;
  readonly timeoutMs: number;
  /** Maximum size of the reply body. A larger reply fails the request. */
  readonly maxReplyBytes?: number;
}

const defaultMaxReplyBytes = 16 << 20;

/**
 * Resolves to the complete reply, regardless of its status. Rejects on a network error, timeout or
 * oversized reply.
 */
export function requestPeer(
  dialer: PeerDialer,
  url: string,
  { method, path, timeoutMs, body, ...request }: BufferedPeerRequest,
): Promise<PeerReply> {
  const address = parsePeerUrl(url);
  if (address === undefined) return Promise.reject(new Error(`${url} is not a valid peer URL`));
  const headers: Record<string, string> = { ...request.headers };
  if (body) headers["content-length"] = String(body.length);
  return new Promise((resolve, reject) => {
    const clientRequest = dialer.open(address, { method, path, headers });
    const onTimeout = () =>
      clientRequest.destroy(new Error(`no reply from ${url}${path} in ${timeoutMs} ms`));
    const timeout = AbortSignal.timeout(Math.max(1, Math.ceil(timeoutMs)));
    timeout.addEventListener("abort", onTimeout, { once: true });
    const settle = () => timeout.removeEventListener("abort", onTimeout);
    clientRequest.on("error", (error) => {
      settle();
      reject(error);
    });
    clientRequest.on("response", (response) => {
      collect(response, request.maxReplyBytes ?? defaultMaxReplyBytes)
        .then(
          (replyBody) =>
            resolve({
              status: response.statusCode ?? 0,
              headers: response.headers,
              body: replyBody,
            }),
          reject,
        )
        .finally(settle);
    });
    clientRequest.end(body);
  });
}

async function collect(response: IncomingMessage, maxBytes: number): Promise<Buffer> {
  const chunks: Buffer[] = [];
  let bytes = 0;
  for await (const chunk of response as AsyncIterable<Buffer>) {
    bytes += chunk.length;
    if (bytes > maxBytes) {
      response.destroy();
      throw new Error(`the reply exceeds the limit of ${maxBytes} bytes`);
    }
    chunks.push(chunk);
  }
  return Buffer.concat(chunks, bytes);
}
