// Keeps the results of one sequence's writes, so that a member can answer a copy of a write that any
// member has received.
//
// Invariant: every applied write whose number is above `#dropped` has an item here. A missing number
// therefore proves that its write was not applied.

import { asBuffer, latin1Bytes } from "../../../base/bytes.ts";
import { Status, type StatusCode } from "../../../base/status.ts";
import type { EtcdError } from "../../../wire/errors.ts";
import { CopyRefusals, loggedReceipt } from "../../../wire/write-numbers.ts";
import type { Proposer } from "./proposals.ts";

/** The limit for one reply. It exceeds the default size of a value. */
export const maxKeptBytes = 2 * 1024 * 1024;
const bytesPerReply = 96;

export class KeptReplies {
  readonly #maxBytes: number;
  readonly #onResize: (bytes: number) => void;
  /** The items from `#first` on are kept, in the order of their numbers. */
  #items: (KeptReply | undefined)[] = [];
  #first = 0;
  #dropped = 0;
  #bytes = 0;

  /** `onResize` receives each change of the size in bytes, and may call `close`. */
  constructor(maxBytes: number, onResize: (bytes: number) => void) {
    this.#maxBytes = maxBytes;
    this.#onResize = onResize;
  }

  add(reply: KeptReply): void {
    if (reply.number > this.#dropped) this.#items.push(reply);
    this.charge(reply, bytesPerReply);
  }

  charge(reply: KeptReply, bytes: number): void {
    if (reply.number <= this.#dropped) return;
    reply.bytes += bytes;
    this.#bytes += bytes;
    let freed = 0;
    while (this.#bytes > this.#maxBytes) freed += this.#dropFirst();
    this.#onResize(bytes - freed);
  }

  dropThrough(number: number): void {
    let freed = 0;
    while (this.#first < this.#items.length && this.#numberAt(this.#first) <= number)
      freed += this.#dropFirst();
    if (number > this.#dropped) this.#dropped = number;
    if (freed > 0) this.#onResize(-freed);
  }

  /** Drops all replies, including later ones. */
  close(): void {
    this.dropThrough(Number.POSITIVE_INFINITY);
  }

  /** Answers a copy of a write up to the last applied one. Returns false if its result was dropped. */
  answer(number: number, proposer: Proposer): boolean {
    if (number <= this.#dropped) return false;
    let low = this.#first;
    for (let high = this.#items.length; low < high; ) {
      const middle = (low + high) >>> 1;
      if (this.#numberAt(middle) < number) low = middle + 1;
      else high = middle;
    }
    const reply = this.#items[low];
    if (reply?.number === number) reply.answer(proposer);
    else proposer.fail(CopyRefusals.skipped.code, CopyRefusals.skipped.message);
    return true;
  }

  #numberAt(at: number): number {
    return (this.#items[at] as KeptReply).number;
  }

  /** Returns the number of freed bytes. */
  #dropFirst(): number {
    const { number, bytes } = this.#items[this.#first] as KeptReply;
    this.#items[this.#first++] = undefined;
    this.#dropped = number;
    this.#bytes -= bytes;
    if (this.#first >= 32 && 2 * this.#first >= this.#items.length) {
      this.#items = this.#items.slice(this.#first);
      this.#first = 0;
    }
    return bytes;
  }
}

/** Stands in for the proposer of an entry, if this member has one, and keeps the result. */
export class KeptReply implements Proposer {
  readonly number: number;
  bytes = 0;
  readonly #owner: KeptReplies;
  readonly #wasReceivedHere: boolean;
  #proposer: Proposer | undefined;
  /** The latest copy that waits for a late reply. */
  #copy: Proposer | undefined;
  /** A reply is a latin1 string, because a slice of a pooled buffer would retain the whole pool. */
  #result: string | EtcdError | undefined;

  constructor(number: number, owner: KeptReplies, proposer: Proposer | undefined) {
    this.number = number;
    this.#owner = owner;
    this.#proposer = proposer;
    this.#wasReceivedHere = proposer !== undefined;
  }

  /** A client that has lost its connection asks again, so only one that cancels gives up the reply. */
  get cancelled(): boolean {
    return this.#proposer?.isWithdrawn === true && this.#copy === undefined;
  }

  onReplyDelayed(): void {
    this.#proposer?.onReplyDelayed?.();
  }

  /** An empty reply is one that the state machine has not built. */
  reply(source: Uint8Array, start: number, end: number): void {
    const isKept = start < end && end - start < maxKeptBytes;
    if (isKept) this.#owner.charge(this, end - start);
    const result = isKept ? asBuffer(source).latin1Slice(start, end) : CopyRefusals.lost;
    this.#finish(result)?.reply(source, start, end);
  }

  fail(code: StatusCode, message: string): void {
    // These describe the state of this member, and other members may have applied the write.
    const isLocal = code === Status.UNAVAILABLE || code === Status.DATA_LOSS;
    const proposer = this.#finish(isLocal ? CopyRefusals.lost : { code, message });
    if (!isLocal) proposer?.numbering?.setReceipt(loggedReceipt);
    proposer?.fail(code, message);
  }

  answer(copy: Proposer): void {
    const result = this.#result;
    if (result === undefined) {
      this.#copy?.fail(CopyRefusals.lost.code, CopyRefusals.lost.message);
      this.#copy = copy;
      return;
    }
    copy.numbering?.onRepeated(this.#wasReceivedHere);
    if (typeof result === "string") return copy.reply(latin1Bytes(result), 0, result.length);
    if (result !== CopyRefusals.lost) copy.numbering?.setReceipt(loggedReceipt);
    copy.fail(result.code, result.message);
  }

  /** Returns the proposer, which the caller must answer. */
  #finish(result: string | EtcdError): Proposer | undefined {
    const proposer = this.#proposer;
    const copy = this.#copy;
    this.#result = result;
    this.#proposer = this.#copy = undefined;
    if (copy) this.answer(copy);
    return proposer;
  }
}
