// Encodes a message as one value: the headers as a line of JSON, followed by the raw body. This
// keeps stored messages human-readable.

import type { Headers } from "../transport/transport.ts";
import type { TopicMessage } from "./topics.ts";

export function encodeMessage({ headers, body }: TopicMessage): Uint8Array {
  return Buffer.concat([Buffer.from(`${JSON.stringify(headers)}\n`), body]);
}

/** Decodes a message. Returns undefined if the value is malformed. */
export function decodeMessage(value: Uint8Array): TopicMessage | undefined {
  const end = value.indexOf(10);
  if (end === -1) return undefined;
  try {
    const headers: unknown = JSON.parse(Buffer.from(value.subarray(0, end)).toString());
    if (typeof headers !== "object" || headers === null) return undefined;
    if (Object.values(headers).some((text) => typeof text !== "string")) return undefined;
    // Copy the body, because `value` is a view that would keep a larger buffer alive.
    return { headers: headers as Headers, body: Uint8Array.from(value.subarray(end + 1)) };
  } catch {
    return undefined;
  }
}
