// Keeps the leadership away from a member whose storage is sick. Such a leader still sends heartbeats,
// so no follower would start an election.
//
// The policy: a sick leader asks each responsive voter in turn to take over, healthy ones first,
// provided that the responsive voters can elect a successor. A transfer holds up writes, so the leader
// pauses after a round that has failed: briefly if it cannot apply entries, and for long if it can.
//
// A leader is sick if its storage has *failed* or *stalls*. It has failed if the WAL refuses a write, if
// damage stops the applier, or if the member is out of service because it cannot store more data.
//
// A stall is relative, because all disks may be slow. A voter then counts as responsive only if it has
// written an empty entry, the trial, within half of the stall. The transfer names the stall, and the
// voter declines unless its own longest recent stall is less than half of that. Leadership therefore
// moves only to a disk that is twice as fast. Stepping down unconditionally would cause one election
// after another. etcd never declines, but it never hands over either, so no cycle can include it.
//
// A stalled or damaged member also campaigns later, so that a healthy member wins if there is one.
// The delay is bounded, because this member may have the only log that can win. It also lets an
// election finish if all disks are slow. That takes two writes in a row, which could otherwise
// always exceed the election timeout. Once its disk responds again, the member delays its first campaign
// only briefly, because after a pause of shared storage every member has a recent stall.
//
// All of this affects only when elections start, never who may win them, so it cannot break safety.

import { emptyBytes } from "../../../base/bytes.ts";
import type { Logger } from "../../../base/log/logger.ts";
import type { DiskMonitor } from "../../../io/disk/disk-monitor.ts";
import type { Clock } from "../../../io/time/clock.ts";
import type { Store } from "../../mvcc/store.ts";
import type { RawNode } from "../../raft/raw-node.ts";
import { EntryType } from "../../raft/types.ts";
import type { DamageContainment } from "../damage/damage-containment.ts";
import type { ServiceState } from "../service/service-state.ts";

export interface HandoverOptions {
  readonly heartbeatMs: number;
  readonly electionTimeoutMs: number;
}

export interface HandoverDependencies {
  readonly clock: Clock;
  readonly raw: RawNode;
  readonly logger: Logger;
  readonly store: Pick<Store, "isBacklogged">;
  readonly diskMonitor: Pick<DiskMonitor, "slowMs" | "stallMs" | "recentStallMs" | "problem">;
  readonly containment: Pick<DamageContainment, "stall">;
  service(): Pick<ServiceState, "fault" | "problem" | "peers" | "canServe">;
}

interface Sickness {
  readonly reason: string | undefined;
  /** True if the leader cannot apply entries. */
  readonly isBlocked: boolean;
  /** The stall that a successor must beat, and the index of the trial. A failure has neither. */
  readonly stallMs?: number;
  readonly trialIndex?: number;
}

interface Request {
  readonly to: bigint;
  readonly atMs: number;
  readonly stallMs: number;
  /** The time that the voter has taken to receive the whole log. */
  catchUpMs: number;
  isOpen: boolean;
}

/** A successor's disk must be this many times as fast. */
const advantage = 2;
/** A campaign is delayed by this multiple of the recent stall, up to `maxDelayElections`. */
const delayPerStall = 4;
const maxDelayElections = 20;
const maxFirstDelayElections = 0.5;
/** The pause between two rounds, in election timeouts. It ends early if the stall doubles. */
const pauseElections = { blocked: 2, serving: 30 } as const;

export class Handover {
  readonly #options: HandoverOptions;
  readonly #dependencies: HandoverDependencies;
  #trial: { readonly index: number; readonly startedMs: number } | undefined;
  /** The voters that were asked in this round. */
  readonly #asked = new Set<bigint>();
  /** The last request of this leadership. */
  #last: Request | undefined;
  /** The last term in which this member has known a leader. */
  #ledTerm = 0;

  constructor(options: HandoverOptions, dependencies: HandoverDependencies) {
    this.#options = options;
    this.#dependencies = dependencies;
  }

  /** Called after each tick of the Raft core. The caller must run the loop afterwards. */
  onTick(): void {
    const { raw } = this.#dependencies;
    this.#setReluctance();
    if (raw.role !== "leader") this.#trial = this.#last = undefined;
    else if (this.#last?.isOpen) this.#awaitAnswer(this.#last);
    else if (raw.confState.voters.length > 1) this.#ask(this.#failure() ?? this.#stall());
  }

  /** Called for each attempt to write that the WAL refuses. The caller must run the loop afterwards. */
  onLogRefused(error: Error): void {
    this.#ask({ reason: error.message, isBlocked: true });
  }

  #failure(): Sickness | undefined {
    const { containment, store, diskMonitor, service } = this.#dependencies;
    if (containment.stall) return { reason: containment.stall.error.message, isBlocked: true };
    const { fault, problem } = service();
    const hasFailed =
      fault === "full" || fault === "unflushed" || (fault === "behind" && store.isBacklogged);
    const isBlocked = store.isBacklogged || diskMonitor.stallMs >= diskMonitor.slowMs;
    return hasFailed ? { reason: problem, isBlocked } : undefined;
  }

  /** Starts the trial early, so that its result is known when the stall reaches `slowMs`. */
  #stall(): Sickness | undefined {
    const { raw, clock, diskMonitor } = this.#dependencies;
    const { stallMs, slowMs, problem } = diskMonitor;
    if (stallMs <= slowMs / 2) return undefined;
    const trial = this.#trial;
    if (!trial || clock.now() - trial.startedMs > Math.max(stallMs, slowMs) / advantage) {
      const isDropped = raw.propose([{ type: EntryType.normal, data: emptyBytes }]) === "dropped";
      this.#trial = isDropped ? undefined : { index: raw.lastIndex, startedMs: clock.now() };
      return undefined;
    }
    const isBlocked = raw.stableIndex < trial.index;
    if (stallMs < (isBlocked ? 1 : 2) * slowMs) return undefined;
    return { reason: problem, isBlocked, stallMs, trialIndex: trial.index };
  }

  #ask(sickness: Sickness | undefined): void {
    const { raw, clock, logger } = this.#dependencies;
    if (sickness === undefined || raw.leadTransferee !== 0n) return;
    const { reason, isBlocked, stallMs = 0, trialIndex = 0 } = sickness;
    const last = this.#last;
    const pauseMs =
      pauseElections[isBlocked ? "blocked" : "serving"] * this.#options.electionTimeoutMs;
    if (!last || clock.now() - last.atMs >= pauseMs || stallMs > 2 * last.stallMs)
      this.#asked.clear();
    const to = this.#successor(trialIndex);
    if (to === undefined) return;
    if (!last) {
      const fields = { to: to.toString(16), reason };
      logger.named("node/disk").warn("handing over leadership because of the disk", fields);
    }
    this.#asked.add(to);
    this.#last = { to, atMs: clock.now(), stallMs, catchUpMs: 0, isOpen: true };
    raw.transferLeader(to, Math.floor(stallMs));
  }

  #successor(trialIndex: number): bigint | undefined {
    const { raw } = this.#dependencies;
    const voters = raw.status().progress.filter((one) => !one.isLearner);
    const responsive = voters.filter((one) =>
      trialIndex > 0 ? one.match >= trialIndex : one.recentActive,
    );
    // A voter that has returned is not counted until this member's disk works, but it can vote.
    const electors = voters.filter((one) => responsive.includes(one) || raw.isReturning(one.id));
    if (electors.length <= voters.length / 2) return undefined;
    const ids = responsive
      .sort((a, b) => b.match - a.match)
      .map(({ id }) => id)
      .filter((id) => id !== raw.id && !this.#asked.has(id));
    return ids.find((id) => this.#isHealthy(id)) ?? ids[0];
  }

  #isHealthy(id: bigint): boolean {
    const { peers, canServe } = this.#dependencies.service();
    return peers.voters.some((peer) => peer.id === id && canServe(peer));
  }

  /**
   * A voter declines by not campaigning. If it may have a reason to, the leader gives up before the core
   * does: half an election timeout after the voter's vote request could have arrived.
   */
  #awaitAnswer(request: Request): void {
    const { raw, clock, service } = this.#dependencies;
    const waitedMs = clock.now() - request.atMs;
    if (raw.status().progress.some(({ id, match }) => id === request.to && match < raw.lastIndex))
      request.catchUpMs = waitedMs;
    const peer = service().peers.voters.find(({ id }) => id === request.to);
    const dueMs = request.catchUpMs + Math.max(request.catchUpMs, peer?.roundTripMs ?? 0);
    const mayDecline = request.stallMs > 0 || !this.#isHealthy(request.to);
    const hasDeclined = mayDecline && waitedMs >= dueMs + this.#options.electionTimeoutMs / 2;
    if (hasDeclined && raw.leadTransferee === request.to) raw.transferLeader(raw.id);
    request.isOpen = raw.leadTransferee === request.to;
  }

  #setReluctance(): void {
    const { raw, diskMonitor, containment } = this.#dependencies;
    const { stallMs, recentStallMs, slowMs } = diskMonitor;
    const { heartbeatMs, electionTimeoutMs } = this.#options;
    const isDamaged = containment.stall !== undefined;
    if (raw.leader !== 0n) this.#ledTerm = raw.term;
    const isFirst = stallMs <= slowMs / 2 && raw.term === this.#ledTerm;
    const maxElections = isFirst ? maxFirstDelayElections : maxDelayElections;
    const delayMs = Math.min(delayPerStall * recentStallMs, maxElections * electionTimeoutMs);
    raw.setReluctance({
      delayTicks: Math.ceil(Math.max(delayMs, isDamaged ? electionTimeoutMs : 0) / heartbeatMs),
      minLeaderStallMs: advantage * recentStallMs,
      declinesPlainTransfers: stallMs >= slowMs || isDamaged,
    });
  }
}
