// Assigns channelz ids. Channelz requires ids that are unique across all entities, but each server
// and channel numbers its own subchannels and sockets. An id is assigned when a query first sees
// the entity and dropped once the entity is gone, so calls do no work for it.

export class EntityIds {
  readonly #byOwner = new WeakMap<object, ReadonlyMap<string, number>>();
  #lastId = 0;

  next(): number {
    return ++this.#lastId;
  }

  /**
   * Returns an id for each name, in order. `names` must list all current entities of `owner`,
   * without duplicates.
   */
  idsOf(owner: object, names: readonly string[]): number[] {
    const known = this.#byOwner.get(owner);
    const ids = new Map(names.map((name) => [name, known?.get(name) ?? this.next()]));
    this.#byOwner.set(owner, ids);
    return [...ids.values()];
  }
}
