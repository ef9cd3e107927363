// Routes for cluster status, leases, locks and elections.

import type { FastifyInstance } from "fastify";
import { z } from "zod";
import type {
  ChangeReply,
  ClusterHistoryView,
  ClusterView,
  LeasesView,
  LocksView,
} from "../api.ts";
import { readLeases, readLocks } from "./leases.ts";
import { parseInput } from "./request-error.ts";
import type { RouteContext } from "./route-context.ts";

const clusterQuery = z.strictObject({ after: z.coerce.number().min(0).default(0) });
const leaseBody = z.strictObject({
  id: z.string().regex(/^[0-9a-f]{1,16}$/, "expected a hexadecimal lease id"),
});

export async function clusterRoutes(server: FastifyInstance, context: RouteContext): Promise<void> {
  server.get("/api/cluster", async (request): Promise<ClusterView> => {
    const { after } = parseInput(clusterQuery, request.query);
    const client = await context.clientOf(request);
    return context.monitor.view(await context.tokenOf(request), after, client);
  });

  server.get("/api/cluster/history", async (request): Promise<ClusterHistoryView> => {
    const { after } = parseInput(clusterQuery, request.query);
    const client = await context.clientOf(request);
    return { ticks: await context.monitor.history(await context.tokenOf(request), after, client) };
  });

  server.get("/api/leases", async (request): Promise<LeasesView> => {
    return readLeases(await context.clientOf(request));
  });

  /** Revokes a lease, which deletes its attached keys. */
  server.delete("/api/leases", async (request): Promise<ChangeReply> => {
    const { id } = parseInput(leaseBody, request.body);
    const client = await context.clientOf(request);
    const { revision } = await client.leases.revoke(BigInt.asIntN(64, BigInt(`0x${id}`)));
    return { revision, count: 1 };
  });

  server.get("/api/locks", async (request): Promise<LocksView> => {
    return readLocks(await context.clientOf(request));
  });
}
