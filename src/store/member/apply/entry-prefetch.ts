// Prefetches the keys that the next committed entries will look up, while the database is cold. It
// covers the commands that run in one step: puts and flat transactions. Other commands wait for
// their data between their own steps.

import { asBuffer } from "../../../base/bytes.ts";
import { FlatTxnView } from "../../../wire/flat-txn.ts";
import { PutView } from "../../../wire/kv-requests.ts";
import { allOf, type PendingLoad, type Prefetcher } from "../../mvcc/state/prefetcher.ts";
import { type Entry, EntryType } from "../../raft/types.ts";
import { CommandView } from "./command.ts";
import { CommandField } from "./command-field.ts";

/** One call examines no further entry once it has seen this many entries or keys. */
const maxLookahead = 256;

export class EntryPrefetch {
  readonly #prefetcher: Prefetcher;
  readonly #queuedEntries: () => Iterable<Entry>;
  readonly #command = new CommandView();
  readonly #put = new PutView();
  readonly #txn = new FlatTxnView();
  /** Index of the last entry that has been prefetched. */
  #index = 0;

  /** `queuedEntries` lists the committed entries that have not been applied yet. */
  constructor(prefetcher: Prefetcher, queuedEntries: () => Iterable<Entry>) {
    this.#prefetcher = prefetcher;
    this.#queuedEntries = queuedEntries;
  }

  /** Returns the load to wait for before `next` is applied. It covers later entries too. */
  before(next: Entry): PendingLoad {
    if (!this.#prefetcher.isBlockingCostly || next.index <= this.#index) return undefined;
    const keys = new Map<string, boolean>();
    for (const { index, type, data } of this.#queuedEntries()) {
      this.#index = index;
      try {
        if (type === EntryType.normal && data.length > 0) this.#addKeys(asBuffer(data), keys);
      } catch {
        // The state machine reports a malformed entry when it applies it.
      }
      if (keys.size >= maxLookahead || index + 1 >= next.index + maxLookahead) break;
    }
    return allOf(
      [...keys].map(([key, needsValue]) => this.#prefetcher.loadForWrite(key, needsValue)),
    );
  }

  /** Adds the keys of a command to `keys`, each with whether its value is read too. */
  #addKeys(data: Buffer, keys: Map<string, boolean>): void {
    const add = (at: { keyStart: number; keyEnd: number }, needsValue: boolean): void => {
      const key = data.latin1Slice(at.keyStart, at.keyEnd);
      keys.set(key, needsValue || keys.get(key) === true);
    };
    const { field, start, end } = this.#command.read(data);
    if (field === CommandField.put) {
      const put = this.#put.read(data, start, end);
      add(put, put.prevKv || put.ignoreValue || put.ignoreLease);
    } else if (field === CommandField.txn && this.#txn.read(data, start, end)) {
      const { compares, success, failure } = this.#txn;
      for (const list of [compares, success, failure])
        for (let i = 0; i < list.length; i++) add(list.at(i), false);
    }
  }
}
