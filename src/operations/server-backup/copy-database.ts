// Makes a consistent copy of one SQLite database that an app may be writing.
//
// Outside WAL mode, a reader's lock makes every write fail with SQLITE_BUSY unless the app has set a
// busy timeout, and node:sqlite sets none. So the file and its journal are copied without a lock,
// and the copy counts only if neither has changed meanwhile. It then equals what a killed app would
// have left, from which SQLite recovers by design. If the app writes during the copy, its agent
// suspends it for another attempt. A lock is the last resort, because an app must not go without
// backups. No method depends on the suspension for its correctness.
//
// A reader delays no writer of a database that is open in WAL mode, so SQLite's backup API copies
// that one. The API starts over whenever another connection writes, so it runs inside one read
// transaction. VACUUM INTO was rejected, because it renumbers pages, which defeats restic's
// deduplication, and can change rowids.
//
// sqlite3 cannot open an encrypted database, so its copy keeps the journal for the app to recover.
//
// The app controls these files and can replace any of them with a link. Only programs that run as
// the app's user therefore read their contents, and root only renames the finished copy.

import type { Stats } from "node:fs";
import { lchown, readFile, rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { type Owner, readEntry, statEntry } from "../../io/disk/untrusted-tree.ts";
import { type ProgramResult, runProgram } from "../../io/process/run-program.ts";
import { systemClock } from "../../io/time/clock.ts";
import { delay } from "../../io/time/delay.ts";
import { journalSuffixes } from "../../scheduler/shared/kept-data/written-files.ts";
import { maxSuspensionMs } from "../../scheduler/shared/protocols/suspension.ts";

export interface DatabaseCopyOptions {
  readonly source: string;
  readonly mode: number;
  readonly owner: Owner;
  readonly isEncrypted: boolean;
  /** An empty directory of `owner`. The result is the file `copyName` in it, with any journal. */
  readonly scratch: string;
}

export interface DatabaseCopyDependencies {
  /** See suspend-app.ts. */
  whileSuspended<Result>(work: () => Promise<Result>): Promise<Result | undefined>;
  /** Receives the method of a copy that the app may have noticed. */
  onDisturbed(method: "suspension" | "lock"): void;
}

export const copyName = "copy";
const suffixes = ["", "-journal", "-wal"];
const copyTimeoutMs = 3_600_000;
const maxSuspensions = 5;
/** Two writes within one tick of the kernel's clock, which is 10 ms at most, get the same time. */
const tickMs = 20;
/** The offset in the header of the version that is 2 in WAL mode. */
const writeVersionOffset = 18;
/** A connection locks this byte before it changes the database file. */
const pendingByte = 0x4000_0000;

/** Returns the result of the program that has made the copy, or has failed to. */
export async function copyDatabase(
  options: DatabaseCopyOptions,
  { whileSuspended, onDisturbed }: DatabaseCopyDependencies,
): Promise<ProgramResult> {
  const { source, isEncrypted } = options;
  const isWal = !isEncrypted && (await readEntry(source, writeVersionOffset + 1)).endsWith("\x02");
  const isOpenInWal = isWal && (await statEntry(`${source}-wal`)) !== undefined;
  const unlocked = isOpenInWal ? undefined : await copyIfUnchanged(options, copyTimeoutMs);
  if (unlocked) return unlocked;
  if (isWal) return copyAsReader(options);
  const deadline = systemClock.now() + maxSuspensionMs;
  for (let attempt = 0; attempt < maxSuspensions && systemClock.now() < deadline; attempt++) {
    const result = await whileSuspended(() => copyIfUnchanged(options, maxSuspensionMs));
    if (!result) continue;
    onDisturbed("suspension");
    return result;
  }
  if (isEncrypted)
    return { exitCode: 1, output: "", errors: "it is encrypted, and changed during every copy" };
  onDisturbed("lock");
  return copyAsReader(options);
}

/** Returns undefined if the files have changed, or if the copy has not finished in time. */
async function copyIfUnchanged(
  options: DatabaseCopyOptions,
  timeoutMs: number,
): Promise<ProgramResult | undefined> {
  const { source } = options;
  const inspect = () => Promise.all(suffixes.map((suffix) => statEntry(source + suffix)));
  await emptyCopy(options);
  // A process that was suspended in a system call still finishes that call.
  await delay(systemClock, tickMs);
  const before = await inspect();
  const isUnchanged = async () => stampOf(await inspect()) === stampOf(before);
  await delay(systemClock, tickMs);
  const [database, journal, wal] = before;
  // With a journal in memory, nothing on disk could undo half of a transaction.
  if (!database || (!journal && (await isBeingWritten(database)))) return undefined;
  for (const [at, suffix] of suffixes.entries()) {
    if (!(await isUnchanged())) return undefined;
    if (!before[at]?.isFile()) continue;
    const command = ["cp", "--reflink=auto", source + suffix, copyName + suffix];
    const result = await run(command, options, timeoutMs);
    if (result.exitCode === undefined) return undefined;
    if (result.exitCode !== 0) return (await isUnchanged()) ? result : undefined;
  }
  const needsRecovery = (journal || wal) && !options.isEncrypted;
  // The first read rolls the journal back. That can depend on a super-journal beside the source.
  const result = needsRecovery
    ? await run([...sqlite, copyName, "PRAGMA schema_version"], options, copyTimeoutMs)
    : { exitCode: 0, output: "", errors: "" };
  // Some journal modes leave the file behind after the recovery.
  if (needsRecovery)
    for (const suffix of journalSuffixes)
      await rm(join(options.scratch, copyName + suffix), { force: true });
  return (await isUnchanged()) ? result : undefined;
}

/** A read-only connection never takes the exclusive lock with which the last one cleans up. */
async function copyAsReader(options: DatabaseCopyOptions): Promise<ProgramResult> {
  await emptyCopy(options);
  const statements = [".timeout 30000", "BEGIN; PRAGMA schema_version", `.backup ${copyName}`];
  return run([...sqlite, "-readonly", options.source, ...statements], options, copyTimeoutMs);
}

const sqlite = ["sqlite3", "-bail", "-init", "/dev/null"];

function run(command: readonly string[], { owner, scratch }: DatabaseCopyOptions, timeout: number) {
  return runProgram(command, { ...owner, cwd: scratch, env: { PATH: process.env.PATH }, timeout });
}

async function emptyCopy({ scratch, mode, owner }: DatabaseCopyOptions): Promise<void> {
  const copy = join(scratch, copyName);
  for (const suffix of suffixes) await rm(copy + suffix, { force: true });
  // The directory is the app's, so root must not follow a link that has appeared in it.
  await writeFile(copy, "", { flag: "wx", mode: (mode & 0o777) | 0o600 });
  await lchown(copy, owner.uid, owner.gid);
}

function stampOf(files: readonly (Stats | undefined)[]): string {
  return files.map((it) => it && `${it.ino} ${it.size} ${it.ctimeMs}`).join();
}

/** The device is ignored, because Btrfs and overlays report another one there than in `stat`. */
async function isBeingWritten({ ino }: Stats): Promise<boolean> {
  const locks = await readFile("/proc/locks", "latin1");
  return new RegExp(` WRITE +\\S+ +\\w+:\\w+:${ino} ${pendingByte} `).test(locks);
}
