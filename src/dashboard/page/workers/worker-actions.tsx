// The buttons that scale, start, restart, stop and delete a worker. Restart, stop and delete ask
// for confirmation.

import { useState } from "preact/hooks";
import type { WorkerView } from "../../../scheduler/commands/api/api.ts";
import { Confirm } from "../components/dialog.tsx";
import { formatNumberOf } from "../lib/format.ts";
import { request } from "../lib/request.ts";
import { attempt, showToast, showUndoToast } from "../lib/toasts.ts";
import { changeWorker, workerUrl } from "../scheduler/change-worker.ts";

type Action = "restart" | "stop" | "delete";

const progressLabels = { restart: "Restarting", stop: "Stopping", start: "Starting" } as const;

export function WorkerActions({ worker }: { readonly worker: WorkerView }) {
  const [pendingAction, setPendingAction] = useState<Action>();
  const { name, stopped, spec } = worker;
  const change = (verb: "restart" | "stop" | "start") =>
    attempt(() => changeWorker(worker, verb, `${progressLabels[verb]} ${name}`));
  const scale = (count: number) => {
    const done = `Scaling ${name} from ${spec.count} to ${formatNumberOf(count, "instance")}`;
    return attempt(() => changeWorker(worker, "scale", done, { count }));
  };
  return (
    <>
      <fieldset class="stepper" aria-label="Instance count">
        <button
          type="button"
          aria-label="Scale down"
          disabled={spec.count === 0}
          onClick={() => scale(spec.count - 1)}
        >
          −
        </button>
        <output>{spec.count}</output>
        <button type="button" aria-label="Scale up" onClick={() => scale(spec.count + 1)}>
          +
        </button>
      </fieldset>
      {stopped ? (
        <button type="button" onClick={() => change("start")}>
          Start
        </button>
      ) : (
        <>
          {spec.schedule ? (
            <button type="button" onClick={() => attempt(() => runNow(name))}>
              Run now
            </button>
          ) : (
            <button type="button" onClick={() => setPendingAction("restart")}>
              Restart
            </button>
          )}
          <button type="button" onClick={() => setPendingAction("stop")}>
            Stop
          </button>
        </>
      )}
      {!spec.partOf && (
        <button type="button" class="danger" onClick={() => setPendingAction("delete")}>
          Delete
        </button>
      )}
      {pendingAction && (
        <ConfirmAction
          worker={worker}
          pendingAction={pendingAction}
          onClose={() => setPendingAction(undefined)}
          onConfirm={() =>
            pendingAction === "delete" ? attempt(() => remove(worker)) : change(pendingAction)
          }
        />
      )}
    </>
  );
}

async function runNow(name: string): Promise<void> {
  await request("POST", `${workerUrl(name)}/run`, {});
  showToast(`Requested a run of ${name}`);
}

async function remove({ name, spec, stopped }: WorkerView): Promise<void> {
  const address = workerUrl(name);
  await request("DELETE", address);
  const undo = async () => {
    // Recreate a stopped worker with no instances, so that nothing starts before it is stopped
    // again.
    await request("POST", "/manage/create", stopped ? { ...spec, count: 0 } : spec);
    if (!stopped) return;
    await request("POST", `${address}/stop`, {});
    await request("POST", `${address}/scale`, { count: spec.count });
  };
  showUndoToast(`Deleted ${name}`, `Restored ${name}`, undo, address);
}

function ConfirmAction(props: {
  readonly worker: WorkerView;
  readonly pendingAction: Action;
  readonly onConfirm: () => Promise<unknown>;
  readonly onClose: () => void;
}) {
  const { worker, pendingAction, onConfirm, onClose } = props;
  const { name, running, spec } = worker;
  const what = formatNumberOf(running, "process", "processes");
  const [title, action, text] = {
    restart: [
      `Restart ${name}?`,
      "Restart",
      spec.update.order === "start-first"
        ? `All instances will be replaced, ${spec.update.maxParallel} at a time. Each new instance starts before the old one stops.`
        : `All instances will be replaced, ${spec.update.maxParallel} at a time. Each is unavailable while it restarts.`,
    ],
    stop: [
      `Stop ${name}?`,
      "Stop",
      `${what} will be stopped. You can start the worker again later.`,
    ],
    delete: [
      `Delete ${name}?`,
      "Delete",
      spec.processes
        ? "All processes of the app will be stopped, and its history will be deleted."
        : `${what} will be stopped, and the worker's history will be deleted.`,
    ],
  }[pendingAction] as [string, string, string];
  return (
    <Confirm title={title} action={action} onConfirm={onConfirm} onClose={onClose}>
      <p>{text}</p>
    </Confirm>
  );
}
