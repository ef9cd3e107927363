// Writes one snapshot of this server. It offers a worker's data only if every path of that worker's
// record was on disk before and after restic ran, and is in the snapshot.

import { constants, existsSync } from "node:fs";
import { lstat, open, readdir, writeFile } from "node:fs/promises";
import { dirname } from "node:path";
import { errorText } from "../../base/error-text.ts";
import { OperationError } from "../../base/operation-error.ts";
import { systemTreeDisk as disk } from "../../io/disk/tree-disk.ts";
import { isWithin } from "../../scheduler/shared/kept-data/written-files.ts";
import type { CheckPosition } from "../../scheduler/shared/model/backups.ts";
import type { DataRecord } from "../../scheduler/shared/model/kept-data.ts";
import { lastSettingsPath } from "./backup-settings.ts";
import { type CollectedData, collectData, inspectData, reservedPatterns } from "./collect-data.ts";
import { collectHome, homeOwner, listHomes } from "./collect-homes.ts";
import { literalPattern, type Repository, type SavedSnapshot, type Writer } from "./repository.ts";
import type { Server } from "./server.ts";
import { temporaryFolder } from "./server-files.ts";
import { type Manifest, manifestPath } from "./snapshot-data.ts";
import { saveAndVerify, type VerifiedBackup } from "./verify-backup.ts";

export interface SaveOptions {
  /** The workers whose data this server holds, each with its record if that is known. */
  readonly records: ReadonlyMap<string, DataRecord | undefined>;
  /** The names of the cluster's apps, as far as they are known. */
  readonly apps?: readonly string[];
  readonly tags: readonly string[];
  readonly position: CheckPosition | undefined;
}

export interface SaveDependencies {
  readonly repository: Repository;
  readonly writer: Writer;
  /** The server's settings and certificates. Missing paths are skipped. */
  readonly settingsPaths: readonly string[];
  /** Undefined on a server without a member. */
  readonly saveStore: ((path: string) => Promise<unknown>) | undefined;
}

export interface SavedFiles extends VerifiedBackup {
  readonly data: ReadonlyMap<string, CollectedData>;
  /** The size of the store, or undefined if the snapshot does not have it. */
  readonly storeBytes: number | undefined;
}

/**
 * Adds to `problems` whatever leaves the snapshot incomplete, even if it rejects later. The id in the
 * result is valid only if it adds none.
 */
export async function saveFiles(
  server: Server,
  options: SaveOptions,
  { repository, writer, settingsPaths, saveStore }: SaveDependencies,
  problems: string[],
): Promise<SavedFiles> {
  const { agent, files } = server;
  const startedAt = Date.now();
  await using _ = await temporaryFolder(files.saved);
  const { data, offered, tags } = await collectAll(server, options, writer, problems);
  const homes = await collectHomes(server, options, { data, tags }, writer, problems);
  const storeBytes = await saveStore?.(files.store).then(
    async () => (await lstat(files.store)).size,
    (error) => void problems.push(`the store was not saved: ${errorText(error)}`),
  );
  if (storeBytes !== undefined) tags.push("store");
  const settings = [...settingsPaths, files.identity].filter(existsSync);
  const workers = Object.fromEntries([...data].map(([name, { entries }]) => [name, entries]));
  await writeFile(
    manifestPath(files),
    `${JSON.stringify({ workers, settings } satisfies Manifest)}\n`,
  );

  // Files that no record names are saved too, but are never offered.
  const hasKept = (await disk.statEntry(files.kept))?.isDirectory();
  const roots = [...settings, files.saved, ...(hasKept ? [files.kept] : [])];
  const entries = Object.values(workers).flatMap(Object.values);
  const elsewhere = entries.filter((path) => !roots.some((root) => isWithin(path, root)));
  const excluded = [
    lastSettingsPath,
    ...reservedPatterns(files.kept),
    ...reservedPatterns("").map((name) => `${literalPattern(files.kept)}/*${name}`),
    ...[...data.values()].flatMap((it) => it.excluded),
  ];
  const words = [
    `--host=${agent}`,
    ...[...tags, "manifest"].map((tag) => `--tag=${tag}`),
    ...excluded.map((pattern) => `--exclude=${pattern}`),
    ...new Set([...roots, ...elsewhere]),
  ];
  const verified = await saveAndVerify(repository, words, writer, options.position);

  const common = [manifestPath(files), ...(storeBytes === undefined ? [] : [files.store])];
  const contents = { data, offered, homes, common, startedAt };
  await checkSnapshot(server, options, verified, contents, { repository, writer }, problems);
  return { ...verified, data, storeBytes };
}

interface Contents {
  readonly data: Map<string, CollectedData>;
  /** The workers whose kept data the snapshot's tags offer, and the apps whose homes they offer. */
  readonly offered: readonly string[];
  readonly homes: readonly string[];
  /** The files without which the snapshot is useless. */
  readonly common: readonly string[];
  readonly startedAt: number;
}

/** Corrects the tags of a snapshot that lacks some of its contents. */
async function checkSnapshot(
  server: Server,
  options: SaveOptions,
  verified: VerifiedBackup,
  { data, offered, homes, common, startedAt }: Contents,
  { repository, writer }: Pick<SaveDependencies, "repository" | "writer">,
  problems: string[],
): Promise<void> {
  const required = (worker: string) => data.get(worker)?.required ?? [];
  const entriesOf = (worker: string) => Object.values(data.get(worker)?.entries ?? {});
  const owners = [...offered, ...homes.map(homeOwner)];
  const paths = [...common, ...owners.flatMap((it) => [...entriesOf(it), ...required(it)])];
  const types = await repository.listEntries(verified.id, [...new Set(paths.map(dirname))]);
  const unread = await findUnread(verified, startedAt, writer);
  if (unread.length > 0) problems.push("some files could not be read");
  const changes: string[] = [];
  const findAbsent = (owner: string) =>
    entriesOf(owner).find((path) => types.get(path) !== "dir") ??
    required(owner).find((path) => !types.has(path));
  const hasUnread = (owner: string) =>
    unread.some((path) => entriesOf(owner).some((it) => isWithin(path, it)));
  for (const app of homes) {
    // `portal destroy` removes a home, which is no failure.
    if (findAbsent(homeOwner(app))) {
      if (entriesOf(homeOwner(app)).some(existsSync))
        problems.push(`the snapshot lacks the home directory of ${app}`);
      changes.push(`--remove=home=${app}`);
      data.delete(homeOwner(app));
    } else if (hasUnread(homeOwner(app))) changes.push(`--add=partial=${app}`);
  }
  for (const worker of offered) {
    const absent = findAbsent(worker);
    const { problem } = await inspectData(server, worker, options.records.get(worker));
    if (absent && !problem) writer.warn(`${absent} has been moved or deleted during the backup`);
    if (absent || problem) {
      problems.push(problem ?? `the snapshot lacks a kept path of ${worker}`);
      changes.push(`--remove=data=${worker}`);
    } else if (hasUnread(worker)) changes.push(`--add=partial=${worker}`);
  }
  if (changes.length > 0) await repository.write(["tag", ...changes, verified.id], writer);
  const absent = common.find((path) => !types.has(path));
  if (absent) throw new OperationError(`the snapshot lacks ${absent}`);
}

/** What remains of a worker with missing data is collected too, so that restic can retrieve it. */
async function collectAll(
  server: Server,
  options: SaveOptions,
  writer: Writer,
  problems: string[],
) {
  const data = new Map<string, CollectedData>();
  const offered: string[] = [];
  const tags = [...options.tags];
  for (const [worker, record] of options.records) {
    try {
      const { paths, problem } = await inspectData(server, worker, record);
      if (problem) problems.unshift(problem);
      if (paths.length === 0) continue;
      const collected = await collectData(server.files, worker, paths);
      data.set(worker, collected);
      if (!problem) offered.push(worker);
      for (const link of collected.outsideLinks)
        writer.warn(
          `the link ${link} is saved, but not the files that it leads to. To back them up, move them into a kept path, which may be on a volume`,
        );
      tags.push(...reportCopies(worker, collected, writer, problems));
    } catch (error) {
      writer.warn(`the data of ${worker} was not saved: ${errorText(error)}`);
      problems.push(`the data of ${worker} was not saved`);
    }
  }
  return { data, offered, tags: [...tags, ...offered.map((worker) => `data=${worker}`)] };
}

/** Adds the homes to `data` and `tags`, and returns their apps. */
async function collectHomes(
  { files }: Server,
  { apps = [] }: SaveOptions,
  { data, tags }: { data: Map<string, CollectedData>; tags: string[] },
  writer: Writer,
  problems: string[],
): Promise<string[]> {
  const saved: string[] = [];
  for (const app of await listHomes(files, apps)) {
    try {
      const collected = await collectHome(files, app);
      if (!collected) continue;
      data.set(homeOwner(app), collected);
      saved.push(app);
      tags.push(`home=${app}`, ...reportCopies(app, collected, writer, problems));
    } catch (error) {
      writer.warn(`the home directory of ${app} was not saved: ${errorText(error)}`);
      problems.push(`the home directory of ${app} was not saved`);
    }
  }
  return saved;
}

/** Reports how the copies of a worker's databases have gone, and returns the tags that say so. */
function reportCopies(
  worker: string,
  { notices, failures }: CollectedData,
  writer: Writer,
  problems: string[],
): string[] {
  for (const notice of notices) writer.warn(notice);
  if (failures.length === 0) return [];
  writer.warn(`a database of ${worker} is damaged or was not copied:\n${failures.join("\n")}`);
  problems.push(`a database of ${worker} is damaged or was not copied`);
  return [`partial=${worker}`];
}

/**
 * Returns the files that restic has failed to read, apart from those that a running app has deleted
 * since restic listed them. Such a file is still absent, or has been created again and is readable.
 */
async function findUnread({ unread }: SavedSnapshot, startedAt: number, writer: Writer) {
  const paths: string[] = [];
  for (const { path, message } of unread) {
    const wasDeleted = await isNewAndReadable(path, startedAt).catch(
      ({ code }) => code === "ENOENT" || code === "ENOTDIR",
    );
    if (!wasDeleted && paths.push(path) <= 20) writer.warn(`cannot read ${path}: ${message}`);
  }
  return paths;
}

async function isNewAndReadable(path: string, since: number): Promise<boolean> {
  const stats = await lstat(path);
  if (stats.ctimeMs < since) return false;
  if (stats.isDirectory()) await readdir(path);
  if (!stats.isFile()) return true;
  const file = await open(path, constants.O_NOFOLLOW | constants.O_NONBLOCK);
  for await (const _ of file.createReadStream({ end: stats.size }));
  return true;
}
