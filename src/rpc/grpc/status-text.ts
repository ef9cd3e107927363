// The wire encoding of a status. This covers the percent-encoding of status messages and the
// mapping of HTTP statuses and HTTP/2 error codes to gRPC codes.

import { Status, type StatusCode } from "../../base/status.ts";

/**
 * Percent-encodes the characters that a header value cannot contain, including a leading or
 * trailing space. The result is printable ASCII.
 */
export function encodeStatusMessage(message: string): string {
  return message.replace(/^ | $|[^\x20-\x24\x26-\x7e]+/g, (text) =>
    Buffer.from(text).toString("hex").toUpperCase().replace(/../g, "%$&"),
  );
}

/** Reverses `encodeStatusMessage`. It never throws, and leaves a malformed escape unchanged. */
export function decodeStatusMessage(text: string): string {
  // Some servers send UTF-8 without percent-encoding it, so non-ASCII bytes need decoding too.
  if (!/[%\x80-\xff]/.test(text)) return text;
  const bytes = Buffer.alloc(text.length);
  let length = 0;
  for (let i = 0; i < text.length; i++) {
    const code = text.charCodeAt(i);
    const hex = code === 0x25 ? text.slice(i + 1, i + 3) : "";
    if (hex.length === 2 && /^[0-9a-fA-F]{2}$/.test(hex)) {
      bytes[length++] = Number.parseInt(hex, 16);
      i += 2;
    } else {
      bytes[length++] = code;
    }
  }
  return bytes.toString("utf8", 0, length);
}

/** Maps the HTTP status of a non-gRPC response to a gRPC code. */
export function codeOfHttpStatus(status: number): StatusCode {
  switch (status) {
    case 400:
      return Status.INTERNAL;
    case 401:
      return Status.UNAUTHENTICATED;
    case 403:
      return Status.PERMISSION_DENIED;
    case 404:
      return Status.UNIMPLEMENTED;
    case 429:
    case 502:
    case 503:
    case 504:
      return Status.UNAVAILABLE;
    default:
      return Status.UNKNOWN;
  }
}

/** Maps the HTTP/2 error code of a RST_STREAM frame to a gRPC code. */
export function codeOfReset(http2Code: number): StatusCode {
  switch (http2Code) {
    case 0x7: // REFUSED_STREAM
      return Status.UNAVAILABLE;
    case 0x8: // CANCEL
      return Status.CANCELLED;
    case 0xb: // ENHANCE_YOUR_CALM
      return Status.RESOURCE_EXHAUSTED;
    case 0xc: // INADEQUATE_SECURITY
      return Status.PERMISSION_DENIED;
    default:
      return Status.INTERNAL;
  }
}

/** Parses a grpc-status header. Returns UNKNOWN if the value is not a valid code. */
export function parseStatusCode(text: string): StatusCode {
  const code = /^[0-9]{1,2}$/.test(text) ? Number(text) : Number.NaN;
  return code >= 0 && code <= 16 ? (code as StatusCode) : Status.UNKNOWN;
}

/** Returns true if the content type denotes gRPC with protobuf messages. */
export function isGrpcContentType(contentType: string): boolean {
  return (
    contentType === "application/grpc" || /^application\/grpc(\+proto)?(;|$)/i.test(contentType)
  );
}
