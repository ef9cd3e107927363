// The files that a backup reads and a restore writes. Both work in backup/ in the agent's directory.
// Only restored kept data is staged elsewhere (see place-restored-data.ts).
//
//     backup/saved/store.db             the store's snapshot, during a backup
//     backup/saved/databases/WORKER/    consistent copies of the SQLite databases in kept/WORKER/
//     backup/scratch/                   the one directory that an app's user can write to
//     backup/download/                  the settings and the store, during the restore of a server
//     backup/cache/                     restic's cache
//     backup/restored/WORKER            exists while a restored dump may not have been loaded

import { mkdir, readdir, stat } from "node:fs/promises";
import { dirname, join } from "node:path";
import { allowTraversal } from "../../io/disk/directory-access.ts";
import { withCaseTag } from "../../io/disk/letter-case.ts";
import { removeTree, transferTree } from "../../io/disk/untrusted-tree.ts";
import { AppUsers, admitOnly, appUserName } from "../../io/process/app-users.ts";
import { findUser } from "../../io/process/run-as.ts";
import { appOf } from "../../scheduler/shared/model/names.ts";

export type ServerFiles = ReturnType<typeof serverFiles>;

export function serverFiles(agentFolder = "/var/lib/portal-agent") {
  const work = join(agentFolder, "backup");
  return {
    agentFolder,
    work,
    identity: join(agentFolder, "agent.json"),
    kept: join(agentFolder, "kept"),
    saved: join(work, "saved"),
    store: join(work, "saved/store.db"),
    databases: join(work, "saved/databases"),
    scratch: join(work, "scratch"),
    download: join(work, "download"),
    cache: join(work, "cache"),
    restored: join(work, "restored"),
  };
}

/** Creates an empty, private directory in backup/, which is removed when the result is disposed. */
export async function temporaryFolder(path: string): Promise<AsyncDisposable> {
  await removeTree(path);
  await mkdir(path, { recursive: true, mode: 0o700 });
  await allowTraversal(dirname(path));
  return { [Symbol.asyncDispose]: () => removeTree(path) };
}

/** Suspends the worker's dumps, because the next one would replace a restored dump. */
export function dumpMarkerOf(files: ServerFiles, worker: string): string {
  return join(files.restored, withCaseTag(worker));
}

/**
 * Gives the entries of `folder` to the worker's user, and lets that user traverse `parents`. restic
 * restores the owner's number, which can be that of another app's user on this machine.
 */
export async function giveToApp(
  files: ServerFiles,
  worker: string,
  folder: string,
  parents: readonly string[] = [],
): Promise<void> {
  const user = appUserName(appOf(worker));
  await new AppUsers(files.agentFolder).prepare(user);
  const { uid = 0, gid = 0 } = await findUser(user);
  for (const name of await readdir(folder)) await transferTree(join(folder, name), { uid, gid });
  await admitOnly(folder, [user]);
  for (const parent of parents) {
    const { uid: owner, mode } = await stat(parent);
    if (owner === uid || mode & 0o001) continue;
    // A volume from the lost server has the number that the user had there.
    await (owner === 0 ? admitOnly(parent, [user]) : allowTraversal(parent));
  }
}
