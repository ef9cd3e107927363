// Implements `portal snapshot status`.

import { OperationError } from "../../base/operation-error.ts";
import { StatusError } from "../../base/status.ts";
import { readSnapshotStatus, readStatus } from "../../operations/backup/snapshot-status.ts";
import { type CommandRun, singleArgument } from "../context/command-run.ts";
import { withSpinner } from "../context/progress-bar.ts";
import { snapshotStatusView } from "../output/status-views.ts";
import { type DirectoryFlags, stoppedMemberAt, withDirectorySnapshot } from "./directory-source.ts";

export async function showStatus(
  run: CommandRun,
  args: readonly string[],
  flags: DirectoryFlags,
): Promise<void> {
  const path = singleArgument(args, "snapshot status requires exactly one argument");
  const member = await stoppedMemberAt(path, flags);
  const reading = member
    ? withDirectorySnapshot(run, member, "etcd", readStatus)
    : readSnapshotStatus(path);
  const status = await withSpinner(run.cli, "reading", reading).catch((error) => {
    if (error instanceof StatusError) throw new OperationError(error.message);
    throw error;
  });
  await run.print(snapshotStatusView(status));
}
