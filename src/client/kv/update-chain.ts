// Computes the states that the updates of one write pass through, and each caller's result.
//
// A value that a later update of the write replaces is never stored, so a save that it guards must be
// refused. Its `modRevision` and `version` are therefore those just below the write's, which the key has
// left behind. A version of 0 would match the key once it is deleted, so -1 takes its place.

import { InterimPair } from "./interim-pair.ts";
import { KeyValue } from "./key-value.ts";
import type { Pairs } from "./swap.ts";
import type { Attachment, Outcome, UpdateCall } from "./update-call.ts";

/** The keys after some of the updates. */
export interface State {
  readonly pairs: Pairs;
  readonly leases: readonly Attachment[];
}

/** An update's part in a write. */
export interface Link extends State {
  readonly call: UpdateCall;
  readonly outcome: Outcome;
  readonly changed: boolean;
}

/** Every practical server accepts a value of this size. */
const smallValueBytes = 16_384;

export class UpdateChain {
  readonly links: Link[] = [];
  readonly stored: Pairs;
  /** The state after all links. */
  last: State;
  readonly #keys: readonly Uint8Array[];
  readonly #revision: number;

  /** `stored` are the pairs of `keys` at `revision`. */
  constructor(keys: readonly Uint8Array[], stored: Pairs, revision: number) {
    this.#keys = keys;
    this.#revision = revision;
    this.stored = stored;
    this.last = { pairs: stored, leases: [] };
  }

  /** A deletion ends the chain, because a key that is created again needs a new `createRevision`. */
  get isOpen(): boolean {
    return this.stored.every((pair, at) => !pair || this.last.pairs[at]);
  }

  /** Appends an update, and returns false instead if it needs a write of its own. */
  add(call: UpdateCall, outcome: Outcome): boolean {
    const { last, stored } = this;
    const changes = "changes" in outcome ? outcome.changes : [];
    if (changes.some((value, at) => value !== undefined && !this.#mayReplace(at, value)))
      return false;
    const leases = [...last.leases];
    const { expiry, initialExpiry, keepsLease } = call.request;
    const pairs = this.#keys.map((key, at) => {
      const [pair, value] = [last.pairs[at], changes[at]];
      if (!value) return value === null ? undefined : pair;
      if (!(pair?.lease && keepsLease?.(pair.value, value)))
        leases[at] = expiry ?? (pair ? leases[at] : (initialExpiry ?? call.formerLeases[at] ?? 0n));
      const modRevision = this.#revision + 1;
      const { createRevision = modRevision, lease = 0n } = stored[at] ?? {};
      const version = (stored[at]?.version ?? 0) + 1;
      return new InterimPair({ key, value, createRevision, modRevision, version, lease });
    });
    const changed = pairs.some((pair, at) => pair !== last.pairs[at]);
    if (changed) this.last = { pairs, leases };
    this.links.push({ call, outcome, changed, pairs: this.last.pairs, leases });
    return true;
  }

  /** Returns a state as its caller sees it, after the write at `revision`. */
  resultOf(state: State, revision: number, idOf: (lease: Attachment) => bigint | undefined) {
    const current = state.pairs.map((pair, at) => {
      if (!(pair instanceof InterimPair)) return pair;
      const isStored = pair === this.last.pairs[at];
      return new KeyValue({
        key: pair.key,
        value: pair.value,
        createRevision: this.stored[at]?.createRevision ?? revision,
        modRevision: isStored ? revision : revision - 1,
        version: isStored ? pair.version : (this.stored[at]?.version ?? -1),
        lease: idOf(state.leases[at]) ?? pair.lease,
      });
    });
    const precedesWrite = state.pairs === this.stored && this.last.pairs !== this.stored;
    return { current, revision: precedesWrite ? revision - 1 : revision };
  }

  /**
   * An interim value may go unwritten only if the write proves that the server would have accepted it.
   * It must therefore leave something to write, and must not be the largest of its key.
   */
  #mayReplace(at: number, value: Uint8Array | null): boolean {
    const [stored, bytes] = [this.stored[at], this.last.pairs[at]?.value.length];
    if (bytes === undefined) return true;
    const provenBytes = Math.max(smallValueBytes, stored?.value.length ?? 0, value?.length ?? 0);
    return Boolean(stored ?? value) && bytes <= provenBytes;
  }
}
