// The open streams of a session, by id.
//
// This is not a Map, for the sake of garbage collection. A Map with changing keys allocates a new
// table every few hundred changes, and V8 leaves each old table with its entries and a link to the
// next table. Once one table reaches the old generation, it keeps all later streams alive through
// minor collections. That nearly doubles the GC pauses.

export class OpenStreams<Stream extends { readonly id: number }> {
  size = 0;
  /**
   * A direct-mapped table whose length is a power of two. Ids increase by two, so streams of
   * similar age do not collide.
   */
  #slots = emptySlots<Stream>(4);
  /** Streams whose slot was taken by a newer stream. These are mostly the few long-lived ones. */
  readonly #displaced = new Map<number, Stream>();

  get(id: number): Stream | undefined {
    const stream = this.#slots[this.#slotOf(id)];
    return stream?.id === id ? stream : this.#displaced.get(id);
  }

  /** Adds a stream. Its id must not be in use. */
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

  /** Returns a new array of the streams, oldest first. */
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
