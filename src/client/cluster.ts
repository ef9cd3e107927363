// Client for the Cluster service, which lists and changes the cluster's members.

import { serializable } from "../base/encoding/printable.ts";
import { insteadOf, Kind } from "../base/options/option-rules.ts";
import type { Member as WireMember } from "../wire/generated/rpc.ts";
import { type CallOptions, callKinds, clientOptionRules } from "./call-options.ts";
import type { Caller } from "./connection/caller.ts";
import { headerOf, type ResponseHeader } from "./kv/results.ts";

/** One server in the cluster's membership. */
export interface Member {
  /** The ID that the cluster assigned, which the calls that change a member take. */
  readonly id: bigint;
  /** The member's name. It is empty until the member has started for the first time. */
  readonly name: string;
  /** The URLs at which other members reach this one. */
  readonly peerUrls: readonly string[];
  /** The URLs that the member advertises to clients. The list is empty until it has started. */
  readonly clientUrls: readonly string[];
  /** True if the member replicates the log but does not vote. */
  readonly isLearner: boolean;
}

/** The cluster's membership after a call of `Cluster`. */
export interface MemberList {
  /** The member that responded, and the store's revision at that time. */
  readonly header: ResponseHeader;
  /** All voting members and learners. */
  readonly members: readonly Member[];
}

/** The result of `Cluster.memberAdd`. */
export interface MemberAdded extends MemberList {
  /** The new member, with its assigned ID. */
  readonly member: Member;
}

const listRules = clientOptionRules("memberList", { ...callKinds, serializable: Kind.boolean });
const addRules = clientOptionRules(
  "memberAdd",
  { ...callKinds, learner: Kind.boolean },
  { isLearner: insteadOf("learner") },
);

/** Lists and changes the cluster's members, as `client.cluster`. */
export class Cluster {
  readonly #caller: Caller;
  readonly #stubs: Caller["transport"]["cluster"];

  /** @internal */
  constructor(caller: Caller) {
    this.#caller = caller;
    this.#stubs = caller.transport.cluster;
  }

  /** Returns all members, including those that are down or have not started yet. */
  async memberList(
    options: CallOptions & {
      /**
       * Returns the member's local list, which needs no quorum but may be stale. Defaults to false.
       */
      readonly serializable?: boolean;
    } = {},
  ): Promise<MemberList> {
    const request = { linearizable: !(options.serializable ?? false) };
    const response = await this.#caller.read(this.#stubs.memberList, request, options, listRules);
    return memberList(response);
  }

  /** Adds a member with these peer URLs to the membership. Start its process afterwards. */
  async memberAdd(
    peerUrls: readonly string[],
    options: CallOptions & {
      /** Adds a learner, which does not vote until it is promoted. Defaults to false. */
      readonly learner?: boolean;
    } = {},
  ): Promise<MemberAdded> {
    const request = { peerURLs: [...peerUrls], isLearner: options.learner ?? false };
    const response = await this.#caller.write(this.#stubs.memberAdd, request, options, addRules);
    const added = response.member ?? { ID: 0n, name: "", ...request, clientURLs: [] };
    return { ...memberList(response), member: member(added) };
  }

  /** Removes a member permanently. Rejects with the reason "memberNotFound" for an unknown ID. */
  async memberRemove(id: bigint, options: CallOptions = {}): Promise<MemberList> {
    const response = await this.#caller.write(this.#stubs.memberRemove, { ID: id }, options);
    return memberList(response);
  }

  /** Replaces the peer URLs of a member. */
  async memberUpdate(
    id: bigint,
    peerUrls: readonly string[],
    options: CallOptions = {},
  ): Promise<MemberList> {
    const request = { ID: id, peerURLs: [...peerUrls] };
    const response = await this.#caller.write(this.#stubs.memberUpdate, request, options);
    return memberList(response);
  }

  /**
   * Makes a learner a voting member. Rejects with the reason "learnerNotReady" until it has caught
   * up.
   */
  async memberPromote(id: bigint, options: CallOptions = {}): Promise<MemberList> {
    const response = await this.#caller.write(this.#stubs.memberPromote, { ID: id }, options);
    return memberList(response);
  }
}

type WireMemberList = Parameters<typeof headerOf>[0] & { readonly members: readonly WireMember[] };

function memberList(response: WireMemberList): MemberList {
  return { header: headerOf(response), members: response.members.map(member) };
}

function member(wire: WireMember): Member {
  return serializable({
    id: wire.ID,
    name: wire.name,
    peerUrls: wire.peerURLs,
    clientUrls: wire.clientURLs,
    isLearner: wire.isLearner,
  });
}
