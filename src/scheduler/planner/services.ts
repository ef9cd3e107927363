// Plans services. It keeps the desired number of instances in the lowest slots. An instance that
// its agent has given up is rescheduled with exponential backoff, unless its restart policy keeps
// it down (see exits.ts). Instances of older generations and instances on drained agents are
// replaced gradually.

import { backoffDelayMs } from "../../base/async/backoff.ts";
import { keys } from "../model/keys.ts";
import { instanceId } from "../model/names.ts";
import { isCurrent, type SetbackRecord } from "../model/records.ts";
import { jsonOf, type Placed } from "./cluster-state.ts";
import { type Exit, recordExits } from "./exits.ts";
import { needOf } from "./order-facts.ts";
import { type Vacancy, wishOf } from "./pending-placements.ts";
import type { Planning } from "./plan-builder.ts";
import { describe, isHealthy, isReady, type Staff } from "./replica-set.ts";

/**
 * Delay before an instance that its agent has given up is rescheduled. It doubles with each
 * consecutive failure.
 */
export const setbackDelay = { initialMs: 10_000, maxMs: 600_000 } as const;
/** The rescheduling backoff is reset after an instance has been ready for this long. */
const recoveredMs = 600_000;

export function slotNumber({ slot }: { readonly slot: string }): number {
  return Number(slot);
}

export function wantedCount({ record, spec }: Staff): number {
  return record.stopped ? 0 : spec.count;
}

/** Stops failed and surplus instances, and returns the slots that need placement. */
export function reviewService(planning: Planning, staff: Staff): Vacancy[] {
  endFailed(planning, staff);
  endSurplus(planning, staff);
  recordExits(planning, staff.worker, staff.exits);
  if (staff.isWaiting) return [];
  const { fresh, stale, exits, spec } = staff;
  let missing = wantedCount(staff) - fresh.length - stale.length - exits.length;
  if (spec.update.order === "start-first" && stale.length > 0) missing += extras(planning, staff);
  return missing > 0 ? freeSlots(planning, staff, missing) : [];
}

/** Lists the instances of the newest generation that have failed and stay down. */
export function failedExits({ exits, record }: Staff): Exit[] {
  return exits.filter(
    ({ succeeded, generation }) => !succeeded && generation === record.generation,
  );
}

/**
 * Counts the new instances that are not healthy. One that has failed and stays down halts an update, but it does not
 * keep the other instances of its generation from leaving a drained agent.
 */
function countUnproved(planning: Planning, staff: Staff): number {
  const { fresh, stale, spec, record } = staff;
  const isUpdate = stale.some(({ order }) => !isCurrent(record, order?.value.generation));
  const starting = fresh.filter((placed) => !isHealthy(planning, placed, spec.update.healthyMs));
  return starting.length + (isUpdate ? failedExits(staff).length : 0);
}

/**
 * Returns the lowest free slots. A slot that is still stopping or in backoff counts towards
 * `missing`, but is not returned.
 */
function freeSlots(planning: Planning, staff: Staff, missing: number): Vacancy[] {
  const { fresh, stale, exits, worker } = staff;
  const taken = new Set([...fresh, ...stale, ...exits].map(({ slot }) => slot));
  const wanted = wantedCount(staff);
  const vacancies: Vacancy[] = [];
  for (let number = 0; missing > 0; number++) {
    const slot = String(number);
    if (taken.has(slot)) continue;
    const isOccupied = worker.slots.get(slot)?.claim ?? worker.slots.get(slot)?.order;
    // A surge instance can use any free slot. A regular slot waits until its previous instance has
    // stopped.
    if (isOccupied && number >= wanted) continue;
    missing--;
    const setback = setbackOf(staff, slot);
    const readyAtMs = setback ? setback.seenMs + delayAfter(setback.value) : 0;
    if (isOccupied) {
      staff.underWay++;
    } else if (setback && readyAtMs > planning.now.ms) {
      staff.underWay++;
      planning.wakeAt(readyAtMs);
      const seconds = Math.ceil((readyAtMs - planning.now.ms) / 1000);
      const { agent, message } = setback.value;
      const why = `it failed on agent ${agent}${message && ` (${message})`}`;
      planning.addSlotReason(worker.name, slot, `is rescheduled within ${seconds} s: ${why}`);
    } else {
      vacancies.push({ staff, slot, avoid: setback?.value.agent });
    }
  }
  return vacancies;
}

function endSurplus(planning: Planning, staff: Staff): void {
  const { fresh, exits, spec, worker } = staff;
  const wanted = wantedCount(staff);
  const why = staff.record.stopped ? "the worker is stopped" : "the worker was scaled down";
  const isOneMore = spec.update.order === "start-first";
  // With `start-first`, an old instance stays until its replacement is healthy.
  const replaced = fresh.length + exits.length - (isOneMore ? countUnproved(planning, staff) : 0);
  const staying = Math.max(0, wanted - replaced);
  if (staff.stale.length > staying) {
    const sorted = staff.stale.sort((a, b) => rank(a) - rank(b));
    const reason = wanted > 0 && isOneMore ? "its replacement is healthy" : why;
    for (const placed of sorted.slice(staying)) planning.stop(placed, reason);
    staff.stale = sorted.slice(0, staying);
  }
  if (fresh.length + exits.length <= wanted) return;
  const current = [...fresh, ...exits].sort((a, b) => slotNumber(a) - slotNumber(b));
  const surplus = new Set(current.slice(wanted).map(({ slot }) => slot));
  for (const slot of surplus) {
    const placed = worker.slots.get(slot);
    if (placed) planning.stop(placed, why);
  }
  staff.fresh = fresh.filter(({ slot }) => !surplus.has(slot));
  staff.exits = exits.filter(({ slot }) => !surplus.has(slot));
}

/** Ranks instances for keeping. Ready instances come first, then lower slots. */
function rank(placed: Placed): number {
  return (isReady(placed) ? 0 : 1_000_000) + slotNumber(placed);
}

/** Returns how many replacements may start now beside the instances that they replace. */
function extras(planning: Planning, staff: Staff): number {
  const allowed = staff.spec.update.maxParallel - countUnproved(planning, staff);
  return Math.max(0, Math.min(allowed, staff.stale.length));
}

/**
 * Stops the instances that their agents have given up, so that they are rescheduled. Also clears
 * the setbacks of recovered instances.
 */
function endFailed(planning: Planning, staff: Staff): void {
  const { worker, record } = staff;
  for (const group of [staff.fresh, staff.stale]) {
    for (const placed of [...group]) {
      const { state, order, slot } = placed;
      const setback = worker.setbacks.get(slot);
      if (setback && !setback.value.final && isHealthy(planning, placed, recoveredMs)) {
        const { key, modRevision } = setback.entry;
        planning.act({ conditions: [{ key, modRevision }], changes: [{ delete: key }] });
      }
      if (state?.phase !== "failed" || state.generation !== order?.value.generation) continue;
      const next: SetbackRecord = {
        generation: record.generation,
        count: (setbackOf(staff, slot)?.value.count ?? 0) + 1,
        agent: state.agent,
        at: Math.floor(planning.now.wallMs),
        message: state.message.slice(0, 500),
        lastLines: state.lastLines,
      };
      if (state.generation === record.generation) staff.failure ??= describe(placed);
      const put = { put: keys.setback(worker.name, slot), value: JSON.stringify(next) };
      // The failure of an older generation must not delay the start of the current one.
      const changes = isCurrent(record, state.generation) ? [put] : [];
      planning.stop(
        placed,
        `it has failed on that agent${state.message && `: ${state.message}`}`,
        changes,
      );
      group.splice(group.indexOf(placed), 1);
    }
  }
}

function setbackOf({ worker, record }: Staff, slot: string) {
  const setback = worker.setbacks.get(slot);
  return setback?.value.generation === record.generation ? setback : undefined;
}

export function delayAfter({ count }: Pick<SetbackRecord, "count">): number {
  return backoffDelayMs(setbackDelay, count - 1);
}

/**
 * Performs a `stop-first` update by replacing stale instances in their own slots, starting with
 * unready ones. It replaces at most `maxParallel` at a time, and each only if its successor fits
 * somewhere. The next ones follow when these are healthy.
 */
export function replaceStale(planning: Planning, staff: Staff): void {
  const { stale, spec, worker } = staff;
  if (stale.length === 0 || staff.isWaiting) return;
  if (spec.update.order === "start-first") {
    const why =
      "With update.order start-first, an update needs capacity for one extra instance; stop-first can reuse the old instance's capacity.";
    if (staff.unplaced > 0) planning.say(worker.name, why);
    return;
  }
  const { maxParallel } = spec.update;
  let changing = countUnproved(planning, staff) + staff.underWay;
  let down = changing + stale.filter((placed) => !isReady(placed)).length;
  for (const placed of stale.sort((a, b) => rank(b) - rank(a))) {
    if (planning.isEnding(placed)) continue; // It is being preempted.
    if (changing >= maxParallel || (isReady(placed) && down >= maxParallel)) {
      planning.say(
        worker.name,
        `${stale.length} of ${wantedCount(staff)} instances remain to be replaced, ${maxParallel} at a time.`,
      );
      return;
    }
    if (!replace(planning, staff, placed)) return;
    changing++;
    if (isReady(placed)) down++;
  }
}

/**
 * Updates an instance in place if its agent is still eligible. Otherwise stops it, so that its slot
 * is placed elsewhere. Returns false if no agent can take it.
 */
export function replace(planning: Planning, staff: Staff, placed: Placed): boolean {
  const { worker, record, spec } = staff;
  const { order, claim, slot } = placed;
  const machine = planning.machineOf(placed);
  if (!machine || !order || !claim) return false;
  const wish = wishOf(staff);
  planning.lift(placed, -1);
  if (planning.machines.mayTake(machine, wish) && machine.hasRoom(wish)) {
    machine.reserve(needOf(worker.name, spec));
    const { key, modRevision } = order.entry;
    const next = { ...jsonOf(order.entry), spec, generation: record.generation };
    const id = instanceId(worker.name, slot);
    planning.act({
      conditions: [
        { key, modRevision },
        { key: claim.entry.key, createRevision: claim.entry.createRevision },
      ],
      changes: [{ put: key, value: JSON.stringify(next) }],
      event: {
        kind: "update",
        worker: worker.name,
        agent: order.agent,
        slot,
        message: `${id} on agent ${order.agent} is updating to generation ${record.generation}`,
      },
    });
    return true;
  }
  planning.lift(placed, 1);
  const elsewhere = planning.machines.find(wishOf(staff, undefined, machine.agent.name));
  if (elsewhere) {
    elsewhere.reserve(wish);
    planning.stop(
      placed,
      machine.isDrained ? "its agent is drained" : "its replacement fits only on another agent",
    );
    return true;
  }
  const why = planning.machines.obstacle(wish);
  const what = machine.isDrained ? "leave its drained agent" : "be replaced";
  planning.addSlotReason(worker.name, slot, `cannot ${what}: ${why}`);
  return false;
}
