// Places pending instances in order of priority, and preempts lower priorities when capacity runs
// out. A claim and its order are written in one transaction, which requires that the slot has no
// claim and that the agent is still registered.

import { sharedChunksFeature } from "../../shared/model/artifact.ts";
import { keys } from "../../shared/model/keys.ts";
import { instanceId } from "../../shared/model/names.ts";
import { isCurrent } from "../../shared/model/records.ts";
import { describeMark } from "../../shared/model/token-marks.ts";
import { featuresOf, type WorkerSpec } from "../../shared/model/worker-spec.ts";
import { type Condition, putJson } from "../../shared/store/store.ts";
import { resourceRequestOf } from "../state/order-facts.ts";
import type { Machine, PlacementRequest, Reservation } from "./machines.ts";
import type { PlanBuilder } from "./plan-builder.ts";
import type { ReplicaSet } from "./replica-set.ts";

/**
 * The slots of one worker that need an instance. They are produced on demand, because a worker may
 * want thousands while its first one already does not fit.
 */
export interface PendingPlacements {
  readonly replicaSet: ReplicaSet;
  readonly slots: Iterable<PendingPlacement>;
  /** Number of `slots`. Only a service needs it, for the review of its deployment. */
  readonly count?: number;
}

export interface PendingPlacement {
  readonly slot: string;
  /** An agent on which this slot has failed. */
  readonly avoid?: string | undefined;
  /** The key of a job's result. The slot is placed only if that key does not exist. */
  readonly resultKey?: string;
}

/**
 * Maximum number of placements in one plan. The rest are left to the next plan, which follows
 * immediately.
 */
const maxPlacements = 1_000;
/**
 * Maximum number of preemptions in one plan. They are more expensive to compute than placements.
 */
const maxPreemptions = 100;

/** Calls `beforePlacing` with the priority of each worker. */
export function placePending(
  builder: PlanBuilder,
  workers: PendingPlacements[],
  beforePlacing: (priority: number) => void,
): void {
  workers.sort((a, b) => b.replicaSet.spec.priority - a.replicaSet.spec.priority);
  let placementCount = 0;
  let preemptions = 0;
  for (const { replicaSet, slots, count = 0 } of workers) {
    beforePlacing(replicaSet.spec.priority);
    let spec: string | undefined;
    let outdated: Map<string, number> | undefined;
    let left = count;
    replicaSet.pending += count;
    for (const placement of slots) {
      if (placementCount >= maxPlacements) {
        builder.replanAtMs = builder.now.ms;
        break;
      }
      outdated ??= countOutdated(replicaSet);
      const request = { ...placementRequestOf(replicaSet, placement.avoid), outdated };
      const machine = builder.machines.find(request);
      if (machine) {
        machine.reserve(request);
        placementCount++;
        spec ??= JSON.stringify(replicaSet.spec);
        place(builder, replicaSet, placement, machine, spec);
      } else if (preemptions < maxPreemptions && preempt(builder, request)) {
        preemptions++;
      } else {
        // The remaining instances are identical, so they do not fit either.
        replicaSet.pending -= left;
        replicaSet.unplaced += left;
        const why = builder.machines.explainNoFit(request);
        builder.addSlotReason(request.worker, placement.slot, `cannot be placed: ${why}`, why);
        explainMark(builder, replicaSet);
        break;
      }
      left--;
    }
  }
}

/** Adds a reason if the worker needs isolation that its record does not show and no agent offers. */
export function explainMark(builder: PlanBuilder, replicaSet: ReplicaSet): void {
  const { machines } = builder;
  const { spec, record } = replicaSet;
  if (spec.isolated === record.spec.isolated) return;
  const fits = (it: WorkerSpec) => machines.find(placementRequestOf({ ...replicaSet, spec: it }));
  if (!fits(spec) && fits(record.spec))
    builder.addReason(spec.name, `It needs isolation: ${describeMark(spec.name)}.`);
}

/** Counts, by agent, the instances that an update removes instead of replacing them in place. */
function countOutdated({ worker, record, spec }: ReplicaSet): Map<string, number> {
  const counts = new Map<string, number>();
  if (spec.update.order !== "start-first") return counts;
  for (const { order } of worker.slots.values()) {
    if (!order || isCurrent(record, order.value.generation)) continue;
    counts.set(order.agent, (counts.get(order.agent) ?? 0) + 1);
  }
  return counts;
}

export function placementRequestOf(
  { spec, record }: ReplicaSet,
  avoid?: string,
  except?: string,
): PlacementRequest {
  const { labels, strategy } = spec.placement;
  const features = featuresOf(spec);
  if (record.hasSharedCode) features.push(sharedChunksFeature);
  return {
    ...resourceRequestOf(spec.name, spec),
    labels,
    features,
    strategy,
    dataOf: spec.dataOf,
    hasRelease: spec.artifact !== undefined,
    avoid,
    except,
  };
}

function place(
  builder: PlanBuilder,
  { worker, record }: ReplicaSet,
  { slot, resultKey }: PendingPlacement,
  machine: Machine,
  spec: string,
): void {
  const agent = machine.agent.name;
  const claim = keys.claim(worker.name, slot);
  const conditions: Condition[] = [
    { missing: claim },
    { key: keys.agent(agent), createRevision: machine.agent.createRevision },
  ];
  if (resultKey !== undefined) conditions.push({ missing: resultKey });
  // A delayed transaction must not start a process's old code after its app has been deployed.
  if (record.spec.partOf ?? record.spec.processes) conditions.push(builder.unchanged(worker.name));
  const head = JSON.stringify({
    worker: worker.name,
    slot,
    generation: record.generation,
    stop: false,
    restarts: 0,
  });
  builder.addAction({
    conditions,
    changes: [
      putJson(claim, { agent }),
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
 * Returns false if no machine can be freed. The instances of the worker `spared` are not preempted.
 */
export function preempt(builder: PlanBuilder, request: PlacementRequest, spared?: string): boolean {
  let best: { readonly machine: Machine; readonly victims: readonly Reservation[] } | undefined;
  for (const machine of builder.machines.all) {
    if (!builder.machines.isEligible(machine, request) || machine.isFullFor(request)) continue;
    const victims = victimsOn(machine, request, spared);
    if (victims && (best === undefined || costOf(victims) < costOf(best.victims))) {
      best = { machine, victims };
    }
  }
  if (!best) return false;
  const { machine, victims } = best;
  for (const { allocation } of victims) {
    builder.stop(allocation, `preempted by ${request.worker}, which has a higher priority`);
  }
  machine.reserve(request);
  builder.addReason(
    request.worker,
    `Waiting for capacity on agent ${machine.agent.name}, where other instances are stopping.`,
  );
  return true;
}

/**
 * Selects the instances to preempt, lowest priority first. Returns an empty list if those already
 * stopping free enough, and undefined if preemption cannot free enough.
 */
function victimsOn(
  machine: Machine,
  request: PlacementRequest,
  spared?: string,
): Reservation[] | undefined {
  let { stoppingCpu, stoppingMemoryBytes } = machine;
  if (machine.hasCapacity(request, stoppingCpu, stoppingMemoryBytes)) return [];
  const lowerPriority = [...machine.reservations]
    .filter(({ priority, isStopping }) => !isStopping && priority < request.priority)
    .filter(({ worker }) => worker !== spared)
    .sort((a, b) => a.priority - b.priority);
  const victims: Reservation[] = [];
  for (const reservation of lowerPriority) {
    // Preempting an instance without reservations would free nothing.
    if (reservation.cpu === 0 && reservation.memoryBytes === 0) continue;
    victims.push(reservation);
    stoppingCpu += reservation.cpu;
    stoppingMemoryBytes += reservation.memoryBytes;
    if (machine.hasCapacity(request, stoppingCpu, stoppingMemoryBytes)) return victims;
  }
  return undefined;
}

/** Ranks a set of victims by their highest priority, and then by their number. */
function costOf(victims: readonly Reservation[]): number {
  const highest = victims.at(-1)?.priority ?? Number.NEGATIVE_INFINITY;
  return victims.length === 0 ? highest : highest * 100_000 + victims.length;
}
