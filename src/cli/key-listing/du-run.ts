// Runs `portal du`.

import { UsageError } from "../../base/operation-error.ts";
import { escapeLine } from "../../base/text/escape-controls.ts";
import { humanBytes } from "../../base/text/human-bytes.ts";
import { hasFullDisk } from "../../operations/check/cluster-report.ts";
import {
  type DatabaseSpace,
  readDatabaseSpace,
} from "../../operations/key-listing/database-space.ts";
import type { KeyWalk } from "../../operations/key-listing/key-walk.ts";
import { type LevelHistory, measureHistory } from "../../operations/key-listing/measure-history.ts";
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
  readonly revisions?: number | undefined;
}

const maxLimit = 10_000;
/** The time limit of the history's replay, unless --command-timeout is set. */
const historyTimeoutMs = 10_000;

export async function runDu(run: CommandRun, args: string[], flags: DuFlags): Promise<void> {
  const { limit, revisions: maxRevisions } = flags;
  if (limit < 1 || limit > maxLimit) {
    throw new UsageError(`--limit must be from 1 to ${maxLimit}`, "`portal ls` lists every entry");
  }
  if (maxRevisions !== undefined && maxRevisions < 0)
    throw new UsageError("--revisions is negative", "pass a count, or 0 to skip the history");
  const { hasCommandTimeout, commandTimeoutMs } = run.globals;
  const timeoutMs = (hasCommandTimeout && commandTimeoutMs) || historyTimeoutMs;
  await withLevel(run, args, flags, async ({ client, walk, separator }) => {
    const measure = async () => {
      using _ = new ProgressBar(run.cli, "du", {});
      const history = await measureHistory(client, walk, { separator, maxRevisions, timeoutMs });
      return { history, usage: await measureLevel(walk, { separator, limit, history }) };
    };
    const { history, usage } = await measure();
    await run.printText(usageText(run, usage));
    if (history.stoppedBy && !run.isJson) run.cli.note(partialHistoryText(history));
    const database = await readDatabaseSpace(client, walk, usage.total);
    if (run.isJson) {
      const printable = (one: { readonly key: Uint8Array }) => ({
        ...one,
        key: formatKey(run, one.key),
      });
      const entries = usage.entries.map(({ largest, largestHistory, ...entry }) => ({
        ...printable(entry),
        largest: largest && printable(largest),
        largestHistory: largestHistory && printable(largestHistory),
      }));
      const measured = { revisions: history.revisions, isComplete: !history.stoppedBy };
      const parts = { ...usage, entries, history: measured, database };
      await run.printJson({ ...walkJson(run, walk), ...parts });
    } else if (database) {
      await run.cli.print(databaseText(run, database, walk, usage.total));
    } else {
      await run.printText("This server reports the size of its database only to an administrator.");
    }
    return usage.entries[0]?.key;
  });
}

function usageText(run: CommandRun, { entries, others, total }: LevelUsage): string {
  const row = ({ bytes, keys, historyBytes }: Usage, name: string) => [
    humanBytes(bytes),
    keys.toLocaleString("en"),
    humanBytes(historyBytes),
    name,
  ];
  const rows = entries.map((entry) => row(entry, entryText(run, entry)));
  if (others.entries > 0) {
    rows.push(row(others, `(${others.entries.toLocaleString("en")} more, see --limit)`));
  }
  rows.push(row(total, "(total)"));
  return plainTable(["SIZE", "KEYS", "HISTORY", "ENTRY"], rows, { colors: run.screen.colors });
}

/** Names the subfolder that has most of the entry's live data, or of its history if that is larger. */
function entryText(run: CommandRun, entry: EntryUsage): string {
  const { key } = entry;
  const [bytes, largest, part] =
    entry.historyBytes > entry.bytes
      ? [entry.historyBytes, entry.largestHistory, " of its history"]
      : [entry.bytes, entry.largest, ""];
  if (!largest || 2 * largest.bytes <= bytes) return formatKey(run, key);
  const name = formatKey(run, largest.key.subarray(key.length));
  return `${formatKey(run, key)}  (${Math.floor((100 * largest.bytes) / bytes)}%${part} in ${name})`;
}

function partialHistoryText({ revisions, stoppedBy }: LevelHistory): string {
  const covered = `HISTORY is complete only for the last ${revisions.toLocaleString("en")} revisions`;
  if (stoppedBy === "time" && revisions === 0)
    return "HISTORY is incomplete, because a watch did not report its progress in time. If the endpoint is etcd's gRPC proxy, pass a member's address.";
  if (stoppedBy === "time") return `${covered}. Set --command-timeout to measure for longer.`;
  if (stoppedBy === "revisions")
    return `${covered}. --revisions measures more, but a long replay delays etcd's writes.`;
  return `${covered}, because its replay failed: ${escapeLine(stoppedBy?.message ?? "")}`;
}

function databaseText(run: CommandRun, space: DatabaseSpace, walk: KeyWalk, live: Usage): string {
  const { sizeBytes, quotaBytes, otherLiveBytes, reclaimableBytes } = space;
  const parts: [bytes: number, name: string, remedy: string][] = [
    [live.bytes, "live data listed above", "delete keys, then compact"],
  ];
  // Without other keys in the remainder, one row shows all that a compaction can free.
  const listedBytes = otherLiveBytes === undefined ? live.historyBytes : 0;
  if (listedBytes > 0) parts.push([listedBytes, "history listed above", compactionText(walk)]);
  parts.push([Math.max(0, space.remainderBytes - listedBytes), ...describeRemainder(space, walk)]);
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
    "The parts are estimates: the server reports neither its overhead nor what compression saves.\n",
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

function compactionText({ isRestricted, revision }: KeyWalk): string {
  if (isRestricted) return "ask an administrator";
  return `\`portal compact --physical ${revision}\` discards all history`;
}

function alarmText(space: DatabaseSpace): string {
  if (hasFullDisk(space)) return "\nThe member's disk is full. Writes resume once it has space.\n";
  if (!space.errors.some((error) => error.includes("NOSPACE"))) return "";
  return "\nA NOSPACE alarm refuses writes. Free space (on etcd, also defragment) or raise\n--quota-backend-bytes, and then run `portal alarm disarm`.\n";
}
