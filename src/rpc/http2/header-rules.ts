// Validates header lists (RFC 9113 section 8). Each check returns "" for a well-formed list, and
// otherwise a description of the problem. The result is cached on the block, so a repeated block is
// checked only once.

import type { HeaderBlock } from "./hpack/hpack-decoder.ts";
import type { HeaderList } from "./types.ts";

// The characters allowed in field names: token characters, excluding uppercase letters.
const nameChars = new Uint8Array(256);
for (const char of "!#$%&'*+-.^_`|~0123456789abcdefghijklmnopqrstuvwxyz") {
  nameChars[char.charCodeAt(0)] = 1;
}

const connectionHeaders = new Set([
  "connection",
  "keep-alive",
  "proxy-connection",
  "transfer-encoding",
  "upgrade",
]);

const requestPseudoHeaders = new Set([":method", ":scheme", ":authority", ":path", ":protocol"]);

export function checkRequest(block: HeaderBlock): string {
  block.checkResult ??= findRequestFault(block);
  return block.checkResult;
}

export function checkResponse(block: HeaderBlock): string {
  block.checkResult ??= findResponseFault(block);
  return block.checkResult;
}

export function checkTrailers(block: HeaderBlock): string {
  block.checkResult ??= findFieldFault(block, 0);
  return block.checkResult;
}

function findRequestFault(block: HeaderBlock): string {
  const list = block.list;
  const seen = new Map<string, string>();
  let i = 0;
  for (; i < list.length && (list[i] as string).startsWith(":"); i += 2) {
    const name = list[i] as string;
    const value = list[i + 1] as string;
    if (!requestPseudoHeaders.has(name)) return `unknown pseudo-header ${name}`;
    if (seen.has(name)) return `duplicate ${name}`;
    if (!isValue(value)) return `invalid value for ${name}`;
    seen.set(name, value);
  }
  const method = seen.get(":method");
  if (!method) return "missing :method";
  if (method === "CONNECT" && !seen.has(":protocol")) {
    if (seen.has(":scheme") || seen.has(":path")) return "CONNECT with :scheme or :path";
    if (!seen.get(":authority")) return "CONNECT without :authority";
  } else {
    if (!seen.get(":scheme")) return "missing :scheme";
    if (!seen.get(":path")) return "missing :path";
  }
  return findFieldFault(block, i);
}

function findResponseFault(block: HeaderBlock): string {
  const list = block.list;
  if (list[0] !== ":status") return "missing :status";
  if (!/^[1-9][0-9][0-9]$/.test(list[1] as string)) return "bad :status";
  return findFieldFault(block, 2);
}

/** Checks the regular fields starting at index `first`, and records content-length on the block. */
function findFieldFault(block: HeaderBlock, first: number): string {
  const list = block.list;
  for (let i = first; i < list.length; i += 2) {
    const name = list[i] as string;
    const value = list[i + 1] as string;
    if (name.startsWith(":")) return `misplaced or duplicate pseudo-header ${name}`;
    if (!isName(name)) return `bad header name ${JSON.stringify(name)}`;
    if (!isValue(value)) return `invalid value for ${name}`;
    if (connectionHeaders.has(name)) return `connection-specific header ${name} is not allowed`;
    if (name === "te" && value !== "trailers") return "te header has a value other than trailers";
    if (name === "content-length") {
      if (!/^[0-9]{1,15}$/.test(value)) return "bad content-length";
      const length = Number(value);
      if (block.contentLength >= 0 && block.contentLength !== length)
        return "conflicting content-length values";
      block.contentLength = length;
    }
  }
  return "";
}

function isName(name: string): boolean {
  if (name.length === 0) return false;
  for (let i = 0; i < name.length; i++) {
    if (nameChars[name.charCodeAt(i) & 0xff] === 0) return false;
  }
  return true;
}

function isValue(value: string): boolean {
  for (let i = 0; i < value.length; i++) {
    const char = value.charCodeAt(i);
    if (char === 0 || char === 10 || char === 13) return false;
  }
  return true;
}

/**
 * Appends another value of a repeated header. Cookies are joined with "; ", because HTTP/2 may
 * split the cookie header into several fields.
 */
export function joinedValue(name: string, before: string | undefined, value: string): string {
  return before === undefined ? value : `${before}${name === "cookie" ? "; " : ", "}${value}`;
}

/** Returns the first value of the header `name`. */
export function findHeader(headers: HeaderList, name: string): string | undefined {
  for (let i = 0; i + 1 < headers.length; i += 2) {
    if (headers[i] === name) return headers[i + 1];
  }
  return undefined;
}

/**
 * Returns the size of a header list as SETTINGS_MAX_HEADER_LIST_SIZE defines it: names, values, and
 * 32 bytes per field.
 */
export function headerListBytes(headers: HeaderList): number {
  let bytes = headers.length * 16;
  for (const text of headers) bytes += text.length;
  return bytes;
}
