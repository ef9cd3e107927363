// Plans jobs. Each slot runs until it has a result for the current generation. A job on a drained
// agent is allowed to finish.

import { keys } from "../model/keys.ts";
import { isCurrent } from "../model/records.ts";
import type { Result } from "./cluster-state.ts";
import type { Vacancy } from "./pending-placements.ts";
import type { Planning } from "./plan-builder.ts";
import { currentResults, type Staff } from "./replica-set.ts";
import { replace, slotNumber, wantedCount } from "./services.ts";

/** Number of old results to keep, in addition to those that prevent a slot from running again. */
export const resultsKept = 10;

export function reviewJob(planning: Planning, staff: Staff): Vacancy[] {
  const { worker, record, isWaiting } = staff;
  const wanted = wantedCount(staff);
  const done = currentResults(worker, record);
  forgetResults(planning, staff, (result) => done.get(result.slot) === result);
  for (const placed of [...staff.fresh, ...staff.stale]) {
    if (slotNumber(placed) >= wanted) {
      planning.stop(
        placed,
        record.stopped ? "the worker is stopped" : "the worker was scaled down",
      );
    } else if (!isWaiting && !isCurrent(record, placed.order?.value.generation)) {
      if (replace(planning, staff, placed)) continue;
      planning.stop(placed, `generation ${record.generation} replaces it`);
    }
  }
  const vacancies: Vacancy[] = [];
  for (let number = 0; number < wanted; number++) {
    const slot = String(number);
    const result = done.get(slot);
    if (result && !result.succeeded) {
      const again = `\`portal worker restart ${worker.name}\` runs it again`;
      planning.addSlotReason(worker.name, slot, `has failed; ${again}`);
    }
    const placed = worker.slots.get(slot);
    if (result || placed?.claim || placed?.order) continue;
    const resultKey = keys.result(worker.name, slot, record.generation);
    vacancies.push({ staff, slot, resultKey });
  }
  return isWaiting ? [] : vacancies;
}

/** Deletes the oldest results that are no longer needed. */
export function forgetResults(
  planning: Planning,
  { worker }: Pick<Staff, "worker">,
  isNeeded: (result: Result) => boolean,
): void {
  if (worker.results.size <= resultsKept) return;
  const others = [...worker.results.values()].filter((result) => !isNeeded(result));
  others.sort((a, b) => b.createRevision - a.createRevision);
  for (const { key, createRevision } of others.slice(resultsKept)) {
    planning.act({ conditions: [{ key, createRevision }], changes: [{ delete: key }] });
  }
}
