// The calls of one connection that have no id: answered in their order, as if each began when the one before had ended.
// What can not be told apart from that begins sooner. Sets go to the log at once, in their order. A Get behind them waits for
// its turn; where reads need nobody else it is served right there, between the Set before and the Set behind. Where they
// do, Gets in a row share a round, and a Set behind them waits. Everything else is alone.

import { assert } from "../../base/assert.ts";
import { BoundedQueue } from "../../base/collections/bounded-queue.ts";
import { MessageType } from "../../wire/generated/portal.ts";
import { maxOutputBytes } from "../frames/output-room.ts";
import type { NativeCall } from "./native-call.ts";

export interface OrderedCallsDependencies {
  /** Reads are served at once, without asking other members. */
  readsAtOnce(): boolean;
  /** The client has room for a long answer. False: `onDrained` will be called. */
  hasRoom(): boolean;
  begin(call: NativeCall): void;
  /** The answer of a call whose turn has come. */
  send(frame: Uint8Array): void;
}

export class OrderedCalls {
  readonly #parts: OrderedCallsDependencies;
  readonly #queue: BoundedQueue<NativeCall>;
  /** How many from the front on have begun, or wait for nothing but their turn. */
  #begun = 0;
  #sets = 0;
  #gets = 0;
  #others = 0;
  /** In answers that came before their turn. */
  #heldBytes = 0;
  #isRunning = false;

  constructor(maxCalls: number, parts: OrderedCallsDependencies) {
    this.#queue = new BoundedQueue(maxCalls);
    this.#parts = parts;
  }

  /** Calls that have their answer count until it is their turn. */
  get isFull(): boolean {
    return this.#queue.isFull;
  }

  /** Not while it is full. */
  add(call: NativeCall): void {
    call.place = "waiting";
    const fits = this.#queue.push(call);
    assert(fits, "a connection reads on although it is full");
    this.#run();
  }

  isNext(call: NativeCall): boolean {
    return this.#queue.peek() === call;
  }

  onAnswered(call: NativeCall): void {
    if (call.type === MessageType.MsgSetReq) this.#sets--;
    else if (call.type === MessageType.MsgGetReq) this.#gets--;
    else this.#others--;
    call.place = "answered";
    if (this.#queue.peek() === call) this.#leave();
    else this.#heldBytes += call.held?.length ?? 0;
    this.#run();
  }

  onDrained(): void {
    this.#run();
  }

  #leave(): void {
    this.#queue.shift();
    this.#begun--;
  }

  #run(): void {
    if (this.#isRunning) return;
    this.#isRunning = true;
    try {
      while (this.#step());
    } finally {
      this.#isRunning = false;
    }
  }

  /** False when nothing can be done before something is answered or added. */
  #step(): boolean {
    const first = this.#queue.peek();
    if (first?.place === "answered") {
      const { held } = first;
      if (held !== undefined) {
        this.#heldBytes -= held.length;
        this.#parts.send(held.bytes.subarray(0, held.length));
      }
      this.#leave();
      return true;
    }
    if (first?.place === "its turn") {
      // With a Set behind it that has begun it has to be read now.
      if (this.#sets === 0 && !this.#parts.hasRoom()) return false;
      this.#begin(first);
      return true;
    }
    const next = this.#queue.peek(this.#begun);
    if (next === undefined) return false;
    const isFirst = this.#begun === 0;
    if (next.type === MessageType.MsgSetReq) {
      if (this.#gets + this.#others > 0) return false;
    } else if (next.type === MessageType.MsgGetReq) {
      if (this.#others > 0 || this.#heldBytes >= maxOutputBytes) return false;
      if (!this.#parts.hasRoom()) return false;
      if (!isFirst && this.#parts.readsAtOnce()) {
        next.place = "its turn";
        this.#begun++;
        return true;
      }
      if (this.#sets > 0) return false;
    } else if (!isFirst) return false;
    this.#begun++;
    this.#begin(next);
    return true;
  }

  #begin(call: NativeCall): void {
    call.place = "begun";
    if (call.type === MessageType.MsgSetReq) this.#sets++;
    else if (call.type === MessageType.MsgGetReq) this.#gets++;
    else this.#others++;
    this.#parts.begin(call);
  }
}
