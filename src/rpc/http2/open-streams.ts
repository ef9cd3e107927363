// The open streams of a session, by id. Not a Map: one whose keys come and go makes a new table every few hundred
// changes, and V8 leaves in each old one its entries and a link to the next. Once one of them is in the old heap, every
// stream since outlives the young one, which nearly doubles the collector's pauses.

export class OpenStreams<Stream extends { readonly id: number }> {
  size = 0;
  /** A power of two. Ids rise in steps of two, so streams of about the same age do not meet. */
  #slots = emptySlots<Stream>(4);
  /** Those whose slot a later one has taken: mostly the few that stay for long. */
  readonly #displaced = new Map<number, Stream>();

  get(id: number): Stream | undefined {
    const stream = this.#slots[this.#slotOf(id)];
    return stream?.id === id ? stream : this.#displaced.get(id);
  }

  /** Its id must be new. */
  add(stream: Stream): void {
    if (2 * ++this.size > this.#slots.length) {
      const before = this.#slots;
      this.#slots = emptySlots(2 * before.length);
      for (const one of before) if (one) this.#slots[this.#slotOf(one.id)] = one;
    }
    const slot = this.#slotOf(stream.id);
    const older = this.#slots[slot];
    if (older) this.#displaced.set(older.id, older);
    this.#slots[slot] = stream;
  }

  delete(id: number): void {
    const slot = this.#slotOf(id);
    if (this.#slots[slot]?.id === id) this.#slots[slot] = undefined;
    else if (!this.#displaced.delete(id)) return;
    this.size--;
  }

  /** A copy, oldest first. */
  list(): Stream[] {
    if (this.size === 0) return [];
    const slotted = this.#slots.filter((one) => one !== undefined);
    return [...this.#displaced.values(), ...slotted].sort((a, b) => a.id - b.id);
  }

  clear(): void {
    this.#slots.fill(undefined);
    this.#displaced.clear();
    this.size = 0;
  }

  #slotOf(id: number): number {
    return (id >>> 1) & (this.#slots.length - 1);
  }
}

function emptySlots<Stream>(length: number): (Stream | undefined)[] {
  return new Array(length).fill(undefined);
}
