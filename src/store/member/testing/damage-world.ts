// A MemberWorld with the real LSM tree, whose blocks tests can find and damage.

import type { MemoryDisk } from "../../../io/testing/memory-disk.ts";
import { type Backend, type TableName, tableNames } from "../../storage/backend.ts";
import { filterBytesFor } from "../../storage/lsm/format/bloom-filter.ts";
import type { LsmBackend } from "../../storage/lsm/lsm-backend.ts";
import { LsmDatabaseFiles } from "../../storage/lsm/lsm-database-files.ts";
import type { Tuning } from "../../storage/lsm/tuning.ts";
import type { MemberReplica } from "../replica/member-replica.ts";
import { MemberWorld } from "./member-world.ts";

export interface Block {
  readonly table: TableName;
  readonly path: string;
  readonly start: number;
  readonly end: number;
  /** Whether it is a Bloom filter block or the root of an index. */
  readonly isRedundant: boolean;
}

export class DamageWorld extends MemberWorld {
  tuning: Partial<Tuning> = { blockBytes: 128, indexCacheBytes: 65_536, dataCacheBytes: 65_536 };
  /** The errors with which any of the world's replicas has failed. */
  readonly failures: Error[] = [];

  get backend(): LsmBackend {
    return this.replica.store.backend as LsmBackend;
  }

  override async open(): Promise<MemberReplica> {
    const clock = {
      now: () => this.clock.now(),
      wallNow: () => this.clock.wallNow(),
      setTimer: (ms: number, callback: () => void) => this.clock.setTimer(ms, callback),
    };
    const { disk, logger } = this;
    const replica = await super.open(new LsmDatabaseFiles(this.tuning, { disk, clock, logger }));
    replica.onFatal = (error) => this.failures.push(error);
    return replica;
  }

  override async crash(): Promise<void> {
    await this.backend.versions.freeze();
    await super.crash();
  }

  flush(): Promise<number> {
    return this.replica.store.flush(this.replica.appliedIndex);
  }

  /** Lists the blocks of a sound database, oldest run first. */
  blocks(tables: readonly TableName[] = tableNames): Block[] {
    return blocksOf(this.backend, this.disk, tables);
  }

  /** Durably flips a bit in the middle of a range. A second call undoes that. */
  flip({ path, start, end }: Pick<Block, "path" | "start" | "end">): Promise<void> {
    const at = (start + end) >> 1;
    return this.overwrite(path, at, Buffer.of(this.disk.bytesOf(path).readUInt8(at) ^ 4));
  }

  async overwrite(path: string, at: number, bytes: Buffer): Promise<void> {
    const file = await this.disk.open(path, "read-write-durable");
    await file.write(bytes, 0, bytes.length, at);
    await file.close();
  }

  truncate(path: string, bytes: number): void {
    this.disk.replace(path, Buffer.from(this.disk.bytesOf(path).subarray(0, bytes)));
  }
}

/** Lists the blocks of a database whose block lengths are sound, oldest run first. */
export function blocksOf(
  backend: Backend,
  disk: MemoryDisk,
  tables: readonly TableName[],
): Block[] {
  const { current, folder } = (backend as LsmBackend).versions;
  const blocks: Block[] = [];
  for (const table of tables) {
    for (const one of current[table].toReversed().flatMap((run) => run.segments)) {
      const path = `${folder}/${one.file}`;
      const last = one.rootOffset + one.rootBytes + filterBytesFor(one.rows);
      for (let start = last - one.bytes, end = 0; start < last; start = end) {
        end = start + disk.bytesOf(path).readUInt32BE(start);
        const isRedundant = start >= one.rootOffset + (one.height > 0 ? 0 : 1);
        blocks.push({ table, path, start, end, isRedundant });
      }
    }
  }
  return blocks;
}

/** Durably zeroes the contents of a block, also for the files that are open. */
export function zeroBlock(disk: MemoryDisk, { path, start, end }: Block): void {
  disk.edit(path, (bytes) => Buffer.from(bytes).fill(0, start + 4, end));
}
