// The frames of portal-micro/1, the protocol that version 0.1 uses for the "tcp" transport. This
// folder exists only to interoperate with that version. A frame's type holds its kind in the first
// byte and the call id in the other three.

import { asBuffer, readUint32, writeUint32 } from "../../../base/bytes.ts";
import { tryParseJson } from "../../../base/encoding/try-parse-json.ts";
import { Status, type StatusCode, StatusError } from "../../../base/status.ts";
import type { CallHead, Headers } from "../transport.ts";

export const FrameKind = {
  /** The server's first frame. It contains the protocol name. */
  hello: 1,
  /**
   * Client: a complete unary call. It holds the timeout (float64), the head's length, the head and
   * the body.
   */
  call: 2,
  /** Client: opens a stream. Like `call`, but without a body. */
  open: 3,
  /** Either side: one message of a stream. */
  message: 4,
  /** Client: no more messages follow. Server: the stream ended successfully. */
  end: 5,
  /** Client: cancels the call. */
  cancel: 6,
  /** Either side: grants a stream more bytes (uint32) of flow-control credit. */
  window: 7,
  /** Server: a unary reply. It holds the headers' length, the headers and the body. */
  reply: 8,
  /** Server: the call failed. It holds the status code (one byte) and the message. */
  failure: 9,
  /**
   * Server: no further calls are accepted, like HTTP/2's GOAWAY. It holds the number (float64) of
   * calls accepted so far.
   */
  leaving: 10,
  /** Client: a liveness probe after a long silence. The server echoes it. */
  ping: 11,
  /** Server: like `failure` with UNAVAILABLE, but the call was not executed. */
  refusal: 12,
} as const;

export type FrameKind = (typeof FrameKind)[keyof typeof FrameKind];

/** The highest call id. Ids then wrap around to 1. */
export const maxCallId = 0xff_ffff;
export const protocolName: Buffer = Buffer.from("portal-micro/1");
/** A stream's flow-control window. A sender may exceed it by one message. */
export const windowBytes: number = 256 * 1024;
/** Maximum size of a head, including its headers. */
export const maxHeadBytes: number = 16 * 1024;

/**
 * Encodes the part of a `call` or `open` frame that precedes the body. The head has been validated,
 * so it is ASCII.
 */
export function encodeHead(head: CallHead, timeoutMs: number): Buffer {
  const { service, endpoint, contentType, headers } = head;
  const text = JSON.stringify([service, endpoint, contentType, headers]);
  const bytes = Buffer.allocUnsafe(12 + text.length);
  bytes.writeDoubleBE(timeoutMs, 0);
  writeUint32(bytes, 8, text.length);
  bytes.latin1Write(text, 12, text.length);
  return bytes;
}

/** Decodes call heads. It caches the last one, so a repeated head costs only a comparison. */
export class HeadReader {
  #text = "";
  #head: Omit<CallHead, "timeoutMs"> | undefined;

  /**
   * Splits a payload into head and body. Throws a StatusError with INVALID_ARGUMENT if it is
   * malformed.
   */
  read(payload: Buffer): { readonly head: CallHead; readonly body: Buffer } {
    const end = payload.length < 12 ? payload.length + 1 : 12 + readUint32(payload, 8);
    if (end > payload.length) throw malformed("the head of a call");
    const timeoutMs = payload.readDoubleBE(0);
    const text = payload.latin1Slice(12, end);
    if (this.#head === undefined || text !== this.#text) {
      this.#head = parseHead(text);
      this.#text = text;
    }
    const { service, endpoint, contentType, headers } = this.#head;
    const head = { service, endpoint, contentType, headers, timeoutMs: timeoutMs || 0 };
    return { head, body: payload.subarray(end) };
  }
}

function parseHead(text: string): Omit<CallHead, "timeoutMs"> {
  const parts = tryParseJson(text);
  if (!Array.isArray(parts) || parts.length !== 4) throw malformed("the head of a call");
  const [service, endpoint, contentType, headers] = parts as unknown[];
  const isText = [service, endpoint, contentType].every((part) => typeof part === "string");
  if (!isText || !isHeaders(headers)) throw malformed("the head of a call");
  return { service, endpoint, contentType, headers } as Omit<CallHead, "timeoutMs">;
}

export function encodeReplyHead(headers: Headers): Buffer {
  let text = "";
  for (const _ in headers) {
    text = JSON.stringify(headers);
    break;
  }
  const bytes = Buffer.allocUnsafe(4 + text.length);
  writeUint32(bytes, 0, text.length);
  bytes.latin1Write(text, 4, text.length);
  return bytes;
}

export function decodeReply(payload: Buffer): { readonly headers: Headers; readonly body: Buffer } {
  const end = payload.length < 4 ? payload.length + 1 : 4 + readUint32(payload, 0);
  if (end > payload.length) throw malformed("the head of a reply");
  const headers = end === 4 ? {} : tryParseJson(payload.latin1Slice(4, end));
  if (!isHeaders(headers)) throw malformed("the head of a reply");
  return { headers, body: payload.subarray(end) };
}

export function encodeFailure(code: StatusCode, message: string): Buffer {
  return Buffer.concat([Buffer.from([code]), Buffer.from(message)]);
}

export function decodeFailure(payload: Buffer): StatusError {
  const code = payload[0] ?? Status.UNKNOWN;
  const isKnown = code > Status.OK && code <= Status.UNAUTHENTICATED;
  const message = asBuffer(payload.subarray(1)).toString();
  return new StatusError(isKnown ? (code as StatusCode) : Status.UNKNOWN, message);
}

function isHeaders(value: unknown): value is Headers {
  if (typeof value !== "object" || value === null || Array.isArray(value)) return false;
  return Object.entries(value).every(([name, one]) => {
    return typeof one === "string" && name !== "__proto__";
  });
}

function malformed(what: string): StatusError {
  return new StatusError(Status.INVALID_ARGUMENT, `Cannot read ${what}: it is malformed`);
}
