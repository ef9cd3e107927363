// Builds a member's database from a file in etcd's format, such as a leader's snapshot or a backup.
// The file is validated as it is read, and corruption is reported as a StatusError that gives its
// location.

import { copyRange, emptyBytes, latin1Bytes } from "../../../base/bytes.ts";
import { Status, StatusError } from "../../../base/status.ts";
import type { Disk } from "../../../io/disk/disk.ts";
import type { Clock } from "../../../io/time/clock.ts";
import { TimeSlicer } from "../../../io/time/time-slicer.ts";
import { Lease } from "../../../wire/generated/lease.ts";
import type { Member } from "../../../wire/generated/rpc.ts";
import { memberJson } from "../../../wire/member-json.ts";
import { AuthKey, decodeRole, decodeUser, maxNameBytes } from "../../auth/auth-rows.ts";
import { LeaseKeyRows } from "../../lease/lease-key-rows.ts";
import { StoreImporter } from "../../mvcc/import-export/store-importer.ts";
import type { StoreMetadata } from "../../mvcc/tables/meta-table.ts";
import type { Backend } from "../../storage/backend.ts";
import { BboltFile } from "../../storage/bbolt/bbolt-file.ts";
import { MetaKey } from "../apply/state-machine.ts";
import { confStateOf, encodeConfState } from "../membership/conf-state.ts";
import { Membership } from "../membership/membership.ts";
import { type MemberRows, type Row, readMemberRows } from "./member-rows.ts";
import { bumpedRevision, checkStartRevision } from "./revision-limits.ts";
import {
  authTables,
  Bucket,
  damagedRow,
  decodeNumber,
  decodeRevision,
  encodeRevision,
  MetaRow,
  memberKey,
  parseConfState,
  revisionOfKey,
} from "./schema.ts";
import type { SnapshotPoint } from "./snapshot-files.ts";

export interface BuildDatabaseDependencies {
  readonly disk: Disk;
  /** Path of the etcd database file. A trailing SHA-256 hash is ignored. */
  readonly path: string;
  /** The empty database to fill. The caller makes it durable by closing and syncing it. */
  readonly backend: Backend;
  readonly clock: Clock;
  /**
   * The log position that the leader sent the file for. It overrides the position in the file,
   * which must not be ahead of it. Defaults to the position in the file.
   */
  readonly point?: SnapshotPoint;
  /**
   * Changes to make when a backup is restored as a new cluster. Cannot be combined with `point`.
   */
  readonly edit?: DatabaseEdit;
  readonly signal?: AbortSignal;
  /** Receives the number of bytes that have been read from the file. */
  readonly onProgress?: ((bytes: number) => void) | undefined;
}

export interface DatabaseEdit {
  /** The log position at which the new cluster starts. */
  readonly point: SnapshotPoint;
  /** The members that replace those in the file. The list of removed members is cleared. */
  readonly members: readonly Member[];
  /** Amount to add to the revision. If it is not 0, all history is also marked as compacted. */
  readonly bumpRevision: number;
}

/**
 * Limit on the rows of a bucket that is loaded into memory. It is far above any real number of
 * members or alarms.
 */
const maxSmallBucketRows = 100_000;

/** Imports the whole file and resolves to the log position of the new database. */
export async function buildDatabase(
  dependencies: BuildDatabaseDependencies,
): Promise<SnapshotPoint> {
  const { disk, path, backend, clock, edit, signal } = dependencies;
  const file = await BboltFile.open({ disk, path });
  try {
    const pace = new TimeSlicer(clock, signal);
    const leases = new Set<bigint>();
    const leaseKeys = new LeaseKeyRows();
    const importer = new StoreImporter(backend, {
      pause: () => pace.rest(),
      leaseKeys: {
        has: (id) => leases.has(id),
        add: (id, key) => leaseKeys.add(id, key),
        remove: (id, key) => leaseKeys.remove(id, key),
      },
    });
    const lastChange = revisionOfKey(await file.lastKey(Bucket.key));
    // A follower accepts its leader's state at any revision. Rejecting it would only cost the
    // cluster a member.
    if (!dependencies.point) checkStartRevision(lastChange);
    const { marks, point } = await readMeta(file, dependencies);
    const lastRevision = Math.max(lastChange, marks.scheduledCompaction);
    const bumped = edit?.bumpRevision ? bumpedRevision(lastRevision, edit.bumpRevision) : undefined;
    await importLeases(file, importer, leases, pace);
    await importHistory(file, importer, pace, dependencies.onProgress);
    // As etcdutl does, record the bumped revision as a history row without a key.
    if (bumped && importer.add(encodeRevision(bumped), Buffer.alloc(0), 0, 0))
      await importer.write();
    for (const table of authTables) {
      for await (const [key, value] of rowsOf(file, table)) {
        checkAuthRow(table, key, value);
        await importer.put(table, key, value);
      }
    }
    const { members, alarms } = readMemberRows({
      alarm: await smallBucket(file, Bucket.alarm),
      cluster: await smallBucket(file, Bucket.cluster),
      members: edit ? membersOf(edit) : await smallBucket(file, Bucket.members),
      members_removed: edit ? [] : await smallBucket(file, Bucket.membersRemoved),
    } satisfies MemberRows);
    const put = (key: string, value: Uint8Array) => importer.put("meta", latin1Bytes(key), value);
    await put(MetaKey.members, members);
    await put(MetaKey.alarms, alarms);
    await put(MetaKey.term, Buffer.from(String(point.term)));
    // A database restored by etcdutl lists the old cluster's voters until the next membership
    // change. Like etcd, derive the configuration from the members instead.
    const confState =
      edit || dependencies.point ? point.confState : confStateOf(new Membership(members).list());
    await put(MetaKey.confState, encodeConfState(confState));
    await importer.finish({ ...marks, scheduledCompaction: bumped ?? marks.scheduledCompaction });
    return { ...point, confState };
  } finally {
    await file.close();
  }
}

async function readMeta(
  file: BboltFile,
  { point: expected, edit }: Pick<BuildDatabaseDependencies, "point" | "edit">,
): Promise<{ readonly marks: StoreMetadata; readonly point: SnapshotPoint }> {
  const row = (name: string) => file.get(Bucket.meta, Buffer.from(name));
  const number = async (name: string): Promise<number> => {
    const bytes = await row(name);
    return bytes ? decodeNumber(bytes, name) : 0;
  };
  const revision = async (name: string): Promise<number> => {
    const bytes = await row(name);
    return bytes ? decodeRevision(bytes, name) : -1;
  };
  const confState = await row(MetaRow.confState);
  const own: SnapshotPoint = {
    index: await number(MetaRow.consistentIndex),
    term: await number(MetaRow.term),
    confState: parseConfState(confState ? confState.toString() : "{}"),
  };
  if (expected && own.index > expected.index) {
    throw new StatusError(
      Status.DATA_LOSS,
      `The snapshot was sent for log index ${expected.index}, but its database file is at index ${own.index}`,
    );
  }
  const point = edit?.point ?? expected ?? own;
  const finishedCompaction = await revision(MetaRow.finishedCompaction);
  const scheduledCompaction = await revision(MetaRow.scheduledCompaction);
  const marks = {
    consistentIndex: point.index,
    revision: 1, // The importer raises this to match the history rows.
    finishedCompaction,
    scheduledCompaction: Math.max(finishedCompaction, scheduledCompaction),
  };
  return { marks, point };
}

async function importHistory(
  file: BboltFile,
  importer: StoreImporter,
  pace: TimeSlicer,
  onProgress: BuildDatabaseDependencies["onProgress"],
): Promise<void> {
  // Nearly all keys have the same length, and copying one is faster than creating a view of it.
  let key = emptyBytes;
  for await (const { bytes, bounds, count } of file.scan(Bucket.key, undefined, onProgress)) {
    for (let i = 0; i < 3 * count; i += 3) {
      const keyStart = bounds[i] as number;
      const keyEnd = bounds[i + 1] as number;
      if (key.length !== keyEnd - keyStart) key = Buffer.allocUnsafe(keyEnd - keyStart);
      copyRange(bytes, keyStart, keyEnd, key, 0);
      if (importer.add(key, bytes, keyEnd, bounds[i + 2] as number)) await importer.write();
    }
    await pace.rest();
  }
}

function membersOf({ members }: DatabaseEdit): Row[] {
  return members.map((member) => [memberKey(member.ID), Buffer.from(memberJson(member))]);
}

async function importLeases(
  file: BboltFile,
  importer: StoreImporter,
  leases: Set<bigint>,
  pace: TimeSlicer,
): Promise<void> {
  for await (const [key, value] of rowsOf(file, Bucket.lease)) {
    if (key.length !== 8) throw damagedRow(`${Bucket.lease} ${key.toString("hex")}`);
    leases.add(idOf(key, value));
    await importer.put("lease", key, value);
    await pace.rest();
  }
}

function idOf(key: Buffer, value: Buffer): bigint {
  try {
    const { ID } = Lease.decode(value);
    if (ID === key.readBigInt64BE(0)) return ID;
  } catch {
    // Reported as a damaged row below.
  }
  throw damagedRow(`${Bucket.lease} ${key.toString("hex")}`);
}

async function smallBucket(file: BboltFile, name: string): Promise<Row[]> {
  const rows: Row[] = [];
  for await (const row of rowsOf(file, name)) {
    rows.push(row);
    if (rows.length > maxSmallBucketRows) throw damagedRow(`${name}: too many`);
  }
  return rows;
}

/** Yields copies of the rows of a bucket. */
async function* rowsOf(file: BboltFile, bucket: string): AsyncGenerator<Row> {
  for await (const batch of file.scan(bucket)) {
    for (let i = 0; i < batch.count; i++) {
      yield [Buffer.from(batch.key(i)), Buffer.from(batch.value(i))];
    }
  }
}

/**
 * Validates auth rows while a snapshot is imported. AuthStore later loads them without checking.
 *
 * Throws a StatusError if the row cannot be decoded or its name is too long to store.
 */
function checkAuthRow(table: (typeof authTables)[number], key: Buffer, value: Buffer): void {
  if (key.length > maxNameBytes) {
    throw new StatusError(
      Status.FAILED_PRECONDITION,
      `The database file cannot be imported: a name in its bucket ${table} is longer than ${maxNameBytes} bytes. Remove that user or role in etcd first.`,
    );
  }
  if (table === "auth") {
    if (key.equals(AuthKey.revision)) decodeNumber(value, key.toString());
  } else if (nameIn(table, value) !== key.toString()) {
    throw damagedRow(`${table} ${key.toString().slice(0, 40)}`);
  }
}

/** Returns the user or role name in a row, or undefined if the row cannot be decoded. */
function nameIn(table: "authUsers" | "authRoles", value: Buffer): string | undefined {
  try {
    return table === "authUsers" ? decodeUser(value).name : decodeRole(value).name;
  } catch {
    return undefined;
  }
}
