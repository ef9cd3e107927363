// Opens downloaded SQLite databases and checks their structure, without changing them.
//
// An app chooses the contents of its databases, so sqlite3 runs as the file's owner. `quick_check`
// reads every page. `integrity_check` would also compare each index with its table, which takes much
// longer and finds nothing that a backup can cause.

import { lstat, realpath } from "node:fs/promises";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { runProgram } from "../../io/process/run-program.ts";

export interface DamagedDatabase {
  /** The path as it was given. */
  readonly path: string;
  readonly cause: string;
}

const timeoutMs = 3_600_000;
const countTables = "SELECT count(*) FROM sqlite_schema";
const quickCheck = "PRAGMA quick_check(3)";

/**
 * Returns those of `databases`, which are relative to `staging`, that fail. The owner of each must be
 * able to traverse the path to it.
 */
export async function checkDatabases(
  staging: string,
  databases: readonly string[],
): Promise<DamagedDatabase[]> {
  const folder = await realpath(staging);
  const damaged: DamagedDatabase[] = [];
  for (const path of databases) {
    const cause = await findDamage(join(folder, path));
    if (cause !== undefined) damaged.push({ path, cause: cause.replace(/\p{Cc}+/gu, " ") });
  }
  return damaged;
}

async function findDamage(path: string): Promise<string | undefined> {
  const { uid, gid } = await lstat(path);
  const options = { uid, gid, cwd: "/", env: { PATH: process.env.PATH }, timeout: timeoutMs };
  // An immutable database gets no journal and no WAL.
  const sqlite = ["sqlite3", "-safe", "-bail", "-init", "/dev/null"];
  const query = (...statements: string[]) =>
    runProgram([...sqlite, `${pathToFileURL(path)}?immutable=1`, ...statements], options);
  const { exitCode, output, errors } = await query(countTables, quickCheck);
  const [tables, ...findings] = output.trim().split("\n");
  if (exitCode === 0 && findings.join() === "ok") return undefined;
  // The check does not compile if the schema uses a collation or function that only the app defines.
  const hasOnlyOpened = tables && findings.length === 0 && exitCode !== undefined;
  if (hasOnlyOpened && (await query(`EXPLAIN ${quickCheck}`)).exitCode) return undefined;
  return [...findings, errors].join(" ").trim().slice(0, 300);
}
