// Selects the storage for each path of a task, and owns the temporary files and uploads of that
// task. The S3 library is loaded only if a path needs it.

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

  /** Rejects with an OperationError if `path` is an invalid URL. */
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
