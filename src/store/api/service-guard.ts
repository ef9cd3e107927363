// Sends clients away from a member that is out of service. member/service/service-state.ts decides
// when that happens, and to which calls.
//
// The replica itself refuses writes and linearizable reads. This guard adds what only the API can do:
//
// - It refuses and ends the other calls that need the cluster, such as watches (see rpc-methods.ts).
// - It sends GOAWAY with a refusal, and the listener delays the next handshake
//   (server/held-connections.ts). That takes the member out of a client's rotation for long enough
//   to reopen its streams. Refusals alone would not do: etcd's client shares one round-robin counter
//   among all calls, so a regular workload can lead a stream back to this member every time. A client
//   that knows no other member waits for the handshake, instead of using up its attempts.
// - A call that its client would not repeat is refused only where etcd would have exited. It then gets
//   REFUSED_STREAM instead of a status, so that its gRPC library tries another connection.
//
// Closing the listener would move every client too, but operators need the member's status most at
// this time, and serializable reads are promised to work without a quorum.

import type { Clock } from "../../io/time/clock.ts";
import { ServerCallBase } from "../../rpc/grpc/server/server-call.ts";
import type { CallObserver, ServerCall, ServerInterceptor } from "../../rpc/grpc/server-types.ts";
import { ErrorCode, type Http2Session } from "../../rpc/http2/types.ts";
import { outOfService, toStatusError } from "../../wire/errors.ts";
import { isRepeated, repetitionOf } from "../../wire/repeated-calls.ts";
import type { Replica } from "../member/replica/replica.ts";
import { LocalCall } from "./gateway/local-call.ts";
import { rulesOf } from "./rpc-methods.ts";
import type { WatchService } from "./watch/watch-service.ts";

export interface ServiceGuardDependencies {
  readonly replica: Pick<Replica, "service" | "store" | "leaderlessSinceMs">;
  readonly clock: Clock;
  readonly watch: Pick<WatchService, "unresumableCalls">;
}

/** etcd's client reopens a keep-alive stream after 500 ms, and etcdctl gives a connection 2 s. */
export const handshakeDelayMs = 750;
/** A client that has come back and does not count its attempts keeps its connection for this long. */
const minConnectionMs = 2000;
/** etcd ends the streams that require a leader at most this many election timeouts after it has lost one. */
const electionsToWait = 3;

export class ServiceGuard implements ServerInterceptor {
  readonly #leaderWaitMs: number;
  readonly #replica: ServiceGuardDependencies["replica"];
  readonly #clock: Clock;
  /** The open calls that a fault interrupts. */
  readonly #calls = new Set<ServerCallBase>();
  /** The time of the first call of each connection that was opened while clients were sent away. */
  readonly #openedMs = new WeakMap<Http2Session, number>();
  #changedMs = Number.NEGATIVE_INFINITY;

  constructor(
    options: { readonly electionTimeoutMs: number },
    { replica, clock, watch }: ServiceGuardDependencies,
  ) {
    this.#leaderWaitMs = electionsToWait * options.electionTimeoutMs;
    this.#replica = replica;
    this.#clock = clock;
    replica.service.subscribe(() => {
      this.#changedMs = clock.now();
      // A watch whose revision is compacted would end for good, whereas it only waits on etcd.
      const mayWait = replica.service.refused === "repeated";
      const spared = new Set<ServerCall>(
        mayWait ? watch.unresumableCalls(replica.store.compactRevision) : [],
      );
      for (const call of this.#calls)
        if (this.#refusesMethod(call) && !spared.has(call)) call.failCall(outOfService);
    });
  }

  readonly begin = (call: ServerCall): CallObserver | undefined => {
    if (!(call instanceof ServerCallBase)) return undefined;
    const { service, leaderlessSinceMs } = this.#replica;
    if (service.sendsAway || leaderlessSinceMs !== undefined) this.#admit(call);
    const rule = rulesOf(call.method.path).outOfService;
    if (rule === undefined || rule === "refuse") return undefined;
    this.#calls.add(call);
    return { onEnd: () => this.#calls.delete(call) };
  };

  /** Must be called before the server sends the status of a failed call. */
  readonly beforeFailure = (call: ServerCallBase, message: string): void => {
    const { stream } = call;
    if (message !== outOfService.message || stream instanceof LocalCall) return;
    const { session } = stream;
    const repetition = repetitionOf(call);
    const ageMs = this.#clock.now() - (this.#openedMs.get(session) ?? Number.NEGATIVE_INFINITY);
    const mayStay = this.#replica.service.sendsAway
      ? repetition === "always" && ageMs < minConnectionMs
      : repetition !== "never";
    // The other calls in flight on the connection may take as long as they need.
    if (!mayStay && !session.draining) void session.shutdown(Number.POSITIVE_INFINITY);
    if (repetition === "never" && call.sentBytes === 0) stream.reset(ErrorCode.REFUSED_STREAM);
  };

  /** Throws if the call must be refused before its handler runs. */
  #admit(call: ServerCallBase): void {
    const { service, leaderlessSinceMs } = this.#replica;
    const { session } = call.stream;
    if (service.sendsAway && session.streamsStarted <= 1)
      this.#openedMs.set(session, this.#clock.now());
    const lacksLeader =
      leaderlessSinceMs !== undefined && call.metadata.get("hasleader") === "true";
    if (lacksLeader ? this.#hidesLostLeader(call, leaderlessSinceMs) : this.#refusesMethod(call))
      throw toStatusError(outOfService);
  }

  /**
   * A client that requires a leader has asked to learn of a partition, which ClusterGuard reports as
   * etcd does. Any other fault is no reason to report a lost leader. The call may also repeat one that
   * this member has interrupted, and must not learn of the partition earlier than that one would have.
   */
  #hidesLostLeader(call: ServerCall, sinceMs: number): boolean {
    const { service } = this.#replica;
    if (service.refuses(call) && service.fault !== "cutOff") return true;
    const hasInterrupted = service.sendsAway || this.#changedMs >= sinceMs;
    return hasInterrupted && isRepeated(call) && this.#clock.now() - sinceMs < this.#leaderWaitMs;
  }

  #refusesMethod(call: ServerCall): boolean {
    const { service } = this.#replica;
    const rule = rulesOf(call.method.path).outOfService;
    const applies = rule === "interruptIfCutOff" ? service.fault === "cutOff" : rule !== undefined;
    return applies && service.refuses(call);
  }
}
