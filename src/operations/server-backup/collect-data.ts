// Decides which files stand for a worker's kept data in a snapshot, and makes the copies that take
// the place of some. snapshot-data.ts describes the result, and reads it.

import { constants } from "node:fs";
import { chown, mkdir, open, stat, writeFile } from "node:fs/promises";
import { basename, dirname, join } from "node:path";
import { withCaseTag } from "../../io/disk/letter-case.ts";
import { freeBytesIn } from "../../io/disk/no-space.ts";
import { systemTreeDisk as disk } from "../../io/disk/tree-disk.ts";
import {
  describeMissingPaths,
  inspectKeptData,
  type KeptPath,
  type Replacement,
} from "../../scheduler/shared/kept-data/kept-inventory.ts";
import {
  entryName,
  keptFolder,
  reservedPrefix,
} from "../../scheduler/shared/kept-data/kept-layout.ts";
import { hasPlacement } from "../../scheduler/shared/kept-data/place-restored-data.ts";
import { journalSuffixes } from "../../scheduler/shared/kept-data/written-files.ts";
import type { DataRecord } from "../../scheduler/shared/model/kept-data.ts";
import { copyDatabases, type DatabaseCopies, moveCopy } from "./copy-databases.ts";
import { findOutsideLinks } from "./outside-links.ts";
import { literalPattern } from "./repository.ts";
import type { Server } from "./server.ts";
import { type ServerFiles, temporaryFolder } from "./server-files.ts";

export interface CollectedData {
  /** The directory that restic must save for each entry of kept/WORKER/. */
  readonly entries: Record<string, string>;
  /** The patterns of the files that restic must skip. */
  readonly excluded: string[];
  /** The files that the snapshot must have, apart from the entries. */
  readonly required: string[];
  /** The copies, by their paths relative to kept/WORKER/. */
  readonly copies: { readonly path: string; readonly bytes: number }[];
  /** The databases that are damaged, or are saved as they are because they could not be copied. */
  readonly failures: string[];
  readonly notices: string[];
  /** Some of the links whose targets are not saved. */
  readonly outsideLinks: string[];
}

/** Returns the worker's kept paths, and the cause and remedies if its record promises more. */
export async function inspectData(
  { agent, files }: Server,
  worker: string,
  record: DataRecord | undefined,
): Promise<{ paths: KeptPath[]; problem: string | undefined }> {
  if (await hasPlacement(disk, files.agentFolder, worker)) {
    const problem = `a restore of ${worker} was interrupted, and agent ${agent} has yet to complete or undo it`;
    return { paths: [], problem };
  }
  const inventory = await inspectKeptData(disk, files.agentFolder, worker, record);
  return { paths: inventory.paths, problem: describeMissingPaths(worker, agent, inventory) };
}

/** Writes the copies into `files.saved`, which must exist. */
export async function collectData(
  files: ServerFiles,
  worker: string,
  paths: readonly KeptPath[],
): Promise<CollectedData> {
  const data: CollectedData = {
    ...{ entries: {}, excluded: [], required: [] },
    ...{ copies: [], failures: [], notices: [], outsideLinks: [] },
  };
  const copies = join(files.databases, withCaseTag(worker));
  const home = (await disk.realPath(files.agentFolder)) ?? files.agentFolder;
  for (const kept of paths) {
    const { path, replacement } = kept;
    const isInPlace = kept.directory === join(keptFolder(home, worker), kept.name);
    const own = isInPlace ? join(keptFolder(files.agentFolder, worker), kept.name) : kept.directory;
    const name = entryName(path, (replacement ?? kept).isFile);
    const target = join(copies, name);
    const { replaced, failures, notices } = replacement
      ? await copyReplacement(files, { worker, path, replacement }, target)
      : await copyDatabases({ worker, directory: own }, target, files);
    const file = join(own, basename(path));
    let entry = replacement?.path ?? own;
    if (replacement?.isFile) {
      // The journals of the abandoned file must not be restored beside the new one.
      if (kept.isFile) replaced.push(...["", ...journalSuffixes].map((suffix) => file + suffix));
      entry = await makeHolder(join(files.saved, "holders", withCaseTag(worker), name), own);
    } else if (!replacement && kept.isFile && !replaced.includes(file)) {
      if (await disk.statEntry(file)) data.required.push(file);
    }
    data.entries[name] = entry;
    data.excluded.push(...replaced.map(literalPattern), ...reservedPatterns(own));
    data.failures.push(...failures);
    data.notices.push(...notices);
  }
  data.copies.push(...(await listCopies(copies)));
  data.required.push(...data.copies.map(({ path }) => join(copies, path)));
  const directories = paths.flatMap(({ directory, replacement }) =>
    replacement?.isFile ? [] : (replacement?.path ?? directory),
  );
  // The search for databases has already reported a tree that cannot be walked.
  data.outsideLinks.push(...(await findOutsideLinks(directories, home).catch(() => [])));
  return data;
}

export async function listCopies(folder: string): Promise<CollectedData["copies"]> {
  const copies: CollectedData["copies"] = [];
  await disk.walkTree(folder, (path, stats) => {
    if (stats.isFile()) copies.push({ path, bytes: stats.size });
    return true;
  });
  return copies;
}

/** Matches the staged and rescued files in a directory, and the file system's own directory. */
export function reservedPatterns(directory: string): string[] {
  return [`${reservedPrefix}*`, "lost+found"].map((name) => `${literalPattern(directory)}/${name}`);
}

/**
 * Fills `target` with the copies for a replacement. A single file is always copied, because restic
 * can only save it under its own name and directory.
 */
async function copyReplacement(
  files: ServerFiles,
  { worker, path, replacement }: { worker: string; path: string; replacement: Replacement },
  target: string,
): Promise<DatabaseCopies> {
  const { release, isFile } = replacement;
  const found = join(files.saved, "found");
  await using _ = await temporaryFolder(found);
  const result = await copyDatabases({ worker, directory: release, only: path }, found, files);
  const to = isFile ? join(target, basename(path)) : target;
  await mkdir(dirname(to), { recursive: true });
  if (await disk.exists(join(found, path))) await moveCopy(join(found, path), to);
  else if (isFile)
    await disk.withEntry(release, path, async (entry) => {
      await copyFile(entry, to, replacement.path);
      for (const suffix of result.failures.length > 0 ? journalSuffixes : [])
        if (await disk.statEntry(entry + suffix))
          await copyFile(entry + suffix, to + suffix, replacement.path + suffix);
    });
  return result;
}

/** Reads through one descriptor, so the app may rename another version over the file meanwhile. */
async function copyFile(entry: string, to: string, shown: string): Promise<void> {
  const file = await open(entry, constants.O_NOFOLLOW | constants.O_NONBLOCK).catch(() => {});
  try {
    const stats = await file?.stat();
    if (!file || !stats?.isFile()) throw new Error(`${shown} has been moved during the backup`);
    if ((await freeBytesIn(dirname(to))) < stats.size * 1.2)
      throw new Error(`the disk has no room for a copy of ${shown}`);
    const contents = file.createReadStream({ end: stats.size });
    await writeFile(to, contents, { mode: stats.mode & 0o777 });
    await chown(to, stats.uid, stats.gid);
  } finally {
    await file?.close();
  }
}

/** Creates an empty directory with the owner of `like`, into which a restore moves a copy. */
async function makeHolder(path: string, like: string): Promise<string> {
  const { uid, gid } = await stat(like);
  await mkdir(path, { recursive: true, mode: 0o700 });
  await chown(path, uid, gid);
  return path;
}
