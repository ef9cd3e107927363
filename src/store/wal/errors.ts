// What can go wrong with the log, as types: callers tell them apart with instanceof, never by text.

import { errorText } from "../../base/error-text.ts";
import { Status, StatusError } from "../../base/status.ts";
import { isNoSpace } from "../../io/disk/no-space.ts";

/** The log on disk does not say what was once acknowledged. It is not opened; nothing was changed. */
export class WalCorruptError extends StatusError {
  /** The damaged or missing file. */
  readonly file: string;
  /** Where in the file the damaged record begins. */
  readonly offsetBytes: number;

  constructor(file: string, offsetBytes: number, what: string) {
    super(
      Status.DATA_LOSS,
      `Cannot open the log: ${file} is damaged at byte ${offsetBytes}: ${what}. Nothing was changed. ` +
        "Restore this member's data directory from a backup, or remove the member from its cluster and add it " +
        "again with an empty data directory; deleting log files loses acknowledged writes.",
    );
    this.file = file;
    this.offsetBytes = offsetBytes;
  }
}

/** A trouble that passes. Nothing of the rejected batch is in the log; it may be appended again. */
export abstract class WalRefusedError extends StatusError {
  /** Tries whether such a batch would be taken now, without appending anything. Never rejects. */
  hasPassed: () => Promise<boolean> = async () => true;
}

/** No space left. */
export class WalFullError extends WalRefusedError {
  constructor(file: string, cause: unknown) {
    super(Status.RESOURCE_EXHAUSTED, `Cannot append to ${file}: no space left on the disk`, {
      cause,
    });
  }
}

/** The process or the machine has no descriptor left for the next segment. */
export class WalDescriptorsError extends WalRefusedError {
  constructor(file: string, cause: unknown) {
    super(Status.UNAVAILABLE, `Cannot begin the segment after ${file}: too many open files`, {
      cause,
    });
  }
}

/**
 * The disk failed. What of the rejected batch is on disk is unknown, and so is what the system still holds in its
 * cache, so the log takes nothing more in this process; opening it again reads what the disk really has.
 */
export class WalFailedError extends StatusError {
  constructor(file: string, cause: unknown) {
    const text = errorText(cause);
    super(
      Status.UNAVAILABLE,
      `Cannot append to ${file}: the disk failed (${text}); restart this member when the disk is sound`,
      { cause },
    );
  }
}

/** What the system's error means for a batch; undefined when the disk has failed. */
export function refusalOf(file: string, error: unknown): WalRefusedError | undefined {
  if (isNoSpace(error)) return new WalFullError(file, error);
  const code = (error as NodeJS.ErrnoException | undefined)?.code;
  return code === "EMFILE" || code === "ENFILE" ? new WalDescriptorsError(file, error) : undefined;
}
