// Implements `portal history`. It prints one line for each change, or one JSON object.

import { emptyBytes, latin1 } from "../../base/bytes.ts";
import { UsageError } from "../../base/operation-error.ts";
import { escapeControls } from "../../base/text/escape-controls.ts";
import type { Client } from "../../client/client.ts";
import { isCompacted } from "../../client/errors.ts";
import { displayText } from "../../operations/key-files/byte-string.ts";
import {
  type Change,
  compactedMeanwhileError,
  type HistoryPage,
  readHistory,
} from "../../operations/revert/key-history.ts";
import { ValueReader } from "../../operations/revert/read-values.ts";
import { checkWatchProgress } from "../../operations/revert/replay-changes.ts";
import { type CommandRun, singleArgument } from "../context/command-run.ts";
import { ProgressBar } from "../context/progress-bar.ts";
import { leaseHex } from "../output/view.ts";
import { parseKeyText } from "../text/parse-key-text.ts";
import { hiddenKeys, hiddenValue, type IsHidden } from "./hidden-values.ts";
import { diffLines } from "./value-diff.ts";

export interface HistoryFlags {
  readonly prefix?: boolean;
  readonly rev?: number;
  readonly diff?: boolean;
  readonly showSecrets?: boolean;
}

const maxUnprintedLength = 64 * 1024;

export async function runHistory(run: CommandRun, args: string[], flags: HistoryFlags) {
  const text = singleArgument(args, "history needs one key", "pass --prefix '' for all keys");
  const scope = { key: latin1(parseKeyText("key", text)), isPrefix: flags.prefix ?? false };
  if (scope.key === "" && !scope.isPrefix)
    throw new UsageError("the key is empty", "add --prefix for all keys");
  if ((flags.rev ?? 0) < 0) throw new UsageError("--rev must not be negative");
  const { cli } = run;
  await run.withClient(async (client) => {
    await checkWatchProgress(client, scope, run.callOptions.timeoutMs);
    const isHidden = await hiddenKeys(client, flags.showSecrets);
    using bar = new ProgressBar(cli, "reading the history", {});
    const onProgress = (done: number, total: number) => bar.update(done, total);
    let [count, isFirst] = [0, true];
    for await (const page of readHistory(client, scope, { first: flags.rev || 1, onProgress })) {
      const startsList = isFirst && page.compactRevision > 0;
      if (startsList || cli.io.stdout.isTTY) bar[Symbol.dispose]();
      if (startsList) {
        cli.note(
          `Note: the history before revision ${page.compactRevision} is compacted, except for the version that each key had then.`,
        );
      }
      isFirst = false;
      count += page.changes.length;
      await printPage(
        run,
        page,
        isHidden,
        flags.diff ? diffsOf(client, page, isHidden) : undefined,
      );
    }
    if (count > 0) return;
    bar[Symbol.dispose]();
    const advice = scope.isPrefix ? "" : " Add --prefix for the keys that start with it.";
    cli.note(`The store has no changes of this ${scope.isPrefix ? "prefix" : "key"}.${advice}`);
  });
}

async function printPage(
  run: CommandRun,
  { changes }: HistoryPage,
  isHidden: IsHidden,
  diffs: AsyncGenerator<string[] | undefined, undefined> | undefined,
): Promise<void> {
  const { red, green } = run.screen.colors;
  const colored = (line: string) =>
    line.startsWith("-") ? red(line) : line.startsWith("+") ? green(line) : line;
  let text = "";
  for (const change of changes) {
    const { revision, type, version, bytes } = change;
    const key = displayText(change.key);
    const lease = change.lease === 0n ? undefined : leaseHex(change.lease);
    const diff = (await diffs?.next())?.value;
    const preview = isHidden(change.key) ? hiddenValue : change.preview;
    if (run.isJson) {
      const written = type === "put" && { version, bytes, lease, preview };
      text += `${JSON.stringify({ revision, type, key, ...written, diff })}\n`;
    } else {
      const value = type === "put" && !diff ? `: ${preview}` : "";
      text += `${revision} ${type} ${key}${lease ? ` (lease ${lease})` : ""}${value}\n`;
      for (const line of diff ?? []) text += `  ${colored(escapeControls(line))}\n`;
    }
    if (text.length <= maxUnprintedLength) continue;
    await run.cli.print(text);
    text = "";
  }
  await run.cli.print(text);
}

/** Yields the lines for each change, or undefined if its key is hidden. */
async function* diffsOf(
  client: Client,
  { changes, compactRevision }: HistoryPage,
  isHidden: IsHidden,
): AsyncGenerator<string[] | undefined, undefined> {
  const isPreviousLost = ({ revision, version }: Change) =>
    revision <= compactRevision && version !== 1;
  // A watch could deliver the previous values, but only together for all keys of a deleted range.
  const values = new ValueReader(client).read(
    changes.flatMap((change) => {
      const { key, type, revision, version } = change;
      if (isHidden(key)) return [];
      return [
        version === 1 || isPreviousLost(change) ? undefined : { key, revision: revision - 1 },
        type === "put" ? { key, revision: Math.max(revision, compactRevision) } : undefined,
      ];
    }),
  );
  const nextValue = async () => (await values.next()).value?.value ?? emptyBytes;
  try {
    for (const change of changes) {
      if (isHidden(change.key)) {
        yield undefined;
        continue;
      }
      const [before, after] = [await nextValue(), await nextValue()];
      const lines = before.length + after.length === 0 ? [] : diffLines(before, after);
      yield isPreviousLost(change) ? ["(the previous value is compacted)", ...lines] : lines;
    }
  } catch (error) {
    if (!isCompacted(error)) throw error;
    throw compactedMeanwhileError();
  }
}
