// portal-micro/1, which programs of version 0.1 speak as "tcp"; this folder is there for them alone. A frame's type is
// what it is for (its first byte) and which call it belongs to.

import { asBuffer, readUint32, writeUint32 } from "../../../base/bytes.ts";
import { Status, type StatusCode, StatusError } from "../../../base/status.ts";
import type { CallHead, Headers } from "../transport.ts";

export const FrameKind = {
  /** From the server, first of all: the name of the protocol. */
  hello: 1,
  /** Caller: a whole unary call. Time left (float64), length of the head, head, body. */
  call: 2,
  /** Caller: the same without a body; messages follow. */
  open: 3,
  /** Either end: one message of a stream. */
  message: 4,
  /** Caller: no more messages. Server: the stream has ended well. */
  end: 5,
  /** Caller: nobody waits for this call any more. */
  cancel: 6,
  /** Either end: so many bytes (uint32) more may be sent on a stream. */
  window: 7,
  /** Server: length of the headers, headers, body. */
  reply: 8,
  /** Server: the code (one byte) and the text. */
  failure: 9,
  /** Server: no more calls. So many (float64) of this connection's have been taken; later ones will not be. */
  leaving: 10,
  /** Caller, after a long silence; the server answers with the same. */
  ping: 11,
  /** Server: as `failure`, UNAVAILABLE, for a call that was not begun. */
  refusal: 12,
} as const;

export type FrameKind = (typeof FrameKind)[keyof typeof FrameKind];

/** Calls are numbered from 1 to here, and then from 1 again. */
export const maxCallId = 0xff_ffff;
export const protocolName: Buffer = Buffer.from("portal-micro/1");
/** What may be sent on a stream before the other end says more. One message may go over it. */
export const windowBytes: number = 256 * 1024;
/** Of a head with its headers, besides the body. */
export const maxHeadBytes: number = 16 * 1024;

/** What stands before the body of `call` and `open`. The head was checked, so it is ASCII. */
export function encodeHead(head: CallHead, timeoutMs: number): Buffer {
  const { service, endpoint, contentType, headers } = head;
  const text = JSON.stringify([service, endpoint, contentType, headers]);
  const bytes = Buffer.allocUnsafe(12 + text.length);
  bytes.writeDoubleBE(timeoutMs, 0);
  writeUint32(bytes, 8, text.length);
  bytes.latin1Write(text, 12, text.length);
  return bytes;
}

/** Reads heads; equal ones in a row cost one comparison. */
export class HeadReader {
  #text = "";
  #head: Omit<CallHead, "timeoutMs"> | undefined;

  /** Throws a StatusError INVALID_ARGUMENT when it is none. */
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
  const parts = parseJson(text);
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
  const headers = end === 4 ? {} : parseJson(payload.latin1Slice(4, end));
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

function parseJson(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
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
