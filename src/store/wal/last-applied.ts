// Collects the last entries that the database already holds, while the WAL is recovered. A member learns
// from their first bytes how far its clients' sequences of writes have come.
//
// Invariant: the result is a contiguous part of the log that ends with the database's last entry. An entry
// that was replaced, or a gap that a snapshot has left, could make a sequence seem shorter than it is.

import type { WalEntry } from "./format.ts";

const maxEntries = 10_000;
const keptBytes = 64;

export class LastApplied {
  readonly #applied: { readonly index: number; readonly term?: number | undefined };
  readonly #entries: WalEntry[] = [];

  constructor(applied: { readonly index: number; readonly term?: number | undefined }) {
    this.#applied = applied;
  }

  /** The data of each entry is cut to its first 64 bytes. */
  get entries(): WalEntry[] {
    const last = this.#entries.at(-1);
    const { index, term } = this.#applied;
    return last?.index === index && last.term === term ? this.#entries : [];
  }

  /** Takes each record of an entry up to the applied one, in the order of the WAL. */
  onEntry({ term, index, type, data }: WalEntry): void {
    const slot = this.#slotOf(index);
    this.#entries.length = slot >= 0 && slot <= this.#entries.length ? slot : 0;
    if (index > this.#applied.index - maxEntries)
      this.#entries.push({ term, index, type, data: Buffer.from(data.subarray(0, keptBytes)) });
  }

  /** A snapshot that does not match the log has replaced it. */
  onSnapshot(index: number, term: number): void {
    const entry = this.#entries[this.#slotOf(index)];
    if (entry && entry.term !== term) this.#entries.length = 0;
  }

  #slotOf(index: number): number {
    return index - (this.#entries[0]?.index ?? index);
  }
}
