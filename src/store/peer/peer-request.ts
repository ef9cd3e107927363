// Sends one request to another member and buffers the reply, with limits on its size and duration.

import { type HttpReply, httpExchange } from "../../io/net/http-exchange.ts";
import type { PeerDialer } from "./peer-dialer.ts";
import { parsePeerUrl } from "./peer-url.ts";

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
export async function requestPeer(
  dialer: PeerDialer,
  url: string,
  { method, path, timeoutMs, body, ...request }: BufferedPeerRequest,
): Promise<HttpReply> {
  const address = parsePeerUrl(url);
  if (address === undefined) throw new Error(`${url} is not a valid peer URL`);
  const headers: Record<string, string> = { ...request.headers };
  if (body) headers["content-length"] = String(body.length);
  const clientRequest = dialer.open(address, { method, path, headers });
  const onTimeout = () =>
    clientRequest.destroy(new Error(`no reply from ${url}${path} in ${timeoutMs} ms`));
  const timeout = AbortSignal.timeout(Math.max(1, Math.ceil(timeoutMs)));
  timeout.addEventListener("abort", onTimeout, { once: true });
  const { maxReplyBytes = defaultMaxReplyBytes } = request;
  const tooLargeText = `the reply exceeds the limit of ${maxReplyBytes} bytes`;
  return httpExchange(clientRequest, { body, maxReplyBytes, tooLargeText }).finally(() =>
    timeout.removeEventListener("abort", onTimeout),
  );
}
