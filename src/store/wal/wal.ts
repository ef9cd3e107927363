// The write-ahead log, in etcd's format. Writes run one at a time in call order, and each is
// durable when its promise resolves. The caller is responsible for group commit. torn-write.ts
// describes recovery after a crash.
//
// Invariant: the position, checksum and last index always describe durable data. A failed batch
// changes none of them.

import { join } from "node:path";
import { assert } from "../../base/assert.ts";
import { closeAndThrow } from "../../base/async/close-all.ts";
import { failpoints } from "../../base/failpoint.ts";
import type { Logger } from "../../base/log/logger.ts";
import { Status, StatusError } from "../../base/status.ts";
import type { Disk } from "../../io/disk/disk.ts";
import { createLog } from "./create-log.ts";
import { EntryReader } from "./entry-reader.ts";
import { toRefusedError, WalFailedError } from "./errors.ts";
import {
  defaultSegmentBytes,
  type SegmentName,
  segmentFileName,
  type WalEntry,
  type WalHardState,
  type WalMetadata,
  type WalSnapshot,
} from "./format.ts";
import { logTornWrite } from "./log-discard.ts";
import { RecordEncoder } from "./record-encoder.ts";
import { listSegments, type WalContents, type WalRecovered, type WalTail } from "./recover.ts";
import { minFreeBytes, SegmentFile, stepBytesFor } from "./segment-file.ts";
import { SpaceProbe } from "./space-probe.ts";
import { SpareSegment } from "./spare-segment.ts";

export { WalCorruptError, WalFailedError, WalFullError } from "./errors.ts";
export type { WalEntry, WalHardState, WalSnapshot } from "./format.ts";
export type { WalRecovered, WalStart } from "./recover.ts";

export interface WalOptions {
  readonly folder: string;
  /** The size at which a new segment is started. Defaults to 64 MB. */
  readonly segmentBytes?: number | undefined;
  /** Minimum number of segments that `release` keeps. Defaults to 1, and 0 keeps all segments. */
  readonly maxWals?: number | undefined;
  /** Appends on the main thread instead of in the thread pool. */
  readonly hasBlockingWrites?: boolean | undefined;
}

export interface WalDependencies {
  readonly disk: Disk;
  readonly logger?: Logger | undefined;
}

/** A segment, with its durable length if it is still being written. */
export interface WalExtent {
  readonly path: string;
  readonly bytes: number | undefined;
}

/** The records of one durable write. */
interface Batch {
  readonly entries?: readonly WalEntry[];
  readonly hardState?: WalHardState | undefined;
  readonly snapshot?: WalSnapshot;
  readonly isAtomic?: boolean;
}

const resolved = Promise.resolve();
/**
 * From this average size of an append, space is preallocated as a hole. Allocating the blocks during
 * the append then writes fewer bytes of metadata than the zeros would take.
 */
const minSparseAppendBytes = 32 * 1024;
/** Weight of the latest append in the moving average of their sizes. */
const appendWeight = 1 / 64;

/** Free space is measured whenever the log has grown by this much. No segment is cut shorter. */
const measuredBytes = 1024 * 1024;

export class Wal {
  readonly #disk: Disk;
  readonly #logger: Logger | undefined;
  readonly #folder: string;
  readonly #segmentBytes: number;
  readonly #maxWals: number;
  readonly #mayBlock: boolean;
  readonly #metadata: WalMetadata;
  readonly #segments: SegmentName[];
  readonly #probe: SpaceProbe;
  #tail: SegmentFile;
  #position: number;
  #crc: number;
  #lastIndex: number;
  #snapshotIndex: number;
  #hardState: WalHardState | undefined;
  /** A hard state that was appended without `mustSync`. It is included in the next write. */
  #deferredState: WalHardState | undefined;
  readonly #records = new RecordEncoder();
  #lastCall = Promise.resolve();
  #pendingCalls = 0;
  #averageAppendBytes = 0;
  #freeBytes = Number.POSITIVE_INFINITY;
  #unmeasuredBytes = measuredBytes;
  readonly #spare: SpareSegment;
  #finishing: Promise<void> = Promise.resolve();
  #failure: WalFailedError | undefined;
  #closed = false;

  private constructor(
    options: WalOptions,
    dependencies: WalDependencies,
    metadata: WalMetadata,
    state: { tail: SegmentFile; at: WalTail; recovered: WalRecovered | undefined },
  ) {
    this.#disk = dependencies.disk;
    this.#logger = dependencies.logger?.named("wal/wal");
    this.#folder = options.folder;
    this.#segmentBytes = options.segmentBytes ?? defaultSegmentBytes;
    this.#maxWals = options.maxWals ?? 1;
    this.#mayBlock = options.hasBlockingWrites ?? false;
    this.#probe = new SpaceProbe(options.folder, dependencies.disk);
    this.#spare = new SpareSegment(options.folder, dependencies.disk);
    this.#metadata = metadata;
    this.#segments = [...state.at.segments];
    this.#tail = state.tail;
    this.#position = state.at.position;
    this.#crc = state.at.crc;
    this.#lastIndex = state.recovered?.lastIndex ?? 0;
    this.#snapshotIndex = state.recovered?.snapshot.index ?? 0;
    this.#hardState = state.recovered?.hardState;
    // On a full disk no write may succeed, but `release` needs the measurement.
    if (this.#segments.length > 1) void this.#measure();
  }

  /** Returns whether the directory contains a WAL. */
  static async exists(folder: string, dependencies: WalDependencies): Promise<boolean> {
    return (await listSegments(dependencies.disk, folder)).length > 0;
  }

  /**
   * Creates a WAL atomically: after a crash, it is either complete or absent. Other files in the
   * directory are kept.
   */
  static async create(
    options: WalOptions & { readonly nodeId: bigint; readonly clusterId: bigint },
    dependencies: WalDependencies,
  ): Promise<Wal> {
    const { disk } = dependencies;
    const { folder, nodeId, clusterId } = options;
    if (await Wal.exists(folder, dependencies)) {
      throw new StatusError(
        Status.ALREADY_EXISTS,
        `Cannot create a log: ${folder} already contains one`,
      );
    }
    const at = await createLog(disk, folder, { nodeId, clusterId });
    const tail = await SegmentFile.open(disk, join(folder, segmentFileName(0, 0)));
    return new Wal(
      options,
      dependencies,
      { nodeId, clusterId },
      { tail, at, recovered: undefined },
    );
  }

  /** Opens a WAL that `recover` has read, for appending. A torn last write is erased. */
  static async resume(
    options: WalOptions,
    dependencies: WalDependencies,
    { recovered, tail: at }: WalContents,
  ): Promise<Wal> {
    const { disk } = dependencies;
    const { folder } = options;
    for (const name of await disk.list(folder)) {
      if (/^(0|1|first|room)\.tmp$/.test(name)) await disk.remove(join(folder, name));
    }
    const last = at.segments[at.segments.length - 1] as SegmentName;
    const path = join(folder, segmentFileName(last.sequence, last.firstIndex));
    // A killed process may have named the last segment without syncing the directory.
    await disk.syncFolder(folder);
    const tail = await SegmentFile.open(disk, path);
    if (at.tornEnd > at.position) {
      logTornWrite(dependencies.logger, path, { recovered, tail: at });
      await tail
        .erase(at.position, at.tornEnd)
        .catch((error) => closeAndThrow(error, () => tail.close()));
    }
    const { nodeId, clusterId } = recovered;
    return new Wal(options, dependencies, { nodeId, clusterId }, { tail, at, recovered });
  }

  get lastSegment(): SegmentName {
    return this.#segments[this.#segments.length - 1] as SegmentName;
  }

  get segmentCount(): number {
    return this.#segments.length;
  }

  /** The index of the last durable entry. */
  get lastIndex(): number {
    return this.#lastIndex;
  }

  /** The approximate size of the WAL. Each completed segment counts as `segmentBytes`. */
  get sizeBytes(): number {
    return (this.#segments.length - 1) * this.#segmentBytes + this.#position;
  }

  /**
   * Returns the size of the segments after the one that holds entry `index`, counted as in
   * `sizeBytes`.
   */
  bytesAfter(index: number): number {
    const at = this.#segments.findLastIndex(({ firstIndex }) => firstIndex <= index);
    const following = this.#segments.length - 1 - Math.max(0, at);
    return following === 0 ? 0 : (following - 1) * this.#segmentBytes + this.#position;
  }

  /** Returns the segments that a restart from entry `index` would read. */
  extentsFrom(index: number): WalExtent[] {
    const at = this.#segments.findLastIndex(({ firstIndex }) => firstIndex <= index);
    return this.#segments.slice(Math.max(0, at)).map((name) => ({
      path: join(this.#folder, segmentFileName(name.sequence, name.firstIndex)),
      bytes: name === this.lastSegment ? this.#position : undefined,
    }));
  }

  /**
   * Returns a reader of committed entries. The caller must close it, and must not release entries
   * that it has yet to read.
   */
  openReader(): EntryReader {
    return new EntryReader({
      disk: this.#disk,
      folder: this.#folder,
      segments: this.#segments,
      tailBytes: () => this.#position,
    });
  }

  /**
   * Appends entries and an optional hard state, and resolves when they are durable. An entry with
   * an existing index replaces that entry and all later ones. A hard state without entries or
   * `mustSync` is deferred until the next write.
   *
   * Rejects with WalRefusedError if nothing was written and the caller can retry later. Rejects
   * with WalFailedError if the disk failed, after which the WAL accepts no more writes.
   */
  append(
    entries: readonly WalEntry[],
    hardState: WalHardState | undefined,
    mustSync: boolean,
  ): Promise<void> {
    if (mustSync || entries.length > 0)
      return this.#enqueue(() => this.#write({ entries, hardState }));
    if (this.#pendingCalls === 0 && this.#failure === undefined && !this.#closed) {
      this.#deferredState = hardState ?? this.#deferredState;
      return resolved;
    }
    return this.#enqueue(() => {
      this.#deferredState = hardState ?? this.#deferredState;
      return undefined;
    });
  }

  /**
   * Like a durable `append`, but a crash keeps either all of the entries or none. They start a new
   * segment, so this is only for rare writes.
   */
  appendAtomically(entries: readonly WalEntry[], hardState: WalHardState): Promise<void> {
    return this.#enqueue(() => this.#write({ entries, hardState, isAtomic: entries.length > 0 }));
  }

  /**
   * Durably records that a snapshot covers the log up to its index. `release` never removes entries
   * after the latest one.
   */
  saveSnapshot(snapshot: WalSnapshot): Promise<void> {
    // Recovery uses the last snapshot record, so an older one must not follow that of a snapshot
    // that is being installed.
    return this.#enqueue(() =>
      snapshot.index < this.#snapshotIndex ? undefined : this.#write({ snapshot }),
    );
  }

  /**
   * Removes the segments that are not needed to read from `index`, or from the latest snapshot
   * record if that is earlier. Keeps at least `#maxWals` segments, or all of them if that is 0.
   * A nearly full disk keeps no segment that is not needed.
   */
  async release(index: number): Promise<void> {
    if (this.#maxWals === 0) return;
    const limit = Math.min(index, this.#snapshotIndex);
    let removed = 0;
    while (
      this.#segments.length > (this.#freeBytes < minFreeBytes ? 1 : this.#maxWals) &&
      (this.#segments[1] as SegmentName).firstIndex <= limit
    ) {
      const { sequence, firstIndex } = this.#segments.shift() as SegmentName;
      await this.#finishing; // The segment may still be being truncated.
      const path = join(this.#folder, segmentFileName(sequence, firstIndex));
      await (this.#disk.removeGently?.(path) ?? this.#disk.remove(path));
      this.#logger?.info("removed a WAL segment whose entries are all applied", { path });
      removed++;
    }
    if (removed > 0) await this.#disk.syncFolder(this.#folder);
  }

  /**
   * Writes any deferred hard state, waits for pending I/O and closes the files. Only `close` may be
   * called afterwards.
   */
  async close(): Promise<void> {
    if (this.#closed) return;
    const last = this.#enqueue(() => this.#deferredState && this.#write({}));
    this.#closed = true;
    await last.catch(() => undefined); // A deferred hard state need not be durable.
    await this.#finishing;
    await this.#probe.close();
    await this.#tail.close().finally(() => this.#spare.close());
  }

  /**
   * Runs `work` after all earlier calls. If none is pending, it starts synchronously, so that the
   * write reaches the disk sooner.
   */
  #enqueue(work: () => Promise<void> | undefined): Promise<void> {
    assert(!this.#closed || this.#failure !== undefined, "cannot write to a closed WAL");
    const run = () => (this.#failure ? Promise.reject(this.#failure) : (work() ?? resolved));
    this.#lastCall = this.#pendingCalls++ === 0 ? run() : this.#lastCall.then(run, run);
    // This reaction comes first, so the caller's next call finds the WAL idle.
    this.#lastCall.then(this.#onCallEnded, this.#onCallEnded);
    return this.#lastCall;
  }

  readonly #onCallEnded = (): void => {
    this.#pendingCalls--;
  };

  async #write(batch: Batch): Promise<void> {
    const { entries = [], snapshot, isAtomic = false } = batch;
    let { hardState = this.#deferredState } = batch;
    // Recovery takes a commit index that decreases for damage.
    const commit = this.#hardState?.commit ?? 0;
    if (hardState && hardState.commit < commit) hardState = { ...hardState, commit };
    const records = this.#records;
    // Only a completed segment can be released, so segments are short on a nearly full disk.
    const isLarge = this.#position >= Math.max(measuredBytes, this.#freeBytes / 4);
    const startsSegment =
      isAtomic ||
      this.#position >= this.#segmentBytes ||
      (isLarge && this.#maxWals > 0 && (await this.#spare.isAvailable()));
    records.reset(this.#crc);
    if (startsSegment) {
      records.openingCrc();
      records.metadata(this.#metadata);
      if (this.#hardState !== undefined) records.hardState(this.#hardState);
    }
    const headerBytes = records.length;
    const lastIndex = this.#encode(entries);
    if (snapshot !== undefined) records.snapshot(snapshot);
    if (hardState !== undefined) records.hardState(hardState);
    const start = startsSegment ? 0 : this.#position;
    records.seal(start, this.#metadata);
    const end = start + records.length;
    try {
      await (startsSegment
        ? this.#writeToNewSegment(records, headerBytes)
        : this.#writeToTail(records, end));
    } catch (error) {
      throw await this.#rollBack(error, startsSegment ? undefined : end);
    }
    this.#position = end;
    this.#crc = records.crc;
    this.#lastIndex = Math.max(lastIndex, snapshot?.index ?? 0);
    this.#snapshotIndex = Math.max(this.#snapshotIndex, snapshot?.index ?? 0);
    this.#hardState = hardState ?? this.#hardState;
    this.#deferredState = undefined;
    this.#averageAppendBytes += (records.length - this.#averageAppendBytes) * appendWeight;
    this.#preallocate();
    this.#unmeasuredBytes += records.length;
    if (this.#unmeasuredBytes >= measuredBytes) void this.#measure();
  }

  async #measure(): Promise<void> {
    this.#unmeasuredBytes = 0;
    this.#freeBytes = (await this.#disk.freeBytes?.(this.#folder)) ?? this.#freeBytes;
  }

  /** Encodes `entries` and returns the last index that the WAL will have after they are written. */
  #encode(entries: readonly WalEntry[]): number {
    let lastIndex = this.#lastIndex;
    for (const { term, index, type, data } of entries) {
      assert(index <= lastIndex + 1, "an appended entry must not leave a gap in the log");
      this.#records.entry(term, index, type, data, 0, data.length);
      lastIndex = index;
    }
    return lastIndex;
  }

  #writeToTail(records: RecordEncoder, end: number): Promise<void> {
    const hasFailpoint = (failpoints.walBeforeSync ?? failpoints.walAfterSync) !== undefined;
    if (hasFailpoint || this.#tail.zeroedTo < end) return this.#writeToTailInSteps(records, end);
    return this.#tail.write(records.buffer, records.length, this.#position, this.#mayBlock);
  }

  async #writeToTailInSteps(records: RecordEncoder, end: number): Promise<void> {
    if (this.#tail.zeroedTo < end) await this.#tail.ensure(end);
    if (failpoints.walBeforeSync !== undefined) await failpoints.walBeforeSync.reach();
    await this.#tail.write(records.buffer, records.length, this.#position, this.#mayBlock);
    if (failpoints.walAfterSync !== undefined) await failpoints.walAfterSync.reach();
  }

  /**
   * Writes the batch to a new segment. The file gets its final name only after the batch is
   * durable.
   */
  async #writeToNewSegment(records: RecordEncoder, headerBytes: number): Promise<void> {
    const file = await this.#spare.take();
    const name = { sequence: this.lastSegment.sequence + 1, firstIndex: this.#lastIndex + 1 };
    const path = join(this.#folder, segmentFileName(name.sequence, name.firstIndex));
    try {
      await file.ensure(records.length);
      await file.write(records.buffer, records.length, 0);
      await this.#disk.rename(file.path, path);
      file.path = path;
      await this.#disk.syncFolder(this.#folder);
    } catch (error) {
      await this.#discard(file, file.path === path ? headerBytes : undefined);
      throw error;
    }
    const finished = this.#tail;
    const finishedBytes = this.#position;
    this.#tail = file;
    // A reader must never see the new segment with the length of the old one.
    this.#position = records.length;
    this.#segments.push(name);
    // Errors are ignored, because recovery accepts trailing zeros in a completed segment.
    this.#finishing = this.#finishing
      .then(() => finished.finish(finishedBytes))
      .catch(() => undefined);
  }

  /**
   * Removes a new segment after a failure. If it was already renamed, it could reappear after a
   * crash, so it is first truncated to its header to remove the rejected batch.
   */
  async #discard(file: SegmentFile, headerBytes: number | undefined): Promise<void> {
    if (headerBytes === undefined) await file.close();
    else {
      await file.finish(headerBytes).catch((cause: unknown) => {
        throw new Error(`failed to remove a rejected batch from ${file.path}`, { cause });
      });
    }
    await this.#disk.remove(file.path);
  }

  /**
   * Handles a failed write and returns the error to report. After a transient error, it erases the
   * last segment up to `end`. Any other error, including a failure to erase, makes the WAL fail
   * permanently.
   */
  async #rollBack(error: unknown, end: number | undefined): Promise<Error> {
    try {
      const refusal = toRefusedError(this.#tail.path, error);
      if (refusal === undefined) throw error;
      const sizeBytes = this.#records.length;
      refusal.canRetry = () => this.#probe.hasSpace(sizeBytes);
      if (end !== undefined)
        await this.#tail.erase(this.#position, Math.min(end, this.#tail.zeroedTo));
      return refusal;
    } catch (cause) {
      this.#failure = new WalFailedError(this.#tail.path, cause);
      return this.#failure;
    }
  }

  /**
   * Preallocates space ahead of the write position, and prepares the next segment when this one is
   * half full. While appends are large, only a hole is kept ahead of them.
   */
  #preallocate(): void {
    const tail = this.#tail;
    tail.isSparse = this.#averageAppendBytes >= minSparseAppendBytes;
    const stepBytes = stepBytesFor(this.#averageAppendBytes);
    tail.fillAhead(this.#position, this.#segmentBytes, stepBytes);
    if (this.#position < this.#segmentBytes / 2 || this.#closed) return;
    this.#spare.prepare(Math.min(this.#segmentBytes, 4 * stepBytes), tail.isSparse);
  }
}
