// Replaces a worker's kept data on this machine, and pins the worker to it.
//
// The workers that use the data run until the new data is staged. They are then stopped for a few
// renames and one write to the store. Every outcome ends in `settleRestore`, which the agent calls
// instead if this process dies.
//
// A restore of only the home directory writes no record, because that would pin the worker. It takes
// effect when its journal is removed.

import { errorText } from "../../../base/error-text.ts";
import { InterruptedError, OperationError } from "../../../base/operation-error.ts";
import { type ClusterState, readClusterState } from "../../planner/state/cluster-state.ts";
import type { Author, Changed } from "../../shared/changes/worker-changes.ts";
import {
  describeContract,
  findReplacements,
  inspectKeptData,
} from "../../shared/kept-data/kept-inventory.ts";
import { entryName, pathOfEntry } from "../../shared/kept-data/kept-layout.ts";
import {
  finishPlacement,
  type HomeStaging,
  hasPlacement,
  listStaged,
  placeRestoredData,
  requireMounted,
  type Staging,
  undoPlacement,
} from "../../shared/kept-data/place-restored-data.ts";
import { createRescueFolder } from "../../shared/kept-data/rescue-folders.ts";
import {
  noteRestore,
  type RestoreSite,
  settleRestore,
} from "../../shared/kept-data/settle-restore.ts";
import type { DataRecord } from "../../shared/model/kept-data.ts";
import { keys } from "../../shared/model/keys.ts";
import { appOf } from "../../shared/model/names.ts";
import { putJson, unchangedKey } from "../../shared/store/store.ts";
import { requireUnused, usersOfData } from "./change-data.ts";

export interface ReplaceDataOptions extends RestoreSite {
  readonly agent: string;
  readonly identity: string;
  /** A value that no other restore has. */
  readonly id: string;
}

export interface ReplaceDataDependencies {
  readonly author: Author;
  /** Cancels the restore until the placing begins. */
  readonly signal?: AbortSignal | undefined;
  /** Fills and syncs the areas of `prepareStaging`. */
  stage(): Promise<Staging | HomeStaging>;
  /** Throws if the cluster's state forbids the restore. */
  check(cluster: ClusterState): void;
  /** Resolves when the workers have stopped. */
  stop(workers: string[], cluster: ClusterState): Promise<void>;
  /** Runs when the files are in place, before the restore takes effect. */
  beforeCommit?(): Promise<void>;
}

export interface ReplaceDataResult {
  /** Undefined if the data has been replaced. Otherwise the old data is in place. */
  readonly failure?: OperationError;
  /** The real directories that have the replaced data. */
  readonly rescued: readonly string[];
  /** The starts of the workers that were stopped for the restore. They may not be ready yet. */
  readonly started: readonly Changed[];
}

const maxAttempts = 5;

/**
 * The caller must hold the lock, and must have settled any earlier restore of the worker. Rejects with
 * an OperationError if the workers may still be stopped, because the store or the disk keeps failing.
 */
export async function replaceData(
  options: ReplaceDataOptions,
  dependencies: ReplaceDataDependencies,
): Promise<ReplaceDataResult> {
  const { disk, dataFolder, worker } = options;
  const { author, signal, stage, check, stop } = dependencies;
  let step: "staging" | "stopping" | "committing" = "staging";
  let rescued: string[] = [];
  let isHomeRestored = false;
  let failure: OperationError | undefined;
  try {
    await noteRestore(options, []);
    const staging = await stage();
    const before = await readClusterState(author.store);
    check(before);
    const running = usersOfData(before, worker).filter(
      (name) => before.workers.get(name)?.written?.value.stopped === false,
    );
    await noteRestore(options, running);
    signal?.throwIfAborted();
    step = "stopping";
    if (running.length > 0) await stop(running, before);
    const cluster = await readClusterState(author.store);
    const unused = requireUnused(cluster, worker);
    signal?.throwIfAborted();
    const placed = await placeOverKeptData(
      options,
      staging,
      author.now(),
      ownRecord(cluster, options),
    );
    rescued = placed.rescued;
    if (placed.contract) {
      await dependencies.beforeCommit?.();
      step = "committing";
      await commit(options, dependencies, placed.contract, unused);
    } else if ((await author.store.commit(unused, [])).committed) {
      await finishPlacement(disk, dataFolder, worker).finally(async () => {
        isHomeRestored = !(await hasPlacement(disk, dataFolder, worker));
      });
    }
  } catch (error) {
    failure = explain(error, worker, signal);
  }
  try {
    // This needs no store, which may be what has failed.
    if (step !== "committing") await undoPlacement(disk, dataFolder, worker);
    const { isRestored, started } = await settleRestore(options, author);
    // A write whose reply was lost has taken effect all the same.
    if (isRestored || isHomeRestored) return { rescued, started };
    return { failure: failure ?? changedMeanwhile(worker), rescued: [], started };
  } catch (error) {
    if (failure && step === "staging") return { failure, rescued: [], started: [] };
    const cause = failure?.message ?? `Cannot finish the restore of ${worker}: ${errorText(error)}`;
    const other = failure && !cause.includes(errorText(error)) ? ` (${errorText(error)})` : "";
    throw new OperationError(
      `${cause}\n${worker} may still be stopped${other}`,
      `the agent starts it, with either all old or all restored data, as soon as the store and the disk work. Check \`portal status --app ${appOf(worker)}\`, or repeat this command then`,
    );
  }
}

/**
 * Places staged data, which also wins over the files with which the worker has replaced its links.
 * Returns the fields that describe any kept data in the store. `finishPlacement` or `undoPlacement`
 * must follow. Pass `record` only if it pins the worker to this machine.
 */
export async function placeOverKeptData(
  { disk, dataFolder, worker, id }: RestoreSite & { readonly id: string },
  staging: Staging | HomeStaging,
  now: number,
  record?: DataRecord,
) {
  const startRescue = async (near: string) => {
    const folder = await createRescueFolder(disk, { dataFolder, group: worker, near, now });
    return (await disk.realPath(folder)) ?? folder;
  };
  if (!staging.areas) {
    const placement = { dataFolder, worker, id, staging, replacements: [] };
    const { rescued } = await placeRestoredData(disk, placement, startRescue);
    return { rescued, contract: undefined };
  }
  const before = await inspectKeptData(disk, dataFolder, worker, record);
  const restored = (await listStaged(disk, staging)).map(pathOfEntry);
  const replacements = [];
  // The inventory omits the replacements of a path that is missing.
  for (const path of restored)
    for (const found of await findReplacements(disk, dataFolder, before.ledger, path))
      replacements.push({ ...found, name: entryName(path, found.isFile) });
  const placement = { dataFolder, worker, id, staging, replacements };
  const { rescued } = await placeRestoredData(disk, placement, startRescue);
  const formerPaths = [...restored, ...before.paths.map(({ path }) => path)];
  const unpinned = { agent: "", identity: "", formerPaths };
  const after = await inspectKeptData(disk, dataFolder, worker, unpinned);
  const contract = await describeContract(disk, dataFolder, worker, after);
  // The record must not describe a bare mount point, because the worker would start on it.
  await requireMounted(disk, staging.areas);
  return { rescued, contract };
}

/** Returns the worker's data record if it names this machine. */
export function ownRecord(
  { data }: ClusterState,
  { worker, identity }: Pick<ReplaceDataOptions, "worker" | "identity">,
): DataRecord | undefined {
  return data.get(worker)?.identity === identity ? data.get(worker) : undefined;
}

/** An agent may update the record at any time, so a conflict alone is no reason to give up. */
async function commit(
  { worker, agent, identity, id }: ReplaceDataOptions,
  { author: { store }, check }: ReplaceDataDependencies,
  contract: Partial<DataRecord>,
  unused: ReturnType<typeof requireUnused>,
): Promise<void> {
  const key = keys.data(worker);
  for (let attempt = 0; attempt < maxAttempts; attempt++) {
    const [entry] = (await store.readKeys([key])).entries;
    const cluster = await readClusterState(store);
    check(cluster);
    const pin = cluster.data.get(worker);
    if (pin?.restoreId === id) return;
    const replaces = pin?.identity === identity ? pin.replaces : pin?.identity;
    const write = putJson(key, { agent, identity, replaces, restoreId: id, ...contract });
    if ((await store.commit([unchangedKey(key, entry), ...unused], [write])).committed) return;
  }
  throw changedMeanwhile(worker);
}

function changedMeanwhile(worker: string): OperationError {
  return new OperationError(`${worker} was changed during the restore`, "repeat the command");
}

function explain(error: unknown, worker: string, signal?: AbortSignal): OperationError {
  if (signal?.aborted || error instanceof InterruptedError)
    return new InterruptedError(`The restore of ${worker} was interrupted`);
  const { code, hint } = error as { code?: unknown; hint?: string };
  const text = errorText(error).replace(/^Cannot/, "cannot");
  const remedy =
    code === "ENOSPC" || code === "EDQUOT" ? "free space, and repeat the command" : hint;
  return new OperationError(`The restore of ${worker} has failed: ${text}`, remedy);
}
