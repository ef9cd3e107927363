// Finds the SQLite databases in a worker's kept data, and copies them while the worker runs. restic
// reads a database and its journal at different moments, so it could save a torn one.

import { chown, mkdir, rename, stat } from "node:fs/promises";
import { dirname, join } from "node:path";
import { errorText } from "../../base/error-text.ts";
import { freeBytesIn } from "../../io/disk/no-space.ts";
import { statEntry, walkTree } from "../../io/disk/untrusted-tree.ts";
import { isWithin, journalSuffixes } from "../../scheduler/shared/kept-data/written-files.ts";
import { checkDatabases } from "./check-databases.ts";
import { copyDatabase, copyName } from "./copy-database.ts";
import { isDatabase, isEncrypted } from "./is-database.ts";
import { type ServerFiles, temporaryFolder } from "./server-files.ts";
import { whileSuspended } from "./suspend-app.ts";

export interface DatabaseSource {
  /** The owner of the data. */
  readonly worker: string;
  /** A real path. Its owner, which the app cannot change, is the user that reads the databases. */
  readonly directory: string;
  /** Restricts the search to this relative path. */
  readonly only?: string | undefined;
  /** Whether the search omits a relative path, with everything below it. */
  readonly isSkipped?: (path: string) => boolean;
}

export interface DatabaseCopies {
  /** The files that the copies replace. */
  readonly replaced: string[];
  /** These databases are saved all the same, because a doubtful backup is better than none. */
  readonly failures: string[];
  /** Describes how the copies have disturbed the app, and which ones were not checked. */
  readonly notices: string[];
}

/** Each database adds arguments to restic's command line, whose size is limited. */
const maxDatabases = 500;

/** Puts the copies at the same relative paths below `target`, which is on the disk of `scratch`. */
export async function copyDatabases(
  { worker, directory, only, isSkipped }: DatabaseSource,
  target: string,
  { scratch, agentFolder }: Pick<ServerFiles, "scratch" | "agentFolder">,
): Promise<DatabaseCopies> {
  const copies: DatabaseCopies = { replaced: [], failures: [], notices: [] };
  let count = 0;
  await walkTree(directory, async (relative, stats, entry) => {
    if (only !== undefined && !isWithin(relative, only)) return isWithin(only, relative);
    if (isSkipped?.(relative)) return false;
    const source = join(directory, relative);
    const needsCopy = await isDatabase(entry, stats).catch((error) => {
      copies.failures.push(`cannot tell whether ${source} is a database: ${errorText(error)}`);
      return false;
    });
    if (!needsCopy) return true;
    if (++count > maxDatabases) throw new Error(`it has more than ${maxDatabases} databases`);
    await using _ = await temporaryFolder(scratch);
    if ((await freeBytesIn(scratch)) < stats.size * 1.2)
      throw new Error(`the disk has no room for a copy of ${source}`);
    const { uid, gid } = await stat(directory);
    await chown(scratch, uid, gid);
    const hasCipher = await isEncrypted(entry);
    const { exitCode, errors } = await copyDatabase(
      { source, mode: stats.mode, owner: { uid, gid }, scratch, isEncrypted: hasCipher },
      {
        whileSuspended: (work) => whileSuspended(agentFolder, worker, work),
        onDisturbed: (method) =>
          copies.notices.push(describeDisturbance(worker, source, method, hasCipher)),
      },
    );
    if (exitCode === 0) {
      const { damaged, unchecked } = await checkDatabases(scratch, [copyName]);
      // A restore refuses a damaged database, so the backup must not report success.
      for (const { cause } of damaged) copies.failures.push(`${source} is damaged: ${cause}`);
      for (const { cause } of unchecked)
        copies.notices.push(`the database ${source} was copied but not checked: ${cause}`);
      await mkdir(dirname(join(target, relative)), { recursive: true });
      await moveCopy(join(scratch, copyName), join(target, relative));
      copies.replaced.push(...["", ...journalSuffixes].map((suffix) => source + suffix));
    } else copies.failures.push(`${source}: ${errors.slice(0, 500)}`);
    return false;
  }).catch((error) => copies.failures.push(errorText(error)));
  return copies;
}

/** Moves the copy of a database with its journal, or a directory of copies. */
export async function moveCopy(from: string, to: string): Promise<void> {
  await rename(from, to);
  for (const suffix of journalSuffixes)
    if ((await statEntry(from + suffix))?.isFile()) await rename(from + suffix, to + suffix);
}

function describeDisturbance(
  worker: string,
  path: string,
  method: "suspension" | "lock",
  hasCipher: boolean,
): string {
  const effect =
    method === "suspension"
      ? `${worker} was suspended for a moment while its database ${path} was copied`
      : `the database ${path} was locked while it was copied, because suspending ${worker} did not suffice. Writes without a busy timeout may have failed`;
  return hasCipher ? effect : `${effect}. To avoid that, run \`PRAGMA journal_mode = WAL\` on it`;
}
