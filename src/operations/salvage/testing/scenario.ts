// Builds data directories from a list of commands on a MemoryDisk. The model is an undamaged store
// in memory that applies the same commands.

import { latin1 } from "../../../base/bytes.ts";
import { SlabAllocator } from "../../../base/encoding/slab-allocator.ts";
import { Random } from "../../../base/random.ts";
import { MemoryDisk } from "../../../io/testing/memory-disk.ts";
import { systemClock as clock } from "../../../io/time/clock.ts";
import { encodeCommand } from "../../../store/member/apply/command.ts";
import { CommandField } from "../../../store/member/apply/command-field.ts";
import { MetaKey } from "../../../store/member/apply/state-machine.ts";
import { buildDatabase } from "../../../store/member/snapshot/build-database.ts";
import { appendHash, verifyFileHash } from "../../../store/member/snapshot/file-hash.ts";
import { writeDatabaseFile } from "../../../store/member/snapshot/write-database-file.ts";
import { Store } from "../../../store/mvcc/store.ts";
import { checkTables } from "../../../store/mvcc/tables/check-tables.ts";
import type { Entry } from "../../../store/raft/types.ts";
import type { TableName } from "../../../store/storage/backend.ts";
import { filterBytesFor } from "../../../store/storage/lsm/format/bloom-filter.ts";
import { decodeManifest } from "../../../store/storage/lsm/format/manifest.ts";
import { LsmDatabaseFiles } from "../../../store/storage/lsm/lsm-database-files.ts";
import { MemoryBackend } from "../../../store/storage/memory-backend.ts";
import { tinyTuning } from "../../../store/storage/testing/tiny-tuning.ts";
import { Wal } from "../../../store/wal/wal.ts";
import { KeyValue } from "../../../wire/generated/kv.ts";
import { ConfChange } from "../../../wire/generated/raft.ts";
import * as rpc from "../../../wire/generated/rpc.ts";
import { memberJson } from "../../../wire/member-json.ts";
import { checkDatabase } from "../../backup/check-database.ts";
import { Replayer } from "../../backup/replayer.ts";
import { salvage } from "../salvage.ts";

const codecs = {
  put: rpc.PutRequest,
  deleteRange: rpc.DeleteRangeRequest,
  txn: rpc.TxnRequest,
  compaction: rpc.CompactionRequest,
  leaseGrant: rpc.LeaseGrantRequest,
  leaseRevoke: rpc.LeaseRevokeRequest,
  alarm: rpc.AlarmRequest,
  authEnable: rpc.AuthEnableRequest,
  authUserAdd: rpc.AuthUserAddRequest,
  authUserDelete: rpc.AuthUserDeleteRequest,
  authUserGrantRole: rpc.AuthUserGrantRoleRequest,
  authRoleAdd: rpc.AuthRoleAddRequest,
  authRoleGrantPermission: rpc.AuthRoleGrantPermissionRequest,
};

export interface DirectoryOptions {
  /** The entries after which the store is flushed. By default, that is only the last. */
  readonly flushes?: readonly number[];
  /** The log starts after this entry. */
  readonly logAfter?: number;
  /** Compacts all runs, so that the database has no earlier state to return to. */
  readonly isMerged?: boolean;
  /** An entry that the member rolls back, as it does when the entry needs a damaged block. */
  readonly skipped?: number;
}

export class Scenario {
  readonly random: Random;
  readonly disk: MemoryDisk;
  readonly model = new Replayer(Store.open({}, { backend: new MemoryBackend() }));
  readonly entries: Entry[] = [];
  /** The keys that each entry has changed, by index. */
  readonly changed = new Map<number, string[]>();
  term = 2;
  readonly #memory = new SlabAllocator();
  #files = 0;

  constructor(seed = 1) {
    this.random = new Random(seed);
    this.disk = new MemoryDisk(seed);
    this.model.store.onEvents = ({ events }) =>
      void this.changed.set(
        this.index,
        events.map((one) => one.keyText),
      );
    const context = Buffer.from(
      memberJson(rpc.Member.fromPartial({ ID: 1n, peerURLs: ["http://127.0.0.1:1"] })),
    );
    this.#append({
      type: 1,
      term: 1,
      data: ConfChange.encode({ type: 0, nodeId: 1n, context }).finish(),
    });
  }

  get index(): number {
    return this.entries.length;
  }

  run(name: keyof typeof codecs, request: object, user = "root"): void {
    const codec = codecs[name] as typeof rpc.PutRequest;
    const bytes = codec.encode(codec.fromPartial(request)).finish();
    const { headerBytes } = this.model.auth.infoOf(user);
    const data = encodeCommand(
      CommandField[name],
      1,
      this.index,
      bytes,
      0,
      bytes.length,
      this.#memory,
      headerBytes,
    );
    this.#append({ type: 0, term: this.term, data });
  }

  put(key: string, value: string): void {
    this.run("put", { key: Buffer.from(key), value: Buffer.from(value) });
  }

  enableAuth(): void {
    const perm = { permType: 2, key: Buffer.from("k1"), rangeEnd: Buffer.from("k3") };
    for (const name of ["root", "app"]) {
      this.run("authRoleAdd", { name });
      this.run("authUserAdd", { name, options: { noPassword: true } });
      this.run("authUserGrantRole", { user: name, role: name });
    }
    this.run("authRoleGrantPermission", { name: "app", perm });
    this.run("authEnable", {});
  }

  async backup(disk = this.disk): Promise<string> {
    const path = `/backup-${this.#files++}`;
    await this.model.store.flush(this.index);
    await writeDatabaseFile({ snapshot: this.model.store.snapshot(), disk, path, clock });
    await appendHash(disk, path);
    return path;
  }

  async writeDirectory(dataDir: string, options: DirectoryOptions = {}): Promise<void> {
    const { flushes = [this.index], logAfter = 0, isMerged } = options;
    const { disk } = this;
    await disk.makeFolder(`${dataDir}/member`);
    const backend = await new LsmDatabaseFiles(tinyTuning, { disk }).open(`${dataDir}/member/db`);
    const store = Store.open({ compactionBatchLimit: 8 }, { backend });
    const replayer = new Replayer(store);
    for (const entry of this.entries.slice(0, Math.max(...flushes))) {
      if (entry.index !== options.skipped) replayer.apply(entry);
      else store.setMeta(MetaKey.skippedEntries, Buffer.from(String(entry.index)));
      if (!flushes.includes(entry.index)) continue;
      await store.flush(entry.index);
      for (
        let steps = isMerged ? 1000 : this.random.pick([6, 100]);
        steps > 0 && store.compactionStep();
        steps--
      )
        await new Promise(setImmediate);
    }
    if (isMerged) await backend.defragment();
    await store.close();
    const wal = await Wal.create(
      { folder: `${dataDir}/member/wal`, nodeId: 1n, clusterId: 1n, segmentBytes: 8192 },
      { disk },
    );
    const last = this.entries[logAfter - 1];
    if (last)
      await wal.saveSnapshot({ index: last.index, term: last.term, confState: Buffer.alloc(0) });
    for (const entry of this.entries.slice(logAfter))
      await wal.append([entry], { term: entry.term, vote: 1n, commit: entry.index - 1 }, true);
    await wal.close();
  }

  /** Returns a table's SSTables, newest first. */
  sstables(dataDir: string, table: TableName) {
    const { id, version } = decodeManifest(this.disk.bytesOf(`${dataDir}/member/db`), "");
    return version[table]
      .flatMap((run) => run.segments)
      .map((one) => {
        const end = one.rootOffset + one.rootBytes + filterBytesFor(one.rows);
        return {
          ...one,
          path: `${dataDir}/member/tables/${id}/${one.file}`,
          start: end - one.bytes,
          end,
        };
      });
  }

  flip(path: string, at: number): void {
    const bytes = Buffer.from(this.disk.bytesOf(path));
    if (at < bytes.length) bytes[at] = (bytes[at] as number) ^ (1 << this.random.below(8));
    this.disk.replace(path, bytes);
  }

  /** Salvages the directories, and verifies and restores the result. */
  async salvage(dataDirs: readonly string[], backupPaths: readonly string[] = []) {
    const { disk } = this;
    const folder = `/out-${this.#files++}`;
    const members = dataDirs.map((dataDir) => ({ dataDir }));
    const backups = backupPaths.map((path) => ({ name: path, path }));
    const result = await salvage({ members, backups, folder }, disk);
    await verifyFileHash(disk, result.path, false);
    await checkDatabase(disk, result.path);
    const backend = new MemoryBackend();
    await buildDatabase({ disk, path: result.path, backend, clock });
    checkTables(backend);
    return { ...result, restored: new Replayer(Store.open({}, { backend })) };
  }

  #append(fields: Omit<Entry, "index">): void {
    const entry = { ...fields, index: this.index + 1 };
    this.entries.push(entry);
    this.model.apply(entry);
  }
}

export function keysOf({ store }: Replayer, revision = 0) {
  const result = store.range({ key: Buffer.of(0), rangeEnd: Buffer.of(0), revision });
  if ("error" in result) throw new Error(`revision ${revision} is ${result.error}`);
  const decoded = result.kvs.map((bytes) => KeyValue.decode(bytes));
  return new Map(
    decoded.map(({ key, value, ...rest }) => [latin1(key), { value: latin1(value), ...rest }]),
  );
}
