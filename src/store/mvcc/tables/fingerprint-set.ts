// A set of versions of keys that stores only a 52-bit hash of each, in 8 bytes outside the V8 heap.

import type { Location } from "./row-codec.ts";

const two32 = 2 ** 32;

export class FingerprintSet {
  #values = new Float64Array(1024);
  #count = 0;

  /** Adds the change at a location. `keyHash` is the result of `hashBytes` for its key. */
  add(keyHash: number, { main, sub, chunkMain, chunkSub }: Location, isTombstone: boolean): void {
    if (this.#count === this.#values.length) {
      const larger = new Float64Array(2 * this.#count);
      larger.set(this.#values);
      this.#values = larger;
    }
    const change = mix(mix(mix(mix(0, main), main / two32), sub), isTombstone ? 1 : 0);
    const chunk = mix(mix(mix(keyHash, chunkMain), chunkMain / two32), chunkSub);
    const low = mix(chunk, change);
    this.#values[this.#count++] = (mix(change, chunk + 1) >>> 12) * two32 + (low >>> 0);
  }

  includesAll(other: FingerprintSet): boolean {
    const own = this.#sorted();
    let at = 0;
    return other.#sorted().every((value) => {
      while ((own[at] as number) < value) at++;
      return own[at] === value;
    });
  }

  #sorted(): Float64Array {
    return this.#values.subarray(0, this.#count).sort();
  }
}

export function hashBytes(bytes: Uint8Array, start: number, end: number): number {
  let hash = end - start;
  for (let at = start; at < end; at++) hash = mix(hash, bytes[at] as number);
  return hash;
}

/** Mixes the low 32 bits of `value` into `hash`. */
function mix(hash: number, value: number): number {
  const product = Math.imul((hash + 0x9e3779b9) ^ value, 0x85ebca6b);
  return product ^ (product >>> 15);
}
