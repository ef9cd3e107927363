// Runs `portal data restore` as a process of its own. Only the download from restic is simulated.

import { dirname, join } from "node:path/posix";
import { OperationError } from "../../src/base/operation-error.ts";
import type { Owner } from "../../src/io/disk/untrusted-tree.ts";
import type { MemoryFileSystem } from "../../src/io/testing/memory-file-system.ts";
import { ownRecord, replaceData } from "../../src/scheduler/commands/data/replace-data.ts";
import { readClusterState } from "../../src/scheduler/planner/state/cluster-state.ts";
import {
  type Author,
  type Changed,
  stopWorker,
} from "../../src/scheduler/shared/changes/worker-changes.ts";
import { inspectKeptData } from "../../src/scheduler/shared/kept-data/kept-inventory.ts";
import { prepareStaging } from "../../src/scheduler/shared/kept-data/place-restored-data.ts";
import { settleRestore } from "../../src/scheduler/shared/kept-data/settle-restore.ts";
import type { MemoryStore } from "../../src/scheduler/shared/store/testing/memory-store.ts";
import { ProcessLife } from "../world/process-life.ts";
import {
  appName,
  type Contents,
  type DataPath,
  dataFolder,
  dataPaths,
  entryOf,
} from "./app-files.ts";
import type { DataMachine } from "./data-machine.ts";
import { ownerOf, users } from "./release-system.ts";

export type Backup = ReadonlyMap<DataPath, Contents>;

interface RestoreDependencies {
  readonly store: MemoryStore;
  wait(changed: Changed): Promise<void>;
}

/** Rejects with an OperationError if the command fails or is killed. */
export async function runRestore(
  machine: DataMachine,
  backup: Backup,
  { store, wait }: RestoreDependencies,
): Promise<void> {
  const [life, client] = [new ProcessLife(), store.client()];
  if (!machine.lockRestores(life).isHeld) throw new OperationError("the agent has the lock");
  const now = () => store.clock.wallNow();
  const author = { store: client, by: "sim", now, events: { write: async () => {} } };
  let kill = () => {};
  try {
    await new Promise<void>((resolve, reject) => {
      kill = () => {
        life.end();
        client.cut();
        reject(new OperationError("the restore has died"));
      };
      machine.commands.add(kill);
      restore(machine, backup, { ...machine.systemOf(life, kill), author, wait }).then(
        resolve,
        (error) => reject(error.syscall ? new OperationError(error.message) : error),
      );
    });
  } finally {
    kill();
    machine.commands.delete(kill);
  }
}

/** This follows `restoreData`. */
async function restore(
  { name: agent, identity, files }: DataMachine,
  backup: Backup,
  system: ReturnType<DataMachine["systemOf"]> &
    Pick<RestoreDependencies, "wait"> & { author: Author },
): Promise<void> {
  const { disk, author, wait } = system;
  const options = {
    disk,
    dataFolder,
    worker: appName,
    agent,
    identity,
    id: agent + system.randomId(),
  };
  await settleRestore(options, author);
  const record = ownRecord(await readClusterState(author.store), options);
  const { unmounted } = await inspectKeptData(disk, dataFolder, appName, record);
  if (unmounted.length > 0) throw new OperationError(`no volume is at ${unmounted[0]}`);
  const { failure, started } = await replaceData(options, {
    author,
    check: () => {},
    async stage() {
      const { areas, folder } = await prepareStaging(disk, dataFolder, appName);
      await disk.allowTraversal(join(dataFolder, "kept"));
      for (const [path, contents] of backup) {
        const { staged, live, entry } = areas.find((it) => it.entry === entryOf(path)) ?? areas[0];
        await disk.makeFolder(join(staged, entryOf(path)));
        // A server with backups has one user for each app, whereas the scenarios change the user.
        const owner = entry ? files.get(live) : ownerOf(users[0]);
        download(files, join(staged, entryOf(path)), owner, path, contents);
      }
      await system.admitOnly(folder, [users[0]]);
      for (const { live } of areas) files.syncVolume(files.get(live).volume);
      return { areas, folder };
    },
    async stop(workers) {
      for (const worker of workers) await wait(await stopWorker(author, worker, true));
    },
  });
  if (failure) throw failure;
  for (const changed of started) await wait(changed);
}

function download(
  files: MemoryFileSystem,
  entry: string,
  owner: Owner,
  path: DataPath,
  contents: Contents,
): void {
  files.setAttributes(files.get(entry), { uid: owner.uid, gid: owner.gid });
  for (const [file, text] of contents) {
    const to = join(entry, dataPaths[path] === "directory" ? file.slice(path.length) : file);
    files.makeDirectories(dirname(to), 0o755, owner);
    if (text.startsWith("-> ")) files.create(to, "link", 0o777, owner, text.slice(3));
    else files.write(files.create(to, "file", 0o644, owner), text);
  }
}
