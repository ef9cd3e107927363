// Connects real gRPC channels to the real gRPC services of simulated members.
//
// In the etcd-like mode, a member does not announce that it keeps the order of a connection's
// requests, and starts each of them after a random delay, as etcd's goroutines do.

import { basename, dirname } from "node:path/posix";
import type { LimitRules } from "../../src/base/limits/limit-rules.ts";
import { silentLogger } from "../../src/base/log/logger.ts";
import type { Random } from "../../src/base/random.ts";
import type { Network } from "../../src/io/net/network.ts";
import type { ServerCallBase } from "../../src/rpc/grpc/server/server-call.ts";
import type { ServerInterceptor } from "../../src/rpc/grpc/server-types.ts";
import { ServerSession } from "../../src/rpc/http2/server-session.ts";
import { SessionHost } from "../../src/rpc/http2/session-host.ts";
import { failCallOnThrow } from "../../src/store/api/failed-calls.ts";
import { handshakeDelayMs } from "../../src/store/api/service-guard.ts";
import type { FlagTexts } from "../../src/store/config/flags/flag-table.ts";
import type { LimitsFile } from "../../src/store/config/limits-file.ts";
import { buildServerConfig, requestTimeoutOf } from "../../src/store/config/server-config.ts";
import type { MemberReplica } from "../../src/store/member/replica/member-replica.ts";
import { memberGrpc } from "../../src/store/server/member-grpc.ts";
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

export class ClientNetwork {
  /** The connections that are open at the client's end. */
  readonly links = new Set<Link>();
  /** New connections are refused until this time. */
  refusesUntilMs = 0;
  refuses: (machine: Machine) => boolean = () => false;
  /** False for a member that acts as 0.5.0, which announces no position for numbered writes. */
  isCurrent: (machine: Machine) => boolean = () => true;
  /** The path of new connections, in both directions. */
  path = fastPath;
  /** The flags and the limits file that a member reads before its first connection. */
  flags: FlagTexts = new Map();
  limits: LimitRules | undefined;
  onRefused: (client: string) => void = () => {};
  /** Called when a member receives a call. */
  onCall: (link: Link, path: string) => void = () => {};
  readonly #keepsOrder: boolean;
  readonly #cluster: ScriptedCluster;
  readonly #random: Random;
  readonly #servers = new WeakMap<MemberReplica, (link: Link) => void>();
  #ports = 0;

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
    const isOpen = replica?.isReady && queue.nowMs >= this.refusesUntilMs;
    if (!machine || !isOpen || this.refuses(machine)) {
      this.onRefused(client);
      throw new Error(`connect ECONNREFUSED ${path}`);
    }
    const clientEnd = new Socket(new ProcessLife(), queue, this.#random);
    const memberEnd = clientEnd.connect(machine.life, `${client}:${++this.#ports}`);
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
    const { config } = buildServerConfig("portal", this.flags);
    const links = new WeakMap<object, Link>();
    const observer: ServerInterceptor = {
      begin: (call) => {
        this.onCall(links.get((call as ServerCallBase).stream.session) as Link, call.method.path);
        return undefined;
      },
    };
    const dependencies = {
      clock,
      log: silentLogger,
      interceptors: this.#keepsOrder ? [observer] : [observer, this.#reorderer(clock)],
      member: { requestTimeoutMs: requestTimeoutOf(config) },
      limitsFile:
        this.limits &&
        ({ files: [], fingerprint: "", rules: this.limits } as Partial<LimitsFile> as LimitsFile),
      tokenKeys: undefined,
      network: undefined,
      auditLog: undefined,
    };
    const slow = { serverClock: clock, report: () => {} };
    const { grpc } = memberGrpc(replica, new AbortController().signal, config, dependencies, slow);
    const handler = { ...grpc.sessionEvents, onStream: grpc.onStream };
    const host = new SessionHost(clock);
    const announce = () =>
      this.#keepsOrder && this.isCurrent(machine) ? replica.sequences.position : undefined;
    const options = { keepsOrder: this.#keepsOrder, announce };
    return (link) => {
      const session = new ServerSession(link.memberEnd, handler, options, host);
      links.set(session, link);
      grpc.onSession(session);
    };
  }

  #reorderer(clock: MemberClock): ServerInterceptor {
    return {
      wrapUnary: (_, handle) => (call, source, start, end) => {
        const delayMs = this.#random.float() * this.#random.pick([1, 1, 3, 20]);
        clock.setTimer(delayMs, () => failCallOnThrow(handle)(call, source, start, end));
      },
    };
  }
}
