// Connects real gRPC channels to the real gRPC services of simulated members.
//
// In the etcd-like mode, a member does not announce that it keeps the order of a connection's
// requests, and starts each of them after a random delay, as etcd's goroutines do.

import { basename, dirname } from "node:path/posix";
import type { Random } from "../../src/base/random.ts";
import type { Network } from "../../src/io/net/network.ts";
import { GrpcServer } from "../../src/rpc/grpc/server/server.ts";
import type { ServerCallBase } from "../../src/rpc/grpc/server/server-call.ts";
import type { ServerInterceptor } from "../../src/rpc/grpc/server-types.ts";
import { ServerSession } from "../../src/rpc/http2/server-session.ts";
import { SessionHost } from "../../src/rpc/http2/session-host.ts";
import { ClusterService } from "../../src/store/api/admin/cluster-service.ts";
import { ClusterGuard } from "../../src/store/api/cluster-guard.ts";
import { KvService } from "../../src/store/api/kv/kv-service.ts";
import { WriteOrder } from "../../src/store/api/kv/write-order.ts";
import { LeaseService } from "../../src/store/api/lease/lease-service.ts";
import { InFlight } from "../../src/store/api/limits/in-flight.ts";
import { LongRanges } from "../../src/store/api/limits/long-ranges.ts";
import { handshakeDelayMs, ServiceGuard } from "../../src/store/api/service-guard.ts";
import { anyCaller } from "../../src/store/api/testing/any-caller.ts";
import { WatchService } from "../../src/store/api/watch/watch-service.ts";
import { buildServerConfig } from "../../src/store/config/server-config.ts";
import type { MemberReplica } from "../../src/store/member/replica/member-replica.ts";
import { ClusterDefinition } from "../../src/wire/generated/rpc.ts";
import type { Machine } from "../machine.ts";
import type { ScriptedCluster } from "../scripted-cluster.ts";
import { MemberClock } from "../world/member-clock.ts";
import { ProcessLife } from "../world/process-life.ts";
import { fastPath, Socket } from "./socket.ts";

export interface Link {
  readonly client: string;
  readonly machine: Machine;
  readonly clientEnd: Socket;
  readonly memberEnd: Socket;
}

const { config } = buildServerConfig("portal", new Map());

export class ClientNetwork {
  /** The connections that are open at the client's end. */
  readonly links = new Set<Link>();
  /** New connections are refused until this time. */
  refusesUntilMs = 0;
  /** The path of new connections, in both directions. */
  path = fastPath;
  /** Adds services to a member before its first connection. */
  onServer: (grpc: GrpcServer, clock: MemberClock) => void = () => {};
  onRefused: (client: string) => void = () => {};
  /** Called when a member receives a call. */
  onCall: (link: Link, path: string) => void = () => {};
  readonly #keepsOrder: boolean;
  readonly #cluster: ScriptedCluster;
  readonly #random: Random;
  readonly #servers = new WeakMap<MemberReplica, (link: Link) => void>();

  constructor(keepsOrder: boolean, cluster: ScriptedCluster, random: Random) {
    this.#keepsOrder = keepsOrder;
    this.#cluster = cluster;
    this.#random = random;
  }

  /** The addresses name the client too, so that each connection can be attributed to it. */
  endpointsOf(client: string): string[] {
    return this.#cluster.machines.map(({ name }) => `unix:/simulated/${client}/${name}`);
  }

  readonly connect: Network["connect"] = async ({ path = "", signal }) => {
    const { queue, machines } = this.#cluster;
    // TCP and TLS take one round trip each.
    const connectMs = 4 * this.path.delayMs + 2 * this.#random.float();
    await new Promise<void>((resolve) => queue.schedule(connectMs, resolve));
    signal?.throwIfAborted();
    const machine = machines.find(({ name }) => name === basename(path));
    const replica = machine?.replica;
    const client = basename(dirname(path));
    if (!machine || !replica?.isReady || queue.nowMs < this.refusesUntilMs) {
      this.onRefused(client);
      throw new Error(`connect ECONNREFUSED ${path}`);
    }
    const clientEnd = new Socket(new ProcessLife(), queue, this.#random);
    const memberEnd = clientEnd.connect(machine.life);
    clientEnd.path = memberEnd.path = this.path;
    if (replica.service.sendsAway) memberEnd.stalledUntilMs = queue.nowMs + handshakeDelayMs;
    const link = { client, machine, clientEnd, memberEnd };
    this.links.add(link);
    const accept = this.#servers.get(replica) ?? this.#serve(machine, replica);
    this.#servers.set(replica, accept);
    machine.life.deliver(() => accept(link));
    return clientEnd;
  };

  #serve(machine: Machine, replica: MemberReplica): (link: Link) => void {
    const clock = new MemberClock(this.#cluster.queue, machine.life, machine.time);
    const { electionTimeoutMs } = config.member;
    const guard = new ClusterGuard({ clock, electionTimeoutMs, replica: () => replica });
    const watch = new WatchService(config.watch, { replica, clock, callers: anyCaller });
    const serviceGuard = new ServiceGuard(config.member, { replica, clock, watch });
    const writeOrder = new WriteOrder();
    const admission = new InFlight(config.inFlight);
    const links = new WeakMap<object, Link>();
    const observer: ServerInterceptor = {
      begin: (call) => {
        this.onCall(links.get((call as ServerCallBase).stream.session) as Link, call.method.path);
        return undefined;
      },
    };
    const grpc = new GrpcServer(
      {
        sharesContext: true,
        admission,
        interceptors: [observer, serviceGuard, guard, writeOrder],
      },
      { clock, beforeFailure: serviceGuard.beforeFailure },
    );
    if (!this.#keepsOrder) this.#reorder(grpc, clock);
    const kvOptions = { ...config.kv, longRanges: new LongRanges(config.longRanges), writeOrder };
    new KvService(replica, kvOptions, anyCaller).register(grpc);
    watch.register(grpc);
    new LeaseService(replica, clock, anyCaller).register(grpc);
    grpc.addService(ClusterDefinition, new ClusterService(replica, anyCaller));
    this.onServer(grpc, clock);
    const handler = { ...grpc.sessionEvents, onStream: grpc.onStream };
    const host = new SessionHost(clock);
    const options = { keepsOrder: this.#keepsOrder };
    return (link) => {
      const session = new ServerSession(link.memberEnd, handler, options, host);
      links.set(session, link);
      grpc.onSession(session);
    };
  }

  #reorder(grpc: GrpcServer, clock: MemberClock): void {
    const add = grpc.addRawUnary.bind(grpc);
    grpc.addRawUnary = (path, handle) =>
      add(path, (call, source, start, end) => {
        const request = Buffer.from(source.subarray(start, end));
        const delayMs = this.#random.float() * this.#random.pick([1, 1, 3, 20]);
        clock.setTimer(delayMs, () => handle(call, request, 0, request.length));
      });
  }
}
