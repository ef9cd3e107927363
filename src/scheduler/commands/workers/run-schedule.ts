// Starts a run of a scheduled worker now. The run is added to the schedule's record, as the planner
// does for a run that is due, so it follows the same overlap policy and starts exactly once.

import { runOf } from "../../planner/plan/replica-set.ts";
import {
  activeRuns,
  describeUnstarted,
  maxRunsOf,
  slotsOfRun,
} from "../../planner/plan/schedules.ts";
import { readClusterState } from "../../planner/state/cluster-state.ts";
import { noSuchWorker } from "../../shared/changes/find-worker.ts";
import { type Author, maxAttempts, tooManyConflicts } from "../../shared/changes/worker-changes.ts";
import { ControlError } from "../../shared/model/control-error.ts";
import { keys } from "../../shared/model/keys.ts";
import { instanceId } from "../../shared/model/names.ts";
import { jsonOf } from "../../shared/store/record.ts";
import { putJson, unchangedKey } from "../../shared/store/store.ts";
import type { RunView } from "../api/api.ts";
import type { Goal } from "../view/wait-for-goal.ts";
import { jobGoal } from "./restart-instance.ts";

export interface RequestedRun {
  readonly view: RunView;
  /** All instances of the run have succeeded. */
  readonly goal: Goal;
}

/** Throws a ControlError if the worker has no schedule, is stopped or may not overlap. */
export async function runSchedule(author: Author, name: string): Promise<RequestedRun> {
  const { store, by, now, events } = author;
  const refuse = (why: string, hint: string) =>
    new ControlError("conflict", `Cannot run "${name}": ${why}`, { hint });
  for (let attempt = 0; attempt < maxAttempts; attempt++) {
    const worker = (await readClusterState(store)).workers.get(name);
    if (!worker?.written) throw noSuchWorker(name);
    const { spec, stopped, generation } = worker.written.value;
    if (!spec.schedule) {
      throw refuse("it has no schedule", `\`portal worker restart ${name}\` runs it again`);
    }
    if (stopped) throw refuse("the worker is stopped", `\`portal worker start ${name}\` starts it`);
    if (spec.count === 0) throw refuse("its count is 0", `run \`portal worker scale ${name} 1\``);
    const { overlap } = spec.schedule;
    const active = overlap === "replace" ? [] : activeRuns(worker, spec.count);
    if (active.length >= maxRunsOf(spec)) {
      const id = instanceId(name, `at-${active[0]}`);
      const unstarted = describeUnstarted(worker, active[0]);
      throw unstarted
        ? refuse(`the run ${id} ${unstarted}`, `\`portal worker why ${name}\` explains that`)
        : refuse(
            `the run ${id} is still active`,
            `wait for it, or run \`portal worker restart ${id}\``,
          );
    }
    // A run is named after its second, which an earlier run may already have used.
    const used = new Set([
      ...(worker.schedule?.value.runs ?? []),
      ...[...worker.slots.values(), ...worker.results.values()].map(({ slot }) => runOf(slot)),
    ]);
    const nowSeconds = Math.floor(now() / 1000);
    let run = nowSeconds;
    while (used.has(run)) run++;
    const key = keys.schedule(name);
    const entry = worker.schedule?.entry;
    const before = entry ? jsonOf(entry) : { generation, decidedUntil: nowSeconds };
    const { committed, revision } = await store.commit(
      [
        { key: keys.worker(name), modRevision: worker.written.entry.modRevision },
        unchangedKey(key, entry),
      ],
      [putJson(key, { ...before, runs: [...active, run] })],
    );
    if (!committed) continue;
    const slot = `at-${run}`;
    const message = `the run ${instanceId(name, slot)} was requested by ${by}`;
    await events.write([{ kind: "change", worker: name, slot, message }]);
    return {
      view: { slot, dueAt: run * 1000, state: "waiting", message: `requested by ${by}` },
      goal: jobGoal(name, [...slotsOfRun(run, spec.count)], revision),
    };
  }
  throw tooManyConflicts(name);
}
