// Every component that creates a directory for lasting data must keep that data through a power
// failure, however many levels of the path were missing.

import { expect, test } from "vitest";
import { ManualClock } from "../../src/io/testing/manual-clock.ts";
import { MemoryDisk } from "../../src/io/testing/memory-disk.ts";
import { FileStore } from "../../src/micro/store/file-store.ts";
import { PodVolume } from "../../src/operations/statefulset/pod-volume.ts";
import { AgentDirectory } from "../../src/scheduler/agent/directory/agent-directory.ts";
import { restoreMember } from "../../src/store/member/snapshot/restore-member.ts";
import { writeDatabaseFile } from "../../src/store/member/snapshot/write-database-file.ts";
import { testOptions } from "../../src/store/member/testing/member-world.ts";
import { Store } from "../../src/store/mvcc/store.ts";
import { LsmDatabaseFiles } from "../../src/store/storage/lsm/lsm-database-files.ts";
import { MemoryBackend } from "../../src/store/storage/memory-backend.ts";

const path = "/top/of/the/data";

const writers: Record<string, (disk: MemoryDisk) => Promise<unknown>> = {
  "a pod's founding token": (disk) => new PodVolume(path, disk).beginFounding(),
  "an agent's identity": (disk) => AgentDirectory.open({ path }, { disk, randomId: () => "id" }),
  "a FileStore's writes and deletions": async (disk) => {
    const store = new FileStore({ folder: path }, { disk });
    for (const key of ["kept", "deleted"]) await store.write(key, "value");
    await store.delete("deleted");
  },
  "a restored member with a WAL directory": async (disk) => {
    const clock = new ManualClock();
    const snapshot = Store.open({}, { backend: new MemoryBackend() }).snapshot();
    await writeDatabaseFile({ snapshot, disk, path: "/snapshot", clock });
    const folders = { dataDir: path, walDir: "/top/for/the/log" };
    await restoreMember(
      async () => "/snapshot",
      { ...testOptions, ...folders, bumpRevision: 0 },
      {
        disk,
        clock,
        databases: new LsmDatabaseFiles({}, { disk }),
        lookUpHost: async (h) => h,
        linkFolder: async () => {},
        lockFolder: async () => ({ release: async () => {} }),
      },
    );
  },
};

/** Returns the paths of the files and empty directories below `folder`, without temporary ones. */
async function leavesOf(disk: MemoryDisk, folder: string): Promise<string[]> {
  const names = (await disk.list(folder)).filter((name) => !/\.tmp$|^\.case-/.test(name));
  if (names.length === 0) return [folder];
  return (await Promise.all(names.map((name) => leavesOf(disk, `${folder}/${name}`)))).flat();
}

test.each(Object.entries(writers))("a power failure keeps %s", async (_, write) => {
  for (let seed = 0; seed < 10; seed++) {
    const disk = new MemoryDisk(seed);
    await write(disk);
    const before = await leavesOf(disk, "/top");
    expect(before).not.toEqual(["/top"]);
    disk.crash();
    expect(await leavesOf(disk, "/top")).toEqual(before);
  }
});
