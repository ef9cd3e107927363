// Sends single HTTP requests to other members, and reads and classifies their replies. Every reply
// has a limit on its size, and on its duration or idle time.

import type { IncomingMessage } from "node:http";
import { type HttpReply, httpExchange } from "../../io/net/http-exchange.ts";
import type { Clock } from "../../io/time/clock.ts";
import { IdleTimer } from "./idle-timer.ts";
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

const maxTextReplyBytes = 64 << 10;
const replyIdleMs = 5000;

/**
 * Reads the body as text. If the reply fails, stalls or exceeds the limit, it resolves to the text
 * so far. Never rejects.
 */
export function readReply(clock: Clock, response: IncomingMessage): Promise<string> {
  return new Promise((resolve) => {
    let text = "";
    const timer = new IdleTimer(clock, replyIdleMs, () => response.destroy());
    response.setEncoding("utf8");
    response.on("data", (part: string) => {
      timer.touch();
      text += part;
      if (text.length > maxTextReplyBytes) response.destroy();
    });
    response.on("error", () => undefined); // A "close" event follows.
    response.once("close", () => {
      timer.cancel();
      resolve(text);
    });
  });
}

/**
 * Returns whether a reply says that this member was removed from the cluster: 410 for a stream, or
 * 403 for a message.
 */
export function isRemovalNotice(status: number, text: string): boolean {
  if (status === 410) return true;
  // etcd also returns 403 for a message addressed to another member, which only means that a peer
  // URL is stale. The two cases differ only in their text.
  return status === 403 && !text.includes("mismatch member");
}
