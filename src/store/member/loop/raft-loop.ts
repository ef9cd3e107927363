// The member's Raft loop. It feeds proposals, reads, peer messages and ticks into the Raft core,
// and carries out the WAL writes, sends and applies that the core asks for.
//
// A write moves through this pipeline:
//
// 1. The proposal is queued in `Proposals`. `queueRun` defers the loop to the end of the event
//    loop's turn, so the requests from all readable sockets form one batch.
// 2. `run` passes the batch to `ProposalFeed`. A follower forwards it to the leader. A leader appends
//    it to its unstable log.
// 3. The core emits a `storageAppend` for `LogWriter`, and append messages for the followers. Both
//    start in the same turn, so replication overlaps the leader's own disk write.
// 4. When the write is durable, `#onWritten` delivers the responses that were attached to the
//    `storageAppend`. These are a follower's acknowledgement, a vote, or the leader's
//    acknowledgement to itself.
// 5. Once a quorum has acknowledged the entries, the core emits a `storageApply`. `Applier` applies
//    the entries and replies to the proposers.
//
// The stages overlap. The disk writes one batch while the main thread applies the previous one and
// collects the next.
//
// Group commit needs no timer. Only one WAL write is in flight, and the leader keeps new proposals
// queued while it lasts (`#isBatching`). An idle member therefore writes immediately, and batches
// grow with the load and with the disk's latency. A fixed batching delay would only add latency at
// low load, and a sync per proposal would limit throughput to the disk's sync rate. In a cluster,
// the leader stops waiting after `maxBatchDelayMs`, because its followers can form a quorum without
// its slow disk.
//
// Invariant: no member acknowledges an entry or grants a vote before that is durable, so a client's
// reply implies that a quorum has the entry on disk. It holds because those responses are released
// only in step 4, and because `LogWriter` completes writes in order. Sending entries before the
// leader's own write completes is safe, because the leader counts toward the quorum only after that
// write (Raft thesis, section 10.2.1). Delivering a response early or reordering writes would break
// the invariant, and a crash could then lose an acknowledged write.

import { failpoints } from "../../../base/failpoint.ts";
import type { Clock, Timer } from "../../../io/time/clock.ts";
import type { Transport } from "../../peer/types.ts";
import type { LogStorage } from "../../raft/log-storage.ts";
import {
  localAppendThread,
  localApplyThread,
  type Message,
  MessageType,
  type Snapshot,
} from "../../raft/message.ts";
import type { RawNode } from "../../raft/raw-node.ts";
import type { Ready, SoftState } from "../../raft/ready.ts";
import type { HardState } from "../../raft/types.ts";
import type { WalRefusedError } from "../../wal/errors.ts";
import type { CatchUps } from "../log/catch-ups.ts";
import type { Log } from "../log/log.ts";
import { LogWriter } from "../log/log-writer.ts";
import type { Pauses } from "../metrics/pauses.ts";
import type { AppliedPoll } from "./applied-poll.ts";
import type { Applier } from "./applier.ts";
import { ApplyFailpointQueue } from "./apply-failpoint-queue.ts";
import { LogEviction, type LogRetention } from "./log-eviction.ts";
import { ProposalFeed, type ProposalFeedDependencies } from "./proposal-feed.ts";
import type { Proposals } from "./proposals.ts";
import type { ReadRounds } from "./read-rounds.ts";
import type { SequenceScreen } from "./sequence-screen.ts";

export interface RaftLoopHandler {
  /**
   * Called after each tick of the core, before its heartbeats are sent. `hasTimedOut` is true if
   * the tick made the core forget the leader.
   */
  onTick(hasTimedOut: boolean): void;
  /** Called before the core gets messages from other members. */
  onReceive(): void;
  /** Sees each message from another member first. Returns true if it is not meant for the loop. */
  takesMessage(message: Message): boolean;
  /** Called when the leader or this member's role changes. */
  onSoftState(state: SoftState): void;
  /**
   * Builds a snapshot file for a follower, and passes the message and the file to the transport.
   */
  sendSnapshot(message: Message): void;
  /**
   * Records the snapshot and the hard state in the WAL, and switches the member to the snapshot's
   * state.
   */
  installSnapshot(snapshot: Snapshot, hardState: HardState): Promise<void>;
  /** Called after each WAL write with its duration in milliseconds and the size of its entries. */
  onLogWritten(ms: number, bytes: number): void;
  /**
   * Called when a WAL write fails for lack of space or file descriptors. Returns true if all
   * pending proposals were failed, so that the core can discard its unstable entries.
   */
  onLogRefused(error: WalRefusedError): boolean;
  /** Called at the end of each run of the loop. */
  onRunDone(): void;
  /** Called after a fatal error has stopped the loop. */
  onFailed(error: Error): void;
}

export interface RaftLoopDependencies extends Pick<ProposalFeedDependencies, "appliedTerm"> {
  readonly raw: RawNode;
  readonly storage: LogStorage;
  readonly log: Log;
  readonly hardState: HardState;
  readonly transport: Transport;
  readonly clock: Clock;
  readonly catchUps: CatchUps;
  readonly pauses: Pauses;
  readonly proposals: Proposals;
  readonly screen: SequenceScreen;
  readonly reads: ReadRounds;
  readonly poll: AppliedPoll;
  readonly applier: Pick<Applier, "add" | "index" | "isIdle" | "whenIdle">;
  readonly handler: RaftLoopHandler;
  readonly retention: LogRetention;
}

/**
 * After running for this long, the loop defers the remaining work to the next turn of the event
 * loop.
 */
const maxRunMs = 10;
/**
 * Longest time that a cluster's leader batches proposals behind one WAL write. Its followers can
 * form a quorum without it.
 */
const maxBatchDelayMs = 20;
/** A follower with more committed entries than this left to apply delays its acknowledgements. */
const maxUnappliedEntries = 200_000;

export class RaftLoop {
  readonly #raw: RawNode;
  readonly #storage: LogStorage;
  readonly #transport: Transport;
  readonly #clock: Clock;
  readonly #pauses: Pauses;
  readonly #proposals: Proposals;
  readonly #feed: ProposalFeed;
  readonly #reads: ReadRounds;
  readonly #poll: AppliedPoll;
  readonly #applier: RaftLoopDependencies["applier"];
  readonly #handler: RaftLoopHandler;
  readonly #log: Log;
  readonly #writer: LogWriter;
  readonly #retention: LogRetention;
  readonly #eviction: LogEviction;
  readonly #catchUps: CatchUps;
  #outgoing: Message[] = [];
  /**
   * The newest acknowledgement that is delayed until the applier catches up. It supersedes earlier
   * ones.
   */
  #delayedAck: Message | undefined;
  /** Runs the loop when queued reads are due for their round. */
  #readTimer: Timer | undefined;
  #readTimerDueMs = Number.POSITIVE_INFINITY;
  #isQueued = false;
  #isStopped = false;
  readonly #applyFailpoint = new ApplyFailpointQueue();
  /**
   * True if this member is the only voter and there are no learners, so that no other member sees
   * its log.
   */
  isSingleMember = false;

  /** True if this is a single member and no failpoint is blocking its loop. */
  get isUnblockedSingleMember(): boolean {
    return this.isSingleMember && !this.#writer.isAtFailpoint;
  }

  constructor(dependencies: RaftLoopDependencies) {
    this.#raw = dependencies.raw;
    this.#storage = dependencies.storage;
    this.#transport = dependencies.transport;
    this.#clock = dependencies.clock;
    this.#pauses = dependencies.pauses;
    this.#proposals = dependencies.proposals;
    this.#feed = new ProposalFeed({ ...dependencies, send: (one) => this.#outgoing.push(one) });
    this.#reads = dependencies.reads;
    this.#poll = dependencies.poll;
    this.#applier = dependencies.applier;
    this.#handler = dependencies.handler;
    this.#log = dependencies.log;
    this.#retention = dependencies.retention;
    this.#eviction = new LogEviction(dependencies.retention, dependencies);
    this.#catchUps = dependencies.catchUps;
    this.#catchUps.onRead = (id) => this.withCore((raw) => raw.sendAppends(id));
    this.#writer = new LogWriter(dependencies.log, dependencies.hardState, dependencies.clock, {
      onWritten: (message) => this.#guard(() => this.#onWritten(message)),
      onBatchWritten: (ms, bytes) => {
        this.#handler.onLogWritten(ms, bytes);
        this.run();
      },
      installSnapshot: async (snapshot, hardState) => {
        await this.#applier.whenIdle();
        await this.#handler.installSnapshot(snapshot, hardState);
      },
      onRefused: (error) => this.#onLogRefused(error),
      // A follower with an outdated membership may take itself for a single member.
      staysAlone: () =>
        this.#raw.role !== "follower" &&
        this.isSingleMember &&
        !this.#storage.hasConfChangeAfter(this.#raw.applied),
      onFailed: (error) => this.#fail(error),
    });
  }

  /** True if no write or apply is running or queued, or if the loop has stopped. */
  get isIdle(): boolean {
    return this.#isStopped || (this.#writer.isIdle && this.#applier.isIdle);
  }

  /** True while the WAL cannot be written because the disk is full. */
  get isLogFull(): boolean {
    return this.#writer.isFull;
  }

  get lastWriteMs(): number {
    return this.#writer.lastWriteMs;
  }

  /** True while the WAL lacks this member's election, as log-writer.ts explains. */
  get isElectionUnwritten(): boolean {
    return this.#writer.hasPostponed;
  }

  /** True if the other members have committed entries that this one is still waiting to write. */
  get isLogBehind(): boolean {
    return this.#raw.commit > this.#storage.lastIndex();
  }

  /**
   * Schedules one run at the end of this turn of the event loop, so that input from all readable
   * sockets forms one batch.
   */
  queueRun(): void {
    if (this.#isQueued || this.#isStopped) return;
    this.#isQueued = true;
    setImmediate(() => {
      this.#isQueued = false;
      this.run();
    });
  }

  /** Ticks the core. The caller must run the loop afterwards. */
  tick(): void {
    this.#guard((raw) => {
      this.#catchUps.tick();
      const hadLeader = raw.leader !== 0n;
      raw.tick();
      this.#handler.onTick(hadLeader && raw.leader === 0n);
    });
  }

  /** Processes messages from other members. */
  receive(messages: readonly Message[]): void {
    this.#handler.onReceive();
    this.#guard(() => {
      for (const message of messages) {
        if (this.#handler.takesMessage(message)) continue;
        // The installation would wait for the applier, which may wait for a flush, which waits for the WAL.
        if (message.type === MessageType.snap && this.#raw.isAheadOfStorage) continue;
        // A leader keeps probing a follower that does not acknowledge, and each probe would wait in
        // memory for the disk. Raft tolerates their loss.
        if (message.type === MessageType.app && this.#writer.isBacklogged) continue;
        if (!this.#poll.handleMessage(message)) this.#feed.step(message);
      }
    });
    // With several writers, their next proposals may be waiting in other sockets. They can share a
    // message with the new commit index. Otherwise a deferred run would only cost CPU time.
    if (this.#isQueued || this.#proposals.pending > 1) this.queueRun();
    else this.run();
  }

  /**
   * Runs `action` on the Raft core now, and processes the core's output at the end of this turn of
   * the event loop.
   */
  withCore(action: (raw: RawNode) => void): void {
    this.#guard(action);
    this.queueRun();
  }

  /**
   * Runs `action` unless the loop has stopped. An exception fails this member instead of crashing
   * the process.
   */
  #guard(action: (raw: RawNode) => void): void {
    if (this.#isStopped) return;
    try {
      action(this.#raw);
    } catch (error) {
      this.#fail(error as Error);
    }
  }

  /** Feeds queued proposals and reads to the Raft core and processes its output. */
  run(): void {
    // As in etcd, a failpoint before or after a WAL write blocks the whole loop.
    if (this.#isStopped || this.#writer.isAtFailpoint) return;
    try {
      const startedMs = this.#clock.now();
      this.#recordWaits(startedMs);
      for (;;) {
        if (this.#raw.role !== "leader" || !this.#isBatching(startedMs))
          this.#feed.offer(startedMs);
        this.#offerReads(startedMs);
        // A single member has no competitor, so it need not wait for the election timeout.
        if (this.isSingleMember && this.#raw.role === "follower" && !this.#raw.hasReady()) {
          this.#raw.campaign();
        }
        if (!this.#raw.hasReady()) break;
        this.#handle(this.#raw.ready());
        if (this.#isStopped) return;
        if (this.#writer.isAtFailpoint) break;
        if (this.#clock.now() - startedMs > maxRunMs) {
          this.queueRun();
          break;
        }
      }
      this.#flush();
      if (!this.#applier.isIdle) this.#reads.release(this.#applier.index);
      this.#poll.run();
      this.#handler.onRunDone();
    } catch (error) {
      this.#fail(error as Error);
    }
  }

  /** Stops all writing, sending and applying. A WAL write that is in flight may still complete. */
  stop(): void {
    this.#isStopped = true;
    this.#readTimer?.cancel();
    this.#writer.stop();
    this.#catchUps.endAll();
  }

  /** In a cluster, a request waits for peers during the time that no local cause explains. */
  #recordWaits(nowMs: number): void {
    this.#pauses.record("wal-sync", this.#writer.busySinceMs ?? nowMs, nowMs);
    if (this.isSingleMember) return;
    this.#pauses.record("peer", Math.min(this.#proposals.oldestMs, this.#reads.oldestMs), nowMs);
  }

  #isBatching(nowMs: number): boolean {
    const sinceMs = this.#writer.busySinceMs;
    if (sinceMs === undefined) return false;
    return this.isSingleMember || this.#writer.isFull || nowMs - sinceMs < maxBatchDelayMs;
  }

  #offerReads(nowMs: number): void {
    if (this.#reads.waiting === 0 || this.#raw.leader === 0n) return;
    const context = this.#reads.nextRequest(nowMs);
    if (context !== undefined) this.#raw.readIndex(context);
    // A timer that is set too early is left to fire, which is cheaper than a timer for each round.
    const dueMs = this.#reads.queuedUntilMs;
    if (dueMs >= this.#readTimerDueMs) return;
    this.#readTimer?.cancel();
    this.#readTimerDueMs = dueMs;
    this.#readTimer = this.#clock.setTimer(Math.ceil(dueMs - nowMs), () => {
      this.#readTimerDueMs = Number.POSITIVE_INFINITY;
      this.queueRun();
    });
  }

  #handle(ready: Ready): void {
    // As in etcd, the failpoint is reached even if there is nothing to send.
    if (this.#raw.role === "leader") failpoints.raftBeforeLeaderSend?.reachSync();
    if (ready.softState !== undefined) this.#handler.onSoftState(ready.softState);
    for (const { context, index } of ready.readStates) this.#reads.confirm(context, index);
    for (const message of ready.messages) {
      if (message.to === localAppendThread) {
        if (this.#writer.addWithoutWrite(message)) this.#onWritten(message);
        else this.#writer.add(message);
      } else if (message.to === localApplyThread) {
        if (this.#applyFailpoint.isActive)
          this.#applyFailpoint.add(() => this.withCore(() => this.#apply(message)));
        else this.#apply(message);
      } else if (message.type === MessageType.snap) this.#sendSnapshot(message);
      else this.#outgoing.push(message);
    }
    if (ready.absences !== undefined) {
      void this.#log
        .storeAbsences(ready.absences)
        .then((isDurable) => this.withCore((raw) => raw.reportAbsencesStored(isDurable)));
    }
    if (ready.readStates.length > 0) this.#reads.release(this.#raw.applied);
    if (failpoints.raftBeforeSave !== undefined && !ready.messages.some(isAppend)) {
      this.#writer.reachSave();
    }
  }

  #sendSnapshot(message: Message): void {
    this.#catchUps.begin(message.to, (message.snapshot as Snapshot).metadata.index);
    this.#handler.sendSnapshot(message);
  }

  #apply(message: Message): void {
    // Send first, so that the other members can write these messages' entries while this member
    // applies.
    this.#flush();
    this.#applier.add(message.entries, () => {
      this.#deliver(message.responses);
      this.#eviction.run(this.isSingleMember);
      this.#reads.release(this.#raw.applied);
    });
  }

  #onWritten(message: Message): void {
    if (message.snapshot !== undefined) this.#storage.applySnapshot(message.snapshot);
    if (message.entries.length > 0) this.#storage.append(message.entries);
    if (message.term !== 0) {
      const { term, vote, commit } = message;
      this.#storage.setHardState({ term, vote, commit });
    }
    this.#deliver(message.responses);
  }

  #deliver(responses: readonly Message[]): void {
    for (const response of responses) {
      if (response.to === this.#raw.id) this.#raw.step(response);
      else if (isAck(response) && this.#isApplyBehind()) this.#delayedAck = response;
      else this.#outgoing.push(response);
    }
  }

  /**
   * Returns true if this member should delay its acknowledgements until the applier catches up.
   *
   * A follower that replays a backlog can write entries much faster than it applies them, and they
   * stay in memory until they are applied. Without acknowledgements, the leader's in-flight window
   * fills and it stops sending. This cannot deadlock, because the applier needs nothing from the
   * leader to finish the committed entries. Raft tolerates delayed and lost messages.
   */
  #isApplyBehind(): boolean {
    const unapplied = this.#raw.commit - this.#raw.applied;
    if (unapplied > maxUnappliedEntries) return true;
    return unapplied > 0 && this.#storage.entryBytes > 2 * this.#retention.keptBytes;
  }

  #flush(): void {
    if (this.#delayedAck !== undefined && !this.#isApplyBehind()) {
      this.#outgoing.push(this.#delayedAck);
      this.#delayedAck = undefined;
    }
    if (this.#outgoing.length === 0) return;
    if (this.#raw.role !== "leader") failpoints.raftBeforeFollowerSend?.reachSync();
    const messages = this.#outgoing;
    this.#outgoing = [];
    this.#transport.send(messages);
  }

  #onLogRefused(error: WalRefusedError): boolean {
    // Committed entries must not be failed together with the unwritten ones. Retry the write after
    // they are applied.
    if (this.isSingleMember && this.#raw.applied < this.#raw.commit) return false;
    if (!this.#handler.onLogRefused(error)) return false;
    this.#raw.abandonUnstable();
    // Report the end of the run without running again, since another run would only hit the full
    // disk.
    setImmediate(() => this.#handler.onRunDone());
    return true;
  }

  #fail(error: Error): void {
    if (this.#isStopped) return;
    this.stop();
    this.#handler.onFailed(error);
  }
}

function isAck(message: Message): boolean {
  return message.type === MessageType.appResp && !message.reject;
}

function isAppend(message: Message): boolean {
  return message.to === localAppendThread;
}
