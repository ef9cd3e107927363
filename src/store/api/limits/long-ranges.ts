// The resources that long ranges share: a memory budget for buffered responses, time slices of the
// event loop, and a limited number of slots. A response that exceeds the memory budget is normally
// not refused. It is measured first and then read again while it is sent.

import { type EtcdError, limitReached } from "../../../wire/errors.ts";
import { FairTaskQueue } from "./fair-task-queue.ts";

export interface LongRangeLimits {
  /**
   * Maximum number of concurrent long ranges for one client, or 0 for no limit. `maxTotal` is the
   * same for all clients together.
   */
  readonly maxPerClient: number;
  readonly maxTotal: number;
  /** Maximum number of bytes that all responses may buffer together. */
  readonly maxHeldBytes: number;
}

const defaultLongRangeLimits: LongRangeLimits = {
  maxPerClient: 1000,
  maxTotal: 2000,
  maxHeldBytes: 256 << 20,
};

/** The read budget for one turn of the event loop, which is a few milliseconds of work. */
const readBytesPerTurn = 4 << 20;
/**
 * The cost of a scan step and of a key, expressed as the number of bytes that could be copied in
 * the same time.
 */
const stepCostBytes = 128 * 1024;
const keyCostBytes = 512;

/** Number of scan steps in one time slice, which takes one or two milliseconds. */
export const stepsPerSlice = 4;

export class LongRanges {
  readonly turns: FairTaskQueue;
  readonly chunks = new ChunkPool();
  readonly #limits: LongRangeLimits;
  readonly #byClient = new Map<string, number>();
  #count = 0;
  #heldBytes = 0;
  #readBytes = 0;

  constructor(limits: LongRangeLimits = defaultLongRangeLimits, turns = new FairTaskQueue()) {
    this.#limits = limits;
    this.turns = turns;
  }

  /**
   * Whether this turn of the event loop has used its read budget, so that new ranges must wait for
   * a later turn.
   */
  get isBusy(): boolean {
    return this.#readBytes > readBytesPerTurn;
  }

  /** Charges a synchronous read to the budget of the current turn of the event loop. */
  chargeRead(steps: number, keys: number, bytes: number): void {
    if (this.#readBytes === 0) setImmediate(() => this.#endTurn());
    this.#readBytes += (steps - 1) * stepCostBytes + (keys + 1) * keyCostBytes + bytes;
  }

  #endTurn(): void {
    this.#readBytes = 0;
  }

  get count(): number {
    return this.#count;
  }

  get heldBytes(): number {
    return this.#heldBytes;
  }

  /**
   * Takes a slot for this client until `leave` is called, or returns an error if a limit has been
   * reached.
   */
  enter(client: string): EtcdError | undefined {
    const refusal = this.#refusalFor(client);
    if (refusal) return refusal;
    this.#byClient.set(client, (this.#byClient.get(client) ?? 0) + 1);
    this.#count++;
    return undefined;
  }

  hasSlot(client: string): boolean {
    return this.#refusalFor(client) === undefined;
  }

  #refusalFor(client: string): EtcdError | undefined {
    const { maxPerClient, maxTotal } = this.#limits;
    const own = this.#byClient.get(client) ?? 0;
    if (maxPerClient > 0 && own >= maxPerClient) {
      return limitReached(`this client has ${own} long ranges in flight`, "--limit-client-ranges");
    }
    if (maxTotal > 0 && this.#count >= maxTotal) {
      return limitReached(`${this.#count} long ranges are in flight`, "--limit-ranges");
    }
    return undefined;
  }

  leave(client: string): void {
    const own = this.#byClient.get(client) ?? 0;
    if (own > 1) this.#byClient.set(client, own - 1);
    else this.#byClient.delete(client);
    this.#count--;
  }

  /** Reserves memory from the budget. Returns false and reserves nothing if too little is left. */
  hold(bytes: number): boolean {
    if (this.#heldBytes + bytes > this.#limits.maxHeldBytes) return false;
    this.#heldBytes += bytes;
    return true;
  }

  release(bytes: number): void {
    this.#heldBytes -= bytes;
  }
}

export const chunkBytes = 1024 * 1024;
/** When the pool is full, its oldest buffer is left to the garbage collector. */
const maxChunks = 6;

interface Holder {
  readonly holdsReply?: boolean;
}

/**
 * Reuses the large buffers in which range responses are encoded. A new buffer costs a page fault
 * for every 4 KiB, and its release waits for a garbage collection.
 *
 * The transport does not report when it has sent a response. Each buffer is therefore kept with the
 * receiver that it was passed to, and is reused only after that receiver has let go of it.
 */
export class ChunkPool {
  readonly #chunks: { readonly buffer: Buffer; readonly holder: Holder }[] = [];

  /** Returns an uninitialized buffer of at least `bytes` and at least `chunkBytes` bytes. */
  take(bytes: number): Buffer {
    const at =
      bytes > chunkBytes ? -1 : this.#chunks.findIndex(({ holder }) => holder.holdsReply === false);
    const reused = at < 0 ? undefined : this.#chunks.splice(at, 1)[0];
    return reused?.buffer ?? Buffer.allocUnsafeSlow(Math.max(chunkBytes, bytes));
  }

  /** Returns a buffer to the pool. From now on, only `holder` may refer to it. */
  give(buffer: Buffer, holder: Holder): void {
    if (buffer.length !== chunkBytes) return;
    if (this.#chunks.push({ buffer, holder }) > maxChunks) this.#chunks.shift();
  }
}
