// Encodes audit records (wire/audit-record.ts) as JSON lines, one after another in one buffer.
//
// Building an object and serializing it would cost about as much as the put that it describes. The
// writer copies bytes instead, and encodes each operation and each caller only once. Every
// text that is not plain ASCII goes through `JSON.stringify`, and controls are escaped for terminals.

import { unescape as percentDecode } from "node:querystring";
import type { Clock } from "../../../io/time/clock.ts";
import type { AuditCaller, AuditKey } from "../../../wire/audit-record.ts";
import type { CallOrigin } from "../call-origin.ts";
import type { CallResult } from "../call-result.ts";
import {
  cutRefusal,
  divideRecord,
  jsonOf,
  keyJsonOf,
  maxKeyBytes,
  maxLineBytes,
  maxRefusalBytes,
  maxTextLength,
  recordEndBytes,
  shortened,
} from "./record-lines.ts";

export interface RecordWriterDependencies {
  readonly clock: Pick<Clock, "wallNow">;
  /** Called after each complete record. */
  readonly onRecord: () => void;
  /** Returns false to discard the record of a refusal. The bytes are valid only during the call. */
  readonly admitRefusal?: (record: Buffer, origin: CallOrigin | undefined) => boolean;
  /** Returns true if the output may break long lines, so that a long record must be divided. */
  readonly limitsLines?: () => boolean;
}

/** Anonymous clients can cause such records, so they must stay small. */
const maxRefusalKeys = 16;
const unlimitedKeys = 0x3fff_ffff;
/** The operation of a refused HTTP request has a path that its client has chosen. */
const maxHeads = 128;
const initialBytes = 128 * 1024;
const [quote, backslash] = [0x22, 0x5c];

const keyStarts = (before: string) => {
  const start = (action: string) => Buffer.from(`${before}{"action":"${action}","key`);
  return { put: start("put"), delete: start("delete"), read: start("read"), watch: start("watch") };
};
const firstKeyStarts = keyStarts(',"keys":[');
const nextKeyStarts = keyStarts("},");
const okResult = Buffer.from(',"result":"ok","revision":');

export class RecordWriter {
  /** The size and number of the complete records. */
  length = 0;
  records = 0;
  readonly #member: string;
  readonly #dependencies: RecordWriterDependencies;
  #buffer = Buffer.allocUnsafe(initialBytes);
  #at = 0;
  #keys = 0;
  #maxKeys = unlimitedKeys;
  #omittedKeys = 0;
  /** The caller of the open record, if that is a refusal. */
  #refused: CallOrigin | undefined;
  /** The start of the last record of each operation, and the time in it. */
  readonly #heads = new Map<string, { readonly bytes: Buffer; timeMs: number }>();

  constructor(member: string, dependencies: RecordWriterDependencies) {
    this.#member = jsonOf(member);
    this.#dependencies = dependencies;
  }

  get hasKeys(): boolean {
    return this.#keys > 0;
  }

  /** Opens a record. Its fields must be added before its keys. It counts only after `end`. */
  beginCall(
    operation: string,
    origin: CallOrigin | undefined,
    result: CallResult,
    error: string,
    revision: number,
  ): void {
    this.#at = this.length;
    this.#keys = this.#omittedKeys = 0;
    this.#maxKeys = unlimitedKeys;
    this.#bytes(this.#headOf(operation));
    if (origin) {
      origin.json ??= Buffer.from(`,"caller":${jsonOf(auditCallerOf(origin))}`);
      this.#bytes(origin.json);
    }
    if (result === "ok") this.#bytes(okResult);
    else {
      this.#text(`,"result":"${result}","error":${jsonOf(shortened(error))},"revision":`);
      if (result === "refused" || result === "failed") this.markRefusal(origin);
    }
    this.#number(revision);
  }

  /** Makes the open record a refusal (refusal-share.ts). Its keys must not have been added yet. */
  markRefusal(origin: CallOrigin | undefined): void {
    this.#maxKeys = maxRefusalKeys;
    this.#refused = origin;
  }

  field(name: "request", value: unknown): void {
    this.#text(`,"${name}":${jsonOf(value)}`);
  }

  lease(id: bigint): void {
    this.#text(`,"lease":"${BigInt.asUintN(64, id).toString(16).padStart(16, "0")}"`);
  }

  key(action: AuditKey["action"], source: Buffer, start: number, end: number): void {
    if (this.#keys === this.#maxKeys) return this.omitKeys(1);
    this.#bytes((this.#keys++ === 0 ? firstKeyStarts : nextKeyStarts)[action]);
    this.#keyText(source, start, end);
    if (end - start > maxKeyBytes) this.#ascii(',"truncated":true');
  }

  /** An empty `rangeEnd` stands for a single key. */
  range(action: AuditKey["action"], key: Buffer, rangeEnd: Buffer): void {
    this.key(action, key, 0, key.length);
    if (rangeEnd.length === 0 || this.#omittedKeys > 0) return;
    this.#ascii(',"end');
    this.#keyText(rangeEnd, 0, rangeEnd.length);
    if (rangeEnd.length > maxKeyBytes && key.length <= maxKeyBytes)
      this.#ascii(',"truncated":true');
  }

  /** Adds the lease of the last key, unless it is 0. */
  keyLease(id: bigint): void {
    if (id !== 0n && this.#omittedKeys === 0) this.lease(id);
  }

  /** Adds the number of keys that the last key or range has deleted. */
  keyDeleted(count: number): void {
    this.#ascii(',"deleted":');
    this.#number(count);
  }

  omitKeys(count: number): void {
    this.#omittedKeys += count;
  }

  end(): void {
    if (this.#keys > 1) this.#endKeys();
    else if (this.#keys > 0) this.#ascii("}]");
    if (this.#omittedKeys > 0) this.#ascii(`,"omittedKeys":${this.#omittedKeys}`);
    this.#ascii("}\n");
    if (this.#maxKeys === maxRefusalKeys && !this.#admitRefusal()) return;
    this.length = this.#at;
    this.records++;
    this.#dependencies.onRecord();
  }

  /** Removes and returns the complete records. The bytes are valid until the next record begins. */
  take(): Buffer {
    const records = this.#buffer.subarray(0, this.length);
    if (this.#buffer.length > initialBytes) this.#buffer = Buffer.allocUnsafe(initialBytes);
    this.length = this.records = 0;
    return records;
  }

  /** Closes a list of several keys, and makes the record fit its limit. */
  #endKeys(): void {
    this.#ascii("}");
    const isRefusal = this.#maxKeys === maxRefusalKeys;
    if (this.#at - this.length < (isRefusal ? maxRefusalBytes : maxLineBytes) - recordEndBytes)
      return this.#ascii("]");
    if (!isRefusal && !this.#dependencies.limitsLines?.()) return this.#ascii("]");
    const record = this.#buffer.toString("latin1", this.length, this.#at);
    if (isRefusal) {
      const { length, keys } = cutRefusal(record);
      this.#at = this.length + length;
      this.omitKeys(keys);
      return this.#ascii("]");
    }
    const { text, parts } = divideRecord(record);
    this.#at = this.length;
    this.#bytes(Buffer.from(text, "latin1"));
    this.#ascii(parts > 1 ? `],"part":${parts}` : "]");
  }

  #admitRefusal(): boolean {
    const record = this.#buffer.subarray(this.length, this.#at);
    return this.#dependencies.admitRefusal?.(record, this.#refused) ?? true;
  }

  #headOf(operation: string): Buffer {
    const nowMs = this.#dependencies.clock.wallNow();
    let head = this.#heads.get(operation);
    if (head?.timeMs === nowMs) return head.bytes;
    const start = `{"time":"${new Date(nowMs).toISOString()}"`;
    if (head === undefined) {
      const bytes = Buffer.from(
        `${start},"member":${this.#member},"operation":${jsonOf(shortened(operation))}`,
      );
      head = { bytes, timeMs: nowMs };
      if (this.#heads.size === maxHeads) this.#heads.clear();
      if (operation.length <= maxTextLength) this.#heads.set(operation, head);
    }
    head.bytes.write(start, "latin1");
    head.timeMs = nowMs;
    return head.bytes;
  }

  /** Completes the name of a field, which depends on the encoding, and adds its value. */
  #keyText(source: Buffer, start: number, keyEnd: number): void {
    const end = Math.min(keyEnd, start + maxKeyBytes);
    const buffer = this.#reserve(end - start + 4);
    let at = this.#at;
    buffer[at++] = quote;
    buffer[at++] = 0x3a;
    buffer[at++] = quote;
    for (let from = start; from < end; from++) {
      const byte = source[from] as number;
      if (byte < 0x20 || byte > 0x7e || byte === quote || byte === backslash)
        return this.#escapedKeyText(source.subarray(start, end));
      buffer[at++] = byte;
    }
    buffer[at++] = quote;
    this.#at = at;
  }

  #escapedKeyText(key: Buffer): void {
    const json = keyJsonOf(key);
    this.#text(json ? `":${json}` : `Base64":"${key.toString("base64")}"`);
  }

  /** Converting a new number to a string would take longer, because V8 caches the result. */
  #number(value: number): void {
    let digits = 1;
    for (let limit = 10; value >= limit; limit *= 10) digits++;
    const buffer = this.#reserve(digits);
    for (let at = this.#at + digits - 1, rest = value; at >= this.#at; at--) {
      const higher = Math.floor(rest / 10);
      buffer[at] = 0x30 + (rest - 10 * higher);
      rest = higher;
    }
    this.#at += digits;
  }

  #bytes(bytes: Buffer): void {
    this.#reserve(bytes.length).set(bytes, this.#at);
    this.#at += bytes.length;
  }

  /** This is faster than `#text` for a few characters. */
  #ascii(text: string): void {
    const buffer = this.#reserve(text.length);
    for (let from = 0; from < text.length; from++) buffer[this.#at++] = text.charCodeAt(from);
  }

  #text(text: string): void {
    this.#at += this.#reserve(3 * text.length).write(text, this.#at);
  }

  #reserve(bytes: number): Buffer {
    if (this.#at + bytes > this.#buffer.length)
      this.#buffer = Buffer.concat([this.#buffer], 2 * (this.#at + bytes));
    return this.#buffer;
  }
}

function auditCallerOf(origin: CallOrigin): AuditCaller {
  const { caller, address, protocol, onBehalfOf, onBehalfOfAddress } = origin;
  return {
    name: shortened(caller.name),
    address,
    library: caller.library,
    protocol,
    ...(onBehalfOf && { onBehalfOf: shortened(percentDecode(onBehalfOf)) }),
    ...(onBehalfOfAddress && { onBehalfOfAddress: shortened(percentDecode(onBehalfOfAddress)) }),
  };
}
