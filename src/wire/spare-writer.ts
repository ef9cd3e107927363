// Reuses a BinaryWriter between messages. As ts-proto's generated code uses it, a BinaryWriter
// allocates two ArrayBuffers per message, which is a third of the cost of a small message on a
// stream. Here the writer is kept, and its bytes are copied into Node's buffer pool.

import { BinaryWriter } from "@bufbuild/protobuf/wire";
import { copyRange } from "../base/bytes.ts";

/**
 * The private fields of a BinaryWriter. The package's version is pinned, and a test checks these
 * names.
 */
interface WriterState {
  readonly buffer: Uint8Array;
  readonly stackPos: unknown;
  pos: number;
}

/** Node allocates buffers below this size from its pool. */
const maxPooledBytes = 4_096;

export interface WritingType<Message> {
  encode(message: Message, writer?: BinaryWriter): { finish(): Uint8Array };
}

/**
 * Holds the reusable writer of one message type. A type whose `encode` does not return a
 * BinaryWriter is never passed one.
 */
export class SpareWriter {
  #spare: BinaryWriter | undefined;

  bytesOf<Message>(type: WritingType<Message>, message: Message): Uint8Array {
    const spare = this.#spare;
    // Clear the field first, so that a writer left half-written by an exception is not reused.
    this.#spare = undefined;
    const writer = type.encode(message, spare);
    const state = writer as unknown as WriterState;
    const isSmall = state.pos < maxPooledBytes && state.stackPos !== undefined;
    if (!isSmall) return writer.finish();
    // A writer from the application's own copy of the package may be another version, so use its
    // public API.
    const bytes = writer.constructor === BinaryWriter ? takeBytes(state) : writer.finish();
    if (state.pos === 0) this.#spare = writer as BinaryWriter;
    return bytes;
  }
}

function takeBytes(state: WriterState): Buffer {
  const bytes = Buffer.allocUnsafe(state.pos);
  copyRange(state.buffer, 0, state.pos, bytes, 0);
  state.pos = 0;
  return bytes;
}
