// Routes that download a snapshot, compact the history and disarm an alarm.

import { createHash } from "node:crypto";
import type { FastifyInstance } from "fastify";
import { z } from "zod";
import { isDeadlineExceeded } from "../../client/errors.ts";
import { hasReason } from "../../client/index.ts";
import type { SnapshotPart } from "../../client/maintenance.ts";
import type { DisarmRequest } from "../admin-api.ts";
import { invalidRequest, parseInput, RequestError } from "./request-error.ts";
import type { RouteContext } from "./route-context.ts";
import { leaseText as idText } from "./values.ts";

const hashBytes = 32;
const checkTimeoutMs = 1_000;

const compactBody = z.strictObject({ revision: z.int().min(1) });
const disarmBody = z.strictObject({
  memberId: z.string().regex(/^[0-9a-f]{1,16}$/, "expected a hexadecimal member id"),
  alarm: z.string().max(32),
}) satisfies z.ZodType<DisarmRequest>;

export async function maintenanceRoutes(
  server: FastifyInstance,
  context: RouteContext,
): Promise<void> {
  // A browser does not show why a download was refused, so the page calls this route first.
  server.get("/api/snapshot/check", async (request, reply) => {
    context.downloads.check(request);
    const client = await context.clientOf(request);
    // A refusal arrives at once, while a large snapshot takes a long time to prepare.
    try {
      for await (const _ of client.maintenance.snapshot({ timeoutMs: checkTimeoutMs })) break;
    } catch (error) {
      if (!isDeadlineExceeded(error)) throw error;
    }
    return reply.code(204).send();
  });

  server.get("/api/snapshot", { exposeHeadRoute: false }, async (request, reply) => {
    const client = await context.clientOf(request);
    const time = new Date().toISOString().replace(/[-:]|\.\d+/g, "");
    return context.downloads.send(
      reply,
      (signal) => verifiedSnapshot(client.maintenance.snapshot({ signal })),
      (first) => ({
        name: `snapshot-${time}.db`,
        type: "application/octet-stream",
        bytes: first.bytes.length + first.remainingBytes + hashBytes,
      }),
    );
  });

  server.post("/api/compact", async (request, reply) => {
    const { revision } = parseInput(compactBody, request.body);
    const client = await context.clientOf(request);
    await client.kv.compact(revision).catch((error: unknown) => {
      if (!hasReason(error, "compacted") && !hasReason(error, "futureRevision")) throw error;
      const message = hasReason(error, "compacted")
        ? `The history before revision ${revision} has already been discarded.`
        : `The store has not reached revision ${revision}.`;
      throw invalidRequest(message);
    });
    return reply.code(204).send();
  });

  server.delete("/api/alarms", async (request, reply) => {
    const wanted = parseInput(disarmBody, request.body);
    const { maintenance } = await context.clientOf(request);
    const active = (await maintenance.alarms()).alarms.find(
      ({ memberId, alarm }) => idText(memberId) === wanted.memberId && alarm === wanted.alarm,
    );
    if (!active) {
      throw new RequestError(404, { code: "not-found", message: "That alarm is not active." });
    }
    await maintenance.disarm(active);
    return reply.code(204).send();
  });
}

/**
 * Passes a snapshot on, but withholds its trailing SHA-256 until it matches. A damaged or incomplete
 * snapshot therefore never reaches the length that the response announced.
 */
async function* verifiedSnapshot(
  parts: AsyncIterable<SnapshotPart>,
): AsyncGenerator<SnapshotPart, void> {
  const hash = createHash("sha256");
  let trailer: SnapshotPart | undefined;
  let isDatabaseComplete = false;
  for await (const part of parts) {
    if (isDatabaseComplete) {
      trailer = part;
      continue;
    }
    hash.update(part.bytes);
    isDatabaseComplete = part.remainingBytes === 0;
    yield part;
  }
  if (!trailer || !hash.digest().equals(trailer.bytes)) {
    throw new Error("the snapshot is incomplete, or its SHA-256 does not match");
  }
  yield trailer;
}
