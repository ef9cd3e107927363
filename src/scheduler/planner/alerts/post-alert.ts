// Makes one HTTP request to the webhook.

import { unescape as percentDecode } from "node:querystring";
import { errorText } from "../../../base/error-text.ts";

export interface PostFailure {
  /** Describes the failure without the URL's path or credentials. */
  readonly message: string;
  /** True if the receiver rejects this body, so that sending it again cannot succeed. */
  readonly isPermanent?: boolean;
}

/** Resolves to undefined if the receiver has accepted the body. Never rejects. */
export type PostAlert = (
  url: string,
  body: object,
  signal: AbortSignal,
) => Promise<PostFailure | undefined>;

const timeoutMs = 10_000;
const permanentStatuses: readonly number[] = [400, 413, 422];

export const postAlert: PostAlert = async (text, body, signal) => {
  const timeout = AbortSignal.timeout(timeoutMs);
  try {
    const url = new URL(text);
    const headers = new Headers({ "content-type": "application/json", "user-agent": "portal" });
    if (url.username || url.password) {
      // fetch rejects a URL with credentials.
      const pair = Buffer.from(percentDecode(`${url.username}:${url.password}`));
      headers.set("authorization", `Basic ${pair.toString("base64")}`);
      url.username = "";
      url.password = "";
    }
    const response = await fetch(url, {
      method: "POST",
      headers,
      body: JSON.stringify(body),
      // Following a redirect could turn the request into a GET, whose success would mean nothing.
      redirect: "manual",
      signal: AbortSignal.any([signal, timeout]),
    });
    await response.body?.cancel().catch(() => undefined);
    if (response.ok) return undefined;
    const { status } = response;
    return {
      message: `the response had status ${status}`,
      isPermanent: permanentStatuses.includes(status),
    };
  } catch (error) {
    if (timeout.aborted) return { message: `no response within ${timeoutMs / 1000} s` };
    return { message: errorText((error as Error).cause ?? error).slice(0, 500) };
  }
};
