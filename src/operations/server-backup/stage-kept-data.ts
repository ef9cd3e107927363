// Downloads a worker's data to the file systems on which it will be kept, and checks it there. The
// worker may run meanwhile, because nothing outside the staging directories changes.

import { stat } from "node:fs/promises";
import { basename, dirname, join, relative } from "node:path";
import { errorText } from "../../base/error-text.ts";
import { OperationError } from "../../base/operation-error.ts";
import { withCaseTag } from "../../io/disk/letter-case.ts";
import { systemTreeDisk as disk } from "../../io/disk/tree-disk.ts";
import { runProgram } from "../../io/process/run-program.ts";
import type { Host } from "../../io/process/system-host.ts";
import { findHome, homeEntry } from "../../scheduler/shared/kept-data/app-home.ts";
import { pathOfEntry } from "../../scheduler/shared/kept-data/kept-layout.ts";
import {
  type HomeStaging,
  prepareHomeStaging,
  prepareStaging,
  type Staging,
  type StagingArea,
} from "../../scheduler/shared/kept-data/place-restored-data.ts";
import { checkDatabases } from "./check-databases.ts";
import { homeOwner } from "./collect-homes.ts";
import { homesIn, type Snapshot, timeOf } from "./repository.ts";
import type { giveToApp, ServerFiles } from "./server-files.ts";
import { downloadKeptData, type SnapshotSource } from "./snapshot-data.ts";

export interface StagedData {
  readonly staging: Staging | HomeStaging;
  /** One line for each SQLite database that is damaged. */
  readonly damaged: readonly string[];
  /** One sentence for each SQLite database that could not be checked. */
  readonly unchecked: readonly string[];
  /** The kept files whose directory the backup has, but not the file. */
  readonly absent: readonly string[];
}

/** A disk with less room than this is taken for the cause of a failed download. */
const minFreeBytes = 1024 * 1024;

/**
 * Durably stages the entries `names`, and the app's home if the snapshot has it. One of them must
 * exist. The caller must finish or undo the placement, even if this rejects.
 */
export async function stageKeptData(
  source: SnapshotSource,
  worker: string,
  names: readonly string[],
  setOwner: typeof giveToApp,
): Promise<StagedData> {
  const kept = names.length > 0 ? await stageEntries(source, worker, names, setOwner) : undefined;
  if (kept && !homesIn(source.snapshot).includes(worker)) return kept;
  const { home, damaged, unchecked } = await stageHome(source, worker, setOwner);
  return {
    staging: kept ? { ...kept.staging, home } : { home },
    damaged: [...(kept?.damaged ?? []), ...damaged],
    unchecked: [...(kept?.unchecked ?? []), ...unchecked],
    absent: kept?.absent ?? [],
  };
}

async function stageHome(source: SnapshotSource, app: string, setOwner: typeof giveToApp) {
  const { files } = source;
  const home = await prepareHomeStaging(disk, files.agentFolder, app);
  const { databases } = await withStaged(home, async (staged) => {
    const downloaded = await downloadKeptData(source, homeOwner(app), staged);
    await setOwner(files, app, staged, [dirname(staged)]);
    return downloaded;
  }).catch((error) => explainFullDisk(error, home.live));
  // A user from release 0.3.0 whose home was deleted gets it back in its earlier place.
  if ((await findHome(disk, files.agentFolder, app)) !== home.live)
    throw new OperationError(`the home directory of ${app} has moved`, "repeat the command");
  const found = await checkDatabases(home.staged, databases);
  await syncArea(home);
  const shown = (path: string) => `~${path.slice(homeEntry.length)}`;
  return {
    home,
    damaged: found.damaged.map(({ path, cause }) => `${shown(path)} (${cause})`),
    unchecked: found.unchecked.map(
      ({ path, cause }) => `The database ${shown(path)} of ${app} was not checked: ${cause}`,
    ),
  };
}

async function syncArea({ live }: StagingArea): Promise<void> {
  const { exitCode, errors } = await runProgram(["sync", "--file-system", live]);
  if (exitCode !== 0) throw new OperationError(`cannot write to ${live}: ${errors}`);
}

async function stageEntries(
  source: SnapshotSource,
  worker: string,
  names: readonly string[],
  setOwner: typeof giveToApp,
) {
  const { files } = source;
  const staging = await prepareStaging(disk, files.agentFolder, worker);
  await disk.allowTraversal(files.kept);
  const [damaged, unchecked, absent]: [string[], string[], string[]] = [[], [], []];
  for (const area of staging.areas) {
    const areaOf = (name: string) => staging.areas.find(({ entry }) => entry === name);
    const own = names.filter((name) => (areaOf(name) ?? staging.areas[0]) === area);
    if (own.length === 0) continue;
    const { databases } = await withStaged(area, async (staged) => {
      const downloaded = await downloadKeptData(source, worker, staged, own);
      await setOwner(files, worker, staged, [staging.folder, area.live, dirname(staged)]);
      return downloaded;
    }).catch((error) => explainFullDisk(error, area.live));
    for (const name of own.filter((it) => it.endsWith("+")))
      if (!(await disk.statEntry(join(area.staged, name, basename(pathOfEntry(name))))))
        absent.push(pathOfEntry(name));
    const found = await checkDatabases(area.staged, databases);
    damaged.push(...found.damaged.map(({ path, cause }) => `${keptPathOf(path)} (${cause})`));
    for (const { path, cause } of found.unchecked)
      unchecked.push(`The database ${keptPathOf(path)} of ${worker} was not checked: ${cause}`);
    await syncArea(area);
  }
  return { staging, damaged, unchecked, absent };
}

export function damageError(worker: string, snapshot: Snapshot, damaged: readonly string[]) {
  const more = damaged.length > 5 ? `, and ${damaged.length - 5} more` : "";
  return new OperationError(
    `a database in the backup from ${timeOf(snapshot)} is damaged: ${damaged.slice(0, 5).join(", ")}${more}`,
    `choose an earlier backup from \`sudo portal data list ${worker}\` with --to. \`sudo portal data restore ${worker} --to ${snapshot.short_id} --allow-damaged\` restores this one as it is`,
  );
}

/**
 * Rejects if a volume for the worker's data is not mounted, because the restore would fill the disk
 * below it, and the volume would later hide the result. `known` has those that the agent has seen.
 * Also rejects if a volume is mounted deeper than a restore can leave in place.
 */
export async function requireVolumes(
  host: Host,
  files: ServerFiles,
  worker: string,
  known?: { readonly agent: string; readonly unmounted: readonly string[] },
): Promise<void> {
  const folder = join(files.kept, withCaseTag(worker));
  const entries = (await disk.list(folder).catch(() => [])).map((name) => join(folder, name));
  const refusal = (cause: string, remedy: string) =>
    new OperationError(
      `Cannot restore ${worker}: ${cause}`,
      `mount the volume, which may still have the data. If it is lost, ${remedy}, and repeat the command`,
    );
  const lines = ((await host.read("/etc/fstab")) ?? "").split("\n");
  const listed = lines.flatMap((line) => /^\s*[^#\s]\S*\s+(\/\S*[^/\s])/.exec(line)?.[1] ?? []);
  for (const path of [files.agentFolder, files.kept, folder, ...entries]) {
    const [real, target] = [await disk.realPath(path), await disk.readLink(path)];
    if (real === undefined && target !== undefined)
      throw refusal(`${path} links to ${target}, which does not exist`, "remove the link");
    if (real === undefined) continue;
    for (const escaped of listed) {
      const point = await disk.realPath(escaped.replaceAll("\\040", " "));
      const mount = await disk.mountOf(real);
      if (point && `${real}/`.startsWith(`${point}/`) && point.length > mount.length)
        throw refusal(`${point} is in /etc/fstab, but is not mounted`, "remove that line");
    }
  }
  await refuseInnerMounts(host, worker, entries);
  if (!known?.unmounted[0]) return;
  throw refusal(
    `the volume at ${known.unmounted[0]} is not mounted`,
    `mount another there, or run \`portal stop --app ${worker}\` and \`portal worker data move ${worker} ${known.agent}\``,
  );
}

/** A mount point moves with its parent, so the volume would end up among the rescued files. */
async function refuseInnerMounts(host: Host, worker: string, entries: readonly string[]) {
  const table = ((await host.read("/proc/self/mountinfo")) ?? "").split("\n");
  const decode = (_: string, octal: string) => String.fromCharCode(Number.parseInt(octal, 8));
  const points = table.map((line) => line.split(" ")[4]?.replace(/\\([0-7]{3})/g, decode));
  for (const entry of entries) {
    const real = await disk.realPath(entry);
    const inner = real && points.find((point) => point?.startsWith(`${real}/`));
    if (!inner) continue;
    throw new OperationError(
      `Cannot restore ${worker}: a volume is mounted at ${inner}, inside a kept directory`,
      "stop the app, unmount the volume and repeat the command. Then move the restored files to the volume and mount it again. A volume for a whole kept path needs none of this",
    );
  }
}

/** restic's message names its temporary paths, and not the disk. */
async function explainFullDisk(error: unknown, live: string): Promise<never> {
  if (((await disk.freeBytes?.(live)) ?? Infinity) >= minFreeBytes) throw error;
  throw new OperationError(
    `the disk is full at ${await disk.mountOf(live)}`,
    "free space there for the restored data beside the present data, and repeat the command",
  );
}

/** Converts a path below kept/WORKER/ to the one that the app uses. */
function keptPathOf(path: string): string {
  const [name = "", ...rest] = path.split("/");
  return join(name.endsWith("+") ? dirname(pathOfEntry(name)) : pathOfEntry(name), ...rest);
}

/**
 * Calls `use` with a path to the staging directory that the running app cannot divert. The app owns
 * an entry that is a volume, and could replace the directory in it with a link while root writes
 * there. The path leads through a descriptor of this process, and also works in its children.
 */
function withStaged<Result>(
  { live, staged, entry }: StagingArea,
  use: (path: string) => Promise<Result>,
): Promise<Result> {
  if (entry === undefined) return use(staged);
  return disk.withEntry(live, relative(live, staged), async (own) => {
    if ((await stat(dirname(own))).uid !== process.getuid?.())
      throw new OperationError(`the app has replaced ${dirname(staged)}`, "stop the app first");
    const path = own.replace("/proc/self/", `/proc/${process.pid}/`);
    return use(path).catch((error) => {
      throw new OperationError(errorText(error).replaceAll(path, staged), error.hint);
    });
  });
}
