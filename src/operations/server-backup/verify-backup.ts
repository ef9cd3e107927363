// Saves a snapshot, verifies the repository with `restic check`, and repairs what it can.
//
// restic uploads only the data that its index does not list. If the location loses or corrupts a
// file, every later backup therefore succeeds and cannot be restored. So each backup is followed by
// a check of the structure, and of the next part of the data.
//
// A repair follows restic's troubleshooting guide. It removes the corrupt files, rebuilds the index
// and saves the files again, which also completes the older snapshots that share that data. A
// snapshot that still lacks data gets the tag `damaged`. Portal does not delete it, because it may
// be the last copy of another app's data, and its own server may yet upload the rest.
//
// `restic check` fails for as long as such a snapshot exists. Its verdict then gives way to three
// tests: the index is rebuilt from the files that exist, it has all data of the other snapshots,
// and the next part has no corrupt file.

import { OperationError } from "../../base/operation-error.ts";
import { removeTree } from "../../io/disk/untrusted-tree.ts";
import type { ProgramResult } from "../../io/process/run-program.ts";
import type { CheckPosition } from "../../scheduler/shared/model/backups.ts";
import { findCorruptFiles, removeCorruptFiles } from "./corrupt-files.ts";
import {
  isDamaged,
  type Repository,
  type SavedSnapshot,
  type Snapshot,
  timeOf,
  type Writer,
} from "./repository.ts";
import { awaitLocks } from "./repository-locks.ts";
import { causeOf, probe } from "./restic.ts";
import { jsonObject } from "./restic-output.ts";

export interface VerifiedBackup extends SavedSnapshot {
  /** The part of the data that has been read. */
  readonly position: CheckPosition;
  /** The number of snapshots, of any server, that cannot be restored in full. */
  readonly damaged: number;
}

/** A check downloads about this much data, unless the repository needs more than `maxParts`. */
const partBytes = 100e6;
/** This is restic's limit. With hourly backups, a rotation takes at most eleven days. */
const maxParts = 256;

/**
 * Resolves only if the repository has all data of the new snapshot. `words` are the arguments of
 * `restic backup`, and `last` is the part that the last successful check has read.
 */
export async function saveAndVerify(
  repository: Repository,
  words: readonly string[],
  writer: Writer,
  last: CheckPosition | undefined,
): Promise<VerifiedBackup> {
  const saved = await repository.save(words, writer).catch(async (error) => {
    // A corrupt index or snapshot keeps restic from saving anything.
    const isReachable = await repository.restic.read(["cat", "config"], probe).catch(() => false);
    if (!isReachable || (await repository.checkStructure()).exitCode !== 1) throw error;
  });
  const position = await nextPosition(repository, last);
  const subset = `--read-data-subset=${position.part}/${position.parts}`;
  let failure = await check(repository, subset, writer);
  const snapshots = await repository.list();
  const marked = snapshots.filter(isDamaged);
  // The check takes no lock, so another server's pruning can disturb it.
  if (failure && marked.length === 0) failure = await check(repository, subset, writer);
  if (saved && !failure) {
    await mark(repository, marked, [], writer);
    return { ...saved, position, damaged: 0 };
  }
  await rebuildIndex(repository, writer);
  if (saved && marked.length > 0) {
    const corrupt = await findCorruptFiles(repository, await readData(repository, subset));
    const others = snapshots.filter((it) => !isDamaged(it));
    if (corrupt.length === 0 && (await findIncomplete(repository, others)).length === 0)
      return { ...saved, position, damaged: marked.length };
  }
  if (failure) {
    // restic may also have been killed because it kept retrying a lost file.
    const state = hasFoundErrors(failure)
      ? "are damaged, and are being repaired"
      : "were not checked, so all their data is being read";
    writer.warn(`the backups ${state}: ${reportOf(failure)}`);
  }
  const repaired = await repair(repository, words, writer, saved ?? undefined);
  // Any other failure would be hidden by the damaged snapshots.
  const remaining = repaired.damaged === 0 && (await check(repository, subset, writer));
  if (remaining && !hasFoundErrors(remaining)) throw repository.restic.failure("check", remaining);
  if (remaining) throw cannotRepair(repository, reportOf(remaining));
  return { ...repaired, position };
}

/** Deletes the marked snapshots that still lack data. */
export async function forgetDamaged(repository: Repository, writer: Writer): Promise<void> {
  const marked = (await repository.list()).filter(isDamaged);
  const damaged = await findIncomplete(repository, marked);
  if (damaged.length > 0) await repository.write(["forget", ...idsOf(damaged)], writer);
  for (const it of damaged)
    writer.warn(`deleted the damaged backup ${it.short_id} of ${it.hostname} from ${timeOf(it)}`);
  const healed = marked.filter((it) => !damaged.includes(it));
  await mark(repository, healed, [], writer);
}

/** The number of parts changes only between rotations, so that each rotation covers all data. */
async function nextPosition(repository: Repository, last: CheckPosition | undefined) {
  if (last && last.part < last.parts) return { part: last.part + 1, parts: last.parts };
  // This fails in a damaged repository.
  const stats = await repository.read(["stats", "--json", "--mode=raw-data"]).catch(() => "{}");
  const bytes = Number(jsonObject(stats, "total_size")?.total_size);
  const parts = Math.ceil(bytes / partBytes) || (last?.parts ?? 1);
  return { part: 1, parts: Math.min(parts, maxParts) };
}

/** Returns restic's result if it fails. Lost files are looked for first, because restic retries them. */
async function check(repository: Repository, subset: string, writer: Writer) {
  await awaitLocks(repository.restic, "shared", writer.warn);
  const structure = await repository.checkStructure();
  const result = structure.exitCode === 0 ? await readData(repository, subset) : structure;
  return result.exitCode === 0 ? undefined : result;
}

/** A check that has crashed or was killed says nothing about the repository. */
function hasFoundErrors({ exitCode }: ProgramResult): boolean {
  return exitCode === 1;
}

/** The cache would hide damage to the files that it has. The check fills it again. */
async function readData(repository: Repository, selection: string): Promise<ProgramResult> {
  await removeTree(repository.restic.options.cacheFolder);
  return repository.restic.run(["check", "--with-cache", "--no-lock", selection]);
}

/** The index must be current. All data is read, because one corrupt file suggests others. */
async function repair(
  repository: Repository,
  words: readonly string[],
  writer: Writer,
  first: SavedSnapshot | undefined,
) {
  const report = await readData(repository, "--read-data");
  if (report.exitCode === undefined) throw repository.restic.failure("read from", report);
  const corrupt = await findCorruptFiles(repository, report);
  await removeCorruptFiles(repository, corrupt, writer);
  if (corrupt.length > 0) await rebuildIndex(repository, writer);
  const saved = await repository.save(["--force", ...words], writer);
  if (first) await repository.write(["forget", first.id], writer);
  // The location may have lost the new files too.
  await rebuildIndex(repository, writer);
  const snapshots = await repository.list();
  const damaged = await findIncomplete(repository, snapshots);
  await mark(repository, snapshots, damaged, writer);
  if (idsOf(damaged).includes(saved.id) || !idsOf(snapshots).includes(saved.id))
    throw cannotRepair(repository, "it has lost data that was just uploaded");
  return { ...saved, damaged: damaged.length };
}

async function rebuildIndex(repository: Repository, writer: Writer): Promise<void> {
  const { restic } = repository;
  // A cached copy would make a corrupt index file look intact.
  await removeTree(restic.options.cacheFolder);
  const words = (await restic.isAtLeast("0.16")) ? ["repair", "index"] : ["rebuild-index"];
  await repository.write(words, writer);
}

/**
 * Returns the snapshots that need data that the index lacks. `restic stats` looks up every blob and
 * fails on a missing one, so a bisection finds them without the text of any message.
 */
async function findIncomplete(
  repository: Repository,
  snapshots: readonly Snapshot[],
): Promise<Snapshot[]> {
  if (snapshots.length === 0) return [];
  const words = ["stats", "--mode=raw-data", ...idsOf(snapshots), "--no-lock"];
  const result = await repository.restic.run(words);
  if (result.exitCode === 0) return [];
  if (result.exitCode !== 1) throw repository.restic.failure("read from", result);
  if (snapshots.length === 1) {
    // An unreachable location has the same exit code.
    await repository.restic.read(["cat", "config"], probe);
    return [...snapshots];
  }
  const half = snapshots.length >> 1;
  const earlier = await findIncomplete(repository, snapshots.slice(0, half));
  return [...earlier, ...(await findIncomplete(repository, snapshots.slice(half)))];
}

/** Tags exactly the `damaged` among `snapshots`. A snapshot gets a new id when its tags change. */
async function mark(
  repository: Repository,
  snapshots: readonly Snapshot[],
  damaged: readonly Snapshot[],
  writer: Writer,
): Promise<void> {
  const changes = {
    "--add=damaged": damaged.filter((it) => !isDamaged(it)),
    "--remove=damaged": snapshots.filter((it) => isDamaged(it) && !damaged.includes(it)),
  };
  for (const [flag, changed] of Object.entries(changes))
    if (changed.length > 0) await repository.write(["tag", flag, ...idsOf(changed)], writer);
}

function cannotRepair(repository: Repository, cause: string): OperationError {
  return new OperationError(
    `the backups in ${repository.restic.options.location} are damaged, and the repair has failed: ${cause}. Check that disk or bucket, or choose a new location with \`sudo portal setup --backup LOCATION\``,
  );
}

/** The first line of a check names the damage, and its last only says that there is some. */
function reportOf(result: ProgramResult): string {
  return causeOf({ ...result, errors: result.errors.split("\n")[0] ?? "" });
}

function idsOf(snapshots: readonly Snapshot[]): string[] {
  return snapshots.map((it) => it.short_id);
}
