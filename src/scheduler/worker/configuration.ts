// The current values of the configuration keys that the worker's specification names. The initial
// values come from environment variables, and the agent sends updates.

import { AsyncResource } from "node:async_hooks";
import { invokeCallback } from "../../base/async/invoke-callback.ts";
import { Wakeup } from "../../base/async/wakeup.ts";

/** The values that have changed, keyed by variable name. */
export type ConfigurationChange = Readonly<Record<string, string>>;

/**
 * The current values of the configuration keys that the worker's specification names. The agent
 * sends updates while the worker runs.
 */
export class Configuration implements AsyncIterable<ConfigurationChange> {
  readonly #environment: Readonly<Record<string, string | undefined>>;
  readonly #listeners = new Set<(change: ConfigurationChange) => void>();
  readonly #begin: () => void;
  #values: Readonly<Record<string, string>> = {};

  /** @internal `begin` subscribes to the agent's updates, and is called on each use. */
  constructor(environment: Readonly<Record<string, string | undefined>>, begin: () => void) {
    this.#environment = environment;
    this.#begin = begin;
  }

  /**
   * Returns the current value of a configuration variable or of any other environment variable. If
   * the variable is not set, returns `missing`, or undefined.
   */
  get(name: string): string | undefined;
  /** Returns the variable's current value, or `missing` if it is not set. */
  get(name: string, missing: string): string;
  get(name: string, missing?: string): string | undefined {
    this.#begin();
    return this.#values[name] ?? this.#environment[name] ?? missing;
  }

  /**
   * Calls `listener` with the changed values after each update. `get` already returns the new
   * values by then. Returns a function that unsubscribes.
   */
  onChange(listener: (change: ConfigurationChange) => void): () => void {
    this.#begin();
    const own = AsyncResource.bind((change: ConfigurationChange) =>
      invokeCallback(listener, change),
    );
    this.#listeners.add(own);
    return () => void this.#listeners.delete(own);
  }

  /**
   * Yields each future change. Changes that arrive while the loop body is running are merged into
   * one.
   */
  async *[Symbol.asyncIterator](): AsyncGenerator<ConfigurationChange, void> {
    let waiting: ConfigurationChange | undefined;
    const changed = new Wakeup();
    const end = this.onChange((change) => {
      waiting = { ...waiting, ...change };
      changed.wake();
    });
    try {
      for (;;) {
        if (waiting === undefined) await changed.wait();
        const change: ConfigurationChange = waiting ?? {};
        waiting = undefined;
        yield change;
      }
    } finally {
      end();
    }
  }

  /**
   * @deprecated Do not call this method. Change the worker's configuration keys in the store
   * instead.
   */
  update(values: ConfigurationChange): void {
    const changed = Object.entries(values).filter(([name, value]) => {
      return value !== (this.#values[name] ?? this.#environment[name]);
    });
    if (changed.length === 0) return;
    this.#values = { ...this.#values, ...values };
    for (const listener of this.#listeners) listener(Object.fromEntries(changed));
  }
}
