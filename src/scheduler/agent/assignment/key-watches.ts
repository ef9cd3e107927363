// Watches the configuration keys of this agent's workers. Each key has one watch, which is shared
// by all instances that use the key and closed with the last of them.

import { LiveView } from "../../../client/watch/live-view.ts";
import { isImportedSecret } from "../../shared/changes/import-secrets.ts";
import { findValueProblem } from "../../shared/model/variable-value.ts";
import type { StoreDependencies } from "../../shared/store/store.ts";
import { maxTotalBytes } from "./environment.ts";

interface Watched {
  readonly view: LiveView;
  readonly listeners: Set<() => void>;
}

type Values = Readonly<Record<string, string>>;

/**
 * Size limit of one watch. The watch covers a prefix, so it also loads the keys that start with the
 * watched key.
 */
const maxBytes = 16 * 1024 * 1024;

export class KeyWatches {
  readonly #dependencies: StoreDependencies;
  readonly #watched = new Map<string, Watched>();

  constructor(dependencies: StoreDependencies) {
    this.#dependencies = dependencies;
  }

  /**
   * Watches the keys in `variables`, which maps variable names to keys. `current` holds the initial
   * values. Calls `onChange` with all values when any of them changes. A deleted key keeps its last
   * value, and so do all keys while their values exceed `maxTotalBytes`. Returns a function that unsubscribes.
   */
  follow(
    variables: Readonly<Record<string, string>>,
    current: Values,
    onChange: (values: Values) => void,
  ): () => void {
    const wanted = Object.entries(variables);
    let known: Values = Object.fromEntries(wanted.map(([name]) => [name, current[name] ?? ""]));
    const refresh = (): void => {
      const next: Record<string, string> = { ...known };
      let totalLength = 0;
      for (const [name, key] of wanted) {
        next[name] = this.#valueOf(key) ?? next[name] ?? "";
        totalLength += next[name].length;
        if (totalLength > maxTotalBytes) return;
      }
      if (wanted.every(([name]) => next[name] === known[name])) return;
      known = next;
      onChange(next);
    };
    const distinct = new Set(Object.values(variables));
    for (const key of distinct) this.#watch(key, refresh);
    return () => {
      for (const key of distinct) this.#unwatch(key, refresh);
      distinct.clear();
    };
  }

  async close(): Promise<void> {
    const views = [...this.#watched.values()].map(({ view }) => view);
    this.#watched.clear();
    await Promise.all(views.map((view) => view.close()));
  }

  #valueOf(key: string): string | undefined {
    const { value, createRevision, modRevision } = this.#watched.get(key)?.view.get(key) ?? {};
    // A deploy token can create such a key again after its deletion, but cannot overwrite it.
    if (isImportedSecret(key) && createRevision === modRevision) return undefined;
    if (value === undefined || findValueProblem(value) !== undefined) return undefined;
    return Buffer.from(value).toString("utf8");
  }

  #watch(key: string, listener: () => void): void {
    const watched = this.#watched.get(key);
    if (watched !== undefined) {
      watched.listeners.add(listener);
      return;
    }
    const listeners = new Set([listener]);
    const onChange = (): void => {
      for (const notify of [...listeners]) notify();
    };
    const view = new LiveView(
      { prefixes: [key], bytesMax: maxBytes, onChange },
      this.#dependencies,
    );
    this.#watched.set(key, { view, listeners });
  }

  #unwatch(key: string, listener: () => void): void {
    const watched = this.#watched.get(key);
    watched?.listeners.delete(listener);
    if (watched === undefined || watched.listeners.size > 0) return;
    this.#watched.delete(key);
    void watched.view.close();
  }
}
