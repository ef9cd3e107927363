// Converts between call heads and gRPC metadata. A call without an explicit content type is
// protobuf, as is standard in gRPC.

import { Metadata } from "../../../rpc/grpc/metadata.ts";
import { isReserved } from "../calls/call-head.ts";
import type { Headers } from "../transport.ts";

const contentTypeName = "micro-content-type";
export const defaultContentType = "application/protobuf";

/** Returns the metadata to send, or undefined if there is none, which is the fast path. */
export function metadataOf(headers: Headers, contentType: string): Metadata | undefined {
  let metadata: Metadata | undefined;
  if (contentType !== defaultContentType) {
    metadata = new Metadata();
    metadata.append(contentTypeName, contentType);
  }
  for (const name in headers) {
    metadata ??= new Metadata();
    const value = headers[name] as string;
    // Headers are strings, so binary metadata is represented as base64.
    metadata.append(name, name.endsWith("-bin") ? Buffer.from(value, "base64") : value);
  }
  return metadata;
}

export function headersOf(metadata: Metadata): { headers: Headers; contentType: string } {
  const headers: Record<string, string> = {};
  let contentType = defaultContentType;
  for (const [name, value] of metadata) {
    if (name === contentTypeName) contentType = String(value);
    else if (name !== "__proto__" && !isReserved(name)) {
      const text = typeof value === "string" ? value : Buffer.from(value).toString("base64");
      headers[name] = headers[name] === undefined ? text : `${headers[name]}, ${text}`;
    }
  }
  return { headers, contentType };
}
