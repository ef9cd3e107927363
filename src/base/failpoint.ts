// Failpoints are places where an external test can crash, delay or fail the process. They use the
// names of etcd's failpoints where the meaning matches. The table is process-wide state, because a
// test addresses a failpoint by name only. A disabled failpoint costs one property read:
//
//     if (failpoints.raftBeforeSave !== undefined) await failpoints.raftBeforeSave.reach();

export const failpointNames = [
  // Writing entries, hard state and snapshots to the WAL.
  "raftBeforeSave",
  "raftAfterSave",
  "walBeforeSync",
  "walAfterSync",
  // Sending messages to other members.
  "raftBeforeLeaderSend",
  "raftBeforeFollowerSend",
  // Installing a snapshot from another member, and applying entries.
  "raftBeforeSaveSnap",
  "raftAfterSaveSnap",
  "raftBeforeApplySnap",
  "raftAfterApplySnap",
  "raftAfterWALRelease",
  "applyBeforeOpenSnapshot",
  "applyAfterOpenSnapshot",
  "beforeApplyOneConfChange",
  "beforeApplyOneEntryNormal",
  // Flushing to the database.
  "beforeStartDBTxn",
  "afterStartDBTxn",
  "commitBeforePreCommitHook",
  "commitAfterPreCommitHook",
  "beforeCommit",
  "afterCommit",
  "beforeWritebackBuf",
  "afterWritebackBuf",
  // Compaction and defragmentation.
  "compactBeforeCommitScheduledCompact",
  "compactAfterCommitScheduledCompact",
  "compactBeforeCommitBatch",
  "compactAfterCommitBatch",
  "compactBeforeSetFinishedCompact",
  "compactAfterSetFinishedCompact",
  "defragOpenFileError",
  "defragBeforeCopy",
  "defragdbFail",
  "defragBeforeRename",
  "beforeSendWatchResponse",
] as const;

export type FailpointName = (typeof failpointNames)[number];

/** An enabled failpoint. */
export interface ArmedFailpoint {
  /** The action in gofail's syntax, such as panic, sleep("3s") or return("text"). */
  readonly term: string;
  /**
   * Runs the action, and resolves with the text of a `return` or with undefined. Never resolves if
   * the action ends the process.
   */
  reach(): Promise<string | undefined>;
  /** Like `reach`, for synchronous code. A sleep blocks the whole process. */
  reachSync(): string | undefined;
}

export type Failpoints = { [Name in FailpointName]: ArmedFailpoint | undefined };

/**
 * The enabled failpoints. The `GOFAIL_HTTP` endpoint writes this table, and the instrumented code
 * reads it.
 */
export const failpoints: Failpoints = Object.fromEntries(
  failpointNames.map((name) => [name, undefined]),
) as Failpoints;

export function isFailpointName(name: string): name is FailpointName {
  return (failpointNames as readonly string[]).includes(name);
}
