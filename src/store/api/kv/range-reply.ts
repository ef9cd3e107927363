// Encodes a RangeResponse while the range is read: KeyValues go from the store into large chunks, once. A long range is
// read in pieces with a turn of the event loop between them, all at the revision that stood when it began, so that one
// big scan does not hold up everyone else. gRPC wants a message's length in front: as long as there is memory for it,
// the reply is kept until it is whole; from there on it is only measured, and read again while the client takes it.

import type { Steps } from "../../../base/async/steps.ts";
import { StatusError } from "../../../base/status.ts";
import { type EtcdError, EtcdErrors, tooMuch } from "../../../wire/errors.ts";
import {
  bytesFieldSize,
  type HeaderEncoder,
  numberFieldSize,
  ReplyWriter,
} from "../../../wire/reply-writer.ts";
import { rangeErrorOf } from "../../member/apply/range-options.ts";
import type { RangeFailure, RangeOptions } from "../../mvcc/range/range.ts";
import type { RangeScan } from "../../mvcc/range/range-scan.ts";
import type { Store } from "../../mvcc/store.ts";
import { type LongRanges, stepsPerPiece } from "../limits/long-ranges.ts";

const chunkBytes = 1024 * 1024;
/** What one reply may hold. */
const maxKeptBytes = 64 * 1024 * 1024;
/** A reply of this size goes out at once; a longer one as the client takes it. */
const promptBytes = 1024 * 1024;
/** Within these and `promptBytes` a range is never refused for the number of long ones. */
const maxShortKeys = 1000;
const maxShortSteps = 64;
/** more (2 bytes) and count (at most 11). */
const maxTailBytes = 13;

/** Where the encoded response goes: in one piece, in several that follow one another, or paced by the client. */
export interface RangeReceiver {
  readonly cancelled: boolean;
  /** Of whom ranges are counted together. */
  readonly client: string;
  reply(source: Uint8Array, start: number, end: number): void;
  replyParts(parts: readonly Uint8Array[]): void;
  refuse(error: EtcdError): void;
  /** A reply of `length` bytes is to come: false when it was refused. */
  beginReply(length: number): boolean;
  /** False: the client has enough; go on at `onDrain`. */
  replyPart(source: Uint8Array, start: number, end: number): boolean;
  endReply(): void;
  /** The rest of a reply that was begun can not come. */
  abortReply(error: EtcdError): void;
  /** False: what is sent is kept in this process until the reply is whole. */
  readonly isPaced: boolean;
  /** Its connection has much to send as it is: come back later. */
  readonly isCongested: boolean;
  onDrain: (() => void) | undefined;
  onCancel: (() => void) | undefined;
}

/** Answers `receiver` with the range, now or in later turns; `writer` is shared with other replies. */
export function sendRange(
  store: Store,
  header: HeaderEncoder,
  term: number,
  options: RangeOptions,
  writer: ReplyWriter,
  receiver: RangeReceiver,
  long: LongRanges,
): void {
  const start = (): void => {
    if (receiver.cancelled) return;
    const scan = store.scan(options);
    if ("error" in scan) return receiver.refuse(rangeErrorOf(scan));
    writer.begin(header.size(store.currentRevision, term) + maxTailBytes);
    header.write(writer, store.currentRevision, term);
    new RangeReply(store, scan, writer, receiver, long).read();
  };
  if (options.rangeEnd !== undefined && long.isBusy) long.turns.add(start);
  else start();
}

class RangeReply {
  readonly #store: Store;
  readonly #scan: RangeScan;
  readonly #receiver: RangeReceiver;
  readonly #long: LongRanges;
  #steps: Steps<RangeFailure | undefined>;
  #writer: ReplyWriter;
  #state: "reading" | "sending" | "over" = "reading";
  /** Counted among the long ones. */
  #isLong = false;
  #releaseHistory: (() => void) | undefined;
  #parts: Uint8Array[] = [];
  /** Of the shared memory: for the parts, and for the rows of a sorted range. */
  #keptBytes = 0;
  #sortedBytes = 0;
  #readKeys = 0;
  #readBytes = 0;
  /** Begins with the first KeyValue that found no memory. */
  #measured: RangeScan | undefined;
  #measuredBytes = 0;
  /** Still to be sent of what was promised. */
  #owedBytes = 0;

  constructor(
    store: Store,
    scan: RangeScan,
    writer: ReplyWriter,
    receiver: RangeReceiver,
    long: LongRanges,
  ) {
    this.#store = store;
    this.#scan = scan;
    this.#writer = writer;
    this.#receiver = receiver;
    this.#long = long;
    this.#steps = scan.read((source, start, end) => this.#keep(source, start, end));
  }

  /** Reads a piece, and asks for a turn for the next. */
  read(): void {
    const isFirst = !this.#isLong;
    let steps = 1;
    let hasMore = this.#step();
    for (; hasMore && !this.#mayPause(steps); steps++) hasMore = this.#step();
    if (isFirst) this.#long.noteRead(steps, this.#readKeys, this.#readBytes);
    if (this.#state === "over") return;
    if (!hasMore) this.#finish();
    else if (this.#holdSorted()) this.#long.turns.add(() => this.read());
  }

  /** False at the end, also a bad one: later pieces have no caller to throw to. */
  #step(): boolean {
    if (this.#state === "over") return false;
    try {
      const { done, value: failure } = this.#steps.next();
      if (failure) this.#refuse(rangeErrorOf(failure));
      return !done;
    } catch (error) {
      if (!(error instanceof StatusError)) throw error;
      this.#refuse({ code: error.code, message: error.message });
      return false;
    }
  }

  /** Only who has a place among the long ranges pauses. A short one that finds none is read at once. */
  #mayPause(steps: number): boolean {
    if (steps < stepsPerPiece) return false;
    const refusal = this.#enter();
    if (refusal === undefined) return true;
    const isShort = steps < maxShortSteps && this.#readKeys <= maxShortKeys;
    if (!isShort || this.#readBytes > promptBytes) this.#refuse(refusal);
    return false;
  }

  /** Counts among the long ranges from now on, unless there are too many. */
  #enter(): EtcdError | undefined {
    if (this.#isLong) return undefined;
    const refusal = this.#long.enter(this.#receiver.client);
    if (refusal) return refusal;
    this.#isLong = true;
    this.#writer = this.#writer.split();
    this.#releaseHistory = this.#store.hold(this.#scan.revision);
    this.#receiver.onCancel = () => this.#leave();
    return undefined;
  }

  /** False when the range was refused. A chunk's worth is granted to any. */
  #holdSorted(): boolean {
    const bytes = this.#scan.heldBytes - this.#sortedBytes;
    if (bytes < chunkBytes) return true;
    if (this.#long.hold(bytes)) {
      this.#sortedBytes += bytes;
      return true;
    }
    const what = "a range that is sorted without a limit finds no memory";
    this.#refuse(tooMuch(what, "--limit-range-bytes"));
    return false;
  }

  #leave(): void {
    if (this.#state === "over") return;
    this.#state = "over";
    this.#receiver.onDrain = undefined;
    this.#receiver.onCancel = undefined;
    this.#releaseHistory?.();
    this.#long.release(this.#keptBytes + this.#sortedBytes);
    this.#parts = [];
    if (this.#isLong) this.#long.leave(this.#receiver.client);
  }

  #refuse(error: EtcdError): void {
    const hasBegun = this.#state === "sending";
    this.#leave();
    if (hasBegun) this.#receiver.abortReply(error);
    else this.#receiver.refuse(error);
  }

  #keep(source: Buffer, start: number, end: number): void {
    const size = bytesFieldSize(end - start);
    this.#readKeys++;
    this.#readBytes += size;
    if (!this.#measured && (this.#hasRoom(size) || this.#takeChunk(size))) {
      writeField(this.#writer, source, start, end);
      return;
    }
    this.#measured ??= this.#scan.fork();
    this.#measuredBytes += size;
  }

  #hasRoom(size: number): boolean {
    return this.#writer.end + size + maxTailBytes <= this.#writer.buffer.length;
  }

  /** False when there is no memory for another one. */
  #takeChunk(size: number): boolean {
    const bytes = Math.max(chunkBytes, size + maxTailBytes);
    if (!this.#scan.isOfOneKey) {
      if (this.#keptBytes + bytes > maxKeptBytes || !this.#long.hold(bytes)) return false;
      this.#keptBytes += bytes;
    }
    this.#parts.push(this.#writer.continueInNewBuffer(bytes));
    return true;
  }

  /** All is read, or measured. */
  #finish(): void {
    const writer = this.#writer;
    const parts = this.#parts;
    const { more, count } = this.#scan;
    if (!this.#measured) writeTail(writer, more, count);
    if (!this.#measured && parts.length === 0) {
      this.#leave();
      return this.#receiver.reply(writer.buffer, writer.start, writer.end);
    }
    parts.push(writer.buffer.subarray(writer.start, writer.end));
    this.#owedBytes = parts.reduce((sum, part) => sum + part.length, 0);
    if (this.#measured) this.#owedBytes += this.#measuredBytes + tailSize(more, count);
    else if (this.#owedBytes <= promptBytes) {
      this.#leave();
      return this.#receiver.replyParts(parts);
    }
    const refusal = this.#enter() ?? (this.#receiver.isPaced ? undefined : this.#holdAll());
    if (refusal) return this.#refuse(refusal);
    if (!this.#receiver.beginReply(this.#owedBytes)) return this.#leave();
    this.#state = "sending";
    // From here on the client sets the pace, and compaction does not wait for clients.
    this.#releaseHistory?.();
    if (this.#measured) {
      this.#writer = new ReplyWriter();
      this.#steps = this.#measured.read((source, start, end) => this.#addAgain(source, start, end));
    }
    this.#send();
  }

  /** Takes memory for what was only measured as well. */
  #holdAll(): EtcdError | undefined {
    const missing = Math.max(0, this.#owedBytes - this.#keptBytes);
    if (!this.#long.hold(missing)) {
      return tooMuch("a long reply that is kept whole finds no memory", "--limit-range-bytes");
    }
    this.#keptBytes += missing;
    return undefined;
  }

  /** What is kept goes out part by part; then what was measured is read again. */
  #send(): void {
    const receiver = this.#receiver;
    const { turns } = this.#long;
    if (this.#state === "over") return;
    if (receiver.isCongested) return turns.addLater(() => this.#send());
    let hasRoom = true;
    for (const part of this.#parts.length > 0 ? [this.#takeKept()] : this.#readAgain()) {
      this.#owedBytes -= part.length;
      if (this.#owedBytes < 0) return this.#refuse(changed);
      if (part.length > 0) hasRoom = receiver.replyPart(part, 0, part.length);
    }
    if (receiver.cancelled || this.#state !== "sending") return this.#leave();
    if (this.#parts.length === 0 && !this.#measured) return this.#end();
    const goOn = () => {
      receiver.onDrain = undefined;
      turns.add(() => this.#send());
    };
    if (hasRoom) goOn();
    else receiver.onDrain = goOn;
  }

  #takeKept(): Uint8Array {
    if (this.#receiver.isPaced) {
      const isLast = this.#parts.length === 1;
      const bytes = isLast ? this.#keptBytes : Math.min(chunkBytes, this.#keptBytes);
      this.#keptBytes -= bytes;
      this.#long.release(bytes);
    }
    return this.#parts.shift() as Uint8Array;
  }

  /** One step's bytes: no more than that waits for a client that does not read. */
  #readAgain(): Uint8Array[] {
    const writer = this.#writer;
    writer.begin(maxTailBytes);
    if (!this.#step()) {
      if (this.#state === "over") return [];
      this.#measured = undefined;
      writeTail(writer, this.#scan.more, this.#scan.count);
    }
    return [...this.#parts.splice(0), writer.buffer.subarray(writer.start, writer.end)];
  }

  #addAgain(source: Buffer, start: number, end: number): void {
    const size = bytesFieldSize(end - start);
    if (!this.#hasRoom(size))
      this.#parts.push(this.#writer.continueInNewBuffer(size + maxTailBytes));
    writeField(this.#writer, source, start, end);
  }

  #end(): void {
    if (this.#owedBytes !== 0) return this.#refuse(changed);
    this.#leave();
    this.#receiver.endReply();
  }
}

/** A snapshot of another member took the store's place in between. */
const changed: EtcdError = {
  code: EtcdErrors.compacted.code,
  message: "etcdserver: the range changed while it was sent",
};

function writeField(writer: ReplyWriter, source: Buffer, start: number, end: number): void {
  writer.byte(0x12);
  writer.varint(end - start);
  source.copy(writer.buffer, writer.end, start, end);
  writer.end += end - start;
}

function tailSize(more: boolean, count: number): number {
  return (more ? 2 : 0) + numberFieldSize(count);
}

function writeTail(writer: ReplyWriter, more: boolean, count: number): void {
  if (more) {
    writer.byte(0x18);
    writer.byte(1);
  }
  if (count !== 0) {
    writer.byte(0x20);
    writer.varint(count);
  }
}
