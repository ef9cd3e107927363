// Publishes a leader's values in order. Each write requires that the key has not changed since the
// previous one, so an attempt that a silent member executes late cannot restore an older value.

import { SerialQueue } from "../../base/async/serial-queue.ts";
import type { ResponseHeader } from "../../wire/generated/rpc.ts";
import { type Contender, proclaim, type QueueStore } from "../key-queue/key-queue.ts";

export class Proclaimer {
  readonly #contender: Contender;
  readonly #queue = new SerialQueue();
  /** The store's revision when the key was last written or read. */
  #seenRevision: number;

  constructor(contender: Contender, seenRevision: number) {
    this.#contender = contender;
    this.#seenRevision = seenRevision;
  }

  /** Sets the key's value. Resolves to undefined if the contender has lost its place. */
  proclaim(store: QueueStore, value: Uint8Array): Promise<ResponseHeader | undefined> {
    const { key, revision } = this.#contender;
    return this.#queue.run(async () => {
      for (;;) {
        const header = await proclaim(store, this.#contender, value, this.#seenRevision);
        if (header !== undefined) {
          this.#seenRevision = header.revision;
          return header;
        }
        // The key is gone, or an earlier attempt has changed it without being acknowledged.
        const [kv] = (await store.range({ key, keysOnly: true })).kvs;
        if (kv?.createRevision !== revision) return undefined;
        this.#seenRevision = kv.modRevision;
      }
    });
  }
}
