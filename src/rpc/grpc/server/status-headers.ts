// A status as a header list that the client can take. One that is over its limit would be lost whole, code and all, or take
// the connection with it; so the code always goes, with as much of the rest as there is room for.

import { Status, type StatusCode } from "../../../base/status.ts";
import { findHeader, headerListBytes } from "../../http2/header-rules.ts";
import { huffmanLength } from "../../http2/huffman.ts";
import type { HeaderList } from "../../http2/types.ts";
import { encodeStatusMessage } from "../status-text.ts";

/** For clients that name no limit: node:http2 ends the connection over a longer value. */
const maxUnnamedTextBytes = 60_000;
/** Trailers give way before a text gets shorter than this. */
const minTextBytes = 512;

/** `before` are the response headers where they go along, `trailers` the metadata in its wire form. */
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
  const roomBytes = limitBytes - usedBytes - trailerBytes;
  if (trailerBytes > 0 && roomBytes < Math.min(text.length, minTextBytes)) {
    const note = tooMuchMetadataText(usedBytes + trailerBytes, limitBytes);
    return code === Status.OK
      ? statusHeaders(before, Status.RESOURCE_EXHAUSTED, note, [], limitBytes)
      : statusHeaders(before, code, `${message} (without trailers: ${note})`, [], limitBytes);
  }
  if (text === "") return [...head, ...trailers];
  const maxBytes = Number.isFinite(limitBytes) ? roomBytes : maxUnnamedTextBytes;
  return [...head, "grpc-message", shortened(text, maxBytes), ...trailers];
}

/**
 * The limit for a list with this `metadata`. grpc-js names none, but its nghttp2 takes no value of more than 64 KiB on the
 * wire, and the call then waits for ever.
 */
export function limitOfClient(
  namedBytes: number,
  request: HeaderList,
  metadata: HeaderList,
): number {
  const isTooLong = (text: string) => text.length > 65_536 && huffmanLength(text) > 65_536;
  if (!metadata.some(isTooLong)) return namedBytes;
  const isGrpcJs = findHeader(request, "user-agent")?.includes("grpc-node-js/");
  return isGrpcJs && !Number.isFinite(namedBytes) ? 65_536 : namedBytes;
}

export function tooMuchMetadataText(bytes: number, limitBytes: number): string {
  return `trying to send metadata larger than the client takes (${bytes} vs. ${limitBytes})`;
}

/** Neither within an escape nor within a character: some clients then show none of the text decoded. */
function shortened(text: string, maxBytes: number): string {
  if (text.length <= maxBytes) return text;
  const mark = "... (cut short)";
  let end = Math.max(0, maxBytes - mark.length);
  while (
    text[end - 1] === "%" ||
    text[end - 2] === "%" ||
    /^%[89AB]/.test(text.slice(end, end + 2))
  )
    end--;
  return text.slice(0, end) + mark;
}
