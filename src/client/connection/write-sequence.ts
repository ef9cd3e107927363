// Numbers a client's writes, so that Portal applies each of them once and in order however often it is
// sent. docs/internals/exactly-once.md has the protocol.
//
// A write gets its number when it is first put on a connection whose server takes part. On any other
// connection it stays unnumbered, and only `CallOrder` orders it.
//
// Invariants:
//
// 1. A numbered write is never sent without its number. To send it otherwise, the caller must `leave`
//    and begin another, which is safe only if every copy was refused.
// 2. A write may have passed an earlier one of its key, because that one has a number. It is therefore sent
//    only with a number of the same sequence, and only if the sequence was not interrupted meanwhile.
// 3. A write may also have passed an unnumbered one in the same flight. The sequence therefore gives no number
//    while a flight is open, and the end of a flight counts as an interruption.

import { nodeCrypto } from "../../io/node-modules.ts";
import type { Clock } from "../../io/time/clock.ts";
import type { RequestStamper } from "../../rpc/grpc/client-types.ts";
import type { EtcdError } from "../../wire/errors.ts";
import {
  CopyRefusals,
  PrefixAt,
  positionBytes,
  requestPrefixBytes,
  writePrefixTag,
} from "../../wire/write-numbers.ts";
import { Flight } from "./compat/flights.ts";

interface WriteOwner {
  onNumbered(): void;
  onUnnumbered(): void;
}

/** How long writes go unnumbered once a member has refused numbers. */
const unnumberedMs = 5_000;
/** This leaves room for the writes in flight, and keeps the numbers small integers for V8. */
const maxNumber = 2 ** 29;

export class WriteSequence {
  /**
   * New writes wait while the sequence is `draining` or `ended`, until the numbered ones have settled.
   * Those of an ended sequence cannot be sent again.
   */
  state: "open" | "draining" | "ended" = "open";
  /** The unsettled numbered writes form a list in the order of their numbers. */
  first: SequencedWrite | undefined = undefined;
  last: SequencedWrite | undefined = undefined;
  /** The start of each request's prefix, up to the number. */
  readonly head = Buffer.alloc(PrefixAt.number);
  /** Counts the copies that were sent. */
  copies = 0;
  /** Counts the times that the sequence has stopped being open, or that a flight has ended. */
  interruptions = 0;
  readonly #clock: Pick<Clock, "now">;
  /** The unnumbered writes that wait for `admitsNew`. */
  readonly #waiting = new Set<SequencedWrite>();
  /** The announcement of the latest connection. It is undefined if the next write needs a new id. */
  #announcement: Uint8Array | undefined = undefined;
  #lastNumber = 0;
  #flight: Flight | undefined = undefined;
  #unnumberedUntilMs: number | undefined = undefined;

  constructor(clock: Pick<Clock, "now">) {
    this.#clock = clock;
  }

  get admitsNew(): boolean {
    return this.last === undefined || (this.state === "open" && this.last.isInFlight);
  }

  /** Gives a new write its number if the connection allows that. Returns false if it must wait. */
  admit(write: SequencedWrite, announcement: Uint8Array | undefined): boolean {
    const { last } = this;
    if (last === undefined) {
      if (announcement === undefined || this.#flight || this.#isPaused()) return true;
      // A process that was cloned from a snapshot has a new connection, and must not share the id.
      if (announcement !== this.#announcement) this.#restart(announcement);
      this.first = write;
    } else {
      if (announcement === undefined || this.#lastNumber >= maxNumber) this.drain();
      if (this.state !== "open") return false;
      last.next = write;
    }
    write.previous = last;
    write.number = ++this.#lastNumber;
    this.last = write;
    return true;
  }

  /** Returns the flight of the unnumbered writes that are sent before the next tick. */
  openFlight(): Flight {
    this.#flight ??= new Flight(() => {
      this.#flight = undefined;
      this.interruptions++;
    });
    return this.#flight;
  }

  /** Makes new writes wait until the unsettled ones have left. */
  drain(): void {
    if (this.state !== "open" || this.last === undefined) return;
    this.state = "draining";
    this.interruptions++;
  }

  /** Strands the unsettled writes. With `pausesNumbers`, the next writes go unnumbered. */
  end({ pausesNumbers = false } = {}): void {
    if (pausesNumbers) this.#unnumberedUntilMs = this.#clock.now() + unnumberedMs;
    if (this.state === "ended") return;
    this.state = "ended";
    this.interruptions++;
    for (let write = this.first; write; write = write.next) write.wake();
  }

  remove(write: SequencedWrite): void {
    const { previous, next } = write;
    if (previous) previous.next = next;
    else this.first = next;
    if (next) next.previous = previous;
    else this.last = previous;
    write.previous = write.next = undefined;
    if (this.last === undefined) {
      if (this.state === "ended" || this.#lastNumber >= maxNumber) this.#announcement = undefined;
      this.state = "open";
    }
    this.wake(next);
  }

  wait(write: SequencedWrite): void {
    this.#waiting.add(write);
  }

  stopWaiting(write: SequencedWrite): void {
    if (this.#waiting.size > 0) this.#waiting.delete(write);
  }

  /** Wakes the write after one that was sent or has left, or else the new writes. */
  wake(next: SequencedWrite | undefined): void {
    if (next) return next.wake();
    if (this.#waiting.size === 0 || !this.admitsNew) return;
    for (const write of this.#waiting) write.wake();
    this.#waiting.clear();
  }

  #isPaused(): boolean {
    if (this.#unnumberedUntilMs === undefined) return false;
    if (this.#clock.now() >= this.#unnumberedUntilMs) this.#unnumberedUntilMs = undefined;
    return this.#unnumberedUntilMs !== undefined;
  }

  /** The id does not come from the client's `random`, because another client could share its seed. */
  #restart(announcement: Uint8Array): void {
    const [low = 0, high = 0] = nodeCrypto().randomFillSync(new Uint32Array(2));
    writePrefixTag(this.head, requestPrefixBytes);
    this.head.writeDoubleLE((high >>> 11) * 2 ** 32 + low, PrefixAt.id);
    this.head.set(announcement, PrefixAt.since);
    this.#announcement = announcement;
    this.#lastNumber = 0;
  }
}

/** One write and all its copies. */
export class SequencedWrite implements RequestStamper {
  readonly sequence: WriteSequence;
  /** These three fields belong to the sequence. The number is 0 until the write has one. */
  number = 0;
  previous: SequencedWrite | undefined = undefined;
  next: SequencedWrite | undefined = undefined;
  isInFlight = false;
  readonly #owner: WriteOwner;
  #isResend = false;
  #hasLeft = false;
  #isAbandoned = false;
  #announcement: Uint8Array | undefined = undefined;
  /** The latest copy's position among all copies, and the number that it has named as its predecessor. */
  #sentAt = 0;
  #after = 0;
  #interruptions = 0;
  #hasMetGap = false;
  #onReady: (() => void) | undefined = undefined;

  constructor(sequence: WriteSequence, owner: WriteOwner) {
    this.sequence = sequence;
    this.#owner = owner;
  }

  get isUnsettled(): boolean {
    return this.number > 0 && !this.#hasLeft;
  }

  /** True if the write has a number with which it cannot be sent again. */
  get isStranded(): boolean {
    if (this.number === 0) return false;
    return this.#isAbandoned || this.#hasLeft || this.sequence.state === "ended";
  }

  /** After a gap, another copy would fail too until the predecessor has been sent again or has left. */
  get isReady(): boolean {
    const { number, previous } = this;
    if (number === 0) return this.sequence.admitsNew;
    if (previous === undefined || this.isStranded) return true;
    const isGapOpen =
      this.#hasMetGap && previous.number === this.#after && previous.#sentAt < this.#sentAt;
    return previous.isInFlight && !isGapOpen;
  }

  /** Resolves when `isReady` may have changed. Only one caller may wait at a time. */
  whenWoken(): Promise<void> {
    if (this.number === 0) this.sequence.wait(this);
    return new Promise((resolve) => {
      this.#onReady = resolve;
    });
  }

  wake(): void {
    this.#onReady?.();
    this.#onReady = undefined;
  }

  /** Reports that a copy is being sent. `isResend` means that an earlier one is in doubt. */
  markSent(isResend: boolean): void {
    this.isInFlight = true;
    this.#isResend = isResend;
    this.#hasMetGap = false;
    this.#sentAt = ++this.sequence.copies;
    this.#interruptions = this.sequence.interruptions;
    if (this.number > 0) this.sequence.wake(this.next);
  }

  markGap(): void {
    this.#hasMetGap = true;
  }

  /** Strands this write alone. */
  abandon(): void {
    this.#isAbandoned = true;
  }

  /** Lets every sequence that starts on the write's connection use a newer position, given in hex. */
  updatePosition(hex: string | undefined): void {
    const position = Buffer.from(hex ?? "", "hex");
    if (position.length === positionBytes) this.#announcement?.set(position);
  }

  /** Settles the write. No connection takes a copy of it afterwards. */
  leave(): void {
    if (this.#hasLeft) return;
    this.#hasLeft = true;
    if (this.number > 0) this.sequence.remove(this);
    else this.sequence.stopWaiting(this);
  }

  admit(announcement: Uint8Array | undefined): EtcdError | undefined {
    if (this.#hasLeft) return CopyRefusals.unsent;
    this.#announcement = announcement;
    if (this.number > 0) {
      if (announcement === undefined) this.sequence.end();
      return this.isStranded ? CopyRefusals.unsent : undefined;
    }
    const isInterrupted = this.#interruptions !== this.sequence.interruptions;
    if (isInterrupted || !this.sequence.admit(this, announcement)) return CopyRefusals.unsent;
    if (this.number > 0) this.#owner.onNumbered();
    else this.#owner.onUnnumbered();
    return undefined;
  }

  stamp(source: Uint8Array, start: number, end: number): Uint8Array | undefined {
    if (this.number === 0) return undefined;
    const { head, first = this } = this.sequence;
    const message = Buffer.allocUnsafe(requestPrefixBytes + end - start);
    this.#after = this.previous?.number ?? 0;
    message.set(head);
    message.writeUInt32LE(this.number, PrefixAt.number);
    message.writeUInt32LE(this.#after, PrefixAt.after);
    message.writeUInt32LE(first.number - 1, PrefixAt.settled);
    message[PrefixAt.flag] = this.#isResend ? 1 : 0;
    const request = end - start === source.length ? source : source.subarray(start, end);
    message.set(request, requestPrefixBytes);
    return message;
  }
}
