// Tracks each agent's capacity and reservations, and selects the agent for a new instance.
// Reservations last for one plan. The next plan rebuilds them from the committed orders.

import {
  type DataRecord,
  describeMissingData,
  otherDirectoryState,
} from "../../shared/model/kept-data.ts";
import { appOf } from "../../shared/model/names.ts";
import type { WorkerSpec } from "../../shared/model/worker-spec.ts";
import type { AgentState, Allocation } from "../state/cluster-state.ts";
import type { ResourceRequest } from "../state/order-facts.ts";

/** The resources that an instance needs, and the constraints on where it may run. */
export interface PlacementRequest extends ResourceRequest {
  readonly labels: Readonly<Record<string, string>>;
  /** The fields of the specification that the agent must support. */
  readonly features?: readonly string[];
  /** The worker whose data decides the machine. Default: `worker`. */
  readonly dataOf?: string | undefined;
  readonly strategy: WorkerSpec["placement"]["strategy"];
  /** An agent on which the instance has failed. It is chosen only if no other agent fits. */
  readonly avoid?: string | undefined;
  /** An agent that must not be chosen, because the instance is moving away from it. */
  readonly except?: string | undefined;
  /** The worker's instances of older generations, by agent. `spread` does not count them. */
  readonly outdated?: ReadonlyMap<string, number>;
  /** Prefers the agents in `outdated`, because only they can see what the old release has written. */
  readonly hasRelease?: boolean;
}

/** The resources that one instance holds on a machine. It is a candidate for preemption. */
export interface Reservation extends ResourceRequest {
  readonly slot: string;
  readonly allocation: Allocation;
  /** Whether the instance has been ordered to stop. */
  isStopping: boolean;
}

/**
 * An agent gets no further instance of an isolated worker while it has this many of the worker's
 * app. One process serves all apps on a machine, so a deploy token must not be able to overload it.
 * Stopping instances count too, which also bounds a token that keeps deleting and creating workers.
 */
export const maxAppInstances = 250;

export class Machine {
  readonly agent: AgentState;
  readonly isDrained: boolean;
  readonly reservations = new Set<Reservation>();
  cpu = 0;
  memoryBytes = 0;
  /** The part of the reserved CPU that stopping instances hold. */
  stoppingCpu = 0;
  stoppingMemoryBytes = 0;
  instances = 0;
  /**
   * Instance counts by worker. `excluded` counts the instances that list each worker in
   * `apartFrom`.
   */
  readonly workers = new Map<string, number>();
  readonly excluded = new Map<string, number>();
  readonly #apps = new Map<string, number>();

  constructor(agent: AgentState, isDrained: boolean) {
    this.agent = agent;
    this.isDrained = isDrained;
  }

  /** Reserves the requested resources, or releases them if `sign` is -1. */
  reserve(resources: ResourceRequest, sign: 1 | -1 = 1): void {
    this.cpu += sign * resources.cpu;
    this.memoryBytes += sign * resources.memoryBytes;
    this.instances += sign;
    add(this.workers, resources.worker, sign);
    add(this.#apps, appOf(resources.worker), sign);
    for (const other of resources.apartFrom) add(this.excluded, other, sign);
  }

  addReservation(reservation: Reservation): void {
    this.reservations.add(reservation);
    this.reserve(reservation);
    if (reservation.isStopping) this.countAsStopping(reservation);
  }

  countAsStopping({ cpu, memoryBytes }: ResourceRequest): void {
    this.stoppingCpu += cpu;
    this.stoppingMemoryBytes += memoryBytes;
  }

  /** Whether the request fits. The `extra` amounts count as additional free capacity. */
  hasCapacity(resources: ResourceRequest, extraCpu = 0, extraMemoryBytes = 0): boolean {
    const { cpus, memoryBytes } = this.agent;
    // The epsilon absorbs floating-point error in sums of fractional cores.
    const freeCpu = cpus - this.cpu + extraCpu + 1e-6;
    const isEnough = (wanted: number, free: number) => wanted === 0 || wanted <= free;
    return (
      isEnough(resources.cpu, freeCpu) &&
      isEnough(resources.memoryBytes, memoryBytes - this.memoryBytes + extraMemoryBytes)
    );
  }

  /** Whether `maxAppInstances` forbids a new instance. An existing one may still be updated. */
  isFullFor({ worker, features }: PlacementRequest): boolean {
    if (!features?.includes("isolation")) return false;
    return (this.#apps.get(appOf(worker)) ?? 0) >= maxAppInstances;
  }

  /** Whether the request satisfies `apartFrom` in both directions. */
  satisfiesAntiAffinity(resources: ResourceRequest): boolean {
    if (this.excluded.size > 0 && (this.excluded.get(resources.worker) ?? 0) > 0) return false;
    return !resources.apartFrom.some((other) => (this.workers.get(other) ?? 0) > 0);
  }

  supports({ features = [] }: PlacementRequest): boolean {
    return features.every((feature) => this.agent.features.includes(feature));
  }

  holds({ agent, identity }: DataRecord): boolean {
    return this.agent.name === agent && this.agent.record?.identity === identity;
  }

  hasLabels(labels: Readonly<Record<string, string>>): boolean {
    for (const name in labels) if (this.agent.labels[name] !== labels[name]) return false;
    return true;
  }

  /**
   * Returns the reserved fraction of CPU or memory, whichever is higher, if the request were added.
   */
  loadWith(resources: Pick<ResourceRequest, "cpu" | "memoryBytes">): number {
    const { cpus, memoryBytes } = this.agent;
    return Math.max(
      cpus > 0 ? (this.cpu + resources.cpu) / cpus : 0,
      memoryBytes > 0 ? (this.memoryBytes + resources.memoryBytes) / memoryBytes : 0,
    );
  }
}

export class Machines {
  readonly #machines = new Map<string, Machine>();
  readonly #data: ReadonlyMap<string, DataRecord> | undefined;

  constructor(
    agents: ReadonlyMap<string, AgentState>,
    drains: ReadonlyMap<string, unknown>,
    data?: ReadonlyMap<string, DataRecord>,
  ) {
    this.#data = data;
    for (const agent of agents.values()) {
      this.#machines.set(agent.name, new Machine(agent, drains.has(agent.name)));
    }
  }

  get(agent: string): Machine | undefined {
    return this.#machines.get(agent);
  }

  get all(): Iterable<Machine> {
    return this.#machines.values();
  }

  /** Returns the best eligible machine with enough capacity. It does not reserve anything. */
  find(request: PlacementRequest): Machine | undefined {
    return (
      this.#best(request, (machine) => machine.agent.name !== request.avoid) ??
      (request.avoid === undefined ? undefined : this.#best(request, () => true))
    );
  }

  /** Whether the machine satisfies the request's constraints, regardless of free capacity. */
  isEligible(machine: Machine, request: PlacementRequest): boolean {
    const data = this.#data?.get(request.dataOf ?? request.worker);
    if (data && (data.isDeleting || !machine.holds(data))) return false;
    if (machine.isDrained || machine.agent.cpus < 0 || machine.agent.name === request.except) {
      return false;
    }
    return (
      machine.supports(request) &&
      machine.hasLabels(request.labels) &&
      machine.satisfiesAntiAffinity(request)
    );
  }

  /** Explains why no machine can take the request. */
  explainNoFit(request: PlacementRequest): string {
    const owner = request.dataOf ?? request.worker;
    const data = this.#data?.get(owner);
    const home = data && this.#machines.get(data.agent);
    if (data?.isDeleting) return `its data is being deleted on agent ${data.agent}`;
    if (data && !home?.holds(data)) {
      return describeMissingData(owner, data, home ? otherDirectoryState : "is offline");
    }
    if (this.#machines.size === 0) return "no agent is registered";
    const counts = { drained: 0, labels: 0, features: 0, antiAffinity: 0, full: 0, capacity: 0 };
    for (const machine of home ? [home] : this.#machines.values()) {
      if (machine.isDrained || machine.agent.name === request.except) counts.drained++;
      else if (!machine.hasLabels(request.labels)) counts.labels++;
      else if (!machine.supports(request)) counts.features++;
      else if (!machine.satisfiesAntiAffinity(request)) counts.antiAffinity++;
      else if (machine.isFullFor(request)) counts.full++;
      else counts.capacity++;
    }
    const labels = Object.entries(request.labels).map(([name, value]) => `${name}=${value}`);
    const upgrade = request.features?.includes("isolation")
      ? "--isolate-apps"
      : `a newer Portal for ${request.features?.join(", ")}`;
    const parts = [
      part(counts.labels, ["is", "are"], `not labelled ${labels.join(", ")}`),
      part(
        counts.features,
        ["needs", "need"],
        request.features?.includes("caddy") ? `Caddy for static files, or ${upgrade}` : upgrade,
      ),
      part(counts.antiAffinity, ["has", "have"], "a conflict with placement.apartFrom"),
      part(
        counts.full,
        ["has", "have"],
        `reached the limit of ${maxAppInstances} instances per app`,
      ),
      part(counts.capacity, ["lacks", "lack"], `free capacity for ${describeResources(request)}`),
      part(counts.drained, ["is", "are"], "drained"),
    ].filter((text) => text !== "");
    if (data) return describeMissingData(owner, data, parts.join().replace(/^1 /, ""));
    if (this.#machines.size === 1) return `the only agent ${parts.join().replace(/^1 /, "")}`;
    return `0 of ${this.#machines.size} agents are eligible: ${parts.join(", ")}`;
  }

  #best(request: PlacementRequest, filter: (machine: Machine) => boolean): Machine | undefined {
    let best: Machine | undefined;
    for (const machine of this.#machines.values()) {
      if (!machine.hasCapacity(request) || !this.isEligible(machine, request) || !filter(machine))
        continue;
      if (machine.isFullFor(request)) continue;
      if (best === undefined || isBetter(machine, best, request)) best = machine;
    }
    return best;
  }
}

const nothing = { cpu: 0, memoryBytes: 0 } as const;
/**
 * Lower bound of the free fraction, so that full machines are still ranked by their instance count.
 */
const minFreeShare = 0.05;

/** Whether the request's strategy prefers machine `a` to machine `b`. */
export function isBetter(a: Machine, b: Machine, request: PlacementRequest): boolean {
  const hasOld = ({ agent }: Machine) =>
    Number(!!request.hasRelease && !!request.outdated?.has(agent.name));
  const byRelease = hasOld(a) - hasOld(b);
  if (request.strategy === "pack") {
    return (
      (byRelease || a.loadWith(nothing) - b.loadWith(nothing) || a.instances - b.instances) > 0
    );
  }
  const ofWorker = countStaying(a, request) - countStaying(b, request);
  return (ofWorker || -byRelease || spreadScore(a, request) - spreadScore(b, request)) < 0;
}

function countStaying({ workers, agent }: Machine, { worker, outdated }: PlacementRequest): number {
  return (workers.get(worker) ?? 0) - (outdated?.get(agent.name) ?? 0);
}

/**
 * Returns the number of instances divided by the machine's free fraction. Most workers reserve
 * nothing, so ranking by load alone would put all of them on one machine.
 */
function spreadScore(machine: Machine, resources: ResourceRequest): number {
  return (machine.instances + 1) / Math.max(1 - machine.loadWith(resources), minFreeShare);
}

function describeResources({ cpu, memoryBytes }: ResourceRequest): string {
  const memory = `${Math.ceil(memoryBytes / 1_048_576)} MiB of memory`;
  const cores = `${cpu} ${cpu === 1 ? "core" : "cores"}`;
  if (cpu > 0 && memoryBytes > 0) return `${cores} and ${memory}`;
  return cpu > 0 ? cores : memory;
}

function part(count: number, [one, many]: readonly [string, string], text: string): string {
  return count === 0 ? "" : `${count} ${count === 1 ? one : many} ${text}`;
}

function add(counts: Map<string, number>, name: string, amount: number): void {
  const count = (counts.get(name) ?? 0) + amount;
  if (count === 0) counts.delete(name);
  else counts.set(name, count);
}
