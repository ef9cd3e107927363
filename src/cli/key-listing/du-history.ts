// The part of `portal du` that names the entries with the most history.
//
// A replay costs the server much more than the scan of the live keys. Unless the user asks for it, it
// therefore runs only if history can be what fills the store. Its result then goes to standard error, so
// that a script finds only the tables on standard output.

import { escapeLine } from "../../base/text/escape-controls.ts";
import { humanBytes } from "../../base/text/human-bytes.ts";
import {
  type DatabaseSpace,
  isProxy,
  mayBeFilledByHistory,
} from "../../operations/key-listing/database-space.ts";
import type { KeyWalk } from "../../operations/key-listing/key-walk.ts";
import { type LevelHistory, measureHistory } from "../../operations/key-listing/measure-history.ts";
import type { Usage } from "../../operations/key-listing/measure-level.ts";
import { rankHistory } from "../../operations/key-listing/rank-history.ts";
import type { CommandRun } from "../context/command-run.ts";
import { ProgressBar } from "../context/progress-bar.ts";
import { entryJson, entryText } from "./du-entry.ts";
import type { Level } from "./with-level.ts";

export interface HistoryFlags {
  readonly limit: number;
  readonly history?: boolean | undefined;
  readonly revisions?: number | undefined;
}

/** The time limit of the replay, unless --command-timeout is set. */
const defaultTimeoutMs = 10_000;

/** Prints the entries with the most history, if the flags or the sizes call for that. */
export async function printHistory(
  run: CommandRun,
  level: Level,
  flags: HistoryFlags,
  { database, live }: { readonly database: DatabaseSpace | undefined; readonly live: Usage },
): Promise<void> {
  if (flags.revisions === 0) return;
  if (!isRequested(flags)) {
    if (database && !mayBeFilledByHistory(database, live)) return;
    // Through etcd's proxy, a replay would only wait for its time limit.
    if (await isProxy(level.client))
      return run.cli.note(
        "To see the history of each entry, pass a member's address or --history.",
      );
  }
  const { entries, ...history } = await measure(run, level, flags);
  const line = (bytes: number, place: string) =>
    `${humanBytes(bytes).padStart(6)} of history in ${place}`;
  const remedy = history.bytes > 0 ? `; ${run.cli.spell(compactionText(level.walk))}` : "";
  const text = [
    "",
    ...entries.map((entry) => line(entry.bytes, entryText(run, entry))),
    line(history.bytes, `total${remedy}`),
  ].join("\n");
  if (isRequested(flags)) await run.printText(text);
  else if (history.bytes > 0) run.cli.note(text);
  if (history.stoppedBy) run.cli.note(partialHistoryText(history));
}

/** Resolves to undefined unless the flags ask for the history. */
export async function historyJson(run: CommandRun, level: Level, flags: HistoryFlags) {
  if (!isRequested(flags)) return undefined;
  const { entries, bytes, revisions, stoppedBy } = await measure(run, level, flags);
  const printable = entries.map((entry) => entryJson(run, entry));
  return { entries: printable, bytes, revisions, isComplete: !stoppedBy };
}

export function compactionText({ isRestricted, revision }: KeyWalk): string {
  if (isRestricted) return "an administrator can compact it";
  return `\`portal compact --physical ${revision}\` discards all history`;
}

function isRequested({ history = false, revisions }: HistoryFlags): boolean {
  return revisions === undefined ? history : revisions > 0;
}

async function measure(
  run: CommandRun,
  { client, walk, separator }: Level,
  { limit, revisions: maxRevisions }: HistoryFlags,
) {
  using _ = new ProgressBar(run.cli, "history", {});
  const timeoutMs = run.longCallOptions.timeoutMs || defaultTimeoutMs;
  const history = await measureHistory(client, walk, { separator, maxRevisions, timeoutMs });
  return { ...history, entries: rankHistory(history, { prefix: walk.prefix, separator, limit }) };
}

function partialHistoryText({ revisions, stoppedBy }: Omit<LevelHistory, "entries">): string {
  const covered = `The history is complete only for the last ${revisions.toLocaleString("en")} revisions`;
  if (stoppedBy === "time" && revisions === 0)
    return "The history is incomplete, because a watch did not report its progress in time. If the endpoint is etcd's gRPC proxy, pass a member's address.";
  if (stoppedBy === "time") return `${covered}. Set --command-timeout to measure for longer.`;
  if (stoppedBy === "revisions")
    return `${covered}. --revisions measures more, but a long replay delays etcd's writes.`;
  return `${covered}, because its replay failed: ${escapeLine(stoppedBy?.message ?? "")}`;
}
