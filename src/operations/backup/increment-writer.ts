// Writes an incremental backup. The data goes to `<file>.part`, which is renamed once it is
// complete and durable. The writer rejects a change that skips a revision, so an increment never
// has gaps.

import { createHash } from "node:crypto";
import { dirname } from "node:path";
import { assert } from "../../base/assert.ts";
import type { WatchBatch } from "../../client/watch/watch-event.ts";
import type { Disk, DiskFile } from "../../io/disk/disk.ts";
import {
  type BackupLease,
  BlockKind,
  blockBytes,
  encodeBlock,
  encodeEvent,
  type IncrementEnd,
  type IncrementHeader,
  incrementMagic,
} from "./increment-format.ts";

export class IncrementWriter {
  readonly #disk: Disk;
  readonly #path: string;
  readonly #file: DiskFile;
  readonly #hash = createHash("sha256");
  #position = 0;
  #rows: Uint8Array[] = [];
  #rowBytes = 0;
  #revision: number;
  #changes = 0;

  private constructor(disk: Disk, path: string, file: DiskFile, since: number) {
    this.#disk = disk;
    this.#path = path;
    this.#file = file;
    this.#revision = since;
  }

  /**
   * Creates the temporary file and writes the header. Rejects with the operating system's error.
   */
  static async create(disk: Disk, path: string, header: IncrementHeader): Promise<IncrementWriter> {
    await disk.remove(partOf(path));
    const file = await disk.open(partOf(path), "create-exclusive");
    const writer = new IncrementWriter(disk, path, file, header.since);
    await writer.#write(incrementMagic);
    await writer.#block(BlockKind.header, Buffer.from(JSON.stringify(header)));
    return writer;
  }

  get revision(): number {
    return this.#revision;
  }

  get changes(): number {
    return this.#changes;
  }

  get sizeBytes(): number {
    return this.#position;
  }

  /**
   * Appends the batch's changes up to and including `lastRevision`. Rejects with a
   * MissingHistoryError if a revision is skipped.
   */
  async add(batch: WatchBatch, lastRevision: number): Promise<void> {
    let sub = 0;
    for (const event of batch.events) {
      const { revision } = event;
      if (revision > lastRevision) break;
      if (revision === this.#revision) {
        sub += 1;
      } else {
        if (revision !== this.#revision + 1) {
          throw new MissingHistoryError(this.#revision + 1, revision);
        }
        sub = 0;
        this.#revision = revision;
      }
      this.#addRow(encodeEvent(event, sub));
    }
    if (this.#rowBytes >= blockBytes) await this.#flush();
  }

  /** Completes the file, and resolves to its SHA-256 once it is durable under its final name. */
  async finish(
    leases: readonly BackupLease[],
    facts: Omit<IncrementEnd, "revision" | "changes">,
  ): Promise<{ readonly sha256: string; readonly end: IncrementEnd }> {
    await this.#flush();
    await this.#block(BlockKind.leases, Buffer.from(JSON.stringify(leases)));
    const end: IncrementEnd = { revision: this.#revision, changes: this.#changes, ...facts };
    await this.#block(BlockKind.end, Buffer.from(JSON.stringify(end)));
    const sha256 = this.#hash.digest();
    await this.#file.write(sha256, 0, sha256.length, this.#position);
    this.#position += sha256.length;
    await this.#file.datasync();
    await this.#file.close();
    await this.#disk.rename(partOf(this.#path), this.#path);
    await this.#disk.syncFolder(dirname(this.#path));
    return { sha256: sha256.toString("hex"), end };
  }

  /** Closes and removes the unfinished file. */
  async abort(): Promise<void> {
    await this.#file.close();
    await this.#disk.remove(partOf(this.#path));
  }

  #addRow({ key, value }: { key: Buffer; value: Uint8Array }): void {
    const head = Buffer.allocUnsafe(1 + key.length + 4);
    head[0] = key.length;
    key.copy(head, 1);
    head.writeUInt32LE(value.length, 1 + key.length);
    this.#rows.push(head, value);
    this.#rowBytes += head.length + value.length;
    this.#changes += 1;
  }

  async #flush(): Promise<void> {
    if (this.#rowBytes === 0) return;
    const payload = Buffer.concat(this.#rows, this.#rowBytes);
    this.#rows = [];
    this.#rowBytes = 0;
    await this.#block(BlockKind.rows, payload);
  }

  async #block(kind: number, payload: Uint8Array): Promise<void> {
    await this.#write(encodeBlock(kind, payload));
  }

  async #write(bytes: Uint8Array): Promise<void> {
    assert(bytes.length > 0, "a write to an increment must not be empty");
    this.#hash.update(bytes);
    await this.#file.write(bytes, 0, bytes.length, this.#position);
    this.#position += bytes.length;
  }
}

/**
 * A revision is missing from the watched history. A watch never skips revisions, so the store must
 * have been replaced during the backup.
 */
export class MissingHistoryError extends Error {
  override readonly name = "MissingHistoryError";

  constructor(expected: number, found: number) {
    super(`revision ${expected} is missing: the next change has revision ${found}`);
  }
}

function partOf(path: string): string {
  return `${path}.part`;
}
