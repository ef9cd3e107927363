// Places pending instances in order of priority, and preempts lower priorities when capacity runs
// out. A claim and its order are written in one transaction, which requires that the slot has no
// claim and that the agent is still registered.

import { keys } from "../model/keys.ts";
import { instanceId } from "../model/names.ts";
import type { Condition } from "../store/store.ts";
import type { Machine, Tenant, Wish } from "./machines.ts";
import { needOf } from "./order-facts.ts";
import type { Planning } from "./plan-builder.ts";
import type { Staff } from "./replica-set.ts";

export interface Vacancy {
  readonly staff: Staff;
  readonly slot: string;
  /** An agent on which this slot has failed. */
  readonly avoid?: string | undefined;
  /** For a job, the key of its result. The slot is placed only if that key does not exist. */
  readonly resultKey?: string;
}

/**
 * Maximum number of placements in one plan. The rest are left to the next plan, which follows
 * immediately.
 */
const maxPlaces = 1_000;
/**
 * Maximum number of preemptions in one plan. They are more expensive to compute than placements.
 */
const maxPreemptions = 100;

export function fillVacancies(planning: Planning, vacancies: Vacancy[]): void {
  vacancies.sort((a, b) => b.staff.spec.priority - a.staff.spec.priority);
  const specs = new Map<Staff, string>();
  let places = 0;
  let preemptions = 0;
  for (const vacancy of vacancies) {
    const { staff } = vacancy;
    if (staff.unplaced > 0) {
      staff.unplaced++; // An identical instance already failed to fit, so skip the search.
      continue;
    }
    if (places >= maxPlaces) {
      staff.underWay++;
      planning.lookAgainMs = planning.now.ms;
      continue;
    }
    const wish = wishOf(staff, vacancy.avoid);
    const machine = planning.machines.find(wish);
    if (machine) {
      machine.reserve(wish);
      staff.underWay++;
      places++;
      const spec = specs.get(staff) ?? JSON.stringify(staff.spec);
      specs.set(staff, spec);
      place(planning, vacancy, machine, spec);
    } else if (preemptions < maxPreemptions && makeRoom(planning, wish)) {
      preemptions++;
      staff.underWay++;
    } else {
      staff.unplaced++;
      const why = planning.machines.obstacle(wish);
      planning.addSlotReason(staff.worker.name, vacancy.slot, `cannot be placed: ${why}`, why);
    }
  }
}

export function wishOf({ spec }: Staff, avoid?: string, except?: string): Wish {
  const { labels, strategy } = spec.placement;
  return { ...needOf(spec.name, spec), labels, strategy, avoid, except };
}

function place(planning: Planning, vacancy: Vacancy, machine: Machine, spec: string): void {
  const { staff, slot, resultKey } = vacancy;
  const { worker, record } = staff;
  const agent = machine.agent.name;
  const claim = keys.claim(worker.name, slot);
  const conditions: Condition[] = [
    { missing: claim },
    { key: keys.agent(agent), createRevision: machine.agent.createRevision },
  ];
  if (resultKey !== undefined) conditions.push({ missing: resultKey });
  const head = JSON.stringify({
    worker: worker.name,
    slot,
    generation: record.generation,
    stop: false,
    restarts: 0,
  });
  planning.act({
    conditions,
    changes: [
      { put: claim, value: JSON.stringify({ agent }) },
      // Splice in the specification, which is serialized only once for all instances.
      { put: keys.order(agent, worker.name, slot), value: `${head.slice(0, -1)},"spec":${spec}}` },
    ],
    event: {
      kind: "place",
      worker: worker.name,
      agent,
      slot,
      message: `${instanceId(worker.name, slot)} is placed on agent ${agent}`,
    },
  });
}

/**
 * Reserves capacity that stopping instances will free, and preempts further instances if necessary.
 * Returns false if no machine can be freed.
 */
function makeRoom(planning: Planning, wish: Wish): boolean {
  let best: { readonly machine: Machine; readonly victims: readonly Tenant[] } | undefined;
  for (const machine of planning.machines.all) {
    if (!planning.machines.mayTake(machine, wish)) continue;
    const victims = victimsOn(machine, wish);
    if (victims && (best === undefined || costOf(victims) < costOf(best.victims))) {
      best = { machine, victims };
    }
  }
  if (!best) return false;
  const { machine, victims } = best;
  for (const { placed } of victims) {
    planning.stop(placed, `preempted by ${wish.worker}, which has a higher priority`);
  }
  machine.reserve(wish);
  planning.say(
    wish.worker,
    `Waiting for capacity on agent ${machine.agent.name}, where other instances are stopping.`,
  );
  return true;
}

/**
 * Selects the instances to preempt, lowest priority first. Returns an empty list if those already
 * stopping free enough, and undefined if preemption cannot free enough.
 */
function victimsOn(machine: Machine, wish: Wish): Tenant[] | undefined {
  let { endingCpu, endingMemoryBytes } = machine;
  if (machine.hasRoom(wish, endingCpu, endingMemoryBytes)) return [];
  const weaker = [...machine.tenants]
    .filter(({ priority, isEnding }) => !isEnding && priority < wish.priority)
    .sort((a, b) => a.priority - b.priority);
  const victims: Tenant[] = [];
  for (const tenant of weaker) {
    // Preempting an instance without reservations would free nothing.
    if (tenant.cpu === 0 && tenant.memoryBytes === 0) continue;
    victims.push(tenant);
    endingCpu += tenant.cpu;
    endingMemoryBytes += tenant.memoryBytes;
    if (machine.hasRoom(wish, endingCpu, endingMemoryBytes)) return victims;
  }
  return undefined;
}

/** Ranks a set of victims by their highest priority, and then by their number. */
function costOf(victims: readonly Tenant[]): number {
  const highest = victims.at(-1)?.priority ?? Number.NEGATIVE_INFINITY;
  return victims.length === 0 ? highest : highest * 100_000 + victims.length;
}
