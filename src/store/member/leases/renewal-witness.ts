// The voters' memory of whether a leader has renewed leases without its log. It lets a successor keep
// the deadlines after an ordinary election (rules 7 to 9 of lease/lease-deadline.ts).
//
// Before a leader answers from memory, it sends a notice to the voters. A voter accepts it only while
// it is in the leader's term, so a quorum of them also confirms the leader, as in ReadIndex. The
// leader accepts its own notice last, so it can still vouch for its term if the notice finds no quorum.
//
// A successor sends an inquiry about the open terms. A voter vouches for them if a later term is on its
// disk, and it has no doubt about them.
//
// Invariant: if a quorum that includes the successor vouches, no renewal from memory of those terms
// is still running. That quorum shares a voter with the quorum of every notice, and a voter has a
// doubt about all terms up to its current one after each of these events:
//
// - It accepts a notice.
// - It starts, and so has forgotten its notices. It accepts them only for a term that is on its disk,
//   so it cannot start in an earlier one. If it may have lost part of its log, it doubts every term.
//   A graceful stop records its doubt instead (witness-record.ts). It accepts no notice while that
//   record matches its log.
// - It applies a change of the voters, or a snapshot that may hide one. Quorums need not overlap
//   then. The successor has applied every such change, which is why it must vouch itself.
//
// A doubt lapses after the longest TTL that a notice can cover. If only one term is open and its
// leader still runs, as after a transfer, that member's word is enough.
//
// etcd and earlier releases answer neither request. If no quorum remains, renewals wait for the log,
// and a successor spends the reserves.

import { repeat } from "../../../base/async/repeat.ts";
import type { Clock } from "../../../io/time/clock.ts";
import { waitAtMost } from "../../../io/time/delay.ts";
import type { WitnessRequest } from "../../../wire/lease-messages.ts";
import { maxShortTtl } from "../../lease/lease-deadline.ts";
import type { TermRange } from "../../lease/lease-pledge.ts";
import type { LogStorage } from "../../raft/log-storage.ts";
import { jointVote } from "../../raft/quorum/quorum.ts";
import type { RawNode } from "../../raft/raw-node.ts";
import type { PeerCalls } from "../cluster/peer-calls.ts";
import type { Membership } from "../membership/membership.ts";
import type { WitnessRecord } from "./witness-record.ts";

export interface RenewalWitnessDependencies {
  readonly clock: Clock;
  readonly raw: Pick<RawNode, "id" | "term" | "doubt" | "confState">;
  readonly storage: Pick<LogStorage, "initialState" | "lastIndex" | "term">;
  readonly witnessRecord?: WitnessRecord | undefined;
  readonly membership: Pick<Membership, "get">;
  readonly calls: Pick<PeerCalls, "sendLeaseMessage">;
}

export const WitnessAnswer = { no: 0, yes: 1, yesAsLeader: 2 } as const;

const doubtMs = maxShortTtl * 1000;
/** A voter with this many unanswered requests gets no more, and counts as having refused. */
const maxRequestsPerVoter = 16;
/** These times are multiples of `timeoutMs`, which must cover one round trip. */
const timeouts = {
  /** The next round of notices waits this long for the one in flight. */
  overlap: 0.25,
  /** A notice may need a new connection, with its handshakes. */
  notice: 4,
  /** Expiry waits for an inquiry, and one that times out only restarts the TTLs. */
  inquiry: 1,
} as const;

export class RenewalWitness {
  readonly #timeoutMs: number;
  readonly #dependencies: RenewalWitnessDependencies;
  readonly #unanswered = new Map<bigint, number>();
  #doubt: { readonly term: number; readonly untilMs: number };
  /** The last term that this process has led, and until when its renewals from memory can run. */
  #led = { term: 0, untilMs: Number.NEGATIVE_INFINITY };
  #record: WitnessRecord | undefined;
  #round: Promise<unknown> = Promise.resolve();
  #nextRound: Promise<boolean> | undefined;
  #roundsInFlight = 0;

  constructor(options: { readonly timeoutMs: number }, dependencies: RenewalWitnessDependencies) {
    const { raw, clock } = dependencies;
    this.#timeoutMs = options.timeoutMs;
    this.#dependencies = dependencies;
    this.#record = dependencies.witnessRecord;
    const term = raw.doubt
      ? Number.POSITIVE_INFINITY
      : (this.#validRecord()?.doubtTerm ?? raw.term);
    this.#doubt = { term, untilMs: clock.now() + doubtMs };
  }

  /** True while a notice is in flight, or a renewal that this member answered from memory may still run. */
  get hasOwnRenewals(): boolean {
    if (this.#nextRound || this.#roundsInFlight > 0) return true;
    return this.#dependencies.clock.now() < this.#led.untilMs;
  }

  onTermEstablished(term: number): void {
    this.#led = { term, untilMs: Number.NEGATIVE_INFINITY };
  }

  /** Stops vouching for the terms so far. */
  doubt(): void {
    const { raw, clock } = this.#dependencies;
    const earlierTerm = clock.now() < this.#doubt.untilMs ? this.#doubt.term : 0;
    this.#doubt = { term: Math.max(earlierTerm, raw.term), untilMs: clock.now() + doubtMs };
  }

  /** Returns the record for the next start, if it would help. The Raft loop must have stopped. */
  retire(): WitnessRecord | undefined {
    const { raw, clock } = this.#dependencies;
    const doubtTerm = clock.now() < this.#doubt.untilMs ? this.#doubt.term : 0;
    // An only voter can always close its term with a pledge.
    if (doubtTerm >= raw.term || raw.confState.voters.length === 1) return undefined;
    this.#record = { logState: this.#logState(), doubtTerm };
    return this.#record;
  }

  /** Returns a `WitnessAnswer`. */
  answer({ kind, to, firstTerm, lastTerm }: WitnessRequest): number {
    const { raw, storage, clock } = this.#dependencies;
    if (to !== raw.id) return WitnessAnswer.no;
    if (kind === "notice") {
      const isInTerm = raw.term === lastTerm && storage.initialState().hardState.term === lastTerm;
      if (!isInTerm || raw.doubt || this.#validRecord()) return WitnessAnswer.no;
      this.doubt();
      return WitnessAnswer.yes;
    }
    if (raw.term <= lastTerm) return WitnessAnswer.no;
    if (firstTerm === lastTerm && this.#led.term === lastTerm && !this.hasOwnRenewals)
      return WitnessAnswer.yesAsLeader;
    // A restart could return this voter to the open term, in which it would accept a late notice.
    if (storage.initialState().hardState.term <= lastTerm) return WitnessAnswer.no;
    const hasDoubt = this.#doubt.term >= firstTerm && clock.now() < this.#doubt.untilMs;
    return hasDoubt ? WitnessAnswer.no : WitnessAnswer.yes;
  }

  /**
   * Resolves to whether a quorum has accepted a notice that was sent after this call. Calls during
   * one round share the next, which overlaps it on a slow link.
   */
  notify(): Promise<boolean> {
    this.#nextRound ??= this.#round.then(() => {
      this.#nextRound = undefined;
      const round = this.#sendNotice();
      this.#round = waitAtMost(this.#dependencies.clock, timeouts.overlap * this.#timeoutMs, round);
      return round;
    });
    return this.#nextRound;
  }

  /** Reports once whether renewals from memory are ruled out. An only voter does so at once. */
  inquire(terms: TermRange, onResult: (isRuledOut: boolean) => void): void {
    this.#poll("inquiry", terms, onResult);
  }

  async #sendNotice(): Promise<boolean> {
    const { raw, clock } = this.#dependencies;
    const terms = { firstTerm: this.#led.term, lastTerm: this.#led.term };
    this.#roundsInFlight++;
    const hasQuorum = await new Promise((resolve) => this.#poll("notice", terms, resolve));
    this.#roundsInFlight--;
    if (!hasQuorum || this.answer({ kind: "notice", to: raw.id, ...terms }) !== WitnessAnswer.yes)
      return false;
    this.#led.untilMs = clock.now() + doubtMs;
    return true;
  }

  #validRecord(): WitnessRecord | undefined {
    return this.#record && this.#record.logState === this.#logState() ? this.#record : undefined;
  }

  #logState(): string {
    const { raw, storage } = this.#dependencies;
    const index = storage.lastIndex();
    return [raw.id, storage.initialState().hardState.term, index, storage.term(index)].join("/");
  }

  #poll(
    kind: WitnessRequest["kind"],
    { firstTerm, lastTerm }: TermRange,
    onResult: (isAgreed: boolean) => void,
  ): void {
    const { id, confState } = this.#dependencies.raw;
    const { voters, votersOutgoing } = confState;
    const asked = new Set([id, ...voters, ...votersOutgoing]);
    const votes = new Map<bigint, boolean>();
    let isDecided = false;
    const count = (from: bigint, answer: number) => {
      if (isDecided || votes.has(from)) return;
      votes.set(from, answer === WitnessAnswer.yes);
      const hasQuorum = votes.get(id) && jointVote(voters, votersOutgoing, votes) === "won";
      const isAgreed = hasQuorum || answer === WitnessAnswer.yesAsLeader;
      isDecided = isAgreed || votes.size === asked.size;
      if (!isDecided) return;
      copies?.cancel();
      onResult(isAgreed);
    };
    const ask = (to: bigint) => {
      const request = { kind, to, firstTerm, lastTerm };
      if (to === id) count(to, kind === "notice" ? WitnessAnswer.yes : this.answer(request));
      else void this.#ask(request).then((answer) => count(to, answer));
    };
    // A short partition may have cost a notice its connection. The first answer to any copy counts.
    const askAgain = () => {
      for (const to of asked)
        if (!votes.has(to) && this.#unanswered.get(to) !== maxRequestsPerVoter) ask(to);
    };
    const { clock } = this.#dependencies;
    const copies = kind === "notice" ? repeat(clock, this.#timeoutMs, askAgain) : undefined;
    for (const to of asked) ask(to);
  }

  async #ask(request: WitnessRequest): Promise<number> {
    const { calls, membership } = this.#dependencies;
    const { to } = request;
    const unanswered = this.#unanswered.get(to) ?? 0;
    if (unanswered === maxRequestsPerVoter) return WitnessAnswer.no;
    this.#unanswered.set(to, unanswered + 1);
    const urls = membership.get(to)?.peerURLs ?? [];
    const timeoutMs = timeouts[request.kind] * this.#timeoutMs;
    const reply = await calls.sendLeaseMessage(urls, request, timeoutMs).catch(() => []);
    const left = (this.#unanswered.get(to) as number) - 1;
    if (left > 0) this.#unanswered.set(to, left);
    else this.#unanswered.delete(to);
    return reply?.[0] ?? WitnessAnswer.no;
  }
}
