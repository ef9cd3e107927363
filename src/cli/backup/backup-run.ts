// Implements `portal backup`: decides between a full backup and an increment, takes it, and prints
// the result.

import { basename, join } from "node:path";
import { StatusError } from "../../base/status.ts";
import type { Client } from "../../client/client.ts";
import { isDirectory } from "../../io/disk/directory-access.ts";
import { systemDisk } from "../../io/disk/disk.ts";
import { lockDirectory } from "../../io/lock/directory-lock.ts";
import { systemClock } from "../../io/time/clock.ts";
import { delay } from "../../io/time/delay.ts";
import type { CommandRun } from "../commands/command-run.ts";
import { fetchSnapshot } from "../commands/snapshot/snapshot-save.ts";
import { badArguments, CommandError, ExitCode } from "../exit-code.ts";
import { onInterrupt } from "../interrupt.ts";
import { goJson } from "../output/go-json.ts";
import { ProgressBar } from "../progress-bar.ts";
import { parseDurationMs } from "../text/duration.ts";
import { humanBytes } from "../text/human-bytes.ts";
import { type Chain, chainsOf, endRevision, latestChain, readBackups } from "./chain.ts";
import { type FullBackup, lastChanges, readFullBackup } from "./full-backup.ts";
import {
  BackupError,
  HistoryCompactedError,
  isIncrement,
  readIncrement,
} from "./increment-reader.ts";
import {
  fullName,
  type IncrementRequest,
  incrementName,
  type TakenIncrement,
  takeIncrement,
} from "./take-increment.ts";

export interface BackupFlags {
  readonly since?: string;
  readonly every?: string;
}

/** The backup or revision that an increment continues from. */
type IncrementBase = Pick<IncrementRequest, "since" | "previous" | "clusterId" | "samples">;

interface RoundOptions {
  readonly quiet?: boolean;
  /** The base of the next increment, if the previous round determined it. */
  readonly from?: IncrementBase;
}

export async function backUp(
  run: CommandRun,
  args: readonly string[],
  flags: BackupFlags,
): Promise<void> {
  const [target] = args;
  if (target === undefined || args.length > 1) {
    throw badArguments(
      "backup needs a directory, or --since and a file",
      "e.g. portal backup ./backups",
    );
  }
  requireOneEndpoint(run);
  if (flags.since === undefined) return backUpFolder(run, target, flags);
  if (flags.every !== undefined)
    throw badArguments("--every requires a directory and cannot be combined with --since");
  const from = await withBackupErrors(() => resolveSince(flags.since as string));
  const folder = await isFolderLike(target);
  const path = (last: number) => (folder ? incrementName(target, from.since, last) : target);
  await increment(run, { ...from, path });
}

export async function backUpFull(run: CommandRun, args: readonly string[]): Promise<void> {
  const [target] = args;
  if (target === undefined || args.length > 1) {
    throw badArguments("backup full needs an output file or directory");
  }
  requireOneEndpoint(run);
  await full(run, target);
}

/** Updates a directory of backups once, or periodically with --every. */
async function backUpFolder(run: CommandRun, folder: string, flags: BackupFlags): Promise<void> {
  if (!(await isFolderLike(folder))) {
    throw badArguments(
      `${folder} is not a directory`,
      "to write to a file, use `portal backup full <file>`, or --since <backup> <file> for an increment",
    );
  }
  await systemDisk.makeFolder(folder);
  const everyMs = flags.every === undefined ? undefined : parseDurationMs(flags.every);
  if (flags.every !== undefined && (everyMs === undefined || everyMs < 1_000)) {
    throw badArguments(`--every: "${flags.every}" is not a duration of at least 1s`);
  }
  if (everyMs === undefined) {
    await updateBackup(run, folder);
    return;
  }
  using interruption = onInterrupt();
  const { signal } = interruption;
  let from: IncrementBase | undefined;
  for (let rounds = 0; !signal.aborted; rounds++) {
    try {
      // Passing the previous round's result avoids rereading the backups.
      from = await updateBackup(run, folder, { quiet: rounds > 0, ...(from && { from }) });
    } catch (error) {
      // A failure in the first round is probably a usage error. Later failures may be a temporary
      // outage.
      if (rounds === 0 || !(error instanceof CommandError)) throw error;
      run.cli.note(`${new Date().toISOString()} backup failed: ${error.message}; retrying`);
    }
    await delay(systemClock, everyMs, signal);
  }
}

/**
 * Adds a backup while holding the directory lock, because concurrent backups would write the same
 * files.
 */
async function updateBackup(
  run: CommandRun,
  folder: string,
  options: RoundOptions = {},
): Promise<IncrementBase | undefined> {
  const lock = await lockDirectory(folder).catch((error) => {
    if (!(error instanceof StatusError)) throw error;
    throw new CommandError(ExitCode.error, `another backup to ${folder} is in progress`);
  });
  try {
    return await addToFolder(run, folder, options);
  } finally {
    await lock.release();
  }
}

/**
 * Adds a backup to the directory. Resolves to the base of the next increment, or to undefined if
 * the next round must scan the directory for it.
 */
async function addToFolder(
  run: CommandRun,
  folder: string,
  { quiet = false, from: known }: RoundOptions,
): Promise<IncrementBase | undefined> {
  const from = (await ifStillExists(folder, known)) ?? (await latestBaseIn(run, folder));
  if (from === undefined) {
    await full(run, folder);
    return undefined;
  }
  const path = (last: number) => incrementName(folder, from.since, last);
  try {
    const taken = await increment(run, { ...from, path }, quiet);
    return taken === undefined ? from : baseOfIncrement(taken);
  } catch (error) {
    const { cause } = error as Error;
    if (!(cause instanceof HistoryCompactedError)) throw error;
    run.cli.note(`${cause.message}; starting a new chain with a full backup`);
    await full(run, folder);
    return undefined;
  }
}

/**
 * Returns `from` if its file still exists. The directory may have been cleared since the previous
 * round.
 */
async function ifStillExists(
  folder: string,
  from: IncrementBase | undefined,
): Promise<IncrementBase | undefined> {
  const file = from?.previous?.file;
  const exists = file !== undefined && (await systemDisk.exists(join(folder, file)));
  return exists ? from : undefined;
}

async function latestBaseIn(run: CommandRun, folder: string): Promise<IncrementBase | undefined> {
  const backups = await readBackups(systemDisk, [folder], { verify: false });
  for (const { error } of backups.damaged) run.cli.note(`warning: ${error.message}`);
  const chain = latestChain(chainsOf(backups));
  return chain && withBackupErrors(() => baseOfChain(chain));
}

function baseOfIncrement({ path, sha256, end, clusterId }: TakenIncrement): IncrementBase {
  return {
    since: end.revision,
    clusterId,
    previous: { kind: "increment", file: basename(path), sha256, time: end.time },
  };
}

async function full(run: CommandRun, target: string): Promise<void> {
  const folder = await isFolderLike(target);
  if (folder) await systemDisk.makeFolder(target);
  const path = folder ? fullName(target, 0) : target;
  const made = await run
    .withClient((client) => fetchSnapshot(run, client, path))
    .then(() => withBackupErrors(() => readFullBackup(systemDisk, path, { verify: false })));
  const named = folder ? fullName(target, made.revision) : path;
  if (named !== path) await systemDisk.rename(path, named);
  await printFull(run, { ...made, path: named });
}

/** Takes an increment and prints the result. Resolves to undefined if nothing has changed. */
async function increment(
  run: CommandRun,
  request: IncrementRequest,
  quiet = false,
): Promise<TakenIncrement | undefined> {
  const taken = await run.withClient((client: Client) =>
    withBackupErrors(async () => {
      using bar = new ProgressBar(run.cli, "changes", { sharesTerminal: false });
      return takeIncrement(client, {
        ...request,
        onProgress: (done, total) => bar.update(done, total),
      });
    }),
  );
  if (taken !== undefined) await printIncrement(run, taken);
  else if (!quiet) await printUnchanged(run, request.since);
  return taken;
}

async function printUnchanged(run: CommandRun, since: number): Promise<void> {
  if (run.globals.writeOut === "json") {
    return run.cli.print(`${goJson({ kind: "none", revision: since })}\n`);
  }
  await run.cli.print(`Nothing has changed since revision ${since}: no increment is needed\n`);
}

/** Resolves the value of --since, which is a backup file or a revision. */
async function resolveSince(text: string): Promise<IncrementBase> {
  const exists = await systemDisk.exists(text);
  if (!exists && /^\d+$/.test(text)) return { since: Number(text) };
  if (!exists) {
    throw badArguments(`--since: ${text} is neither a backup file nor a revision`);
  }
  if (await isIncrement(systemDisk, text)) {
    const facts = await readIncrement(systemDisk, text);
    const { end, sha256, header } = facts;
    return {
      since: end.revision,
      clusterId: header.clusterId,
      previous: { kind: "increment", file: basename(text), sha256, time: end.time },
    };
  }
  const full = await readFullBackup(systemDisk, text, { verify: true });
  return baseOfChain({ full, increments: [] });
}

async function baseOfChain({ full, increments }: Chain): Promise<IncrementBase> {
  const last = increments.at(-1);
  const since = endRevision({ full, increments });
  if (last !== undefined) {
    const { path, sha256, end, header } = last;
    return {
      since,
      clusterId: header.clusterId,
      previous: { kind: "increment", file: basename(path), sha256, time: end.time },
    };
  }
  const { path, sha256, time, revision } = full;
  return {
    since,
    previous: { kind: "full", file: basename(path), sha256, time },
    samples: await lastChanges(systemDisk, path, revision),
  };
}

async function printFull(run: CommandRun, { path, revision, sizeBytes, sha256 }: FullBackup) {
  if (run.globals.writeOut === "json") {
    return run.cli.print(`${goJson({ kind: "full", file: path, revision, sizeBytes, sha256 })}\n`);
  }
  await run.cli.print(
    `Full backup ${path}: the store at revision ${revision}, ${humanBytes(sizeBytes)}\n`,
  );
}

async function printIncrement(run: CommandRun, taken: TakenIncrement): Promise<void> {
  const { path, since, sha256, end, sizeBytes } = taken;
  if (run.globals.writeOut === "json") {
    const { revision, changes } = end;
    return run.cli.print(
      `${goJson({ kind: "increment", file: path, since, revision, changes, sizeBytes, sha256 })}\n`,
    );
  }
  const changes = `${end.changes} ${end.changes === 1 ? "change" : "changes"}`;
  await run.cli.print(
    `Increment ${path}: revisions ${since + 1} to ${end.revision}, ${changes}, ${humanBytes(sizeBytes)}\n`,
  );
}

function requireOneEndpoint(run: CommandRun): void {
  const { endpoints } = run.globals;
  if (endpoints.length === 1) return;
  throw badArguments(
    `a backup needs exactly one endpoint, but got [${endpoints.join(" ")}]`,
    "members may be at different revisions; choose one with --endpoints",
  );
}

async function isFolderLike(path: string): Promise<boolean> {
  if (await isDirectory(path)) return true;
  if (path.endsWith("/")) return true;
  // A path that does not exist and has no extension names a directory to create.
  return !(await systemDisk.exists(path)) && !/\.\w+$/.test(basename(path));
}

/** Runs `act`, and converts a BackupError or a system error into a CommandError. */
export async function withBackupErrors<Result>(act: () => Promise<Result>): Promise<Result> {
  try {
    return await act();
  } catch (error) {
    if (error instanceof BackupError) {
      const commandError = new CommandError(ExitCode.error, error.message, error.hint);
      commandError.cause = error;
      throw commandError;
    }
    const isExpected = error instanceof CommandError || error instanceof StatusError;
    if (!isExpected && error instanceof Error && "code" in error) {
      throw new CommandError(ExitCode.error, `cannot write the backup: ${error.message}`);
    }
    throw error;
  }
}
