// Exchanges health reports with the other members, and records which of them respond.
//
// A member sends its report at once when it becomes well or unwell, twice a second while the report
// changes, and every five seconds otherwise. An idle cluster therefore hardly wakes up for reports. A
// member that suspects a fault asks for answers, so that it can tell an idle peer from a lost one.
//
// A follower that gets heartbeats but no answer cannot tell a slow link from one that works in only one
// direction. The leader can, because responses keep arriving on a slow link, and so it reports the gap.
//
// etcd and earlier releases send no reports. Only the transport's view of them is known.

import type { Transport } from "../../peer/types.ts";
import { isResponse } from "../../raft/make-message.ts";
import { type Message, MessageType } from "../../raft/message.ts";
import type { RawNode } from "../../raft/raw-node.ts";
import { decodeReport, type Exchange, encodeReport, type HealthReport } from "./health-report.ts";

export interface PeerReportsDependencies {
  readonly raw: Pick<RawNode, "id" | "confState" | "role" | "term" | "leader">;
  readonly transport: Pick<Transport, "send" | "health" | "reportsHealth">;
  now(): number;
  ownReport(): HealthReport;
}

export interface PeerRecord {
  readonly id: bigint;
  /** The last report, or undefined if the peer sends none. */
  report: (HealthReport & Exchange) | undefined;
  /** The bytes that this member has charged against the spare bytes of that report. */
  chargedBytes: number;
  /** True if the peer refuses connections, so that its process cannot be serving. */
  isGone: boolean;
  /** The time since which this member has waited for any response, if it waits for one. */
  askedMs: number | undefined;
  respondedMs: number;
  /** The time that the last answer took, while this member keeps asking. */
  roundTripMs: number;
}

const askMs = 200;
const notifyMs = 500;
const repeatMs = 5000;
const unasked = { askedMs: undefined, roundTripMs: 0 } as const;

export class PeerReports {
  /** The other voters. */
  voters: readonly PeerRecord[] = [];
  readonly #dependencies: PeerReportsDependencies;
  readonly #missedMs: number;
  #peers = new Map<bigint, PeerRecord>();
  #confState: RawNode["confState"] | undefined;
  #leaderContactMs = 0;
  #sent: HealthReport | undefined;
  #sentMissed = 0;
  #sentMs = Number.NEGATIVE_INFINITY;

  /** A leader misses a follower that has not responded for `missedMs`. */
  constructor(options: { readonly missedMs: number }, dependencies: PeerReportsDependencies) {
    this.#missedMs = options.missedMs;
    this.#dependencies = dependencies;
  }

  get quorum(): number {
    return Math.floor(this.#dependencies.raw.confState.voters.length / 2) + 1;
  }

  /** The time since this member last heard from a leader or, as the leader, from a quorum. */
  get isolationMs(): number {
    return this.#dependencies.now() - this.#leaderContactMs;
  }

  /** True if the leader reports that it does not hear a quorum or this member, although its heartbeats may arrive. */
  get isLeaderOutOfTouch(): boolean {
    const report = this.#peers.get(this.#dependencies.raw.leader)?.report;
    return report !== undefined && (!report.isInTouch || report.missesRecipient);
  }

  /** The highest index that a quorum without this member has reported as applied. */
  get appliedByOthers(): number {
    const indexes = this.voters.map(({ report }) => report?.appliedIndex ?? 0);
    return indexes.sort((a, b) => b - a)[this.quorum - 1] ?? 0;
  }

  /** Returns true if the other voters that pass `test` form a quorum. */
  hasQuorum(test: (peer: PeerRecord) => boolean): boolean {
    return this.voters.filter(test).length >= this.quorum;
  }

  /** Returns the time for which this member has been waiting for a response from the peer. */
  silenceMs({ askedMs }: PeerRecord): number {
    return askedMs === undefined ? 0 : this.#dependencies.now() - askedMs;
  }

  /** Notes any message from a peer. Returns true if it is a report, which needs no other handling. */
  handleMessage(message: Message): boolean {
    const { raw, now } = this.#dependencies;
    const { type } = message;
    const isFromLeader = type === MessageType.app || type === MessageType.heartbeat;
    if (isFromLeader && message.term >= raw.term) this.#leaderContactMs = now();
    const report = type === MessageType.healthReport ? decodeReport(message) : undefined;
    const peer = this.#peers.get(message.from);
    if (peer === undefined) return report !== undefined;
    peer.isGone = false;
    // Only a response proves that the link works in both directions.
    if (isResponse(type) || report?.purpose === "answer") {
      peer.askedMs = undefined;
      peer.respondedMs = now();
    }
    if (report === undefined) return false;
    Object.assign(peer, { report, chargedBytes: 0 });
    const { purpose, askedMs } = report;
    if (purpose === "answer") peer.roundTripMs = now() - askedMs;
    if (purpose === "ask")
      this.#send([peer], this.#dependencies.ownReport(), { purpose: "answer", askedMs });
    return true;
  }

  onGone(id: bigint): void {
    this.#syncPeers();
    const peer = this.#peers.get(id);
    // The next process may be another release.
    if (peer) Object.assign(peer, { isGone: true, report: undefined });
  }

  /** Sends the reports that are due. `wantsAnswers` also makes the peers respond. */
  tick(wantsAnswers: boolean): void {
    const { raw, now, ownReport } = this.#dependencies;
    const nowMs = now();
    this.#syncPeers();
    if (raw.role === "leader") {
      const times = [nowMs, ...this.voters.map(({ respondedMs }) => respondedMs)];
      this.#leaderContactMs = times.sort((a, b) => b - a)[this.quorum - 1] ?? nowMs;
    }
    if (this.#peers.size === 0) return;
    if (!wantsAnswers) for (const peer of this.voters) Object.assign(peer, unasked);
    const [report, sent] = [ownReport(), this.#sent];
    const hasChanged =
      report.appliedIndex !== sent?.appliedIndex || report.stallMs !== sent.stallMs;
    const pauseMs = wantsAnswers ? askMs : hasChanged ? notifyMs : repeatMs;
    const missed = [...this.#peers.values()].filter((peer) => this.#isMissed(peer)).length;
    const isNews = report.isWell !== sent?.isWell || missed !== this.#sentMissed;
    if (!isNews && nowMs - this.#sentMs < pauseMs) return;
    this.#sent = report;
    this.#sentMissed = missed;
    this.#sentMs = nowMs;
    this.#noteQuestion(wantsAnswers ? nowMs : undefined);
    this.#send([...this.#peers.values()], report, {
      purpose: wantsAnswers ? "ask" : "notify",
      askedMs: nowMs,
    });
  }

  /** A peer that sends no reports counts as responding for as long as the transport reaches it. */
  #noteQuestion(askedMs: number | undefined): void {
    const { transport } = this.#dependencies;
    for (const { id, activeSinceMs } of transport.health()) {
      const peer = this.#peers.get(id);
      if (peer === undefined) continue;
      if (activeSinceMs !== undefined && transport.reportsHealth?.(id) === false)
        Object.assign(peer, { ...unasked, isGone: false, report: undefined });
      else peer.askedMs ??= askedMs;
    }
  }

  #send(
    peers: readonly PeerRecord[],
    report: HealthReport,
    exchange: Omit<Exchange, "missesRecipient">,
  ): void {
    const { raw, transport } = this.#dependencies;
    const able = peers.filter(({ id }) => transport.reportsHealth?.(id));
    const encode = (peer: PeerRecord) =>
      encodeReport(
        report,
        { ...exchange, missesRecipient: this.#isMissed(peer) },
        { to: peer.id, from: raw.id },
      );
    transport.send(able.map(encode));
  }

  #isMissed({ respondedMs }: PeerRecord): boolean {
    const { raw, now } = this.#dependencies;
    return raw.role === "leader" && now() - respondedMs >= this.#missedMs;
  }

  #syncPeers(): void {
    const { id: ownId, confState } = this.#dependencies.raw;
    if (confState === this.#confState) return;
    this.#confState = confState;
    const respondedMs = this.#dependencies.now();
    const blank = { report: undefined, chargedBytes: 0, isGone: false, ...unasked };
    const peers = [...confState.voters, ...confState.learners]
      .filter((id) => id !== ownId)
      .map((id) => this.#peers.get(id) ?? { ...blank, id, respondedMs });
    this.#peers = new Map(peers.map((peer) => [peer.id, peer]));
    this.voters = peers.filter(({ id }) => confState.voters.includes(id));
  }
}
