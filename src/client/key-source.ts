// What it takes to follow keys: reading them as of one revision, and the changes after it. Keys are texts; values
// are bytes, JSON by convention. `LiveView` keeps a picture up to date from it.

import { Kind } from "../base/options/option-rules.ts";
import { clientOptionRules } from "./call-options.ts";
import { isCompacted } from "./errors.ts";
import type { KeyValue } from "./key-value.ts";
import type { KeyspaceClient } from "./keyspace-client.ts";
import { watchUntilSetBack } from "./set-back.ts";

export interface Entry {
  readonly key: string;
  readonly value: Uint8Array;
  /** The revision that created it: new when it was deleted and written again. */
  readonly createRevision: number;
  readonly modRevision: number;
}

/** All entries under some prefixes, as of one revision. */
export interface Snapshot {
  readonly revision: number;
  readonly entries: readonly Entry[];
}

export interface KeyChange {
  readonly type: "put" | "delete";
  /** After a deletion: its key and revisions, no value. */
  readonly entry: Entry;
}

/** All calls reject with a PortalError when the store does not answer in time. */
export interface KeySource {
  read(prefixes: readonly string[]): Promise<Snapshot>;
  /**
   * Changes after `revision`, in order, all of one revision together. Ends when `signal` aborts; throws when the store
   * has forgotten that revision: read again then.
   */
  watch(prefix: string, revision: number, signal: AbortSignal): AsyncIterable<readonly KeyChange[]>;
}

/** How often a read begins again whose revision was compacted away while it went from page to page. */
const readAttempts = 5;

const rules = clientOptionRules("ClientKeySource", { keysOnly: Kind.boolean });

const noValue = new Uint8Array(0);

/** The keys of Portal or etcd, in the client's namespace. */
export class ClientKeySource implements KeySource {
  readonly #client: KeyspaceClient;
  readonly #keysOnly: boolean;

  /** `keysOnly`: entries have no values, for a view that stays small however large the values are. */
  constructor(client: KeyspaceClient, options: { readonly keysOnly?: boolean } = {}) {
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
    const batches = watchUntilSetBack(this.#client, prefix, {
      startRevision: revision + 1,
      signal,
    });
    try {
      for await (const { events } of batches) {
        yield events.map(({ type, kv }) => ({ type, entry: this.#entry(kv) }));
      }
    } catch (error) {
      if (!signal.aborted) throw error;
    }
  }

  async #readOnce(prefixes: readonly string[]): Promise<Snapshot> {
    let revision: number | undefined;
    const entries: Entry[] = [];
    for (const prefix of prefixes) {
      const options = { keysOnly: this.#keysOnly, ...(revision !== undefined && { revision }) };
      for await (const page of this.#client.kv.pages({ prefix }, options)) {
        revision ??= page.revision;
        for (const kv of page.kvs) entries.push(this.#entry(kv));
      }
    }
    return { revision: revision ?? 0, entries };
  }

  #entry(kv: KeyValue): Entry {
    if (!this.#keysOnly) return toEntry(kv);
    const { keyText: key, createRevision, modRevision } = kv;
    return { key, value: noValue, createRevision, modRevision };
  }
}

export function toEntry(kv: KeyValue): Entry {
  const { keyText: key, createRevision, modRevision } = kv;
  // A copy: the value is a piece of a whole message, which would be kept with it.
  return { key, value: new Uint8Array(kv.value), createRevision, modRevision };
}
