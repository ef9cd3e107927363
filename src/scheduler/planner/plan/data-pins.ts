// Pins workers with kept directories to one machine. The pin is committed before any order with
// `keep`, so two machines never start separate copies of the data. `Machines` enforces it.

import { keys } from "../../shared/model/keys.ts";
import { jsonOf } from "../../shared/store/record.ts";
import { putJson, unchangedEntry } from "../../shared/store/store.ts";
import { placementRequestOf } from "./pending-placements.ts";
import type { PlanBuilder } from "./plan-builder.ts";
import { isReady, type ReplicaSet } from "./replica-set.ts";

/** Returns true if it has added a pin. The worker must then be left to the next plan. */
export function pinData(builder: PlanBuilder, replicaSet: ReplicaSet): boolean {
  const { spec, record } = replicaSet;
  const worker = spec.dataOf ?? spec.name;
  if (!spec.keep?.length || builder.cluster.data.has(worker)) return false;
  // An existing instance may already have written the files that are to be kept.
  const current = [...(builder.cluster.workers.get(worker)?.slots.values() ?? [])]
    .sort((a, b) => Number(isReady(b)) - Number(isReady(a)))
    .map((allocation) => builder.machineOf(allocation))
    .find((machine) => machine?.agent.record);
  if (!current && (record.stopped || spec.count === 0)) return false;
  const request = placementRequestOf(replicaSet);
  const { cpu, memoryBytes } = request;
  const whole = { ...request, cpu: cpu * spec.count, memoryBytes: memoryBytes * spec.count };
  const machine = current ?? builder.machines.find(whole) ?? builder.machines.find(request);
  if (!machine?.agent.record) return false;
  if (!current) machine.reserve(whole);
  const { name: agent, identity } = machine.agent.record;
  builder.addAction({
    conditions: [{ missing: keys.data(worker) }, builder.unchanged(spec.name)],
    changes: [putJson(keys.data(worker), { agent, identity })],
    event: { kind: "place", worker, agent, message: `${worker} keeps its data on agent ${agent}` },
  });
  return true;
}

/** Queues one alert when an agent reports that kept data is missing. The agent writes the event. */
export function alertMissingData(builder: PlanBuilder): void {
  for (const [worker, entry] of builder.cluster.unreportedData) {
    const { agent, problem: message = "" } = builder.cluster.data.get(worker) ?? {};
    const marked = putJson(entry.key, { ...jsonOf(entry), isReported: true });
    builder.addAction({
      conditions: [unchangedEntry(entry)],
      changes: [marked, ...builder.alert({ kind: "missing-data", worker, agent, message })],
    });
  }
}
