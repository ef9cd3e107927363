// Routes that work on many keys at once: search, copy and rename.

import type { FastifyInstance } from "fastify";
import { z } from "zod";
import { compareBytes } from "../../base/bytes.ts";
import type { CopyPreview, CopyReply, CopyRequest, SearchView } from "../api.ts";
import { maxSearchLength } from "../limits.ts";
import { copyKeys, previewCopy } from "./copy-keys.ts";
import { invalidRequest, parseInput, RequestError } from "./request-error.ts";
import type { RouteContext } from "./route-context.ts";
import { searchKeys } from "./search-keys.ts";
import { keySchema as key, keyOf } from "./values.ts";

/** Maximum number of these requests in flight, because each of them scans a range. */
const maxScans = 16;

const searchQuery = z.strictObject({
  prefix: key.default(""),
  from: key.optional(),
  text: z.string().min(1).max(maxSearchLength),
  scope: z.enum(["all", "keys", "values"]).default("all"),
  limit: z.coerce.number().int().min(1).max(500).default(100),
});
const previewQuery = z.strictObject({
  from: key,
  to: key,
  isPrefix: z.stringbool().default(false),
});
const copyBody = z.strictObject({
  from: key,
  to: key,
  isPrefix: z.boolean().default(false),
  deleteSource: z.boolean().default(false),
  dropLeases: z.boolean().default(false),
  allowBatches: z.boolean().default(false),
  overwriteUpTo: z.number().int().min(0).default(0),
}) satisfies z.ZodType<CopyRequest>;

export async function bulkKeyRoutes(server: FastifyInstance, context: RouteContext): Promise<void> {
  const limited = scanLimiter();

  server.get("/api/search", async (request, reply): Promise<SearchView> => {
    // The matches contain values, so the browser must not keep them in its disk cache.
    reply.header("cache-control", "no-store");
    const cancelled = new AbortController();
    reply.raw.once("close", () => cancelled.abort());
    const query = parseInput(searchQuery, request.query);
    const prefix = keyOf(query.prefix, true);
    const from = query.from ? keyOf(query.from) : undefined;
    if (from && compareBytes(from.subarray(0, prefix.length), prefix) !== 0) {
      const message = '"from" is invalid: it must start with the prefix.';
      throw invalidRequest(message);
    }
    const client = await context.clientOf(request);
    return limited(async () => {
      const secrets = await context.secrets.read(client);
      return searchKeys(client, { ...query, prefix, from }, secrets, cancelled.signal);
    });
  });

  server.get("/api/copy", async (request): Promise<CopyPreview> => {
    const query = parseInput(previewQuery, request.query);
    const paths = { ...query, from: keyOf(query.from), to: keyOf(query.to) };
    const client = await context.clientOf(request);
    return limited(async () => previewCopy(client, paths, await context.secrets.read(client)));
  });

  // A copy continues if the browser disconnects, because half of a rename is worse than all of it.
  server.post("/api/copy", async (request): Promise<CopyReply> => {
    const body = parseInput(copyBody, request.body);
    const options = { ...body, from: keyOf(body.from), to: keyOf(body.to) };
    const client = await context.clientOf(request);
    return limited(() => copyKeys(client, options));
  });
}

/** Returns a function that runs a scan, or rejects with a 503 error if too many are in flight. */
function scanLimiter() {
  let inFlight = 0;
  return async <Result>(scan: () => Promise<Result>): Promise<Result> => {
    if (inFlight === maxScans) {
      throw new RequestError(503, {
        code: "too-many",
        message: `This server is already running the maximum of ${maxScans} searches and copies.`,
        hint: "Try again in a moment.",
      });
    }
    inFlight++;
    try {
      return await scan();
    } finally {
      inFlight--;
    }
  };
}
