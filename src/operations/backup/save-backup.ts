// Takes one full backup or increment, stores it and reports the result.

import { writeFile } from "node:fs/promises";
import { basename } from "node:path";
import type { Client } from "../../client/client.ts";
import { type Disk, systemDisk } from "../../io/disk/disk.ts";
import { KeyValueView } from "../../wire/key-value.ts";
import { SourceError } from "./backup-errors.ts";
import { fullName, incrementName, marks, numberedName } from "./backup-names.ts";
import { fetchSnapshot, type OnProgress } from "./fetch-snapshot.ts";
import {
  type FullBackup,
  lastChanges,
  maxSamples,
  readFullBackup,
  type Sample,
} from "./full-backup.ts";
import { readIncrement } from "./increment-reader.ts";
import type { Source, Verdict } from "./majority.ts";
import { type Backup, readBackup } from "./read-backups.ts";
import { checkSnapshot } from "./snapshot-hash.ts";
import type { Storage } from "./storage.ts";
import { type IncrementBase, type TakenIncrement, takeIncrement } from "./take-increment.ts";

/** `portal backup -w json` prints these objects, so their fields are released. */
export type BackupResult =
  | ({ kind: "full" } & SavedFile)
  | ({ kind: "increment"; since: number; changes: number } & SavedFile)
  | { kind: "none"; revision: number }
  | { kind: "tested"; file: string; revision: number; keys: number }
  | { kind: "deleted"; files: readonly string[] };

type SavedFile = { file: string; revision: number; sizeBytes: number; sha256: string };

/** Connects a backup to its server and its operator. */
export interface BackupContext {
  /** 0 means no limit. */
  readonly snapshotTimeoutMs: number;
  /** The client has all the given endpoints. */
  withClient<Result>(use: (client: Client) => Promise<Result>): Promise<Result>;
  /** The progress of a snapshot is counted in bytes. */
  withProgress<Result>(
    what: "snapshot" | "changes",
    work: (onProgress: OnProgress) => Promise<Result>,
  ): Promise<Result>;
  report(result: BackupResult): Promise<void>;
  note(line: string, hint?: string): void;
}

/** A member writes a whole snapshot to its disk before it sends the first byte. */
const maxStallMs = 15 * 60_000;
/** If other endpoints are given, a member that sends nothing is probed at this interval. */
const probeIntervalMs = 5_000;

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

/** Rejects with a SourceError, and saves nothing, if a majority has other data than the source. */
export async function saveFull(
  context: BackupContext,
  source: Source,
  to: Destination,
): Promise<{ readonly full: FullBackup; readonly verdict: Verdict | undefined }> {
  let verdict: Verdict | undefined;
  const check = async (path: string) => (verdict = await checkSnapshot(source, path));
  const full = await withStagedFile(to, async (staged) => {
    await withStallTimeout(context, source, "snapshot", (onProgress) =>
      fetchSnapshot(
        source.client,
        staged,
        { timeoutMs: context.snapshotTimeoutMs },
        onProgress,
        check,
      ),
    );
    const made = await readFullBackup(systemDisk, staged, { verify: false });
    return { ...made, path: await publish(to, staged, fullName(made.revision), made.sha256) };
  });
  const { path: file, revision, sizeBytes, sha256 } = full;
  if (verdict?.kind === "undecided" && to.temporaryName) await mark(to, full, "unconfirmed");
  await context.report({ kind: "full", file, revision, sizeBytes, sha256 });
  warnIfUndecided(context, file, verdict);
  return { full, verdict };
}

export function warnIfUndecided(
  context: Pick<BackupContext, "note">,
  what: string,
  verdict: Verdict | undefined,
): void {
  if (verdict?.kind !== "undecided") return;
  context.note(`warning: no majority of the members has confirmed ${what}: ${verdict.reason}`);
}

/** Marks a full backup in the folder `to`. */
export function mark(
  to: Destination,
  full: FullBackup,
  kind: keyof typeof marks,
): Promise<unknown> {
  return withStagedFile(to, async (staged) => {
    await writeFile(staged, `${marks[kind].text}\n`);
    return to.storage.publish(staged, full.path + marks[kind].suffix, true);
  });
}

/** Resolves to undefined, and reports nothing, if the store has not changed. */
export async function saveIncrement(
  context: BackupContext,
  source: Source,
  base: IncrementBase,
  to: Destination,
): Promise<TakenIncrement | undefined> {
  const increment = await withStagedFile(to, async (staged) => {
    const taken = await withStallTimeout(context, source, "changes", (onProgress) =>
      takeIncrement(source, { ...base, path: staged, nowMs: () => to.storage.nowMs(), onProgress }),
    );
    if (taken === undefined) return undefined;
    const name = incrementName(base.since, taken.end.revision);
    return { ...taken, path: await publish(to, staged, name, taken.sha256) };
  });
  if (increment === undefined) return undefined;
  const { path: file, since, sizeBytes, sha256 } = increment;
  const { revision, changes } = increment.end;
  await context.report({ kind: "increment", file, since, revision, changes, sizeBytes, sha256 });
  warnIfUndecided(context, file, increment.verdict);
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

/**
 * Closes the client if `work` makes no progress, because a hung member would stop all later backups.
 * If there is another endpoint to use, one failed probe is enough.
 */
async function withStallTimeout<Result>(
  context: BackupContext,
  { client, endpoints }: Source,
  what: "snapshot" | "changes",
  work: (onProgress: OnProgress) => Promise<Result>,
): Promise<Result> {
  let stall: SourceError | undefined;
  const giveUp = () => {
    const hint = "check the member with `portal cluster health`, or back up another one";
    stall = new SourceError(`the server has stopped sending the ${what}`, hint);
    void client.close();
  };
  const timer = setTimeout(giveUp, maxStallMs);
  let isDone = false;
  const probe = setInterval(() => {
    if (endpoints.length > 1) client.kv.count("\0").catch(() => isDone || giveUp());
  }, probeIntervalMs);
  return context
    .withProgress(what, (show) =>
      work((done, total) => {
        timer.refresh();
        probe.refresh();
        isDone = done >= total;
        show(done, total);
      }),
    )
    .catch((error: unknown) => Promise.reject(stall ?? error))
    .finally(() => [timer, probe].forEach(clearTimeout));
}

export async function withStagedFile<Result>(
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

/**
 * Returns the last puts whose keys still exist at the end of the increment. They tell apart two
 * servers that have the same cluster ID, as all servers with the default name and peer URL do.
 */
async function lastIncrementChanges(disk: Disk, path: string): Promise<Sample[]> {
  const samples = new Map<string, Sample>();
  const view = new KeyValueView();
  await readIncrement(disk, path, ({ at, bytes, valueStart, valueEnd }) => {
    const kv = view.read(bytes, valueStart, valueEnd);
    const name = bytes.latin1Slice(kv.keyStart, kv.keyEnd);
    samples.delete(name);
    if (at.isTombstone) return;
    const value = Buffer.from(bytes.subarray(kv.valueStart, kv.valueEnd));
    samples.set(name, { revision: at.main, key: Buffer.from(name, "latin1"), value });
    const [oldest = ""] = samples.keys();
    if (samples.size > maxSamples) samples.delete(oldest);
  });
  return [...samples.values()];
}
