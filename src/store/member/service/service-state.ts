// Decides whether a member is out of service, and which calls it refuses.
//
// A member is out of service while it has a fault and a quorum of other voters has none. It then fails
// readiness. It sends clients away only while it cannot answer them in time:
//
// | Fault       | Condition                                              | Sends clients away          |
// |-------------|--------------------------------------------------------|-----------------------------|
// | `repair`    | The database is damaged                                | Once an entry needs a block |
// | `full`      | The disk has reached its headroom, or refused a write  | Once the WAL is refused     |
// | `cutOff`    | No leader or no quorum responds                        | Always                      |
// | `hung`      | A stalled disk operation holds the member back         | Always                      |
// | `behind`    | It lacks an entry that a quorum has written or applied | From the request timeout on |
// | `unflushed` | Failed or hung flushes leave no memory for writes      | Never, until it is behind   |
//
// etcd exits with the first two faults, so they send every client away. With the others, its clients
// wait. Only the calls that are known to be repeated are refused then (wire/repeated-calls.ts). That
// makes a wrong verdict cheap, which matters because the start of a long delay looks like a failure. A
// member serves again as soon as its slow link or disk has responded.
//
// Every fault is judged against the peers, so a single member, a cluster without a quorum and a
// cluster whose disks are all slow or full stay in service. There is one exception, because it cannot
// be known: a member cannot tell whether silent peers are serving behind a partition, or are frozen or
// switched off. It assumes that they serve, unless they refuse connections.
//
// The state does not flap. It ends when the member has had no fault for `recoveryMs`, or at once when it
// learns that the others can no longer serve. A member that has caught up accepts calls during that
// time, so a client that knows no other member loses no more than the fault itself has cost.
//
// All times are counted in ticks of the Raft core. Those stop while the process is paused, so a member
// does not blame its peers for its own pause. The state only decides where calls run and which member
// is asked to lead, so a wrong verdict cannot break safety.

import type { Logger } from "../../../base/log/logger.ts";
import type { DiskMonitor } from "../../../io/disk/disk-monitor.ts";
import { outOfServicePrefix } from "../../../wire/errors.ts";
import { isRepeated, type RefusableCall } from "../../../wire/repeated-calls.ts";
import type { RawNode } from "../../raft/raw-node.ts";
import type { HealthReport } from "./health-report.ts";
import { LagMeter } from "./lag-meter.ts";
import { type PeerRecord, PeerReports, type PeerReportsDependencies } from "./peer-reports.ts";

const faultTexts = {
  repair: "its database is under repair",
  full: "its disk is full",
  cutOff: "it is cut off from the other members",
  hung: "its disk is hung",
  behind: "it is far behind the other members",
  unflushed: "its database cannot be written",
} as const;

export type Fault = keyof typeof faultTexts;

/** The facts that a member can observe about itself. */
export interface Symptoms {
  readonly isReady: boolean;
  readonly appliedIndex: number;
  readonly spareBytes: number;
  /** The age of the oldest request that waits for the cluster. */
  readonly waitMs: number;
  /** The duration of the last write to the WAL. */
  readonly lastWriteMs: number;
  readonly isDamaged: boolean;
  readonly isFull: boolean;
  /** True if damage or a full WAL keeps the member from applying new entries. */
  readonly isBlocked: boolean;
  /** True if a hung disk does. */
  readonly isStuck: boolean;
  /** True if flushes fail or hang, and the unflushed changes have reached their limit. */
  readonly isUnflushed: boolean;
}

export interface ServiceStateOptions {
  readonly heartbeatMs: number;
  readonly requestTimeoutMs: number;
}

/** The calls that a member refuses if they need the cluster. */
type Refused = "none" | "repeated" | "all";

export interface ServiceStateDependencies extends Pick<PeerReportsDependencies, "transport"> {
  readonly raw: RawNode;
  readonly logger: Logger;
  readonly diskMonitor: Pick<DiskMonitor, "slowMs" | "stallMs" | "recentStallMs">;
  symptoms(): Symptoms;
}

/** The view of the state that the API has. */
export type ServiceStatus = Pick<
  ServiceState,
  | "fault"
  | "problem"
  | "sendsAway"
  | "refused"
  | "refuses"
  | "subscribe"
  | "isPeerUnable"
  | "isVoterOut"
>;

/** These times are in election timeouts, of at least one second each. */
const timeouts = {
  /** A silence or a wait makes the member ask its peers, and a smaller lag counts as caught up. */
  suspect: 0.5,
  /** With the delay of a report, this leaves a client a second of its three to use another member. */
  behind: 1.5,
  /** A peer that has not responded for this long is not relied on. */
  lost: 2,
} as const;
const recoveryMs = 5000;

export class ServiceState {
  /** The reason why the member is out of service, or undefined while it is in service. */
  fault: Fault | undefined;
  refused: Refused = "none";
  readonly peers: PeerReports;
  readonly #tickMs: number;
  readonly #timeoutMs: number;
  readonly #requestTimeoutMs: number;
  readonly #dependencies: ServiceStateDependencies;
  readonly #listeners = new Set<() => void>();
  readonly #logLag = new LagMeter();
  readonly #applyLag = new LagMeter();
  #nowMs = 0;
  #lagMs = 0;
  #isBehind = false;
  #cutOffSinceMs: number | undefined;
  /** The present fault, whether or not the others can serve. */
  #ownFault: Fault | undefined;
  #recoveredAtMs = 0;

  constructor(options: ServiceStateOptions, dependencies: ServiceStateDependencies) {
    this.#tickMs = options.heartbeatMs;
    this.#requestTimeoutMs = options.requestTimeoutMs;
    this.#timeoutMs = dependencies.diskMonitor.slowMs;
    this.#dependencies = dependencies;
    this.peers = new PeerReports(
      { missedMs: this.#timeoutMs },
      {
        raw: dependencies.raw,
        transport: dependencies.transport,
        now: () => this.#nowMs,
        ownReport: () => this.#report(),
      },
    );
  }

  /** True while the member cannot answer the calls that need the cluster. */
  get sendsAway(): boolean {
    return this.refused !== "none";
  }

  /** Returns true if a call that needs the cluster must be refused instead of waiting. */
  readonly refuses = (call: RefusableCall): boolean =>
    this.refused !== "none" && (this.refused === "all" || isRepeated(call));

  /** Describes the state for clients and operators. It is undefined while the member is in service. */
  get problem(): string | undefined {
    if (this.fault === undefined) return undefined;
    const cause = this.#ownFault ? faultTexts[this.fault] : "it has only just recovered";
    return outOfServicePrefix + cause;
  }

  /** Calls `listener` when the fault or the refused calls change, until the returned function is called. */
  subscribe(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => void this.#listeners.delete(listener);
  }

  /** Returns true unless the peer is known to be down, unreachable or unwell. */
  readonly canServe = (peer: PeerRecord): boolean =>
    !peer.isGone && peer.report?.isWell !== false && !this.#isLost(peer);

  /** Returns true if another voter has reported that it sends its clients away. */
  isPeerUnable(id: bigint): boolean {
    return this.peers.voters.some((peer) => peer.id === id && peer.report?.sendsAway);
  }

  /** Returns true if a voter, which may be this member, is out of service and has not recovered. */
  isVoterOut(id: bigint): boolean {
    if (id === this.#dependencies.raw.id) return this.#report().isOutOfService;
    return this.peers.voters.some((peer) => peer.id === id && peer.report?.isOutOfService);
  }

  /** Called after each tick of the Raft core. */
  tick(): void {
    this.#nowMs += this.#tickMs;
    const { waitMs } = this.review();
    const longestMs = Math.max(waitMs, this.#lagMs, this.peers.isolationMs);
    const hasFault = (this.#ownFault ?? this.fault ?? this.#cutOffSinceMs) !== undefined;
    const isSlow = longestMs >= timeouts.suspect * this.#timeoutMs;
    // A peer that sends its clients away relies on this member, which must therefore check its own links.
    const isReliedOn = this.peers.voters.some(({ report }) => report?.sendsAway);
    this.peers.tick(hasFault || isSlow || isReliedOn || this.peers.isLeaderOutOfTouch);
  }

  /** Brings the state up to date. Call it when a symptom must take effect before the next tick. */
  review(): Symptoms {
    const symptoms = this.#dependencies.symptoms();
    // The gate of the server keeps clients away from a member that is starting.
    if (!symptoms.isReady) return symptoms;
    this.#measureLag(symptoms);
    const isCutOff = this.#checkCutOff();
    this.#ownFault = this.#faultOf(symptoms, isCutOff);
    if (this.#ownFault) this.#recoveredAtMs = this.#nowMs + recoveryMs;
    const fault = this.#ownFault ?? (this.#nowMs < this.#recoveredAtMs ? this.fault : undefined);
    if (fault && (isCutOff || this.peers.hasQuorum(this.#mayServe)))
      this.#enter(fault, this.#refusedFor(symptoms, isCutOff));
    else this.#enter(undefined, "none");
    return symptoms;
  }

  /** A peer's silence does not end the state, because this member's own link may be the cause. */
  readonly #mayServe = (peer: PeerRecord): boolean =>
    this.canServe(peer) || (this.fault !== undefined && !peer.isGone && this.#isLost(peer));

  #isLost(peer: PeerRecord): boolean {
    return this.peers.silenceMs(peer) >= timeouts.lost * this.#timeoutMs;
  }

  #faultOf(symptoms: Symptoms, isCutOff: boolean): Fault | undefined {
    const { isDamaged, isFull, isUnflushed } = symptoms;
    if (isCutOff) return "cutOff";
    if (isDamaged) return "repair";
    if (isFull) return "full";
    if (!this.#isBehind) return isUnflushed ? "unflushed" : undefined;
    return this.#isHung(symptoms) ? "hung" : "behind";
  }

  #refusedFor(symptoms: Symptoms, isCutOff: boolean): Refused {
    if (symptoms.isBlocked) return "all";
    const isLate = this.#isHung(symptoms) || this.#lagMs >= this.#requestTimeoutMs;
    return isCutOff || (this.#isBehind && isLate) ? "repeated" : "none";
  }

  /**
   * A disk is merely slow while it takes about as long as it did for the last write. A call waits for
   * the write in flight and then for its own, so two writes must also fit into the request timeout.
   */
  #isHung({ lastWriteMs }: Symptoms): boolean {
    const overdueMs = this.#dependencies.diskMonitor.stallMs - lastWriteMs;
    return overdueMs >= this.#timeoutMs || 2 * lastWriteMs >= this.#requestTimeoutMs;
  }

  /** A lag counts only against peers whose disks are prompt, or have stalled for less than half as long. */
  #measureLag({ appliedIndex, isStuck }: Symptoms): void {
    const { raw, diskMonitor } = this.#dependencies;
    const lagMs = Math.max(
      isStuck ? diskMonitor.stallMs : 0,
      this.#logLag.measure(raw.commit, raw.stableIndex, this.#nowMs),
      this.#applyLag.measure(this.peers.appliedByOthers, appliedIndex, this.#nowMs),
    );
    this.#lagMs = lagMs;
    this.#isBehind = this.#isBehind
      ? lagMs >= timeouts.suspect * this.#timeoutMs
      : lagMs >= timeouts.behind * this.#timeoutMs &&
        this.peers.hasQuorum(({ report }) => 2 * (report?.stallMs ?? 0) < lagMs);
  }

  /**
   * A member is cut off if a quorum may be working without it. Such a quorum consists of peers that do
   * not respond in time, and of peers that have a leader while this member has none. The condition must last,
   * because some members learn the result of an election a little earlier than others.
   */
  #checkCutOff(): boolean {
    const { peers } = this;
    const suspectMs = timeouts.suspect * this.#timeoutMs;
    const lacksLeader = peers.isolationMs >= this.#timeoutMs;
    // While this member and its leader hear each other, an answer is merely late.
    const maxSilenceMs =
      lacksLeader || peers.isLeaderOutOfTouch ? suspectMs : this.#requestTimeoutMs;
    const isOutOfReach = (peer: PeerRecord) =>
      peers.silenceMs(peer) >= maxSilenceMs || peer.roundTripMs >= this.#requestTimeoutMs;
    const mayWorkApart = (peer: PeerRecord) =>
      !peer.isGone && (isOutOfReach(peer) || (lacksLeader && peer.report?.isInTouch === true));
    const sinceMs = peers.hasQuorum(mayWorkApart)
      ? (this.#cutOffSinceMs ?? this.#nowMs)
      : undefined;
    this.#cutOffSinceMs = sinceMs;
    return sinceMs !== undefined && this.#nowMs - sinceMs >= suspectMs;
  }

  #enter(fault: Fault | undefined, refused: Refused): void {
    if (fault === this.fault && refused === this.refused) return;
    const isNews = (fault === undefined) !== (this.fault === undefined);
    this.fault = fault;
    this.refused = refused;
    if (isNews) this.#log();
    for (const listener of [...this.#listeners]) listener();
  }

  #log(): void {
    const logger = this.#dependencies.logger.named("node/service");
    const hint = "clients can use the other members, and this one returns automatically";
    if (this.problem) logger.warn(this.problem, { hint });
    else if (!this.#ownFault) logger.warn("the member is in service again");
    else logger.warn("the member is in service again, because the others cannot serve without it");
  }

  #report(): HealthReport {
    const { isReady, appliedIndex, spareBytes, lastWriteMs } = this.#dependencies.symptoms();
    const { stallMs, recentStallMs } = this.#dependencies.diskMonitor;
    const isPrompt = Math.max(stallMs, lastWriteMs) < timeouts.suspect * this.#timeoutMs;
    return {
      isWell: isReady && this.#ownFault === undefined,
      isInTouch: this.peers.isolationMs < timeouts.suspect * this.#timeoutMs,
      isOutOfService: this.fault !== undefined && this.#ownFault !== undefined,
      sendsAway: this.sendsAway,
      appliedIndex,
      spareBytes,
      stallMs: isPrompt ? 0 : recentStallMs,
    };
  }
}
