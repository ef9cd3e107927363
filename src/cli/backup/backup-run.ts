// Implements `portal backup`, `backup full` and `backup test-restore`: checks the flags, starts the task and
// prints its results.

import { unreachable } from "../../base/assert.ts";
import { UsageError } from "../../base/operation-error.ts";
import { type HostPort, parseAddress } from "../../base/text/address.ts";
import { humanBytes } from "../../base/text/human-bytes.ts";
import { systemDisk } from "../../io/disk/disk.ts";
import { makeDurableFolder } from "../../io/disk/durable-folder.ts";
import { systemClock } from "../../io/time/clock.ts";
import { waitAtMost } from "../../io/time/delay.ts";
import { withBackupErrors } from "../../operations/backup/backup-errors.ts";
import { backupMetrics, serveMetrics } from "../../operations/backup/backup-metrics.ts";
import { BackupSchedule } from "../../operations/backup/backup-schedule.ts";
import { BackupSeries, type SeriesOptions } from "../../operations/backup/backup-series.ts";
import type { Source } from "../../operations/backup/majority.ts";
import { readBackup } from "../../operations/backup/read-backups.ts";
import type { TargetFlags } from "../../operations/backup/restore-target.ts";
import {
  type BackupContext,
  type BackupResult,
  baseOf,
  type Destination,
  saveFull,
  saveIncrement,
} from "../../operations/backup/save-backup.ts";
import { Sources } from "../../operations/backup/sources.ts";
import { localStorage } from "../../operations/backup/storage.ts";
import { type StorageFlags, Storages } from "../../operations/backup/storages.ts";
import type { IncrementBase } from "../../operations/backup/take-increment.ts";
import { type CommandRun, singleArgument } from "../context/command-run.ts";
import { withLoggedProgress, withProgress } from "../context/progress-bar.ts";
import { aborted, onInterrupt } from "../terminal/interrupt.ts";
import { parseDurationMs } from "../text/parse-number.ts";
import { withStorages } from "./with-storages.ts";

export interface BackupFlags extends StorageFlags {
  readonly since?: string;
  readonly every?: string;
  readonly fullEvery?: string;
  readonly testEvery?: string;
  readonly keep?: string;
  readonly keepFor?: string;
  readonly newClusterFrom?: string;
  readonly listenMetrics?: string;
}

/** Retention deletes whole chains, so it needs new chains to be started. */
const defaultFullEveryMs = 24 * 60 * 60 * 1_000;
const maxScrapeWaitMs = 2_000;

export async function backUp(
  run: CommandRun,
  args: readonly string[],
  flags: BackupFlags,
): Promise<void> {
  const target = singleArgument(
    args,
    "backup needs a directory or an S3 URL, or --since and a file",
    "e.g. portal backup ./backups",
  );
  if (flags.testEvery !== undefined && flags.every === undefined)
    throw new UsageError(
      "--test-every requires --every",
      "from a timer, run `portal backup test-restore`",
    );
  if (flags.since !== undefined) return backUpSince(run, flags.since, target, flags);
  const options = seriesOptions(target, flags);
  const everyMs = durationOf("--every", flags.every);
  if (everyMs !== undefined) return keepBackingUp(run, options, everyMs, flags);
  if (flags.listenMetrics !== undefined) throw new UsageError("--listen-metrics requires --every");
  await withStorages([target], flags, async (storages) =>
    (await openSeries(run, storages, options)).update(),
  );
}

export async function backUpFull(
  run: CommandRun,
  args: readonly string[],
  flags: StorageFlags,
): Promise<void> {
  const target = singleArgument(args, "backup full needs an output file or directory");
  await withStorages([target], flags, (storages) =>
    withBackupErrors(async () => {
      const to = await destinationOf(storages, target, "full-backup.tmp");
      await withSource(run, (source) => saveFull(contextOf(run), source, to));
    }),
  );
}

async function backUpSince(
  run: CommandRun,
  since: string,
  target: string,
  flags: BackupFlags,
): Promise<void> {
  const { every, fullEvery, keep, keepFor, listenMetrics } = flags;
  const others = { every, "full-every": fullEvery, keep, "keep-for": keepFor };
  for (const [name, value] of Object.entries({ ...others, "listen-metrics": listenMetrics })) {
    if (value === undefined) continue;
    throw new UsageError(`--${name} requires a directory and cannot be combined with --since`);
  }
  await withStorages([since, target], flags, (storages) =>
    withBackupErrors(async () => {
      const base = await resolveSince(storages, since);
      const to = await destinationOf(storages, target, `since-${base.since}.tmp`);
      const context = contextOf(run);
      const taken = await withSource(run, (source) => saveIncrement(context, source, base, to));
      if (taken === undefined) await context.report({ kind: "none", revision: base.since });
    }),
  );
}

/** Runs a round every `everyMs` until the command is interrupted. */
async function keepBackingUp(
  run: CommandRun,
  options: SeriesOptions,
  everyMs: number,
  flags: BackupFlags,
): Promise<void> {
  const address = metricsAddress(flags.listenMetrics);
  const testEveryMs = durationOf("--test-every", flags.testEvery);
  const storages = new Storages(flags);
  const series = await openSeries(run, storages, options);
  const schedule = new BackupSchedule(
    { ...options, everyMs, testEveryMs, tempDir: flags.tempDir, isMonitored: Boolean(address) },
    series,
    contextOf(run),
  );
  using interruption = onInterrupt();
  const registry = backupMetrics(() => schedule.status);
  // A scrape waits briefly for this, so that a restart does not look like a missing backup. If it
  // fails, the first round reports the same error.
  const loading = address ? series.loadLast().catch(() => {}) : Promise.resolve();
  const expose = () =>
    waitAtMost(systemClock, maxScrapeWaitMs, loading).then(() => registry.expose());
  try {
    using server = address && (await serveMetrics(address, expose));
    if (server) run.cli.note(`Serving metrics at ${server.url}`);
    await Promise.race([loading, aborted(interruption.signal)]);
    await schedule.run(interruption.signal);
  } finally {
    await storages.close();
  }
}

export async function testBackups(
  run: CommandRun,
  paths: readonly string[],
  flags: StorageFlags & TargetFlags,
): Promise<void> {
  if (paths.length === 0)
    throw new UsageError("backup test-restore needs a backup directory or files");
  const { testRestore } = await import("../../operations/backup/restore-test.ts");
  const warn = (message: string) => run.cli.note(`warning: ${message}`);
  const test = async (storages: Storages) => {
    const result = await withLoggedProgress(run.cli, "searching", (onProgress) =>
      testRestore(storages, { ...flags, paths, warn, onProgress }),
    );
    await contextOf(run).report(result);
  };
  await withStorages(paths, flags, test, true);
}

async function openSeries(
  run: CommandRun,
  storages: Storages,
  options: SeriesOptions,
): Promise<BackupSeries> {
  const storage = await storages.of(options.folder);
  if (await storage.isFolder(options.folder))
    return new BackupSeries(options, storage, contextOf(run));
  throw new UsageError(
    `${options.folder} is not a directory`,
    "to write to a file, use `portal backup full <file>`, or --since <backup> <file> for an increment",
  );
}

function withSource<Result>(run: CommandRun, use: (source: Source) => Promise<Result>) {
  return run.withClient((cluster) => new Sources(contextOf(run).note).use(cluster, use));
}

function contextOf(run: CommandRun): BackupContext {
  return {
    snapshotTimeoutMs: run.longCallOptions.timeoutMs,
    withClient: (use) => run.withClient(use),
    withProgress: (what, work) =>
      withProgress(run.cli, what, work, what === "snapshot" ? humanBytes : undefined),
    report: (result) => run.print({ simple: () => `${resultText(result)}\n`, json: () => result }),
    note: (line, hint) => run.cli.note(hint ? `${line}\nHint: ${run.cli.spell(hint)}` : line),
  };
}

function resultText(result: BackupResult): string {
  switch (result.kind) {
    case "full":
      return `Full backup ${result.file}: the store at revision ${result.revision}, ${humanBytes(result.sizeBytes)}`;
    case "increment": {
      const { file, since, revision, changes, sizeBytes } = result;
      return `Increment ${file}: revisions ${since + 1} to ${revision}, ${changes} ${changes === 1 ? "change" : "changes"}, ${humanBytes(sizeBytes)}`;
    }
    case "none":
      return `Nothing has changed since revision ${result.revision}: no increment is needed`;
    case "tested":
      return `Restore test passed: ${result.keys} ${result.keys === 1 ? "key" : "keys"} at revision ${result.revision}, from the chain of ${result.file}`;
    case "deleted":
      return `Deleted ${result.files.length} expired ${result.files.length === 1 ? "backup" : "backups"}`;
    default:
      return unreachable(result);
  }
}

async function destinationOf(
  storages: Storages,
  path: string,
  temporaryName: string,
): Promise<Destination> {
  const storage = await storages.of(path);
  if (!(await storage.isFolder(path))) return { storage, path };
  if (storage === localStorage) await makeDurableFolder(systemDisk, path);
  return { storage, path, temporaryName };
}

/** Resolves the value of --since, which is a backup file or a revision. */
async function resolveSince(storages: Storages, text: string): Promise<IncrementBase> {
  const storage = await storages.of(text);
  if (storage === localStorage && !(await systemDisk.exists(text))) {
    if (/^\d+$/.test(text)) return { since: Number(text) };
    throw new UsageError(`--since: ${text} is neither a backup file nor a revision`);
  }
  const backup = await readBackup({ storage, path: text }, { verify: true });
  if ("error" in backup) throw backup.error;
  return baseOf(storage, backup);
}

function seriesOptions(folder: string, flags: BackupFlags): SeriesOptions {
  if (flags.keep !== undefined && !/^0*[1-9]\d{0,8}$/.test(flags.keep)) {
    throw new UsageError(
      `--keep: "${flags.keep}" is not a number of at least 1`,
      "--keep counts full backups, and --keep-for takes a duration",
    );
  }
  const keep = flags.keep === undefined ? undefined : Number(flags.keep);
  if (/^[\d.]+$/.test(flags.keepFor ?? "")) {
    // Reading "30" as seconds would delete the backups of a user who meant days.
    throw new UsageError(`--keep-for: "${flags.keepFor}" has no unit`, "write it like 36h or 30d");
  }
  const keepForMs = durationOf("--keep-for", flags.keepFor);
  const hasRetention = keep !== undefined || keepForMs !== undefined;
  const fullEveryMs =
    durationOf("--full-every", flags.fullEvery) ?? (hasRetention ? defaultFullEveryMs : undefined);
  const newClusterFrom = Number(flags.newClusterFrom ?? Number.POSITIVE_INFINITY);
  if (!(newClusterFrom >= 1))
    throw new UsageError(`--new-cluster-from: "${flags.newClusterFrom}" is not a revision`);
  return { folder, keep, keepForMs, fullEveryMs, newClusterFrom };
}

/** Parses a duration, which may also be a whole number of days. */
function durationOf(flag: string, text: string | undefined): number | undefined {
  if (text === undefined) return undefined;
  const ms = parseDurationMs(text.replace(/^(\d+)d$/, (_, days) => `${24 * days}h`));
  if (ms !== undefined && ms >= 1_000) return ms;
  throw new UsageError(`${flag}: "${text}" is not a duration of at least 1s`);
}

function metricsAddress(text: string | undefined): HostPort | undefined {
  if (text === undefined) return undefined;
  const address = parseAddress(text.replace(/^http:\/\//, ""));
  if (typeof address !== "string") return address;
  throw new UsageError(`--listen-metrics: ${address}`, "write it like 127.0.0.1:9382");
}
