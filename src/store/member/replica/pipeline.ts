// Creates the components that carry a request from submission to result, and connects them to each
// other. raft-loop.ts describes how a write moves through them.

import { EtcdErrors, toStatusError } from "../../../wire/errors.ts";
import { FairWrites } from "../admission/fair-writes.ts";
import type { WriteChecks } from "../admission/write-queues.ts";
import { RequestIds } from "../apply/request-id.ts";
import { hungDiskError } from "../disk/disk-health.ts";
import { Handover, type HandoverDependencies } from "../leadership/handover.ts";
import { AppliedPoll } from "../loop/applied-poll.ts";
import { Applier, type ApplierDependencies } from "../loop/applier.ts";
import { ProposalDrain } from "../loop/proposal-drain.ts";
import { Proposals } from "../loop/proposals.ts";
import { RaftLoop, type RaftLoopHandler } from "../loop/raft-loop.ts";
import { ReadRounds } from "../loop/read-rounds.ts";
import { SequenceScreen } from "../loop/sequence-screen.ts";
import { Ticker } from "../loop/ticker.ts";
import { minPauseMs } from "../metrics/pauses.ts";
import type { ReplicaDependencies, ReplicaOptions } from "./replica-options.ts";

export interface Pipeline {
  readonly writes: FairWrites;
  readonly proposals: Proposals;
  readonly reads: ReadRounds;
  readonly poll: AppliedPoll;
  readonly applier: Applier;
  readonly loop: RaftLoop;
  readonly drain: ProposalDrain;
  readonly ticker: Ticker;
}

/** The events of the loop and the applier that the replica handles. */
export type PipelineHandler = Omit<
  RaftLoopHandler,
  "sendSnapshot" | "onLogWritten" | "onRunDone" | "onReceive"
> &
  Pick<HandoverDependencies, "service"> &
  Pick<ApplierDependencies, "onApplied"> & {
    /** Called whenever the timer for ticks has woken the member. */
    onTimer(): void;
    readonly checks: WriteChecks;
  };

export function createPipeline(
  options: ReplicaOptions,
  dependencies: ReplicaDependencies,
  handler: PipelineHandler,
): Pipeline {
  const { clock, metrics, snapshots, store } = dependencies;
  const ids = new RequestIds(options.memberId, clock.wallNow());
  const proposals = new Proposals(options, { ids, clock, failed: metrics.proposalsFailed });
  const reads = new ReadRounds(options.maxPendingProposals, ids, metrics);
  const applier: Applier = new Applier(options, {
    ...dependencies,
    onLateReply: () => loop.queueRun(),
    proposals,
    onApplied: handler.onApplied,
    hasReadersBefore: (index) => poll.hasReadersBefore(index),
    guard: (slice) => loop.withCore(slice),
  });
  applier.sequences.reset(dependencies.lastApplied?.splice(0));
  const screen = new SequenceScreen({ raw: dependencies.raw, sequences: applier.sequences });
  const poll = new AppliedPoll({ ...dependencies, ids, applier, reads });
  const handover = new Handover(options, { ...dependencies, service: handler.service });
  const loop: RaftLoop = new RaftLoop({
    ...dependencies,
    retention: options,
    // A member that damage has stalled passes entries without applying them.
    appliedTerm: () => (store.unapplied ? 0 : dependencies.stateMachine.appliedTerm),
    pauses: metrics.pauses,
    proposals,
    screen,
    reads,
    poll,
    applier,
    handler: {
      ...handler,
      onReceive: () => ticker.catchUp(),
      onTick: (hasTimedOut) => {
        handler.onTick(hasTimedOut);
        handover.onTick();
      },
      onLogRefused: (error) => {
        if (!loop.isSingleMember) loop.withCore(() => handover.onLogRefused(error));
        // The core may discard its unwritten entries.
        screen.reset();
        return handler.onLogRefused(error);
      },
      onSoftState: (state) => {
        ticker.wakeAtNextTick();
        handler.onSoftState(state);
      },
      sendSnapshot: (message) => snapshots.send(message),
      onLogWritten: (ms, bytes) => {
        metrics.onLogWritten(ms, bytes);
        if (ms >= minPauseMs) metrics.pauses.mark("wal-sync", clock.now() - ms, clock.now());
        if (bytes > 0) store.backend.noteLatency?.(ms);
      },
      onRunDone: () => {
        writes.admit();
        drain.check();
      },
    },
  });
  const { checks } = handler;
  const writes = new FairWrites(options, {
    ...dependencies,
    checks,
    proposals,
    applier,
    poll,
    loop,
  });
  applier.hasWaitingWrites = () => writes.waiting > 0;
  dependencies.headroom.pendingBytes = () => proposals.pendingBytes + writes.queues.accepted.bytes;
  store.flushRefusal = () => flushRefusal(loop, dependencies.raw);
  const { lateReplies } = applier;
  const drain = new ProposalDrain(options, {
    ...dependencies,
    lateReplies,
    loop,
    proposals,
    writes,
  });
  const ticker = new Ticker(options.heartbeatMs, {
    clock,
    ticksUntilWork: () => dependencies.raw.ticksUntilWork,
    tick: () => loop.tick(),
    onTimer: (dueMs, nowMs) => {
      // Unlike the counters of the event loop, this also reveals a process that got no CPU time.
      metrics.pauses.record("event-loop", dueMs, nowMs);
      loop.run();
      handler.onTimer();
    },
  });
  return { writes, proposals, reads, poll, applier, loop, drain, ticker };
}

/** The database must not get ahead of the WAL, because a restart would take that for a damaged log. */
function flushRefusal(loop: RaftLoop, raw: ReplicaDependencies["raw"]): Error | undefined {
  if (loop.isElectionUnwritten) return toStatusError(EtcdErrors.noSpace);
  if (!raw.isAheadOfStorage) return undefined;
  return toStatusError(loop.isLogFull ? EtcdErrors.noSpace : hungDiskError);
}
