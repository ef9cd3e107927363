// Locks member/snap/db while the member runs, as etcd's bbolt does with an exclusive flock. Tools
// such as backup sidecars open that file with bbolt to find out whether the member has stopped, and
// may delete a directory whose file they can lock but not read.
//
// Invariant: between `acquire` and `release`, the file at that path is locked. The member only ever
// creates or replaces it with a rename, so the new file is locked before it gets that name.

import { join, resolve } from "node:path";
import type { Logger } from "../../base/log/logger.ts";
import type { Disk } from "../../io/disk/disk.ts";
import { lockFile } from "../../io/lock/directory-lock.ts";
import type { Flock } from "../../io/lock/flock.ts";
import { systemClock } from "../../io/time/clock.ts";
import { delay } from "../../io/time/delay.ts";
import { usedByEtcdError } from "../member/snapshot/adopt-etcd-data.ts";
import {
  etcdDatabasePath,
  isPlaceholder,
  isWrittenAtStop,
} from "../member/snapshot/db-placeholder.ts";

const retryMs = 100;

export class DatabaseFileLock {
  /** The disk that the member must use, so that the lock follows a replacement of the file. */
  readonly disk: Disk;
  readonly #memberFolder: string;
  readonly #path: string;
  #held: Flock | undefined;

  constructor(dataDir: string, disk: Disk) {
    this.#memberFolder = join(dataDir, "member");
    this.#path = resolve(etcdDatabasePath(this.#memberFolder));
    const rename = async (from: string, to: string) => {
      if (resolve(to) !== this.#path) return disk.rename(from, to);
      let unused: Flock | undefined = await lockFile(from);
      try {
        await disk.rename(from, to);
        [this.#held, unused] = [unused, this.#held];
      } finally {
        unused?.release();
      }
    };
    this.disk = { ...disk, rename };
  }

  /**
   * Locks the file if it exists. Like etcd, this waits for a tool that has Portal's own file open.
   * Rejects if the file is etcd's own database and is locked, because etcd is then still running.
   */
  async acquire(log: Logger, signal: AbortSignal | undefined): Promise<void> {
    for (let attempt = 0; ; attempt++) {
      this.#held = await lockFile(this.#path);
      if (this.#held.isHeld !== false) return;
      const [disk, path] = [this.disk, this.#path];
      if (!(await isPlaceholder(disk, path)) && !(await isWrittenAtStop(disk, path)))
        throw usedByEtcdError(this.#memberFolder);
      if (attempt % 100 === 0) log.warn(`waiting for another program to unlock ${this.#path}`);
      await delay(systemClock, retryMs, signal);
      signal?.throwIfAborted();
    }
  }

  release(): void {
    this.#held?.release();
    this.#held = undefined;
  }
}
