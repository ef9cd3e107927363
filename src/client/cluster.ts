// Client for the Cluster service, which lists and changes the cluster's members.

import { serializable } from "../base/encoding/printable.ts";
import { insteadOf, Kind } from "../base/options/option-rules.ts";
import type { Member as WireMember } from "../wire/generated/rpc.ts";
import { type CallOptions, callKinds, clientOptionRules } from "./call-options.ts";
import type { Caller } from "./connection/caller.ts";
import { headerOf, type ResponseHeader } from "./kv/results.ts";

export interface Member {
  readonly id: bigint;
  /** The member's name. It is empty until the member has started for the first time. */
  readonly name: string;
  readonly peerUrls: readonly string[];
  readonly clientUrls: readonly string[];
  readonly isLearner: boolean;
}

export interface MemberList {
  readonly header: ResponseHeader;
  readonly members: readonly Member[];
}

export interface MemberAdded extends MemberList {
  readonly member: Member;
}

const listRules = clientOptionRules("memberList", { ...callKinds, serializable: Kind.boolean });
const addRules = clientOptionRules(
  "memberAdd",
  { ...callKinds, learner: Kind.boolean },
  { isLearner: insteadOf("learner") },
);

export class Cluster {
  readonly #caller: Caller;
  readonly #stubs: Caller["transport"]["cluster"];

  /** @internal */
  constructor(caller: Caller) {
    this.#caller = caller;
    this.#stubs = caller.transport.cluster;
  }

  async memberList(
    options: CallOptions & { readonly serializable?: boolean } = {},
  ): Promise<MemberList> {
    const request = { linearizable: !(options.serializable ?? false) };
    const response = await this.#caller.read(this.#stubs.memberList, request, options, listRules);
    return memberList(response);
  }

  async memberAdd(
    peerUrls: readonly string[],
    options: CallOptions & { readonly learner?: boolean } = {},
  ): Promise<MemberAdded> {
    const request = { peerURLs: [...peerUrls], isLearner: options.learner ?? false };
    const response = await this.#caller.write(this.#stubs.memberAdd, request, options, addRules);
    const added = response.member ?? { ID: 0n, name: "", ...request, clientURLs: [] };
    return { ...memberList(response), member: member(added) };
  }

  async memberRemove(id: bigint, options: CallOptions = {}): Promise<MemberList> {
    const response = await this.#caller.write(this.#stubs.memberRemove, { ID: id }, options);
    return memberList(response);
  }

  async memberUpdate(
    id: bigint,
    peerUrls: readonly string[],
    options: CallOptions = {},
  ): Promise<MemberList> {
    const request = { ID: id, peerURLs: [...peerUrls] };
    const response = await this.#caller.write(this.#stubs.memberUpdate, request, options);
    return memberList(response);
  }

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
