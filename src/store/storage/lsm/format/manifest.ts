// Encodes and decodes the manifest, the file that lists a database's live SSTables. It consists of
// a line that names the format, followed by one block of JSON. Each change writes a complete
// manifest under a temporary name and renames it, so the database changes atomically.

import { asBuffer } from "../../../../base/bytes.ts";
import { Status, StatusError } from "../../../../base/status.ts";
import { dataFormat } from "../../../../base/versions.ts";
import { tableNames } from "../../backend.ts";
import { DatabaseDamagedError } from "../../errors.ts";
import {
  blockChecksumBytes,
  blockFrameBytes,
  blockHeaderBytes,
  isValidBlock,
  sealBlock,
  seedOf,
} from "./block.ts";
import { type SortedRun, type SSTable, sstableOf, type Version, versionOf } from "./version.ts";

export interface Manifest {
  /** Id of the database. Its files are in `tables/<id>/`, beside the manifest. */
  readonly id: number;
  readonly version: Version;
}

/** Maximum size of a manifest, enough to list about ten terabytes of files. */
export const maxManifestBytes = 64 * 1024 * 1024;
const formatLine = `Portal database ${dataFormat}\n`;

type StoredSSTable = Omit<SSTable, "firstKey" | "lastKey"> & Record<"firstKey" | "lastKey", string>;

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
    return { id, version: versionOf((table) => tables[table].map(readRun)) };
  } catch (error) {
    throw new DatabaseDamagedError(path, line.length, (error as Error).message);
  }
}

function storedOf(sstable: SSTable): StoredSSTable {
  const text = (key: Uint8Array) => asBuffer(key).toString("base64");
  return { ...sstable, firstKey: text(sstable.firstKey), lastKey: text(sstable.lastKey) };
}

function readRun({
  segments,
  isFresh,
  garbageBytes,
}: Omit<SortedRun, "segments"> & { segments: StoredSSTable[] }): SortedRun {
  requireCounts([garbageBytes, segments.length - 1]);
  return { segments: segments.map(readSSTable), isFresh, garbageBytes };
}

function readSSTable(stored: StoredSSTable): SSTable {
  const { file, fileBytes, bytes, rows, tombstones, height, rootOffset, rootBytes } = stored;
  if (!/^\d{1,15}-\d{1,15}$/.test(file)) throw new Error("the manifest lists an invalid file name");
  requireCounts([fileBytes, bytes, rows - 1, tombstones, height, rootOffset, rootBytes]);
  const key = (text: string) => Buffer.from(String(text), "base64");
  return sstableOf(
    { ...stored, firstKey: key(stored.firstKey), lastKey: key(stored.lastKey) },
    fileBytes,
  );
}

function requireCounts(numbers: readonly number[]): void {
  if (numbers.some((one) => !Number.isSafeInteger(one) || one < 0))
    throw new Error("a number in the manifest is out of range");
}
