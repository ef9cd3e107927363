// Lets the store's readers wait for cold data instead of blocking the event loop on the disk.
// storage/lsm/read/cold-reads.ts explains the mechanism.
//
// A reader that is written as steps cannot await. It yields through `wait`, which leaves the load
// here. The code that drives the steps calls `takePending` after each one, and resumes them when the
// load has finished. Waiting is optional: steps that are resumed early block, and give the same
// result.

import type { Steps } from "../../../base/async/steps.ts";
import type { Backend } from "../../storage/backend.ts";
import { chunkKeyOf } from "../tables/history-table.ts";
import type { Location } from "../tables/row-codec.ts";
import type { ReadCache } from "./read-cache.ts";
import type { Reader } from "./reader.ts";

/** The parts of the store's state that prefetching reads. They change when it adopts a database. */
interface PrefetchSource {
  readonly backend: Backend;
  readonly reader: Reader;
  readonly cache: ReadCache;
  readonly flushedRevision: number;
}

/** Number of values that a reader of many prefetches at a time. */
export const prefetchedValues = 32;

/** A load in progress, which never rejects, or undefined if there is nothing to wait for. */
export type PendingLoad = Promise<unknown> | undefined;

export class Prefetcher {
  /** Returns whether any watcher wants the values that writes replace. */
  watchesPrevious: () => boolean = () => false;
  readonly #source: PrefetchSource;
  #pending: PendingLoad;

  constructor(source: PrefetchSource) {
    this.#source = source;
  }

  /** Whether reads should prefetch. It is cheap enough to ask for every key. */
  get isCold(): boolean {
    return this.#source.backend.isCold === true;
  }

  get isBlockingCostly(): boolean {
    return this.#source.backend.isBlockingCostly === true;
  }

  /** See `Backend.whenResponsive`. */
  whenResponsive(): PendingLoad {
    return this.#source.backend.whenResponsive?.();
  }

  /** Loads what `read` needs. See `Backend.prefetch` for the rules that `read` must follow. */
  load(read: () => void, isUrgent = false): PendingLoad {
    return this.#source.backend.prefetch?.(read, isUrgent);
  }

  /** Like `load`, for several independent reads that may wait for the disk concurrently. */
  loadEach<Item>(items: readonly Item[], read: (item: Item) => void): PendingLoad {
    return allOf(items.map((item) => this.load(() => read(item))));
  }

  loadValues(versions: readonly Location[]): PendingLoad {
    const { reader } = this.#source;
    return this.loadEach(versions, (one) => reader.touch(one));
  }

  /** Loads what `Store.getCurrent` needs for a key, given as a latin1 string. */
  loadForGet(key: string): PendingLoad {
    const { reader, cache } = this.#source;
    return reader.newest(key) || cache.get(key) ? undefined : this.#loadKey(key, true, false);
  }

  /** Loads what a compare or a write of a key needs. It goes ahead of other loads. */
  loadForWrite(key: string, needsValue: boolean): PendingLoad {
    return this.#loadKey(key, needsValue || this.watchesPrevious(), true);
  }

  /** If the database is cold, waits for about `bytes` of history from revision (`main`, `sub`). */
  *waitForHistory(main: number, sub: number, bytes: number): Steps {
    const { backend, flushedRevision } = this.#source;
    if (main > flushedRevision || !this.isCold) return;
    const read = (): void => {
      let left = bytes;
      const start = chunkKeyOf(backend, main, sub);
      backend.scan("history", start ? { start } : {}, (_, chunk) => {
        left -= chunk.length;
        return left > 0;
      });
    };
    yield* this.wait(this.load(read));
  }

  /** Yields once if there is a load to wait for. */
  *wait(load: PendingLoad): Steps {
    if (!load) return;
    this.#pending = load;
    yield;
  }

  /** Returns and clears the load for which the last step has yielded. */
  takePending(): PendingLoad {
    const pending = this.#pending;
    this.#pending = undefined;
    return pending;
  }

  #loadKey(key: string, needsValue: boolean, isUrgent: boolean): PendingLoad {
    return this.load(() => {
      const { reader } = this.#source;
      const meta = reader.meta(key);
      if (meta && needsValue) reader.touch(meta);
    }, isUrgent);
  }
}

export function allOf(loads: readonly PendingLoad[]): PendingLoad {
  return loads.some(Boolean) ? Promise.all(loads) : undefined;
}
