// The Cluster service, which lists and changes the cluster's members. This file validates the
// requests. The replica enforces the rules for reconfiguration.

import { EtcdErrors, toStatusError } from "../../../wire/errors.ts";
import type { ClusterDefinition } from "../../../wire/generated/rpc.ts";
import { parseMemberUrls } from "../../../wire/peer-urls.ts";
import type { Replica } from "../../member/replica/replica.ts";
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

  readonly memberAdd: Handlers["memberAdd"] = async (request, call) => {
    const urls = parseMemberUrls(request.peerURLs);
    if (typeof urls === "string") throw toStatusError(EtcdErrors.memberBadUrls);
    this.#callers.requireRoot(call);
    const member = await this.#replica.reconfigurer.addMember(urls, request.isLearner);
    return { ...this.#reply(), member };
  };

  readonly memberRemove: Handlers["memberRemove"] = async (request) => {
    await this.#replica.reconfigurer.removeMember(request.ID);
    return this.#reply();
  };

  /** Does not validate the URLs. etcd also leaves that check to the client. */
  readonly memberUpdate: Handlers["memberUpdate"] = async (request) => {
    await this.#replica.reconfigurer.updateMember(request.ID, request.peerURLs);
    return this.#reply();
  };

  readonly memberPromote: Handlers["memberPromote"] = async (request, call) => {
    // A follower forwards the promotion to the leader, which needs the token to repeat the
    // authorization check.
    const token = tokenOf(call.headers);
    const members = await this.#replica.reconfigurer.promoteMember(request.ID, { token });
    return { ...this.#reply(), members: [...members] };
  };

  readonly memberList: Handlers["memberList"] = async (request, call) => {
    if (request.linearizable) await this.#replica.readIndexAsync(call);
    this.#callers.requireUser(call);
    return this.#reply();
  };

  #reply() {
    // etcd omits the revision from the header of Cluster responses.
    const { clusterId, memberId, raftTerm } = this.#replica.header();
    return { header: { clusterId, memberId, raftTerm }, members: [...this.#replica.members()] };
  }
}
