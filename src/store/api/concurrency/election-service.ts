// The Election service. The candidate with the oldest key under an election's name is the leader,
// and that key's value is the proclaimed value. The key of a candidate that cancels while waiting
// is deleted.

import { StatusError } from "../../../base/status.ts";
import { type Contender, KeyQueue, leave, proclaim } from "../../../client/key-queue/key-queue.ts";
import type { CallContext } from "../../../rpc/grpc/types.ts";
import type {
  ElectionDefinition,
  LeaderKey,
  LeaderResponse,
} from "../../../wire/generated/election.ts";
import type { Callers } from "../auth/callers.ts";
import type { TypedHandlers } from "../service-handlers.ts";
import { CallerClient, type LocalServer, unknownError } from "./caller-client.ts";
import { leaseOrNew, waitInQueue } from "./wait-in-queue.ts";

type Handlers = TypedHandlers<typeof ElectionDefinition>;

export class ElectionService implements Handlers {
  readonly #server: LocalServer;
  readonly #callers: Callers;

  constructor(server: LocalServer, callers: Callers) {
    this.#server = server;
    this.#callers = callers;
  }

  readonly campaign: Handlers["campaign"] = async (request, call) => {
    const { contender, header } = await waitInQueue(this.#server, this.#callers, call, request);
    if (header === undefined) throw notLeader();
    const { key, revision: rev, lease } = contender;
    return { header: contender.header, leader: { name: request.name, key, rev, lease } };
  };

  readonly proclaim: Handlers["proclaim"] = async ({ leader, value }, call) => {
    const client = new CallerClient(this.#server, call);
    const contender = contenderOf(leader);
    await leaseOrNew(client, contender.lease);
    const header = await proclaim(client, contender, value);
    if (header === undefined) throw notLeader();
    return { header };
  };

  readonly resign: Handlers["resign"] = async ({ leader }, call) => {
    const client = new CallerClient(this.#server, call);
    const contender = contenderOf(leader);
    await leaseOrNew(client, contender.lease);
    return { header: await leave(client, contender) };
  };

  readonly leader: Handlers["leader"] = async ({ name }, call) => {
    const leader = await new KeyQueue(name, new CallerClient(this.#server, call)).first();
    if (leader === undefined) throw unknownError("election: no leader");
    return leader;
  };

  readonly observe: Handlers["observe"] = ({ name }, call) => this.#observe(name, call);

  /** Yields the leaders. As in etcd, it ends without an error when observing the election fails. */
  async *#observe(name: Uint8Array, call: CallContext): AsyncGenerator<LeaderResponse> {
    using delegation = this.#callers.delegate(call);
    const client = new CallerClient(this.#server, call, { token: delegation?.token });
    try {
      yield* new KeyQueue(name, client).observe();
    } catch (error) {
      if (!(error instanceof StatusError)) throw error;
    }
  }
}

function contenderOf(leader: LeaderKey | undefined): Contender {
  if (leader === undefined) throw unknownError('"leader" field must be provided');
  return { key: leader.key, revision: leader.rev, lease: leader.lease };
}

function notLeader(): StatusError {
  return unknownError("election: not leader");
}
