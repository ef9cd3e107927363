// Chooses the update order of the processes for which a deploy of an app names none.
//
// Many programs read their files once and then overwrite them, or lock their directory. With kept
// data, a single instance therefore stops before its successor starts. An app that is already
// deployed keeps its order instead, because its owner may rely on updates without a gap.
//
// The result is stored as an ordinary `update.order`, which planners of every release obey. Only the
// request shows whether the owner has written one, so only a deploy can point out the choice.

import { isApp, isPlaceholder, processNameOf, processSpecs } from "../../shared/model/processes.ts";
import { withEdits } from "../../shared/model/spec-edits.ts";
import type { WorkerSpec } from "../../shared/model/worker-spec.ts";
import type { CreateRequest } from "../api/worker-requests.ts";

export interface OrderHistory {
  readonly current: WorkerSpec | undefined;
  /** Whether an earlier generation had `keep`. Its paths stay kept without that setting. */
  readonly hadKeptData: boolean;
}

/** `spec` is what `request` describes, with the orders of update-defaults.ts. */
export function chooseOrders(
  spec: WorkerSpec,
  request: CreateRequest,
  { current, hadKeptData }: OrderHistory,
): { spec: WorkerSpec; orderNotes?: string[]; hasChosenOrder?: boolean } {
  const notes: string[] = [];
  if (!isApp(spec) || !(spec.keep?.length || hadKeptData)) return { spec };
  const deployed = current && !isPlaceholder(current) ? [current, ...processSpecs(current)] : [];
  let chosen = spec;
  for (const worker of [spec, ...processSpecs(spec)]) {
    const { name, kind, count, update } = worker;
    const process = worker === spec ? undefined : processNameOf(worker);
    const written = (process ? request.processes?.[process] : request)?.update?.order;
    if (written || kind !== "service" || count !== 1 || update.order === "stop-first") continue;
    const before = deployed.find((it) => it.name === name);
    if (before?.update.order === "start-first") {
      notes.push(
        `Warning: in an update, the old and the new process of ${name} use its kept data at the same time. A program that does not expect this can lose writes. Choose in the process's settings: \`update: { order: stop-first }\` prevents it and lets requests wait, and \`update: { order: start-first }\` keeps it.`,
      );
      continue;
    }
    // A process that omits `update` has the same defaults as the schema gives to an empty one.
    const { rollBack: _, rollBackWindowMs: __, ...own } = update;
    const stopFirst = { ...(process ? own : update), order: "stop-first" };
    chosen = withEdits(chosen, [
      [process ? ["processes", process, "update"] : ["update"], stopFirst],
    ]);
    if (!before)
      notes.push(
        `${name} keeps data, so each update stops it before it starts again (stop-first), and requests wait meanwhile. If two of its processes can share the data, write \`update: { order: start-first }\` in the process's settings.`,
      );
  }
  return { spec: chosen, orderNotes: notes, ...(chosen !== spec && { hasChosenOrder: true }) };
}
