// Makes consistent copies of the SQLite databases in a worker's kept data, while the worker runs.
//
// restic reads a database and its journal at different moments, so it could save a torn one. SQLite's
// backup API copies a single state. It starts over whenever another connection writes, and would never
// finish on a busy database, so the copy runs inside one read transaction. That delays no writer in
// WAL mode. In the other modes, writers wait for the copy. VACUUM INTO was rejected, because it
// renumbers pages, which defeats restic's deduplication, and can change rowids.
//
// The app controls these files and can replace any of them with a link. sqlite3 therefore runs as
// the app's user, and root only renames the finished copy.

import { chown, mkdir, rename, writeFile } from "node:fs/promises";
import { dirname, join } from "node:path";
import { errorText } from "../../base/error-text.ts";
import { freeBytesIn } from "../../io/disk/no-space.ts";
import { type Owner, startsWith, walkTree } from "../../io/disk/untrusted-tree.ts";
import { runProgram } from "../../io/process/run-program.ts";
import { journalSuffixes } from "../../scheduler/artifacts/written-files.ts";
import { type ServerFiles, temporaryFolder } from "./server-files.ts";

const statements = [".timeout 30000", "BEGIN; PRAGMA schema_version", ".backup copy"];
/** This is SQLITE_NOTADB. A damaged upload is saved like any other file. */
const notDatabaseCode = 26;
const copyTimeoutMs = 3_600_000;
/** Each database adds arguments to restic's command line, whose size is limited. */
const maxDatabases = 500;

/**
 * Copies the databases in kept/`name`, and returns the files that the copies replace. The files of
 * a database that cannot be copied are not among them, because a doubtful backup is better than none.
 */
export async function copyDatabases(files: ServerFiles, name: string) {
  const replaced: string[] = [];
  const failures: string[] = [];
  let owner: Owner;
  let count = 0;
  await walkTree(join(files.kept, name), async (relative, stats, entry) => {
    // The app cannot change the owner of the directories at the top.
    if (!relative.includes("/")) owner = { uid: stats.uid, gid: stats.gid };
    // A database consists of whole pages, which spares most uploads from being opened.
    const isCandidate = stats.isFile() && stats.size % 512 === 0;
    if (!isCandidate || !(await startsWith(entry, "SQLite format 3\0"))) return true;
    if (++count > maxDatabases) throw new Error(`it has more than ${maxDatabases} databases`);
    const [source, target] = [
      join(files.kept, name, relative),
      join(files.databases, name, relative),
    ];
    const copy = join(files.scratch, "copy");
    await using _ = await temporaryFolder(files.scratch);
    if ((await freeBytesIn(files.scratch)) < stats.size * 1.2)
      throw new Error(`the disk has no room for a copy of ${source}`);
    await writeFile(copy, "", { mode: (stats.mode & 0o777) | 0o600 });
    for (const path of [copy, files.scratch]) await chown(path, owner.uid, owner.gid);
    const options = { ...owner, cwd: files.scratch, env: {}, timeout: copyTimeoutMs };
    const command = ["sqlite3", "-bail", "-init", "/dev/null", source, ...statements];
    const { exitCode, errors } = await runProgram(command, options);
    if (exitCode === 0) {
      await mkdir(dirname(target), { recursive: true });
      await rename(copy, target);
      replaced.push(...["", ...journalSuffixes].map((suffix) => source + suffix));
    } else if (exitCode !== notDatabaseCode) failures.push(`${source}: ${errors.slice(0, 500)}`);
    return false;
  }).catch((error) => failures.push(errorText(error)));
  return { replaced, failures };
}
