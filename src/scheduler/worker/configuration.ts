// The values of the keys that the worker's specification names, as they are now. They start as environment variables;
// later ones come from the agent.

import { AsyncResource } from "node:async_hooks";
import { invokeCallback } from "../../base/async/invoke-callback.ts";
import { Wakeup } from "../../base/async/wakeup.ts";

/** New values by their variables' names. */
export type ConfigurationChange = Readonly<Record<string, string>>;

export class Configuration implements AsyncIterable<ConfigurationChange> {
  readonly #environment: Readonly<Record<string, string | undefined>>;
  readonly #listeners = new Set<(change: ConfigurationChange) => void>();
  readonly #begin: () => void;
  #values: Readonly<Record<string, string>> = {};

  /** @internal `begin`: somebody wants to hear of changes. */
  constructor(environment: Readonly<Record<string, string | undefined>>, begin: () => void) {
    this.#environment = environment;
    this.#begin = begin;
  }

  /** The value now: of a configuration key, or of any other environment variable. */
  get(name: string): string | undefined;
  get(name: string, missing: string): string;
  get(name: string, missing?: string): string | undefined {
    this.#begin();
    return this.#values[name] ?? this.#environment[name] ?? missing;
  }

  /** Called with what has changed; `get` gives the new values then. Returns what ends it. */
  onChange(listener: (change: ConfigurationChange) => void): () => void {
    this.#begin();
    const own = AsyncResource.bind((change: ConfigurationChange) =>
      invokeCallback(listener, change),
    );
    this.#listeners.add(own);
    return () => void this.#listeners.delete(own);
  }

  /** Every change from now on; those that come while the loop is busy are given as one. */
  async *[Symbol.asyncIterator](): AsyncGenerator<ConfigurationChange, void> {
    let waiting: ConfigurationChange | undefined;
    const news = new Wakeup();
    const end = this.onChange((change) => {
      waiting = { ...waiting, ...change };
      news.wake();
    });
    try {
      for (;;) {
        if (waiting === undefined) await news.wait();
        const change: ConfigurationChange = waiting ?? {};
        waiting = undefined;
        yield change;
      }
    } finally {
      end();
    }
  }

  /** @deprecated Not for programs: change the worker's configuration in the scheduler. */
  update(values: ConfigurationChange): void {
    const changed = Object.entries(values).filter(([name, value]) => {
      return value !== (this.#values[name] ?? this.#environment[name]);
    });
    if (changed.length === 0) return;
    this.#values = { ...this.#values, ...values };
    for (const listener of this.#listeners) listener(Object.fromEntries(changed));
  }
}
