// Changes on their way to another store, gathered into one transaction. Pure. Invariant: a batch changes no key
// twice, which a transaction may not, and stays within the servers' limits.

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
  /** Of keys and values. A server takes 1.5 MiB for a whole request. */
  readonly bytes: number;
}

/** What both servers take without being told otherwise. */
export const defaultLimits: BatchLimits = { operations: 128, bytes: 1024 * 1024 };

/** About what an operation takes beside its key and value. */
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

  /** False when it does not fit: send this batch first. A change alone always fits. */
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

/** The event as a change of `key`, which may be another one in the other store. */
export function changeOf(event: WatchEvent, key: Uint8Array = event.kv.key): Change {
  if (event.type === "delete") return { kind: "delete", key };
  return { kind: "put", key, value: event.kv.value, lease: event.kv.lease };
}

function sizeOf(change: Change): number {
  const value = change.kind === "put" ? change.value.length : 0;
  return change.key.length + value + operationBytes;
}
