// The expected failures of backups.

import { OperationError } from "../../base/operation-error.ts";
import { StatusError } from "../../base/status.ts";

/** A backup cannot be taken or used. The message gives the cause and the hint suggests a remedy. */
export class BackupError extends OperationError {
  override readonly name: string = "BackupError";
}

/** The member that a backup reads from is at fault, so another member may succeed. */
export class SourceError extends BackupError {
  override readonly name: string = "SourceError";
  /** The members that are known to have the majority's data. */
  readonly urls: readonly string[];

  constructor(message: string, hint?: string, urls: readonly string[] = []) {
    super(message, hint);
    this.urls = urls;
  }
}

/** A member is running, but none can serve a backup, because there is no leader. */
export class NoQuorumError extends BackupError {
  override readonly name = "NoQuorumError";
}

/**
 * The server has compacted history that no backup contains, so the next backup must be a full one.
 */
export class HistoryCompactedError extends BackupError {
  override readonly name = "HistoryCompactedError";
}

/**
 * The storage works, but cannot provide this file, for example because it is archived or was
 * deleted. The file is not known to be damaged, and a later read may succeed.
 */
export class UnreadableBackupError extends BackupError {
  override readonly name = "UnreadableBackupError";
}

/** The backups do not cover the requested revision. The hint lists those that they cover. */
export class MissingRevisionError extends OperationError {
  override readonly name = "MissingRevisionError";
}

/** Returns true for a damaged or missing backup, and false for an outage or an archived backup. */
export function isDamage(error: unknown): boolean {
  return error instanceof BackupError && !(error instanceof UnreadableBackupError);
}

/** Runs `act`, and converts a system error into an OperationError. */
export async function withBackupErrors<Result>(act: () => Promise<Result>): Promise<Result> {
  try {
    return await act();
  } catch (error) {
    const isExpected = error instanceof OperationError || error instanceof StatusError;
    if (!isExpected && error instanceof Error && "code" in error) {
      throw new OperationError(`cannot write the backup: ${error.message}`);
    }
    throw error;
  }
}
