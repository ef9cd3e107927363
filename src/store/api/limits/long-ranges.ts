// What long ranges share: memory for replies that wait for their clients, turns of the event loop, and how many of them
// there may be. A reply that finds no memory is not refused: it is measured first and read again as it is sent.

import { type EtcdError, tooMuch } from "../../../wire/errors.ts";
import { Turns } from "./turns.ts";

export interface LongRangeLimits {
  /** Long ranges at a time: of one client, and of all. 0: no limit. */
  readonly perClientMax: number;
  readonly totalMax: number;
  /** What their replies may hold together. */
  readonly heldBytesMax: number;
}

export const defaultLongRangeLimits: LongRangeLimits = {
  perClientMax: 1000,
  totalMax: 2000,
  heldBytesMax: 256 << 20,
};

/** A few milliseconds of reading. */
const readBytesPerTurn = 4 << 20;
/** What a step of the store and a key cost, as bytes that could be copied instead. */
const stepCostBytes = 128 * 1024;
const keyCostBytes = 512;

/** Steps of the store that a read takes before others get a turn: a millisecond or two. */
export const stepsPerPiece = 4;

export class LongRanges {
  readonly turns: Turns;
  readonly #limits: LongRangeLimits;
  readonly #byClient = new Map<string, number>();
  #count = 0;
  #heldBytes = 0;
  #readBytes = 0;

  constructor(limits: LongRangeLimits = defaultLongRangeLimits, turns = new Turns()) {
    this.#limits = limits;
    this.turns = turns;
  }

  /** So much was read in this turn of the event loop that whoever comes now has to wait for another one. */
  get isBusy(): boolean {
    return this.#readBytes > readBytesPerTurn;
  }

  /** So much was read at once, outside of the turns. */
  noteRead(steps: number, keys: number, bytes: number): void {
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

  /** Counts one more of this client, until `leave`; an error refuses it. */
  enter(client: string): EtcdError | undefined {
    const { perClientMax, totalMax } = this.#limits;
    const own = this.#byClient.get(client) ?? 0;
    if (perClientMax > 0 && own >= perClientMax) {
      return tooMuch(`this client has ${own} long ranges at work`, "--limit-client-ranges");
    }
    if (totalMax > 0 && this.#count >= totalMax) {
      return tooMuch(`${this.#count} long ranges are at work`, "--limit-ranges");
    }
    this.#byClient.set(client, own + 1);
    this.#count++;
    return undefined;
  }

  leave(client: string): void {
    const own = this.#byClient.get(client) ?? 0;
    if (own > 1) this.#byClient.set(client, own - 1);
    else this.#byClient.delete(client);
    this.#count--;
  }

  /** False, and nothing is taken, when there is not enough left. */
  hold(bytes: number): boolean {
    if (this.#heldBytes + bytes > this.#limits.heldBytesMax) return false;
    this.#heldBytes += bytes;
    return true;
  }

  release(bytes: number): void {
    this.#heldBytes -= bytes;
  }
}
