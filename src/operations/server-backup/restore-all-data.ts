// Restores the kept data and the home directories of all workers for `portal setup --restore`, while no service runs.

import { errorText } from "../../base/error-text.ts";
import { OperationError } from "../../base/operation-error.ts";
import { systemTreeDisk as disk } from "../../io/disk/tree-disk.ts";
import type { Host } from "../../io/process/system-host.ts";
import { placeOverKeptData } from "../../scheduler/commands/data/replace-data.ts";
import { readClusterState } from "../../scheduler/planner/state/cluster-state.ts";
import { undoPlacement } from "../../scheduler/shared/kept-data/place-restored-data.ts";
import { dataRecordSchema } from "../../scheduler/shared/model/kept-data.ts";
import { prefixes } from "../../scheduler/shared/model/keys.ts";
import { recordOf } from "../../scheduler/shared/store/record.ts";
import { putJson, type Store, unchangedEntry } from "../../scheduler/shared/store/store.ts";
import { homesIn, type Snapshot, workersIn } from "./repository.ts";
import { dumpMarkerOf, type giveToApp } from "./server-files.ts";
import { listKeptData, type SnapshotSource } from "./snapshot-data.ts";
import { stageKeptData } from "./stage-kept-data.ts";

export interface PlacedData {
  /** The kept paths of each worker whose data is in place. */
  readonly paths: Record<string, string[]>;
  /** Sentences for the user. */
  readonly notes: string[];
}

/**
 * Leaves the placements unfinished, so that a repeated command can undo them and choose another
 * backup. With `allowDamaged`, it places damaged databases and omits the data that it cannot read.
 */
export async function placeAllData(
  source: SnapshotSource,
  allowDamaged: boolean,
  dependencies: { readonly host: Host; readonly giveToApp: typeof giveToApp },
): Promise<PlacedData> {
  const { snapshot, files } = source;
  const placed: PlacedData = { paths: {}, notes: [] };
  for (const worker of workersToPlace(snapshot)) {
    const site = { disk, dataFolder: files.agentFolder, worker, id: snapshot.short_id };
    try {
      const hasData = workersIn(snapshot).data.includes(worker);
      const names = hasData ? await listKeptData(source, worker) : [];
      const { staging, damaged, unchecked } = await stageKeptData(
        source,
        worker,
        names,
        dependencies.giveToApp,
      );
      const damage = `a database is damaged: ${damaged.slice(0, 5).join(", ")}`;
      if (damaged.length > 0 && !allowDamaged) throw new OperationError(damage);
      const { rescued, contract } = await placeOverKeptData(site, staging, Date.now());
      if (contract) {
        await dependencies.host.write(dumpMarkerOf(files, worker), "");
        placed.paths[worker] = contract.paths ?? [];
      }
      if (damaged.length > 0) placed.notes.push(`In the data of ${worker}, ${damage}`);
      placed.notes.push(...unchecked);
      for (const folder of rescued)
        placed.notes.push(
          `This server had files of ${worker}, which may be newer. They are in ${folder}`,
        );
    } catch (error) {
      await undoPlacement(disk, files.agentFolder, worker);
      const problem = `Cannot restore the data of ${worker}: ${errorText(error).replace(/^Cannot/, "cannot")}`;
      if (!allowDamaged)
        throw new OperationError(
          problem,
          "fix that and repeat the command, or choose an earlier backup with --to. --allow-damaged restores whatever this backup still has",
        );
      placed.notes.push(`${problem}. Try \`sudo portal data restore ${worker} --to TIME\``);
    }
  }
  return placed;
}

/** Lists the workers whose kept data or home directory the snapshot has. */
export function workersToPlace(snapshot: Snapshot): string[] {
  return [...new Set([...workersIn(snapshot).data, ...homesIn(snapshot)])];
}

/**
 * The restored records describe the disks of the lost server, so its volumes would count as not
 * mounted here. The agent describes this server's disks once it starts. A path that the worker kept
 * and the backup lacks stays promised, so the worker does not start without it.
 */
export async function resetDataRecords(
  store: Store,
  identity: string,
  placed: PlacedData["paths"],
): Promise<void> {
  const { workers } = await readClusterState(store);
  for (const entry of (await store.read([prefixes.data])).entries) {
    const worker = entry.key.slice(prefixes.data.length);
    const record = recordOf(dataRecordSchema, entry);
    if (record?.identity !== identity) continue;
    const { agent, replaces, isDeleting, directory, filled } = record;
    // Agents up to release 0.4.0, which wrote no `filled`, also listed stray files.
    const keep = workers.get(worker)?.written?.value.spec.keep;
    const promised = (record.paths ?? []).filter((path) => filled || keep?.includes(path));
    const own = Object.hasOwn(placed, worker) ? (placed[worker] ?? []) : [];
    const paths = [...new Set([...promised, ...own])].sort();
    const next = { agent, identity, replaces, isDeleting, directory, paths, filled: [] };
    if (!(await store.commit([unchangedEntry(entry)], [putJson(entry.key, next)])).committed)
      return resetDataRecords(store, identity, placed);
  }
}
