// A BinaryWriter, as ts-proto's code uses it, makes two ArrayBuffers for each message: a third of all that a small message
// costs on a stream. So the writer of one message is kept for the next, and its bytes are copied into Node's pool.

import { BinaryWriter } from "@bufbuild/protobuf/wire";

/** What a BinaryWriter has written. Its version is pinned, and a test holds these names. */
interface WriterState {
  readonly buffer: Uint8Array;
  readonly stackPos: unknown;
  pos: number;
}

/** Below this Node cuts buffers from its pool. */
const maxPooledBytes = 4_096;

export interface WritingType<Message> {
  encode(message: Message, writer?: BinaryWriter): { finish(): Uint8Array };
}

/** For one type. One whose `encode` returns anything but a BinaryWriter is never given one. */
export class SpareWriter {
  #spare: BinaryWriter | undefined;

  bytesOf<Message>(type: WritingType<Message>, message: Message): Uint8Array {
    const spare = this.#spare;
    // One that a failure leaves half written is not used again.
    this.#spare = undefined;
    const writer = type.encode(message, spare);
    const state = writer as unknown as WriterState;
    const isSmall = state.pos < maxPooledBytes && state.stackPos !== undefined;
    if (!isSmall) return writer.finish();
    // One from a program's own copy of the package may be of another version, and is asked for its bytes.
    const bytes = writer.constructor === BinaryWriter ? takeBytes(state) : writer.finish();
    if (state.pos === 0) this.#spare = writer as BinaryWriter;
    return bytes;
  }
}

function takeBytes(state: WriterState): Buffer {
  const bytes = Buffer.allocUnsafe(state.pos);
  bytes.set(state.buffer.subarray(0, state.pos));
  state.pos = 0;
  return bytes;
}
