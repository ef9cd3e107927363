// Admits clients' writes to the log by their cost, so that a flood delays only its sender.
//
// Entries are applied in the order of the log, so fairness has to be decided before a write is proposed.
// A write is proposed while the cost of those in flight is below a short window (write-window.ts).
// Otherwise it waits in its connection's queue (write-queues.ts), and the queues share the window. Each
// member does this for its own clients, so the leader needs no knowledge of forwarded writes, and may be
// an etcd member. The member's own proposals and administrative commands never wait.
//
// Like Kubernetes' Priority and Fairness, this estimates a request's cost from the number of objects
// (write-cost.ts), and uses fair queuing. Measurements alone would not do, because a connection that turns
// from cheap to costly writes could commit thousands before the first is applied. Like CockroachDB's
// admission control, it moves the backlog to a queue that can be reordered, and sizes the window from
// the overload that it observes. A fixed rate would need configuration, and would slow a lone client.
//
// A write leaves the window once it is applied. While the ranges of its reply are still being read, only
// cheap writes are admitted, so that a flood of such writes cannot pile up replies.
//
// While nothing waits, a cheap write allocates nothing here, and its caller is not looked up. Its cost is
// added to that of the next tracked write, which releases both.

import type { Logger } from "../../../base/log/logger.ts";
import type { Counter } from "../../../base/metrics/instruments.ts";
import type { Clock } from "../../../io/time/clock.ts";
import { type EtcdError, EtcdErrors } from "../../../wire/errors.ts";
import type { AuthInfo } from "../../auth/auth-info.ts";
import { CommandField } from "../apply/command-field.ts";
import type { Applier } from "../loop/applier.ts";
import type { ProposalLimits, Proposals } from "../loop/proposals.ts";
import { callerOf } from "./caller.ts";
import type { ClientCall, ClientWrite } from "./client-write.ts";
import { CostHistory } from "./cost-history.ts";
import { FairShares } from "./fair-shares.ts";
import { PeerPacer, type PeerPacerDependencies } from "./peer-pacer.ts";
import { msPerByte, WriteCost, type WriteCostDependencies } from "./write-cost.ts";
import { type WriteChecks, WriteQueues } from "./write-queues.ts";
import { minWindowMs, WriteWindow } from "./write-window.ts";

export interface FairWritesOptions {
  /** Added to the cost of every write. Simulations use it to fill the window with a few clients. */
  readonly extraWriteCostMs?: number | undefined;
}

export interface FairWritesDependencies extends WriteCostDependencies {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly checks: WriteChecks;
  readonly raw: { readonly term: number };
  readonly proposals: Pick<Proposals, "addCommand" | "hasCapacity" | "pending" | "pendingBytes">;
  readonly applier: Pick<
    Applier,
    "index" | "isIdle" | "committedMs" | "answeredEntryMs" | "lateReplies"
  >;
  readonly poll: PeerPacerDependencies["poll"];
  readonly loop: { queueRun(): void };
  readonly metrics: { readonly proposalsFailed: Counter };
}

/** Untracked writes exceed the window by at most this much. */
const maxUntrackedMs = minWindowMs / 2;
/** A write that costs at least this much waits for slower members. */
const minPacedMs = 0.5;
/** A write that an idle applier has not seen after this long may be lost, and leaves the window. */
const lostAfterMs = 1000;
/** Beyond the limits, this share of them is kept for the callers that hold little. */
const reserveShare = 1 / 8;
const smallCallerShare = 1 / 64;

export class FairWrites {
  readonly queues: WriteQueues;
  readonly #limits: ProposalLimits;
  readonly #extraMs: number;
  readonly #dependencies: FairWritesDependencies;
  readonly #cost: WriteCost;
  readonly #shares: FairShares;
  readonly #history = new CostHistory();
  readonly #window = new WriteWindow();
  readonly #pacer: PeerPacer;
  /** The tracked writes in flight, mixed with `#finished` others. */
  #tracked: ClientWrite[] = [];
  #finished = 0;
  #trackedMs = 0;
  #untrackedMs = 0;
  /** Makes a quiet member track one write per tick, so that it knows its round trip. */
  #needsSample = true;
  #observedCommitMs = 0;
  #term = 0;

  constructor(options: FairWritesOptions & ProposalLimits, dependencies: FairWritesDependencies) {
    this.#limits = options;
    this.#extraMs = options.extraWriteCostMs ?? 0;
    this.#dependencies = dependencies;
    this.#cost = new WriteCost(dependencies);
    const shares = new FairShares(this.#cost, this.#history);
    this.#shares = shares;
    this.queues = new WriteQueues({ ...dependencies, shares, onChecked: () => this.admit() });
    this.#pacer = new PeerPacer({ ...dependencies, onResume: () => this.admit() });
  }

  /** Number of accepted writes that have not been proposed yet. */
  get waiting(): number {
    return this.queues.accepted.length;
  }

  /** Refuses message[start, end), or proposes it now or later. See `Replication.propose`. */
  add(
    field: CommandField,
    call: ClientCall | undefined,
    message: Uint8Array,
    start: number,
    end: number,
    principal?: AuthInfo,
  ): void {
    const { proposals, checks } = this.#dependencies;
    const isWrite = call !== undefined && field <= CommandField.leaseRevoke;
    const isCheckedLater =
      isWrite &&
      (this.queues.hasUnchecked || checks.waitsForSpace(field, message, start, end)) &&
      call.peer !== undefined;
    if (!isCheckedLater && !checks.accepts(field, call, message, start, end)) return;
    const isOpen =
      isWrite && !isCheckedLater && this.waiting === 0 && this.#trackedMs < this.#window.sizeMs;
    const estimate = isOpen ? this.#cost.estimate(field, message, start, end) : undefined;
    const isUntracked = estimate?.reads === "nothing" && this.#addsUntracked(estimate.estimateMs);
    if (isUntracked || !isWrite || call.peer === undefined)
      return proposals.addCommand(field, call, message, start, end, principal);
    // A compaction needs a share but no order, and may free the space that earlier writes wait for.
    const isCompaction = field === CommandField.compaction;
    const source = isCompaction ? { address: `${call.peer.address}/compactions` } : call.peer;
    const write = this.queues.writeOf(call, source);
    write.field = field;
    write.message = message;
    write.start = start;
    write.end = end;
    write.principal = principal;
    this.#shares.setCaller(write, call.tap?.callerId ?? callerOf(call.peer, principal?.user).id);
    if (estimate) write.setEstimate(estimate);
    if (isOpen && !this.#mustPause(write)) this.#propose(write, write.arrivedMs);
    else if (this.#hasRoomFor(write)) this.queues.push(write, !isCheckedLater);
    else call.fail(EtcdErrors.tooManyRequests.code, EtcdErrors.tooManyRequests.message);
  }

  /** Proposes waiting writes as far as the window allows. Call it after each run of the Raft loop. */
  admit(): void {
    const { raw, proposals, clock, loop } = this.#dependencies;
    // The former leader may have taken the writes in flight with it.
    if (raw.term !== this.#term) for (const write of this.#tracked) this.#release(write);
    this.#term = raw.term;
    if (this.waiting === 0) return;
    const nowMs = clock.now();
    while (this.#trackedMs < this.#window.sizeMs && proposals.hasCapacity) {
      const write = this.#shares.first;
      if (write === undefined || this.#mustPause(write)) return;
      const { cancelled } = write;
      this.queues.shift(write, cancelled ? 0 : this.#history.costOf(write));
      if (cancelled) write.fail(EtcdErrors.timeout.code, EtcdErrors.timeout.message);
      else this.#propose(write, nowMs);
      loop.queueRun();
    }
  }

  /** Fails the chosen waiting writes, none of which will ever be applied. */
  failWaiting(isChosen: (call: ClientCall) => boolean, error: EtcdError): void {
    this.#fail(this.queues.remove(isChosen), () => error);
  }

  /**
   * Fails the writes that arrived at or before `arrivedMs`, and drops cancelled ones from the queues.
   * Call it on every tick, after `Proposals.failOlderThan`.
   */
  failOlderThan(arrivedMs: number, errorFor: (arrivedMs: number) => EtcdError): void {
    const { clock, applier, proposals } = this.#dependencies;
    const nowMs = clock.now();
    const isOld = (write: ClientWrite) => write.arrivedMs <= arrivedMs && !write.isAnswered;
    this.#dropFinished();
    this.#fail(this.#tracked.filter(isOld), errorFor);
    this.#fail(this.queues.remove(isOld), errorFor);
    // A lost write has left the window, so it does not keep the window open until it times out.
    const oldest = applier.isIdle && this.#tracked.find((write) => write.heldMs > 0);
    if (oldest) this.#window.observeIdle(nowMs - oldest.proposedMs, proposals.pendingBytes);
    for (const write of this.#tracked)
      if (applier.isIdle && nowMs - write.proposedMs >= lostAfterMs) this.#release(write);
    this.#shares.forgetIdle(nowMs);
    this.#needsSample = true;
    this.admit();
  }

  #addsUntracked(costMs: number): boolean {
    const totalMs = this.#untrackedMs + costMs + this.#extraMs;
    if (totalMs >= maxUntrackedMs || this.#needsSample) return false;
    this.#untrackedMs = totalMs;
    return true;
  }

  #mustPause(write: ClientWrite): boolean {
    const isBusy = this.#pacer.isPaused || this.#dependencies.applier.lateReplies.length > 0;
    return isBusy && this.#isPaced(write);
  }

  #isPaced(write: ClientWrite): boolean {
    return this.#history.costOf(write) >= minPacedMs;
  }

  #hasRoomFor({ connection: { caller } }: ClientWrite): boolean {
    const { pending, pendingBytes } = this.#dependencies.proposals;
    const { length, bytes } = this.queues.queued;
    const used = this.#shareOf(pending + length, pendingBytes + bytes);
    if (used < 1) return true;
    return used < 1 + reserveShare && this.#shareOf(caller.length, caller.bytes) < smallCallerShare;
  }

  #shareOf(writes: number, bytes: number): number {
    return Math.max(
      writes / this.#limits.maxPendingProposals,
      bytes / this.#limits.maxPendingBytes,
    );
  }

  #propose(write: ClientWrite, nowMs: number): void {
    const { proposals } = this.#dependencies;
    write.heldMs = this.#history.costOf(write) + this.#extraMs + this.#untrackedMs;
    write.proposedMs = nowMs;
    write.onFinished = this.#onFinished;
    write.onDelayed = this.#onApplied;
    this.#history.onProposed(write);
    this.#tracked.push(write);
    this.#trackedMs += write.heldMs;
    this.#untrackedMs = 0;
    this.#needsSample = false;
    const { field, message, start, end, principal } = write;
    proposals.addCommand(field, write, message, start, end, principal);
  }

  readonly #onFinished = (write: ClientWrite, replyBytes: number | undefined): void => {
    const tookMs = this.#dependencies.applier.answeredEntryMs;
    write.onFinished = undefined;
    this.#release(write);
    if (2 * ++this.#finished > this.#tracked.length + 8) this.#dropFinished();
    // A transaction can be rejected after costly compares.
    if (replyBytes === undefined && tookMs === 0) return;
    if (write.reads !== "nothing")
      this.#history.onApplied(write, Math.max(tookMs, (replyBytes ?? 0) * msPerByte));
    if (!write.isDelayed) this.#onApplied(write);
  };

  readonly #onApplied = (write: ClientWrite): void => {
    const { clock, applier, proposals } = this.#dependencies;
    this.#release(write);
    // The other writes of a batch would add nothing but a read of the clock.
    if (applier.committedMs !== undefined && applier.committedMs !== this.#observedCommitMs) {
      this.#observedCommitMs = applier.committedMs;
      this.#window.observe(write.proposedMs, applier.committedMs, clock.now(), proposals);
    }
    if (this.#isPaced(write))
      this.#pacer.onApplied(applier.index, applier.answeredEntryMs || write.estimateMs);
  };

  #release(write: ClientWrite): void {
    this.#trackedMs -= write.heldMs;
    write.heldMs = 0;
  }

  #dropFinished(): void {
    if (this.#finished === 0) return;
    this.#tracked = this.#tracked.filter((write) => write.onFinished !== undefined);
    this.#finished = 0;
  }

  #fail(writes: readonly ClientWrite[], errorFor: (arrivedMs: number) => EtcdError): void {
    this.#dependencies.metrics.proposalsFailed.value += writes.length;
    for (const write of writes) {
      const { code, message } = errorFor(write.arrivedMs);
      write.failCall(code, message);
    }
  }
}
