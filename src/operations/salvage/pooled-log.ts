// Combines the readable entries of several members' WALs into the most recent of their logs.

import { assert } from "../../base/assert.ts";
import { emptyBytes, encodeUint64, latin1, readUint64 } from "../../base/bytes.ts";
import type { Disk } from "../../io/disk/disk.ts";
import { MetaKey, maxSkippedEntries } from "../../store/member/apply/state-machine.ts";
import { readVoteRecord } from "../../store/member/log/vote-record.ts";
import { readDoubt } from "../../store/member/repair/log/doubt-marker.ts";
import type { Entry } from "../../store/raft/types.ts";
import type { Backend } from "../../store/storage/backend.ts";
import { listSegments } from "../../store/wal/recover.ts";
import { type LogScan, type ScannedEntry, scanLog } from "../../store/wal/scan-log.ts";
import { otherHistory } from "./compare-sources.ts";
import type { Source } from "./source.ts";
import { type RowEdit, type Workspace, writeRows } from "./workspace.ts";

interface StoredLog extends LogScan {
  readonly folder: string;
  readonly backend: Backend;
  readonly firstIndex: number;
}

const entryHeaderBytes = 17;

export class PooledLog {
  readonly firstIndex: number;
  readonly lastIndex: number;
  /** Whether entries may have followed `lastIndex`. */
  readonly isEndLost: boolean;
  /** The first member's database has applied at least this entry. */
  readonly flushedIndex: number;
  /** The member that wrote the first log. */
  readonly memberId: bigint | undefined;
  readonly #logs: readonly StoredLog[];
  /** For each entry from `firstIndex` on, the number of the log that has it, or -1. */
  readonly #owners: Int16Array;
  readonly #skipped = new Set<number>();

  /** The first of `folders` belongs to the member that is being salvaged. */
  static async read(
    folders: readonly string[],
    sources: readonly Source[],
    workspace: Workspace,
  ): Promise<PooledLog> {
    const logs: StoredLog[] = [];
    for (const folder of folders) {
      const backend = await workspace.create();
      let firstIndex = Number.POSITIVE_INFINITY;
      const take = function* ({ entries }: LogScan, upTo: number): Generator<RowEdit> {
        for (const { index, term, previousTerm, type, data } of entries.values()) {
          if (index > upTo) continue;
          entries.delete(index);
          firstIndex = Math.min(firstIndex, index);
          const fields = [encodeUint64(term), encodeUint64(previousTerm), Buffer.of(type), data];
          yield [latin1(encodeUint64(index)), Buffer.concat(fields)];
        }
      };
      const store = (scan: LogScan, upTo = scan.commit) =>
        writeRows(backend, "history", take(scan, upTo));
      const scan = await scanLog(workspace.disk, folder, { index: 0 }, "", store);
      await store(scan, scan.last.index);
      const other = logs.find(
        ({ metadata }) =>
          metadata && scan.metadata && metadata.clusterId !== scan.metadata.clusterId,
      );
      if (other) throw otherHistory([other.folder, folder], "the cluster ids differ");
      const maxLost = Math.max(scan.maxLost, await vanishedEntries(workspace.disk, folder, scan));
      logs.push({ ...scan, maxLost, folder, backend, firstIndex });
    }
    return new PooledLog(logs, sources);
  }

  private constructor(logs: readonly StoredLog[], sources: readonly Source[]) {
    const [own] = logs;
    assert(own !== undefined, "the salvaged member has a log, even if it is empty");
    this.#logs = logs.toSorted((a, b) => b.last.term - a.last.term || b.last.index - a.last.index);
    const newest = this.#logs[0] as StoredLog;
    this.lastIndex = newest.last.index;
    this.isEndLost = [own, newest].some(
      ({ last, maxLost }) => maxLost > 0 && last.index + maxLost > this.lastIndex,
    );
    this.memberId = own.metadata?.nodeId;
    this.flushedIndex = own.snapshots.at(-1)?.index ?? 0;
    // A restored log starts at entry 1 too, but with a snapshot in term 1 that stands for the data.
    const restored = logs.flatMap((log) => log.snapshots).find(({ term }) => term === 1);
    const first = Math.min(this.lastIndex + 1, ...logs.map((log) => log.firstIndex));
    this.firstIndex = Math.max(first, (restored?.index ?? 0) + 1);
    this.#owners = new Int16Array(Math.max(0, this.lastIndex + 1 - this.firstIndex));
    this.#chooseOwners(newest);
    for (const source of sources) if (source.kind === "directory") this.#skip(source);
  }

  /** Returns the entry, or undefined if it is lost. */
  at(index: number): Entry | undefined {
    const log = this.#logs[this.#owners[index - this.firstIndex] ?? -1];
    const entry = log && entryOf(log, index);
    return entry && this.#skipped.has(index) ? { ...entry, data: emptyBytes } : entry;
  }

  /** Returns whether the source's index and term fit this log. */
  fits(source: Source): boolean {
    const term = Number(source.get("meta", MetaKey.term) ?? 0);
    return (
      source.index !== undefined && (term === 0 || term === (this.at(source.index)?.term ?? term))
    );
  }

  /** Returns whether the log has every entry from the source's index to `lastIndex`. */
  continues(source: Source): boolean {
    const { index = -1 } = source;
    const isInRange =
      index >= this.firstIndex + this.#owners.lastIndexOf(-1) && index <= this.lastIndex;
    return this.lastIndex > 0 && isInRange && this.fits(source);
  }

  /**
   * A gap may hide the replacement of earlier entries. An entry therefore counts only if it is
   * committed, or if the next entry that counts has the same term or names it as its predecessor.
   */
  #chooseOwners(newest: StoredLog): void {
    let { term } = newest.last;
    for (let index = this.lastIndex; index >= this.firstIndex; index--) {
      const entries = this.#logs.map((log) => entryOf(log, index));
      const owner = this.#logs.findIndex(
        (log, i) => entries[i] && (entries[i].term === term || index <= log.soundCommit),
      );
      this.#owners[index - this.firstIndex] = owner;
      const chosen = entries[owner];
      for (const entry of entries) {
        if (!chosen || entry?.term !== chosen.term) continue;
        term = Math.min(term, entry.previousTerm);
        if (Buffer.compare(entry.data, chosen.data) === 0) continue;
        throw otherHistory(
          this.#logs.map(({ folder }) => folder),
          `entry ${index} differs`,
        );
      }
    }
  }

  /** Records the entries that a damaged single member has rolled back. A full list hides later ones. */
  #skip(source: Source): void {
    const indexes =
      source.get("meta", MetaKey.skippedEntries)?.toString().split(",").map(Number) ?? [];
    for (const index of indexes) this.#skipped.add(index);
    if (indexes.length < maxSkippedEntries) return;
    const after = (index = this.lastIndex) => Math.max(0, index + 1 - this.firstIndex);
    this.#owners.fill(-1, after(indexes.at(-1)), after(source.index));
  }
}

/** Returns the most entries that the files beside a WAL show to be missing from its end. */
async function vanishedEntries(disk: Disk, folder: string, scan: LogScan): Promise<number> {
  const record = await readVoteRecord(disk, folder);
  const doubt = await readDoubt(disk, folder);
  const { sequence = 0 } = (await listSegments(disk, folder)).at(-1) ?? {};
  const hasShrunk =
    record &&
    (record.sequence === sequence
      ? record.segmentBytes > scan.tailBytes
      : record.sequence > sequence);
  if (hasShrunk || doubt?.isEndKnown === false) return Number.POSITIVE_INFINITY;
  return Math.max(0, (doubt?.held.index ?? 0) - scan.last.index);
}

function entryOf({ backend }: StoredLog, index: number): ScannedEntry | undefined {
  const row = backend.get("history", encodeUint64(index));
  if (!row) return undefined;
  const type = row[entryHeaderBytes - 1] as ScannedEntry["type"];
  const data = row.subarray(entryHeaderBytes);
  return { index, term: readUint64(row, 0), previousTerm: readUint64(row, 8), type, data };
}
