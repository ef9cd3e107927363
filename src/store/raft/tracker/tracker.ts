// Tracks the current configuration, each member's progress and the votes of the current election.
// From these it computes the commit index, whether a quorum is active, and the election result. Its
// arrays are rebuilt only when the configuration changes, so handling an acknowledgement does not
// allocate.

import { allVoters, type ConfigChanged, isJoint } from "../confchange/changer.ts";
import { type ConfState, emptyConfState } from "../message.ts";
import { jointVote, majorityMatch, majorityOf, type VoteResult } from "../quorum/quorum.ts";
import { Progress, type WindowLimits } from "./progress.ts";

export interface Tally {
  readonly granted: number;
  readonly rejected: number;
  readonly result: VoteResult;
}

export class Tracker {
  readonly #limits: WindowLimits;
  #config = emptyConfState;
  #voters: readonly bigint[] = [];
  #progress: ReadonlyMap<bigint, Progress> = new Map();
  #all: readonly Progress[] = [];
  #incoming: readonly Progress[] = [];
  #outgoing: readonly Progress[] = [];
  readonly #votes = new Map<bigint, boolean>();

  constructor(limits: WindowLimits) {
    this.#limits = limits;
  }

  get config(): ConfState {
    return this.#config;
  }

  /**
   * The progress of all members, including learners and the local member, sorted by id. The array
   * is never mutated.
   */
  get all(): readonly Progress[] {
    return this.#all;
  }

  /** The sorted union of the incoming and outgoing voters. */
  get voters(): readonly bigint[] {
    return this.#voters;
  }

  get isJoint(): boolean {
    return isJoint(this.#config);
  }

  /** True if there is exactly one voter. There may also be learners. */
  get isSingleton(): boolean {
    return this.#incoming.length === 1 && this.#outgoing.length === 0;
  }

  progress(id: bigint): Progress | undefined {
    return this.#progress.get(id);
  }

  isVoter(id: bigint): boolean {
    return this.#voters.includes(id);
  }

  /**
   * Switches to a changed configuration. The first probe to a new member starts at the last entry
   * of the log.
   */
  change(changed: ConfigChanged, lastIndex: number): void {
    this.#install(changed.config, lastIndex, (id) =>
      changed.removed.has(id) ? undefined : this.#progress.get(id),
    );
  }

  /**
   * Installs a configuration from a snapshot or from storage, discarding all progress and votes.
   */
  restart(config: ConfState, lastIndex: number): void {
    this.#votes.clear();
    this.#install(config, lastIndex, () => undefined);
  }

  /**
   * Clears the votes and resets all progress for a new term, in which the local log ends at
   * `lastIndex`.
   */
  reset(self: bigint, lastIndex: number): void {
    this.#votes.clear();
    for (const progress of this.#all) {
      progress.reset(progress.id === self ? lastIndex : 0, lastIndex + 1);
    }
  }

  /**
   * Returns the greatest index that a quorum has acknowledged, or Infinity if there are no voters.
   */
  committed(): number {
    const incoming = majorityMatch(this.#incoming);
    if (this.#outgoing.length === 0) return incoming;
    return Math.min(incoming, majorityMatch(this.#outgoing));
  }

  /** Returns whether the leader has heard from a quorum since the last quorum check. */
  isQuorumActive(): boolean {
    return isMajorityActive(this.#incoming) && isMajorityActive(this.#outgoing);
  }

  clearVotes(): void {
    this.#votes.clear();
  }

  /** Records a vote. Only the first response from each member counts. */
  recordVote(id: bigint, granted: boolean): void {
    if (!this.#votes.has(id)) this.#votes.set(id, granted);
  }

  /** Returns the voters whose vote has not been recorded. */
  awaitedVoters(): bigint[] {
    return this.#voters.filter((id) => !this.#votes.has(id));
  }

  /** Counts the votes of the current voters, ignoring those of any other member. */
  tally(): Tally {
    let granted = 0;
    let rejected = 0;
    for (const id of this.#voters) {
      const vote = this.#votes.get(id);
      if (vote === true) granted++;
      else if (vote === false) rejected++;
    }
    const { voters, votersOutgoing } = this.#config;
    return { granted, rejected, result: jointVote(voters, votersOutgoing, this.#votes) };
  }

  #install(
    config: ConfState,
    lastIndex: number,
    existingProgress: (id: bigint) => Progress | undefined,
  ): void {
    const voters = allVoters(config);
    const progress = new Map<bigint, Progress>();
    for (const id of [...voters, ...config.learners].sort((a, b) => (a < b ? -1 : 1))) {
      const isLearner = config.learners.includes(id);
      const kept = existingProgress(id);
      if (kept !== undefined) kept.isLearner = isLearner;
      progress.set(id, kept ?? new Progress(id, Math.max(lastIndex, 1), isLearner, this.#limits));
    }
    this.#config = config;
    this.#voters = voters;
    this.#progress = progress;
    this.#all = [...progress.values()];
    this.#incoming = config.voters.map((id) => progress.get(id) as Progress);
    this.#outgoing = config.votersOutgoing.map((id) => progress.get(id) as Progress);
  }
}

function isMajorityActive(peers: readonly Progress[]): boolean {
  if (peers.length === 0) return true;
  let active = 0;
  for (const peer of peers) if (peer.recentActive) active++;
  return active >= majorityOf(peers.length);
}
