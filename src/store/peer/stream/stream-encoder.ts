// Encodes messages for the two kinds of rafthttp stream.
//
// On a "message" stream, a frame is an 8-byte big-endian length followed by a raftpb.Message. On a
// "msgapp" stream (version 2), a frame starts with a type byte:
//
// - 0: A link heartbeat.
// - 1: Entries that continue the previous append in the same term. The term, index, sender and
//   receiver are omitted.
// - 2: A length and a complete message.
//
// Each call returns one HTTP chunk that can be written directly to the socket. An encoder is
// stateful and belongs to one connection, because the decoder infers omitted fields from earlier
// frames.

import { writeUint64 } from "../../../base/bytes.ts";
import { type Message, MessageType } from "../../raft/message.ts";
import type { Entry } from "../../raft/types.ts";
import { entryOverheadBytes, messageSize, writeEntry, writeMessage } from "../message-codec.ts";

export type StreamKind = "message" | "msgapp";

/** The size of a chunk's header, such as "0000abcd\r\n". The trailer is "\r\n". */
const chunkHeadBytes = 10;
const chunkTailBytes = 2;

export const AppFrame = { heartbeat: 0, entries: 1, message: 2 } as const;

/** The link heartbeat of a "message" stream, which is a MsgHeartbeat with no sender or receiver. */
const messageHeartbeat = chunkOf([0, 0, 0, 0, 0, 0, 0, 2, 0x08, MessageType.heartbeat]);
const appHeartbeat = chunkOf([AppFrame.heartbeat]);

export interface StreamEncoder {
  /**
   * Encodes messages[from, to) as one chunk. `bound` is the sum of `frameBound` over those
   * messages.
   */
  encode(messages: readonly Message[], from: number, to: number, bound: number): Buffer;
  readonly heartbeat: Buffer;
}

export function createStreamEncoder(kind: StreamKind): StreamEncoder {
  return kind === "message" ? new MessageEncoder() : new AppEncoder();
}

/**
 * Returns an upper bound on a message's size in either kind of stream. It is cheaper to compute
 * than the exact size.
 */
export function frameBound(message: Message): number {
  // 160 bytes cover the frame header and up to 12 numeric fields of 11 bytes each.
  let bound = 160 + message.context.length;
  if (message.snapshot !== undefined || message.responses.length > 0) bound += messageSize(message);
  const { entries } = message;
  for (let i = 0; i < entries.length; i++) {
    bound += (entries[i] as Entry).data.length + entryOverheadBytes + 8;
  }
  return bound;
}

class MessageEncoder implements StreamEncoder {
  readonly heartbeat = messageHeartbeat;

  encode(messages: readonly Message[], from: number, to: number, bound: number): Buffer {
    const target = Buffer.allocUnsafe(bound + chunkHeadBytes + chunkTailBytes);
    let at = chunkHeadBytes;
    for (let i = from; i < to; i++) at = writeFrame(target, at, messages[i] as Message);
    return closeChunk(target, at);
  }
}

class AppEncoder implements StreamEncoder {
  readonly heartbeat = appHeartbeat;
  #term = 0;
  #index = 0;

  encode(messages: readonly Message[], from: number, to: number, bound: number): Buffer {
    const target = Buffer.allocUnsafe(bound + chunkHeadBytes + chunkTailBytes);
    let at = chunkHeadBytes;
    for (let i = from; i < to; i++) at = this.#write(target, at, messages[i] as Message);
    return closeChunk(target, at);
  }

  #write(target: Buffer, at: number, message: Message): number {
    const { term, logTerm, index, entries } = message;
    const follows = index === this.#index && logTerm === this.#term && logTerm === term;
    this.#index = entries.at(-1)?.index ?? index;
    if (!follows) {
      this.#term = term;
      target[at] = AppFrame.message;
      return writeFrame(target, at + 1, message);
    }
    target[at] = AppFrame.entries;
    let next = writeUint64(target, at + 1, entries.length);
    for (const entry of entries) {
      const start = next + 8;
      const end = writeEntry(target, start, entry);
      writeUint64(target, next, end - start);
      next = end;
    }
    return writeUint64(target, next, message.commit);
  }
}

/** Writes a message with its length prefix and returns the offset after it. */
function writeFrame(target: Buffer, at: number, message: Message): number {
  const end = writeMessage(target, at + 8, message);
  writeUint64(target, at, end - at - 8);
  return end;
}

function chunkOf(content: readonly number[]): Buffer {
  const target = Buffer.alloc(chunkHeadBytes + content.length + chunkTailBytes);
  target.set(content, chunkHeadBytes);
  return closeChunk(target, chunkHeadBytes + content.length);
}

/**
 * Writes the chunk header and trailer around target[chunkHeadBytes, end) and returns the whole
 * chunk.
 */
function closeChunk(target: Buffer, end: number): Buffer {
  let rest = end - chunkHeadBytes;
  for (let at = chunkHeadBytes - 3; at >= 0; at--) {
    const digit = rest & 15;
    target[at] = digit < 10 ? 0x30 + digit : 0x57 + digit;
    rest >>>= 4;
  }
  target[chunkHeadBytes - 2] = target[end] = 0x0d;
  target[chunkHeadBytes - 1] = target[end + 1] = 0x0a;
  return target.subarray(0, end + chunkTailBytes);
}
