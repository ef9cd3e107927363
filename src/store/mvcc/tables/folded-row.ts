// A searchable view of a folded row of the `current` table (see folded-keys.ts). The row holds one
// entry per key, sorted by suffix: the suffix's length, the suffix, the length of the key's
// metadata, and that metadata.

import { RowReader } from "./row-codec.ts";

export class FoldedRow {
  readonly name: string;
  readonly bytes: Buffer;
  /** The offset of each entry. */
  readonly #starts: number[] = [];
  readonly #reader: RowReader;

  constructor(name: string, bytes: Buffer) {
    this.name = name;
    this.bytes = bytes;
    const reader = new RowReader(bytes);
    this.#reader = reader;
    while (reader.at < bytes.length) {
      this.#starts.push(reader.at);
      this.#skipField();
      this.#skipField();
    }
  }

  get count(): number {
    return this.#starts.length;
  }

  keyAt(index: number): string {
    return this.name + this.#suffixAt(index);
  }

  /** Returns the offset in `bytes` of an entry's metadata. */
  metaStartOf(index: number): number {
    const reader = this.#reader;
    reader.at = this.#starts[index] as number;
    this.#skipField();
    reader.number();
    return reader.at;
  }

  /** Returns the index of the first key at or above `key`, or `count` if there is none. */
  lowerBound(key: string): number {
    if (!key.startsWith(this.name)) return key < this.name ? 0 : this.count;
    const suffix = key.slice(this.name.length);
    let low = 0;
    let high = this.count;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (this.#suffixAt(middle) < suffix) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  #suffixAt(index: number): string {
    const reader = this.#reader;
    reader.at = this.#starts[index] as number;
    return reader.text(reader.number());
  }

  #skipField(): void {
    const length = this.#reader.number();
    this.#reader.at += length;
  }
}
