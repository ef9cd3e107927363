// The effects on the machine that releases and kept data need. The simulator replaces all of them.

import { randomUUID } from "node:crypto";
import type { unpackArchive } from "../../../io/archive/unpack-archive.ts";
import { systemTreeDisk, type TreeDisk } from "../../../io/disk/tree-disk.ts";
import type { Owner } from "../../../io/disk/untrusted-tree.ts";
import { admitOnly } from "../../../io/process/app-users.ts";
import { findUser } from "../../../io/process/run-as.ts";

export interface ReleaseSystem {
  readonly disk: TreeDisk;
  /** The user and group of this process. */
  readonly agentOwner: Owner;
  readonly admitOnly: typeof admitOnly;
  readonly findUser: typeof findUser;
  readonly unpackArchive: typeof unpackArchive;
  readonly randomId: () => string;
}

export const realReleaseSystem: ReleaseSystem = {
  disk: systemTreeDisk,
  agentOwner: { uid: process.getuid?.() ?? 0, gid: process.getgid?.() ?? 0 },
  admitOnly,
  findUser,
  unpackArchive: async (...all) =>
    (await import("../../../io/archive/unpack-archive.ts")).unpackArchive(...all),
  randomId: randomUUID,
};
