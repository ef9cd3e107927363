// One running member. It accepts proposals and reads, reports each result once it is applied
// locally, and exposes the member's state to the API. The Raft loop (loop/raft-loop.ts) orders all
// commands, and nothing else applies them.

import { repeat } from "../../../base/async/repeat.ts";
import { StatusError } from "../../../base/status.ts";
import type { Clock, Timer } from "../../../io/time/clock.ts";
import { type EtcdError, EtcdErrors, outOfService, toStatusError } from "../../../wire/errors.ts";
import type { Member, ResponseHeader } from "../../../wire/generated/rpc.ts";
import type { RefusableCall } from "../../../wire/repeated-calls.ts";
import type { AuthInfo } from "../../auth/auth-info.ts";
import type { AuthStore } from "../../auth/auth-store.ts";
import type { Lessor } from "../../lease/lessor.ts";
import type { Store } from "../../mvcc/store.ts";
import type { WatchHub } from "../../mvcc/watch/watch-hub.ts";
import type { PeerHealth } from "../../peer/types.ts";
import type { RawNode } from "../../raft/raw-node.ts";
import type { RaftStatus, SoftState } from "../../raft/ready.ts";
import { WalFullError, type WalRefusedError } from "../../wal/errors.ts";
import type { WriteChecks, WriteQueues } from "../admission/write-queues.ts";
import type { Alarm } from "../apply/alarm-set.ts";
import { AlarmType } from "../apply/alarm-set.ts";
import { CommandField } from "../apply/command-field.ts";
import type { MemberAttributes } from "../cluster/publish-attributes.ts";
import { publishAttributes } from "../cluster/publish-attributes.ts";
import type { ConfChangeRequest } from "../cluster/reconfigurer.ts";
import type { ScrubResult } from "../damage/scrubber.ts";
import { Housekeeping } from "../housekeeping/housekeeping.ts";
import { advanceFirstElection } from "../leadership/first-election.ts";
import { LeaderTracker } from "../leadership/leader-tracker.ts";
import { abdicate, transferLeadership } from "../leadership/transfer-leadership.ts";
import type { LeaseCalls } from "../leases/lease-calls.ts";
import type { WitnessRecord } from "../leases/witness-record.ts";
import { awaitProposal, type Proposals, type Proposer } from "../loop/proposals.ts";
import type { RaftLoop } from "../loop/raft-loop.ts";
import type { Reader, ReadRounds } from "../loop/read-rounds.ts";
import type { DowngradeInfo, Membership, MembershipEffect } from "../membership/membership.ts";
import type { MemberMetrics } from "../metrics/member-metrics.ts";
import type { ServiceState } from "../service/service-state.ts";
import type { SnapshotFormat, SnapshotReader } from "../snapshot/snapshot-files.ts";
import { Donor } from "../state-transfer/donor.ts";
import { type ClusterServices, createClusterServices } from "./cluster-services.ts";
import { memberStatus } from "./member-status.ts";
import { createPipeline, type Pipeline } from "./pipeline.ts";
import type { MembershipChanges, Replica, ReplicaStatus } from "./replica.ts";
import type { RepairParts, ReplicaDependencies, ReplicaOptions } from "./replica-options.ts";
import { ServiceControl } from "./service-control.ts";
import { type KnownPeer, TransportBridge } from "./transport-bridge.ts";
import { WriteAdmission } from "./write-admission.ts";

export class MemberReplica implements Replica {
  readonly clusterId: bigint;
  readonly memberId: bigint;
  readonly store: Store;
  readonly lessor: Lessor;
  readonly watchHub: WatchHub;
  readonly auth: AuthStore;
  readonly metrics: MemberMetrics;
  readonly diskMonitor: ReplicaDependencies["diskMonitor"];
  readonly diskProbe: ReplicaDependencies["diskProbe"];
  readonly membership: Membership;
  readonly service: ServiceState;
  readonly writeQueues: WriteQueues;
  readonly sequences: Pipeline["applier"]["sequences"];
  readonly donor: Donor;
  readonly repairParts: RepairParts;
  readonly #options: ReplicaOptions;
  readonly #dependencies: ReplicaDependencies;
  readonly #clock: Clock;
  readonly #raw: RawNode;
  readonly #pipeline: Pipeline;
  readonly #proposals: Proposals;
  readonly #reads: ReadRounds;
  readonly #bridge: TransportBridge;
  readonly #admission: WriteAdmission;
  readonly #housekeeping: Housekeeping;
  readonly #leadership: LeaderTracker;
  readonly #loop: RaftLoop;
  readonly #services: ClusterServices;
  readonly #control: ServiceControl;
  #isStarted = false;
  #serving = false;
  #ready = false;
  #failure: Error | undefined;
  #closing: Promise<void> | undefined;
  #ticks: readonly Timer[] = [];
  /** Called once after a fatal error, such as a WAL failure, has stopped the member. */
  onFatal: ((error: Error) => void) | undefined;
  /** Called, possibly more than once, when the cluster has removed this member. */
  onRemoved: (() => void) | undefined;
  /** Called when the membership may have changed, and after each apply under a CORRUPT alarm. */
  onClusterChange: (() => void) | undefined;

  constructor(options: ReplicaOptions, dependencies: ReplicaDependencies) {
    this.clusterId = options.clusterId;
    this.memberId = options.memberId;
    this.store = dependencies.store;
    this.lessor = dependencies.lessor;
    this.watchHub = dependencies.watchHub;
    this.auth = dependencies.auth;
    this.metrics = dependencies.metrics;
    this.diskMonitor = dependencies.diskMonitor;
    this.diskProbe = dependencies.diskProbe;
    this.#options = options;
    this.#dependencies = dependencies;
    this.repairParts = dependencies;
    this.#clock = dependencies.clock;
    this.#raw = dependencies.raw;
    this.membership = dependencies.membership;
    this.#leadership = new LeaderTracker({
      ...dependencies,
      ...options,
      peers: () => this.peers(),
    });
    this.#pipeline = createPipeline(options, dependencies, {
      checks: this.#checks,
      onTick: (hasTimedOut) => {
        this.#leadership.onTick(hasTimedOut);
        this.#control.tick();
      },
      service: () => this.service,
      takesMessage: (message) => this.service.peers.handleMessage(message),
      onTimer: () => {
        if (options.flushIntervalMs === options.heartbeatMs) this.#tick();
      },
      onSoftState: (state) => this.#onSoftState(state),
      onApplied: () => this.#onApplied(),
      installSnapshot: async (snapshot, hardState) => {
        await dependencies.snapshots.install(snapshot, hardState);
        this.#bridge.syncPeers();
        this.#housekeeping.afterApply();
      },
      onLogRefused: (error) => this.#onLogRefused(error),
      onFailed: (error) => this.fail(error),
    });
    this.writeQueues = this.#pipeline.writes.queues;
    this.sequences = this.#pipeline.applier.sequences;
    this.#proposals = this.#pipeline.proposals;
    this.#reads = this.#pipeline.reads;
    this.#loop = this.#pipeline.loop;
    this.#housekeeping = new Housekeeping(this, options, dependencies);
    const host = { replica: this, pipeline: this.#pipeline, disk: this.#housekeeping.disk };
    this.#control = new ServiceControl(options, dependencies, host);
    this.service = this.#control.state;
    this.donor = new Donor(this, this.#loop, dependencies);
    this.#bridge = new TransportBridge({
      ...dependencies,
      diskHealth: this.#housekeeping.disk,
      reports: this.service.peers,
      memberId: options.memberId,
      loop: this.#loop,
      onRemoved: () => this.onRemoved?.(),
      offerDatabase: (request, signal) => this.donor.offer(request, signal),
    });
    this.#admission = new WriteAdmission(options, dependencies, this.#housekeeping, this.service);
    this.#services = createClusterServices(options, dependencies, {
      replica: this,
      leadership: this.#leadership,
      proposeConfChange: (change) => this.#proposeConfChange(change),
      transferTo: (id) => this.#transferTo(id),
    });
  }

  get isReady(): boolean {
    return this.#ready;
  }

  get isStopped(): boolean {
    return this.#failure !== undefined || this.#closing !== undefined;
  }

  get failure(): Error | undefined {
    return this.#failure;
  }

  get appliedIndex(): number {
    return this.#pipeline.applier.index;
  }

  get raftTerm(): number {
    return this.#raw.term;
  }

  get isLeader(): boolean {
    return this.#raw.role === "leader";
  }

  get isLearner(): boolean {
    return this.membership.isLearner(this.memberId);
  }

  get leaderlessSinceMs(): number | undefined {
    return this.#dependencies.containment.stall?.sinceMs ?? this.#leadership.leaderlessSinceMs;
  }

  /** Starts the member. Only a single member waits, until it leads and has replayed its log. */
  async start(peers: readonly KnownPeer[] = []): Promise<void> {
    await Promise.all([this.#dependencies.scrubber.start(), this.#dependencies.headroom.measure()]);
    if (this.#failure) throw this.#failure;
    this.#bridge.start(peers);
    const { heartbeatMs, flushIntervalMs } = this.#options;
    const { ticker, loop } = this.#pipeline;
    const tick = () => {
      loop.tick();
      loop.run();
    };
    ticker.start();
    this.#ticks = [
      ticker,
      // With equal intervals, as by default, the ticker's timer serves both purposes.
      ...(flushIntervalMs === heartbeatMs
        ? []
        : [repeat(this.#clock, flushIntervalMs, () => this.#tick())]),
      advanceFirstElection(this.#options, this.#clock, this.#leadership, { tick }),
    ];
    this.#loop.run();
    if (this.#loop.isSingleMember && !this.#raw.doubt) await this.#leadership.whenLeading();
    this.#isStarted = true;
    this.#pipeline.applier.isTimeSliced = true;
    this.#serving = true;
    this.#housekeeping.start();
    this.#services.versions.start();
  }

  /** Publishes this member's name and client URLs through the log, and then marks it as ready. */
  async publish(attributes: MemberAttributes): Promise<void> {
    await publishAttributes(attributes, {
      disk: this.#housekeeping.disk,
      ...this.#dependencies,
      replica: this,
      timeouts: this.#options,
      loop: this.#loop,
      leadership: this.#leadership,
    });
    this.#ready = true;
    this.#pipeline.poll.isEnabled = true;
  }

  propose(
    field: CommandField,
    proposer: Proposer | undefined,
    message: Uint8Array,
    start: number,
    end: number,
    principal?: AuthInfo,
  ): void {
    this.#pipeline.writes.add(field, proposer, message, start, end, principal);
  }

  proposeAsync(
    field: CommandField,
    message: Uint8Array,
    principal?: AuthInfo,
    call?: RefusableCall,
  ): Promise<Uint8Array> {
    return awaitProposal(
      (proposer) => this.propose(field, proposer, message, 0, message.length, principal),
      call,
    );
  }

  /**
   * A single member needs no ReadIndex round. Once it has applied an entry of its own term, it has
   * applied every acknowledged write.
   */
  canReadNow(): boolean {
    return (
      this.#serving &&
      this.#loop.isUnblockedSingleMember &&
      this.#leadership.establishedTerm === this.#raw.term
    );
  }

  readIndex(reader: Reader): void {
    if (this.canReadNow()) {
      reader.onReadable();
      return;
    }
    const refusal = this.#outage(reader) ?? this.#dependencies.containment.stall?.error;
    if (refusal || !this.#reads.add(reader, this.#clock.now())) {
      this.#control.refuse(reader, refusal ?? EtcdErrors.tooManyRequests);
      return;
    }
    this.#loop.queueRun();
  }

  readIndexAsync(call?: RefusableCall): Promise<void> {
    if (this.canReadNow()) return Promise.resolve();
    return new Promise((resolve, reject) => {
      this.readIndex({
        headers: call?.headers,
        onReadable: resolve,
        fail: (...why) => reject(new StatusError(...why)),
      });
    });
  }

  header(): ResponseHeader {
    return {
      clusterId: this.clusterId,
      memberId: this.memberId,
      revision: this.store.currentRevision,
      raftTerm: this.#raw.term,
    };
  }

  status(): ReplicaStatus {
    const { damage } = this.#dependencies.containment;
    return memberStatus(this, this.#raw, this.#admission.quotaBytes, damage);
  }

  raftStatus(): RaftStatus {
    return this.#raw.status();
  }

  peers(): readonly PeerHealth[] {
    return this.#dependencies.transport.health();
  }

  openSnapshot(signal: AbortSignal, format?: SnapshotFormat): Promise<SnapshotReader> {
    return this.#dependencies.snapshotFiles.open(signal, format);
  }

  defragment(): Promise<void> {
    return this.#dependencies.snapshotFiles.defragment();
  }

  scrub(signal?: AbortSignal): Promise<ScrubResult> {
    return this.#dependencies.scrubber.scrub(signal);
  }

  members(): readonly Member[] {
    return this.membership.list();
  }

  get clusterVersion(): string {
    return this.membership.clusterVersion;
  }

  get downgrade(): DowngradeInfo {
    return this.membership.downgrade;
  }

  whenCompacted(): Promise<void> {
    return this.#housekeeping.whenCompacted();
  }

  alarms(): readonly Alarm[] {
    return this.#dependencies.stateMachine.alarms.list();
  }

  get fullDisk(): string | undefined {
    return this.#housekeeping.disk.fullDisk;
  }

  get pendingProposals(): number {
    return this.#proposals.pending + this.#pipeline.writes.waiting;
  }

  get leaseCalls(): LeaseCalls {
    return this.#services.leases;
  }

  get reconfigurer(): MembershipChanges {
    return this.#services.reconfigurer;
  }

  /** Transfers leadership, waits for pending proposals, flushes and closes all but the store and the log. */
  close(): Promise<void> {
    this.#closing ??= this.#close();
    return this.#closing;
  }

  /** Returns what a member that has closed must remember about its leases' renewals, if anything. */
  retireWitness(): WitnessRecord | undefined {
    return this.#failure || this.lessor.size === 0 ? undefined : this.#services.witness.retire();
  }

  async #close(): Promise<void> {
    this.#serving = false;
    this.#ready = false;
    this.#services.versions.stop();
    this.donor.abortAll();
    // The pledge must reach the core before the transfer begins.
    if (this.#services.leases.leader.stop()) this.#loop.run();
    if (this.#failure) await abdicate(this.#dependencies, this.#bridge);
    else await transferLeadership(this.#options, this.#dependencies, (id) => this.#transferTo(id));
    if (!this.#failure) await this.#pipeline.drain.wait({ hasClients: this.#ready });
    for (const tick of this.#ticks) tick.cancel();
    this.#loop.stop();
    this.#failRequests();
    await this.#dependencies.transport.close();
    await Promise.all([this.#dependencies.puller?.close(), this.#dependencies.snapshots.close()]);
    await this.#dependencies.scrubber.stop();
    await this.#housekeeping.stop();
    await this.diskProbe.close();
  }

  #transferTo(id: bigint): void {
    this.#raw.transferLeader(id);
    this.#loop.queueRun();
  }

  readonly #checks: WriteChecks = {
    waitsForSpace: (field, message, start, end) =>
      this.#housekeeping.reclaimer?.delays(field, message, start, end) === true,
    reclaimSpace: () => void this.#housekeeping.reclaimer?.run(0),
    accepts: (field, proposer, message, start, end) => {
      const refusal =
        (proposer ? this.#outage(proposer) : this.#outageOfInternal(field)) ??
        this.#refusal() ??
        this.#admission.refusal(field, message, start, end);
      if (!refusal) this.#loop.queueRun();
      else if (proposer) this.#control.refuse(proposer, refusal);
      return refusal === undefined;
    },
  };

  #outage(call: RefusableCall): EtcdError | undefined {
    if (this.isStopped) return EtcdErrors.stopped;
    return this.service.refuses(call) ? outOfService : undefined;
  }

  /**
   * A leader's own proposals have no client that could go elsewhere. A member that is elected while it
   * closes must still log its pledge, or the next term would restart every TTL.
   */
  #outageOfInternal(field: CommandField): EtcdError | undefined {
    if (this.#closing && !this.#failure && field === CommandField.txn) return undefined;
    return this.isStopped ? EtcdErrors.stopped : undefined;
  }

  #refusal(): EtcdError | undefined {
    if (!this.#proposals.hasCapacity) return EtcdErrors.tooManyRequests;
    return this.#loop.isLogFull ? EtcdErrors.noSpace : undefined;
  }

  async #proposeConfChange(change: ConfChangeRequest): Promise<void> {
    if (this.isStopped) throw toStatusError(EtcdErrors.stopped);
    if (this.service.refused === "all") throw toStatusError(outOfService);
    // A new member could not get a snapshot, and the cluster would lose its quorum.
    this.#dependencies.containment.checkConfChange(change);
    this.#loop.queueRun();
    await awaitProposal((proposer) => this.#proposals.addConfChange(change, proposer));
  }

  #onSoftState(state: SoftState): void {
    if (this.#leadership.onSoftState(state)) {
      this.#reads.restart();
      this.#loop.queueRun();
    }
  }

  /** Reloads the state that derives from the store, which has switched to a snapshot. */
  onStoreAdopted(): void {
    this.#dependencies.stateMachine.reload();
    this.#services.witness.doubt();
    this.#proposals.forgetSent();
    this.#pipeline.applier.index = this.store.consistentIndex;
    this.sequences.reset();
    this.#pipeline.poll.onConfigChange(this.#pipeline.applier.index);
    this.donor.abortAll();
    this.onClusterChange?.();
  }

  /** Called by the state machine when a membership change is applied. */
  onMembership(effect: MembershipEffect): void {
    this.#bridge.onMembership(effect);
    this.#services.witness.doubt();
    this.#dependencies.containment.review();
    this.#pipeline.poll.onConfigChange(this.#pipeline.applier.index + 1);
    this.onClusterChange?.();
  }

  /**
   * Handles a WAL write that lacked space or file descriptors. A single member with a full disk
   * fails its pending proposals and returns true, because no other member has seen them. In all
   * other cases the write is retried.
   */
  #onLogRefused(error: WalRefusedError): boolean {
    const isFull = error instanceof WalFullError;
    if (!this.#isStarted && (!isFull || this.#loop.isSingleMember)) {
      // The start would wait for this write, so it fails instead and the caller sees the error.
      this.fail(error);
      return false;
    }
    this.#housekeeping.disk.onLogRefused(error);
    this.service.review();
    if (!this.#loop.isSingleMember || !isFull) return false;
    this.#proposals.failOlderThan(Number.POSITIVE_INFINITY, () => EtcdErrors.noSpace);
    this.#pipeline.writes.failWaiting(() => true, EtcdErrors.noSpace);
    return true;
  }

  /** Stops the member permanently after a fatal error, and fails all pending requests. */
  fail(error: Error): void {
    if (this.#failure) return;
    this.#failure = error;
    this.#serving = false;
    this.#ready = false;
    this.#loop.stop();
    this.#failRequests();
    this.#pipeline.drain.cancel();
    void this.#dependencies.scrubber.stop();
    this.#leadership.fail(error);
    this.onFatal?.(error);
  }

  #onApplied(): void {
    const { stall } = this.#dependencies.containment;
    if (stall) this.#reads.failWhere(() => true, stall.error);
    const { term } = this.#raw;
    const leads = this.isLeader && this.#dependencies.stateMachine.appliedTerm === term;
    if (leads && this.#leadership.establishedTerm !== term) {
      this.#leadership.onTermEstablished(term);
      this.#services.leases.leader.onTermEstablished();
      if (!this.#loop.isSingleMember) void this.#services.versions.check();
    }
    this.#housekeeping.afterApply();
    if (this.#dependencies.stateMachine.alarms.has(AlarmType.corrupt)) this.onClusterChange?.();
  }

  #tick(): void {
    if (this.#failure) return;
    // Time out old requests. A proposal that the Raft core has accepted may still be applied.
    const [nowMs, timeoutMs] = [this.#clock.now(), this.#options.requestTimeoutMs];
    const errorFor = (startedMs: number) => this.#leadership.timeoutError(startedMs);
    this.#failWrites(nowMs - timeoutMs, errorFor);
    // The retry of a confirmed read would only get a later index.
    this.#reads.timeOut(
      { nowMs, timeoutMs, sparesConfirmed: this.#control.isCatchingUp },
      errorFor,
    );
    if (!this.#closing) this.#housekeeping.tick();
    this.#dependencies.containment.review();
  }

  #failRequests(): void {
    this.#failWrites(Number.POSITIVE_INFINITY, () => EtcdErrors.stopped);
    this.#reads.failWhere(() => true, EtcdErrors.stopped);
  }

  #failWrites(startedMs: number, errorFor: (startedMs: number) => EtcdError): void {
    this.#proposals.failOlderThan(startedMs, errorFor);
    this.#pipeline.applier.lateReplies.failOlderThan(startedMs, errorFor);
    this.#pipeline.writes.failOlderThan(startedMs, errorFor);
  }
}
