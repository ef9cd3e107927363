// Routes that list, read, write, delete, restore and watch keys.

import type { FastifyInstance, FastifyRequest } from "fastify";
import { z } from "zod";
import { hasReason } from "../../client/index.ts";
import type {
  ChangeReply,
  DeleteKeyRequest,
  HistoryView,
  KeyView,
  LevelView,
  PutKeyRequest,
  RestoreReply,
  RestoreRequest,
} from "../api.ts";
import { keyText } from "../key-text.ts";
import { readLevel } from "./browse-keys.ts";
import { deleteKey, deletePrefix, putKey, restore } from "./change-keys.ts";
import { EventStream } from "./event-stream.ts";
import { readEarlier, readVersions } from "./key-history.ts";
import { parseInput } from "./parse-input.ts";
import { RequestError } from "./request-error.ts";
import type { RouteContext } from "./route-context.ts";
import { keyOf, keyVersion } from "./values.ts";
import { watchKeys } from "./watch-keys.ts";

const maxBodyBytes = 3 * 1024 * 1024;
const maxStreams = 200;
const historyTimeoutMs = 10_000;

const key = z.string().max(64 * 1024);
const revision = z.coerce.number().int().min(0);
const levelQuery = z.strictObject({
  prefix: key.default(""),
  from: key.optional(),
  limit: z.coerce.number().int().min(1).max(500).default(100),
});
const keyQuery = z.strictObject({ key, revision: revision.default(0) });
const historyQuery = z.strictObject({
  key,
  before: revision.default(0),
  earlier: z.stringbool().default(false),
});
const watchQuery = z.union([
  z.strictObject({ key, from: revision.optional() }),
  z.strictObject({ prefix: key.default(""), from: revision.optional() }),
]);
const expected = z.number().int().min(0);
const putBody = z.union([
  z.strictObject({ key, expected, text: z.string() }),
  z.strictObject({ key, expected, base64: z.base64() }),
]) satisfies z.ZodType<PutKeyRequest>;
const deleteBody = z.union([
  z.strictObject({ key, expected }),
  z.strictObject({ prefix: key.min(1, "the dashboard cannot delete all keys") }),
]) satisfies z.ZodType<DeleteKeyRequest>;
const deletion = z.number().int().min(2);
const restoreBody = z.union([
  z.strictObject({ key, revision: deletion }),
  z.strictObject({ prefix: key.min(1), revision: deletion }),
]) satisfies z.ZodType<RestoreRequest>;

export async function keyRoutes(server: FastifyInstance, context: RouteContext): Promise<void> {
  server.get("/api/keys", async (request): Promise<LevelView> => {
    const { prefix, from, limit } = parseInput(levelQuery, request.query);
    const client = await context.clientOf(request);
    const start = keyOf(prefix, true);
    return readLevel(client, { prefix: start, from: from ? keyOf(from) : start, limit });
  });

  server.get("/api/key", (request) => readKey(request, context));

  server.put("/api/key", { bodyLimit: maxBodyBytes }, async (request): Promise<ChangeReply> => {
    const body = parseInput(putBody, request.body);
    return putKey(await context.clientOf(request), keyOf(body.key), body);
  });

  server.delete("/api/key", async (request): Promise<ChangeReply> => {
    const body = parseInput(deleteBody, request.body);
    const client = await context.clientOf(request);
    if ("prefix" in body) return deletePrefix(client, keyOf(body.prefix));
    return deleteKey(client, keyOf(body.key), body.expected);
  });

  server.post("/api/restore", async (request): Promise<RestoreReply> => {
    const body = parseInput(restoreBody, request.body);
    const keys = "key" in body ? keyOf(body.key) : { prefix: keyOf(body.prefix) };
    return restore(await context.clientOf(request), keys, body.revision);
  });

  server.get("/api/history", async (request): Promise<HistoryView> => {
    const { key, before, earlier } = parseInput(historyQuery, request.query);
    const client = await context.clientOf(request);
    if (!earlier) return readVersions(client, keyOf(key), before);
    return readEarlier(client, keyOf(key), before, AbortSignal.timeout(historyTimeoutMs));
  });

  watchRoute(server, context);
}

async function readKey(request: FastifyRequest, context: RouteContext): Promise<KeyView> {
  const query = parseInput(keyQuery, request.query);
  const client = await context.clientOf(request);
  const wanted = keyOf(query.key);
  const { kvs, revision } = await client.getAll(
    wanted,
    query.revision > 0 ? { revision: query.revision } : {},
  );
  const [kv] = kvs;
  const view = { key: keyText(wanted), revision };
  if (!kv) return view;
  if (kv.lease === 0n) return { ...view, current: keyVersion(kv) };
  const lease = await client.leases.timeToLive(kv.lease).catch((error: unknown) => {
    if (hasReason(error, "permissionDenied")) return undefined;
    throw error;
  });
  return {
    ...view,
    current: keyVersion(kv),
    ...(lease && { leaseTtlSeconds: lease.ttlMs / 1000 }),
  };
}

function watchRoute(server: FastifyInstance, context: RouteContext): void {
  const open = new Set<EventStream>();
  // Close the open streams, or the server would wait for them during shutdown.
  server.addHook("preClose", async () => {
    for (const stream of open) stream.body.destroy();
  });
  // A HEAD request would open a stream that is never read or closed.
  server.get("/api/watch", { exposeHeadRoute: false }, async (request, reply) => {
    const query = parseInput(watchQuery, request.query);
    if (open.size >= maxStreams) {
      throw new RequestError(503, {
        code: "too-many",
        message: `This server already has the maximum of ${maxStreams} open key watches.`,
        hint: "Close some dashboard tabs, or use the dashboard of another Transfer server.",
      });
    }
    const client = await context.clientOf(request);
    const selector = "key" in query ? keyOf(query.key) : { prefix: keyOf(query.prefix, true) };
    const stream = new EventStream();
    open.add(stream);
    stream.closed.addEventListener("abort", () => open.delete(stream));
    watchKeys(client, selector, query.from || undefined, stream)
      .catch((error) => request.log.error(error))
      .finally(() => stream.end());
    reply.header("cache-control", "no-store").header("x-accel-buffering", "no");
    return reply.type("text/event-stream").send(stream.body);
  });
}
