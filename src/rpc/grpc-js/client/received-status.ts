// Converts the transport's final status to a grpc-js status. The transport uses grpc-go's texts, so
// the ones that applications are known to match are translated to grpc-js's texts.

import { NonstandardStatusTrailers } from "../../grpc/client/outcome.ts";
import type { Metadata as TransportMetadata } from "../../grpc/metadata.ts";
import { Status } from "../constants.ts";
import { receivedMetadata } from "../metadata.ts";
import type { StatusObject } from "../statuses.ts";

const translatedPrefixes: readonly (readonly [Status, ours: string, theirs: string])[] = [
  [Status.DEADLINE_EXCEEDED, "context deadline exceeded", "Deadline exceeded"],
  [Status.RESOURCE_EXHAUSTED, "grpc: received message larger", "Received message larger"],
  [Status.UNAVAILABLE, "connection error:", "No connection established. Last error:"],
  [Status.UNAVAILABLE, "error reading from server", "Connection dropped"],
];

export function receivedStatus(
  code: Status,
  message: string,
  trailers: TransportMetadata,
): StatusObject {
  const metadata = receivedMetadata(trailers);
  if (code === Status.OK) return { code, details: message || "OK", metadata };
  // Applications with grpc-js on both ends use nonstandard codes, such as 404.
  if (trailers instanceof NonstandardStatusTrailers)
    return { code: trailers.code, details: message, metadata };
  const [, ours = "", theirs = ""] =
    translatedPrefixes.find(
      ([prefixCode, text]) => prefixCode === code && message.startsWith(text),
    ) ?? [];
  return { code, details: theirs + message.slice(ours.length), metadata };
}
