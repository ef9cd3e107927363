// Takes one full backup or increment, stores it and prints the result.

import { basename } from "node:path";
import type { Client } from "../../client/client.ts";
import { systemDisk } from "../../io/disk/disk.ts";
import { fullName, incrementName, numberedName } from "../../operations/backup/backup-names.ts";
import {
  type FullBackup,
  lastChanges,
  readFullBackup,
} from "../../operations/backup/full-backup.ts";
import { lastIncrementChanges } from "../../operations/backup/increment-samples.ts";
import { type Backup, readBackup } from "../../operations/backup/read-backups.ts";
import type { Storage } from "../../operations/backup/storage.ts";
import {
  type IncrementBase,
  type TakenIncrement,
  takeIncrement,
} from "../../operations/backup/take-increment.ts";
import type { CommandRun } from "../commands/command-run.ts";
import { fetchSnapshot } from "../commands/snapshot/snapshot-save.ts";
import { goJson } from "../output/go-json.ts";
import { ProgressBar } from "../progress-bar.ts";
import { humanBytes } from "../text/human-bytes.ts";

/** Where a backup goes. */
export interface Destination {
  readonly storage: Storage;
  readonly path: string;
  /**
   * Set if `path` is a folder, in which the backup is named after its revisions. It has this name
   * until it is complete.
   */
  readonly temporaryName?: string | undefined;
}

export async function saveFull(
  run: CommandRun,
  client: Client,
  to: Destination,
): Promise<FullBackup> {
  const full = await withStagedFile(to, async (staged) => {
    await fetchSnapshot(run, client, staged);
    const made = await readFullBackup(systemDisk, staged, { verify: false });
    return { ...made, path: await publish(to, staged, fullName(made.revision), made.sha256) };
  });
  await printFull(run, full);
  return full;
}

/** Resolves to undefined, and prints nothing, if the store has not changed. */
export async function saveIncrement(
  run: CommandRun,
  client: Client,
  base: IncrementBase,
  to: Destination,
): Promise<TakenIncrement | undefined> {
  const increment = await withStagedFile(to, async (staged) => {
    using bar = new ProgressBar(run.cli, "changes", { sharesTerminal: false });
    const taken = await takeIncrement(client, {
      ...base,
      path: staged,
      nowMs: () => to.storage.nowMs(),
      onProgress: (done, total) => bar.update(done, total),
    });
    if (taken === undefined) return undefined;
    const name = incrementName(base.since, taken.end.revision);
    return { ...taken, path: await publish(to, staged, name, taken.sha256) };
  });
  if (increment !== undefined) await printIncrement(run, increment);
  return increment;
}

/** Returns what an increment needs in order to follow `backup`. */
export function baseOf(storage: Storage, backup: Backup): Promise<IncrementBase> {
  const { path, sha256 } = backup;
  const file = basename(path);
  return storage.read<IncrementBase>(path, async (disk) =>
    "header" in backup
      ? {
          since: backup.end.revision,
          clusterId: backup.header.clusterId,
          previous: { kind: "increment", file, sha256, time: backup.end.time },
          samples: await lastIncrementChanges(disk, path),
        }
      : {
          since: backup.revision,
          previous: { kind: "full", file, sha256, time: backup.time },
          samples: await lastChanges(disk, path, backup.revision),
        },
  );
}

async function withStagedFile<Result>(
  { storage, path, temporaryName }: Destination,
  use: (staged: string) => Promise<Result>,
): Promise<Result> {
  const staged = await storage.stage(temporaryName ? storage.pathIn(path, temporaryName) : path);
  try {
    return await use(staged);
  } finally {
    if (staged !== path) await systemDisk.remove(staged);
  }
}

/**
 * Stores a staged backup, and resolves to its path. In a folder it never replaces a file, because
 * increments may depend on that file.
 */
async function publish(
  { storage, path: target, temporaryName }: Destination,
  staged: string,
  name: string,
  sha256: string,
): Promise<string> {
  if (temporaryName === undefined) {
    await storage.publish(staged, target, true);
    return target;
  }
  for (let copy = 1; ; copy++) {
    const path = storage.pathIn(target, numberedName(name, copy));
    if (await storage.publish(staged, path, false)) return path;
    // The file is this very backup if the store is unchanged, or if an upload's response was lost.
    const existing = await readBackup({ storage, path }, { verify: true });
    if ("sha256" in existing && existing.sha256 === sha256) return path;
  }
}

export async function printUnchanged(run: CommandRun, since: number): Promise<void> {
  if (run.isJson) {
    return run.cli.print(`${goJson({ kind: "none", revision: since })}\n`);
  }
  await run.cli.print(`Nothing has changed since revision ${since}: no increment is needed\n`);
}

async function printFull(run: CommandRun, { path, revision, sizeBytes, sha256 }: FullBackup) {
  if (run.isJson) {
    return run.cli.print(`${goJson({ kind: "full", file: path, revision, sizeBytes, sha256 })}\n`);
  }
  await run.cli.print(
    `Full backup ${path}: the store at revision ${revision}, ${humanBytes(sizeBytes)}\n`,
  );
}

async function printIncrement(run: CommandRun, taken: TakenIncrement): Promise<void> {
  const { path, since, sha256, end, sizeBytes } = taken;
  if (run.isJson) {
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
