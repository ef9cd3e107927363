// Reads the lines of a site's request log that a command has asked for.

import { LineFinder } from "../../../base/text/line-finder.ts";
import type { Disk } from "../../../io/disk/disk.ts";
import type { Clock } from "../../../io/time/clock.ts";
import type { RequestLogKind, SiteLogRequest } from "../../shared/model/agent-requests.ts";
import { LogReader, type LogReaderOptions } from "../instance/logs/log-reader.ts";
import { logFolderOf, parseStampedLine, type StampedLine } from "./request-files.ts";

interface Batch {
  readonly lines: readonly StampedLine[];
  /** The position from which a restarted agent continues after these lines. */
  readonly position?: number | undefined;
}

type Query = Omit<SiteLogRequest, "lease" | "worker"> & { readonly signal: AbortSignal };
type Batches = AsyncGenerator<Batch, void>;
type OpenLog = (kind: RequestLogKind, options: Partial<LogReaderOptions>) => LogReader;

const wholeLog = { from: 0 };

/** Yields the existing lines, and with `follow` the new ones until the signal aborts. */
export async function* readRequestLog(
  siteFolder: string,
  query: Query,
  dependencies: { readonly disk: Disk; readonly clock: Clock },
): Batches {
  const { requests: kind, lines, all, follow, signal } = query;
  const open: OpenLog = (kind, options) => {
    const folder = logFolderOf(siteFolder, kind);
    return new LogReader({ folder, lines, follow: false, signal, ...options }, dependencies);
  };
  let from = query.position;
  if (from === undefined) {
    from = await open(kind, {}).findEnd();
    const existing = readExisting(open, query);
    for await (const batch of all ? existing : lastLines(existing, lines)) {
      from = batch.position ?? from;
      yield batch;
    }
    if (!follow) return;
  }
  yield* matchingLines(open(kind, { from, follow }), query);
}

/** The log of all requests is preceded by the failures that it no longer holds. */
async function* readExisting(open: OpenLog, query: Query): Batches {
  const range = query.all || query.search ? wholeLog : {};
  if (query.requests === "all") {
    const oldestAt = await firstTime(open("all", wholeLog));
    for await (const { lines } of matchingLines(open("failed", range), query))
      yield { lines: lines.filter(({ at }) => at < oldestAt) };
  }
  yield* matchingLines(open(query.requests, range), query);
}

async function firstTime(reader: LogReader): Promise<number> {
  for await (const { lines } of matchingLines(reader, {})) if (lines[0]) return lines[0].at;
  return Number.POSITIVE_INFINITY;
}

async function* matchingLines(
  reader: LogReader,
  { search = "", since = 0 }: Partial<Query>,
): Batches {
  const finder = new LineFinder(search);
  const wanted = search.toLowerCase();
  // The finder also matches the time, in which a status such as 502 can appear by chance.
  const isWanted = ({ at, text }: StampedLine) =>
    at >= since && text.toLowerCase().includes(wanted);
  for await (const chunk of reader) {
    const lines = finder.take(chunk).flatMap((line) => parseStampedLine(line) ?? []);
    yield { lines: lines.filter(isWanted), position: reader.position - finder.restBytes };
  }
}

async function* lastLines(batches: Batches, count: number): Batches {
  const lines: StampedLine[] = [];
  let position: number | undefined;
  for await (const batch of batches) {
    lines.push(...batch.lines);
    lines.splice(0, lines.length - count);
    position = batch.position;
  }
  yield { lines, position };
}
