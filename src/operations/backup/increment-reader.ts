// Reads an incremental backup sequentially and verifies its checksums, that its revisions have no
// gaps, and that its end block matches its contents. Corruption is reported as a BackupError that
// names the offset.

import { createHash } from "node:crypto";
import type { Disk, DiskFile } from "../../io/disk/disk.ts";
import { KeyValueView } from "../../wire/key-value.ts";
import { BackupError } from "./backup-errors.ts";
import {
  type BackupLease,
  BlockKind,
  blockCrc,
  blockHeaderBytes,
  decodeRowKey,
  type IncrementEnd,
  type IncrementHeader,
  incrementMagic,
  maxBlockBytes,
  type RowKey,
  sha256Bytes,
} from "./increment-format.ts";
import { fieldsOf, toEnd, toHeader, toLeases } from "./increment-json.ts";

/** The end block and the hash fit into this many bytes. */
const maxTailBytes = 512;

/** One change, given as offsets into `bytes`. The buffer is valid only during the callback. */
export interface IncrementRow {
  readonly at: RowKey;
  readonly bytes: Buffer;
  readonly keyStart: number;
  readonly keyEnd: number;
  readonly valueStart: number;
  readonly valueEnd: number;
}

export interface IncrementInfo {
  readonly path: string;
  readonly header: IncrementHeader;
  readonly end: IncrementEnd;
  readonly sha256: string;
  readonly sizeBytes: number;
}

export interface IncrementWithLeases extends IncrementInfo {
  readonly leases: readonly BackupLease[];
}

/**
 * Reports whether the file starts with an increment's magic. Rejects with a BackupError if it
 * cannot be opened.
 */
export async function isIncrement(disk: Disk, path: string): Promise<boolean> {
  const file = await openBackup(disk, path);
  try {
    const head = Buffer.alloc(incrementMagic.length);
    const count = await file.read(head, 0);
    return count === incrementMagic.length && head.equals(incrementMagic);
  } finally {
    await file.close();
  }
}

/**
 * Calls `onRow` for each change, in order. The file is fully verified only when the promise
 * resolves.
 */
export async function readIncrement(
  disk: Disk,
  path: string,
  onRow: (row: IncrementRow) => void | Promise<void> = () => {},
): Promise<IncrementWithLeases> {
  const file = await openBackup(disk, path);
  try {
    return await new IncrementReader(path, file, onRow).read();
  } finally {
    await file.close();
  }
}

/** Reads only the first and the last block, and the stored hash, which it does not verify. */
export async function readIncrementMetadata(disk: Disk, path: string): Promise<IncrementInfo> {
  const file = await openBackup(disk, path);
  const reader = new IncrementReader(path, file, () => {});
  return (await reader.readMetadata().finally(() => file.close())) ?? readIncrement(disk, path);
}

export async function openBackup(disk: Disk, path: string): Promise<DiskFile> {
  try {
    return await disk.open(path, "read");
  } catch (error) {
    throw new BackupError(`cannot open ${path}: ${(error as Error).message}`);
  }
}

class IncrementReader {
  readonly #path: string;
  readonly #file: DiskFile;
  readonly #onRow: (row: IncrementRow) => void | Promise<void>;
  readonly #hash = createHash("sha256");
  readonly #view = new KeyValueView();
  #header: IncrementHeader | undefined;
  #leases: readonly BackupLease[] = [];
  #end: IncrementEnd | undefined;
  #main = 0;
  #sub = 0;
  #changes = 0;

  constructor(path: string, file: DiskFile, onRow: (row: IncrementRow) => void | Promise<void>) {
    this.#path = path;
    this.#file = file;
    this.#onRow = onRow;
  }

  async read(): Promise<IncrementWithLeases> {
    const sizeBytes = await this.#file.size();
    const magic = await this.#bytes(0, incrementMagic.length);
    if (!magic.equals(incrementMagic))
      throw this.#damaged(0, "the file does not start with an increment's magic bytes");
    let position = incrementMagic.length;
    const blocksEnd = sizeBytes - sha256Bytes;
    while (this.#end === undefined) {
      if (position + blockHeaderBytes > blocksEnd)
        throw this.#damaged(position, "the file is truncated");
      position = await this.#readBlock(position, blocksEnd);
    }
    if (position !== blocksEnd)
      throw this.#damaged(position, "unexpected bytes follow the end block");
    const stored = Buffer.alloc(sha256Bytes);
    await this.#file.read(stored, position);
    const found = this.#hash.digest();
    if (!found.equals(stored)) throw this.#damaged(position, "its SHA-256 does not match");
    const header = this.#header as IncrementHeader;
    const { revision, changes } = this.#end;
    const last = this.#changes === 0 ? header.since : this.#main;
    if (last !== revision || changes !== this.#changes) {
      const recorded = `the end block records revision ${revision} and ${changes} changes`;
      throw this.#damaged(
        position,
        `${recorded}, but the file has ${this.#changes} changes up to revision ${last}`,
      );
    }
    return {
      path: this.#path,
      header,
      leases: this.#leases,
      end: this.#end,
      sha256: found.toString("hex"),
      sizeBytes,
    };
  }

  /** Resolves to undefined if the file does not end with an end block. */
  async readMetadata(): Promise<IncrementInfo | undefined> {
    const sizeBytes = await this.#file.size();
    const blocksEnd = sizeBytes - sha256Bytes;
    const headerEnd = await this.#readBlock(incrementMagic.length, blocksEnd);
    const start = Math.max(headerEnd, sizeBytes - maxTailBytes);
    const tail = await this.#bytes(start, sizeBytes - start);
    // JSON contains no control characters, so the last byte with this value is the block's kind.
    const payloadAt = tail.subarray(0, -sha256Bytes).lastIndexOf(BlockKind.end) + 1;
    if (payloadAt < blockHeaderBytes) return undefined;
    const position = start + payloadAt - blockHeaderBytes;
    if ((await this.#readBlock(position, blocksEnd).catch(() => 0)) !== blocksEnd) return undefined;
    const [header, end] = [this.#header as IncrementHeader, this.#end as IncrementEnd];
    const sha256 = tail.subarray(-sha256Bytes).toString("hex");
    return { path: this.#path, header, end, sha256, sizeBytes };
  }

  /** Reads one block and returns the offset of the next. */
  async #readBlock(position: number, limit: number): Promise<number> {
    const head = await this.#bytes(position, blockHeaderBytes);
    const length = head.readUInt32LE(0);
    const kind = head[8] as number;
    const start = position + blockHeaderBytes;
    if (length > maxBlockBytes || start + length > limit) {
      throw this.#damaged(position, `the block length ${length} is out of range`);
    }
    const payload = await this.#bytes(start, length);
    const covered = Buffer.concat([head.subarray(8), payload]);
    if (blockCrc(covered, 0, covered.length) !== head.readUInt32LE(4)) {
      throw this.#damaged(position, "a block's checksum does not match");
    }
    await this.#parseBlock(kind, payload, position);
    return start + length;
  }

  async #parseBlock(kind: number, payload: Buffer, position: number): Promise<void> {
    if ((this.#header === undefined) !== (kind === BlockKind.header)) {
      throw this.#damaged(position, "the header block is missing or repeated");
    }
    switch (kind) {
      case BlockKind.header: {
        const { format } = this.#json(payload, position, fieldsOf);
        if (typeof format === "number" && format !== 1)
          throw this.#damaged(position, `unknown format ${format}`);
        const header = this.#json(payload, position, (value) =>
          format === 1 ? toHeader(value) : undefined,
        );
        this.#header = header;
        this.#main = header.since;
        return;
      }
      case BlockKind.rows:
        return this.#parseRows(payload, position);
      case BlockKind.leases:
        this.#leases = this.#json(payload, position, toLeases);
        return;
      case BlockKind.end:
        this.#end = this.#json(payload, position, toEnd);
        return;
      default:
        throw this.#damaged(position, `unknown block kind ${kind}`);
    }
  }

  async #parseRows(bytes: Buffer, position: number): Promise<void> {
    for (let at = 0; at < bytes.length; ) {
      const keyStart = at + 1;
      const keyEnd = keyStart + (bytes[at] as number);
      const valueStart = keyEnd + 4;
      if (valueStart > bytes.length) throw this.#damaged(position, "a row is truncated");
      const valueEnd = valueStart + bytes.readUInt32LE(keyEnd);
      const key = decodeRowKey(bytes, keyStart, keyEnd);
      if (key === undefined || valueEnd > bytes.length) {
        throw this.#damaged(position, "a row is malformed");
      }
      this.#checkOrder(key, position);
      this.#checkValue(key, bytes, valueStart, valueEnd, position);
      this.#changes += 1;
      await this.#onRow({ at: key, bytes, keyStart, keyEnd, valueStart, valueEnd });
      at = valueEnd;
    }
  }

  #checkOrder({ main, sub }: RowKey, position: number): void {
    const isNext = main === this.#main + 1 && sub === 0;
    const isWithin = this.#changes > 0 && main === this.#main && sub === this.#sub + 1;
    if (!isNext && !isWithin) {
      throw this.#damaged(
        position,
        `revision ${main}.${sub} cannot follow ${this.#main}.${this.#sub}`,
      );
    }
    this.#main = main;
    this.#sub = sub;
  }

  #checkValue(key: RowKey, bytes: Buffer, start: number, end: number, position: number): void {
    const kv = this.#view;
    try {
      kv.read(bytes, start, end);
    } catch {
      throw this.#damaged(position, `the row for revision ${key.main} cannot be decoded`);
    }
    const { modRevision, createRevision, version } = kv;
    const isCreated = createRevision > 0 && createRevision <= key.main;
    const isPut = modRevision === key.main && isCreated && version > 0 && version < 2 ** 53;
    if (kv.keyEnd === kv.keyStart || !(key.isTombstone || isPut))
      throw this.#damaged(
        position,
        `the row for revision ${key.main} has no key or a different revision`,
      );
  }

  #json<Value>(
    payload: Buffer,
    position: number,
    convert: (parsed: unknown) => Value | undefined,
  ): Value {
    let parsed: unknown;
    try {
      parsed = JSON.parse(payload.toString());
    } catch {
      throw this.#damaged(position, "a block is not valid JSON");
    }
    const value = convert(parsed);
    if (value === undefined) throw this.#damaged(position, "a block has missing or invalid fields");
    return value;
  }

  async #bytes(position: number, length: number): Promise<Buffer> {
    const bytes = Buffer.allocUnsafe(length);
    const count = await this.#file.read(bytes, position);
    if (count < length) throw this.#damaged(position, "the file is truncated");
    this.#hash.update(bytes);
    return bytes;
  }

  #damaged(position: number, what: string): BackupError {
    return new BackupError(
      `${this.#path} is damaged at byte ${position}: ${what}`,
      "use another copy of the file, or pass --to to restore an earlier revision",
    );
  }
}
