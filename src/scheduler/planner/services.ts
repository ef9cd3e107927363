// Workers that run on: as many instances as are wanted, in the slots with the lowest numbers; what has failed for good
// goes elsewhere after a growing delay, unless its restart policy keeps it down (see exits.ts); older generations and
// those on drained machines are replaced step by step.

import { backoffDelayMs } from "../../base/async/backoff.ts";
import { keys } from "../model/keys.ts";
import { instanceId } from "../model/names.ts";
import { isCurrent, type SetbackRecord } from "../model/records.ts";
import { type Exit, recordExits } from "./exits.ts";
import { needOf } from "./order-facts.ts";
import { jsonOf, type Placed } from "./picture.ts";
import type { Planning } from "./planning.ts";
import { describe, isHealthy, isReady, type Staff } from "./staff.ts";
import { type Vacancy, wishOf } from "./vacancies.ts";

/** After the first failure for good; doubled with each that follows. */
export const setbackDelay = { initialMs: 10_000, maxMs: 600_000 } as const;
/** An instance that has been ready for so long has got over its failures. */
const recoveredMs = 600_000;

export function slotNumber({ slot }: { readonly slot: string }): number {
  return Number(slot);
}

export function wantedCount({ record, spec }: Staff): number {
  return record.stopped ? 0 : spec.count;
}

/** Ends what is too much or has failed, and says which slots need a place. */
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

/** The lowest slots that nobody has. One that is still ending, or has to wait after a failure, is only counted. */
function freeSlots(planning: Planning, staff: Staff, missing: number): Vacancy[] {
  const { fresh, stale, exits, worker } = staff;
  const taken = new Set([...fresh, ...stale, ...exits].map(({ slot }) => slot));
  const wanted = wantedCount(staff);
  const vacancies: Vacancy[] = [];
  for (let number = 0; missing > 0; number++) {
    const slot = String(number);
    if (taken.has(slot)) continue;
    const isOccupied = worker.slots.get(slot)?.claim ?? worker.slots.get(slot)?.order;
    // One more beside the others takes another slot; else the slot's next instance waits for the last one's end.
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
      planning.say(
        worker.name,
        `${instanceId(worker.name, slot)} waits up to ${seconds} s: ${why}.`,
      );
    } else {
      vacancies.push({ staff, slot, avoid: setback?.value.agent });
    }
  }
  return vacancies;
}

function endSurplus(planning: Planning, staff: Staff): void {
  const { fresh, exits, spec, worker } = staff;
  const wanted = wantedCount(staff);
  const why = staff.record.stopped ? "the worker is stopped" : "fewer are wanted";
  const isOneMore = spec.update.order === "start-first";
  // With `start-first` an old one stays until a new one has proved to be well.
  const replaced = fresh.length + exits.length - (isOneMore ? countUnproved(planning, staff) : 0);
  const staying = Math.max(0, wanted - replaced);
  if (staff.stale.length > staying) {
    const sorted = staff.stale.sort((a, b) => rank(a) - rank(b));
    const reason = wanted > 0 && isOneMore ? "its successor is well" : why;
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

/** Those that serve stay longest, and of them the lowest slots. */
function rank(placed: Placed): number {
  return (isReady(placed) ? 0 : 1_000_000) + slotNumber(placed);
}

/** How many may be started beside those that they are to replace. */
function extras(planning: Planning, staff: Staff): number {
  const allowed = staff.spec.update.maxParallel - countUnproved(planning, staff);
  return Math.max(0, Math.min(allowed, staff.stale.length));
}

/** What the agent has given up is tried elsewhere. */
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
      planning.stop(placed, `it has failed there${state.message && `: ${state.message}`}`, changes);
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
 * Replaces older instances in their own slots (`stop-first`), no more at a time than the update allows, and each only
 * when there is a place for its successor: those that do not serve first. The next ones follow when these are well.
 */
export function replaceStale(planning: Planning, staff: Staff): void {
  const { stale, spec, worker } = staff;
  if (stale.length === 0 || staff.isWaiting) return;
  if (spec.update.order === "start-first") {
    const why =
      "With update.order start-first, an instance is replaced only when there is a place for one more; stop-first can reuse its place.";
    if (staff.unplaced > 0) planning.say(worker.name, why);
    return;
  }
  const { maxParallel } = spec.update;
  let changing = countUnproved(planning, staff) + staff.underWay;
  let down = changing + stale.filter((placed) => !isReady(placed)).length;
  for (const placed of stale.sort((a, b) => rank(b) - rank(a))) {
    if (planning.isEnding(placed)) continue; // It makes room for somebody.
    if (changing >= maxParallel || (isReady(placed) && down >= maxParallel)) {
      planning.say(
        worker.name,
        `${stale.length} of ${wantedCount(staff)} are still to be replaced, ${maxParallel} at a time.`,
      );
      return;
    }
    if (!replace(planning, staff, placed)) return;
    changing++;
    if (isReady(placed)) down++;
  }
}

/** Where it is, if it may stay there; else it ends, and its slot gets another place. False: there is none. */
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
        message: `${id} on agent ${order.agent} changes to generation ${record.generation}`,
      },
    });
    return true;
  }
  planning.lift(placed, 1);
  const elsewhere = planning.machines.find(wishOf(staff, undefined, machine.agent.name));
  if (elsewhere) {
    elsewhere.reserve(wish);
    planning.stop(placed, machine.isDrained ? "its agent is drained" : "there is room elsewhere");
    return true;
  }
  const why = planning.machines.obstacle(wish);
  const what = machine.isDrained ? "leave its agent, which is drained" : "be replaced";
  planning.say(worker.name, `${instanceId(worker.name, slot)} can not ${what}: ${why}.`);
  return false;
}
