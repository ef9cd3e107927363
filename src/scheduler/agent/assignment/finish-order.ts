// The last step of an order: the agent releases the slot after all its processes have exited. Until
// then the claim remains, and no other agent can get the slot.

import { Backoff } from "../../../base/async/backoff.ts";
import { delay } from "../../../io/time/delay.ts";
import { releaseKeyOf } from "../../shared/model/commands.ts";
import { keys } from "../../shared/model/keys.ts";
import type { OrderRecord, ResultRecord } from "../../shared/model/records.ts";
import { type Change, putJson, type StoreDependencies } from "../../shared/store/store.ts";
import type { InstanceOutcome } from "../instance/types.ts";

export interface FinishedOrder {
  readonly agent: string;
  readonly order: OrderRecord;
  /**
   * Create revision of the order. It distinguishes this order from a later one under the same key.
   */
  readonly createRevision: number;
  /** Outcome of a finished job. Undefined if the instance was stopped. */
  readonly outcome: InstanceOutcome | undefined;
}

const retryBackoff = { initialMs: 250, maxMs: 10_000 } as const;

/**
 * Deletes the order, claim and state in one transaction, which also stores the result, if any.
 * Retries until the store responds or `isNeeded` returns false. If a response is lost after the
 * commit, the retry finds the order missing and changes nothing.
 */
export async function finishOrder(
  finished: FinishedOrder,
  dependencies: StoreDependencies<"commit"> & { readonly isNeeded: () => boolean },
): Promise<void> {
  const { agent, order, createRevision, outcome } = finished;
  const { worker, slot, generation } = order;
  const orderKey = keys.order(agent, worker, slot);
  const changes: Change[] = [
    { delete: orderKey },
    { delete: keys.claim(worker, slot) },
    { delete: keys.state(agent, worker, slot) },
  ];
  if (outcome !== undefined) {
    const releaseKey = releaseKeyOf(order.spec);
    const result: ResultRecord = { worker, slot, generation, agent, releaseKey, ...outcome };
    changes.push(putJson(keys.result(worker, slot, generation), result));
  }
  const backoff = new Backoff(retryBackoff);
  while (dependencies.isNeeded()) {
    try {
      await dependencies.store.commit([{ key: orderKey, createRevision }], changes);
      return;
    } catch (error) {
      if (backoff.failures === 0) {
        dependencies.log.warn(`cannot release the slot ${worker}/${slot}, retrying`, { error });
      }
      await delay(dependencies.clock, backoff.nextDelayMs());
    }
  }
}
