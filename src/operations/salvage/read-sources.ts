// Copies what is readable in data directories and backups into the workspace.

import { join } from "node:path";
import { emptyBytes } from "../../base/bytes.ts";
import { OperationError } from "../../base/operation-error.ts";
import { Status, StatusError } from "../../base/status.ts";
import type { Disk } from "../../io/disk/disk.ts";
import { withFile } from "../../io/disk/with-file.ts";
import { systemClock as clock } from "../../io/time/clock.ts";
import { buildDatabase } from "../../store/member/snapshot/build-database.ts";
import { checkArchiveContents } from "../../store/member/snapshot/check-archive-contents.ts";
import { databasePath, nextDatabasePath } from "../../store/member/snapshot/database-swap.ts";
import { verifyFileHash } from "../../store/member/snapshot/file-hash.ts";
import { snapshotFormatOf } from "../../store/member/snapshot/snapshot-format.ts";
import { readMetadata } from "../../store/mvcc/tables/meta-table.ts";
import { type Backend, type TableName, tableNames } from "../../store/storage/backend.ts";
import { DatabaseDamagedError } from "../../store/storage/errors.ts";
import { inspectArchive } from "../../store/storage/lsm/archive.ts";
import {
  correctedManifest,
  decodeManifest,
  type Manifest,
} from "../../store/storage/lsm/format/manifest.ts";
import { type SortedRun, type Version, versionOf } from "../../store/storage/lsm/format/version.ts";
import { tablesFolderOf } from "../../store/storage/lsm/version-set.ts";
import { readAroundErrors } from "../../store/wal/scan-log.ts";
import { type Gap, soundRows } from "./damaged-sstable.ts";
import { Source, type SourceOptions } from "./source.ts";
import { type RowEdit, rowsOf, type Workspace, writeRows } from "./workspace.ts";

export interface BackupFile {
  /** The backup's name in messages. */
  readonly name: string;
  readonly path: string;
  /** Increments advance the keys, but not the log index that the file records. */
  readonly hasIncrements?: boolean;
}

/**
 * Resolves to the states that a data directory holds, and adds its damage to `notes`. If a recent
 * commit is damaged, that includes the state before it, from which the log can be replayed.
 */
export async function readDirectory(
  dataDir: string,
  workspace: Workspace,
  notes: Set<string>,
): Promise<Source[]> {
  const sources: Source[] = [];
  for (const pathIn of [databasePath, nextDatabasePath]) {
    const path = pathIn(join(dataDir, "member"));
    if (pathIn === nextDatabasePath && !(await workspace.disk.exists(path))) continue;
    const manifest = readManifest(await readFile(workspace.disk, path), path, notes);
    if (!manifest) continue;
    const folder = tablesFolderOf(path, manifest.id);
    let damagedCommit = Number.POSITIVE_INFINITY;
    const copy = (version: Version) =>
      copyVersion(dataDir, folder, version, workspace, (table, run, file) => {
        notes.add(`${join(folder, file)} has lost rows of the table "${table}"`);
        if (run.isFresh) damagedCommit = Math.min(damagedCommit, commitOf(run));
      });
    sources.push(await copy(manifest.version));
    // The L0 runs of all tables are compacted together, so all other runs predate every L0 run.
    const isEarlier = (run: SortedRun) => !run.isFresh || commitOf(run) < damagedCommit;
    const earlier = versionOf((table) => manifest.version[table].filter(isEarlier));
    if (!Number.isFinite(damagedCommit)) continue;
    const source = await copy(earlier);
    // An import takes several commits, and only its last one records an index.
    if (source.index) sources.push(source);
    else await workspace.remove(source.backend);
  }
  return sources;
}

/** Verifies and imports a snapshot or an archive. */
export async function readBackup(
  { name, path, hasIncrements }: BackupFile,
  workspace: Workspace,
): Promise<Source> {
  const { disk } = workspace;
  const backend = await workspace.create();
  try {
    const format = await snapshotFormatOf(disk, path);
    await verifyFileHash(disk, path, false);
    if (format === "etcd") await buildDatabase({ disk, path, backend, clock });
    else {
      await inspectArchive({ disk, path }, checkArchiveContents);
      await backend.readArchive?.(path);
    }
  } catch (error) {
    if (!(error instanceof StatusError) || error.code === Status.RESOURCE_EXHAUSTED) throw error;
    const reason = error instanceof DatabaseDamagedError ? error.finding : error.message;
    throw new OperationError(`cannot use ${name}: ${reason}`, "pass another backup, or none");
  }
  const index = readMetadata(backend).consistentIndex;
  const options: SourceOptions = {
    name,
    kind: "backup",
    minIndex: hasIncrements ? index : undefined,
  };
  const source = new Source(options, backend);
  // finish-draft.ts explains how an incomplete snapshot is marked.
  return source.memberIds.length > 0
    ? source
    : new Source({ ...options, valuesUpTo: index }, backend);
}

async function copyVersion(
  name: string,
  folder: string,
  version: Version,
  workspace: Workspace,
  onGap: (table: TableName, run: SortedRun, file: string) => void,
): Promise<Source> {
  const backend = await workspace.create();
  const gaps = new Map(tableNames.map((table): [TableName, Gap[]] => [table, []]));
  for (const [table, found] of gaps) {
    // The importer rebuilds this table from the keys.
    if (table === "leaseKeys") continue;
    for (const run of version[table].toReversed()) {
      for (const sstable of run.segments) {
        const file = await readFile(workspace.disk, join(folder, sstable.file));
        const count = found.length;
        await writeRows(
          backend,
          table,
          soundRows(sstable, file, (gap) => found.push(gap)),
        );
        const gap = found[count];
        if (!gap) continue;
        onGap(table, run, sstable.file);
        // A chunk is rewritten only to remove changes, so those of an older copy are still true.
        if (table !== "history") await writeRows(backend, table, outdatedRows(backend, table, gap));
      }
    }
  }
  return new Source({ name, kind: "directory", gaps: (table) => gaps.get(table) ?? [] }, backend);
}

/** Yields deletes for the rows of older runs that a lost row may have overwritten or deleted. */
function* outdatedRows(backend: Backend, table: TableName, gap: Gap): Generator<RowEdit> {
  for (const span of gap.spans.list)
    for (const [key] of rowsOf(backend, table, span)) if (gap.mayHold(key)) yield [key, undefined];
}

function commitOf(run: SortedRun): number {
  return Number.parseInt(run.segments[0]?.file ?? "", 10);
}

/** A file that is lost reads as empty. Other errors, such as a denied permission, are not damage. */
function readFile(disk: Disk, path: string): Promise<Buffer> {
  return withFile(disk, path, "read", readAroundErrors).catch((error: NodeJS.ErrnoException) => {
    if (["EACCES", "EPERM", "EMFILE", "ENFILE", "ENOMEM", undefined].includes(error.code))
      throw error;
    return emptyBytes;
  });
}

function readManifest(bytes: Buffer, path: string, notes: Set<string>): Manifest | undefined {
  for (const isRetry of [false, true]) {
    try {
      const manifest = decodeManifest(isRetry ? correctedManifest(bytes) : bytes, path);
      if (isRetry) notes.add(`${path} is damaged, and was corrected from its checksum`);
      return manifest;
    } catch (error) {
      if (!(error instanceof DatabaseDamagedError)) throw error;
    }
  }
  notes.add(`${path} is missing or unreadable, so the tables that it lists cannot be used`);
  return undefined;
}
