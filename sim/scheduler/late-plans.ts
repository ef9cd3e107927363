// Records the planners' placement transactions and replays them after their sender has lost
// leadership. With network delays alone, such a late placement occurs only once in several hundred
// seeds.

import { plannerElection, prefixes } from "../../src/scheduler/shared/model/keys.ts";
import type { Change, Condition } from "../../src/scheduler/shared/store/store.ts";
import type { MemoryStore } from "../../src/scheduler/shared/store/testing/memory-store.ts";

export class LatePlans {
  /** The recorded transactions, each with the election key that it is conditional on. */
  readonly #sent: {
    readonly leaderKey: string;
    readonly transaction: Parameters<MemoryStore["commit"]>;
  }[] = [];

  readonly note = (conditions: readonly Condition[], changes: readonly Change[]): void => {
    const leaderKey = conditions
      .flatMap((one) => ("key" in one ? one.key : []))
      .find((key) => key.startsWith(plannerElection));
    const isPlacement = changes.some((one) => "put" in one && one.put.startsWith(prefixes.claims));
    if (leaderKey && isPlacement)
      this.#sent.push({ leaderKey, transaction: [conditions, changes] });
  };

  deliver(store: MemoryStore): void {
    for (const { leaderKey, transaction } of this.#sent.splice(0)) {
      if (store.read([leaderKey]).entries.length === 0) store.commit(...transaction);
    }
  }
}
