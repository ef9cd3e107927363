// Changes a worker and shows a toast with an Undo button. The undo fails if the worker has been
// changed again since.

import type { WorkerView } from "../../../scheduler/commands/api/api.ts";
import { request } from "../lib/request.ts";
import { showToast, showUndoToast } from "../lib/toasts.ts";

type Verb = "scale" | "restart" | "stop" | "start" | "roll-back" | "replace";

export function workerUrl(name: string): string {
  return `/manage/workers/${encodeURIComponent(name)}`;
}

/** Applies `verb` to the worker and shows `done` in a toast. Rejects with a RequestFailure. */
export async function changeWorker(
  before: WorkerView,
  verb: Verb,
  done: string,
  body: object = {},
): Promise<void> {
  const { name, spec } = before;
  const send = (what: Verb, fields: object) =>
    what === "replace"
      ? request<WorkerView>("PUT", workerUrl(name), fields)
      : request<WorkerView>("POST", `${workerUrl(name)}/${what}`, fields);
  const { revision: expectedRevision } = await send(verb, body);
  if (verb === "restart") return showToast(done);
  showUndoToast(
    done,
    `Reverted the change to ${name}`,
    () => {
      if (verb === "scale") return send(verb, { count: spec.count, expectedRevision });
      if (verb === "stop") return send("start", { expectedRevision });
      if (verb === "start") return send("stop", { expectedRevision });
      return send("replace", { ...spec, expectedRevision });
    },
    workerUrl(name),
  );
}
