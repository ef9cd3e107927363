// Recognizes the errors that a repair can remedy.

import { basename } from "node:path";
import { LogLostError } from "../../raft/errors.ts";
import { DatabaseDamagedError } from "../../storage/errors.ts";
import { WalCorruptError, WalFailedError } from "../../wal/errors.ts";
import { DataInconsistencyError } from "../maintenance/corruption-checks.ts";

export interface DatabaseDamage {
  readonly kind: "database" | "hash";
  readonly finding: string;
  /** The name of the damaged file, without its directory. */
  readonly fileName?: string;
  /** If set, only the members with these decimal ids are known to have the right data. */
  readonly donors?: readonly string[];
}

export type LogDamage = WalCorruptError | LogLostError;

export function databaseDamageOf(error: unknown): DatabaseDamage | undefined {
  if (error instanceof DatabaseDamagedError)
    return { kind: "database", finding: error.finding, fileName: basename(error.file) };
  if (!(error instanceof DataInconsistencyError) || error.majority.length === 0) return undefined;
  const finding = `${error.message}: its hash differs from the majority's`;
  return { kind: "hash", finding, donors: error.majority.map(String) };
}

export function logDamageOf(error: Error): LogDamage | undefined {
  if (isLogDamage(error)) return error;
  // A new segment cannot be created once its directory or its prepared file has been deleted.
  const { code, path = "" } = (error.cause ?? {}) as NodeJS.ErrnoException;
  const isDeleted = error instanceof WalFailedError && code === "ENOENT";
  if (!isDeleted) return undefined;
  return Object.assign(new WalCorruptError(path, 0, "the file is missing"), { isExternal: true });
}

export function isLogDamage(error: unknown): error is LogDamage {
  return error instanceof WalCorruptError || error instanceof LogLostError;
}
