// Handles the requests that an agent receives through the store: reading a log, searching a log and
// reading usage history.

import type { Disk } from "../../io/disk/disk.ts";
import { errorFolderOf } from "../instance/log-files.ts";
import { LogReader } from "../instance/log-reader.ts";
import { LineFinder } from "../line-finder.ts";
import { keys } from "../model/keys.ts";
import { type LogRequest, logRequestSchema, usageRequestSchema } from "../model/records.ts";
import type { AgentFolder } from "./agent-directory.ts";
import { type Piece, Requests, type RequestsDependencies } from "./request-server.ts";
import type { UsageHistory } from "./usage-history.ts";

export interface AnswersDependencies extends RequestsDependencies {
  readonly disk: Disk;
  readonly folder: Pick<AgentFolder, "instanceFolder">;
  readonly usage: Pick<UsageHistory, "read">;
}

const pieceBytes = 64 * 1024;
const OLDEST = Number.NEGATIVE_INFINITY;

export function answerRequests(
  agent: string,
  dependencies: AnswersDependencies,
): { close(): Promise<unknown> } {
  const logs = new Requests(
    {
      prefix: keys.logRequest(agent, ""),
      schema: logRequestSchema,
      answer: (request, signal) => answerLog(request, signal, dependencies),
    },
    dependencies,
  );
  const usage = new Requests(
    {
      prefix: keys.usageRequest(agent, ""),
      schema: usageRequestSchema,
      async *answer(request) {
        yield* piecesOf(JSON.stringify(await dependencies.usage.read(request)));
      },
    },
    dependencies,
  );
  return { close: () => Promise.all([logs.close(), usage.close()]) };
}

async function* answerLog(
  request: LogRequest,
  signal: AbortSignal,
  dependencies: AnswersDependencies,
): AsyncGenerator<Piece, void> {
  const { worker, slot, lines, follow, all, stderr, search, position } = request;
  const own = dependencies.folder.instanceFolder(worker, slot);
  const folder = stderr ? errorFolderOf(own) : own;
  const open = (from: number | undefined, follow: boolean) =>
    new LogReader({ folder, signal, lines, from, follow }, dependencies);
  const from = position ?? (all ? OLDEST : undefined);
  if (!search) {
    const reader = open(from, follow);
    for await (const bytes of reader) yield { bytes, position: reader.position };
    return;
  }
  const start =
    from === undefined ? await findLast(open(OLDEST, false), search, lines) : { from, skip: 0 };
  const reader = open(start.from, follow);
  const finder = new LineFinder(search);
  let { skip } = start;
  for await (const chunk of reader) {
    const found = finder.take(chunk);
    yield* piecesOf(found.slice(skip).join(""), reader.position - finder.restBytes);
    skip = Math.max(0, skip - found.length);
  }
  if (!follow) yield* piecesOf(finder.finish().slice(skip).join(""));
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
  let [from, total] = [OLDEST, 0];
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

function* piecesOf(text: string, position?: number): Generator<Piece, void> {
  const all = Buffer.from(text);
  for (let at = 0; at < all.length; at += pieceBytes) {
    const isLast = at + pieceBytes >= all.length;
    yield { bytes: all.subarray(at, at + pieceBytes), position: isLast ? position : undefined };
  }
}
