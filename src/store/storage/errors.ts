// What can go wrong with a database: callers tell it by type and status, never by text.

import { Status, StatusError } from "../../base/status.ts";
import { isNoSpace } from "../../io/disk/no-space.ts";

/** A file does not give back what was written to it. */
export class DatabaseDamagedError extends StatusError {
  readonly file: string;
  readonly offsetBytes: number;
  readonly what: string;
  /** The three as a sentence, without the advice, which is for a member's own files. */
  readonly finding: string;

  constructor(file: string, offsetBytes: number, what: string) {
    const finding = `${file} is damaged at byte ${offsetBytes}: ${what}`;
    super(
      Status.DATA_LOSS,
      `Cannot read the database: ${finding}. Restore this member's data ` +
        "directory from a backup, or remove the member from its cluster and add it again with an empty data directory.",
    );
    this.file = file;
    this.offsetBytes = offsetBytes;
    this.what = what;
    this.finding = finding;
  }
}

/** The system's error of a write: RESOURCE_EXHAUSTED when it is for space. */
export function writeError(cause: unknown, path: string): StatusError {
  if (cause instanceof StatusError) return cause;
  const { message } = cause as Error;
  const [code, text] = isNoSpace(cause)
    ? [Status.RESOURCE_EXHAUSTED, `no space left on the disk (${message})`]
    : [Status.INTERNAL, message];
  return new StatusError(code, `Cannot write the database ${path}: ${text}`, { cause });
}

/** For work that has no caller. Whoever owns the database hears of damage through `Backend.onDamage`. */
export function unlessDamaged(work: () => void): void {
  try {
    work();
  } catch (error) {
    if (!(error instanceof DatabaseDamagedError)) throw error;
  }
}
