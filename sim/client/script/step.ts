// A step of a script: one use of the API, together with its meaning for a plain map. Steps receive
// the library as an argument, so that they also run on the clients of earlier releases.

import type { Random } from "../../../src/base/random.ts";
import type { Client } from "../../../src/client/index.ts";
import type * as library from "./library.ts";

export type Library = typeof library;

export interface Step {
  readonly text: string;
  /** Starts the call synchronously. */
  run(client: Client, library: Library): Promise<unknown>;
  /** Applies the step to the model, and returns the parts of the result that the model decides. */
  apply(model: Model): unknown;
  /** True if later calls may overtake the step, because it reads a range or makes several calls. */
  readonly mustBeAwaited?: boolean;
}

/** Draws a step. `value` differs for each step of a script. */
export type DrawStep = (random: Random, value: string) => Step;

export interface Pair {
  readonly key: string;
  readonly text: string;
  readonly isLeased: boolean;
}

/** The sequential model of the store. */
export class Model {
  readonly #pairs = new Map<string, Pair>();

  get(key: string): Pair | undefined {
    return this.#pairs.get(key);
  }

  list(prefix: string): Pair[] {
    const pairs = [...this.#pairs.values()].filter(({ key }) => key.startsWith(prefix));
    return pairs.sort((a, b) => (a.key < b.key ? -1 : 1));
  }

  /** By default, the key keeps its lease. */
  put(key: string, text: string, isLeased = this.get(key)?.isLeased ?? false): Pair {
    const pair = { key, text, isLeased };
    this.#pairs.set(key, pair);
    return pair;
  }

  delete(key: string): boolean {
    return this.#pairs.delete(key);
  }

  clear(prefix: string): void {
    for (const { key } of this.list(prefix)) this.delete(key);
  }
}

/** Outlasts every script. */
export const ttlMs = 3_600_000;

export function drawKey(random: Random, prefix = ""): string {
  return prefix + random.pick(["a", "a", "ab", "b", "ü"]);
}

/** Draws a random subset of the options. */
export function someOf<const Options extends object>(
  random: Random,
  all: Options,
): Partial<Options> {
  return Object.fromEntries(
    Object.entries(all).filter(() => random.chance(0.35)),
  ) as Partial<Options>;
}

export function callText(name: string, ...values: unknown[]): string {
  return `${name}(${JSON.stringify(values).slice(1, -1)})`;
}

/** Returns a function that opens a view or an adapter once for each client, so that it gets warm. */
export function perClient<View>(open: (client: Client, library: Library) => View): typeof open {
  const views = new WeakMap<Client, View>();
  return (client, library) => {
    if (!views.has(client)) views.set(client, open(client, library));
    return views.get(client) as View;
  };
}
