// Runs `portal du`.

import { UsageError } from "../../base/operation-error.ts";
import { humanBytes } from "../../base/text/human-bytes.ts";
import { hasFullDisk } from "../../operations/check/cluster-report.ts";
import {
  type DatabaseSpace,
  hasNoSpaceAlarm,
  readDatabaseSpace,
} from "../../operations/key-listing/database-space.ts";
import type { KeyWalk } from "../../operations/key-listing/key-walk.ts";
import {
  type LevelUsage,
  measureLevel,
  type Usage,
} from "../../operations/key-listing/measure-level.ts";
import type { CommandRun } from "../context/command-run.ts";
import { ProgressBar } from "../context/progress-bar.ts";
import { plainTable } from "../output/plain-table.ts";
import { entryJson, entryText } from "./du-entry.ts";
import { compactionText, type HistoryFlags, historyJson, printHistory } from "./du-history.ts";
import { type LevelFlags, walkJson, withLevel } from "./with-level.ts";

type DuFlags = LevelFlags & HistoryFlags;

const maxLimit = 10_000;

export async function runDu(run: CommandRun, args: string[], flags: DuFlags): Promise<void> {
  const { limit } = flags;
  if (limit < 1 || limit > maxLimit) {
    throw new UsageError(`--limit must be from 1 to ${maxLimit}`, "`portal ls` lists every entry");
  }
  if ((flags.revisions ?? 0) < 0)
    throw new UsageError("--revisions is negative", "pass a count, or 0 to skip the history");
  await withLevel(run, args, flags, async (level) => {
    const { client, walk, separator } = level;
    const measure = async () => {
      using _ = new ProgressBar(run.cli, "du", {});
      return await measureLevel(walk, { separator, limit });
    };
    const usage = await measure();
    await run.printText(usageText(run, usage));
    const database = await readDatabaseSpace(client, walk, usage.total);
    if (run.isJson) {
      const entries = usage.entries.map((entry) => entryJson(run, entry));
      const history = await historyJson(run, level, flags);
      await run.printJson({ ...walkJson(run, walk), ...usage, entries, database, history });
    } else if (database) {
      await run.cli.print(databaseText(run, database, walk, usage.total));
    } else {
      await run.printText("This server reports the size of its database only to an administrator.");
    }
    if (!run.isJson) await printHistory(run, level, flags, { database, live: usage.total });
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

function databaseText(run: CommandRun, space: DatabaseSpace, walk: KeyWalk, live: Usage): string {
  const { sizeBytes, quotaBytes, reclaimableBytes } = space;
  const parts: [bytes: number, name: string, remedy: string][] = [
    [live.bytes, "live data listed above", "delete keys, then compact"],
  ];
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
  return ["history and storage overhead", compactionText(walk)];
}

function alarmText(space: DatabaseSpace): string {
  if (hasFullDisk(space)) return "\nThe member's disk is full. Writes resume once it has space.\n";
  if (!hasNoSpaceAlarm(space)) return "";
  return "\nA NOSPACE alarm refuses writes. Free space (on etcd, also defragment) or raise\n--quota-backend-bytes, and then run `portal alarm disarm`.\n";
}
