// Runs `portal du`.

import { UsageError } from "../../base/operation-error.ts";
import { humanBytes } from "../../base/text/human-bytes.ts";
import { hasFullDisk } from "../../operations/check/cluster-report.ts";
import {
  type DatabaseSpace,
  readDatabaseSpace,
} from "../../operations/key-listing/database-space.ts";
import type { KeyWalk } from "../../operations/key-listing/key-walk.ts";
import {
  type EntryUsage,
  type LevelUsage,
  measureLevel,
  type Usage,
} from "../../operations/key-listing/measure-level.ts";
import type { CommandRun } from "../context/command-run.ts";
import { ProgressBar } from "../context/progress-bar.ts";
import { plainTable } from "../output/plain-table.ts";
import { formatKey, type LevelFlags, walkJson, withLevel } from "./with-level.ts";

interface DuFlags extends LevelFlags {
  readonly limit: number;
}

const maxLimit = 10_000;

export async function runDu(run: CommandRun, args: string[], flags: DuFlags): Promise<void> {
  const { limit } = flags;
  if (limit < 1 || limit > maxLimit) {
    throw new UsageError(`--limit must be from 1 to ${maxLimit}`, "`portal ls` lists every entry");
  }
  await withLevel(run, args, flags, async ({ client, walk, separator }) => {
    const measure = async () => {
      using _ = new ProgressBar(run.cli, "du", {});
      return await measureLevel(walk, { separator, limit });
    };
    const usage = await measure();
    await run.printText(usageText(run, usage));
    const database = await readDatabaseSpace(client, walk, usage.total);
    if (run.isJson) {
      const printable = (one: { readonly key: Uint8Array }) => ({
        ...one,
        key: formatKey(run, one.key),
      });
      const entries = usage.entries.map(({ largest, ...entry }) => ({
        ...printable(entry),
        largest: largest && printable(largest),
      }));
      await run.printJson({ ...walkJson(run, walk), ...usage, entries, database });
    } else if (database) {
      await run.cli.print(databaseText(run, database, walk, usage.total));
    } else {
      await run.printText("This server reports the size of its database only to an administrator.");
    }
    return usage.entries[0]?.key;
  });
}

function usageText(run: CommandRun, { entries, others, total }: LevelUsage): string {
  const row = ({ bytes, keys }: Usage, name: string) => [
    humanBytes(bytes),
    keys.toLocaleString("en"),
    name,
  ];
  const rows = entries.map((entry) => row(entry, entryText(run, entry)));
  if (others.entries > 0) {
    rows.push(row(others, `(${others.entries.toLocaleString("en")} more, see --limit)`));
  }
  rows.push(row(total, "(total)"));
  return plainTable(["SIZE", "KEYS", "ENTRY"], rows, { colors: run.screen.colors });
}

function entryText(run: CommandRun, { key, bytes, largest }: EntryUsage): string {
  if (!largest || 2 * largest.bytes <= bytes) return formatKey(run, key);
  const name = formatKey(run, largest.key.subarray(key.length));
  return `${formatKey(run, key)}  (${Math.floor((100 * largest.bytes) / bytes)}% in ${name})`;
}

function databaseText(run: CommandRun, space: DatabaseSpace, walk: KeyWalk, live: Usage): string {
  const { sizeBytes, quotaBytes, otherLiveBytes, reclaimableBytes } = space;
  const parts: [bytes: number, name: string, remedy: string][] = [
    [live.bytes, "live data listed above", "delete keys, then compact"],
  ];
  if (otherLiveBytes) parts.push([otherLiveBytes, "other live data", "see `portal du`"]);
  parts.push([space.remainderBytes, ...describeRemainder(space, walk)]);
  if (reclaimableBytes > 0)
    parts.push([reclaimableBytes, "reclaimable", "`portal defrag --cluster`"]);
  const rows = parts.map(([bytes, name, remedy]) => [
    humanBytes(bytes),
    name,
    run.cli.spell(remedy),
  ]);
  const quota = quotaBytes ? ` of its quota of ${humanBytes(quotaBytes)}` : "";
  return [
    `The database takes ${humanBytes(sizeBytes)}${quota}:\n`,
    plainTable(["SIZE", "PART", "TO FREE IT"], rows, { colors: run.screen.colors }),
    "The parts are estimates: the server reports neither its history nor what compression saves.\n",
    run.cli.spell(alarmText(space)),
  ].join("");
}

/** Names everything that the remainder can contain, because the API cannot divide it further. */
function describeRemainder(space: DatabaseSpace, walk: KeyWalk): [name: string, remedy: string] {
  if (space.otherLiveBytes === undefined) {
    const wider = `see \`portal du\` without a ${walk.prefix.length > 0 ? "prefix" : "proxy"}`;
    const remedy = walk.isRestricted ? "ask an administrator" : wider;
    return ["other keys, history and overhead", remedy];
  }
  if (!space.hasHistory) return ["storage overhead", "the history is compacted already"];
  const remedy = `\`portal compact --physical ${walk.revision}\` discards all history`;
  return ["history and storage overhead", remedy];
}

function alarmText(space: DatabaseSpace): string {
  if (hasFullDisk(space)) return "\nThe member's disk is full. Writes resume once it has space.\n";
  if (!space.errors.some((error) => error.includes("NOSPACE"))) return "";
  return "\nA NOSPACE alarm refuses writes. Free space (on etcd, also defragment) or raise\n--quota-backend-bytes, and then run `portal alarm disarm`.\n";
}
