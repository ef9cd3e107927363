// A seeded pseudorandom generator: xoshiro128**, initialized by splitmix32. A seed produces the
// same sequence on every machine, which simulations and replays depend on. It is not
// cryptographically secure.

import { assert } from "./assert.ts";

const rotateLeft = (x: number, by: number): number => (x << by) | (x >>> (32 - by));

export class Random {
  #a: number;
  #b: number;
  #c: number;
  #d: number;

  /** Only the low 64 bits of `seed` are used. */
  constructor(seed: number | bigint) {
    const bits = BigInt.asUintN(64, typeof seed === "bigint" ? seed : BigInt(Math.trunc(seed)));
    let state = Number(bits & 0xffff_ffffn) ^ Math.imul(Number(bits >> 32n), 0x85eb_ca6b);
    const splitmix = (): number => {
      state = (state + 0x9e37_79b9) | 0;
      let z = state ^ (state >>> 16);
      z = Math.imul(z, 0x21f0_aaad);
      z ^= z >>> 15;
      z = Math.imul(z, 0x735a_2d97);
      return z ^ (z >>> 15);
    };
    this.#a = splitmix();
    this.#b = splitmix();
    this.#c = splitmix();
    this.#d = splitmix() | 1; // An all-zero state would stay zero.
  }

  /** Returns an integer from 0 to 2^32 - 1. */
  uint32(): number {
    const result = Math.imul(rotateLeft(Math.imul(this.#b, 5), 7), 9) >>> 0;
    const shifted = this.#b << 9;
    this.#c ^= this.#a;
    this.#d ^= this.#b;
    this.#b ^= this.#c;
    this.#a ^= this.#d;
    this.#c ^= shifted;
    this.#d = rotateLeft(this.#d, 11);
    return result;
  }

  uint64(): bigint {
    return (BigInt(this.uint32()) << 32n) | BigInt(this.uint32());
  }

  /** Returns a number in [0, 1), in steps of 2^-53. */
  float(): number {
    return ((this.uint32() >>> 5) * 0x400_0000 + (this.uint32() >>> 6)) / 2 ** 53;
  }

  /** Returns an integer in [0, limit). */
  below(limit: number): number {
    assert(limit >= 1 && Number.isSafeInteger(limit), "the limit must be a positive integer");
    return Math.floor(this.float() * limit);
  }

  /** Returns an integer in [low, high]. */
  between(low: number, high: number): number {
    return low + this.below(high - low + 1);
  }

  /** Returns true with the given probability, from 0 to 1. */
  chance(probability: number): boolean {
    return this.float() < probability;
  }

  pick<T>(items: readonly T[]): T {
    assert(items.length > 0, "cannot pick from an empty array");
    return items[this.below(items.length)] as T;
  }

  /** Shuffles in place and returns the same array. */
  shuffle<T>(items: T[]): T[] {
    for (let i = items.length - 1; i > 0; i--) {
      const j = this.below(i + 1);
      const swapped = items[i] as T;
      items[i] = items[j] as T;
      items[j] = swapped;
    }
    return items;
  }

  bytes(length: number): Buffer {
    const result = Buffer.allocUnsafe(length);
    for (let i = 0; i < length; i++) result[i] = this.uint32();
    return result;
  }

  /** Returns an independent generator that is seeded from this one. */
  fork(): Random {
    return new Random(this.uint64());
  }
}
