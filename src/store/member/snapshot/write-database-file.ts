// Writes a member's state as an etcd database file, with the buckets of etcd 3.7. It reads a
// point-in-time view of the database in small chunks, so the member keeps serving and memory use
// does not grow with the data.

import { encodeUint64, latin1Bytes } from "../../../base/bytes.ts";
import { storageVersionIn } from "../../../base/versions.ts";
import type { Disk } from "../../../io/disk/disk.ts";
import type { Clock } from "../../../io/time/clock.ts";
import { TimeSlicer } from "../../../io/time/time-slicer.ts";
import { withoutDeadline } from "../../lease/lease.ts";
import { HistoryExport } from "../../mvcc/import-export/history-export.ts";
import { readMetadata, type StoreMetadata } from "../../mvcc/tables/meta-table.ts";
import type { BackendSnapshot, TableName, Tables } from "../../storage/backend.ts";
import { type BboltBucket, BboltWriter } from "../../storage/bbolt/bbolt-writer.ts";
import { AlarmSet } from "../apply/alarm-set.ts";
import { MetaKey } from "../apply/state-machine.ts";
import { storedConfState } from "../membership/conf-state.ts";
import { Membership } from "../membership/membership.ts";
import { encodeV2Store } from "../membership/v2-store.ts";
import { memberRows, type Row } from "./member-rows.ts";
import { authTables, Bucket, confStateJson, encodeRevision, MetaRow } from "./schema.ts";
import type { SnapshotFormat, SnapshotInfo, SnapshotPoint } from "./snapshot-files.ts";

export interface WriteDatabaseFileDependencies {
  /** The view of the database to write. The caller remains responsible for closing it. */
  readonly snapshot: BackendSnapshot;
  readonly disk: Disk;
  /** Path of the file to create, which must not exist. The file is removed if writing fails. */
  readonly path: string;
  readonly clock: Clock;
  readonly signal?: AbortSignal;
  /** Omits the cluster and storage versions. etcd refuses versions that are newer than its own. */
  readonly omitsVersions?: boolean | undefined;
  /** Overwrites the placeholder at `path`, and marks the file as this member's own (see write-at-stop.ts). */
  readonly isAtStop?: boolean;
}

export interface DatabaseFileInfo extends SnapshotInfo {
  readonly revision: number;
}

/** Bytes of history that are exported in one step. */
const stepBytes = 64 * 1024;
const stepRows = 512;

export const snapshotWriters: Readonly<
  Record<SnapshotFormat, (dependencies: WriteDatabaseFileDependencies) => Promise<DatabaseFileInfo>>
> = { etcd: writeDatabaseFile, archive: writeArchiveFile };

/**
 * Writes the file in etcd's format. Resolves when it is complete and has been synced through
 * `disk`.
 */
export async function writeDatabaseFile(
  dependencies: WriteDatabaseFileDependencies,
): Promise<DatabaseFileInfo> {
  const { snapshot, disk, path, clock, signal, omitsVersions, isAtStop = false } = dependencies;
  const writer = await BboltWriter.create({ disk, path, overwrites: isAtStop });
  try {
    const pace = new TimeSlicer(clock, signal);
    const marks = readMetadata(snapshot);
    const meta = (key: string) => snapshot.get("meta", latin1Bytes(key));
    const membership = new Membership(meta(MetaKey.members));
    const point = pointOf(snapshot);
    await writeHistory(writer, snapshot, pace);
    await copyTable(writer, "lease", snapshot, pace);
    for (const table of authTables) await copyTable(writer, table, snapshot, pace);
    const rows = memberRows(membership, new AlarmSet(meta(MetaKey.alarms)));
    if (omitsVersions) rows.cluster = [];
    for (const [name, list] of Object.entries(rows)) writeRows(writer.bucket(name), list);
    // A storage version in the file of an etcd 3.5 member would block its upgrade to 3.6.
    const hasVersion = !omitsVersions && membership.clusterVersion !== "3.5.0";
    const version = hasVersion ? storageVersionIn(membership.clusterVersion) : undefined;
    writeRows(writer.bucket(Bucket.meta), metaRows(marks, point, version, isAtStop));
    const { sizeBytes } = await writer.finish();
    return { ...point, sizeBytes, revision: marks.revision, v2Store: encodeV2Store(membership) };
  } catch (error) {
    await writer.abort().catch(() => {});
    throw error;
  }
}

/**
 * Writes an archive of the database's own files. Falls back to `writeDatabaseFile` for an in-memory
 * database.
 */
async function writeArchiveFile(
  dependencies: WriteDatabaseFileDependencies,
): Promise<DatabaseFileInfo> {
  const { snapshot, disk, path, signal } = dependencies;
  if (snapshot.writeArchive === undefined) return writeDatabaseFile(dependencies);
  const point = pointOf(snapshot);
  const { revision } = readMetadata(snapshot);
  const sizeBytes = await snapshot.writeArchive(path, signal, disk);
  return { ...point, sizeBytes, revision, isArchive: true };
}

/** Returns the log position and the Raft configuration that the database has applied. */
export function pointOf(tables: Tables): SnapshotPoint {
  const meta = (key: string) => tables.get("meta", latin1Bytes(key));
  const membership = new Membership(meta(MetaKey.members));
  return {
    index: readMetadata(tables).consistentIndex,
    term: Number(meta(MetaKey.term)?.toString() ?? 0),
    confState: storedConfState(meta(MetaKey.confState), membership.list()),
  };
}

function metaRows(
  marks: StoreMetadata,
  { index, term, confState }: SnapshotPoint,
  storageVersion: string | undefined,
  isAtStop: boolean,
): Row[] {
  const rows: Row[] = [[Buffer.from(MetaRow.confState), Buffer.from(confStateJson(confState))]];
  if (storageVersion) rows.push([Buffer.from(MetaRow.storageVersion), Buffer.from(storageVersion)]);
  if (index > 0) rows.push([Buffer.from(MetaRow.consistentIndex), encodeUint64(index)]);
  if (isAtStop) rows.push([Buffer.from(MetaRow.stopIndex), encodeUint64(index)]);
  if (term > 0) rows.push([Buffer.from(MetaRow.term), encodeUint64(term)]);
  const { finishedCompaction: finished, scheduledCompaction: scheduled } = marks;
  const mark = (name: string, revision: number) => {
    if (revision >= 0) rows.push([Buffer.from(name), encodeRevision(revision)]);
  };
  mark(MetaRow.finishedCompaction, finished);
  mark(MetaRow.scheduledCompaction, scheduled);
  return rows.sort(([a], [b]) => Buffer.compare(a, b));
}

async function writeHistory(
  writer: BboltWriter,
  snapshot: BackendSnapshot,
  pace: TimeSlicer,
): Promise<void> {
  const bucket = writer.bucket(Bucket.key);
  const history = new HistoryExport(snapshot);
  let canWriteMore = true;
  const visit = (key: Buffer, source: Buffer, start: number, end: number) => {
    canWriteMore = bucket.addRange(key, 0, key.length, source, start, end);
  };
  while (history.next(stepBytes, visit)) {
    if (!canWriteMore) await writer.drained();
    await pace.rest();
  }
}

/**
 * Copies a table into the etcd bucket of the same name. Lease rows lose their deadline, which etcd
 * does not store.
 */
async function copyTable(
  writer: BboltWriter,
  table: TableName,
  snapshot: BackendSnapshot,
  pace: TimeSlicer,
): Promise<void> {
  const bucket = writer.bucket(table);
  let start: Buffer | undefined = Buffer.alloc(0);
  while (start) {
    let rows = 0;
    let last: Buffer = start;
    snapshot.scan(table, { start, limit: stepRows }, (key, value) => {
      rows++;
      last = Buffer.concat([key, Buffer.alloc(1)]);
      const row = table === "lease" ? withoutDeadline(value) : value;
      bucket.addRange(key, 0, key.length, row, 0, row.length);
      return undefined;
    });
    start = rows < stepRows ? undefined : last;
    await writer.drained();
    await pace.rest();
  }
}

function writeRows(bucket: BboltBucket, rows: readonly Row[]): void {
  for (const [key, value] of rows) bucket.add(key, value);
}
