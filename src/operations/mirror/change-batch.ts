// Collects changes into one transaction for another store. A batch stays within the server's
// limits, and never changes a key twice, which a transaction does not allow.

import type { WatchEvent } from "../../client/watch/watch-event.ts";

export type Change =
  | {
      readonly kind: "put";
      readonly key: Uint8Array;
      readonly value: Uint8Array;
      readonly lease: bigint;
    }
  | { readonly kind: "delete"; readonly key: Uint8Array };

export interface BatchLimits {
  readonly operations: number;
  /**
   * Maximum total size of the keys and values. By default, a server accepts requests of up to 1.5
   * MiB.
   */
  readonly bytes: number;
}

/** Limits that both etcd and Portal accept in their default configuration. */
export const defaultLimits: BatchLimits = { operations: 128, bytes: 1024 * 1024 };

/** Approximate overhead of an operation, in addition to its key and value. */
const operationBytes = 32;

export class ChangeBatch {
  readonly #limits: BatchLimits;
  readonly #changes = new Map<string, Change>();
  #bytes = 0;

  constructor(limits: BatchLimits = defaultLimits) {
    this.#limits = limits;
  }

  get size(): number {
    return this.#changes.size;
  }

  get changes(): Change[] {
    return [...this.#changes.values()];
  }

  /**
   * Adds a change, or returns false if the batch must be sent first. An empty batch accepts any
   * change.
   */
  add(change: Change): boolean {
    const name = Buffer.from(change.key).toString("latin1");
    const bytes = sizeOf(change);
    if (this.#changes.size > 0) {
      const isFull =
        this.#changes.size >= this.#limits.operations || this.#bytes + bytes > this.#limits.bytes;
      if (isFull || this.#changes.has(name)) return false;
    }
    this.#changes.set(name, change);
    this.#bytes += bytes;
    return true;
  }

  clear(): void {
    this.#changes.clear();
    this.#bytes = 0;
  }
}

/** Converts an event into a change. Pass `key` if the key differs at the destination. */
export function changeOf(event: WatchEvent, key: Uint8Array = event.kv.key): Change {
  if (event.type === "delete") return { kind: "delete", key };
  return { kind: "put", key, value: event.kv.value, lease: event.kv.lease };
}

function sizeOf(change: Change): number {
  const value = change.kind === "put" ? change.value.length : 0;
  return change.key.length + value + operationBytes;
}
