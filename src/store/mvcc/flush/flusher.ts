// Rotates the active memtable and commits the immutable ones to the backend, one at a time and
// oldest first. flush.ts builds each batch and describes the protocol.

import { assert } from "../../../base/assert.ts";
import { SerialQueue } from "../../../base/async/serial-queue.ts";
import type { Steps } from "../../../base/async/steps.ts";
import { failpoints } from "../../../base/failpoint.ts";
import type { WriteBatch } from "../../storage/backend.ts";
import type { Memtable } from "../memtable/memtable.ts";
import type { StoreState } from "../state/store-state.ts";
import { flushBatch } from "./flush.ts";

export interface FlusherDependencies {
  /** Runs the steps that build a batch. */
  runSteps(steps: Steps<WriteBatch>): WriteBatch | Promise<WriteBatch>;
  /** Called synchronously at the moment that reads start to see a memtable in the backend. */
  onFlushed(memtable: Memtable): void;
}

export class Flusher {
  /** The number of flushes that are in progress or queued. */
  pending = 0;
  readonly #state: StoreState;
  readonly #dependencies: FlusherDependencies;
  readonly #queue = new SerialQueue();

  constructor(state: StoreState, dependencies: FlusherDependencies) {
    this.#state = state;
    this.#dependencies = dependencies;
  }

  /** Implements `Store.flush`. No write transaction may be open. */
  flush(index: number): Promise<number> {
    const state = this.#state;
    if (state.unapplied) return Promise.reject(state.unapplied.error);
    const covered = state.immutable.at(-1)?.index ?? state.consistentIndex;
    assert(index >= covered, "the index of a flush must not decrease");
    if (!state.active.isEmpty || index > covered) state.rotate(index);
    this.pending++;
    return this.#queue.run(() => this.#drain().finally(() => this.pending--));
  }

  whenIdle(): Promise<void> {
    return this.#queue.whenIdle();
  }

  async #drain(): Promise<number> {
    const state = this.#state;
    for (let oldest = state.immutable[0]; oldest; oldest = state.immutable[0]) {
      const { memtable, index, revision } = oldest;
      const onVisible = () => {
        state.dropOldest();
        state.flushedRevision = revision;
        state.consistentIndex = index;
        this.#dependencies.onFlushed(memtable);
      };
      failpoints.commitBeforePreCommitHook?.reachSync();
      const batch = await this.#dependencies.runSteps(flushBatch(state, oldest));
      failpoints.commitAfterPreCommitHook?.reachSync();
      await state.backend.commit(batch, onVisible);
    }
    return state.consistentIndex;
  }
}
