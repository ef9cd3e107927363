// At a failpoint the state machine stands still while the core goes on: what there is to apply waits, in order. Of
// entries that the core has handed out and not seen applied it hands out no more than its own bound.

import { failpoints } from "../../../base/failpoint.ts";

export class HeldApply {
  #last: Promise<void> | undefined;

  /** Whether what comes now has to wait. */
  get isOn(): boolean {
    return failpoints.beforeApplyOneEntryNormal !== undefined || this.#last !== undefined;
  }

  /** Runs `apply` after all that was added before, when the point lets it. */
  add(apply: () => void): void {
    const mine = (this.#last ?? Promise.resolve()).then(async () => {
      await failpoints.beforeApplyOneEntryNormal?.reach();
      if (this.#last === mine) this.#last = undefined;
      apply();
    });
    this.#last = mine;
  }
}
