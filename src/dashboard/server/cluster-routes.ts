// Routes for cluster status, load, leases, locks and elections.

import type { FastifyInstance } from "fastify";
import { z } from "zod";
import { hasReason } from "../../client/index.ts";
import { type LoadReport, loadOrders } from "../../operations/load/load-report.ts";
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
const loadQuery = z.strictObject({ sort: z.enum(loadOrders).default("load") });
const loadOptions = { maxRows: 20, windowMs: 10_000, timeoutMs: 5_000 };
/** The timeout outlasts an ordinary election. */
const probeOptions = { timeoutMs: 5_000 };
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

  /** Succeeds only if the store has a quorum. */
  server.get("/api/cluster/quorum", async (request, reply) => {
    const client = await context.clientOf(request);
    try {
      // Every user may list the members, whereas each refused read of a key would be audited.
      const { members } = await client.cluster.memberList(probeOptions);
      // A gRPC proxy lists itself, without peer URLs and without asking the store. Only a leader
      // answers for a lease, even an unknown one, and that needs no permission either.
      if (!members[0]?.peerUrls.length) await client.leases.timeToLive(1n, probeOptions);
    } catch (error) {
      if (!hasReason(error, "permissionDenied")) throw error;
    }
    return reply.code(204).header("cache-control", "no-store").send();
  });

  server.get("/api/load", async (request): Promise<LoadReport> => {
    const { sort } = parseInput(loadQuery, request.query);
    const token = await context.tokenOf(request);
    const report = await context.load.collect({ ...loadOptions, order: sort, token });
    // If no member has reported, none may have checked the token.
    if (report.members.length === 0) await (await context.clientOf(request)).maintenance.status();
    return report;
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
