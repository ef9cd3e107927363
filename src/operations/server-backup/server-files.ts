// The files that a backup reads and a restore writes. Both work in backup/ in the agent's directory,
// which is on the file system of the kept data, so that a restore can rename it into place.
//
//     backup/saved/store.db             the store's snapshot, during a backup
//     backup/saved/databases/WORKER/    consistent copies of the SQLite databases in kept/WORKER/
//     backup/scratch/                   the one directory that an app's user can write to
//     backup/download/                  the contents of a snapshot, during a restore
//     backup/cache/                     restic's cache
//     backup/restored/WORKER            exists while a restored dump may not have been loaded

import { mkdir, readdir, rename, writeFile } from "node:fs/promises";
import { dirname, join } from "node:path";
import { allowTraversal } from "../../io/disk/directory-access.ts";
import { withCaseTag } from "../../io/disk/letter-case.ts";
import {
  removeTree,
  statEntry,
  transferTree,
  walkTree,
  withEntry,
} from "../../io/disk/untrusted-tree.ts";
import { AppUsers, admitOnly, appUserName } from "../../io/process/app-users.ts";
import { findUser } from "../../io/process/run-as.ts";
import { appOf } from "../../scheduler/model/names.ts";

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

/**
 * Moves a worker's downloaded data into kept/, and its previous data into rescued/. No process may
 * use either. The worker's dumps are suspended first, because the next one would replace the
 * restored dump with that of an empty database.
 */
export async function placeKeptData(
  files: ServerFiles,
  worker: string,
  setOwner: typeof giveToApp,
): Promise<void> {
  const name = withCaseTag(worker);
  const target = join(files.kept, name);
  const downloaded = join(files.download, target);
  await walkTree(join(files.download, files.databases, name), async (relative, stats, copy) => {
    if (stats.isFile()) await withEntry(downloaded, relative, (entry) => rename(copy, entry));
    return true;
  });
  await setOwner(files, worker, downloaded);
  await mkdir(files.restored, { recursive: true });
  await writeFile(join(files.restored, name), "");
  await mkdir(files.kept, { recursive: true });
  await allowTraversal(files.kept);
  // The agent deletes this directory after 14 days, like the other rescued files.
  const aside = join(files.agentFolder, "rescued", name, String(Date.now()));
  if (await statEntry(target)) {
    await mkdir(dirname(aside), { recursive: true, mode: 0o700 });
    await rename(target, aside);
  }
  await rename(downloaded, target);
}

/** restic restores the owner's number, which can be that of another app's user on this machine. */
export async function giveToApp(files: ServerFiles, worker: string, folder: string): Promise<void> {
  const user = appUserName(appOf(worker));
  await new AppUsers(files.agentFolder).prepare(user);
  const { uid = 0, gid = 0 } = await findUser(user);
  for (const name of await readdir(folder)) await transferTree(join(folder, name), { uid, gid });
  await admitOnly(folder, [user]);
}
