// Brings a restore of one worker's data to its end, whether the command has failed or was killed.
//
//     restores/WORKER.json    exists during a restore, and lists the workers that it has stopped
//
// A restore takes effect when the store's data record gets its `restoreId`. That write follows the
// placing of the last file. With it, the restored data stays. Without it, the old data returns. The
// disk cannot decide this alone, because the same write can make another server give up its copy.

import { join } from "node:path";
import { z } from "zod";
import { parseJsonObject } from "../../../base/encoding/try-parse-json.ts";
import { makeDurableFolder, syncFolderIfPossible } from "../../../io/disk/durable-folder.ts";
import { withCaseTag, withoutCaseTag } from "../../../io/disk/letter-case.ts";
import { readTextFile, writeTextFile } from "../../../io/disk/text-file.ts";
import type { TreeDisk } from "../../../io/disk/tree-disk.ts";
import { inStopOrder } from "../changes/apply-workers.ts";
import { type Author, type Changed, stopWorker } from "../changes/worker-changes.ts";
import { dataRecordSchema } from "../model/kept-data.ts";
import { keys } from "../model/keys.ts";
import { workerRecordSchema } from "../model/records.ts";
import { recordOf, textOf } from "../store/record.ts";
import { type Store, unchangedEntry } from "../store/store.ts";
import {
  finishPlacement,
  readPlacementId,
  restoresFolder,
  undoPlacement,
} from "./place-restored-data.ts";

/** The restore of one worker's data on one agent. */
export interface RestoreSite {
  readonly disk: TreeDisk;
  readonly dataFolder: string;
  readonly worker: string;
}

/** The command holds this lock while it restores, and the agent while it settles a restore. */
export const restoreLockPath = "/run/portal-restore.lock";

const noteSchema = z.object({ stopped: z.array(z.string()) });

/** Records the restore durably. Call it before staging anything, and before stopping `stopped`. */
export async function noteRestore(site: RestoreSite, stopped: readonly string[]): Promise<void> {
  await makeDurableFolder(site.disk, restoresFolder(site.dataFolder), site.dataFolder);
  await writeTextFile(site.disk, notePath(site), JSON.stringify({ stopped }), { durable: true });
}

/** Lists the workers whose restore is in progress, or was interrupted. */
export async function listRestores(disk: TreeDisk, dataFolder: string): Promise<string[]> {
  const names = await disk.list(restoresFolder(dataFolder));
  return names.filter((it) => it.endsWith(".json")).map((it) => withoutCaseTag(it.slice(0, -5)));
}

/**
 * Leaves the data wholly old or wholly new, and starts the workers that the restore has stopped.
 * `isRestored` is true if this call has made the restored data final. The caller must hold the lock.
 * If this rejects, it must be repeated.
 */
export async function settleRestore(site: RestoreSite, author: Author) {
  const { disk, dataFolder, worker } = site;
  const id = await readPlacementId(disk, dataFolder, worker);
  const isRestored = id !== undefined && (await isCommitted(author.store, worker, id));
  await (isRestored ? finishPlacement : undoPlacement)(disk, dataFolder, worker);
  const text = await readTextFile(disk, notePath(site));
  const names = noteSchema.safeParse(parseJsonObject(text)).data?.stopped ?? [];
  const stopped: string[] = [];
  for (const name of names) {
    const [entry] = (await author.store.readKeys([keys.worker(name)])).entries;
    if (entry && recordOf(workerRecordSchema, entry)?.stopped) stopped.push(name);
  }
  const started: Changed[] = [];
  for (const name of stopped.length > 0 ? (await inStopOrder(author.store, stopped)).reverse() : [])
    started.push(await stopWorker(author, name, false));
  if (text !== undefined) {
    // A note that returned after a power cut would start workers that the user has stopped since.
    await disk.remove(notePath(site));
    await syncFolderIfPossible(disk, restoresFolder(dataFolder));
  }
  return { isRestored, started };
}

/** The restore's write may still be in flight. Writing the record again defeats its condition. */
async function isCommitted(store: Store, worker: string, id: string): Promise<boolean> {
  for (;;) {
    const [entry] = (await store.readKeys([keys.data(worker)])).entries;
    if (!entry) return false;
    if (recordOf(dataRecordSchema, entry)?.restoreId === id) return true;
    const rewrite = { put: entry.key, value: textOf(entry) };
    if ((await store.commit([unchangedEntry(entry)], [rewrite])).committed) return false;
  }
}

function notePath({ dataFolder, worker }: RestoreSite): string {
  return join(restoresFolder(dataFolder), `${withCaseTag(worker)}.json`);
}
