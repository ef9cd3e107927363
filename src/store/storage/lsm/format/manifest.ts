// Encodes and decodes the manifest, the file that lists a database's live SSTables. It consists of
// a line that names the format, followed by one block of JSON. Each change writes a complete
// manifest under a temporary name and renames it, so the database changes atomically.

import { asBuffer } from "../../../../base/bytes.ts";
import { Status, StatusError } from "../../../../base/status.ts";
import { dataFormat } from "../../../../base/versions.ts";
import { tableNames } from "../../backend.ts";
import { DatabaseDamagedError } from "../../errors.ts";
import {
  blockFrameBytes,
  blockHeadBytes,
  blockSumBytes,
  isSoundBlock,
  sealBlock,
  seedOf,
} from "./block.ts";
import { type Run, type Segment, segmentOf, type Version, versionOf } from "./version.ts";

export interface Manifest {
  /** Id of the database. Its files are in `tables/<id>/`, beside the manifest. */
  readonly id: number;
  readonly version: Version;
}

/** Maximum size of a manifest, enough to list about ten terabytes of files. */
export const maxManifestBytes = 64 * 1024 * 1024;
const title = `Portal database ${dataFormat}\n`;

type Stored = Omit<Segment, "firstKey" | "lastKey"> & Record<"firstKey" | "lastKey", string>;

/**
 * Encodes manifests. It caches the JSON of each sorted run, because a commit changes only a few
 * runs.
 */
export class ManifestEncoder {
  readonly #texts = new WeakMap<Run, string>();

  encode({ id, version }: Manifest): Buffer {
    const tables = tableNames.map(
      (name) => `"${name}":[${version[name].map((run) => this.#textOf(run))}]`,
    );
    const text = `{"id":${id},"tables":{${tables}}}`;
    const bytes = Buffer.allocUnsafe(title.length + text.length + blockFrameBytes);
    bytes.write(title, 0, "latin1");
    bytes.write(text, title.length + blockHeadBytes, "latin1");
    sealBlock(bytes, title.length, bytes.length, seedOf(title), 0);
    return bytes;
  }

  #textOf(run: Run): string {
    const text =
      this.#texts.get(run) ?? JSON.stringify({ ...run, segments: run.segments.map(storedOf) });
    this.#texts.set(run, text);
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
  if (!isSoundBlock(bytes, line.length, bytes.length, seedOf(line), 0)) {
    throw new DatabaseDamagedError(path, line.length, "the checksum is wrong");
  }
  if (line !== title) {
    throw new StatusError(
      Status.FAILED_PRECONDITION,
      `Cannot open ${path}: a newer Portal wrote it, in format ${format}. Start that one, or restore a backup.`,
    );
  }
  try {
    const { id, tables } = JSON.parse(
      bytes.toString("latin1", line.length + blockHeadBytes, bytes.length - blockSumBytes),
    );
    requireCounts([id]);
    return { id, version: versionOf((table) => tables[table].map(readRun)) };
  } catch (error) {
    throw new DatabaseDamagedError(path, line.length, (error as Error).message);
  }
}

function storedOf(segment: Segment): Stored {
  const text = (key: Uint8Array) => asBuffer(key).toString("base64");
  return { ...segment, firstKey: text(segment.firstKey), lastKey: text(segment.lastKey) };
}

function readRun({
  segments,
  isFresh,
  garbageBytes,
}: Omit<Run, "segments"> & { segments: Stored[] }): Run {
  requireCounts([garbageBytes, segments.length - 1]);
  return { segments: segments.map(readSegment), isFresh, garbageBytes };
}

function readSegment(stored: Stored): Segment {
  const { file, fileBytes, bytes, rows, tombstones, height, rootOffset, rootBytes } = stored;
  if (!/^\d{1,15}-\d{1,15}$/.test(file)) throw new Error("the manifest lists an invalid file name");
  requireCounts([fileBytes, bytes, rows - 1, tombstones, height, rootOffset, rootBytes]);
  const key = (text: string) => Buffer.from(String(text), "base64");
  return segmentOf(
    { ...stored, firstKey: key(stored.firstKey), lastKey: key(stored.lastKey) },
    fileBytes,
  );
}

function requireCounts(numbers: readonly number[]): void {
  if (numbers.some((one) => !Number.isSafeInteger(one) || one < 0))
    throw new Error("a number in the manifest is out of range");
}
