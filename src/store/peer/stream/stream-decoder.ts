// Decodes the bytes of a stream into messages (see stream-encoder.ts for the format). Chunk
// boundaries may fall anywhere.
//
// Memory is never allocated for an announced length, only for bytes that have arrived, and a length
// above the limit ends the stream. Decoded data is a view of its chunk unless it spans several
// chunks.

import { readUint32 } from "../../../base/bytes.ts";
import { Status, StatusError } from "../../../base/status.ts";
import { type Message, MessageType } from "../../raft/message.ts";
import type { Entry } from "../../raft/types.ts";
import { MessageReader } from "../message-codec.ts";
import { AppFrame, type StreamKind } from "./stream-encoder.ts";

const two32 = 0x1_0000_0000;

/** Assembles a requested number of contiguous bytes from arbitrarily split chunks. */
class ChunkAssembler {
  /** The buffer that the result of the last `take` refers to. */
  source: Buffer = Buffer.alloc(0);
  #chunk: Buffer = Buffer.alloc(0);
  #at = 0;
  /** Leftover bytes from earlier chunks. All of them belong to the next `take`. */
  #kept: Buffer[] = [];
  #keptBytes = 0;

  push(chunk: Buffer): void {
    this.#chunk = chunk;
    this.#at = 0;
  }

  /**
   * Returns the offset in `source` of the next `count` bytes, or -1 if they have not all arrived.
   * After -1, the caller must push another chunk and ask for the same count again.
   */
  take(count: number): number {
    const chunk = this.#chunk;
    const at = this.#at;
    const missing = count - this.#keptBytes;
    if (chunk.length - at < missing) {
      if (at < chunk.length) {
        this.#kept.push(at === 0 ? chunk : chunk.subarray(at));
        this.#keptBytes += chunk.length - at;
      }
      this.#at = chunk.length;
      return -1;
    }
    this.#at = at + missing;
    if (this.#keptBytes === 0) {
      this.source = chunk;
      return at;
    }
    this.#kept.push(chunk.subarray(at, at + missing));
    this.source = Buffer.concat(this.#kept, count);
    this.#kept = [];
    this.#keptBytes = 0;
    return 0;
  }
}

type DecoderState =
  | "frame type"
  | "entry count"
  | "entry length"
  | "entry"
  | "commit"
  | "message length"
  | "message";

export interface StreamDecoderOptions {
  readonly kind: StreamKind;
  /** The ids of the receiver and the sender, which compact msgapp frames omit. */
  readonly localId: bigint;
  readonly peerId: bigint;
  /** Maximum size of one message. */
  readonly maxMessageBytes: number;
}

/** Decodes the data of one connection. After the decoder throws, the connection must be closed. */
export class StreamDecoder {
  readonly #options: StreamDecoderOptions;
  readonly #reader = new MessageReader();
  readonly #bytes = new ChunkAssembler();
  readonly #initialState: DecoderState;
  #state: DecoderState;
  #neededBytes: number;
  #term = 0;
  #index = 0;
  #entries: Entry[] = [];
  #entriesLeft = 0;
  #frameBytes = 0;

  constructor(options: StreamDecoderOptions) {
    this.#options = options;
    this.#initialState = options.kind === "message" ? "message length" : "frame type";
    this.#state = this.#initialState;
    this.#neededBytes = options.kind === "message" ? 8 : 1;
  }

  /**
   * Appends the messages that `chunk` completes to `into`, skipping link heartbeats. Throws a
   * StatusError on malformed input.
   */
  push(chunk: Buffer, into: Message[]): void {
    this.#bytes.push(chunk);
    for (;;) {
      const at = this.#bytes.take(this.#neededBytes);
      if (at < 0) return;
      this.#step(this.#bytes.source, at, into);
    }
  }

  #step(source: Buffer, at: number, into: Message[]): void {
    switch (this.#state) {
      case "frame type":
        return this.#onFrameType(source[at] as number);
      case "entry count":
        return this.#onEntryCount(readLength(source, at));
      case "entry length":
        return this.#onEntryLength(readLength(source, at));
      case "entry":
        this.#entries.push(this.#reader.entry(source, at, at + this.#neededBytes));
        return this.#nextEntry();
      case "commit":
        into.push(this.#finishAppend(readLength(source, at)));
        return this.#restart();
      case "message length":
        this.#addFrameBytes(readLength(source, at));
        return this.#expect("message", this.#frameBytes);
      case "message":
        this.#onMessage(source, at, into);
        return this.#restart();
    }
  }

  #onFrameType(type: number): void {
    if (type === AppFrame.heartbeat) return;
    if (type === AppFrame.entries) return this.#expect("entry count", 8);
    if (type === AppFrame.message) return this.#expect("message length", 8);
    throw malformed(`unknown frame type ${type}`);
  }

  #onEntryCount(count: number): void {
    // Each entry takes at least the 8 bytes of its length prefix.
    if (count > this.#options.maxMessageBytes / 8)
      throw malformed(`a frame with ${count} entries exceeds the size limit`);
    this.#entriesLeft = count;
    this.#entries = [];
    this.#nextEntry();
  }

  #nextEntry(): void {
    if (this.#entriesLeft === 0) return this.#expect("commit", 8);
    this.#entriesLeft--;
    this.#expect("entry length", 8);
  }

  #onEntryLength(length: number): void {
    this.#addFrameBytes(length + 8);
    this.#expect("entry", length);
  }

  /** Adds to the size of the current frame, and throws if it exceeds the limit. */
  #addFrameBytes(more: number): void {
    this.#frameBytes += more;
    if (this.#frameBytes <= this.#options.maxMessageBytes) return;
    throw malformed(`a message of ${this.#frameBytes} bytes exceeds the limit`);
  }

  #finishAppend(commit: number): Message {
    const entries = this.#entries;
    this.#entries = [];
    const index = this.#index;
    this.#index += entries.length;
    for (let i = 0; i < entries.length; i++) {
      const entry = entries[i] as Entry;
      if (entry.index === index + 1 + i) continue;
      throw malformed(`expected entry ${index + 1 + i}, found entry ${entry.index}`);
    }
    const { localId, peerId } = this.#options;
    return appMessage(peerId, localId, this.#term, index, entries, commit);
  }

  #onMessage(source: Buffer, at: number, into: Message[]): void {
    const message = this.#reader.message(source, at, at + this.#neededBytes);
    if (this.#options.kind === "msgapp") {
      this.#term = message.term;
      this.#index = message.entries.at(-1)?.index ?? message.index;
    }
    const isLinkHeartbeat =
      message.type === MessageType.heartbeat && message.from === 0n && message.to === 0n;
    if (!isLinkHeartbeat) into.push(message);
  }

  #restart(): void {
    this.#frameBytes = 0;
    this.#expect(this.#initialState, this.#initialState === "frame type" ? 1 : 8);
  }

  #expect(what: DecoderState, bytes: number): void {
    this.#state = what;
    this.#neededBytes = bytes;
  }
}

const noContext = Buffer.alloc(0);

function appMessage(
  from: bigint,
  to: bigint,
  term: number,
  index: number,
  entries: readonly Entry[],
  commit: number,
): Message {
  return {
    type: MessageType.app,
    to,
    from,
    term,
    logTerm: term,
    index,
    entries,
    commit,
    vote: 0n,
    snapshot: undefined,
    reject: false,
    rejectHint: 0,
    context: noContext,
    responses: [],
  };
}

/** Reads a big-endian 64-bit integer. Throws if it exceeds 2^53, which no valid stream contains. */
function readLength(source: Buffer, at: number): number {
  const high = readUint32(source, at);
  // V8 would box even a small product, and then every offset that is computed from it.
  const value = (high === 0 ? 0 : high * two32) + readUint32(source, at + 4);
  if (!Number.isSafeInteger(value)) throw malformed("a number exceeds 2^53");
  return value;
}

function malformed(what: string): StatusError {
  return new StatusError(Status.INVALID_ARGUMENT, `malformed stream: ${what}`);
}
