// The errors of the storage layer. Callers distinguish them by type and status code, never by their
// text.

import { Status, type StatusCode, StatusError } from "../../base/status.ts";
import { isNoSpace } from "../../io/disk/no-space.ts";
import { damageBehind } from "../../io/disk/with-file.ts";
import { damagedDataPrefix } from "../../wire/errors.ts";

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

  constructor(
    file: string,
    offsetBytes: number,
    problem: string,
    code: StatusCode = Status.DATA_LOSS,
  ) {
    const finding = `${file} is damaged at byte ${offsetBytes}: ${problem}`;
    super(
      code,
      `${damagedDataPrefix}${finding}. A cluster member repairs itself from its peers, unless --auto-repair is off. ` +
        "For a single member, stop it and run `portal snapshot salvage`, or restore a backup.",
    );
    this.file = file;
    this.offsetBytes = offsetBytes;
    this.problem = problem;
    this.finding = finding;
  }
}

/** Reports that the directory of an open database was moved or unmounted. Its files are intact. */
export class DatabaseMovedError extends StatusError {
  constructor(folder: string) {
    super(
      Status.FAILED_PRECONDITION,
      `Cannot continue: ${folder} was moved or unmounted while the member ran. Put it back, or start the member with its new location.`,
    );
  }
}

/** Converts the error of a failed read to a DatabaseDamagedError if it indicates damage. */
export function readError(cause: unknown, path: string, offsetBytes = 0): unknown {
  const problem = damageBehind(cause);
  return problem === undefined ? cause : new DatabaseDamagedError(path, offsetBytes, problem);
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
