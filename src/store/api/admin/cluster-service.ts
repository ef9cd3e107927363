// The Cluster service of one member: who belongs to the cluster, and changes of that. The rules are the
// replica's; here stands what is checked of the requests themselves.

import { EtcdErrors, toStatusError } from "../../../wire/errors.ts";
import type { ClusterDefinition } from "../../../wire/generated/rpc.ts";
import { parseMemberUrls } from "../../../wire/peer-urls.ts";
import type { Replica } from "../../member/replica-types.ts";
import { type CallerSource, tokenOf } from "../auth/callers.ts";
import type { TypedHandlers } from "../service-handlers.ts";

type Handlers = TypedHandlers<typeof ClusterDefinition>;

export class ClusterService implements Handlers {
  readonly #replica: Replica;
  readonly #callers: CallerSource;

  constructor(replica: Replica, callers: CallerSource) {
    this.#replica = replica;
    this.#callers = callers;
  }

  readonly memberAdd: NonNullable<Handlers["memberAdd"]> = async (request, call) => {
    const urls = parseMemberUrls(request.peerURLs);
    if (typeof urls === "string") throw toStatusError(EtcdErrors.memberBadUrls);
    this.#callers.admin(call);
    const member = await this.#replica.reconfigurer.addMember(urls, request.isLearner);
    return { ...this.#reply(), member };
  };

  readonly memberRemove: NonNullable<Handlers["memberRemove"]> = async (request) => {
    await this.#replica.reconfigurer.removeMember(request.ID);
    return this.#reply();
  };

  /** As in etcd, the URLs are not looked at: clients check them. */
  readonly memberUpdate: NonNullable<Handlers["memberUpdate"]> = async (request) => {
    await this.#replica.reconfigurer.updateMember(request.ID, request.peerURLs);
    return this.#reply();
  };

  readonly memberPromote: NonNullable<Handlers["memberPromote"]> = async (request, call) => {
    // The leader decides, and asks who it is as this member has done.
    const token = tokenOf(call.headers);
    const members = await this.#replica.reconfigurer.promoteMember(request.ID, { token });
    return { ...this.#reply(), members: [...members] };
  };

  readonly memberList: NonNullable<Handlers["memberList"]> = async (request, call) => {
    if (request.linearizable) await this.#replica.readIndexAsync();
    this.#callers.known(call);
    return this.#reply();
  };

  #reply() {
    // As etcd, without a revision in the header.
    const { clusterId, memberId, raftTerm } = this.#replica.header();
    return { header: { clusterId, memberId, raftTerm }, members: [...this.#replica.members()] };
  }
}
