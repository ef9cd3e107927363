// Opens a member that repairs itself. This file locks the directories, and repair-loop.ts opens and
// replaces the replicas.

import { closeAndThrow } from "../../base/async/close-all.ts";
import { lockMemberFolders, requireNoRestore } from "./disk/member-folders.ts";
import { openMember } from "./open-member.ts";
import { type RepairingMemberHandler, RepairLoop } from "./repair-loop.ts";
import type { MemberDependencies, MemberOptions } from "./replica/member-options.ts";

export interface RepairingMember {
  /** Aborts any repair, closes the replica and releases the directories. */
  close(): Promise<void>;
}

/**
 * Resolves once the first replica is open or a repair has begun, so `onOpened` may be called before
 * or long after that. Rejects like `openMember` if the member can do neither.
 */
export async function openRepairingMember(
  options: MemberOptions,
  dependencies: MemberDependencies,
  handler: RepairingMemberHandler,
): Promise<RepairingMember> {
  const { dataDir, walDir } = options;
  if (dataDir === undefined) {
    const opened = await openMember(options, dependencies);
    opened.replica.onFatal = (error) => handler.onFatal(error);
    opened.replica.onRemoved = () => handler.onRemoved();
    try {
      handler.onOpened(opened);
    } catch (error) {
      return closeAndThrow(error, () => opened.close());
    }
    return opened;
  }
  await requireNoRestore(dependencies.disk, dataDir, walDir);
  const lock = await lockMemberFolders(dataDir, walDir, dependencies);
  const loop = new RepairLoop(options, dependencies, handler);
  let closing: Promise<void> | undefined;
  const close = () => (closing ??= loop.close().finally(() => lock.release()));
  await loop.start().catch((error: unknown) => closeAndThrow(error, close));
  return { close };
}
