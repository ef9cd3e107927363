// Handles the requests that an agent receives through the store: reading or searching a log, reading
// usage or traffic history, sending a signal, opening a console and erasing an app.

import type { z } from "zod";
import { errorText } from "../../../base/error-text.ts";
import { LineFinder } from "../../../base/text/line-finder.ts";
import type { Disk } from "../../../io/disk/disk.ts";
import {
  type AgentRequest,
  eraseRequestSchema,
  type LogRequest,
  logRequestSchema,
  type SignalRequest,
  type SiteLogRequest,
  signalRequestSchema,
  siteLogRequestSchema,
  type UsageRequest,
  usageRequestSchema,
} from "../../shared/model/agent-requests.ts";
import { consoleRequestSchema } from "../../shared/model/console.ts";
import { keys } from "../../shared/model/keys.ts";
import type { Delivery } from "../../shared/model/signals.ts";
import { formatTimedLine } from "../../shared/protocols/timed-lines.ts";
import type { StoreDependencies } from "../../shared/store/store.ts";
import type { Assignment } from "../assignment/assignment.ts";
import type { AgentDirectory } from "../directory/agent-directory.ts";
import { errorFolderOf } from "../instance/logs/log-files.ts";
import { LogReader } from "../instance/logs/log-reader.ts";
import { LogTimes } from "../instance/logs/log-times.ts";
import { readRequestLog } from "../request-log/read-request-log.ts";
import type { RequestLogs } from "../request-log/request-logs.ts";
import type { Consoles } from "./consoles.ts";
import type { EraseApp } from "./erase-app.ts";
import { type Chunk, RequestServer, type RequestServerOptions } from "./request-server.ts";
import type { UsageHistory } from "./usage-history.ts";

export interface ServeRequestsDependencies extends StoreDependencies {
  readonly disk: Disk;
  readonly folder: Pick<AgentDirectory, "instanceFolder">;
  readonly usage: Pick<UsageHistory, "read">;
  readonly requestLogs?: Pick<RequestLogs, "folderOf" | "readTraffic"> | undefined;
  readonly consoles?: Pick<Consoles, "accept"> | undefined;
  readonly erase?: EraseApp | undefined;
  readonly assignments: {
    find(worker: string, slot: string): Pick<Assignment, "signal"> | undefined;
  };
}

const chunkBytes = 64 * 1024;
const oldestPosition = Number.NEGATIVE_INFINITY;

export function serveRequests(
  agent: string,
  dependencies: ServeRequestsDependencies,
): { close(): Promise<unknown> } {
  const serve = <Request extends AgentRequest>(
    prefix: string,
    schema: z.ZodType<Request>,
    respond: RequestServerOptions<Request>["respond"],
  ) => new RequestServer({ prefix, schema, respond }, dependencies);
  const servers: { close(): Promise<void> }[] = [
    serve(
      keys.logRequest(agent, ""),
      logRequestSchema.or(siteLogRequestSchema),
      (request, signal) =>
        "slot" in request
          ? serveLog(request, signal, dependencies)
          : serveSiteLog(request, signal, dependencies),
    ),
    serve(keys.usageRequest(agent, ""), usageRequestSchema, async function* (request) {
      yield* chunksOf(JSON.stringify(await readHistory(request, dependencies)));
    }),
    serve(keys.signalRequest(agent, ""), signalRequestSchema, (request) =>
      serveSignal(agent, request, dependencies),
    ),
  ];
  const { consoles, erase } = dependencies;
  if (erase) {
    servers.push(
      serve(keys.eraseRequest(agent, ""), eraseRequestSchema, async function* (request) {
        yield* chunksOf(JSON.stringify(await erase(request).then(() => true, errorText)));
      }),
    );
  }
  if (consoles) {
    const prefix = keys.consoleRequest(agent, "");
    servers.push(
      serve(prefix, consoleRequestSchema, async function* (request) {
        yield* chunksOf(JSON.stringify(await consoles.accept(request)));
      }),
    );
  }
  return { close: () => Promise.all(servers.map((server) => server.close())) };
}

/**
 * Sends the signal at most once. The first chunk is blank, and commits a position to the request.
 * That commit fails if the sender has given up, and it tells a restarted agent not to act again.
 */
async function* serveSignal(
  agent: string,
  { worker, slots, signal, position }: SignalRequest,
  { assignments }: ServeRequestsDependencies,
): AsyncGenerator<Chunk, void> {
  if (position !== undefined) return;
  yield { bytes: Buffer.from(" "), position: 1 };
  const deliveries = slots.map(async (slot): Promise<Delivery> => {
    try {
      const pids = (await assignments.find(worker, slot)?.signal(signal)) ?? [];
      return { slot, agent, pids, ...(pids.length === 0 && { problem: "no process is running" }) };
    } catch (error) {
      return { slot, agent, pids: [], problem: errorText(error) };
    }
  });
  yield* chunksOf(JSON.stringify(await Promise.all(deliveries)));
}

async function readHistory(
  request: UsageRequest,
  { usage, requestLogs }: ServeRequestsDependencies,
) {
  const { traffic, worker = "", span } = request;
  return traffic ? (requestLogs?.readTraffic(worker, span) ?? []) : usage.read(request);
}

async function* serveSiteLog(
  request: SiteLogRequest,
  signal: AbortSignal,
  dependencies: ServeRequestsDependencies,
): AsyncGenerator<Chunk, void> {
  const folder = dependencies.requestLogs?.folderOf(request.worker);
  if (folder === undefined) return;
  for await (const batch of readRequestLog(folder, { ...request, signal }, dependencies))
    yield* chunksOf(batch.lines.map(formatTimedLine).join(""), batch.position);
}

async function* serveLog(
  request: LogRequest,
  signal: AbortSignal,
  dependencies: ServeRequestsDependencies,
): AsyncGenerator<Chunk, void> {
  const { worker, slot, lines, follow, all, stderr, search, position } = request;
  const own = dependencies.folder.instanceFolder(worker, slot);
  const folder = stderr ? errorFolderOf(own) : own;
  const open = (from: number | undefined, follow: boolean) =>
    new LogReader({ folder, signal, lines, from, follow }, dependencies);
  const times = request.times ? new LogTimes(folder, dependencies.disk) : undefined;
  const { since = 0 } = request;
  // The index can point into a line, so begin early enough to get all of that line.
  const oldest = ((await times?.positionAt(since)) ?? oldestPosition) - chunkBytes;
  const from = position ?? (all ? oldest : undefined);
  if (!search && !times) {
    const reader = open(from, follow);
    for await (const bytes of reader) yield { bytes, position: reader.position };
    return;
  }
  const start =
    search && from === undefined
      ? await findLast(open(oldest, false), search, lines)
      : { from, skip: 0 };
  const reader = open(start.from, follow);
  const finder = new LineFinder(search);
  let { skip } = start;
  let at: number | undefined;
  const select = (found: readonly string[]): string => {
    const wanted = (at ?? since) < since ? [] : found.slice(skip);
    skip = Math.max(0, skip - found.length);
    return wanted.map((text) => formatTimedLine({ at, text })).join("");
  };
  for await (const chunk of reader) {
    const end = reader.position;
    const begin = end - chunk.length;
    let [text, offset] = ["", 0];
    for (const mark of (await times?.marksBetween(begin, end)) ?? [{ position: end, at }]) {
      at = mark.at;
      text += select(finder.take(chunk.subarray(offset, mark.position - begin)));
      offset = mark.position - begin;
    }
    yield* chunksOf(text, end - finder.restBytes);
  }
  if (!follow) yield* chunksOf(select(finder.finish()));
}

/**
 * Locates the last `wanted` lines that contain `text`. Returns the position to read from, and the
 * number of matches to skip from there.
 */
async function findLast(
  reader: LogReader,
  text: string,
  wanted: number,
): Promise<{ from: number; skip: number }> {
  const finder = new LineFinder(text);
  /** The most recent chunks with matches. Only enough of them to cover `wanted` lines are kept. */
  const chunks: { readonly from: number; readonly count: number }[] = [];
  let [from, total] = [oldestPosition, 0];
  const note = ({ length: count }: readonly string[]) => {
    if (count > 0) chunks.push({ from, count });
    total += count;
    while (chunks[0] && total - chunks[0].count >= wanted) total -= chunks.shift()?.count ?? 0;
    from = reader.position - finder.restBytes;
  };
  for await (const chunk of reader) note(finder.take(chunk));
  const lastLine = from;
  note(finder.finish());
  return {
    from: chunks[0]?.from ?? (wanted === 0 ? from : lastLine),
    skip: Math.max(0, total - wanted),
  };
}

function* chunksOf(text: string, position?: number): Generator<Chunk, void> {
  const all = Buffer.from(text);
  for (let at = 0; at < all.length; at += chunkBytes) {
    const isLast = at + chunkBytes >= all.length;
    yield { bytes: all.subarray(at, at + chunkBytes), position: isLast ? position : undefined };
  }
}
