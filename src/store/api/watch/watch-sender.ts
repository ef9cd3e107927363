// The way of one Watch stream's bytes to its call, in order, and whether the client keeps up. Large responses are handed
// over a few in a turn of the event loop: each is copied on its way to the socket, and thousands may want the same one.

import type { RawStreamCall } from "../../../rpc/grpc/types.ts";
import type { TurnQuota } from "../limits/turn-quota.ts";

/** What all streams share. */
export interface SenderLimits {
  readonly streamBytesMax: number;
  readonly largeQuota: TurnQuota;
}

type Write = Parameters<RawStreamCall["writeFramed"]>;

export class WatchSender {
  /**
   * The client does not keep up. Live events are left to history then: they come later in fewer and larger
   * responses, which cost the client less than many small ones.
   */
  isCongested = false;
  /** The output is over its bound, or waits for its turn. The call is paused. */
  isFull = false;
  readonly #call: RawStreamCall;
  readonly #limits: SenderLimits;
  readonly #onRoom: () => void;
  #waiting: Write[] | undefined;

  constructor(call: RawStreamCall, limits: SenderLimits, onRoom: () => void) {
    this.#call = call;
    this.#limits = limits;
    this.#onRoom = onRoom;
  }

  /** What the client has not taken; undefined while it is not the client that the output waits for. */
  get unreadBytes(): number | undefined {
    return this.#waiting ? undefined : this.#call.bufferedBytes;
  }

  write(source: Uint8Array, start: number, end: number, messages: number): void {
    if (this.#waiting) this.#waiting.push([source, start, end, messages]);
    else if (!this.#call.writeFramed(source, start, end, messages)) {
      this.isCongested = true;
      if (this.#call.bufferedBytes > this.#limits.streamBytesMax) this.#becomeFull();
    }
  }

  /** The rest of the last message. */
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

  /** Hands over what waits for its turn. True when the call has room for more. */
  flush(): boolean {
    let hasRoom = true;
    const waiting = this.#waiting ?? [];
    this.#waiting = undefined;
    for (const write of waiting) hasRoom = this.#call.writeFramed(...write);
    return hasRoom;
  }

  onDrain(): void {
    if (this.#waiting) return;
    this.isCongested = this.isFull = false;
    this.#onRoom();
  }

  #becomeFull(): void {
    this.isCongested = this.isFull = true;
    this.#call.pause();
  }
}
