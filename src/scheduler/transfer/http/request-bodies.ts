// Limits the total size of large request bodies in flight. A body is read before its sender is
// authenticated, so any client could otherwise exhaust the memory. Small bodies are always
// admitted, so that a client that opens many large requests cannot block ordinary ones.

import type { FastifyInstance } from "fastify";
import { ByteBudget } from "../../../base/limits/byte-budget.ts";

const maxSmallBodyBytes = 16 * 1024;

export interface BodyLimits {
  /** Maximum size of one body, in bytes, unless its route allows more. */
  readonly bodyLimit: number;
  /** Maximum total size of the large bodies in flight, in bytes. */
  readonly maxBytes: number;
}

export function limitBodies(server: FastifyInstance, { bodyLimit, maxBytes }: BodyLimits): void {
  const budget = new ByteBudget(maxBytes);
  server.addHook("onRequest", async ({ headers, routeOptions }, reply) => {
    const limit = Math.max(bodyLimit, routeOptions.bodyLimit ?? 0);
    const hasLength = headers["transfer-encoding"] === undefined;
    const length = hasLength ? Number(headers["content-length"] ?? 0) : limit;
    // Fastify rejects a body above the limit without reading it.
    if (length <= maxSmallBodyBytes || length > limit) return;
    if (!budget.tryAcquire(length)) {
      return reply.code(503).header("retry-after", "1").send({
        code: "unavailable",
        message: "Too many large requests are in flight.",
        hint: "Try again in a moment.",
      });
    }
    reply.raw.once("close", () => budget.release(length));
  });
}
