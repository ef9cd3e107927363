// Selects the storage for each path of a command, and cleans up when the command ends or is
// interrupted. The S3 library is loaded only if a path needs it.

import { orAborted } from "../../base/async/or-aborted.ts";
import { onInterrupt } from "../interrupt.ts";
import type { S3Storage } from "./s3/s3-storage.ts";
import { isS3Url } from "./s3/s3-url.ts";
import { Scratch } from "./scratch.ts";
import { localStorage, type Storage, type StoredFile } from "./storage.ts";

export interface StorageFlags {
  readonly tempDir?: string | undefined;
}

export class Storages {
  readonly scratch: Scratch;
  #s3: S3Storage | undefined;

  constructor(flags: StorageFlags) {
    this.scratch = new Scratch(flags.tempDir);
  }

  /** Rejects with a CommandError if `path` is an invalid URL. */
  async of(path: string): Promise<Storage> {
    if (!isS3Url(path)) return localStorage;
    const { S3Storage } = await import("./s3/s3-storage.ts");
    this.#s3 ??= new S3Storage({}, { scratch: this.scratch });
    return this.#s3;
  }

  /** Lists the files that `paths` name, directly or through their folders. */
  async list(paths: readonly string[]): Promise<StoredFile[]> {
    const lists: StoredFile[][] = [];
    for (const path of paths) lists.push(await (await this.of(path)).list(path));
    return lists.flat();
  }

  /** Cancels requests, aborts unfinished uploads and removes temporary files. */
  async close(): Promise<void> {
    await this.#s3?.close();
    await this.scratch.close();
  }
}

/**
 * Runs a command that works on `paths`. If one is on S3, a signal ends the process only after the
 * cleanup, because unfinished uploads and temporary copies would otherwise stay behind.
 */
export async function withStorages(
  paths: readonly string[],
  flags: StorageFlags,
  use: (storages: Storages) => Promise<void>,
): Promise<void> {
  using interruption = paths.filter(isS3Url).length > 0 ? onInterrupt() : undefined;
  const storages = new Storages(flags);
  try {
    await (interruption ? orAborted(use(storages), interruption.signal) : use(storages));
  } finally {
    await storages.close();
    if (interruption?.signal.aborted) process.kill(process.pid, interruption.signal.reason);
  }
}
