// Connects a replica to its service state (service/service-state.ts). It supplies the symptoms, and
// acts on the verdict: it settles the requests in flight.
//
// A request that no other member has seen is refused if its client repeats it elsewhere. A write that is
// already in the cluster's log must not be repeated, so it waits for its outcome or the request timeout.
// If this member has received its entry, it applies the entry from memory once a quorum has it on disk,
// and answers as usual. Later writes wait for the disk, because the database cannot be flushed while it
// is ahead of the WAL.

import { type EtcdError, outOfService } from "../../../wire/errors.ts";
import { countedAttempts, repetitionOf } from "../../../wire/repeated-calls.ts";
import type { DiskHealth } from "../disk/disk-health.ts";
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

export class ServiceControl {
  readonly state: ServiceState;
  readonly #options: ReplicaOptions;
  readonly #dependencies: ReplicaDependencies;
  readonly #host: ServiceControlHost;
  #sendsAwaySinceMs: number | undefined;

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

  /** True if this member is on its way to the leader's commit index, however slowly. */
  get isCatchingUp(): boolean {
    const isHeldUp = this.#isStuck() || this.#host.pipeline.loop.isLogFull;
    return !isHeldUp && this.#dependencies.raw.leader !== 0n;
  }

  /**
   * Fails a request that has just arrived. etcd's client may know no other member, so its attempts must
   * outlast the time for which its call would have waited on etcd.
   */
  refuse(call: Omit<Proposer, "reply">, error: EtcdError): void {
    const fail = () => call.fail(error.code, error.message);
    const couldWait = error === outOfService && this.state.refused === "repeated";
    if (!couldWait || repetitionOf(call) !== "counted") fail();
    else this.#dependencies.clock.setTimer(this.#options.requestTimeoutMs / countedAttempts, fail);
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
    const { raw, clock } = this.#dependencies;
    const { writes, proposals, reads } = this.#host.pipeline;
    const { sendsAway, refuses } = this.state;
    if (sendsAway) {
      writes.failWaiting(refuses, outOfService);
      proposals.failUnsent(refuses, outOfService);
      reads.failWhere(refuses, outOfService);
    }
    const sinceMs = sendsAway ? (this.#sendsAwaySinceMs ?? clock.now()) : undefined;
    this.#sendsAwaySinceMs = sinceMs;
    raw.applyUnwritten(sinceMs !== undefined && proposals.hasPendingSince(sinceMs));
  }
}
