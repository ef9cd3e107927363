// Determines the order in which workers stop: a worker outlives the workers that depend on it.

export class DependencyGraph {
  /** The workers that list each worker in their `dependsOn`. */
  readonly #direct = new Map<string, Set<string>>();
  readonly #all = new Map<string, ReadonlySet<string>>();

  /** A worker may be listed once for each of its generations. */
  constructor(specs: Iterable<{ readonly name: string; readonly dependsOn: readonly string[] }>) {
    for (const { name, dependsOn } of specs) {
      for (const dependency of dependsOn) {
        this.#direct.set(dependency, (this.#direct.get(dependency) ?? new Set()).add(name));
      }
    }
  }

  /**
   * Returns the first direct or indirect dependent of `name` that `isPresent` selects. The workers
   * of a cycle have no order, so they do not count as each other's dependents.
   */
  findDependent(name: string, isPresent: (dependent: string) => boolean): string | undefined {
    for (const dependent of this.#dependentsOf(name)) {
      if (isPresent(dependent) && !this.#dependentsOf(dependent).has(name)) return dependent;
    }
    return undefined;
  }

  /** Sorts the names so that each worker comes before its dependencies. */
  inStopOrder(names: readonly string[]): string[] {
    // A worker's set contains the set of each of its dependents, and is larger outside of a cycle.
    return names.toSorted((a, b) => this.#dependentsOf(a).size - this.#dependentsOf(b).size);
  }

  /** The result includes `name` itself. */
  #dependentsOf(name: string): ReadonlySet<string> {
    const known = this.#all.get(name);
    if (known) return known;
    const found = new Set([name]);
    // Iterating over a Set also visits the entries that are added meanwhile.
    for (const next of found)
      for (const dependent of this.#direct.get(next) ?? []) found.add(dependent);
    this.#all.set(name, found);
    return found;
  }
}
