// Verifies a bbolt database file: every page, every row, the order of revisions, and the
// consistency of each key's revisions and versions. Corruption is reported as a BackupError that
// names the file and the location.

import { StatusError } from "../../base/status.ts";
import type { Disk } from "../../io/disk/disk.ts";
import { Bucket } from "../../store/member/snapshot/schema.ts";
import type { BboltFile, BboltSummary, Entries } from "../../store/storage/bbolt/bbolt-file.ts";
import { Permission, Role, User } from "../../wire/generated/auth.ts";
import { Lease } from "../../wire/generated/lease.ts";
import { KeyValueView } from "../../wire/key-value.ts";
import { BackupError } from "./backup-errors.ts";
import { readCompactRevision, withDatabase } from "./full-backup.ts";
import { decodeRowKey } from "./increment-format.ts";

/** A summary of a snapshot, independent of its format. */
export interface SnapshotContents {
  readonly sizeBytes: number;
  readonly revision: number;
  readonly compactRevision: number;
  readonly liveKeys: number;
  readonly leases: number;
  readonly users: number;
  readonly roles: number;
}

export interface DatabaseReport extends SnapshotContents, BboltSummary {
  readonly changes: number;
  /**
   * Number of keys attached to a lease that does not exist. Such keys never expire, in etcd or in
   * Portal.
   */
  readonly keysWithoutTheirLease: number;
}

/**
 * The state of a key after its latest change. These are sharded over `keyMaps` maps, because a Map
 * holds at most 2^24 entries.
 */
interface KeyState {
  readonly createRevision: number;
  readonly version: number;
  readonly lease: bigint;
}

const keyMaps = 256;

export function checkDatabase(disk: Disk, path: string): Promise<DatabaseReport> {
  return withDatabase(disk, path, (file) => new DatabaseCheck(path, file).run());
}

class DatabaseCheck {
  readonly #path: string;
  readonly #file: BboltFile;
  readonly #view = new KeyValueView();
  readonly #keys = Array.from({ length: keyMaps }, () => new Map<string, KeyState>());
  #main = 0;
  #sub = -1;
  #changes = 0;
  #compactRevision = 0;

  constructor(path: string, file: BboltFile) {
    this.#path = path;
    this.#file = file;
  }

  async run(): Promise<DatabaseReport> {
    const { pages, freePages, records } = await this.#file.check();
    this.#compactRevision = await readCompactRevision(this.#file);
    for await (const batch of this.#file.scan(Bucket.key)) this.#checkHistory(batch);
    const leases = await this.#readLeaseIds();
    const users = await this.#decodeAll(Bucket.authUsers, (bytes) => User.decode(bytes));
    const roles = await this.#decodeAll(Bucket.authRoles, (bytes) => {
      for (const permission of Role.decode(bytes).keyPermission) Permission.encode(permission);
    });
    let liveKeys = 0;
    let keysWithoutTheirLease = 0;
    for (const keys of this.#keys) {
      liveKeys += keys.size;
      for (const { lease } of keys.values()) {
        if (lease !== 0n && !leases.has(lease)) keysWithoutTheirLease += 1;
      }
    }
    return {
      sizeBytes: this.#file.sizeBytes,
      pages,
      freePages,
      records,
      revision: Math.max(this.#main, this.#compactRevision, 1),
      compactRevision: this.#compactRevision,
      changes: this.#changes,
      liveKeys,
      leases: leases.size,
      users,
      roles,
      keysWithoutTheirLease,
    };
  }

  #checkHistory({ bytes, bounds, count }: Entries): void {
    for (let i = 0; i < 3 * count; i += 3) {
      const [start, keyEnd, end] = [bounds[i], bounds[i + 1], bounds[i + 2]] as [
        number,
        number,
        number,
      ];
      const at = decodeRowKey(bytes, start, keyEnd);
      if (at === undefined) {
        const hex = bytes.toString("hex", start, Math.min(keyEnd, start + 40));
        throw this.#damaged(`row ${hex} in bucket "key" is not a valid revision`);
      }
      const where = `revision ${at.main}.${at.sub}`;
      const isAfter = at.main > this.#main || (at.main === this.#main && at.sub > this.#sub);
      if (!isAfter)
        throw this.#damaged(`${where} is out of order after ${this.#main}.${this.#sub}`);
      this.#main = at.main;
      this.#sub = at.sub;
      this.#changes += 1;
      if (keyEnd === end) continue; // An empty row marks a bumped revision.
      this.#checkChange(bytes, keyEnd, end, at.isTombstone, where);
    }
  }

  #checkChange(
    bytes: Buffer,
    start: number,
    end: number,
    isTombstone: boolean,
    where: string,
  ): void {
    const kv = this.#read(bytes, start, end, where);
    if (kv.keyEnd === kv.keyStart) throw this.#damaged(`${where} has no key`);
    const name = bytes.latin1Slice(kv.keyStart, kv.keyEnd);
    const keys = this.#keys[(bytes[kv.keyEnd - 1] as number) % keyMaps] as Map<string, KeyState>;
    const before = keys.get(name);
    if (isTombstone) {
      keys.delete(name);
      return;
    }
    const { createRevision, modRevision, version, lease } = kv;
    if (modRevision !== this.#main)
      throw this.#damaged(`${where} has the mismatched mod revision ${modRevision}`);
    const created = version === 1 ? modRevision : (before?.createRevision ?? createRevision);
    // Compaction may have removed the key's earlier versions.
    const isKnown = before !== undefined || this.#main > this.#compactRevision;
    const expected = before === undefined ? 1 : before.version + 1;
    const follows = !isKnown || version === expected || (before === undefined && version > 1);
    if (createRevision !== created || createRevision > modRevision || version < 1 || !follows) {
      const key = JSON.stringify(bytes.toString("utf8", kv.keyStart, kv.keyEnd).slice(0, 60));
      throw this.#damaged(
        `${where}: version ${version} of key ${key}, created at revision ${createRevision}, is inconsistent with the key's history`,
      );
    }
    keys.set(name, { createRevision, version, lease });
  }

  #read(bytes: Buffer, start: number, end: number, where: string): KeyValueView {
    try {
      return this.#view.read(bytes, start, end);
    } catch (error) {
      throw this.#damaged(`cannot decode ${where}: ${(error as Error).message}`);
    }
  }

  async #readLeaseIds(): Promise<Set<bigint>> {
    const ids = new Set<bigint>();
    await this.#eachRow(Bucket.lease, (key, value) => {
      if (key.length !== 8) throw new StatusError(15, "the lease row's key is not 8 bytes long");
      const { ID, TTL } = Lease.decode(value);
      if (ID !== key.readBigInt64BE(0) || TTL <= 0)
        throw new StatusError(15, "the lease has a mismatched ID or an invalid TTL");
      ids.add(ID);
    });
    return ids;
  }

  async #decodeAll(bucket: string, decode: (bytes: Buffer) => unknown): Promise<number> {
    let rows = 0;
    await this.#eachRow(bucket, (_key, value) => {
      decode(value);
      rows += 1;
    });
    return rows;
  }

  async #eachRow(bucket: string, visit: (key: Buffer, value: Buffer) => void): Promise<void> {
    for await (const batch of this.#file.scan(bucket)) {
      for (let i = 0; i < batch.count; i++) {
        const key = Buffer.from(batch.key(i));
        try {
          visit(key, Buffer.from(batch.value(i)));
        } catch {
          throw this.#damaged(
            `cannot decode row ${key.toString("hex").slice(0, 40)} in bucket "${bucket}"`,
          );
        }
      }
    }
  }

  #damaged(what: string): BackupError {
    return new BackupError(
      `${this.#path} is damaged: ${what}`,
      "use another copy of the file, or another backup",
    );
  }
}
