// Tracks which loads in this process wait for which keys, to detect a load that waits for itself,
// directly or through other loads. Such a load would otherwise hang until its timeout.

import { AsyncLocalStorage } from "node:async_hooks";

interface RunningLoad {
  readonly awaited: Set<{ readonly graph: LoadGraph; readonly key: string }>;
}

/** Holds the load on whose behalf the current code runs. Cycles can span groups, so they share it. */
const current = new AsyncLocalStorage<RunningLoad>();
const running = new Set<RunningLoad>();

/** The running loads of one group. */
export class LoadGraph {
  readonly #byKey = new Map<string, RunningLoad>();

  /** Runs the load of `key`. */
  async run<Result>(key: string, work: () => Promise<Result>): Promise<Result> {
    const load: RunningLoad = { awaited: new Set() };
    this.#byKey.set(key, load);
    running.add(load);
    try {
      return await current.run(load, work);
    } finally {
      if (this.#byKey.get(key) === load) this.#byKey.delete(key);
      running.delete(load);
      // Before Node 24, an enabled storage slows down every promise, including those of cache hits.
      if (running.size === 0) current.disable();
    }
  }

  /** Runs `get`, which waits for `key`. Returns undefined instead if the caller would wait for itself. */
  waitFor<Result>(key: string, get: () => Promise<Result>): Promise<Result> | undefined {
    const caller = current.getStore();
    if (caller === undefined || !running.has(caller)) return get();
    // Iterating over a set also visits the members that are added meanwhile.
    const reached = new Set([this.#byKey.get(key)]);
    for (const load of reached) {
      if (load === caller) return undefined;
      for (const next of load?.awaited ?? []) reached.add(next.graph.#byKey.get(next.key));
    }
    const edge = { graph: this, key };
    // The edge comes first, because `get` may start a load that immediately asks for the caller's key.
    caller.awaited.add(edge);
    return (async () => get())().finally(() => caller.awaited.delete(edge));
  }
}
