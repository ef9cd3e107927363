// A resumable download of a peer's database, for a member that lags or whose database is damaged.
// It builds an ordinary database in `member/fetched.part/`.
//
// Each attempt tells the donor which bytes are already here, and receives the rest of the donor's
// current version. SSTables are immutable, so the only progress that can be lost is in files that
// the donor has compacted since. The donor keeps no state between attempts and may restart.
//
// Invariant: `origin` names the donor and the id of every table file in the directory, so the bytes
// of two different files are never joined. Checksums would not detect that, because members use the
// same file names. Other files are therefore removed durably before `origin` changes.

import { join } from "node:path";
import { closeAndThrow } from "../../../base/async/close-all.ts";
import { markHandled } from "../../../base/async/mark-handled.ts";
import { Status, StatusError } from "../../../base/status.ts";
import type { Disk, DiskFile } from "../../../io/disk/disk.ts";
import { makeDurableFolder } from "../../../io/disk/durable-folder.ts";
import { writeTextFile } from "../../../io/disk/text-file.ts";
import { readUncached, withFile } from "../../../io/disk/with-file.ts";
import type { HeldBytes } from "../../storage/backend.ts";
import type { DatabaseFiles } from "../../storage/database-files.ts";
import { DatabaseDamagedError } from "../../storage/errors.ts";
import { openDelta, streamName, verifiedChunks } from "../../storage/lsm/archive.ts";
import { tablesFolderOf, writeDurably } from "../../storage/lsm/version-set.ts";
import { encodeChecked, readChecked } from "../disk/checked-file.ts";
import { databasePath } from "./database-swap.ts";
import type { SnapshotPoint } from "./snapshot-files.ts";
import { pointOf } from "./write-database-file.ts";

interface Origin {
  /** The donor's member id, in decimal. */
  readonly donor: string;
  readonly files: readonly { readonly id: string; readonly name: string; readonly bytes: number }[];
}

export const downloadFolderName = "fetched.part";
/** A download leaves its own size free for the WAL, but at most this much. */
export const maxReservedBytes = 128 * 1024 * 1024;

/** Calls must not overlap. */
export class DatabaseDownload {
  /** The path of the database, which exists once `receive` has resolved. */
  readonly path: string;
  /** The id of the member that sent the downloaded files. */
  donor: bigint | undefined;
  readonly #folder: string;
  readonly #tables: string;
  readonly #originPath: string;
  readonly #disk: Disk;
  readonly #databases: DatabaseFiles;
  #held: Record<string, number> = {};
  #stalledSinceMs: number | undefined;

  constructor(memberFolder: string, { disk, databases }: { disk: Disk; databases: DatabaseFiles }) {
    this.#folder = join(memberFolder, downloadFolderName);
    this.path = databasePath(this.#folder);
    this.#tables = tablesFolderOf(this.path, 0);
    this.#originPath = join(this.#folder, "origin");
    this.#disk = disk;
    this.#databases = databases;
  }

  get doneBytes(): number {
    return Object.values(this.#held).reduce((sum, bytes) => sum + bytes, 0);
  }

  /** Returns the time since the first call after the last progress. */
  stalledMs(nowMs: number): number {
    this.#stalledSinceMs ??= nowMs;
    return nowMs - this.#stalledSinceMs;
  }

  heldFrom(donor: bigint): HeldBytes {
    return donor === this.donor ? { ...this.#held } : {};
  }

  /** Verifies an earlier process's files. Each resumes at its first corrupt or missing chunk. */
  async recover(signal: AbortSignal): Promise<void> {
    if (this.donor !== undefined) return;
    const origin = await readChecked<Origin>(this.#disk, this.#originPath);
    for (const { id, name, bytes } of origin?.files ?? []) {
      const path = join(this.#tables, name);
      const read = (buffer: Uint8Array, at: number) => readUncached(this.#disk, path, buffer, at);
      const extent = { name, bytes, path, handle: { read }, start: 0 };
      this.#held[id] ??= 0;
      try {
        for await (const chunk of verifiedChunks(extent, signal, this.#held[id]))
          this.#held[id] += chunk.length;
      } catch {
        signal.throwIfAborted();
      }
    }
    this.donor = origin && BigInt(origin.donor);
  }

  /**
   * Stores the reply to a request for `heldFrom(donor)`, and resolves to the position of the durable
   * database. A failure of the local disk discards the download, and any other failure keeps it.
   * `willBeCopied` also requires the space that `Backend.copyDatabase` needs.
   */
  async receive(
    donor: bigint,
    chunks: AsyncIterable<Uint8Array>,
    onProgress: (bytes: number) => void,
    willBeCopied = false,
  ): Promise<SnapshotPoint> {
    const disk = this.#disk;
    try {
      const { manifest, files } = await openDelta(chunks);
      await this.#begin(donor, files);
      await this.#checkSpace(files, willBeCopied);
      for (const extent of files) {
        const { id, name } = extent;
        const mode = this.#held[id] ? "read-write" : "create-exclusive";
        const rest = verifiedChunks(extent, undefined, this.#held[id]);
        await withFile(disk, join(this.#tables, name), mode, (file) =>
          this.#append(file, id, rest, onProgress),
        );
      }
      await writeDurably(disk, this.path, manifest);
      const backend = await this.#databases.open(this.path);
      try {
        return pointOf(backend);
      } finally {
        await backend.close();
      }
    } catch (error) {
      if (isDonorFailure(error) || (error as NodeJS.ErrnoException).code === "EMFILE") throw error;
      return closeAndThrow(error, () => this.discard());
    }
  }

  exists(): Promise<boolean> {
    return this.#disk.exists(this.#folder);
  }

  discard(): Promise<void> {
    this.donor = undefined;
    this.#held = {};
    return this.#disk.remove(this.#folder);
  }

  /** Removes the files that the donor no longer has, and records the others. */
  async #begin(donor: bigint, extents: Origin["files"]): Promise<void> {
    const disk = this.#disk;
    const held = this.heldFrom(donor);
    const files = extents.map(({ id, name, bytes }) => ({ id, name, bytes }));
    const kept = new Set(files.filter(({ id }) => held[id]).map(({ name }) => name));
    this.donor = donor;
    this.#held = Object.fromEntries(files.map(({ id }) => [id, held[id] ?? 0]));
    await disk.remove(this.path);
    for (const name of await disk.list(this.#tables))
      if (!kept.has(name)) await disk.remove(join(this.#tables, name));
    await makeDurableFolder(disk, this.#tables);
    const origin = encodeChecked({ donor: String(donor), files } satisfies Origin);
    await writeTextFile(disk, this.#originPath, origin, { durable: true });
  }

  async #checkSpace(files: Origin["files"], willBeCopied: boolean): Promise<void> {
    const trial = join(this.#tables, "link");
    await this.#disk.link?.(this.#originPath, trial).catch(() => {});
    const copies = willBeCopied && !(await this.#disk.exists(trial)) ? 2 : 1;
    await this.#disk.remove(trial);
    const missingBytes = copies * files.reduce((sum, { bytes }) => sum + bytes, 0) - this.doneBytes;
    const neededBytes = missingBytes + Math.min(missingBytes, maxReservedBytes);
    if ((await this.#databases.freeBytes(this.#folder)) < neededBytes) {
      throw new StatusError(
        Status.RESOURCE_EXHAUSTED,
        `Cannot download the database to ${this.#folder}: it needs ${Math.ceil(neededBytes / 2 ** 20)} MiB of free space. Free space on that disk.`,
      );
    }
  }

  /** Syncs each chunk while the next arrives, so that a WAL write never waits behind much data. */
  async #append(
    file: DiskFile,
    id: string,
    chunks: AsyncIterable<Uint8Array>,
    onProgress: (bytes: number) => void,
  ): Promise<void> {
    let end = this.#held[id] ?? 0;
    // Neither the bytes that a killed process left nor a new file's name are durable yet.
    let synced = markHandled(end > 0 ? file.datasync() : this.#disk.syncFolder(this.#tables));
    try {
      for await (const chunk of chunks) {
        await file.write(chunk, 0, chunk.length, end);
        await synced;
        synced = markHandled(file.datasync());
        this.#held[id] = end += chunk.length;
        this.#stalledSinceMs = undefined;
        onProgress(chunk.length);
      }
    } finally {
      await synced;
    }
  }
}

/** Returns true if a download has failed because of the donor or the network. */
export function isDonorFailure(error: unknown): boolean {
  if (error instanceof DatabaseDamagedError) return error.file === streamName;
  return error instanceof StatusError && error.code === Status.UNAVAILABLE;
}
