// Computes configuration changes, including joint consensus. Each function returns a new ConfState
// or the reason why the change is invalid. Those reasons use etcd-io/raft's wording, because its
// test data checks them.
//
// Every configuration satisfies these invariants:
//
// - No member is both a voter and a learner.
// - A voter that is being demoted stays in `learnersNext` while it still votes in the outgoing
//   configuration.
// - Outside a joint configuration, `votersOutgoing` and `learnersNext` are empty and `autoLeave` is
//   false.
// - A change never removes the last voter.

import type { ConfState } from "../message.ts";
import type { MemberChange, MembershipChange } from "./conf-change.ts";

export interface ConfigChanged {
  readonly config: ConfState;
  /**
   * The members that the change removed, even if it added them again. The leader discards their
   * progress.
   */
  readonly removed: ReadonlySet<bigint>;
}

export interface ConfigRefused {
  readonly refused: string;
}

export type ConfigResult = ConfigChanged | ConfigRefused;

/** Applies a decoded change using the procedure that it specifies. */
export function applyChange(config: ConfState, change: MembershipChange): ConfigResult {
  switch (change.procedure.name) {
    case "simple":
      return simpleChange(config, change.changes);
    case "enterJoint":
      return enterJoint(config, change.procedure.autoLeave, change.changes);
    case "leaveJoint":
      return leaveJoint(config);
  }
}

/** Changes at most one voter, and any number of learners, without joint consensus. */
export function simpleChange(config: ConfState, changes: readonly MemberChange[]): ConfigResult {
  const violation = violatedInvariant(config);
  if (violation !== undefined) return { refused: violation };
  if (isJoint(config)) return { refused: "can't apply simple config change in joint config" };
  const draft = new Draft(config);
  draft.change(changes);
  if (draft.voters.size === 0) return { refused: "removed all voters" };
  if (symmetricDifferenceSize(config.voters, draft.voters) > 1) {
    return { refused: "more than one voter changed without entering joint config" };
  }
  return draft.finish();
}

/**
 * Enters a joint configuration. The current voters become the outgoing voters, and `changes` apply
 * to the incoming ones.
 */
export function enterJoint(
  config: ConfState,
  autoLeave: boolean,
  changes: readonly MemberChange[],
): ConfigResult {
  const violation = violatedInvariant(config);
  if (violation !== undefined) return { refused: violation };
  if (isJoint(config)) return { refused: "config is already joint" };
  if (config.voters.length === 0) return { refused: "can't make a zero-voter config joint" };
  const draft = new Draft({ ...config, votersOutgoing: config.voters });
  draft.change(changes);
  if (draft.voters.size === 0) return { refused: "removed all voters" };
  draft.autoLeave = autoLeave;
  return draft.finish();
}

/**
 * Leaves a joint configuration. The outgoing voters are dropped, and the members in `learnersNext`
 * become learners.
 */
export function leaveJoint(config: ConfState): ConfigResult {
  const violation = violatedInvariant(config);
  if (violation !== undefined) return { refused: violation };
  if (!isJoint(config)) return { refused: "can't leave a non-joint config" };
  const draft = new Draft(config);
  draft.dropOutgoing();
  return draft.finish();
}

/** Validates a configuration from a snapshot or from disk, and sorts its lists. */
export function restore(state: ConfState): ConfigResult {
  if (state.voters.length === 0 && !isEmpty(state)) return { refused: "removed all voters" };
  const violation = violatedInvariant(state);
  if (violation !== undefined) return { refused: violation };
  return new Draft(state).finish();
}

export function isJoint(config: ConfState): boolean {
  return config.votersOutgoing.length > 0;
}

/** Returns the sorted union of the incoming and outgoing voters. */
export function allVoters(config: ConfState): readonly bigint[] {
  if (!isJoint(config)) return config.voters;
  return sortedIds(new Set([...config.voters, ...config.votersOutgoing]));
}

function isEmpty(config: ConfState): boolean {
  return (
    config.learners.length === 0 &&
    config.votersOutgoing.length === 0 &&
    config.learnersNext.length === 0
  );
}

/** A mutable copy of a configuration to which changes are applied. */
class Draft {
  readonly voters: Set<bigint>;
  readonly #outgoing: Set<bigint>;
  readonly #learners: Set<bigint>;
  readonly #learnersNext: Set<bigint>;
  readonly #removed = new Set<bigint>();
  autoLeave: boolean;

  constructor(config: ConfState) {
    this.voters = new Set(config.voters);
    this.#outgoing = new Set(config.votersOutgoing);
    this.#learners = new Set(config.learners);
    this.#learnersNext = new Set(config.learnersNext);
    this.autoLeave = config.autoLeave;
  }

  change(changes: readonly MemberChange[]): void {
    for (const { kind, id } of changes) {
      if (id === 0n || kind === "update") continue;
      if (kind === "addVoter") this.#addVoter(id);
      else if (kind === "addLearner") this.#addLearner(id);
      else this.#remove(id);
    }
  }

  dropOutgoing(): void {
    for (const id of this.#learnersNext) this.#learners.add(id);
    this.#learnersNext.clear();
    const left = [...this.#outgoing];
    this.#outgoing.clear();
    for (const id of left) if (!this.#isKnown(id)) this.#removed.add(id);
    this.autoLeave = false;
  }

  finish(): ConfigResult {
    const config: ConfState = {
      voters: sortedIds(this.voters),
      learners: sortedIds(this.#learners),
      votersOutgoing: sortedIds(this.#outgoing),
      learnersNext: sortedIds(this.#learnersNext),
      autoLeave: this.autoLeave,
    };
    const violation = violatedInvariant(config);
    return violation === undefined ? { config, removed: this.#removed } : { refused: violation };
  }

  #addVoter(id: bigint): void {
    this.#learners.delete(id);
    this.#learnersNext.delete(id);
    this.voters.add(id);
  }

  #addLearner(id: bigint): void {
    this.voters.delete(id);
    if (this.#outgoing.has(id)) this.#learnersNext.add(id);
    else this.#learners.add(id);
  }

  #remove(id: bigint): void {
    if (!this.#isKnown(id)) return;
    this.voters.delete(id);
    this.#learners.delete(id);
    this.#learnersNext.delete(id);
    if (!this.#outgoing.has(id)) this.#removed.add(id);
  }

  #isKnown(id: bigint): boolean {
    return this.voters.has(id) || this.#learners.has(id) || this.#outgoing.has(id);
  }
}

/**
 * Returns a description of the first invariant that `config` violates, or undefined if it is valid.
 */
function violatedInvariant(config: ConfState): string | undefined {
  const { voters, votersOutgoing, learners, learnersNext } = config;
  for (const id of learnersNext) {
    if (!votersOutgoing.includes(id)) return `${id} is in LearnersNext, but not Voters[1]`;
    if (learners.includes(id)) {
      return `${id} is in LearnersNext, but is already marked as learner`;
    }
  }
  for (const id of learners) {
    if (votersOutgoing.includes(id)) return `${id} is in Learners and Voters[1]`;
    if (voters.includes(id)) return `${id} is in Learners and Voters[0]`;
  }
  if (isJoint(config)) return undefined;
  return config.autoLeave ? "AutoLeave must be false when not joint" : undefined;
}

/** Returns the size of the symmetric difference of two sets of ids. */
function symmetricDifferenceSize(before: readonly bigint[], after: ReadonlySet<bigint>): number {
  let kept = 0;
  for (const id of before) if (after.has(id)) kept++;
  return before.length - kept + (after.size - kept);
}

export function sortedIds(ids: Iterable<bigint>): readonly bigint[] {
  return [...ids].sort((a, b) => (a < b ? -1 : a > b ? 1 : 0));
}
