// Tracks each agent's capacity and reservations, and selects the agent for a new instance.
// Reservations last for one plan. The next plan rebuilds them from the committed orders.

import type { WorkerSpec } from "../model/worker-spec.ts";
import type { AgentPicture, Placed } from "./cluster-state.ts";
import type { Need } from "./order-facts.ts";

/** The resources that an instance needs, and the constraints on where it may run. */
export interface Wish extends Need {
  readonly labels: Readonly<Record<string, string>>;
  readonly strategy: WorkerSpec["placement"]["strategy"];
  /** An agent on which the instance has failed. It is chosen only if no other agent fits. */
  readonly avoid?: string | undefined;
  /** An agent that must not be chosen, because the instance is moving away from it. */
  readonly except?: string | undefined;
}

/** The resources that one instance holds on a machine. It is a candidate for preemption. */
export interface Tenant extends Need {
  readonly slot: string;
  readonly allocation: Placed;
  /** Whether the instance has been ordered to stop. */
  isStopping: boolean;
}

export class Machine {
  readonly agent: AgentPicture;
  readonly isDrained: boolean;
  readonly reservations = new Set<Tenant>();
  cpu = 0;
  memoryBytes = 0;
  /** The part of the reserved CPU that stopping instances hold. */
  endingCpu = 0;
  endingMemoryBytes = 0;
  instances = 0;
  /**
   * Instance counts by worker. `excluded` counts the instances that list each worker in
   * `apartFrom`.
   */
  readonly workers = new Map<string, number>();
  readonly refused = new Map<string, number>();

  constructor(agent: AgentPicture, isDrained: boolean) {
    this.agent = agent;
    this.isDrained = isDrained;
  }

  /** Reserves the requested resources, or releases them if `sign` is -1. */
  reserve(need: Need, sign: 1 | -1 = 1): void {
    this.cpu += sign * need.cpu;
    this.memoryBytes += sign * need.memoryBytes;
    this.instances += sign;
    add(this.workers, need.worker, sign);
    for (const other of need.apartFrom) add(this.refused, other, sign);
  }

  house(reservation: Tenant): void {
    this.reservations.add(reservation);
    this.reserve(reservation);
    if (reservation.isStopping) this.noteEnding(reservation);
  }

  noteEnding({ cpu, memoryBytes }: Need): void {
    this.endingCpu += cpu;
    this.endingMemoryBytes += memoryBytes;
  }

  /** Whether the request fits. The `extra` amounts count as additional free capacity. */
  hasRoom(need: Need, extraCpu = 0, extraMemoryBytes = 0): boolean {
    const { cpus, memoryBytes } = this.agent;
    // The epsilon absorbs floating-point error in sums of fractional cores.
    const freeCpu = cpus - this.cpu + extraCpu + 1e-6;
    const isEnough = (wanted: number, free: number) => wanted === 0 || wanted <= free;
    return (
      isEnough(need.cpu, freeCpu) &&
      isEnough(need.memoryBytes, memoryBytes - this.memoryBytes + extraMemoryBytes)
    );
  }

  /** Whether the request satisfies `apartFrom` in both directions. */
  isPeaceful(need: Need): boolean {
    if (this.refused.size > 0 && (this.refused.get(need.worker) ?? 0) > 0) return false;
    return !need.apartFrom.some((other) => (this.workers.get(other) ?? 0) > 0);
  }

  hasLabels(labels: Readonly<Record<string, string>>): boolean {
    for (const name in labels) if (this.agent.labels[name] !== labels[name]) return false;
    return true;
  }

  /**
   * Returns the reserved fraction of CPU or memory, whichever is higher, if the request were added.
   */
  loadWith(need: Pick<Need, "cpu" | "memoryBytes">): number {
    const { cpus, memoryBytes } = this.agent;
    return Math.max(
      cpus > 0 ? (this.cpu + need.cpu) / cpus : 0,
      memoryBytes > 0 ? (this.memoryBytes + need.memoryBytes) / memoryBytes : 0,
    );
  }
}

export class Machines {
  readonly #machines = new Map<string, Machine>();

  constructor(agents: ReadonlyMap<string, AgentPicture>, drains: ReadonlyMap<string, unknown>) {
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
  find(request: Wish): Machine | undefined {
    return (
      this.#best(request, (machine) => machine.agent.name !== request.avoid) ??
      (request.avoid === undefined ? undefined : this.#best(request, () => true))
    );
  }

  /** Whether the machine satisfies the request's constraints, regardless of free capacity. */
  mayTake(machine: Machine, request: Wish): boolean {
    if (machine.isDrained || machine.agent.cpus < 0 || machine.agent.name === request.except) {
      return false;
    }
    return machine.hasLabels(request.labels) && machine.isPeaceful(request);
  }

  /** Explains why no machine can take the request. */
  obstacle(request: Wish): string {
    if (this.#machines.size === 0) return "no agent is registered";
    const counts = { drained: 0, labels: 0, antiAffinity: 0, capacity: 0 };
    for (const machine of this.#machines.values()) {
      if (machine.isDrained || machine.agent.name === request.except) counts.drained++;
      else if (!machine.hasLabels(request.labels)) counts.labels++;
      else if (!machine.isPeaceful(request)) counts.antiAffinity++;
      else counts.capacity++;
    }
    const labels = Object.entries(request.labels).map(([name, value]) => `${name}=${value}`);
    const parts = [
      part(counts.labels, ["is", "are"], `not labelled ${labels.join(", ")}`),
      part(counts.antiAffinity, ["has", "have"], "a conflict with placement.apartFrom"),
      part(counts.capacity, ["lacks", "lack"], `free capacity for ${describeNeed(request)}`),
      part(counts.drained, ["is", "are"], "drained"),
    ].filter((text) => text !== "");
    if (this.#machines.size === 1) return `the only agent ${parts.join().replace(/^1 /, "")}`;
    return `0 of ${this.#machines.size} agents are eligible: ${parts.join(", ")}`;
  }

  #best(request: Wish, filter: (machine: Machine) => boolean): Machine | undefined {
    let best: Machine | undefined;
    for (const machine of this.#machines.values()) {
      if (!machine.hasRoom(request) || !this.mayTake(machine, request) || !filter(machine))
        continue;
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

function isBetter(a: Machine, b: Machine, request: Wish): boolean {
  if (request.strategy === "pack") {
    return (a.loadWith(nothing) - b.loadWith(nothing) || a.instances - b.instances) > 0;
  }
  const ofWorker = (a.workers.get(request.worker) ?? 0) - (b.workers.get(request.worker) ?? 0);
  return (ofWorker || crowding(a, request) - crowding(b, request)) < 0;
}

/**
 * Returns the number of instances divided by the machine's free fraction. Most workers reserve
 * nothing, so ranking by load alone would put all of them on one machine.
 */
function crowding(machine: Machine, need: Need): number {
  return (machine.instances + 1) / Math.max(1 - machine.loadWith(need), minFreeShare);
}

function describeNeed({ cpu, memoryBytes }: Need): string {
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
