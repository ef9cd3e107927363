// Keeps an etcd off the data directory of a running member. etcd does not see Portal's locks, and would write to the
// same log. But it opens its database, member/snap/db, before the log, and ends when that is a folder.
// A barrier that a crash has left is no etcd's database to the next start, which removes it when it ends.

import { mkdir, rmdir } from "node:fs/promises";
import { join } from "node:path";

/** Does nothing while etcd's database is there. Never rejects: a member also serves on a disk that is full. */
export async function raiseEtcdBarrier(dataDir: string): Promise<void> {
  await mkdir(barrierIn(dataDir), { recursive: true, mode: 0o700 }).catch(() => {});
}

/** Never removes a file, and never rejects: a barrier that stays does no harm. */
export async function lowerEtcdBarrier(dataDir: string): Promise<void> {
  await rmdir(barrierIn(dataDir)).catch(() => {});
}

function barrierIn(dataDir: string): string {
  return join(dataDir, "member", "snap", "db");
}
