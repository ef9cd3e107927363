// Connects a replica to its service state (service/service-state.ts). It supplies the symptoms, and
// acts on the verdict: it settles the requests in flight.
//
// A request that no other member has seen is refused, so that its client repeats it elsewhere. A write
// that is already in the cluster's log must not be repeated. If this member has received its entry,
// it applies the entry from memory once a quorum has it on disk, and answers as usual. The fate of
// any other write is unknown, and it times out early.

import { type EtcdError, EtcdErrors, outOfService } from "../../../wire/errors.ts";
import { type DiskHealth, hungDiskError } from "../disk/disk-health.ts";
import type { Proposer } from "../loop/proposals.ts";
import { ServiceState, type Symptoms } from "../service/service-state.ts";
import type { Pipeline } from "./pipeline.ts";
import type { Replica } from "./replica.ts";
import type { ReplicaDependencies, ReplicaOptions } from "./replica-options.ts";
import { maxWaitingFlushes } from "./write-admission.ts";

/** The parts of the replica that are observed and controlled. */
export interface ServiceControlHost {
  readonly replica: Pick<Replica, "isReady">;
  readonly pipeline: Pipeline;
  readonly disk: DiskHealth;
}

/** The age at which a write in doubt times out, in election timeouts of at least one second. */
const timeoutsInDoubt = 2.2;
/**
 * If the whole network fails, every member is cut off. This delay makes the 100 attempts of etcd's
 * client outlast the time for which its call would otherwise have waited.
 */
const cutOffRefusalMs = 75;

export class ServiceControl {
  readonly state: ServiceState;
  readonly #options: ReplicaOptions;
  readonly #dependencies: ReplicaDependencies;
  readonly #host: ServiceControlHost;

  constructor(
    options: ReplicaOptions,
    dependencies: ReplicaDependencies,
    host: ServiceControlHost,
  ) {
    this.#options = options;
    this.#dependencies = dependencies;
    this.#host = host;
    this.state = new ServiceState(options, { ...dependencies, symptoms: () => this.#symptoms() });
    this.state.subscribe(() => {
      this.#settleRequests();
      host.pipeline.loop.queueRun();
    });
  }

  /** Called after each tick of the Raft core. The caller must run the loop afterwards. */
  tick(): void {
    this.state.tick();
    this.#settleRequests();
  }

  /** Returns the error for a request that could only time out, so that its client tries another member. */
  refusal(): EtcdError | undefined {
    if (this.state.sendsAway) return outOfService;
    if (!this.#isStuck()) return undefined;
    this.state.review();
    return this.state.sendsAway ? outOfService : hungDiskError;
  }

  /** Fails a request that has just arrived. */
  refuse(call: Pick<Proposer, "fail">, error: EtcdError): void {
    const fail = () => call.fail(error.code, error.message);
    if (error !== outOfService || this.state.fault !== "cutOff") fail();
    else this.#dependencies.clock.setTimer(cutOffRefusalMs, fail);
  }

  #isStuck(): boolean {
    const { diskMonitor, store } = this.#dependencies;
    return (
      diskMonitor.state === "hung" && (this.#host.pipeline.loop.isLogBehind || store.isBacklogged)
    );
  }

  /** Returns true if `WriteAdmission` refuses writes for a fault of the disk, and not for mere load. */
  #isUnflushed(): boolean {
    const { diskMonitor, store } = this.#dependencies;
    const maxBytes = this.#options.flushBytes * maxWaitingFlushes;
    if (this.#host.disk.hasFlushFailed)
      return store.memtableBytes > Math.min(maxBytes, store.maxBacklogBytes / 2);
    return diskMonitor.state === "hung" && store.memtableBytes > maxBytes;
  }

  #symptoms(): Symptoms {
    const { clock, containment, headroom } = this.#dependencies;
    const { replica, pipeline, disk } = this.#host;
    const { applier, proposals, reads, loop } = pipeline;
    return {
      isReady: replica.isReady,
      appliedIndex: applier.index,
      spareBytes: headroom.spareBytes,
      waitMs: clock.now() - Math.min(proposals.oldestMs, reads.oldestMs),
      lastWriteMs: loop.lastWriteMs,
      isDamaged: containment.damage !== undefined,
      isFull: disk.fullDisk !== undefined || loop.isLogFull,
      isBlocked: containment.stall !== undefined || loop.isLogFull,
      isStuck: this.#isStuck(),
      isUnflushed: this.#isUnflushed(),
    };
  }

  #settleRequests(): void {
    const { raw, clock, store, diskMonitor } = this.#dependencies;
    const { writes, proposals, reads, applier } = this.#host.pipeline;
    const { sendsAway } = this.state;
    if (sendsAway) {
      writes.failWaiting(outOfService);
      proposals.failUnsent(outOfService);
      reads.failOlderThan(Number.POSITIVE_INFINITY, () => outOfService);
    }
    // An applier that is merely busy will answer, and its caller is better off with a late result.
    if (sendsAway && (applier.isIdle || store.isBacklogged || this.state.fault === "hung")) {
      const startedMs = clock.now() - timeoutsInDoubt * diskMonitor.slowMs;
      proposals.failOlderThan(startedMs, () => EtcdErrors.timeout);
    }
    raw.applyUnwritten(sendsAway && proposals.pending > 0);
  }
}
