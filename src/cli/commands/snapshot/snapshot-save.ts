// Implements `portal snapshot save`. One member's database is streamed to a temporary file, which
// is renamed once it is complete, verified and durable.

import { createHash } from "node:crypto";
import { mkdir } from "node:fs/promises";
import { dirname } from "node:path";
import { errorText } from "../../../base/error-text.ts";
import { InterruptedError, OperationError, UsageError } from "../../../base/operation-error.ts";
import type { Client } from "../../../client/client.ts";
import type { SnapshotPart } from "../../../client/maintenance.ts";
import { type DiskFile, systemDisk } from "../../../io/disk/disk.ts";
import { isArchive } from "../../../store/storage/lsm/archive.ts";
import {
  type DirectoryFlags,
  snapshotDirectory,
  stoppedMemberAt,
} from "../../backup/directory-source.ts";
import { ProgressBar, withSpinner } from "../../progress-bar.ts";
import { humanBytes } from "../../text/human-bytes.ts";
import type { CommandRun } from "../command-run.ts";
import { singleArgument } from "../command-run.ts";

const hashBytes = 32;
/** A database's size is a multiple of this, so the remainder shows whether a hash is appended. */
const sectorBytes = 512;

export interface SaveFlags {
  readonly archive?: boolean;
}

export interface SaveCommandFlags extends SaveFlags, DirectoryFlags {
  readonly dataDir?: string;
}

export async function saveSnapshot(
  run: CommandRun,
  args: readonly string[],
  flags: SaveCommandFlags,
): Promise<void> {
  const path = singleArgument(args, "snapshot save expects one argument <filename>");
  const { archive = false, dataDir } = flags;
  if (dataDir !== undefined) {
    await withSpinner(run.cli, "saving", saveDirectory(run, dataDir, path, flags));
    return run.cli.print(`Snapshot saved at ${path}\n`);
  }
  if (flags.walDir !== undefined || flags.skipWal) {
    throw new UsageError("--wal-dir and --skip-wal require --data-dir");
  }
  const { endpoints } = run.globals;
  if (endpoints.length !== 1) {
    throw new InterruptedError(
      `snapshot must be requested to one selected node, not multiple [${endpoints.join(" ")}]`,
      "members may be at different revisions; choose one with --endpoints",
    );
  }
  const version = await run.withClient((client) => fetchSnapshot(run, client, path, { archive }));
  await run.cli.print(`Snapshot saved at ${path}\n`);
  if (version !== "") await run.cli.print(`Server version ${version}\n`);
  if (archive && !(await isArchive(systemDisk, path))) {
    await run.cli.print("This server does not support archives, so the file is in etcd's format\n");
  }
}

async function saveDirectory(
  run: CommandRun,
  dataDir: string,
  path: string,
  flags: SaveCommandFlags,
): Promise<void> {
  const member = await stoppedMemberAt(dataDir, flags);
  if (member === undefined) throw new UsageError(`--data-dir: ${dataDir} is not a directory`);
  const partPath = `${path}.part`;
  await withDiskErrors(path, async () => {
    await systemDisk.remove(partPath);
    await mkdir(partPath, { mode: 0o700 });
    try {
      const format = flags.archive ? "archive" : "etcd";
      await systemDisk.rename(await snapshotDirectory(run, member, format, partPath), path);
      await systemDisk.syncFolder(dirname(path));
    } finally {
      await systemDisk.remove(partPath);
    }
  });
}

/** Saves one member's database to `path`. Returns the storage version that the server reports. */
export async function fetchSnapshot(
  run: CommandRun,
  client: Client,
  path: string,
  flags: SaveFlags = {},
): Promise<string> {
  const partPath = `${path}.part`;
  await withDiskErrors(path, () => systemDisk.remove(partPath));
  const file = await withDiskErrors(path, () => systemDisk.open(partPath, "create-exclusive"));
  try {
    const download = new Download(file);
    try {
      using bar = new ProgressBar(run.cli, "snapshot", {
        sharesTerminal: false,
        format: humanBytes,
      });
      for await (const part of client.maintenance.snapshot({ ...run.longCallOptions, ...flags })) {
        await withDiskErrors(path, () => download.add(part));
        bar.update(download.receivedBytes, download.receivedBytes + part.remainingBytes);
      }
      await withDiskErrors(path, () => download.finish());
    } finally {
      await download.settled();
      await file.close();
    }
    await withDiskErrors(path, async () => {
      await systemDisk.rename(partPath, path);
      await systemDisk.syncFolder(dirname(path));
    });
    return download.version;
  } catch (error) {
    await systemDisk.remove(partPath);
    throw error;
  }
}

/**
 * Hashes a snapshot stream and writes it to a file. Receiving the next part overlaps with writing
 * the previous one.
 */
export class Download {
  readonly #file: DiskFile;
  readonly #hash = createHash("sha256");
  /** The last bytes received. They are not hashed yet, because they may be the trailing SHA-256. */
  #tail = Buffer.alloc(0);
  #writing: Promise<void> = Promise.resolve();
  receivedBytes = 0;
  version = "";

  constructor(file: DiskFile) {
    this.#file = file;
  }

  async add(part: SnapshotPart): Promise<void> {
    const { bytes } = part;
    if (part.version !== "") this.version = part.version;
    const position = this.receivedBytes;
    this.receivedBytes += bytes.length;
    const before = this.#writing;
    this.#writing = before.then(() => this.#file.write(bytes, 0, bytes.length, position));
    this.#writing.catch(() => undefined); // The error surfaces when the write is awaited.
    const joined = Buffer.concat([this.#tail, bytes]);
    const settled = Math.max(0, joined.length - hashBytes);
    this.#hash.update(joined.subarray(0, settled));
    this.#tail = Buffer.from(joined.subarray(settled));
    await before;
  }

  async finish(): Promise<void> {
    if (this.receivedBytes % sectorBytes !== hashBytes) {
      throw damagedSnapshot(`sha256 checksum not found [bytes: ${this.receivedBytes}]`);
    }
    if (!this.#hash.digest().equals(this.#tail)) {
      throw damagedSnapshot("the snapshot's SHA-256 does not match its content");
    }
    await this.#writing;
    await this.#file.datasync();
  }

  /** Resolves once all writes have settled, whether or not they succeeded. */
  async settled(): Promise<void> {
    await this.#writing.catch(() => undefined);
  }
}

function damagedSnapshot(message: string): OperationError {
  return new InterruptedError(message, "the snapshot was damaged in transit; try again");
}

/** Runs `act`, and converts a disk error into an OperationError that names `path`. */
async function withDiskErrors<Result>(path: string, act: () => Promise<Result>): Promise<Result> {
  try {
    return await act();
  } catch (error) {
    if (error instanceof OperationError) throw error;
    const reason = errorText(error);
    throw new InterruptedError(`cannot save to ${path}: ${reason}`);
  }
}
