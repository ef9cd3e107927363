// Routes that list, read, download, write, delete, restore and watch keys.

import type { FastifyInstance, FastifyRequest } from "fastify";
import { z } from "zod";
import { asBuffer, latin1 } from "../../base/bytes.ts";
import type { Client } from "../../client/index.ts";
import { keyText } from "../../operations/key-files/key-text.ts";
import {
  noSecrets,
  type Secrets,
  undefinedIfDenied,
} from "../../operations/key-files/secret-keys.ts";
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
import { fileNameOf } from "../file-name.ts";
import { maxUploadBytes } from "../limits.ts";
import { readLevel } from "./browse-keys.ts";
import { deleteKey, deletePrefix, putKey, readExisting, restore } from "./change-keys.ts";
import { EventStream } from "./event-stream.ts";
import { readEarlier, readVersions } from "./key-history.ts";
import { parseInput, RequestError } from "./request-error.ts";
import type { RouteContext } from "./route-context.ts";
import { keySchema as key, keyOf, keyVersion } from "./values.ts";
import { watchKeys } from "./watch-keys.ts";

/** Leaves room for the largest upload in base64, and for its key. */
const maxBodyBytes = 1.5 * maxUploadBytes;
const maxStreams = 200;
const historyTimeoutMs = 10_000;

const revision = z.coerce.number().int().min(0);
const flag = z.stringbool().default(false);
const levelQuery = z.strictObject({
  prefix: key.default(""),
  from: key.optional(),
  limit: z.coerce.number().int().min(1).max(500).default(100),
});
const downloadQuery = z.strictObject({ key, revision: revision.default(0) });
const keyQuery = downloadQuery.extend({ mask: flag });
const historyQuery = z.strictObject({
  key,
  before: revision.default(0),
  earlier: flag,
  mask: flag,
});
const watchOptions = { from: revision.optional(), mask: flag, hideScheduler: flag };
const watchQuery = z.union([
  z.strictObject({ key, ...watchOptions }),
  z.strictObject({ prefix: key.default(""), ...watchOptions }),
]);
const expected = z.number().int().min(0);
const putBody = z.union([
  z.strictObject({ key, expected, text: z.string() }),
  z.strictObject({ key, expected, base64: z.base64() }),
  z.strictObject({ key, expected, revision: z.number().int().min(1) }),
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
  // Values may be secrets, so the browser must not keep them in its disk cache.
  server.addHook("onRequest", async (_, reply) => {
    reply.header("cache-control", "no-store");
  });

  server.get("/api/keys", async (request): Promise<LevelView> => {
    const { prefix, from, limit } = parseInput(levelQuery, request.query);
    const client = await context.clientOf(request);
    const start = keyOf(prefix, true);
    return readLevel(client, { prefix: start, from: from ? keyOf(from) : start, limit });
  });

  server.get("/api/key", (request) => readKey(request, context));

  server.get("/api/key/download", async (request, reply) => {
    const query = parseInput(downloadQuery, request.query);
    const kv = await readExisting(
      await context.clientOf(request),
      keyOf(query.key),
      query.revision,
    );
    const name = encodeURIComponent(fileNameOf(keyText(kv.key)));
    return reply
      .type("application/octet-stream")
      .header("content-disposition", `attachment; filename*=UTF-8''${name}`)
      .send(asBuffer(kv.value));
  });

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
    const isPrefix = "prefix" in body;
    const scope = { key: latin1(keyOf(isPrefix ? body.prefix : body.key)), isPrefix };
    return restore(await context.clientOf(request), scope, body.revision);
  });

  server.get("/api/history", async (request): Promise<HistoryView> => {
    const { key, before, earlier, mask } = parseInput(historyQuery, request.query);
    const client = await context.clientOf(request);
    const secrets = await secretsToMask(context, client, mask);
    if (!earlier) return readVersions(client, keyOf(key), before, secrets);
    return readEarlier(client, keyOf(key), before, secrets, AbortSignal.timeout(historyTimeoutMs));
  });

  watchRoute(server, context);
}

async function secretsToMask(
  context: RouteContext,
  client: Client,
  mask: boolean,
): Promise<Secrets> {
  return mask ? context.secrets.read(client) : noSecrets;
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
  const current = keyVersion(kv, await secretsToMask(context, client, query.mask));
  if (kv.lease === 0n) return { ...view, current };
  const lease = await client.leases.timeToLive(kv.lease).catch(undefinedIfDenied);
  return {
    ...view,
    current,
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
    const options = {
      startRevision: query.from || undefined,
      hideScheduler: query.hideScheduler,
      readSecrets: () => secretsToMask(context, client, query.mask),
    };
    watchKeys(client, selector, options, stream)
      .catch((error) => request.log.error(error))
      .finally(() => stream.end());
    reply.header("x-accel-buffering", "no");
    return reply.type("text/event-stream").send(stream.body);
  });
}
