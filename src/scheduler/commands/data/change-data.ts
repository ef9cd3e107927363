// Changes the record that pins a worker to the machine with its data.

import { agentOf, type ClusterState, readClusterState } from "../../planner/state/cluster-state.ts";
import type { Author } from "../../shared/changes/worker-changes.ts";
import { ControlError } from "../../shared/model/control-error.ts";
import { type DataRecord, dataRecordSchema } from "../../shared/model/kept-data.ts";
import { keys } from "../../shared/model/keys.ts";
import { recordOf } from "../../shared/store/record.ts";
import { type Condition, putJson, unchangedEntry, unchangedKey } from "../../shared/store/store.ts";
import { noSuchAgent } from "../cluster/drain-agent.ts";

/** `move` and `forget` touch no files. For `delete`, the agent removes the files and the record. */
export type DataChange =
  | { readonly action: "delete" | "forget" }
  | { readonly action: "move"; readonly agent: string };

/** Returns a description of the change. Rejects while a worker may be using the data. */
export async function changeData(
  { store, by, events }: Author,
  name: string,
  change: DataChange,
): Promise<string> {
  for (;;) {
    const [entry] = (await store.readKeys([keys.data(name)])).entries;
    const record = entry && recordOf(dataRecordSchema, entry);
    if (!record) {
      const hint = "`portal worker data` lists all kept data";
      throw new ControlError("not-found", `"${name}" has no kept data`, { hint });
    }
    const cluster = await readClusterState(store);
    const conditions = [unchangedEntry(entry), ...requireUnused(cluster, name)];
    const [next, text] = applyChange(cluster, record, change);
    const write = next ? putJson(entry.key, next) : { delete: entry.key };
    if (!(await store.commit(conditions, [write])).committed) continue;
    await events.write([{ kind: "change", worker: name, message: `${name}: ${text} (by ${by})` }]);
    return text;
  }
}

function applyChange(
  { agents }: ClusterState,
  record: DataRecord,
  change: DataChange,
): [DataRecord | undefined, string] {
  const agent = change.action === "move" ? change.agent : record.agent;
  const identity = agents.get(agent)?.record?.identity;
  if (change.action === "delete") {
    if (identity === record.identity)
      return [{ ...record, isDeleting: true }, `deleting the data on agent ${agent}`];
    throw new ControlError(
      "conflict",
      `Cannot delete the data: its agent ${agent} is offline or was reinstalled`,
      {
        hint: "if the machine is gone, use `portal worker data forget NAME`",
      },
    );
  }
  if (record.isDeleting && agents.get(record.agent)?.record?.identity === record.identity) {
    throw new ControlError("conflict", `Cannot ${change.action} the data: it is being deleted`);
  }
  if (change.action === "forget")
    return [undefined, `no longer pinned to agent ${agent}; no files were deleted`];
  if (identity === undefined) throw noSuchAgent(agent);
  // Without `paths`, the record promises nothing, so the agent accepts the data as it finds it.
  const formerPaths = record.paths ?? record.formerPaths;
  return [
    { agent, identity, formerPaths },
    `pinned to agent ${agent}; no files were copied or deleted`,
  ];
}

/** Lists the owner of kept data and the workers that share it. */
export function usersOfData({ workers }: ClusterState, owner: string): string[] {
  const sharing = [...workers.values()].filter((it) => it.written?.value.spec.dataOf === owner);
  return [owner, ...sharing.map(({ name }) => name)];
}

/** Returns the conditions under which the users of the data stay stopped. */
export function requireUnused(cluster: ClusterState, owner: string): Condition[] {
  const { workers, agents } = cluster;
  return usersOfData(cluster, owner).map((name) => {
    const { written, slots } = workers.get(name) ?? {};
    const isRunning = [...(slots?.values() ?? [])].some((slot) => agents.has(agentOf(slot)));
    if (!isRunning && written?.value.stopped !== false)
      return unchangedKey(keys.worker(name), written?.entry);
    throw new ControlError("conflict", `Cannot change the data: ${name} has not stopped`, {
      hint: written
        ? `run \`portal worker stop ${name} --wait\` first`
        : "try again when its instances have exited",
    });
  });
}
