// The gRPC services that a cache offers to other processes. A request is served from the local
// caches or by a local load, and is never forwarded. Peers with different lists therefore cannot
// wait for each other in a cycle.

import { errorText } from "../../base/error-text.ts";
import { Status, type StatusCode, StatusError } from "../../base/status.ts";
import type { GrpcServer } from "../../rpc/grpc/server/server.ts";
import type { CallContext } from "../../rpc/grpc/server-types.ts";
import {
  type ExchangeRequest,
  type ExchangeResponse,
  type FetchRequest,
  type FetchResponse,
  GroupCacheDefinition,
  GroupCachePeerDefinition,
  type Request,
  type Response,
  type StatisticsResponse,
  type TakeOverRequest,
  type TakeOverResponse,
} from "../../wire/generated/groupcache.ts";
import { countersOf } from "../group-stats.ts";
import type { LocalGroup } from "../local-group.ts";
import type { Peers } from "./peers.ts";
import type { WarmUp } from "./warm-up.ts";

export interface PeerServiceDependencies {
  readonly groups: ReadonlyMap<string, LocalGroup>;
  readonly peers: Peers;
  readonly warmUp: WarmUp;
  /** A random ID that changes with every start of the cache. */
  readonly instance: string;
  /** This process's advertised address. */
  readonly address: string;
  readonly isLeaving: () => boolean;
}

export class PeerService {
  readonly #dependencies: PeerServiceDependencies;

  constructor(dependencies: PeerServiceDependencies) {
    this.#dependencies = dependencies;
  }

  register(server: GrpcServer): void {
    server.addService(GroupCacheDefinition, { get: (request) => this.#get(request) });
    server.addService(GroupCachePeerDefinition, {
      fetch: (request) => this.#fetch(request),
      exchange: (request) => this.#exchange(request),
      takeOver: (request, context) => this.#takeOver(request, context),
      statistics: () => this.#statistics(),
    });
  }

  async #get({ groupname, key }: Request): Promise<Response> {
    const group = this.#groupOf(groupname, Status.NOT_FOUND);
    const { value, failure } = await this.#serve(group, key, 0);
    if (failure !== undefined) throw new StatusError(failure.code as StatusCode, failure.message);
    if (value !== undefined) return { value };
    throw new StatusError(Status.NOT_FOUND, `There is no value for this key of group ${groupname}`);
  }

  #fetch({ groupname, key, epoch }: FetchRequest): Promise<FetchResponse> {
    return this.#serve(this.#groupOf(groupname, Status.FAILED_PRECONDITION), key, epoch);
  }

  /**
   * Serves a get. An error from `load` is returned inside the response. The RPC itself fails only
   * if this process cannot serve requests.
   */
  async #serve(group: LocalGroup, key: string, epoch: number): Promise<FetchResponse> {
    try {
      return await group.serve(key, epoch);
    } catch (error) {
      if (group.isClosed) throw new StatusError(Status.UNAVAILABLE, "The peer is shutting down");
      // An invalid result from `load` is a bug on this side. Report it as UNKNOWN, so that it does
      // not look like an invalid argument from the requester.
      const isAnswer =
        error instanceof StatusError &&
        !(error.notExecuted && error.code === Status.INVALID_ARGUMENT);
      const code = isAnswer ? error.code : Status.UNKNOWN;
      const message = errorText(error);
      const failure = { code, message: message.slice(0, maxFailureLength) };
      return { value: undefined, ttlMs: 0, mayKeep: false, epoch: group.epoch, failure };
    }
  }

  async #exchange(request: ExchangeRequest): Promise<ExchangeResponse> {
    const { groups, peers, warmUp, instance, address } = this.#dependencies;
    // This process is calling itself, because its peer list has its own address in a different
    // spelling.
    if (request.address === address) return { instance, acquaintance: 0, behindMs: 0 };
    if (request.removeEverything) for (const group of groups.values()) group.forgetAll();
    for (const change of request.changes) groups.get(change.groupname)?.apply(change);
    const { link, acquaintance, hasJustLeft } = peers.recordContact(request);
    if (hasJustLeft) await warmUp.takeAll(groups.values(), link);
    return { instance, acquaintance, behindMs: link.behindMs };
  }

  async *#takeOver(
    request: TakeOverRequest,
    context: CallContext,
  ): AsyncGenerator<TakeOverResponse> {
    const { peers, address, isLeaving } = this.#dependencies;
    const group = this.#groupOf(request.groupname, Status.FAILED_PRECONDITION);
    group.learnEpoch(request.epoch);
    yield { epoch: group.epoch, entries: [] };
    const leaving = isLeaving() ? address : undefined;
    const isWanted = peers.ownedBy(request.address, group.name, leaving);
    for (const entries of group.store.offer(isWanted, request.bytesMax)) {
      if (context.cancelled) return;
      if (entries.length > 0) yield { epoch: group.epoch, entries };
      else await new Promise((resolve) => setImmediate(resolve));
    }
  }

  #statistics(): StatisticsResponse {
    const groups = [...this.#dependencies.groups.values()].map((group) => {
      const counters = countersOf(group.stats).map(([name, value]) => [name, BigInt(value)]);
      return { groupname: group.name, counters: Object.fromEntries(counters) };
    });
    return { groups };
  }

  #groupOf(
    name: string,
    code: typeof Status.NOT_FOUND | typeof Status.FAILED_PRECONDITION,
  ): LocalGroup {
    const group = this.#dependencies.groups.get(name);
    if (group !== undefined) return group;
    throw new StatusError(code, `This peer has no group ${JSON.stringify(name.slice(0, 100))}`);
  }
}

const maxFailureLength = 4_096;
