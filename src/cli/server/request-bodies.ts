// Limits the total size of large request bodies in flight. A body is read before its sender is
// authenticated, so any client could otherwise exhaust the memory. Small bodies are always
// admitted, so that a client that opens many large requests cannot block ordinary ones.

import type { FastifyInstance } from "fastify";
import { ByteBudget } from "../../base/limits/byte-budget.ts";

const shortBytes = 16 * 1024;

export interface BodyLimits {
  /** Maximum size of one body, in bytes. */
  readonly bodyLimit: number;
  /** Maximum total size of the large bodies in flight, in bytes. */
  readonly bytesMax: number;
}

export function limitBodies(server: FastifyInstance, { bodyLimit, bytesMax }: BodyLimits): void {
  const budget = new ByteBudget(bytesMax);
  server.addHook("onRequest", async ({ headers }, reply) => {
    const isCounted = headers["transfer-encoding"] === undefined;
    const length = isCounted ? Number(headers["content-length"] ?? 0) : bodyLimit;
    // Fastify rejects a body above the limit without reading it.
    if (length <= shortBytes || length > bodyLimit) return;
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
