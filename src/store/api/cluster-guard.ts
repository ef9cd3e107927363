// Refuses the calls that a member cannot serve in its current state. A learner serves only a few methods. A call
// with the metadata `hasleader: true` is refused while the member has no leader, and an open stream with that
// metadata is ended if this lasts. A stopping member refuses new watch and keep-alive streams.

import { repeat } from "../../base/async/repeat.ts";
import type { Clock, Timer } from "../../io/time/clock.ts";
import { ServerCallBase } from "../../rpc/grpc/server/server-call.ts";
import type { CallObserver, ServerCall, ServerInterceptor } from "../../rpc/grpc/server-types.ts";
import { EtcdErrors, toStatusError } from "../../wire/errors.ts";
import type { Replica } from "../member/replica/replica.ts";
import { rpcMethods } from "./rpc-methods.ts";

export interface ClusterGuardDependencies {
  readonly clock: Clock;
  readonly electionTimeoutMs: number;
  readonly replica: () => Pick<Replica, "isLearner" | "leaderlessSinceMs">;
}

/**
 * Streams are costly to reopen, so they outlive a short time without a leader. etcd checks once per election timeout
 * and ends them at the third failed check in a row, which comes at least two timeouts after the loss.
 */
const electionsToWait = 2;

export class ClusterGuard implements ServerInterceptor {
  readonly #dependencies: ClusterGuardDependencies;
  /** Open streams that require a leader. */
  readonly #streams = new Set<ServerCallBase>();
  /** Starts with the first such stream. */
  #timer: Timer | undefined;
  #isClosed = false;

  constructor(dependencies: ClusterGuardDependencies) {
    this.#dependencies = dependencies;
  }

  readonly begin = (call: ServerCall): CallObserver | undefined => {
    const { isLearner, leaderlessSinceMs } = this.#dependencies.replica();
    if (isLearner && rpcMethods.get(call.method.path)?.learner !== "serve") {
      throw toStatusError(EtcdErrors.notSupportedForLearner);
    }
    const isUnary = call.method.kind === "unary";
    // Skip reading the metadata in the common case of a unary call on a member that has a leader.
    if (isUnary && leaderlessSinceMs === undefined) return undefined;
    // A client may reopen a stream before it reads the GOAWAY. That stream would delay the stop until it is cut.
    if (this.#isClosed && call.method.kind === "bidi") throw toStatusError(EtcdErrors.stopped);
    if (call.metadata.get("hasleader") !== "true") return undefined;
    if (leaderlessSinceMs !== undefined) throw toStatusError(EtcdErrors.noLeader);
    return this.#track(call);
  };

  close(): void {
    this.#isClosed = true;
    this.#timer?.cancel();
  }

  #track(call: ServerCall): CallObserver | undefined {
    if (!(call instanceof ServerCallBase)) return undefined;
    const { clock, electionTimeoutMs } = this.#dependencies;
    if (!this.#isClosed)
      this.#timer ??= repeat(clock, electionTimeoutMs, () => this.#failLeaderlessStreams());
    this.#streams.add(call);
    return { onEnd: () => this.#streams.delete(call) };
  }

  #failLeaderlessStreams(): void {
    const { clock, electionTimeoutMs, replica } = this.#dependencies;
    const sinceMs = replica().leaderlessSinceMs;
    if (sinceMs === undefined || clock.now() - sinceMs < electionsToWait * electionTimeoutMs)
      return;
    const { code, message } = EtcdErrors.noLeader;
    for (const call of this.#streams) call.failCall({ code, message });
  }
}
