// Both ends of POST /raft/database, which streams a member's database to a damaged or lagging peer.
// The request and the offer are each a list of integers in one header. The request's body is the JSON
// of the bytes that the peer holds, and the reply's body is the delta.
//
// POST /raft/history is the same request with four more integers, and its reply is a part of the
// history. It has its own path, so that a release that would ignore those integers refuses it.

import type { IncomingMessage, ServerResponse } from "node:http";
import { orAborted } from "../../base/async/abort.ts";
import { Wakeup } from "../../base/async/wakeup.ts";
import { tryParseJson } from "../../base/encoding/try-parse-json.ts";
import { errorText } from "../../base/error-text.ts";
import { Status, StatusError } from "../../base/status.ts";
import { serverVersion } from "../../base/versions.ts";
import { systemClock } from "../../io/time/clock.ts";
import { IdleTimer } from "./idle-timer.ts";
import type { PeerContext } from "./peer-context.ts";
import type { PeerDialer } from "./peer-dialer.ts";
import { archiveHeader, header, identityHeaders, parseId, paths } from "./peer-protocol.ts";
import { readReply } from "./peer-request.ts";
import { parsePeerUrl } from "./peer-url.ts";
import { StreamInput } from "./stream/stream-input.ts";
import type { DatabaseOffer, DatabaseRequest } from "./types.ts";

const fieldsHeader = "x-portal-database";
/** A receiver that accepts no chunk for this long is disconnected, because it pins files. */
const maxStallMs = 60_000;
const damagedStatus = 409;
const readAheadBytes = 1024 * 1024;

/** Implements `PeerClient.fetchDatabase`. */
export async function requestDatabase(
  dialer: PeerDialer,
  url: string,
  { committed, isProbe, isInvited = false, held = {}, history, ...ids }: DatabaseRequest,
  signal: AbortSignal,
): Promise<DatabaseOffer> {
  const address = parsePeerUrl(url);
  if (address === undefined) throw new Error(`${url} is not a valid peer URL`);
  signal.throwIfAborted();
  const fields = [committed.index, committed.term, Number(isProbe), Number(isInvited)];
  if (history)
    fields.push(history.main, history.sub, history.revision, history.compactRevision + 1);
  const headers = {
    ...identityHeaders({ ...ids, serverVersion, peerUrls: [] }),
    [archiveHeader.name]: archiveHeader.value,
    [fieldsHeader]: fields.join(),
    Connection: "close",
  };
  const input = new StreamInput(readAheadBytes / 4);
  const { onread } = input;
  const path = history ? paths.history : paths.database;
  const request = dialer.open(address, { method: "POST", path, headers, onread });
  input.request = request;
  signal.addEventListener("abort", () => request.destroy(), { once: true });
  let chunks: DatabaseOffer["chunks"] | undefined;
  const response = await new Promise<IncomingMessage>((resolve, reject) => {
    request.on("error", reject).end(JSON.stringify(held));
    request.on("response", (reply) => {
      if (reply.statusCode === 200) chunks = readChunks(input, reply);
      resolve(reply);
    });
  });
  if (response.statusCode === 404)
    throw new StatusError(Status.UNIMPLEMENTED, "it runs etcd or another release of Portal");
  const [index = 0, raftTerm = 0, leads, sizeBytes] = fieldsOf(response);
  if (chunks && sizeBytes !== undefined)
    return { index, raftTerm, isLeader: leads === 1, sizeBytes, chunks };
  const text = (await readReply(systemClock, response)).slice(0, 200).trim();
  const code = response.statusCode === damagedStatus ? Status.DATA_LOSS : Status.UNAVAILABLE;
  throw new StatusError(code, text || `status ${response.statusCode}`);
}

/**
 * Reads a body into two alternating buffers. Node's HTTP client allocates a buffer for every read,
 * and collecting those costs more CPU time than all the rest of a download.
 */
function readChunks(input: StreamInput, response: IncomingMessage): AsyncIterable<Uint8Array> {
  const { socket } = response;
  const wakeup = new Wakeup();
  let [filling, lent] = [Buffer.alloc(0), Buffer.alloc(0)];
  let count = 0;
  let outcome: Error | "complete" | undefined;
  const onEnd = (error?: Error): void => {
    outcome ??= error ?? "complete";
    wakeup.wake();
  };
  const onData = (data: Buffer): void => {
    const end = count + data.length;
    if (end > filling.length) filling = Buffer.concat([filling], end + readAheadBytes);
    count += data.copy(filling, count);
    if (count >= readAheadBytes) for (const stream of [response, socket]) stream.pause();
    wakeup.wake();
  };
  input.takeBody(response.on("error", onEnd).on("end", onEnd), {
    onData,
    onEnd,
    borrowsData: true,
  });
  return (async function* () {
    for (;;) {
      while (count === 0 && outcome === undefined) await wakeup.wait();
      if (count === 0 && outcome === "complete") return;
      if (count === 0) throw outcome;
      const chunk = filling.subarray(0, count);
      [filling, lent, count] = [lent, filling, 0];
      for (const stream of [response, socket]) stream.resume();
      yield chunk;
    }
  })();
}

/** Answers a request whose cluster id has been checked. Never rejects. */
export async function serveDatabase(
  { clock, handler, identity, metrics }: PeerContext,
  request: IncomingMessage,
  body: string,
  response: ServerResponse,
): Promise<void> {
  const refuse = (status: number, text: string) =>
    void response.writeHead(status, { "Content-Type": "text/plain; charset=utf-8" }).end(text);
  const memberId = parseId(header(request.headers, "x-server-from"));
  const [index = 0, term = 0, probes, invited, ...span] = fieldsOf(request);
  const [main = 0, sub = 0, revision = 0, afterCompaction = 0] = span;
  const isHistory = request.url?.startsWith(paths.history);
  const history = isHistory
    ? { main, sub, revision, compactRevision: afterCompaction - 1 }
    : undefined;
  const isSpanValid = !isHistory || (span.length === 4 && main > 0 && sub < 2 ** 31);
  const held = tryParseJson(body) as DatabaseRequest["held"];
  const areOffsets = held && Object.values(held).every((at) => at === at >>> 0);
  if (memberId === undefined || invited === undefined || !areOffsets || !isSpanValid)
    return refuse(400, "malformed request");
  if (header(request.headers, archiveHeader.name) !== archiveHeader.value)
    return refuse(404, "unsupported archive format");
  if (!handler.offerDatabase) return refuse(503, "it has no database to offer");
  const ended = new AbortController();
  response.once("close", () => ended.abort());
  const timer = new IdleTimer(clock, maxStallMs, () => response.destroy());
  try {
    const flags = { isProbe: probes === 1, isInvited: invited === 1 };
    const asked = { ...identity, ...flags, memberId, committed: { index, term }, held, history };
    const offer = await handler.offerDatabase(asked, ended.signal);
    const fields = [offer.index, offer.raftTerm, Number(offer.isLeader), offer.sizeBytes];
    response.writeHead(200, { [fieldsHeader]: fields.join() });
    for await (const chunk of offer.chunks) {
      await orAborted(new Promise((resolve) => response.write(chunk, resolve)), ended.signal);
      metrics.of(memberId).sentBytes.value += chunk.length;
      timer.touch();
    }
    response.end();
  } catch (error) {
    const code = error instanceof StatusError ? error.code : undefined;
    if (response.headersSent) response.destroy();
    else if (code === Status.PERMISSION_DENIED) refuse(403, errorText(error));
    else refuse(code === Status.DATA_LOSS ? damagedStatus : 503, errorText(error));
  } finally {
    timer.cancel();
    ended.abort();
  }
}

function fieldsOf({ headers }: IncomingMessage): number[] {
  const text = header(headers, fieldsHeader) ?? "";
  const fields = /^\d{1,16}(,\d{1,16})*$/.test(text) ? text.split(",").map(Number) : [];
  return fields.every(Number.isSafeInteger) ? fields : [];
}
