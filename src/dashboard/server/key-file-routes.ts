// Routes that export a prefix, and that compare and write the batches of an import.

import type { FastifyInstance } from "fastify";
import { z } from "zod";
import { latin1Bytes } from "../../base/bytes.ts";
import { exportKeys } from "../../operations/key-files/export-keys.ts";
import {
  type CompareReply,
  maxBatchKeys,
  type WriteReply,
} from "../../operations/key-files/key-import.ts";
import { keyText } from "../../operations/key-files/key-text.ts";
import { StoreTarget } from "../../operations/key-files/store-target.ts";
import { countKeys, spansOf } from "../../operations/key-files/stored-code.ts";
import type { ExportPreview, SecretsReply } from "../admin-api.ts";
import type { ErrorReply } from "../api.ts";
import { parseInput, toRequestError } from "./request-error.ts";
import type { RouteContext } from "./route-context.ts";
import { keyOf } from "./values.ts";

/** Fits a value of 10 MiB in base64, which is the largest request that etcd recommends. */
const bodyLimit = 16 * 1024 * 1024;
const previewedKeys = 8;

const exportQuery = z.strictObject({
  prefix: z
    .string()
    .max(64 * 1024)
    .default(""),
  includeCode: z.stringbool().default(false),
});
const bytes = z
  .string()
  .regex(/^[A-Za-z0-9+/]*={0,2}$/, "expected base64")
  .transform((text) => Buffer.from(text, "base64").toString("latin1"));
const pair = z.strictObject({ key: bytes, value: bytes });
/** Checks the length first, so that a long list is not validated item by item. */
const batchOf = <Item extends z.ZodType>(item: Item) =>
  z.array(z.unknown()).max(maxBatchKeys).pipe(z.array(item));
const compareBody = z.strictObject({ pairs: batchOf(pair), reveal: z.boolean().default(false) });
const writeBody = z.strictObject({ writes: batchOf(pair.extend({ expected: z.int().min(0) })) });
const secretsBody = z.strictObject({ keys: batchOf(bytes) });

export async function keyFileRoutes(server: FastifyInstance, context: RouteContext): Promise<void> {
  exportRoutes(server, context);

  server.post("/api/import/compare", { bodyLimit }, async (request): Promise<CompareReply> => {
    const { pairs, reveal } = parseInput(compareBody, request.body);
    const client = await context.clientOf(request);
    const reply = await new StoreTarget(client).compare(pairs);
    if (reveal || !reply.comparisons.some(({ difference }) => difference)) return reply;
    const secrets = await context.secrets.read(client);
    const comparisons = reply.comparisons.map((comparison, index) =>
      comparison.difference && secrets.has(latin1Bytes(pairs[index]?.key ?? ""))
        ? { ...comparison, difference: { before: "(hidden)", after: "(hidden)" } }
        : comparison,
    );
    return { ...reply, comparisons };
  });

  server.post("/api/import/secrets", { bodyLimit }, async (request): Promise<SecretsReply> => {
    const { keys } = parseInput(secretsBody, request.body);
    const secrets = await context.secrets.read(await context.clientOf(request));
    return { isSecret: keys.map((key) => secrets.has(latin1Bytes(key))) };
  });

  server.post(
    "/api/import/write",
    { bodyLimit },
    async (request): Promise<WriteReply<ErrorReply>> => {
      const { writes } = parseInput(writeBody, request.body);
      const target = new StoreTarget(await context.clientOf(request));
      const { outcomes, failure } = await target.write(writes);
      return { outcomes, ...(failure && { failure: toRequestError(failure).reply }) };
    },
  );
}

function exportRoutes(server: FastifyInstance, context: RouteContext): void {
  server.get("/api/export/preview", async (request): Promise<ExportPreview> => {
    const { prefix: text, includeCode } = parseInput(exportQuery, request.query);
    const prefix = keyOf(text, true);
    context.downloads.check(request);
    const client = await context.clientOf(request);
    const { revision, count, codeCount } = await countKeys(client, prefix);
    const options = { keysOnly: true, limit: previewedKeys, revision };
    const pages = await Promise.all(
      spansOf(prefix, includeCode).map((span) => client.getAll(span, options)),
    );
    const keys = pages
      .flatMap(({ kvs }) => kvs.map(({ key }) => keyText(key)))
      .slice(0, previewedKeys);
    return { revision, count: includeCode ? count : count - codeCount, codeCount, keys };
  });

  server.get("/api/export", { exposeHeadRoute: false }, async (request, reply) => {
    const { prefix: text, includeCode } = parseInput(exportQuery, request.query);
    const prefix = keyOf(text, true);
    const client = await context.clientOf(request);
    const stem = text.match(/[A-Za-z0-9_]+/g)?.join("-") ?? "keys";
    return context.downloads.send(
      reply,
      async function* (signal) {
        for await (const { text, revision } of exportKeys(client, prefix, {
          includeCode,
          signal,
        })) {
          yield { bytes: Buffer.from(text), revision };
        }
      },
      ({ revision }) => ({
        name: `${stem.slice(0, 80)}-rev${revision}.json`,
        type: "application/json; charset=utf-8",
      }),
    );
  });
}
