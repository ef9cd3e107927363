// Checks copies of SQLite databases, without changing them.
//
// A database is damaged only if its pages violate the file format, which all versions of SQLite share.
// Any other failure of sqlite3 leaves it unchecked. The app's SQLite may be newer or have extensions,
// and the server's then calls a valid schema malformed or computes NULL for a generated column. It
// reports the former with the error code of real damage, so find-page-damage.ts decides instead.
//
// An app chooses the contents of its databases, so sqlite3 runs as the file's owner. `quick_check`
// reads every page. `integrity_check` would also compare each index with its table, which takes much
// longer and finds nothing that a backup can cause.

import { lstat, realpath } from "node:fs/promises";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { type ProgramResult, runProgram } from "../../io/process/run-program.ts";
import { findPageDamage } from "./find-page-damage.ts";
import { isEncrypted } from "./is-database.ts";

export interface DatabaseFinding {
  /** The path as it was given. */
  readonly path: string;
  readonly cause: string;
}

type Verdict = "damaged" | "unchecked";

/** sqlite3 gets this time, and a second for each megabyte. */
const minTimeoutMs = 30_000;
const maxTimeoutMs = 3_600_000;
/** `quick_check` puts its findings about pages under this heading, and those about values after them. */
const pagesHeading = "*** in database main ***";

/**
 * Returns those of `databases`, which are relative to `staging`, that do not pass. The owner of each
 * must be able to traverse the path to it.
 */
export async function checkDatabases(
  staging: string,
  databases: readonly string[],
  run = runProgram,
): Promise<Record<Verdict, DatabaseFinding[]>> {
  const folder = await realpath(staging);
  const findings: Record<Verdict, DatabaseFinding[]> = { damaged: [], unchecked: [] };
  for (const path of databases) {
    const [verdict, cause = ""] = (await judge(join(folder, path), run)) ?? [];
    if (verdict)
      findings[verdict].push({
        path,
        cause: cause
          .replace(/\p{Cc}+/gu, " ")
          .trim()
          .slice(0, 300),
      });
  }
  return findings;
}

async function judge(
  path: string,
  run: typeof runProgram,
): Promise<[Verdict, cause: string] | undefined> {
  if (await isEncrypted(path)) return ["unchecked", "it is encrypted"];
  const result = await runQuickCheck(path, run);
  const [, reported] = result.output.split(pagesHeading);
  if (reported !== undefined) return ["damaged", reported];
  if (result.exitCode === 0 && /^ok$/m.test(result.output)) return undefined;
  const damage = await findPageDamage(path);
  if (damage !== undefined) return ["damaged", damage];
  return [
    "unchecked",
    `the pages of its tables and indexes are intact, but this server's sqlite3 ${describeFailure(result)}`,
  ];
}

async function runQuickCheck(path: string, run: typeof runProgram): Promise<ProgramResult> {
  const { uid, gid, size } = await lstat(path);
  const timeout = Math.min(minTimeoutMs + Math.ceil(size / 1000), maxTimeoutMs);
  // The timeout only interrupts, which a program that hangs may ignore.
  const signal = AbortSignal.timeout(timeout + 1000);
  const options = { uid, gid, cwd: "/", env: { PATH: process.env.PATH }, timeout, signal };
  const sqlite = ["sqlite3", "-safe", "-bail", "-list", "-init", "/dev/null"];
  // An immutable database gets no journal and no WAL.
  return run([...sqlite, `${pathToFileURL(path)}?immutable=1`, "PRAGMA quick_check(3)"], options);
}

/** It omits the errors of sqlite3 itself, which would call a sound database malformed. */
function describeFailure({ exitCode, output, errors }: ProgramResult): string {
  // Higher exit codes come from the program that starts sqlite3.
  if (exitCode === undefined || exitCode >= 126) return `gave no result: ${errors || exitCode}`;
  if (exitCode === 0) return `may evaluate it differently from the app, and reports: ${output}`;
  return "cannot evaluate it. The app's SQLite may be newer, or have extensions";
}
