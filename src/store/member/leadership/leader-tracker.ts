// Tracks the current leader and this member's role. It promotes and demotes the lessor as this
// member gains and loses leadership, notifies listeners of leader changes, and picks the error for
// a request that timed out.

import { markHandled } from "../../../base/async/mark-handled.ts";
import { withResolvers } from "../../../base/async/with-resolvers.ts";
import type { Logger } from "../../../base/log/logger.ts";
import type { Clock } from "../../../io/time/clock.ts";
import { type EtcdError, EtcdErrors } from "../../../wire/errors.ts";
import type { Lessor } from "../../lease/lessor.ts";
import type { PeerHealth } from "../../peer/types.ts";
import type { Role, SoftState } from "../../raft/ready.ts";
import type { Membership } from "../membership/membership.ts";
import type { MemberMetrics } from "../metrics/member-metrics.ts";

export interface LeaderTrackerDependencies {
  readonly clock: Clock;
  readonly lessor: Lessor;
  readonly membership: Membership;
  readonly metrics: MemberMetrics;
  readonly logger: Logger;
  readonly raw: { readonly term: number };
  readonly memberId: bigint;
  readonly electionTimeoutMs: number;
  readonly heartbeatMs: number;
  peers(): readonly PeerHealth[];
}

/**
 * Grace period after the leader is lost, in election timeouts. It is the mean time for which an
 * etcd follower still reports a leader that has died.
 */
const failoverGrace = 1.5;
/**
 * Grace period at startup, in election timeouts. It is enough for the member to connect to its
 * peers and elect a leader with them.
 */
const startGrace = 3;

export class LeaderTracker {
  /** The term in which this member leads and has applied an entry of that term, or 0. */
  establishedTerm = 0;
  readonly #dependencies: LeaderTrackerDependencies;
  #leader = 0n;
  #role: Role = "follower";
  #electedMs = Number.NEGATIVE_INFINITY;
  /** End of the grace period that began at startup or when the last leader was lost. */
  #graceEndMs: number;
  #hasTimedOut = false;
  #tickedMs = Number.POSITIVE_INFINITY;
  readonly #listeners = new Set<() => void>();
  readonly #firstLeadership = withResolvers();

  constructor(dependencies: LeaderTrackerDependencies) {
    this.#dependencies = dependencies;
    this.#graceEndMs = dependencies.clock.now() + startGrace * dependencies.electionTimeoutMs;
  }

  /** The leader's id, or 0n while no leader is known. */
  get leader(): bigint {
    return this.#leader;
  }

  get role(): Role {
    return this.#role;
  }

  /**
   * The time since which this member reports "no leader" to clients. Undefined while it has a
   * leader or is within a grace period.
   *
   * etcd's Go client treats "no leader" as final for a watch, and it moves its watches to another
   * member exactly when their member dies or restarts. That works on etcd because a follower names
   * a dead leader until its election timer expires, and because a starting member accepts no client
   * until it has a leader. Portal forgets a dead leader within milliseconds and listens from the
   * start, so it allows a grace period in both cases, and during an election that another member
   * began. A member whose own timer expired has already waited as long as etcd would, and gets no
   * grace period.
   *
   * The grace period only admits calls. They still wait for a real leader, so safety does not
   * depend on it.
   */
  get leaderlessSinceMs(): number | undefined {
    const isLeaderless = this.#leader === 0n && this.#dependencies.clock.now() >= this.#graceEndMs;
    return isLeaderless ? this.#graceEndMs : undefined;
  }

  peers(): readonly PeerHealth[] {
    return this.#dependencies.peers();
  }

  /** Records the Raft core's new soft state. Returns true if the leader changed. */
  onSoftState(state: SoftState): boolean {
    const { clock, metrics, lessor, electionTimeoutMs } = this.#dependencies;
    const isChange = state.leader !== this.#leader;
    const nowMs = clock.now();
    if (isChange) {
      this.#logChange(state.leader);
      if (state.leader === 0n) {
        this.#graceEndMs = nowMs + (this.#hasTimedOut ? 0 : failoverGrace * electionTimeoutMs);
      } else {
        this.#electedMs = nowMs;
        metrics.leaderChanges.value += 1;
      }
    }
    if (this.#role === "leader" && state.role !== "leader") lessor.demote();
    this.#leader = state.leader;
    this.#role = state.role;
    if (state.role !== "leader") this.establishedTerm = 0;
    this.#hasTimedOut = false;
    if (isChange) for (const listener of this.#listeners) listener();
    return isChange;
  }

  /** Uses etcd's words, which scripts and runbooks search for. */
  #logChange(leader: bigint): void {
    const { logger, memberId, raw } = this.#dependencies;
    const [own, before, next] = [memberId, this.#leader, leader].map((id) => id.toString(16));
    const change = leader === 0n ? `lost leader ${before}` : `elected leader ${next}`;
    logger.named("raft/node").info(`raft.node: ${own} ${change} at term ${raw.term}`);
  }

  /**
   * Called after each tick of the core, before its heartbeats are sent. `hasTimedOut` is true if the tick ended a
   * leadership: a follower's election timer expired, or this leader found no quorum.
   */
  onTick(hasTimedOut: boolean): void {
    this.#hasTimedOut ||= hasTimedOut;
    const { clock, heartbeatMs, metrics } = this.#dependencies;
    const nowMs = clock.now();
    if (this.#role === "leader" && nowMs - this.#tickedMs > 2 * heartbeatMs) {
      metrics.lateHeartbeats.value += this.#dependencies.peers().length;
    }
    this.#tickedMs = nowMs;
  }

  /**
   * Promotes the lessor, so that this leader starts to expire leases. Called when the first entry
   * of its term is applied, which means that everything acknowledged by earlier leaders is applied
   * too.
   */
  onTermEstablished(term: number): void {
    this.establishedTerm = term;
    this.#dependencies.lessor.promote(this.#dependencies.clock.now());
    this.#firstLeadership.resolve();
  }

  /**
   * Resolves the first time that `onTermEstablished` is called. Rejects if the member fails before
   * that.
   */
  whenLeading(): Promise<void> {
    return this.#firstLeadership.promise;
  }

  /** Rejects `whenLeading` because the member has failed. */
  fail(error: Error): void {
    // The promise may have no waiter.
    markHandled(this.#firstLeadership.promise);
    this.#firstLeadership.reject(error);
  }

  /** Resolves at the next leader change, or after `timeoutMs`. */
  changed(timeoutMs: number): Promise<void> {
    return new Promise((resolve) => {
      const wake = () => {
        timer.cancel();
        stop();
        resolve();
      };
      const timer = this.#dependencies.clock.setTimer(timeoutMs, wake, { unref: true });
      const stop = this.onChange(wake);
    });
  }

  /** Calls `listener` on every leader change. Returns a function that unsubscribes it. */
  onChange(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  /**
   * Returns the error for a request that started at `startedMs` and timed out. As in etcd, it
   * distinguishes a leader failure and a lost connection from a plain timeout.
   */
  timeoutError(startedMs: number): EtcdError {
    const { electionTimeoutMs, memberId } = this.#dependencies;
    if (startedMs > this.#electedMs - 2 * electionTimeoutMs && startedMs < this.#electedMs) {
      return EtcdErrors.timeoutDueToLeaderFail;
    }
    if (this.#leader === 0n) return EtcdErrors.timeout;
    const isConnected =
      this.#leader === memberId
        ? this.#hasQuorumSince(startedMs)
        : this.#isConnectedSince(this.#leader, startedMs);
    return isConnected ? EtcdErrors.timeout : EtcdErrors.timeoutDueToConnectionLost;
  }

  #isConnectedSince(id: bigint, sinceMs: number): boolean {
    return this.#dependencies.peers().some((peer) => peer.id === id && isActive(peer, sinceMs));
  }

  #hasQuorumSince(sinceMs: number): boolean {
    const { membership, memberId } = this.#dependencies;
    const voters = membership.voters().map((member) => member.ID);
    const active = new Set(
      this.#dependencies
        .peers()
        .filter((peer) => isActive(peer, sinceMs))
        .map((peer) => peer.id),
    );
    const reached = voters.filter((id) => id === memberId || active.has(id)).length;
    return reached > Math.floor(voters.length / 2);
  }
}

function isActive(peer: PeerHealth, sinceMs: number): boolean {
  return peer.activeSinceMs !== undefined && peer.activeSinceMs <= sinceMs;
}
