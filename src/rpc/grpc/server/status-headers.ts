// Encodes a status as a header list that fits the client's size limit. An oversized list would lose
// the status code or take down the connection. The code is therefore always sent, with as much of
// the message and trailers as fits.

import { Status, type StatusCode } from "../../../base/status.ts";
import { findHeader, headerListBytes } from "../../http2/header-rules.ts";
import { huffmanLength } from "../../http2/hpack/huffman.ts";
import type { HeaderList } from "../../http2/types.ts";
import { encodeStatusMessage } from "../status-text.ts";

/**
 * Maximum message size for clients that advertise no limit. node:http2 closes the connection when
 * it receives a much longer value.
 */
const defaultMaxTextBytes = 60_000;
/** The trailers are dropped before the status message is truncated below this size. */
const minTextBytes = 512;

/**
 * Builds the header list for a status. `before` holds the response headers of a trailers-only
 * response, and `trailers` holds the encoded metadata.
 */
export function statusHeaders(
  before: HeaderList,
  code: StatusCode,
  message: string,
  trailers: HeaderList,
  limitBytes: number,
): HeaderList {
  const head = [...before, "grpc-status", String(code)];
  const text = code === Status.OK ? "" : encodeStatusMessage(String(message ?? ""));
  const usedBytes = headerListBytes(text === "" ? head : [...head, "grpc-message", ""]);
  const trailerBytes = headerListBytes(trailers);
  const availableBytes = limitBytes - usedBytes - trailerBytes;
  if (trailerBytes > 0 && availableBytes < Math.min(text.length, minTextBytes)) {
    const note = tooMuchMetadataText(usedBytes + trailerBytes, limitBytes);
    return code === Status.OK
      ? statusHeaders(before, Status.RESOURCE_EXHAUSTED, note, [], limitBytes)
      : statusHeaders(before, code, `${message} (trailers dropped: ${note})`, [], limitBytes);
  }
  if (text === "") return [...head, ...trailers];
  const maxBytes = Number.isFinite(limitBytes) ? availableBytes : defaultMaxTextBytes;
  return [...head, "grpc-message", truncate(text, maxBytes), ...trailers];
}

/**
 * Returns the size limit for a header list that contains `metadata`. grpc-js advertises no limit,
 * but its nghttp2 rejects values above 64 KiB on the wire, and the call then hangs forever.
 */
export function clientHeaderLimit(
  advertisedBytes: number,
  request: HeaderList,
  metadata: HeaderList,
): number {
  const isTooLong = (text: string) => text.length > 65_536 && huffmanLength(text) > 65_536;
  if (!metadata.some(isTooLong)) return advertisedBytes;
  const isGrpcJs = findHeader(request, "user-agent")?.includes("grpc-node-js/");
  return isGrpcJs && !Number.isFinite(advertisedBytes) ? 65_536 : advertisedBytes;
}

export function tooMuchMetadataText(bytes: number, limitBytes: number): string {
  return `trying to send metadata larger than the client's limit (${bytes} vs. ${limitBytes})`;
}

/**
 * Truncates a percent-encoded message without splitting an escape or a UTF-8 character. Some
 * clients would otherwise leave the whole message undecoded.
 */
function truncate(text: string, maxBytes: number): string {
  if (text.length <= maxBytes) return text;
  const mark = "... (truncated)";
  let end = Math.max(0, maxBytes - mark.length);
  while (
    text[end - 1] === "%" ||
    text[end - 2] === "%" ||
    /^%[89AB]/.test(text.slice(end, end + 2))
  )
    end--;
  return text.slice(0, end) + mark;
}
