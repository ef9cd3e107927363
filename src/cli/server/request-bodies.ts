// Bodies are read before anybody knows who sends them. So long ones may not hold more than a certain amount together; short
// ones always pass, so that nobody who begins many long ones keeps others from what they have to do.

import type { FastifyInstance } from "fastify";
import { ByteBudget } from "../../base/limits/byte-budget.ts";

const shortBytes = 16 * 1024;

export interface BodyLimits {
  /** The longest body. */
  readonly bodyLimit: number;
  /** All long ones that are under way. */
  readonly bytesMax: number;
}

export function limitBodies(server: FastifyInstance, { bodyLimit, bytesMax }: BodyLimits): void {
  const budget = new ByteBudget(bytesMax);
  server.addHook("onRequest", async ({ headers }, reply) => {
    const isCounted = headers["transfer-encoding"] === undefined;
    const length = isCounted ? Number(headers["content-length"] ?? 0) : bodyLimit;
    // What is too long is refused before it is read.
    if (length <= shortBytes || length > bodyLimit) return;
    if (!budget.tryAcquire(length)) {
      return reply.code(503).header("retry-after", "1").send({
        code: "unavailable",
        message: "Too many long requests are under way.",
        hint: "Try again in a moment.",
      });
    }
    reply.raw.once("close", () => budget.release(length));
  });
}
