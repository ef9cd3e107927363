// Converts gRPC-framed messages to JSON as their bytes arrive, in chunks of bounded size. Only one
// field value has to be buffered whole, so a list of any length needs little memory and does not
// block the event loop.

import { FieldReader, WireType } from "../../../base/encoding/varint.ts";
import { frameHeaderBytes } from "../../../rpc/grpc/message-reader.ts";
import { type MessageTable, messageTable } from "./message-table.ts";
import { JsonObject } from "./message-to-json.ts";

/** Protobuf bytes converted per chunk. With small fields this is about a millisecond of work. */
export const chunkBytes = 32 * 1024;
/** Maximum size of a field's tag plus its varint value or length. */
const maxFieldHeadBytes = 15;

interface OpenMessage {
  readonly object: JsonObject;
  remainingBytes: number;
}

export class JsonStream {
  readonly #table: MessageTable;
  readonly #around: readonly [before: string, after: string];
  /** The messages being converted, outermost first. */
  readonly #open: OpenMessage[] = [];
  readonly #pending: Uint8Array[] = [];
  #source: Buffer = Buffer.alloc(0);
  #at = 0;
  #waitingBytes = 0;

  /** `around` holds the text to write before and after each message. */
  constructor(table: MessageTable, around: readonly [before: string, after: string]) {
    this.#table = table;
    this.#around = around;
  }

  get waitingBytes(): number {
    return this.#waitingBytes;
  }

  get isMidMessage(): boolean {
    return this.#open.length > 0;
  }

  /** Adds received bytes without copying them. The caller must not modify them afterwards. */
  add(source: Uint8Array, start: number, end: number): void {
    for (let at = start; at < end; at += chunkBytes) {
      this.#pending.push(source.subarray(at, Math.min(end, at + chunkBytes)));
    }
    this.#waitingBytes += end - start;
  }

  /** Returns the next chunk of JSON, or "" if more input is needed. */
  next(): string {
    const enough = this.#waitingBytes - chunkBytes;
    let text = "";
    while (this.#waitingBytes > enough || text === "") {
      const part = this.#step();
      if (part === undefined) break;
      text += part;
    }
    return text;
  }

  #step(): string | undefined {
    const message = this.#open.at(-1);
    if (message === undefined) {
      if (!this.#has(frameHeaderBytes)) return undefined;
      const length = this.#source.readUInt32BE(this.#at + 1);
      return this.#around[0] + this.#enter(this.#table, frameHeaderBytes, length);
    }
    if (message.remainingBytes > 0) return this.#field(message);
    this.#open.pop();
    return message.object.end() + (this.#open.length === 0 ? this.#around[1] : "");
  }

  #field(message: OpenMessage): string | undefined {
    if (!this.#has(Math.min(message.remainingBytes, maxFieldHeadBytes))) return undefined;
    const { object } = message;
    const start = this.#at;
    // The reader touches only the field's tag and length, so the end of the message need not have
    // arrived yet.
    const reader = new FieldReader(this.#source, start, start + message.remainingBytes);
    reader.next();
    const size = reader.position - start;
    const field = object.table.byNumber[reader.field];
    if (size > chunkBytes && field?.kind === "message" && reader.wireType === WireType.bytes) {
      message.remainingBytes -= size;
      const head = reader.valueStart - start;
      return (
        object.prefixOf(field) + this.#enter(messageTable(field.messageName), head, size - head)
      );
    }
    if (!this.#has(size)) return undefined;
    reader.reset(this.#source, this.#at, this.#at + size).next();
    message.remainingBytes -= size;
    this.#consume(size);
    return object.field(this.#source, reader);
  }

  #enter(table: MessageTable, headBytes: number, remainingBytes: number): string {
    this.#consume(headBytes);
    this.#open.push({ object: new JsonObject(table), remainingBytes });
    return "{";
  }

  #consume(bytes: number): void {
    this.#at += bytes;
    this.#waitingBytes -= bytes;
  }

  /** Returns whether this many bytes have arrived, and if so makes them contiguous in `#source`. */
  #has(bytes: number): boolean {
    let length = this.#source.length - this.#at;
    if (length >= bytes) return true;
    if (this.#waitingBytes < bytes) return false;
    let count = 0;
    while (length < bytes) length += (this.#pending[count++] as Uint8Array).length;
    this.#source = Buffer.concat([
      this.#source.subarray(this.#at),
      ...this.#pending.splice(0, count),
    ]);
    this.#at = 0;
    return true;
  }
}
