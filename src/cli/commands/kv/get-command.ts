// Defines `portal get`.

import type { Command } from "commander";
import { UsageError } from "../../../base/operation-error.ts";
import type { Client } from "../../../client/client.ts";
import {
  isKeyRange,
  isOpenEnded,
  type KeyRange,
  keyAfter,
  toWireRange,
} from "../../../client/kv/key-range.ts";
import type { RangeResult } from "../../../client/kv/results.ts";
import { type Cli, type CommandRun, clientCommand } from "../../context/command-run.ts";
import { ProgressBar } from "../../context/progress-bar.ts";
import { type RangePrintOptions, rangeView } from "../../output/kv-views.ts";
import { addGetFlags, type GetFlags, type RangeCall, rangeCall } from "./range-flags.ts";

/** Maximum number of keys in the first request. The rest of a larger range is streamed. */
const firstPageKeys = 512;

export function getCommand(cli: Cli, program: Command): Command {
  const command = clientCommand(cli, program, {
    usage: "get <key> [range-end]",
    arguments: {
      key: "key to read, or the prefix or start of a range",
      "range-end": "end of the range that starts at <key>; the end itself is excluded",
    },
    summary: "Get a key or a range of keys",
    details:
      "A large range is read in chunks, all at the same revision, and printed as the chunks arrive.",
    examples: [
      "portal get greeting",
      "portal get --prefix users/ --limit 10",
      "portal get --prefix '' --keys-only",
      "portal get greeting --rev 42 -w json",
    ],
    action: get,
  });
  return addGetFlags(command);
}

async function get(run: CommandRun, args: string[], flags: GetFlags): Promise<void> {
  const call = rangeCall(args, flags);
  if (flags.printValueOnly && run.globals.writeOut !== "simple") {
    throw new UsageError("print-value-only is only for `--write-out=simple`");
  }
  const shown: RangePrintOptions = {
    valueOnly: flags.printValueOnly ?? false,
    countOnly: call.options.countOnly,
  };
  await run.withClient(async (client) => {
    const chunks = readRange(run, client, call, flags.stream ?? false);
    const sharesTerminal = run.globals.writeOut === "simple" && run.cli.io.stdout.isTTY === true;
    using bar = new ProgressBar(run.cli, "get", { sharesTerminal });
    await printRange(run, shown, withProgress(chunks, bar));
  });
}

/**
 * Reads the range. A large range is split into chunks unless its options require a single request.
 */
async function* readRange(
  run: CommandRun,
  client: Client,
  { selector, options }: RangeCall,
  stream: boolean,
): AsyncGenerator<RangeResult, void> {
  const needsSingleRequest =
    options.limit || options.sortBy || options.order || hasRevisionBounds(options);
  if (stream) {
    yield* client.kv.stream(selector, { ...options, ...run.longCallOptions });
  } else if (options.countOnly) {
    yield await client.kv.count(selector, { ...options, ...run.callOptions });
  } else if (needsSingleRequest || !isKeyRange(selector)) {
    yield await client.getAll(selector, { ...options, ...run.callOptions });
  } else {
    const limit = firstPageKeys;
    const first = await client.getAll(selector, { ...options, limit, ...run.callOptions });
    yield first;
    const last = first.kvs.at(-1);
    if (first.more && last) yield* readRest(run, client, { selector, options }, first, last.key);
  }
}

/** Reads the keys after `lastKey`, at the revision of the first page. */
async function* readRest(
  run: CommandRun,
  client: Client,
  { selector, options }: RangeCall,
  first: RangeResult,
  lastKey: Uint8Array,
): AsyncGenerator<RangeResult, void> {
  const { rangeEnd } = toWireRange(selector);
  const from = keyAfter(lastKey);
  const rest: KeyRange = isOpenEnded(rangeEnd) ? { from } : { from, to: rangeEnd };
  const pinned = { ...options, revision: options.revision ?? first.revision };
  let chunks = 0;
  try {
    // Prefer a stream, which scans the keys once. With paging, etcd counts all remaining keys for
    // every page.
    for await (const chunk of client.kv.stream(rest, { ...pinned, ...run.longCallOptions })) {
      chunks += 1;
      yield chunk;
    }
  } catch (error) {
    const { hasReason } = await import("../../../client/errors.ts");
    if (chunks > 0 || !hasReason(error, "unimplemented")) throw error;
    yield* client.kv.pages(rest, { ...pinned, ...run.callOptions });
  }
}

/**
 * Reports whether the request filters by revision. Such a request cannot be paged, because the
 * filter interacts with the page limit.
 */
function hasRevisionBounds(options: RangeCall["options"]): boolean {
  return Boolean(
    options.minCreateRevision ??
      options.maxCreateRevision ??
      options.minModRevision ??
      options.maxModRevision,
  );
}

async function* withProgress(chunks: AsyncIterable<RangeResult>, bar: ProgressBar) {
  let done = 0;
  let total = 0;
  for await (const chunk of chunks) {
    done += chunk.kvs.length;
    total = Math.max(total, chunk.count);
    bar.update(done, total);
    yield chunk;
  }
}

async function printRange(
  run: CommandRun,
  shown: RangePrintOptions,
  chunks: AsyncIterable<RangeResult>,
): Promise<void> {
  if (run.globals.writeOut === "simple") {
    for await (const chunk of chunks) await run.print(rangeView(chunk, shown));
    return;
  }
  // The other formats print a single document that includes the totals.
  let whole: RangeResult | undefined;
  const kvs: RangeResult["kvs"][number][] = [];
  for await (const chunk of chunks) {
    whole = whole ? { ...whole, count: Math.max(whole.count, chunk.count) } : chunk;
    for (const kv of chunk.kvs) kvs.push(kv);
    whole = { ...whole, more: chunk.more };
  }
  if (whole) await run.print(rangeView({ ...whole, kvs }, shown));
}
