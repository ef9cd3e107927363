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

  /** Adjusts the limit to the average pair size of a full page. */
  adjust(kvs: readonly KeyValue[]): void {
    let bytes = 0;
    for (const kv of kvs) bytes += kv.key.length + kv.value.length + 16;
    const wanted = Math.floor((targetBytes * kvs.length) / bytes);
    this.#limit = Math.max(minLimit, Math.min(maxLimit, wanted));
  }
}
