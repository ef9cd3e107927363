// Serves lease renewals and TimeToLive requests. Only the leader expires leases (lease-leader.ts), so
// other members forward these requests to it, which needs neither their disk nor their applier.
//
// Renewals travel in batches, through two queues. The leader answers a batch of the first queue
// promptly, and defers the renewals that have to wait for a slow log. Those go through the second
// queue, where they hold up only each other.

import { mapConcurrently } from "../../../base/async/concurrently.ts";
import { repeat } from "../../../base/async/repeat.ts";
import { withResolvers } from "../../../base/async/with-resolvers.ts";
import { StatusError } from "../../../base/status.ts";
import { EtcdErrors, isEtcdError, outOfService, toStatusError } from "../../../wire/errors.ts";
import type { LeaseMessage, RenewalBatch } from "../../../wire/lease-messages.ts";
import { maxShortTtl } from "../../lease/lease-deadline.ts";
import type { LeaseTimes } from "../../lease/lessor.ts";
import type { PeerCalls } from "../cluster/peer-calls.ts";
import type { LeaderTracker } from "../leadership/leader-tracker.ts";
import type { Membership } from "../membership/membership.ts";
import { BatchResult, LeaseLeader, type LeaseLeaderDependencies } from "./lease-leader.ts";
import { RenewalQueue } from "./renewal-queue.ts";

export interface LeaseCallsDependencies extends LeaseLeaderDependencies {
  readonly membership: Membership;
  readonly calls: PeerCalls;
  readonly leadership: LeaderTracker;
  readonly requestTimeoutMs: number;
}

const retryMs = 50;
/** The requests in flight for one batch, if the leader takes only single renewals. */
const maxSingleRenewals = 8;

export class LeaseCalls {
  readonly leader: LeaseLeader;
  readonly #dependencies: LeaseCallsDependencies;
  readonly #promptQueue: RenewalQueue;
  readonly #logQueue: RenewalQueue;
  /** The last term whose leader turned out to be etcd or an earlier release. */
  #termWithoutBatches = 0;

  constructor(dependencies: LeaseCallsDependencies) {
    this.#dependencies = dependencies;
    this.#promptQueue = this.#createQueue(false);
    this.#logQueue = this.#createQueue(true);
    this.leader = new LeaseLeader(dependencies);
  }

  /** Renews a lease and resolves to its TTL in seconds. Rejects if the lease does not exist. */
  async renew(id: bigint): Promise<number> {
    const { clock, lessor, requestTimeoutMs } = this.#dependencies;
    const deadlineMs = clock.now() + requestTimeoutMs;
    let waitsForLog = (lessor.timeToLive(id, 0)?.grantedTtl ?? 0) > maxShortTtl;
    for (;;) {
      const result = await (waitsForLog ? this.#logQueue : this.#promptQueue).add(id, deadlineMs);
      if (result > 0) return result;
      if (result === BatchResult.notFound) throw toStatusError(EtcdErrors.leaseNotFound);
      if (clock.now() >= deadlineMs) throw toStatusError(EtcdErrors.timeout);
      waitsForLog = !waitsForLog;
    }
  }

  times(id: bigint, withKeys: boolean): Promise<LeaseTimes | undefined> {
    const { clock, calls, requestTimeoutMs } = this.#dependencies;
    return this.#callLeader(
      () => this.leader.times(id, withKeys),
      (urls, timeoutMs) =>
        this.#send(() => calls.leaseTimes(urls, id, withKeys, timeoutMs), { isPrompt: !withKeys }),
      clock.now() + requestTimeoutMs,
    );
  }

  /** Answers another member. It never forwards, or two members could pass a batch back and forth. */
  async answer(message: LeaseMessage): Promise<number[]> {
    const { witness, leadership } = this.#dependencies;
    if (message.kind !== "renew") return [witness.answer(message)];
    if (leadership.role !== "leader") throw toStatusError(EtcdErrors.leaderChanged);
    return this.#untilLeaderChanges(this.leader.renew(message.ids, message.waitsForLog));
  }

  #createQueue(waitsForLog: boolean): RenewalQueue {
    return new RenewalQueue(this.#dependencies.clock, (ids, deadlineMs) =>
      this.#callLeader(
        () => this.leader.renew(ids, waitsForLog),
        (urls, timeoutMs) => this.#forward({ kind: "renew", ids, waitsForLog }, urls, timeoutMs),
        deadlineMs,
      ),
    );
  }

  async #forward(batch: RenewalBatch, urls: readonly string[], timeoutMs: number) {
    const { calls, raw } = this.#dependencies;
    const { term } = raw;
    if (term !== this.#termWithoutBatches) {
      const request = () => calls.sendLeaseMessage(urls, batch, timeoutMs);
      const results = await this.#send(request, { isPrompt: !batch.waitsForLog });
      if (results) return results;
      this.#termWithoutBatches = term;
    }
    return mapConcurrently(batch.ids, maxSingleRenewals, (id) =>
      calls.renewLease(urls, id, timeoutMs).catch((error: StatusError) => {
        if (error.code === EtcdErrors.leaseNotFound.code) return BatchResult.notFound;
        throw error;
      }),
    );
  }

  /**
   * Sends copies of a request whose prompt answer is overdue, because a short partition may have cost
   * it its connection. The first answer counts, in case the leader is merely slow, and a copy that fails
   * changes nothing.
   */
  #send<T>(request: () => Promise<T>, { isPrompt }: { readonly isPrompt: boolean }): Promise<T> {
    if (!isPrompt) return request();
    const { clock, confirmMs } = this.#dependencies;
    const { promise, resolve, reject } = withResolvers<T>();
    const copies = repeat(clock, confirmMs / 2, () => void request().then(resolve, () => {}));
    request().then(resolve, reject);
    return this.#untilLeaderChanges(promise).finally(() => copies.cancel());
  }

  /**
   * Rejects as soon as the leader changes. Otherwise a hung leader, or this member's hung disk, could
   * hold the request until the lease has expired.
   */
  #untilLeaderChanges<T>(answer: Promise<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      const stop = this.#dependencies.leadership.onChange(() =>
        reject(toStatusError(EtcdErrors.leaderChanged)),
      );
      answer.then(resolve, reject).finally(stop);
    });
  }

  async #callLeader<T>(
    local: () => Promise<T>,
    remote: (urls: readonly string[], timeoutMs: number) => Promise<T>,
    deadlineMs: number,
  ): Promise<T> {
    const { clock, leadership, membership } = this.#dependencies;
    for (;;) {
      const leftMs = deadlineMs - clock.now();
      if (leftMs <= 0) throw toStatusError(EtcdErrors.timeout);
      try {
        if (leadership.role === "leader") return await this.#untilLeaderChanges(local());
        const urls = membership.get(leadership.leader)?.peerURLs ?? [];
        if (urls.length > 0) return await this.#untilLeaderChanges(remote(urls, leftMs));
      } catch (error) {
        if (!isRetryable(error)) throw error;
      }
      await leadership.changed(Math.min(retryMs, leftMs));
    }
  }
}

/**
 * Errors that are worth retrying: the leader changed, is unreachable, or cannot accept proposals at
 * the moment.
 */
const retryableErrors = [
  EtcdErrors.leaderChanged,
  EtcdErrors.noLeader,
  EtcdErrors.notLeader,
  EtcdErrors.noSpace,
  EtcdErrors.tooManyRequests,
  outOfService,
];

function isRetryable(error: unknown): boolean {
  return error instanceof StatusError && retryableErrors.some((known) => isEtcdError(error, known));
}
