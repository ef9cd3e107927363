// Records which releases have been linked to a worker's kept paths.
//
//     links/WORKER.json
//
// A file at a kept path in a release can have two origins. If the release has been linked, the
// program has replaced the link, and the file is its newest data. Otherwise the file is the code's
// own, or is older than the kept data. File times cannot tell these apart, because a process can go
// on writing to the file that was replaced, and because a copy of the disk resets the times.
//
// Invariants:
//
// 1. A path is listed before its data leaves a release, so neither a crash nor an outage of the
//    store can hide the data.
// 2. A release is listed for a path only if it has a durable link there, or has the newest data.

import { dirname, join } from "node:path";
import { z } from "zod";
import { tryParseJson } from "../../../base/encoding/try-parse-json.ts";
import { makeDurableFolder, syncFolderIfPossible } from "../../../io/disk/durable-folder.ts";
import { withCaseTag, withoutCaseTag } from "../../../io/disk/letter-case.ts";
import { readTextFile, writeTextFile } from "../../../io/disk/text-file.ts";
import type { TreeDisk } from "../../../io/disk/tree-disk.ts";

const ledgerSchema = z.object({
  /** The paths that this agent keeps, or has begun to keep. */
  paths: z.array(z.string()),
  /** The linked paths of each release, by its path relative to the agent's directory. */
  releases: z.record(z.string(), z.array(z.string())),
  /** The releases whose program may replace a link, because it has done so or is new to the link. */
  replacing: z.array(z.string()),
  /** The users that may own a part of the data, because a transfer to them has not finished. */
  strayUids: z.array(z.number()).optional(),
});

export type LinkLedger = z.output<typeof ledgerSchema>;

/** Returns undefined if only agents up to release 0.4.0 have kept data for the worker. */
export async function readLedger(
  disk: TreeDisk,
  dataFolder: string,
  worker: string,
): Promise<LinkLedger | undefined> {
  const text = await readTextFile(disk, fileOf(dataFolder, worker));
  return ledgerSchema.safeParse(tryParseJson(text ?? "")).data;
}

/** Durably replaces the ledger, or removes it. */
export async function writeLedger(
  disk: TreeDisk,
  dataFolder: string,
  worker: string,
  ledger: LinkLedger | undefined,
): Promise<void> {
  const file = fileOf(dataFolder, worker);
  if (!ledger) {
    if (!(await disk.exists(file))) return;
    await disk.remove(file);
    return syncFolderIfPossible(disk, dirname(file));
  }
  await makeDurableFolder(disk, dirname(file), dataFolder);
  await writeTextFile(disk, file, JSON.stringify(ledger), { durable: true });
}

/** Returns the workers that have a ledger. */
export async function listLedgers(disk: TreeDisk, dataFolder: string): Promise<string[]> {
  const names = (await disk.list(ledgersFolder(dataFolder))).filter((it) => it.endsWith(".json"));
  return names.map((name) => withoutCaseTag(name.slice(0, -".json".length)));
}

export function ledgersFolder(dataFolder: string): string {
  return join(dataFolder, "links");
}

function fileOf(dataFolder: string, worker: string): string {
  return join(ledgersFolder(dataFolder), `${withCaseTag(worker)}.json`);
}
