// Background work that a member runs in bounded steps between commands: flushing the memtable,
// releasing the WAL behind each flush, compacting history and expiring leases.

import { LowPrioritySlicer } from "../../../io/time/low-priority-slicer.ts";
import { EtcdErrors, toStatusError } from "../../../wire/errors.ts";
import { AlarmRequest } from "../../../wire/generated/rpc.ts";
import type { Store } from "../../mvcc/store.ts";
import type { WatchHub } from "../../mvcc/watch/watch-hub.ts";
import { WalRefusedError } from "../../wal/errors.ts";
import { AlarmType } from "../apply/alarm-set.ts";
import { CommandField } from "../apply/command-field.ts";
import type { StateMachine } from "../apply/state-machine.ts";
import type { DamageContainment } from "../damage/damage-containment.ts";
import { DiskHealth } from "../disk/disk-health.ts";
import { ExpiryBurstDetector } from "../leases/expiry-burst-detector.ts";
import { LeaseExpirer, type LeaseExpirerDependencies } from "../leases/lease-expirer.ts";
import type { Replication } from "../loop/replication.ts";
import type { WatchDelivery } from "../loop/watch-delivery.ts";
import { encodeConfState } from "../membership/conf-state.ts";
import type { SnapshotExchange } from "../state-transfer/snapshot-exchange.ts";
import { CompactionPacer, type PacerOptions } from "./compaction-pacer.ts";
import { LogRelease, type LogReleaseDependencies } from "./log-release.ts";
import {
  type Reclaimable,
  SpaceReclaimer,
  type SpaceReclaimerDependencies,
  type SpaceReclaimerOptions,
} from "./space-reclaimer.ts";

export interface HousekeepingOptions extends PacerOptions, SpaceReclaimerOptions {
  /** Compacts the oldest history instead of refusing writes. See space-reclaimer.ts. */
  readonly compactsWhenFull?: boolean;
  /** A flush is due once this many changes, or `flushBytes` of them, have accumulated. */
  readonly flushChanges: number;
  readonly flushBytes: number;
  /** Minimum time between flushes while the unflushed changes are below those thresholds. */
  readonly flushDelayMs: number;
  /** Number of applied entries between two snapshot records in the WAL. */
  readonly snapshotCount: number;
}

export interface HousekeepingDependencies
  extends LeaseExpirerDependencies,
    LogReleaseDependencies,
    SpaceReclaimerDependencies {
  readonly stateMachine: StateMachine;
  readonly watchHub: WatchHub;
  readonly delivery: WatchDelivery;
  readonly snapshots: SnapshotExchange;
  readonly containment: DamageContainment;
}

/**
 * Number of unflushed keys that triggers a flush. Flushing this many takes about 6 ms on the main
 * thread.
 */
const maxFlushKeys = 4000;
/**
 * While keys keep changing, a small batch waits for up to this many flush delays. The size limits
 * bound the time to restart, so this only bounds the age of the changes that the WAL alone holds.
 */
const maxFlushDelays = 60;
/** The wait is shorter if it keeps segments of the WAL from being released. */
const maxReleaseDelays = 10;
/** A routine flush that follows the previous one by this long runs at a low priority. */
const minQuietMs = 5000;
const maxLowPriorityMs = 2000;

export class Housekeeping {
  readonly disk: DiskHealth;
  readonly reclaimer: SpaceReclaimer | undefined;
  readonly #replica: Replication;
  readonly #options: HousekeepingOptions;
  readonly #dependencies: HousekeepingDependencies;
  readonly #logRelease: LogRelease;
  readonly #store: Store;
  readonly #leases: LeaseExpirer;
  readonly #expiryBurst: ExpiryBurstDetector;
  #flushing: Promise<void> | undefined;
  /** True if a flush was postponed because a long command had a transaction open. */
  #isFlushPostponed = false;
  #flushedMs = Number.NEGATIVE_INFINITY;
  /** The flush in progress has a low priority until this time. */
  #lowPriorityEndMs = 0;
  /**
   * This member's position among the voters, from 0 to 4. Each position flushes a little earlier than
   * the one before it, so that flushes rarely slow a whole quorum at once.
   */
  #rank = 0;
  /** The store's revision at the last tick, and the time of the tick that first saw it. */
  #seenRevision = 0;
  #changedMs = 0;
  #compactRevision: number;
  readonly #compaction: CompactionPacer;
  #noSpaceRaised = false;
  #stopped = false;

  constructor(
    replica: Reclaimable,
    options: HousekeepingOptions,
    dependencies: HousekeepingDependencies,
  ) {
    this.disk = new DiskHealth(dependencies);
    if (options.compactsWhenFull)
      this.reclaimer = new SpaceReclaimer(replica, options, dependencies);
    this.#replica = replica;
    this.#options = options;
    this.#dependencies = dependencies;
    this.#logRelease = new LogRelease(options, {
      ...dependencies,
      keepsForSalvage: () => dependencies.containment.damage !== undefined && !this.disk.fullDisk,
    });
    this.#store = dependencies.store;
    this.#compactRevision = dependencies.store.compactRevision;
    this.#leases = new LeaseExpirer(replica, dependencies);
    this.#expiryBurst = new ExpiryBurstDetector(options, dependencies);
    this.#compaction = new CompactionPacer(options, dependencies);
    this.#compaction.onFailed = (error) => this.#onCompactionFailed(error);
    dependencies.metrics.pauses.backgroundJob = () => {
      if (this.#flushing) return "flush";
      const isMerging = (this.#store.backend.compactionState ?? "idle") !== "idle";
      return isMerging || this.#compaction.isRunning ? "compaction" : "none";
    };
    this.#store.runSteps = async (steps) => {
      const pace = new LowPrioritySlicer(dependencies.clock, () => this.#mayFlushSleep());
      const batch = await pace.run(steps, () => this.#store.prefetcher.whenResponsive());
      batch.pace = pace;
      return batch;
    };
  }

  start(): void {
    this.#compaction.begin();
  }

  /** Called after every batch of applied commands. */
  afterApply(): void {
    if (this.#store.unapplied) return;
    this.#leases.run();
    this.#expiryBurst.afterApply();
    // After a failed flush only `tick` retries, so that a failing disk is not retried after every
    // batch.
    const isDue = this.#isOverFlushThreshold() && !this.disk.hasFlushFailed;
    const isBlockingApply = this.#store.isBacklogged && !this.disk.hasFlushFailed;
    if (this.#isFlushPostponed || isBlockingApply) this.#flush();
    else if (isDue && !this.#expiryBurst.postponesFlush) this.#flushRoutinely();
    if (this.#store.compactRevision !== this.#compactRevision) {
      this.#compactRevision = this.#store.compactRevision;
      this.#dependencies.watchHub.history.onCompacted?.(this.#compactRevision);
      this.#compaction.begin();
      // A compaction starts only after it has been flushed. Until it finishes, members' hashes at
      // its revision can differ, so flush now, or at the first tick after a flush in progress.
      this.#flushedMs = Number.NEGATIVE_INFINITY;
      this.#flush();
    }
  }

  /** Called once per flush interval. A follower may skip up to four calls (see loop/ticker.ts). */
  tick(): void {
    this.#dependencies.headroom.tick();
    this.disk.tick();
    this.reclaimer?.tick();
    if (this.#store.unapplied) return;
    const isReleaseDue = this.#logRelease.isDue(this.#replica.appliedIndex);
    const hasWork = this.#store.isDirty || isReleaseDue;
    const maxDelays = isReleaseDue ? maxReleaseDelays : maxFlushDelays;
    const isDue = (hasWork && this.#isFlushDue(maxDelays)) || this.#isLogLong();
    if (this.disk.hasFlushFailed) this.#flush();
    else if (isDue && !this.#expiryBurst.postponesFlush) this.#flushRoutinely();
    this.#dependencies.snapshots.removeObsolete();
    this.#leases.run();
  }

  /**
   * Returns true if enough changes or enough time have accumulated for a flush. The WAL already
   * makes changes durable, so a flush can wait. Fewer flushes pack better, and each one costs syncs
   * that delay WAL writes.
   */
  #isFlushDue(maxDelays: number): boolean {
    if (this.#isOverFlushThreshold()) return true;
    const { flushDelayMs } = this.#options;
    const nowMs = this.#dependencies.clock.now();
    if (this.#store.currentRevision !== this.#seenRevision) {
      this.#seenRevision = this.#store.currentRevision;
      this.#changedMs = nowMs;
    }
    const isQuiet = nowMs - this.#changedMs >= flushDelayMs;
    return nowMs - this.#flushedMs >= (isQuiet ? 1 : maxDelays - this.#rank) * flushDelayMs;
  }

  #isOverFlushThreshold(): boolean {
    const { pendingChanges, pendingKeys, memtableBytes } = this.#store;
    const { flushChanges, flushBytes } = this.#options;
    const share = 1 - this.#rank / 32;
    return (
      pendingKeys >= share * maxFlushKeys ||
      pendingChanges >= share * flushChanges ||
      memtableBytes > share * flushBytes
    );
  }

  /** Stops all background work and flushes the remaining changes. */
  async stop(): Promise<void> {
    this.#stopped = true;
    this.reclaimer?.stop();
    this.#compaction.stop();
    this.#dependencies.delivery.stop();
    await this.#flushing;
    if (!this.#store.isDirty || this.#store.openTxn || this.#store.unapplied) return;
    // A failed flush must not prevent shutdown. The WAL still holds every change.
    try {
      await this.#store.flush(this.#replica.appliedIndex);
    } catch (error) {
      this.disk.onFlushFailed(error);
    }
  }

  /**
   * Returns true if many entries were applied since the last flush. Commands that change nothing
   * leave the store clean, but they must not grow the WAL without bound.
   */
  #isLogLong(): boolean {
    const { appliedIndex } = this.#replica;
    return appliedIndex - this.#store.consistentIndex >= this.#options.snapshotCount;
  }

  /** Proposes a NOSPACE alarm for this member, unless that proposal is already in flight. */
  raiseNoSpace(): void {
    if (this.#noSpaceRaised) return;
    this.#noSpaceRaised = true;
    const request = AlarmRequest.fromPartial({
      action: 1,
      memberID: this.#replica.memberId,
      alarm: AlarmType.noSpace,
    });
    const done = () => {
      this.#noSpaceRaised = false;
    };
    this.#replica
      .proposeAsync(CommandField.alarm, AlarmRequest.encode(request).finish())
      .then(() => {
        const logger = this.#dependencies.logger.named("node/housekeeping");
        const hint = "`portal du` shows what fills the store";
        logger.warn("the quota is exceeded; raised the NOSPACE alarm", { hint });
      })
      .then(done, done);
  }

  #flushRoutinely(): void {
    if (this.#flushing) return;
    const nowMs = this.#dependencies.clock.now();
    this.#flush(nowMs - this.#flushedMs >= minQuietMs ? nowMs + maxLowPriorityMs : 0);
  }

  /** A flush speeds up as soon as another operation waits for it, or a burst of writes begins. */
  #mayFlushSleep(): boolean {
    if (this.#dependencies.clock.now() >= this.#lowPriorityEndMs || this.#stopped) return false;
    const { pendingFlushes, memtableBytes } = this.#store;
    return pendingFlushes === 1 && memtableBytes < 1.5 * this.#options.flushBytes;
  }

  #flush(lowPriorityEndMs = 0): void {
    this.#lowPriorityEndMs = lowPriorityEndMs;
    this.#isFlushPostponed = this.#store.openTxn !== undefined;
    if (this.#flushing || this.#stopped || this.#isFlushPostponed) return;
    this.#flushing = this.#flushNow().finally(() => {
      this.#flushing = undefined;
    });
  }

  async #flushNow(): Promise<void> {
    const { clock, metrics, stateMachine } = this.#dependencies;
    const { appliedTerm: term, confState } = stateMachine;
    const index = this.#replica.appliedIndex;
    const startedMs = clock.now();
    this.#flushedMs = startedMs;
    this.#rank = confState.voters.filter((id) => id < this.#options.memberId).length % 5;
    try {
      await this.#store.flush(index);
      metrics.backendCommitSeconds.observe((clock.now() - startedMs) / 1000);
      await this.#logRelease.onFlushed({ index, term, confState: encodeConfState(confState) });
    } catch (error) {
      if (!(error instanceof WalRefusedError)) {
        // No data is lost. The changes stay in the WAL and in the memtable, and the next tick
        // retries.
        this.disk.onFlushFailed(error);
        if (this.#compaction.isRunning) this.#onCompactionFailed(error);
        if (this.disk.isDatabaseFull) await this.#logRelease.onFull(this.#store.consistentIndex);
        return;
      }
      this.disk.onLogRefused(error);
    }
    this.disk.onFlushed();
  }

  #onCompactionFailed(error: unknown): void {
    if (this.disk.onCompactionFailed(error))
      this.#compaction.rejectWaiters(toStatusError(EtcdErrors.noSpace));
  }

  /**
   * Resolves when all compactions requested so far have finished and been flushed. Rejects if a full
   * disk blocks them. They then continue when there is space.
   */
  async whenCompacted(): Promise<void> {
    const { compactRevision } = this.#store;
    // A flush in progress may have begun before the request, and would keep the next from starting.
    this.#lowPriorityEndMs = 0;
    await this.#flushing;
    if (this.#compaction.isRunning) {
      // A compaction starts only after it has been flushed.
      this.#flush();
      await this.#compaction.whenDone(compactRevision);
    }
    const { compactionDamage } = this.#dependencies.containment;
    if (compactionDamage) throw compactionDamage;
    await this.#flushing;
    this.#flush();
    await this.#flushing;
  }
}
