// The Election service. The candidate with the oldest key under an election's name is the leader,
// and that key's value is the proclaimed value. The key of a candidate that cancels while waiting
// is deleted.

import { StatusError } from "../../../base/status.ts";
import { type Contender, KeyQueue, leave, proclaim } from "../../../client/key-queue/key-queue.ts";
import type { ElectionDefinition, LeaderKey } from "../../../wire/generated/election.ts";
import type { Callers } from "../auth/callers.ts";
import type { TypedHandlers } from "../service-handlers.ts";
import { CallerClient, type LocalServer, unknownError } from "./caller-client.ts";
import { leaseOrNew, waitInQueue } from "./wait-in-queue.ts";

export function electionService(
  server: LocalServer,
  callers: Callers,
): TypedHandlers<typeof ElectionDefinition> {
  return {
    async campaign(request, call) {
      const { contender, header } = await waitInQueue(server, callers, call, request);
      if (header === undefined) throw notLeader();
      const { key, revision: rev, lease } = contender;
      return { header: contender.header, leader: { name: request.name, key, rev, lease } };
    },

    async proclaim({ leader, value }, call) {
      const client = new CallerClient(server, call);
      const contender = contenderOf(leader);
      await leaseOrNew(client, contender.lease);
      const header = await proclaim(client, contender, value);
      if (header === undefined) throw notLeader();
      return { header };
    },

    async resign({ leader }, call) {
      const client = new CallerClient(server, call);
      const contender = contenderOf(leader);
      await leaseOrNew(client, contender.lease);
      return { header: await leave(client, contender) };
    },

    async leader({ name }, call) {
      const leader = await new KeyQueue(name, new CallerClient(server, call)).first();
      if (leader === undefined) throw unknownError("election: no leader");
      return leader;
    },

    /** Yields the leaders. As in etcd, it ends without an error when observing the election fails. */
    async *observe({ name }, call) {
      using delegation = callers.delegate(call);
      const client = new CallerClient(server, call, { token: delegation?.token });
      try {
        yield* new KeyQueue(name, client).observe();
      } catch (error) {
        if (!(error instanceof StatusError)) throw error;
      }
    },
  };
}

function contenderOf(leader: LeaderKey | undefined): Contender {
  if (leader === undefined) throw unknownError('"leader" field must be provided');
  return { key: leader.key, revision: leader.rev, lease: leader.lease };
}

function notLeader(): StatusError {
  return unknownError("election: not leader");
}
