// The users and the unpacking of archives on a simulated machine whose agent runs as root.

import { join } from "node:path/posix";
import { readArchive } from "../../src/io/archive/read-archive.ts";
import type { TreeDisk } from "../../src/io/disk/tree-disk.ts";
import type { Owner } from "../../src/io/disk/untrusted-tree.ts";
import { isAppUser } from "../../src/io/process/run-as.ts";
import type { MemoryFileSystem } from "../../src/io/testing/memory-file-system.ts";
import type { CallHooks } from "../../src/io/testing/memory-tree-disk.ts";
import type { ReleaseSystem } from "../../src/scheduler/agent/kept-data/release-system.ts";

export const users = ["portal-app-shop", "www-data"] as const;

export function ownerOf(user: string | undefined): Owner {
  const at = users.indexOf(user as (typeof users)[number]);
  return at < 0 ? { uid: 0, gid: 0 } : { uid: 1000 + at, gid: 1000 + at };
}

export function simulatedReleaseSystem(
  files: MemoryFileSystem,
  disk: TreeDisk,
  hooks: CallHooks,
  randomId: () => string,
): ReleaseSystem {
  const change = async (call: string, path: string, act: () => void) => {
    await hooks.wait(true);
    hooks.beforeChange(call, [path]);
    act();
  };
  return {
    disk,
    randomId,
    agentOwner: ownerOf(undefined),
    findUser: async (user) => ownerOf(user),
    async admitOnly(directory, admitted) {
      const [user, ...others] = new Set(admitted.filter(Boolean));
      if (user === undefined) return;
      if (others.length > 0 || !isAppUser(user)) return disk.allowTraversal(directory);
      const attributes = { uid: 0, gid: ownerOf(user).gid, mode: 0o710 };
      await change("chown", directory, () => files.setAttributes(files.get(directory), attributes));
    },
    // Nothing uses the directory before this resolves, so one step stands for all of its calls.
    async unpackArchive(source, directory, options) {
      const entries: { path: string; text: string | undefined }[] = [];
      for await (const part of readArchive(source, options)) {
        const last = entries.at(-1);
        if (part.type !== "data")
          entries.push({ path: part.path, text: part.type === "file" ? "" : undefined });
        else if (last) last.text += part.bytes.toString("latin1");
      }
      await change("unpack", directory, () => {
        const made = [files.create(directory, "directory", 0o700, options.owner)];
        for (const { path, text } of entries) {
          const [kind, mode] =
            text === undefined ? (["directory", 0o755] as const) : (["file", 0o644] as const);
          const inode = files.create(join(directory, path), kind, mode, options.owner);
          if (text !== undefined) files.write(inode, text);
          made.push(inode);
        }
        for (const inode of made) files.sync(inode);
      });
    },
  };
}
