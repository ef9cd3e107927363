// Computes HashKV in steps while the store keeps running. A compaction that starts meanwhile removes
// changes that the hash covers, so the walk restarts. Callers that need the same hash share a walk.

import type { Steps } from "../../../base/async/steps.ts";
import type { StoreState } from "../state/store-state.ts";
import {
  type HashFailure,
  type HashSource,
  hashHistory,
  type KeyValueHash,
} from "./history-hash.ts";

/** Number of times that compactions may restart a hash before they have to wait for it. */
const maxRestarts = 3;
/** Maximum number of hash walks in progress that other callers can join. */
const maxSharedWalks = 16;

export class HashWalk {
  readonly #state: StoreState;
  /** The revision to hash up to. 0 means the current revision when the walk starts. */
  readonly #requestedRevision: number;
  readonly #source: HashSource;
  #backend!: StoreState["backend"];
  #steps!: Steps<number>;
  #compactRevision = 0;
  #revision = 0;
  #restarts = 0;
  result: KeyValueHash | { readonly error: "compacted" } | undefined;

  constructor(state: StoreState, requestedRevision: number, source: HashSource) {
    this.#state = state;
    this.#requestedRevision = requestedRevision;
    this.#source = source;
    this.#begin();
  }

  /** Does one bounded step of work. Returns true while more remains. */
  step(): boolean {
    if (this.result) return false;
    const { backend, compactRevision, intactRevision } = this.#state;
    const reached = this.revisionToHold === undefined ? compactRevision : intactRevision;
    if (backend !== this.#backend || reached > this.#compactRevision) {
      this.#begin();
      this.#restarts++;
      if (this.result) return false;
    }
    try {
      const { done, value: hash } = this.#steps.next();
      if (done)
        this.result = { hash, revision: this.#revision, compactRevision: this.#compactRevision };
      return !done;
    } catch (error) {
      // Other callers share this walk, and must not continue from half a step.
      this.#begin();
      throw error;
    }
  }

  /**
   * The revision that the caller should pin with `Store.hold`, once the walk has restarted too
   * often.
   */
  get revisionToHold(): number | undefined {
    return this.#restarts >= maxRestarts ? this.#compactRevision : undefined;
  }

  #begin(): void {
    const { backend, compactRevision, currentRevision } = this.#state;
    this.#backend = backend;
    this.#compactRevision = compactRevision;
    this.#revision = this.#requestedRevision > 0 ? this.#requestedRevision : currentRevision;
    if (this.#revision < compactRevision) this.result = { error: "compacted" };
    else this.#steps = hashHistory(this.#state, this.#revision, compactRevision, this.#source);
  }
}

export class HashWalks {
  readonly #state: StoreState;
  readonly #walks = new Map<string, HashWalk>();

  constructor(state: StoreState) {
    this.#state = state;
  }

  /** Returns a walk up to `revision`. Walks for 0, the current revision, are never shared. */
  get(revision: number, source: HashSource): HashWalk | HashFailure {
    const state = this.#state;
    if (state.unapplied) throw state.unapplied.error;
    if (revision > 0 && revision < state.compactRevision) return { error: "compacted" };
    if (revision > state.currentRevision) return { error: "future" };
    const shared = this.#walks.get(source + revision);
    if (shared && shared.result === undefined && revision > 0) return shared;
    const walk = new HashWalk(state, revision, source);
    for (const [key, { result }] of this.#walks) if (result) this.#walks.delete(key);
    if (this.#walks.size < maxSharedWalks) this.#walks.set(source + revision, walk);
    else this.#walks.clear(); // the callers of existing walks keep running them
    return walk;
  }
}
