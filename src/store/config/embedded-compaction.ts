// Keeps a store that compacted itself while embedded from filling up under a server. An embedded
// member records its compaction flags in its data directory at every start. A server uses them,
// unless it is given --auto-compaction-retention or --compact-when-full.
//
// The record is a file beside the database, so it changes no key, revision or hash, a repair leaves
// it in place, and earlier releases ignore it. It is not replicated and not part of a snapshot,
// because compaction is a setting of each member, as in etcd. A server never writes it.

import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { parseDuration } from "../../base/text/durations.ts";
import type { Disk } from "../../io/disk/disk.ts";
import { readTextFile, writeTextFile } from "../../io/disk/text-file.ts";
import { type FlagName, type FlagTexts, flags } from "./flags/flag-table.ts";

const retention = "auto-compaction-retention";
const mode = "auto-compaction-mode";
const recordedFlags = [mode, retention, "compact-when-full", "auto-disarm"] as const;

/** Adds the flag that lets a member stay writable without an operator, unless it is set. */
export function withEmbeddedDefaults(texts: FlagTexts): Map<FlagName, string> {
  // A retention is the user's own decision on how much history to keep.
  const upkeep = texts.has(retention) ? "auto-disarm" : "compact-when-full";
  return new Map(texts).set(upkeep, texts.get(upkeep) ?? "true");
}

/** Replaces the record atomically and durably. The caller must hold the directory's lock. */
export async function recordCompaction(
  disk: Disk,
  dataDir: string,
  texts: FlagTexts,
): Promise<void> {
  const path = recordPath(dataDir);
  const record = Object.fromEntries(recordedFlags.map((name) => [name, texts.get(name)]));
  const text = `${JSON.stringify(record)}\n`;
  if (text !== (await readTextFile(disk, path).catch(() => undefined)))
    await writeTextFile(disk, path, text, { durable: true });
}

/**
 * Returns a server's flags with those that `dataDir` has recorded, and appends a warning that names
 * them. An unreadable record adds no flags, because a guess could discard wanted history.
 */
export function withRecordedCompaction(
  dataDir: string,
  given: FlagTexts,
  warnings: string[],
): FlagTexts {
  const path = recordPath(dataDir);
  if (!existsSync(path)) return given;
  if (given.has(retention) || given.has("compact-when-full")) return withEmbeddedDefaults(given);
  try {
    const recorded = parseRecord(readFileSync(path, "utf8"));
    if (given.has("auto-disarm")) recorded.delete("auto-disarm");
    const list = [...recorded].map(([name, text]) => `--${name}=${text}`).join(" ");
    warnings.push(
      `using ${list}, as this data directory did while embedded; pass the same to new members and after a restore`,
    );
    return new Map([...given, ...recorded]);
  } catch (error) {
    warnings.push(
      `Cannot read the compaction flags in ${path}: ${(error as Error).message}. Automatic compaction is off until you pass --compact-when-full or --${retention}.`,
    );
    return given;
  }
}

function recordPath(dataDir: string): string {
  return join(dataDir, "member", "compaction");
}

function parseRecord(json: string): Map<FlagName, string> {
  const record = JSON.parse(json) as Partial<Record<FlagName, string>>;
  const texts = new Map<FlagName, string>();
  for (const name of recordedFlags) {
    if (record[name] === undefined) continue;
    const text = String(record[name]);
    flags[name].parse(text);
    texts.set(name, text);
  }
  const amount = texts.get(retention);
  if (amount === undefined) {
    if (!texts.has("compact-when-full")) throw new Error("it names no policy");
    return texts;
  }
  if (!/^(\+?\d+)?$/.test(amount) && parseDuration(amount) === undefined)
    throw new Error("its retention is invalid");
  // The mode is the retention's unit, so the two always come from the same source.
  return texts.set(mode, texts.get(mode) ?? flags[mode].defaultText);
}
