// Writes one Watch stream's bytes to its call in order, and tracks whether the client keeps up.
// Only a few large responses are written per turn of the event loop, because each is copied on its
// way to the socket and thousands of streams may want the same one.

import type { RawStreamCall } from "../../../rpc/grpc/server-types.ts";
import type { TurnQuota } from "../limits/turn-quota.ts";

/** Limits shared by all streams. */
export interface SenderLimits {
  readonly maxStreamBytes: number;
  readonly largeQuota: TurnQuota;
}

type Write = Parameters<RawStreamCall["writeFramed"]>;

export class WatchSender {
  /**
   * Whether the client is falling behind. Its watchers then skip live events and catch up from
   * history, in fewer and larger responses that cost the client less.
   */
  isCongested = false;
  /**
   * Whether the output exceeds its limit or is waiting for the large-write quota. The call is
   * paused meanwhile.
   */
  isFull = false;
  readonly #call: RawStreamCall;
  readonly #limits: SenderLimits;
  readonly #onWritable: () => void;
  #waiting: Write[] | undefined;

  constructor(call: RawStreamCall, limits: SenderLimits, onWritable: () => void) {
    this.#call = call;
    this.#limits = limits;
    this.#onWritable = onWritable;
  }

  /**
   * Bytes that the client has not read, or undefined while the output is waiting for the quota
   * rather than for the client.
   */
  get unreadBytes(): number | undefined {
    return this.#waiting ? undefined : this.#call.bufferedBytes;
  }

  write(source: Uint8Array, start: number, end: number, messages: number): void {
    if (this.#waiting) this.#waiting.push([source, start, end, messages]);
    else if (!this.#call.writeFramed(source, start, end, messages)) {
      this.isCongested = true;
      if (this.#call.bufferedBytes > this.#limits.maxStreamBytes) this.#becomeFull();
    }
  }

  /**
   * Writes the large remainder of the last message, subject to the quota for this turn of the event
   * loop.
   */
  writeLarge(source: Uint8Array, start: number, end: number): void {
    const quota = this.#limits.largeQuota;
    if (!this.#waiting && !quota.take(end - start)) {
      this.#waiting = [];
      this.#becomeFull();
      quota.later(() => {
        quota.take(end - start);
        if (this.flush()) this.onDrain();
      });
    }
    this.write(source, start, end, 0);
  }

  /** Writes the output that was waiting for the quota. Returns true if the call can take more. */
  flush(): boolean {
    let canWrite = true;
    const waiting = this.#waiting ?? [];
    this.#waiting = undefined;
    for (const write of waiting) canWrite = this.#call.writeFramed(...write);
    return canWrite;
  }

  onDrain(): void {
    if (this.#waiting) return;
    this.isCongested = this.isFull = false;
    this.#onWritable();
  }

  #becomeFull(): void {
    this.isCongested = this.isFull = true;
    this.#call.pause();
  }
}
