// Implements --compact-when-full: keeps history from filling the quota, the disk or, for a member
// without a disk, the process's memory.
//
// It compacts the older half of the retained revisions, in two situations:
//
// 1. In the background, once the store is nearly full, and again whenever a quarter of the remaining
//    space has been used. The size of the history is unknown, and this rule needs no estimate of it.
//    If a compaction frees little, the next ones follow ever more closely. If live data is what grows,
//    the recent history still survives for watchers and paged reads.
// 2. While writes are held. A write that does not fit waits here instead of being refused, and so do
//    the writes behind it, which keeps their order. The history is halved until it fits.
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
import { type Alarm, AlarmType } from "../apply/alarm-set.ts";
import { CommandField } from "../apply/command-field.ts";
import { costOf, Quota } from "../apply/quota.ts";
import type { StateMachine } from "../apply/state-machine.ts";
import type { DiskHeadroom } from "../disk/disk-headroom.ts";
import type { Proposer } from "../loop/proposals.ts";
import type { Replication } from "../loop/replication.ts";
import type { Membership } from "../membership/membership.ts";

export interface SpaceReclaimerOptions {
  readonly memberId: bigint;
  readonly quotaBytes: number;
  /** These limit the writes that are held while space is being reclaimed. */
  readonly maxPendingProposals: number;
  readonly maxPendingBytes: number;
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
  whenCompacted(): Promise<void>;
  defragment(): Promise<void>;
}

type Write = Parameters<Replication["propose"]>;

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

const writeFields: ReadonlySet<CommandField> = new Set([
  CommandField.put,
  CommandField.deleteRange,
  CommandField.txn,
  CommandField.leaseGrant,
  CommandField.leaseRevoke,
]);

export class SpaceReclaimer {
  readonly #replica: Reclaimable;
  readonly #options: SpaceReclaimerOptions;
  readonly #dependencies: SpaceReclaimerDependencies;
  readonly #quota: Quota;
  /** Bounded like the pending proposals. Further writes fail with "too many requests". */
  #held: { readonly write: Write; readonly deadlineMs: number }[] = [];
  #heldBytes = 0;
  /** The proposer of the write that was released last, since the current step began. */
  #released: Proposer | undefined;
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

  /** Returns true if the write has to wait. It is then proposed again later, or failed. */
  holds(...[field, proposer, message, start, end, principal]: Write): boolean {
    if (!proposer || !writeFields.has(field) || this.#dependencies.store.unapplied) return false;
    if (this.#held.length === 0 && this.#fits(field, message, start, end)) return false;
    const { maxPendingProposals, maxPendingBytes } = this.#options;
    if (this.#held.length >= maxPendingProposals || this.#heldBytes >= maxPendingBytes) {
      proposer.fail(EtcdErrors.tooManyRequests.code, EtcdErrors.tooManyRequests.message);
      return true;
    }
    const copy = Buffer.from(message.subarray(start, end));
    const deadlineMs = this.#dependencies.clock.now() + maxHoldMs;
    this.#held.push({ write: [field, proposer, copy, 0, copy.length, principal], deadlineMs });
    this.#heldBytes += copy.length;
    void this.#run(0);
    return true;
  }

  tick(): void {
    const { store, headroom } = this.#dependencies;
    // A long step frees space well before it ends.
    if (this.#held.length > 0) this.#release(undefined);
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
    if (isDue || this.#ownAlarm()) void this.#run(isDue ? this.#middleRevision : 0);
  }

  /** Fails the held writes. */
  stop(): void {
    this.#release(EtcdErrors.stopped);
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
  async #run(goalRevision: number): Promise<void> {
    if (this.#isRunning) return;
    this.#isRunning = true;
    const { store } = this.#dependencies;
    let goal = goalRevision;
    for (let stride = firstStepRevisions; ; stride *= 2) {
      const limit = this.#held.length > 0 ? Number.POSITIVE_INFINITY : goal;
      const verdict = await this.#step(Math.min(limit, store.compactRevision + stride)).catch(
        (error: unknown) => (error instanceof StatusError ? error : EtcdErrors.noSpace),
      );
      this.#release(verdict);
      // A step that can do nothing must not keep the event loop from running.
      await new Promise((resolve) => setImmediate(resolve));
      if (verdict || store.unapplied || store.compactRevision >= goal) goal = 0;
      if (goal === 0 && this.#held.length === 0) break;
    }
    this.#floorBytes = this.#quota.usedBytes;
    this.#isRunning = false;
  }

  /** Resolves to the error for writes that still do not fit, or to undefined if another step may help. */
  async #step(maxRevision: number): Promise<EtcdError | undefined> {
    const { store, headroom, clock, logger } = this.#dependencies;
    const replica = this.#replica;
    this.#released = undefined;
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
    const next = this.#held[0]?.write[2];
    if (next && !headroom.hasRoom(next.length) && inUseBytes < (1 - minGarbageShare) * totalBytes) {
      // A failure leaves the disk full, which is what the write then reports.
      await replica.defragment().catch(() => {});
      await delay(clock, removalMs);
      await headroom.measure();
    }
    const hasHistory =
      store.compactRevision < store.currentRevision || store.pendingCompactions > 0;
    return hasHistory || this.#released ? undefined : EtcdErrors.noSpace;
  }

  /** Proposes the held writes in order. One that does not fit fails with `verdict`, or keeps waiting. */
  #release(verdict: EtcdError | undefined): void {
    const { clock, headroom } = this.#dependencies;
    // `holds` lets a write that fits pass only while the queue is empty.
    const held = this.#held.splice(0);
    for (const [at, { write, deadlineMs }] of held.entries()) {
      const [field, proposer, message, start, end] = write;
      const isLate = proposer?.cancelled || clock.now() >= deadlineMs;
      const error = isLate ? EtcdErrors.timeout : verdict;
      if (!isLate && this.#fits(field, message, start, end)) {
        this.#released = proposer;
        this.#replica.propose(...write);
      } else if (error) {
        if (error === EtcdErrors.noSpace && !headroom.hasRoom(end)) headroom.onRefused();
        proposer?.fail(error.code, error.message);
      } else {
        this.#held = [...held.slice(at), ...this.#held];
        return;
      }
      this.#heldBytes -= end;
    }
  }
}
