// Implements --compact-when-full: keeps history from filling the quota, the disk or, for a member
// without a disk, the process's memory.
//
// It compacts the older half of the retained revisions, in two situations:
//
// 1. In the background, once the store is nearly full, and again whenever a quarter of the remaining
//    space has been used. The size of the history is unknown, and this rule needs no estimate of it.
//    If a compaction frees little, the next ones follow ever more closely. If live data is what grows,
//    the recent history still survives for watchers and paged reads.
// 2. While writes wait for space in their queues (admission/write-queues.ts). The history is halved until
//    they fit. All later writes wait too, because they would otherwise take the space and add history.
//
// Invariant: a write is refused for lack of space only after all history is gone, or if compaction
// fails. The refusal raises no alarm, so deleting keys is all that the next write needs. The alarms
// that this class clears come from a run without the flag.
//
// Compactions go through the log, so each member of a cluster may propose them for its own limits.

import type { Logger } from "../../../base/log/logger.ts";
import { StatusError } from "../../../base/status.ts";
import type { Clock } from "../../../io/time/clock.ts";
import { delay } from "../../../io/time/delay.ts";
import { type EtcdError, EtcdErrors, isEtcdError } from "../../../wire/errors.ts";
import { AlarmRequest, CompactionRequest } from "../../../wire/generated/rpc.ts";
import type { Store } from "../../mvcc/store.ts";
import type { WriteQueues } from "../admission/write-queues.ts";
import { type Alarm, AlarmType } from "../apply/alarm-set.ts";
import { CommandField } from "../apply/command-field.ts";
import { costOf, Quota } from "../apply/quota.ts";
import type { StateMachine } from "../apply/state-machine.ts";
import type { DiskHeadroom } from "../disk/disk-headroom.ts";
import type { Replication } from "../loop/replication.ts";
import type { Membership } from "../membership/membership.ts";

export interface SpaceReclaimerOptions {
  readonly memberId: bigint;
  readonly quotaBytes: number;
}

export interface SpaceReclaimerDependencies {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly store: Store;
  readonly headroom: DiskHeadroom;
  readonly stateMachine: StateMachine;
  readonly membership: Membership;
}

/** A member whose space can be reclaimed. `Replica` describes the methods. */
export interface Reclaimable extends Replication {
  readonly writeQueues: Pick<WriteQueues, "withoutSpace" | "reviewSpace">;
  whenCompacted(): Promise<void>;
  defragment(): Promise<void>;
}

/** Background compactions begin at this share of the quota, or of the space that the disk allows. */
const nearlyFullShare = 0.8;
/** A member without a disk begins to compact at this size, or at this share of the heap limit. */
const maxMemoryBytes = 128 * 1024 * 1024;
const maxHeapShare = 1 / 8;
/**
 * A compaction frees nothing until it has read much of its span. A large one is therefore split into
 * steps that double from this size, so that held writes get room within seconds.
 */
const firstStepRevisions = 100_000;
const maxHoldMs = 30_000;
/** On a full disk, the files are rewritten if at least this share of them is garbage. */
const minGarbageShare = 0.02;
/** Removed files return their space gradually. */
const removalMs = 200;

export class SpaceReclaimer {
  readonly #replica: Reclaimable;
  readonly #options: SpaceReclaimerOptions;
  readonly #dependencies: SpaceReclaimerDependencies;
  readonly #quota: Quota;
  /** True if a write has been let through since the current step began. */
  #hasReleased = false;
  /** The lowest usage since the last step. */
  #floorBytes = 0;
  #isRunning = false;

  constructor(
    replica: Reclaimable,
    options: SpaceReclaimerOptions,
    dependencies: SpaceReclaimerDependencies,
  ) {
    this.#replica = replica;
    this.#options = options;
    this.#dependencies = dependencies;
    this.#quota = new Quota(options.quotaBytes, dependencies.store);
  }

  /** Returns true if a client's command has to wait for space. */
  delays(field: CommandField, message: Uint8Array, start: number, end: number): boolean {
    if (field === CommandField.compaction || this.#dependencies.store.unapplied) return false;
    const waits = this.#isHolding || !this.#fits(field, message, start, end);
    this.#hasReleased ||= !waits;
    return waits;
  }

  tick(): void {
    const { store, headroom } = this.#dependencies;
    // A long step frees space well before it ends.
    this.#release(undefined);
    const { usedBytes, maxBytes } = this.#quota;
    const { totalBytes, inUseBytes } = store.size();
    const limitBytes = Math.min(
      maxBytes,
      usedBytes + totalBytes - inUseBytes + headroom.spareBytes,
    );
    const markBytes = headroom.hasDisk
      ? nearlyFullShare * limitBytes
      : Math.min(nearlyFullShare * limitBytes, maxMemoryBytes, maxHeapShare * store.heapBytes);
    this.#floorBytes = Math.min(this.#floorBytes, usedBytes);
    const growthBytes = Math.max(0, Math.min((limitBytes - this.#floorBytes) / 4, markBytes / 8));
    const isDue = usedBytes > Math.max(markBytes, this.#floorBytes + growthBytes);
    if (isDue || this.#ownAlarm()) void this.run(isDue ? this.#middleRevision : 0);
  }

  /** Fails the held writes. */
  stop(): void {
    this.#release(EtcdErrors.stopped);
  }

  get #isHolding(): boolean {
    return this.#replica.writeQueues.withoutSpace.size > 0;
  }

  get #middleRevision(): number {
    const { compactRevision, currentRevision } = this.#dependencies.store;
    return Math.ceil((Math.max(0, compactRevision) + currentRevision) / 2);
  }

  #fits(field: CommandField, message: Uint8Array, start: number, end: number): boolean {
    const { headroom } = this.#dependencies;
    const hasRoom =
      headroom.hasRoom(end - start) || headroom.isReserved(field, message, start, end);
    if (hasRoom && !this.#ownAlarm()) return this.#quota.fits(field, message, start, end);
    return costOf(field, message, start, end) === 0;
  }

  /** Returns a NOSPACE alarm that no other member would clear. */
  #ownAlarm(): Alarm | undefined {
    const { stateMachine, membership } = this.#dependencies;
    if (!stateMachine.alarms.has(AlarmType.noSpace)) return undefined;
    return stateMachine.alarms
      .list(AlarmType.noSpace)
      .find(({ memberId }) => memberId === this.#options.memberId || !membership.get(memberId));
  }

  /** Runs steps until `goalRevision` is compacted and no write is held. */
  async run(goalRevision: number): Promise<void> {
    if (this.#isRunning) return;
    this.#isRunning = true;
    const { store } = this.#dependencies;
    let goal = goalRevision;
    for (let stride = firstStepRevisions; ; stride *= 2) {
      const limit = this.#isHolding ? Number.POSITIVE_INFINITY : goal;
      const verdict = await this.#step(Math.min(limit, store.compactRevision + stride)).catch(
        (error: unknown) => (error instanceof StatusError ? error : EtcdErrors.noSpace),
      );
      this.#release(verdict);
      // A step that can do nothing must not keep the event loop from running.
      await new Promise((resolve) => setImmediate(resolve));
      if (verdict || store.unapplied || store.compactRevision >= goal) goal = 0;
      if (goal === 0 && !this.#isHolding) break;
    }
    this.#floorBytes = this.#quota.usedBytes;
    this.#isRunning = false;
  }

  /** Resolves to the error for writes that still do not fit, or to undefined if another step may help. */
  async #step(maxRevision: number): Promise<EtcdError | undefined> {
    const { store, headroom, clock, logger } = this.#dependencies;
    const replica = this.#replica;
    this.#hasReleased = false;
    const alarm = this.#ownAlarm();
    if (alarm) {
      const request = { action: 2, memberID: alarm.memberId, alarm: alarm.type } as AlarmRequest;
      await replica.proposeAsync(CommandField.alarm, AlarmRequest.encode(request).finish());
      return undefined;
    }
    await replica.readIndexAsync();
    const request = { revision: Math.min(maxRevision, this.#middleRevision), physical: false };
    const isNew = request.revision > store.compactRevision;
    // With nothing to compact, the proposal only waits for the deletes that may be in flight.
    if (store.pendingCompactions === 0 && (isNew || replica.pendingProposals > 0)) {
      if (isNew) logger.named("node/upkeep").info("compacting to make room", request);
      await replica
        .proposeAsync(CommandField.compaction, CompactionRequest.encode(request).finish())
        .catch((error: unknown) => {
          if (!isEtcdError(error, EtcdErrors.compacted)) throw error;
        });
    }
    if (store.isDirty || store.pendingCompactions > 0) await replica.whenCompacted();
    await headroom.measure();
    const { totalBytes, inUseBytes } = store.size();
    const [next] = replica.writeQueues.withoutSpace;
    const lacksDisk = next && !headroom.hasRoom(next.end - next.start);
    if (lacksDisk && inUseBytes < (1 - minGarbageShare) * totalBytes) {
      // A failure leaves the disk full, which is what the write then reports.
      await replica.defragment().catch(() => {});
      await delay(clock, removalMs);
      await headroom.measure();
    }
    const hasHistory =
      store.compactRevision < store.currentRevision || store.pendingCompactions > 0;
    return hasHistory || this.#hasReleased ? undefined : EtcdErrors.noSpace;
  }

  /** Releases the held writes. One that does not fit fails with `verdict`, or keeps waiting. */
  #release(verdict: EtcdError | undefined): void {
    const { clock, headroom } = this.#dependencies;
    this.#replica.writeQueues.reviewSpace(
      ({ field, message, start, end, cancelled, arrivedMs }) => {
        if (cancelled || clock.now() >= arrivedMs + maxHoldMs) return EtcdErrors.timeout;
        const fits = this.#fits(field, message, start, end);
        this.#hasReleased ||= fits;
        if (fits) return "fits";
        if (verdict === EtcdErrors.noSpace && !headroom.hasRoom(end - start)) headroom.onRefused();
        return verdict ?? "waits";
      },
    );
  }
}
