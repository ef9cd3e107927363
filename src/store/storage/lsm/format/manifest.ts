// Encodes and decodes the manifest, the file that lists a database's live SSTables. It consists of
// a line that names the format, followed by one block of JSON. Each change writes a complete
// manifest under a temporary name and renames it, so the database changes atomically.

import { asBuffer, readUint32 } from "../../../../base/bytes.ts";
import { updateCrc32c } from "../../../../base/encoding/crc32c.ts";
import { Status, StatusError } from "../../../../base/status.ts";
import { dataFormat } from "../../../../base/versions.ts";
import { maxBackendKeyBytes, tableNames } from "../../backend.ts";
import { DatabaseDamagedError } from "../../errors.ts";
import {
  blockChecksumBytes,
  blockFrameBytes,
  blockHeaderBytes,
  isValidBlock,
  sealBlock,
  seedOf,
} from "./block.ts";
import { filterBytesFor } from "./bloom-filter.ts";
import {
  allRuns,
  filesOf,
  type SortedRun,
  type SSTable,
  sstableOf,
  type Version,
  versionOf,
} from "./version.ts";

export interface Manifest {
  /** Id of the database. Its files are in `tables/<id>/`, beside the manifest. */
  readonly id: number;
  readonly version: Version;
}

/** Maximum size of a manifest, enough to list about ten terabytes of files. */
export const maxManifestBytes = 64 * 1024 * 1024;
/** Each index level at least halves the number of blocks, and a file has less than 2^32 bytes. */
const maxHeight = 32;
const crc32cPolynomial = 0x82f63b78;
export const formatLine = `Portal database ${dataFormat}\n`;

type StoredSSTable = Omit<SSTable, "firstKey" | "lastKey"> & Record<"firstKey" | "lastKey", string>;
type StoredRun = Omit<SortedRun, "segments"> & { readonly segments: readonly StoredSSTable[] };

/**
 * Encodes manifests. It caches the JSON of each sorted run, because a commit changes only a few
 * runs.
 */
export class ManifestEncoder {
  readonly #runJson = new WeakMap<SortedRun, string>();

  encode({ id, version }: Manifest): Buffer {
    const tables = tableNames.map(
      (name) => `"${name}":[${version[name].map((run) => this.#jsonOf(run))}]`,
    );
    const text = `{"id":${id},"tables":{${tables}}}`;
    const bytes = Buffer.allocUnsafe(formatLine.length + text.length + blockFrameBytes);
    bytes.write(formatLine, 0, "latin1");
    bytes.write(text, formatLine.length + blockHeaderBytes, "latin1");
    sealBlock(bytes, formatLine.length, bytes.length, seedOf(formatLine), 0);
    return bytes;
  }

  #jsonOf(run: SortedRun): string {
    const text =
      this.#runJson.get(run) ?? JSON.stringify({ ...run, segments: run.segments.map(storedOf) });
    this.#runJson.set(run, text);
    return text;
  }
}

/**
 * Decodes a manifest, or throws a StatusError that names `path`. The manifest may come from another
 * member, so file names are validated and cannot escape the database's directory.
 */
export function decodeManifest(bytes: Buffer, path: string): Manifest {
  const [line, format] = /^Portal database (\d+)\n/.exec(bytes.toString("latin1", 0, 32)) ?? [];
  if (line === undefined)
    throw new DatabaseDamagedError(
      path,
      0,
      "the file does not start with a Portal database header",
    );
  if (!isValidBlock(bytes, line.length, bytes.length, seedOf(line), 0)) {
    throw new DatabaseDamagedError(path, line.length, "the checksum is wrong");
  }
  if (line !== formatLine) {
    throw new StatusError(
      Status.FAILED_PRECONDITION,
      `Cannot open ${path}: a newer Portal wrote it, in format ${format}. Start that one, or restore a backup.`,
    );
  }
  try {
    const { id, tables } = JSON.parse(
      bytes.toString("latin1", line.length + blockHeaderBytes, bytes.length - blockChecksumBytes),
    );
    requireCounts([id]);
    const version = versionOf((table) => readRuns(tables[table]));
    const sizes = filesOf(allRuns(version));
    for (const { file, fileBytes } of allRuns(version).flatMap((run) => run.segments))
      check(sizes.get(file) === fileBytes, "the manifest lists two sizes for one file");
    return { id, version };
  } catch (error) {
    // Other errors, such as those of JSON.parse, may quote the file.
    const problem = error instanceof InvalidManifest ? error.message : "the manifest is malformed";
    throw new DatabaseDamagedError(path, line.length, problem);
  }
}

/**
 * Restores a manifest's first line and corrects one flipped bit. A CRC is linear, so the difference
 * between the stored and the computed checksum depends only on the bit's distance from the end.
 * Wider damage can mimic that difference, but does not then decode as a valid manifest. The values
 * in a data block allow no such second check, which is why those blocks are not corrected.
 */
export function correctedManifest(bytes: Buffer): Buffer {
  if (bytes.length < formatLine.length + blockFrameBytes) return bytes;
  const start = bytes.write(formatLine);
  const end = bytes.length - blockChecksumBytes;
  const computed = updateCrc32c(seedOf(formatLine), bytes, start, end);
  const difference = computed ^ readUint32(bytes, end);
  if ((difference & (difference - 1)) === 0) bytes.writeUInt32BE(computed, end);
  for (let bit = 8 * end - 1, effect = 1; bit >= 8 * start; bit--) {
    effect = (effect >>> 1) ^ (effect & 1 ? crc32cPolynomial : 0);
    if (effect === difference) bytes[bit >>> 3] = (bytes[bit >>> 3] as number) ^ (1 << (bit & 7));
  }
  return bytes;
}

function storedOf(sstable: SSTable): StoredSSTable {
  const text = (key: Uint8Array) => asBuffer(key).toString("base64");
  return { ...sstable, firstKey: text(sstable.firstKey), lastKey: text(sstable.lastKey) };
}

function readRuns(stored: readonly StoredRun[]): SortedRun[] {
  // An L0 compaction takes only the L0 runs at the front. One that follows a compacted run would
  // make it due again and again.
  const compactedAt = stored.findIndex((run) => run.isFresh !== true);
  return stored.map((run, i) => readRun(run, compactedAt < 0 || i < compactedAt));
}

function readRun({ segments, garbageBytes }: StoredRun, isFresh: boolean): SortedRun {
  requireCounts([garbageBytes, segments.length - 1]);
  const sstables = segments.map(readSSTable);
  const isSorted = sstables.every(
    ({ firstKey }, i) =>
      i === 0 || Buffer.compare((sstables[i - 1] as SSTable).lastKey, firstKey) < 0,
  );
  check(isSorted, "the SSTables of a sorted run overlap");
  return { segments: sstables, isFresh, garbageBytes };
}

function readSSTable(stored: StoredSSTable): SSTable {
  const { file, fileBytes, bytes, rows, tombstones, height, rootOffset, rootBytes } = stored;
  // The next file's number must not get too long either.
  const isName = typeof file === "string" && /^(?!9\d{14})\d{1,15}-\d{1,15}$/.test(file);
  check(isName, "the manifest lists an invalid file name");
  requireCounts([fileBytes, bytes, rows - 1, tombstones, height, rootOffset, rootBytes]);
  const end = rootOffset + rootBytes + filterBytesFor(rows);
  const fits = rows < bytes && bytes <= end && end <= fileBytes && fileBytes < 2 ** 32;
  check(fits && tombstones <= rows && height <= maxHeight, "an SSTable does not fit in its file");
  const [firstKey, lastKey] = [readKey(stored.firstKey), readKey(stored.lastKey)];
  return sstableOf({ ...stored, firstKey, lastKey }, fileBytes);
}

function readKey(text: unknown): Buffer {
  const key = Buffer.from(typeof text === "string" ? text : "", "base64");
  check(key.length > 0 && key.length <= maxBackendKeyBytes, "the manifest lists an invalid key");
  return key;
}

function requireCounts(numbers: readonly number[]): void {
  const areCounts = numbers.every((one) => Number.isSafeInteger(one) && one >= 0);
  check(areCounts, "a number in the manifest is out of range");
}

class InvalidManifest extends Error {}

function check(condition: boolean, problem: string): void {
  if (!condition) throw new InvalidManifest(problem);
}
