// The errors of the storage layer. Callers distinguish them by type and status code, never by their
// text.

import { Status, StatusError } from "../../base/status.ts";
import { isNoSpace } from "../../io/disk/no-space.ts";

/** Reports that a database file is corrupt, missing or unreadable. */
export class DatabaseDamagedError extends StatusError {
  readonly file: string;
  readonly offsetBytes: number;
  readonly problem: string;
  /**
   * The file, offset and problem as one sentence. It omits the recovery advice, which applies only
   * to a member's own database.
   */
  readonly finding: string;

  constructor(file: string, offsetBytes: number, problem: string) {
    const finding = `${file} is damaged at byte ${offsetBytes}: ${problem}`;
    super(
      Status.DATA_LOSS,
      `Cannot read the database: ${finding}. Restore this member's data ` +
        "directory from a backup, or remove the member from its cluster and add it again with an empty data directory.",
    );
    this.file = file;
    this.offsetBytes = offsetBytes;
    this.problem = problem;
    this.finding = finding;
  }
}

/**
 * Wraps the operating system's error for a failed write in a StatusError: RESOURCE_EXHAUSTED if the
 * disk is full, and INTERNAL otherwise.
 */
export function writeError(cause: unknown, path: string): StatusError {
  if (cause instanceof StatusError) return cause;
  const { message } = cause as Error;
  const [code, text] = isNoSpace(cause)
    ? [Status.RESOURCE_EXHAUSTED, `no space left on the disk (${message})`]
    : [Status.INTERNAL, message];
  return new StatusError(code, `Cannot write the database ${path}: ${text}`, { cause });
}

/**
 * Runs background work and swallows a DatabaseDamagedError, which the database's owner receives
 * through `Backend.onDamage` anyway.
 */
export function unlessDamaged(work: () => void): void {
  try {
    work();
  } catch (error) {
    if (!(error instanceof DatabaseDamagedError)) throw error;
  }
}
