// Encodes the server's frames directly into the connection's output buffer. A request's id is
// echoed as the same bytes that the client sent.

import { copyRange } from "../../base/bytes.ts";
import { FieldReader, WireType, writeVarint, writeVarintBig } from "../../base/encoding/varint.ts";
import type { StatusCode } from "../../base/status.ts";
import { MessageType } from "../../wire/generated/portal.ts";
import { KeyValueView } from "../../wire/key-value.ts";
import { frameHeaderBytes } from "../frames/frame-reader.ts";
import { type FrameTarget, writeFrame, writeHeader } from "../frames/write-frame.ts";

/** The parts of a request that are needed to encode its reply. */
export interface RequestRanges {
  readonly type: number;
  readonly source: Buffer;
  readonly keyStart: number;
  readonly keyEnd: number;
  /** source[end, idEnd) is the encoded id field. */
  readonly end: number;
  readonly idEnd: number;
}

/** Maximum size of a protobuf tag plus one varint, which is a length or a number. */
const fieldHeadBytes = 11;
const storedValueTag = 0x2a;
const kv = new KeyValueView();
const fields = new FieldReader(Buffer.alloc(0));

/** Writes a reply whose payload is source[start, end) followed by the request id. */
export function writeReply(
  target: FrameTarget,
  call: RequestRanges,
  type: number,
  source: Uint8Array,
  start: number,
  end: number,
): void {
  const idBytes = call.idEnd - call.end;
  const length = end - start + idBytes;
  let at = target.reserve(frameHeaderBytes + length);
  at = writeHeader(target.bytes, at, type, length);
  at = copyRange(source, start, end, target.bytes, at);
  target.length = copyId(target.bytes, at, call);
}

/** Writes a WatchEvent frame whose payload is source[start, end). */
export function writeEvent(
  target: FrameTarget,
  source: Uint8Array,
  start: number,
  end: number,
): void {
  writeFrame(target, MessageType.MsgWatchEvent, source, start, end);
}

/**
 * Writes the reply to a Set from the PutResponse in source[start, end). If the request had no id,
 * the reply contains only the key.
 */
export function writeSetReply(
  target: FrameTarget,
  call: RequestRanges,
  source: Uint8Array,
  start: number,
  end: number,
): void {
  const keyBytes = call.keyEnd - call.keyStart;
  const size = frameHeaderBytes + 3 * fieldHeadBytes + keyBytes + (end - start) + fieldHeadBytes;
  const from = target.reserve(size);
  const { bytes } = target;
  let at = writeKey(bytes, from + frameHeaderBytes, call);
  if (call.idEnd > call.end) {
    const put = fields.reset(source, start, end);
    let prevStart = 0;
    let prevEnd = 0;
    let headerStart = start;
    let headerEnd = start;
    while (put.next()) {
      if (put.field === 1) {
        headerStart = put.valueStart;
        headerEnd = put.valueEnd;
      } else if (put.field === 2) {
        prevStart = put.valueStart;
        prevEnd = put.valueEnd;
      }
    }
    put.reset(source, headerStart, headerEnd);
    while (put.next()) if (put.field === 3) at = writeNumber(bytes, at, 0x10, put.int64());
    if (prevEnd > prevStart) at = writeBytes(bytes, at, 0x1a, source, prevStart, prevEnd);
    at = copyId(bytes, at, call);
  }
  finish(target, from, MessageType.MsgSetRsp, at);
}

/**
 * Writes the reply to a Get. `found` is the stored KeyValue, or undefined if the key does not
 * exist.
 */
export function writeGetReply(
  target: FrameTarget,
  call: RequestRanges,
  found: Uint8Array | undefined,
  revision: number,
): void {
  const keyBytes = call.keyEnd - call.keyStart;
  const size = frameHeaderBytes + 9 * fieldHeadBytes + keyBytes + (found?.length ?? 0);
  const from = target.reserve(size);
  const { bytes } = target;
  let at = writeKey(bytes, from + frameHeaderBytes, call);
  const hasId = call.idEnd > call.end;
  if (found !== undefined) {
    at = copyValue(bytes, at, found);
    if (hasId) {
      kv.read(found);
      at = writeNumber(bytes, at, 0x18, 1);
      at = writeNumber(bytes, at, 0x20, kv.createRevision);
      at = writeNumber(bytes, at, 0x28, kv.modRevision);
      at = writeNumber(bytes, at, 0x30, kv.version);
      if (kv.lease !== 0n) {
        bytes[at++] = 0x38;
        at = writeVarintBig(bytes, at, kv.lease);
      }
    }
  }
  if (hasId) {
    at = writeNumber(bytes, at, 0x40, revision);
    at = copyId(bytes, at, call);
  }
  finish(target, from, MessageType.MsgGetRsp, at);
}

export function writeError(
  target: FrameTarget,
  call: Pick<RequestRanges, "type" | "source" | "end" | "idEnd">,
  code: StatusCode,
  message: string,
  cause = "",
): void {
  const text = Buffer.from(message);
  const causeText = Buffer.from(cause);
  const from = target.reserve(
    frameHeaderBytes + 6 * fieldHeadBytes + text.length + causeText.length,
  );
  const { bytes } = target;
  let at = writeNumber(bytes, from + frameHeaderBytes, 0x08, code);
  at = writeBytes(bytes, at, 0x12, text, 0, text.length);
  at = writeNumber(bytes, at, 0x18, call.type);
  if (cause !== "") at = writeBytes(bytes, at, 0x22, causeText, 0, causeText.length);
  at = copyId(bytes, at, call);
  finish(target, from, MessageType.MsgErrorRsp, at);
}

/**
 * Copies the value (field 5) of an encoded KeyValue, including its length, as field 2. It is
 * preceded only by the key and by varint fields.
 */
function copyValue(bytes: Buffer, at: number, found: Uint8Array): number {
  const end = found.length;
  let from = 0;
  while (from < end) {
    const tag = found[from] as number;
    let next = from + 1;
    let byte = found[next++] as number;
    let length = byte & 0x7f;
    // A length has at most four varint bytes. Longer varints overflow here, but they are only being
    // skipped.
    for (let shift = 7; byte >= 0x80; shift += 7) {
      byte = found[next++] as number;
      length |= (byte & 0x7f) << shift;
    }
    if ((tag & 7) === WireType.bytes) next += length;
    if (tag === storedValueTag) {
      const written = copyRange(found, from, next, bytes, at);
      bytes[at] = 0x12;
      return written;
    }
    from = next;
  }
  return at;
}

function finish(target: FrameTarget, from: number, type: number, end: number): void {
  writeHeader(target.bytes, from, type, end - from - frameHeaderBytes);
  target.length = end;
}

function writeNumber(bytes: Buffer, at: number, tag: number, value: number): number {
  if (value === 0) return at;
  bytes[at] = tag;
  return writeVarint(bytes, at + 1, value);
}

function writeBytes(
  bytes: Buffer,
  at: number,
  tag: number,
  source: Uint8Array,
  start: number,
  end: number,
): number {
  bytes[at] = tag;
  return copyRange(source, start, end, bytes, writeVarint(bytes, at + 1, end - start));
}

/** Writes the key, which is field 1 of both the Set and the Get reply. */
function writeKey(bytes: Buffer, at: number, { source, keyStart, keyEnd }: RequestRanges): number {
  return writeBytes(bytes, at, 0x0a, source, keyStart, keyEnd);
}

function copyId(
  bytes: Buffer,
  at: number,
  call: Pick<RequestRanges, "source" | "end" | "idEnd">,
): number {
  for (let i = call.end; i < call.idEnd; i++) bytes[at++] = call.source[i] as number;
  return at;
}
