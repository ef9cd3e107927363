// Limits the number of scheduler events. Events expire after a day, but a worker in a crash loop
// writes too many to list within that time. The leading planner runs the pruner.

import type { Timer } from "../../io/time/clock.ts";
import { repeat } from "../../io/time/repeat.ts";
import { prefixes } from "../shared/model/keys.ts";
import { maxCommitSteps, type StoreDependencies } from "../shared/store/store.ts";

const maxEvents = 5_000;
const intervalMs = 30_000;

/** Prunes periodically until the returned timer is cancelled. */
export function startEventPruner({ store, clock, log }: StoreDependencies): Timer {
  return repeat(clock, intervalMs, async (signal) => {
    try {
      const { entries } = await store.read([prefixes.events]);
      const deletions = entries.slice(0, -maxEvents).map(({ key }) => ({ delete: key }));
      for (let from = 0; from < deletions.length && !signal.aborted; from += maxCommitSteps) {
        await store.commit([], deletions.slice(from, from + maxCommitSteps));
      }
    } catch (error) {
      log.warn("cannot delete old events, retrying", { error });
    }
  });
}
