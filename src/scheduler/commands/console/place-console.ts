// Chooses the generation and the agent of a console.

import { Machines } from "../../planner/plan/machines.ts";
import { readClusterState, type WorkerState } from "../../planner/state/cluster-state.ts";
import { noSuchWorker } from "../../shared/changes/find-worker.ts";
import { consoleFeature } from "../../shared/model/console.ts";
import { ControlError } from "../../shared/model/control-error.ts";
import { keys } from "../../shared/model/keys.ts";
import { appOf } from "../../shared/model/names.ts";
import { isApp, isPlaceholder } from "../../shared/model/processes.ts";
import { isCurrent, type WorkerRecord } from "../../shared/model/records.ts";
import { featuresOf } from "../../shared/model/worker-spec.ts";
import { putJson, type Store } from "../../shared/store/store.ts";

/** Prefers an agent that runs the generation, because it has built the release already. */
export async function placeConsole(store: Store, name: string, isolated: boolean) {
  const cluster = await readClusterState(store);
  const worker = cluster.workers.get(name);
  const record = worker?.written?.value;
  if (!worker || !record) throw noSuchWorker(name);
  if (cluster.agents.size === 0) {
    const hint = "start one with `portal agent`";
    throw new ControlError("unavailable", "no agent is registered to run the command", { hint });
  }
  const { spec } = record;
  if (isPlaceholder(spec) && record.stopped) {
    const hint = "run `portal deploy` first";
    throw new ControlError("conflict", `Cannot run the command: ${name} has no code`, { hint });
  }
  const { generation, agents } = findServing(worker, record);
  const machines = new Machines(cluster.agents, cluster.drains, cluster.data);
  const isIsolated = isolated || spec.isolated || cluster.marks.has(appOf(name));
  const features = featuresOf({ ...spec, isolated: isIsolated });
  const resources = { worker: name, cpu: 0, memoryBytes: 0, priority: 0, apartFrom: [] };
  const request = { ...spec.placement, ...resources, features, dataOf: spec.dataOf };
  const candidates = [
    ...agents.map((agent) => machines.get(agent)).filter((it) => it?.supports(request)),
    machines.find({ ...request, features: [...features, consoleFeature] }),
    machines.find(request),
  ].flatMap((machine) => machine?.agent.record ?? []);
  const agent = candidates.find((it) => it.features?.includes(consoleFeature));
  if (!agent) {
    const [other] = candidates;
    const why = other
      ? `agent "${other.name}" runs Portal ${other.version} on ${other.platform}, which has no consoles`
      : machines.explainNoFit(request);
    const hint = other && "upgrade that agent; an agent on Windows cannot run commands";
    throw new ControlError("conflict", `Cannot run the command: ${why}`, { ...(hint && { hint }) });
  }
  // The planner pins a worker's data before its first instance, but a console may come earlier.
  const owner = spec.dataOf ?? name;
  if (spec.keep?.length && !cluster.data.has(owner)) {
    const pin = putJson(keys.data(owner), { agent: agent.name, identity: agent.identity });
    await store.commit([{ missing: keys.data(owner) }], [pin]);
  }
  return { agent: agent.name, generation };
}

/**
 * Returns the generation whose code matches the worker's data:
 *
 * - For a deployed service, that is the oldest generation with a ready instance.
 * - If no instance is ready, or an app has only schedules, it is the last one that succeeded.
 * - Other workers get their newest generation. So does a stopped service, because the user may have
 *   stopped it in order to migrate its data with the new code.
 */
function findServing({ slots, deployment }: WorkerState, record: WorkerRecord) {
  const { spec, stopped } = record;
  const ready = [...slots.values()].flatMap(({ state }) => (state?.ready ? state : []));
  const oldest = ready.toSorted((a, b) => a.generation - b.generation)[0]?.generation;
  const isService = spec.kind === "service";
  const serving = (isService ? oldest : undefined) ?? deployment?.value.goodGeneration;
  const isServing = spec.artifact && (isService || isApp(spec)) && !stopped && spec.count > 0;
  const isEarlier = isServing && serving !== undefined && !isCurrent(record, serving);
  return {
    generation: isEarlier ? serving : record.generation,
    agents: ready.filter((state) => state.generation === oldest).map((state) => state.agent),
  };
}
