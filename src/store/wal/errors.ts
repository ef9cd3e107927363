// The errors of the WAL. Callers distinguish them with instanceof.

import { errorText } from "../../base/error-text.ts";
import { Status, StatusError } from "../../base/status.ts";
import { isNoSpace } from "../../io/disk/no-space.ts";

/** The WAL is corrupt or incomplete, so acknowledged data may be missing. No file was modified. */
export class WalCorruptError extends StatusError {
  /** The damaged or missing file. */
  readonly file: string;
  /** The file, offset and problem, without the advice. */
  readonly finding: string;
  /** True if a file was deleted, replaced or truncated, which points to a program and not to the disk. */
  isExternal = false;

  constructor(file: string, offsetBytes: number, problem: string) {
    const finding = `${file} is damaged at byte ${offsetBytes}: ${problem}`;
    super(
      Status.DATA_LOSS,
      `Cannot open the log: ${finding}. Nothing was changed. ` +
        "Start a cluster member once with --rejoin. For a single member, run `portal snapshot salvage` " +
        "or restore a backup; deleting log files loses acknowledged writes.",
    );
    this.finding = finding;
    this.file = file;
  }
}

/**
 * A transient failure. No part of the rejected batch is in the WAL, so the caller may append it
 * again.
 */
export abstract class WalRefusedError extends StatusError {
  /**
   * Tests whether a batch of the same size is likely to succeed now, without appending to the WAL.
   * Never rejects.
   */
  canRetry: () => Promise<boolean> = async () => true;
}

/** The disk is full. */
export class WalFullError extends WalRefusedError {
  constructor(file: string, cause: unknown) {
    super(Status.RESOURCE_EXHAUSTED, `Cannot append to ${file}: no space left on the disk`, {
      cause,
    });
  }
}

/**
 * The next segment cannot be created because the process or the system is out of file descriptors.
 */
export class WalDescriptorsError extends WalRefusedError {
  constructor(file: string, cause: unknown) {
    super(Status.UNAVAILABLE, `Cannot create the segment after ${file}: too many open files`, {
      cause,
    });
  }
}

/**
 * The disk failed. It is unknown how much of the rejected batch is on disk or in the page cache, so
 * this Wal rejects all further writes. Reopening the WAL recovers what is actually on disk.
 */
export class WalFailedError extends StatusError {
  constructor(file: string, cause: unknown) {
    const text = errorText(cause);
    super(
      Status.UNAVAILABLE,
      `Cannot append to ${file}: the disk failed (${text}); repair the disk and restart this member`,
      { cause },
    );
  }
}

/**
 * Converts a transient system error to a WalRefusedError. Returns undefined for any other error,
 * which counts as a disk failure.
 */
export function toRefusedError(file: string, error: unknown): WalRefusedError | undefined {
  if (isNoSpace(error)) return new WalFullError(file, error);
  const code = (error as NodeJS.ErrnoException | undefined)?.code;
  return code === "EMFILE" || code === "ENFILE" ? new WalDescriptorsError(file, error) : undefined;
}
