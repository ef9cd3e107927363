// Computes the actions that move the cluster towards its desired state. A plan is a pure function
// of the cluster state and the time. It is safe to commit a plan partially or twice, and then plan
// again.

import { instanceId } from "../model/names.ts";
import type { Picture, WorkerPicture } from "./cluster-state.ts";
import { clearLeftovers } from "./deleted-workers.ts";
import { waitsForDependency } from "./dependencies.ts";
import { reviewDeployment } from "./deployments.ts";
import { exitsOf } from "./exits.ts";
import { reviewJob } from "./jobs.ts";
import { reviewAccesses } from "./lost-agents.ts";
import { fillVacancies, type Vacancy } from "./pending-placements.ts";
import { type Action, type Now, Planning, type SlotReason } from "./plan-builder.ts";
import { describe, isReady, type Staff, staffOf, takeStock } from "./replica-set.ts";
import { reviewSchedule } from "./schedules.ts";
import { replaceStale, reviewService } from "./services.ts";
import { staffToPlan } from "./serving.ts";

export type { Action, Now } from "./plan-builder.ts";

export interface Plan {
  readonly actions: readonly Action[];
  /** Sentences that explain why each worker is not in its desired state, most important first. */
  readonly reasons: ReadonlyMap<string, readonly string[]>;
  /** The reasons that concern a single slot, by worker. */
  readonly slotReasons: ReadonlyMap<string, readonly SlotReason[]>;
  /** When to plan again even if nothing changes, on the clock of `Now.ms`. Infinity means never. */
  readonly lookAgainMs: number;
  /**
   * Keys that must be read and passed to `ClusterState.cacheRevisions` before planning can finish.
   */
  readonly needs: readonly string[];
  /** Whether a decision depends on `Now.anonymousSinceMs`. */
  readonly asksWhoIsLetIn: boolean;
}

export function plan(picture: Picture, now: Now): Plan {
  const planning = new Planning(picture, now);
  // Register the reservations of all workers before placing anything.
  const stock = [...picture.workers.values()].map((worker) => ({
    worker,
    living: takeStock(planning, worker),
  }));
  const vacancies: Vacancy[] = [];
  const services: { staff: Staff; planned: Staff }[] = [];
  for (const { worker, living } of stock) {
    const record = worker.record?.value;
    if (worker.isUnreadable) {
      const what =
        "The planner ignores this worker, because its specification is too large, names another worker, or is from a newer version of Portal";
      planning.say(worker.name, `${what}.`);
    } else if (record === undefined) {
      clearLeftovers(planning, worker, living);
    } else {
      const staff = staffOf(planning, worker, record, living);
      staff.isWaiting = waitsForDependency(planning, worker);
      const planned = isService(staff) ? staffToPlan(planning, staff) : staff;
      if (!planned) continue;
      for (const vacancy of review(planning, planned)) vacancies.push(vacancy);
      if (isService(staff)) services.push({ staff, planned });
    }
  }
  fillVacancies(planning, vacancies);
  for (const { staff, planned } of services) {
    replaceStale(planning, planned);
    reviewDeployment(planning, staff);
  }
  reviewAccesses(planning);
  const { actions, reasons, slotReasons, lookAgainMs, needs, asksWhoIsLetIn } = planning;
  return { actions, reasons, slotReasons, lookAgainMs, needs: [...needs], asksWhoIsLetIn };
}

function isService({ spec }: Staff): boolean {
  return spec.kind === "service" && spec.schedule === undefined;
}

function review(planning: Planning, staff: Staff): Vacancy[] {
  const { schedule, kind } = staff.spec;
  if (schedule) return reviewSchedule(planning, staff, schedule);
  return kind === "job" ? reviewJob(planning, staff) : reviewService(planning, staff);
}

const maxLines = 20;

/**
 * Returns sentences that explain why a worker is not in its desired state. The list is empty if the
 * worker is healthy or does not exist.
 */
export function explain(picture: Picture, name: string, now: Now): string[] {
  const worker = picture.workers.get(name);
  if (!worker) return [];
  const lines = [...(plan(picture, now).reasons.get(name) ?? []), ...instanceProblems(worker)];
  const { deployment } = worker;
  if (deployment?.value.state === "failed" || deployment?.value.state === "rolled-back") {
    const { generation, state, message, takesBack } = deployment.value;
    const what = state === "failed" ? `Generation ${generation} has failed` : "It was rolled back";
    if (takesBack !== undefined || message !== "") lines.push(`${what}: ${message}.`);
  }
  return lines.slice(0, maxLines);
}

function instanceProblems(worker: WorkerPicture): string[] {
  const lines: string[] = [];
  // The plan has already explained the instances that stay down.
  const exits = worker.record ? exitsOf(worker, worker.record.value) : [];
  const exited = new Set(exits.map(({ slot }) => slot));
  for (const placed of worker.slots.values()) {
    if (isReady(placed) || exited.has(placed.slot)) continue;
    const { order, state, slot } = placed;
    if (order?.value.stop) {
      lines.push(`${instanceId(worker.name, slot)} is stopping on agent ${order.agent}.`);
    } else if (state || order) {
      lines.push(`${describe(placed)}.`);
    }
  }
  return lines;
}
