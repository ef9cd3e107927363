// Gives places to what has none: the highest priority first, and where there is no room left, at the cost of lower
// ones. A claim and its order are written together, only where there is no claim, and only while the agent is there.

import { keys } from "../model/keys.ts";
import { instanceId } from "../model/names.ts";
import type { Condition } from "../store/store.ts";
import type { Machine, Tenant, Wish } from "./machines.ts";
import { needOf } from "./order-facts.ts";
import type { Planning } from "./planning.ts";
import type { Staff } from "./staff.ts";

export interface Vacancy {
  readonly staff: Staff;
  readonly slot: string;
  /** An agent where it has failed. */
  readonly avoid?: string | undefined;
  /** Of a job: placed only while there is no result of it. */
  readonly resultKey?: string;
}

/** More places than this are given by the next plan, which follows at once. */
const maxPlaces = 1_000;
/** Looking for lower priorities costs more than looking for room. */
const maxPreemptions = 100;

export function fillVacancies(planning: Planning, vacancies: Vacancy[]): void {
  vacancies.sort((a, b) => b.staff.spec.priority - a.staff.spec.priority);
  const specs = new Map<Staff, string>();
  let places = 0;
  let preemptions = 0;
  for (const vacancy of vacancies) {
    const { staff } = vacancy;
    if (staff.unplaced > 0) {
      staff.unplaced++; // What there is no place for once, there is none for twice.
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
      planning.say(staff.worker.name, `${instanceId(wish.worker, vacancy.slot)} waits: ${why}.`);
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
      // The specification is the same text for all instances.
      { put: keys.order(agent, worker.name, slot), value: `${head.slice(0, -1)},"spec":${spec}}` },
    ],
    event: {
      kind: "place",
      worker: worker.name,
      agent,
      slot,
      message: `${instanceId(worker.name, slot)} gets a place on agent ${agent}`,
    },
  });
}

/** Sets a place aside where there will be room when others have ended, and tells them to, if they have not been told. */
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
    planning.stop(placed, `${wish.worker} has a higher priority and needs the room`);
  }
  machine.reserve(wish);
  planning.say(wish.worker, `Waits for room on agent ${machine.agent.name}, where others end.`);
  return true;
}

/** The lowest priorities first; none when those that are ending suffice; undefined when nothing would. */
function victimsOn(machine: Machine, wish: Wish): Tenant[] | undefined {
  let { endingCpu, endingMemoryBytes } = machine;
  if (machine.hasRoom(wish, endingCpu, endingMemoryBytes)) return [];
  const weaker = [...machine.tenants]
    .filter(({ priority, isEnding }) => !isEnding && priority < wish.priority)
    .sort((a, b) => a.priority - b.priority);
  const victims: Tenant[] = [];
  for (const tenant of weaker) {
    // Whoever holds nothing of what is missing ends for nothing.
    if (tenant.cpu === 0 && tenant.memoryBytes === 0) continue;
    victims.push(tenant);
    endingCpu += tenant.cpu;
    endingMemoryBytes += tenant.memoryBytes;
    if (machine.hasRoom(wish, endingCpu, endingMemoryBytes)) return victims;
  }
  return undefined;
}

/** First whom it hits, then how many. */
function costOf(victims: readonly Tenant[]): number {
  const highest = victims.at(-1)?.priority ?? Number.NEGATIVE_INFINITY;
  return victims.length === 0 ? highest : highest * 100_000 + victims.length;
}
