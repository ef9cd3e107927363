// The error for invalid settings, and helpers for its messages and hints.

import { readFileSync } from "node:fs";

/** Thrown when a flag, variable, configuration file or option is invalid. */
export class ConfigError extends Error {
  override readonly name = "ConfigError";
  /** A suggested remedy, or "" if there is none beyond the message. */
  readonly hint: string;
  /**
   * The exit status that etcd uses: 2 for a flag that cannot be parsed, and 1 for other problems.
   */
  readonly exitCode: 1 | 2;

  constructor(
    message: string,
    options: {
      /** A suggested remedy. Defaults to "". */
      readonly hint?: string;
      /** The exit status for a program that stops on this error. Defaults to 1. */
      readonly exitCode?: 1 | 2;
    } = {},
  ) {
    super(message);
    this.hint = options.hint ?? "";
    this.exitCode = options.exitCode ?? 1;
  }
}

/** Reads a file. `flag` is the flag that named it, for use in the error message. */
export function readFlagFile(file: string, flag: string): Buffer {
  try {
    return readFileSync(file);
  } catch (error) {
    throw new ConfigError(`cannot read ${flag}: ${describeReadError(error, file)}`, {
      hint: "Check the path and that this user may read the file.",
    });
  }
}

/**
 * Describes why a file could not be read. The system's error for a directory omits the path, and
 * that case is common because Docker creates a directory for a misspelled mount.
 */
export function describeReadError(error: unknown, file: string): string {
  const { code, message } = error as NodeJS.ErrnoException;
  return code === "EISDIR" ? `${file} is a directory` : message;
}
