// Runs the release command of a service or an app before its new code starts.
//
// The command is a job in the service's own slot "release". The slot's claim keeps two commands from
// overlapping, and the job shares the service's built release and kept data. The agent writes the
// result in the transaction that frees the slot. Results are the only state, so a new planner can
// neither repeat a command that has ended nor skip one that has not.
//
// Invariant: no instance is ordered until a successful result has the key of its code and command.
// Until then the service waits as it does for a dependency, and serving.ts maintains the old code.

import { commandJob, releaseKeyOf } from "../../shared/model/commands.ts";
import { keys } from "../../shared/model/keys.ts";
import { releaseSlot as slot } from "../../shared/model/names.ts";
import { generationsKept, type OrderRecord } from "../../shared/model/records.ts";
import { needsGeneration } from "../../shared/model/spec-changes.ts";
import { changedSecrets, withSecretsOf } from "../../shared/model/spec-edits.ts";
import { putJson } from "../../shared/store/store.ts";
import { pruneResults } from "./jobs.ts";
import { placementRequestOf } from "./pending-placements.ts";
import type { PlanBuilder } from "./plan-builder.ts";
import type { ReplicaSet } from "./replica-set.ts";

const defaultTimeoutMs = 600_000;

/** Call it once `isWaiting` reflects the dependencies, because the command waits for them too. */
export function planReleaseCommand(builder: PlanBuilder, replicaSet: ReplicaSet): void {
  const { worker, record, spec, isOff } = replicaSet;
  const running = worker.slots.get(slot);
  if (running && isOff) builder.stop(running, "the worker is stopped");
  // A superseded command that has begun may finish, because half a migration is worse than a wait.
  const hasNotBegun = running?.state?.isBuilding || running?.state?.isBlocked;
  if (running && hasNotBegun && running.order?.value.generation !== record.generation) {
    builder.stop(running, `generation ${record.generation} replaces it`);
  }
  if (spec.releaseCommand === undefined || isOff) return;
  const key = releaseKeyOf(spec);
  const successes = [...worker.results.values()]
    .filter((result) => result.slot === slot && result.succeeded)
    .sort((a, b) => b.generation - a.generation);
  const success = successes.find(({ releaseKey }) => releaseKey === key);
  const needed = new Set([success, ...successes.slice(0, generationsKept)]);
  pruneResults(builder, replicaSet, (result) =>
    result.slot === slot ? needed.has(result) : spec.kind === "job",
  );
  if (success || replicaSet.isWaiting) return;
  replicaSet.isWaiting = true;
  const failed =
    worker.results.get(keys.result(worker.name, slot, record.generation)) ??
    inheritedFailure(builder, replicaSet);
  if (failed === "unknown") return; // The planner runs again once the revision is read.
  if (failed) {
    const what = failed.startedAt === undefined ? "could not start" : "failed";
    replicaSet.releaseFailure = `the release command ${what} on agent ${failed.agent}: ${failed.message}`;
    builder.addReason(worker.name, "The release command has not succeeded; deploy again to retry.");
  } else if (running?.claim || running?.order) {
    builder.addReason(worker.name, "Waiting for the release command to finish.");
  } else {
    start(builder, replicaSet, spec.releaseCommand);
  }
}

/**
 * Returns the failure of a command that was still running when a change of secrets replaced its
 * generation. That change is not a request to run a migration again.
 */
function inheritedFailure(builder: PlanBuilder, { worker, record }: ReplicaSet) {
  const deployment = worker.deployment?.value;
  const earlier = deployment ? [...deployment.history, deployment] : [];
  for (const { generation, state } of earlier.reverse()) {
    if (generation === record.generation) continue;
    if (state !== "replaced" && state !== "rolling") break;
    const result = worker.results.get(keys.result(worker.name, slot, generation));
    if (result?.startedAt === undefined || result.succeeded) continue;
    const revision = builder.revision(worker.name, generation);
    if (revision === undefined || revision === "unknown") return revision;
    const hasOtherChange = needsGeneration(withSecretsOf(record.spec, revision.spec), record.spec);
    if (!hasOtherChange && changedSecrets(revision.spec, record.spec).length > 0) return result;
  }
  return undefined;
}

function start(builder: PlanBuilder, replicaSet: ReplicaSet, releaseCommand: string): void {
  const { name: worker, priority, dataOf = worker, releaseTimeoutMs } = replicaSet.spec;
  const { generation } = replicaSet.record;
  const spec = commandJob(replicaSet.spec, {
    run: { shell: releaseCommand },
    timeLimitMs: releaseTimeoutMs ?? defaultTimeoutMs,
    releaseCommand,
    priority,
  });
  // Under the service's name, a rule of one instance per machine would exclude the command.
  const request = { ...placementRequestOf({ ...replicaSet, spec }), worker: "", dataOf };
  // An agent that runs the service will probably need the release anyway.
  const machine =
    replicaSet.stale
      .map((allocation) => builder.machineOf(allocation))
      .find((own) => own && builder.machines.isEligible(own, request)) ??
    builder.machines.find({ ...request, worker });
  if (!machine) {
    replicaSet.unplaced++;
    const why = builder.machines.explainNoFit({ ...request, worker });
    return builder.addReason(worker, `The release command cannot be placed: ${why}.`);
  }
  const { name: agent, createRevision } = machine.agent;
  const order: OrderRecord = { worker, slot, spec, generation, stop: false, restarts: 0 };
  const message = `The release command of ${worker} runs on agent ${agent}`;
  builder.addAction({
    conditions: [
      builder.unchanged(worker),
      { key: keys.agent(agent), createRevision },
      { missing: keys.claim(worker, slot) },
      { missing: keys.result(worker, slot, generation) },
    ],
    changes: [
      putJson(keys.claim(worker, slot), { agent }),
      putJson(keys.order(agent, worker, slot), order),
    ],
    event: { kind: "place", worker, agent, slot, message },
  });
}
