// The results of a transaction's operations, and their encoding as a TxnResponse. The encoder
// computes all sizes first and then writes each byte once. In a large reply it leaves gaps for the
// KeyValues and fills them in steps.

import type { Steps } from "../../../base/async/steps.ts";
import {
  bytesFieldSize,
  type HeaderEncoder,
  innerHeaderSize,
  numberFieldSize,
  type ReplyWriter,
  writeInnerHeader,
} from "../../../wire/reply-writer.ts";
import type { PackedKeyValues } from "./packed-key-values.ts";

/**
 * The result of one operation. `revision` is the store's revision when the operation ran. KeyValues
 * are already encoded.
 */
export type OperationResult =
  | {
      readonly kind: "range";
      readonly revision: number;
      readonly kvs: PackedKeyValues;
      readonly more: boolean;
      readonly count: number;
    }
  | { readonly kind: "put"; readonly revision: number; readonly previous: Uint8Array | undefined }
  | {
      readonly kind: "delete";
      readonly revision: number;
      readonly deleted: number;
      readonly previous: PackedKeyValues | undefined;
    }
  | {
      readonly kind: "txn";
      readonly succeeded: boolean;
      readonly responses: readonly OperationResult[];
    };

/** Protobuf tags of the ResponseOp fields. */
const responseTags = { range: 0x0a, put: 0x12, delete: 0x1a, txn: 0x22 } as const;
/** Bytes of a reply that are copied immediately. KeyValues beyond this are copied in steps. */
const maxInlineCopyBytes = 256 * 1024;

/**
 * Encodes the response for `result` as the writer's current message. If steps are returned, the
 * message is complete only after they have run.
 */
export function writeResponse(
  writer: ReplyWriter,
  header: HeaderEncoder,
  revision: number,
  term: number,
  result: OperationResult,
): Steps | undefined {
  const body = new ResponseBody(writer);
  writer.begin(header.size(revision, term) + body.measure(result));
  header.write(writer, revision, term);
  body.write(result);
  return body.gaps && fill(writer.buffer, body.gaps);
}

interface Gap {
  readonly at: number;
  readonly bytes: Uint8Array;
}

function* fill(buffer: Buffer, gaps: readonly Gap[]): Steps {
  for (const { at, bytes } of gaps) {
    buffer.set(bytes, at);
    yield;
  }
}

/** Measures and writes all fields of a response except its header. */
class ResponseBody {
  gaps: Gap[] | undefined;
  readonly #writer: ReplyWriter;
  /**
   * Encoded sizes of the operations' responses, in the order in which they are written (outer
   * before inner).
   */
  readonly #sizes: number[] = [];
  #written = 0;

  constructor(writer: ReplyWriter) {
    this.#writer = writer;
  }

  measure(result: OperationResult): number {
    switch (result.kind) {
      case "range":
        return result.kvs.bytes + (result.more ? 2 : 0) + numberFieldSize(result.count);
      case "put":
        return result.previous ? bytesFieldSize(result.previous.length) : 0;
      case "delete":
        return numberFieldSize(result.deleted) + (result.previous?.bytes ?? 0);
      case "txn": {
        let size = result.succeeded ? 2 : 0;
        for (const response of result.responses) {
          const slot = this.#sizes.push(0) - 1;
          const inner = innerHeaderSize(revisionOf(response)) + this.measure(response);
          this.#sizes[slot] = inner;
          size += bytesFieldSize(bytesFieldSize(inner));
        }
        return size;
      }
    }
  }

  write(result: OperationResult): void {
    switch (result.kind) {
      case "range":
        for (const part of result.kvs.parts()) this.#bytes(part);
        this.#number(0x18, result.more ? 1 : 0);
        this.#number(0x20, result.count);
        break;
      case "put":
        if (!result.previous) break;
        this.#number(0x12, result.previous.length);
        this.#bytes(result.previous);
        break;
      case "delete":
        this.#number(0x10, result.deleted);
        for (const part of result.previous?.parts() ?? []) this.#bytes(part);
        break;
      case "txn":
        this.#number(0x10, result.succeeded ? 1 : 0);
        for (const response of result.responses) {
          const size = this.#sizes[this.#written++] as number;
          this.#number(0x1a, bytesFieldSize(size));
          this.#number(responseTags[response.kind], size);
          writeInnerHeader(this.#writer, revisionOf(response));
          this.write(response);
        }
        break;
    }
  }

  /** Writes a tag and a varint, or nothing if the value is 0. */
  #number(tag: number, value: number): void {
    if (value === 0) return;
    this.#writer.byte(tag);
    this.#writer.varint(value);
  }

  #bytes(bytes: Uint8Array): void {
    const writer = this.#writer;
    if (writer.end - writer.start < maxInlineCopyBytes) return writer.raw(bytes);
    this.gaps ??= [];
    this.gaps.push({ at: writer.end, bytes });
    writer.end += bytes.length;
  }
}

/**
 * Returns the revision for a response's header. It is 0 for a nested transaction, whose header is
 * empty.
 */
function revisionOf(result: OperationResult): number {
  return result.kind === "txn" ? 0 : result.revision;
}
