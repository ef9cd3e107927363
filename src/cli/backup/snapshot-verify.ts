// Implements `portal snapshot verify`, which fully checks a database file or an archive and lists
// the checks.

import { UsageError } from "../../base/operation-error.ts";
import { humanBytes } from "../../base/text/human-bytes.ts";
import { systemDisk } from "../../io/disk/disk.ts";
import { withBackupErrors } from "../../operations/backup/backup-errors.ts";
import { checkArchive } from "../../operations/backup/check-archive.ts";
import {
  checkDatabase,
  type DatabaseReport,
  type SnapshotContents,
} from "../../operations/backup/check-database.ts";
import { readFullBackup } from "../../operations/backup/full-backup.ts";
import { isIncrement } from "../../operations/backup/increment-reader.ts";
import { isArchive } from "../../store/storage/lsm/archive.ts";
import { type CommandRun, singleArgument } from "../context/command-run.ts";
import { withSpinner } from "../context/progress-bar.ts";
import { goJson } from "../output/go-json.ts";
import { type DirectoryFlags, stoppedMemberAt, withDirectorySnapshot } from "./directory-source.ts";

/** The result of a check. `sha256` is absent for a data directory. */
type Report = (SnapshotContents | DatabaseReport) & { readonly sha256?: string };

export async function verifySnapshot(
  run: CommandRun,
  args: readonly string[],
  flags: DirectoryFlags,
): Promise<void> {
  const path = singleArgument(args, "snapshot verify needs the file to check");
  const member = await stoppedMemberAt(path, flags);
  await withBackupErrors(async () => {
    if (member) {
      // An archive includes every block of the database, so every checksum is verified.
      const checking = withDirectorySnapshot(run, member, "archive", check);
      const { sha256: _, ...report } = await withSpinner(run.cli, "checking", checking);
      return printReport(run, path, report);
    }
    if (await isIncrement(systemDisk, path)) {
      throw new UsageError(
        `${path} is an increment, not a snapshot`,
        `use \`portal backup verify ${path}\` to check it`,
      );
    }
    await printReport(run, path, await withSpinner(run.cli, "checking", check(path)));
  });
}

async function check(path: string): Promise<Report> {
  if (await isArchive(systemDisk, path)) return checkArchive(systemDisk, path);
  const { sha256 } = await readFullBackup(systemDisk, path, { verify: true });
  return { sha256, ...(await checkDatabase(systemDisk, path)) };
}

async function printReport(run: CommandRun, path: string, report: Report): Promise<void> {
  if (run.isJson) {
    return run.cli.print(`${goJson({ file: path, sound: true, ...report })}\n`);
  }
  const { green, yellow } = run.cli.colors(run.cli.io.stdout);
  const lines = findingsOf(report).map((finding) => `${green("ok")}  ${finding}`);
  if ("pages" in report && report.keysWithoutTheirLease > 0) {
    lines.push(
      `${yellow("note")} ${report.keysWithoutTheirLease} keys are attached to leases that no longer exist, so they will not expire`,
    );
  }
  lines.push(`${path} is sound`);
  await run.cli.print(lines.map((line) => `${line}\n`).join(""));
}

function findingsOf(report: Report): string[] {
  const { revision, compactRevision } = report;
  const size = humanBytes(report.sizeBytes);
  const span = `up to ${revision}${compactRevision > 0 ? `, compacted up to ${compactRevision}` : ""}`;
  const ofFormat =
    "pages" in report
      ? [
          `pages      ${report.pages}, of which ${report.freePages} are free, ${size}`,
          `rows       ${report.records}`,
          `revisions  ${report.changes} changes ${span}`,
        ]
      : [`blocks     ${size}`, `revisions  ${span}`];
  return [
    ...(report.sha256 === undefined ? [] : [`hash       SHA-256 ${report.sha256}`]),
    ...ofFormat,
    `keys       ${report.liveKeys}`,
    `others     ${report.leases} leases, ${report.users} users, ${report.roles} roles`,
  ];
}
