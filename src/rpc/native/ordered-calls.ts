// Orders the calls of one connection that have no request id. They are answered in order, and
// behave as if each one started after the previous one finished. Calls overlap only where the
// client cannot observe it:
//
// - Consecutive Sets are proposed immediately, in order.
// - If reads are local, a Get waits until it reaches the head of the queue. It is then served
//   synchronously, after the previous Set is applied and before the next one is.
// - If reads need other members, consecutive Gets share one round of confirmation, and a following
//   Set waits for them.
// - Any other call runs alone.

import { assert } from "../../base/assert.ts";
import { BoundedQueue } from "../../base/collections/bounded-queue.ts";
import { MessageType } from "../../wire/generated/portal.ts";
import { maxOutputBytes } from "../frames/frame-link.ts";
import type { NativeCall } from "./native-call.ts";

export interface OrderedCallsDependencies {
  /** Returns whether reads are served synchronously, without contacting other members. */
  readsLocally(): boolean;
  /**
   * Returns whether the output can accept a large reply. After it returns false, `onDrained` will
   * be called.
   */
  hasCapacity(): boolean;
  begin(call: NativeCall): void;
  /** Sends a buffered reply whose call has reached the head of the queue. */
  send(frame: Uint8Array): void;
}

export class OrderedCalls {
  readonly #dependencies: OrderedCallsDependencies;
  readonly #queue: BoundedQueue<NativeCall>;
  /**
   * The number of calls at the front of the queue that have started or are only waiting to reach
   * its head.
   */
  #begun = 0;
  #sets = 0;
  #gets = 0;
  #others = 0;
  /** Total size of the replies that are buffered behind earlier calls. */
  #bufferedBytes = 0;
  #isRunning = false;

  constructor(maxCalls: number, dependencies: OrderedCallsDependencies) {
    this.#queue = new BoundedQueue(maxCalls);
    this.#dependencies = dependencies;
  }

  /** True if the queue is full. An answered call occupies its slot until its reply is sent. */
  get isFull(): boolean {
    return this.#queue.isFull;
  }

  /** Queues a call. The queue must not be full. */
  add(call: NativeCall): void {
    call.queueState = "waiting";
    const fits = this.#queue.push(call);
    assert(fits, "a call was added to a full queue");
    this.#run();
  }

  isNext(call: NativeCall): boolean {
    return this.#queue.peek() === call;
  }

  onAnswered(call: NativeCall): void {
    if (call.type === MessageType.MsgSetReq) this.#sets--;
    else if (call.type === MessageType.MsgGetReq) this.#gets--;
    else this.#others--;
    call.queueState = "answered";
    if (this.#queue.peek() === call) this.#dequeue();
    else this.#bufferedBytes += call.bufferedReply?.length ?? 0;
    this.#run();
  }

  onDrained(): void {
    this.#run();
  }

  #dequeue(): void {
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

  /**
   * Sends one reply or advances one call. Returns false if no progress is possible until a call is
   * answered or added.
   */
  #step(): boolean {
    const first = this.#queue.peek();
    if (first?.queueState === "answered") {
      const { bufferedReply } = first;
      if (bufferedReply !== undefined) {
        this.#bufferedBytes -= bufferedReply.length;
        this.#dependencies.send(bufferedReply.bytes.subarray(0, bufferedReply.length));
      }
      this.#dequeue();
      return true;
    }
    if (first?.queueState === "deferred") {
      // If a later Set has already started, the Get must run now, before that Set is applied.
      if (this.#sets === 0 && !this.#dependencies.hasCapacity()) return false;
      this.#begin(first);
      return true;
    }
    const next = this.#queue.peek(this.#begun);
    if (next === undefined) return false;
    const isFirst = this.#begun === 0;
    if (next.type === MessageType.MsgSetReq) {
      if (this.#gets + this.#others > 0) return false;
    } else if (next.type === MessageType.MsgGetReq) {
      if (this.#others > 0 || this.#bufferedBytes >= maxOutputBytes) return false;
      if (!this.#dependencies.hasCapacity()) return false;
      if (!isFirst && this.#dependencies.readsLocally()) {
        next.queueState = "deferred";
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
    call.queueState = "started";
    if (call.type === MessageType.MsgSetReq) this.#sets++;
    else if (call.type === MessageType.MsgGetReq) this.#gets++;
    else this.#others++;
    this.#dependencies.begin(call);
  }
}
