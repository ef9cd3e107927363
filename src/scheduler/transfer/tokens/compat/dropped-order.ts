// The command line computes a deploy's specification. Up to 0.5.0, it fills in `start-first` if
// portal.yaml names no order, and would thus let two processes write data that has had one writer.
// Its record does not show whether the owner has written that order, so the change is refused either way.
// That applies only where a newer deploy has chosen the order. An app that only earlier releases have
// deployed stops first because its owner wrote that, and the owner can take it back.

import { readWorkerHistory } from "../../../shared/changes/worker-history.ts";
import { ControlError } from "../../../shared/model/control-error.ts";
import { isApp, processSpecs } from "../../../shared/model/processes.ts";
import type { WorkerSpec } from "../../../shared/model/worker-spec.ts";
import type { Store } from "../../../shared/store/store.ts";

/** Throws a ControlError if a single instance with kept data would no longer stop first. */
export async function refuseDroppedOrder(
  store: Pick<Store, "read">,
  spec: WorkerSpec,
  before: WorkerSpec | undefined,
): Promise<void> {
  if (!before?.keep?.length || !isApp(before)) return;
  const soleWriters = singlesOf(before, "stop-first");
  const name = singlesOf(spec, "start-first").find((it) => soleWriters.includes(it));
  if (name === undefined) return;
  const { revisions } = await readWorkerHistory(store, spec.name);
  if (!revisions.some((it) => it.hasChosenOrder)) return;
  throw new ControlError(
    "conflict",
    `Cannot change ${name} to start-first with Portal 0.5.0 or earlier: two of its processes would use its kept data at the same time, and could lose writes`,
    {
      hint: "upgrade this command, or write `update: { order: stop-first }` in the process's settings in portal.yaml",
    },
  );
}

function singlesOf(app: WorkerSpec, order: WorkerSpec["update"]["order"]): string[] {
  return [app, ...processSpecs(app)]
    .filter(
      ({ kind, count, update }) => kind === "service" && count === 1 && update.order === order,
    )
    .map(({ name }) => name);
}
