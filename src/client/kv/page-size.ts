// Adapts the limit of a paged read so that each page is about 1 MiB, regardless of the size of the
// values.

import type { KeyValue } from "../../wire/generated/kv.ts";

const targetBytes = 1 << 20;
const firstLimit = 512;
const minLimit = 8;
const maxLimit = 16_384;

export class PageSize {
  #limit = firstLimit;

  get limit(): number {
    return this.#limit;
  }

  /** Lowers the limit after a page was too large. Returns false if it is already one key. */
  shrink(): boolean {
    if (this.#limit === 1) return false;
    this.#limit = Math.ceil(this.#limit / 16);
    return true;
  }

  /** Adjusts the limit to the average pair size of a full page. */
  adjust(kvs: readonly KeyValue[]): void {
    let bytes = 0;
    for (const kv of kvs) bytes += kv.key.length + kv.value.length + 16;
    const wanted = Math.floor((targetBytes * kvs.length) / bytes);
    this.#limit = Math.max(minLimit, Math.min(maxLimit, wanted));
  }
}
