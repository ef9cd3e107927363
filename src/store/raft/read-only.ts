// The queue of reads that wait for a quorum to confirm the leader. Reads are numbered from the
// start of the term, and each heartbeat carries the number of the latest one. A response that
// echoes a number confirms that read and all earlier ones. Each term uses a new ReadOnly.

import type { Message } from "./message.ts";

export interface WaitingRead {
  /** The readIndex message that requested the read. */
  readonly request: Message;
  /** The commit index at the time the read was queued. */
  readonly index: number;
}

/** Maximum number of waiting reads. Further requests are dropped, and their senders retry. */
const maxWaiting = 10_000;
const noReads: readonly WaitingRead[] = [];
const noContext = new Uint8Array(0);

export class ReadOnly {
  #waiting: WaitingRead[] = [];
  /** The number of reads that were confirmed and removed from `#waiting`. */
  #confirmed = 0;
  readonly #acked = new Map<bigint, number>();

  /** The highest read number that each member has acknowledged. */
  get acknowledged(): ReadonlyMap<bigint, number> {
    return this.#acked;
  }

  /** Queues a read. Returns false if the queue is full. */
  add(index: number, request: Message): boolean {
    if (this.#waiting.length >= maxWaiting) return false;
    this.#waiting.push({ request, index });
    return true;
  }

  /**
   * Returns the heartbeat context that covers all waiting reads. It is empty if no read is waiting.
   */
  heartbeatContext(): Uint8Array {
    if (this.#waiting.length === 0) return noContext;
    const context = new Uint8Array(8);
    const view = new DataView(context.buffer);
    view.setBigUint64(0, BigInt(this.#confirmed + this.#waiting.length), true);
    return context;
  }

  /**
   * Records the context in a member's heartbeat response. A context that this leader cannot have
   * sent is ignored.
   */
  acknowledge(from: bigint, context: Uint8Array): void {
    if (context.length !== 8) return;
    const view = new DataView(context.buffer, context.byteOffset, 8);
    const position = Number(view.getBigUint64(0, true));
    if (position > this.#confirmed + this.#waiting.length) return;
    if (position > (this.#acked.get(from) ?? 0)) this.#acked.set(from, position);
  }

  /** Removes and returns the reads up to number `position`, which a quorum has confirmed. */
  confirmTo(position: number): readonly WaitingRead[] {
    const count = Math.min(position - this.#confirmed, this.#waiting.length);
    if (count <= 0) return noReads;
    this.#confirmed += count;
    return this.#waiting.splice(0, count);
  }
}
