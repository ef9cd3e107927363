// Offers a replica's database to damaged and lagging peers. It is streamed from a pinned version, so
// it needs no disk space, and neither a leader nor a published member. A damaged replica offers only
// the readable parts of its history.

import { anySignal, listenForAbort, orAborted } from "../../../base/async/abort.ts";
import type { Logger } from "../../../base/log/logger.ts";
import { Status, StatusError } from "../../../base/status.ts";
import type { DiskMonitor } from "../../../io/disk/disk-monitor.ts";
import type { Clock } from "../../../io/time/clock.ts";
import { delay } from "../../../io/time/delay.ts";
import type { Store } from "../../mvcc/store.ts";
import { readMetadata } from "../../mvcc/tables/meta-table.ts";
import type { DatabaseOffer, DatabaseRequest } from "../../peer/types.ts";
import type { RawNode } from "../../raft/raw-node.ts";
import { AlarmType } from "../apply/alarm-set.ts";
import type { StateMachine } from "../apply/state-machine.ts";
import type { DamageContainment } from "../damage/damage-containment.ts";
import type { CatchUps } from "../log/catch-ups.ts";
import type { RaftLoop } from "../loop/raft-loop.ts";
import type { Replication } from "../loop/replication.ts";
import type { Membership } from "../membership/membership.ts";
import type { MemberMetrics } from "../metrics/member-metrics.ts";
import { offerHistory } from "./history-exchange.ts";
import { damagedToo, unavailable } from "./unavailable.ts";

export interface DonorDependencies {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly metrics: MemberMetrics;
  readonly diskMonitor: DiskMonitor;
  readonly raw: RawNode;
  readonly catchUps: CatchUps;
  readonly store: Store;
  readonly membership: Membership;
  readonly stateMachine: StateMachine;
  readonly containment: DamageContainment;
}

const applyPollMs = 10;

export class Donor {
  /** The revision at which this member last had the majority's hash under a CORRUPT alarm. */
  verifiedRevision: number | undefined;
  readonly #replica: Replication;
  readonly #loop: RaftLoop;
  readonly #dependencies: DonorDependencies;
  /** A peer's new request aborts its previous transfer. */
  readonly #transfers = new Map<bigint, AbortController>();
  #closing = new AbortController();

  constructor(replica: Replication, loop: RaftLoop, dependencies: DonorDependencies) {
    this.#replica = replica;
    this.#loop = loop;
    this.#dependencies = dependencies;
  }

  /** Aborts when the present database is about to be closed. */
  get databaseClosed(): AbortSignal {
    return this.#closing.signal;
  }

  /** Implements `TransportHandler.offerDatabase`. */
  async offer(request: DatabaseRequest, ended: AbortSignal): Promise<DatabaseOffer> {
    const { store, membership, catchUps, logger, raw, clock, metrics } = this.#dependencies;
    const { memberId, clusterId } = request;
    if (clusterId !== this.#replica.clusterId || !membership.get(memberId))
      throw new StatusError(Status.PERMISSION_DENIED, "it does not know this member");
    if (!request.isInvited) catchUps.onRepairing(memberId);
    this.#loop.withCore((raw) => raw.learnCommit(request.committed));
    // An invited member can use only a database that has applied the invitation's index.
    const wanted = request.isInvited ? Math.min(request.committed.index, raw.commit) : 0;
    while (raw.applied < wanted && !ended.aborted) await delay(clock, applyPollMs, ended);
    this.#checkHealthy(request);
    if (request.isProbe) return this.#describe(this.#replica.appliedIndex, noChunks());
    const transfer = new AbortController();
    this.#transfers.get(memberId)?.abort(unavailable("a later request replaced this one"));
    this.#transfers.set(memberId, transfer);
    const { signal } = anySignal([ended, transfer.signal]);
    while (store.openTxn) await orAborted(store.whenTxnEnded(), signal);
    this.#checkHealthy(request);
    const { history } = request;
    // Most requests for history are for old revisions, and must not cost a flush each.
    const isFlushed = history && Math.max(history.main, history.compactRevision) <= this.#flushed();
    // A donor with a full disk can still offer what it flushed earlier.
    if (!isFlushed) await store.flush(this.#replica.appliedIndex).catch(() => {});
    signal.throwIfAborted();
    const snapshot = store.snapshot();
    if (history) return offerHistory(snapshot, history, { clock, signal });
    const startedMs = clock.now();
    listenForAbort(signal, () => {
      snapshot.close();
      metrics.databaseFileSeconds.observe((clock.now() - startedMs) / 1000);
    });
    const chunks = snapshot.streamDelta?.(request.held ?? {}, signal);
    if (!chunks) throw new StatusError(Status.UNIMPLEMENTED, "it keeps its data in memory");
    const fields = { "remote-peer-id": memberId.toString(16) };
    logger.named("repair/database").info("sending the database to a member", fields);
    return this.#describe(store.consistentIndex, chunks);
  }

  /** Ends all transfers, because the database is about to be closed. */
  abortAll(): void {
    for (const transfer of this.#transfers.values())
      transfer.abort(unavailable("it has closed its database"));
    this.#transfers.clear();
    this.#closing.abort(unavailable("the database was closed"));
    this.#closing = new AbortController();
  }

  #flushed(): number {
    return readMetadata(this.#dependencies.store.backend).revision;
  }

  #checkHealthy({ history }: DatabaseRequest): void {
    const { memberId, isStopped } = this.#replica;
    const { store, diskMonitor } = this.#dependencies;
    if (isStopped) throw unavailable("it is stopping");
    if (this.#dependencies.containment.damage && !history) throw damagedToo();
    if (diskMonitor.state === "hung") throw unavailable("its disk hangs");
    // The periodic check names a follower even if the leader is the member that differs.
    const isVerified = this.verifiedRevision === store.currentRevision;
    const alarms = this.#dependencies.stateMachine.alarms.list(AlarmType.corrupt);
    if (alarms.some((alarm) => alarm.memberId === memberId || !isVerified))
      throw unavailable("it is under a CORRUPT alarm");
  }

  #describe(index: number, chunks: DatabaseOffer["chunks"]): DatabaseOffer {
    const { raftTerm, isLeader } = this.#replica;
    const { store } = this.#dependencies;
    return { index, raftTerm, isLeader, sizeBytes: store.size().totalBytes, chunks };
  }
}

async function* noChunks(): AsyncGenerator<Uint8Array> {}
