// The interface that `LiveView` needs to mirror keys: a consistent read at one revision, and a
// watch for the changes after it. Keys are strings, and values are bytes that usually hold JSON.

import { isUtf8 } from "node:buffer";
import { inspectable } from "../../base/encoding/printable.ts";
import { Kind } from "../../base/options/option-rules.ts";
import type { Landmark } from "../../wire/watch/store-history.ts";
import { clientOptionRules } from "../call-options.ts";
import { isCompacted } from "../errors.ts";
import type { KeySelector } from "../kv/key-range.ts";
import type { KeyValue } from "../kv/key-value.ts";
import type { Kv } from "../kv/kv.ts";
import type { Watcher, WatchOptions } from "./watcher.ts";

/** A key and its value in a `LiveView` or a `KeySource`. */
export interface Entry {
  /** The key as text, including the prefix under which it was read. */
  readonly key: string;
  /** The stored bytes. */
  readonly value: Uint8Array;
  /**
   * The revision at which the key was created. It changes if the key is deleted and written again.
   */
  readonly createRevision: number;
  /** The revision at which the key was last modified. */
  readonly modRevision: number;
}

/** All entries under a set of prefixes, read at one revision. */
export interface Snapshot {
  /** The store revision of the read, after which a watch can continue. */
  readonly revision: number;
  /** The keys that existed at that revision, with their values. */
  readonly entries: readonly Entry[];
}

/** A change to one key, as a `KeySource` or a `LiveView` reports it. */
export interface KeyChange {
  /** Whether the key was written or removed. An expiry counts as "delete". */
  readonly type: "put" | "delete";
  /** The entry after the change. For a deletion, it has the key and revisions but no value. */
  readonly entry: Entry;
}

/**
 * A source of snapshots and changes. Its calls reject with a `PortalError` if the store does not
 * respond in time.
 */
export interface KeySource {
  /** Reads all keys under the prefixes at one revision. */
  read(prefixes: readonly string[]): Promise<Snapshot>;
  /**
   * Yields the changes after `revision` in order, and never splits a revision across batches.
   * Returns when `signal` aborts. Throws if the revision has been compacted or the store
   * was rolled back, in which case the caller must read again.
   */
  watch(prefix: string, revision: number, signal: AbortSignal): AsyncIterable<readonly KeyChange[]>;
}

/** The key-value calls and watches of a `Client` or of one of its namespaces. */
export interface KeyAccess {
  /** Reads and writes the keys of the namespace. */
  readonly kv: Kv;
  /** Watches a key or a range, like `client.watch`. */
  watch(selector: KeySelector, options?: WatchOptions): Watcher;
}

/** Maximum attempts for a paged read whose revision is compacted between pages. */
const readAttempts = 5;

const rules = clientOptionRules("ClientKeySource", { keysOnly: Kind.boolean });

const noValue = new Uint8Array(0);

/**
 * A `KeySource` that reads from Portal or etcd, within the client's namespace. It omits keys that are
 * not UTF-8, because several of them could decode to the same string.
 */
export class ClientKeySource implements KeySource {
  readonly #client: KeyAccess;
  readonly #keysOnly: boolean;
  #lastRead: Landmark | undefined;

  /**
   * With `keysOnly`, entries omit their values, which keeps a view small even if the values are
   * large.
   */
  constructor(
    client: KeyAccess,
    options: {
      /** Leaves the values of all entries empty. Defaults to false. */
      readonly keysOnly?: boolean;
    } = {},
  ) {
    this.#client = client;
    this.#keysOnly = rules.read(options).keysOnly ?? false;
  }

  async read(prefixes: readonly string[]): Promise<Snapshot> {
    for (let attempt = 1; ; attempt++) {
      try {
        return await this.#readOnce(prefixes);
      } catch (error) {
        if (!isCompacted(error) || attempt === readAttempts) throw error;
      }
    }
  }

  async *watch(
    prefix: string,
    revision: number,
    signal: AbortSignal,
  ): AsyncGenerator<readonly KeyChange[], void> {
    const isLastRead = this.#lastRead?.header?.revision === revision;
    const after = (isLastRead && this.#lastRead) || { header: { clusterId: 0n, revision } };
    const watcher = this.#client.watch({ prefix }, { startRevision: revision + 1, signal, after });
    try {
      for await (const { events } of watcher.batches()) {
        const named = events.filter(({ kv }) => isUtf8(kv.key));
        yield named.map(({ type, kv }) => ({ type, entry: this.#entry(kv) }));
      }
    } catch (error) {
      if (!signal.aborted) throw error;
    }
  }

  async #readOnce(prefixes: readonly string[]): Promise<Snapshot> {
    let header: Landmark["header"];
    let newest: KeyValue | undefined;
    const entries: Entry[] = [];
    for (const prefix of prefixes) {
      const options = { keysOnly: this.#keysOnly, ...(header && { revision: header.revision }) };
      for await (const page of this.#client.kv.pages({ prefix }, options)) {
        header ??= page.header;
        for (const kv of page.kvs) {
          if (kv.modRevision > (newest?.modRevision ?? 0)) newest = kv;
          if (isUtf8(kv.key)) entries.push(this.#entry(kv));
        }
      }
    }
    // Copy the pair, which would otherwise retain its whole page.
    const kv = newest && {
      key: new Uint8Array(newest.key),
      modRevision: newest.modRevision,
      value: this.#keysOnly ? undefined : new Uint8Array(newest.value),
    };
    this.#lastRead = { header, kv };
    return { revision: header?.revision ?? 0, entries };
  }

  #entry(kv: KeyValue): Entry {
    if (!this.#keysOnly) return toEntry(kv);
    const { keyText: key, createRevision, modRevision } = kv;
    return inspectable({ key, value: noValue, createRevision, modRevision });
  }
}

export function toEntry(kv: KeyValue): Entry {
  const { keyText: key, createRevision, modRevision } = kv;
  // Copy the value. It is a view into the response buffer and would otherwise retain the whole
  // response.
  return inspectable({ key, value: new Uint8Array(kv.value), createRevision, modRevision });
}
