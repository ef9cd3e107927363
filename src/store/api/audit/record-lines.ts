// Keeps each line of a streamed audit log within the size that log collectors pass on in one piece.
//
// Every text and key of a record has a limit on its encoded size, chosen so that a record with one key
// or range always fits. A record with more keys is divided between its keys after it has been written,
// which keeps all such work away from ordinary records.

import { isUtf8 } from "node:buffer";
import { escapeControls } from "../../../base/text/escape-controls.ts";

/** Docker and containerd break a line at 16 KiB, and journald at 48 KiB. */
export const maxLineBytes = 16 * 1024 - 64;
/** A refused call lists further keys only up to this size, because any client can cause one. */
export const maxRefusalBytes = 4096;
export const maxKeyBytes = 4096;
export const maxTextLength = 256;
/** This fits 256 characters unless they need escapes, which take six bytes each. */
const maxTextBytes = 3 * maxTextLength + 2;
const maxEncodedKeyBytes = 4 * Math.ceil(maxKeyBytes / 3) + 2;
/** The room for the fields after the keys. */
export const recordEndBytes = 64;

// Neither text can occur within a JSON string, where a quote is always escaped.
const keysStart = ',"keys":[';
const keyBoundary = '},{"action":"';

/** Returns JSON that is safe to print in a terminal. */
export function jsonOf(value: unknown): string {
  return escapeControls(JSON.stringify(value));
}

/** Cuts a text that a client has chosen to 256 characters, or fewer if its JSON would exceed `maxBytes`. */
export function shortened(text: string, maxBytes = maxTextBytes): string {
  const short = text.slice(0, maxTextLength);
  const fits = 6 * short.length + 2 <= maxBytes || Buffer.byteLength(jsonOf(short)) <= maxBytes;
  return fits ? short : short.slice(0, Math.floor((maxBytes - 2) / 6));
}

/** Returns the JSON string of a key, or undefined if it is not UTF-8 or its escapes take too much room. */
export function keyJsonOf(key: Buffer): string | undefined {
  if (!isUtf8(key)) return undefined;
  const json = jsonOf(key.toString());
  return Buffer.byteLength(json) <= maxEncodedKeyBytes ? json : undefined;
}

/**
 * Divides a record into parts that each repeat its fields. `record` ends with its last key, before the
 * closing bracket, and so does the result. Both are latin1 strings of bytes.
 */
export function divideRecord(record: string): { readonly text: string; readonly parts: number } {
  const head = record.slice(0, record.indexOf(keysStart) + keysStart.length);
  const room = maxLineBytes - head.length - recordEndBytes;
  let [text, from, part] = ["", head.length, 1];
  for (; record.length - from > room; part++) {
    const end = endOfKeys(record, from, from + room);
    if (end === record.length) break;
    text += `${head}${record.slice(from, end)}],"part":${part},"continues":true}\n`;
    from = end + 1;
  }
  return { text: text + head + record.slice(from), parts: part };
}

/** Returns the length to which a refusal's record is cut, and the number of keys that this removes. */
export function cutRefusal(record: string): { readonly length: number; readonly keys: number } {
  const length = endOfKeys(record, 0, maxRefusalBytes - recordEndBytes);
  return { length, keys: record.slice(length - 1).split(keyBoundary).length - 1 };
}

/** Returns the end of the last key before `limit`, or else of the first key after `from`. */
function endOfKeys(record: string, from: number, limit: number): number {
  const last = record.lastIndexOf(keyBoundary, limit);
  const boundary = last > from ? last : record.indexOf(keyBoundary, from);
  return boundary < 0 ? record.length : boundary + 1;
}
