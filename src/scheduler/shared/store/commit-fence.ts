// Keeps a failed commit of a retry loop from undoing the loop's later commits.
//
// A paused member can execute a commit long after the call has failed. A condition on the changed
// key does not always prevent that, because a key that was missing can be created and deleted again.
// Every commit here therefore also requires that the key `keys.commitFence` is unchanged. After a
// failure with an unknown outcome, the next commit first rewrites that key. The key is never deleted,
// so the failed commit has then either taken effect or never will.
//
// All processes share the key. A rewrite, even a late one, costs each other writer one conflict.

import { hasReason, isFinalFailure } from "../../../client/errors.ts";
import { keys } from "../model/keys.ts";
import { type Change, type Commit, type Condition, maxCommitSteps, type Store } from "./store.ts";

/** Maximum number of conditions and changes in a fenced commit. */
export const maxFencedSteps = maxCommitSteps - 1;

const key = keys.commitFence;

export class CommitFence {
  readonly #store: Pick<Store, "commit" | "readKeys">;
  /** The key's last known mod revision, or 0 if it is missing. */
  #modRevision = 0;
  #failures = 0;
  /** The number of failures that preceded the last rewrite. */
  #fencedFailures = 0;

  constructor(store: Pick<Store, "commit" | "readKeys">) {
    this.#store = store;
  }

  /** Like `Store.commit`, but no commit that failed before this call takes effect after it. */
  async commit(conditions: readonly Condition[], changes: readonly Change[]): Promise<Commit> {
    if (this.#fencedFailures < this.#failures) await this.#rewrite();
    for (;;) {
      const modRevision = this.#modRevision;
      const unchanged = modRevision === 0 ? { missing: key } : { key, modRevision };
      try {
        const commit = await this.#store.commit([...conditions, unchanged], changes);
        if (commit.committed) return commit;
        this.#modRevision = (await this.#store.readKeys([key])).entries[0]?.modRevision ?? 0;
        if (this.#modRevision === modRevision) return commit;
      } catch (error) {
        if (!isFinalFailure(error)) this.#failures++;
        throw error;
      }
    }
  }

  async #rewrite(): Promise<void> {
    const failures = this.#failures;
    try {
      this.#modRevision = (await this.#store.commit([], [{ put: key, value: "" }])).revision;
      this.#fencedFailures = Math.max(this.#fencedFailures, failures);
    } catch (error) {
      // A stopped instance must be withdrawn from a full store too, which accepts only deletions.
      // The rewrite stays due.
      if (!hasReason(error, "noSpace")) throw error;
    }
  }
}
