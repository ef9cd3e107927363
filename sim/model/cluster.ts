// The states of the cluster and the steps between them.
//
// Time passes in rounds. A round starts with one action of one member, such as a timeout, a write or a
// fault, or with the arrival of a delayed message. The messages that follow form a queue, and each in
// turn is delivered, lost or delayed. Only a group of members, which is chosen for each round, can
// receive them. Without this structure, the orders of the messages in flight would dominate the
// number of states.

import { assert } from "../../src/base/assert.ts";
import { subsetsOf } from "./actions.ts";
import {
  afterFault,
  afterObservation,
  budgetOf,
  firstHistory,
  type History,
  type Outcome,
} from "./history.ts";
import type { Core } from "./load-core.ts";
import { Interner, MemberSpace, type NumberedAction } from "./member-space.ts";
import type { View } from "./observe.ts";
import { type Action, isFault, type Move, membersOf, type Scenario } from "./scenario.ts";
import { TupleTable } from "./tuple-table.ts";

/** A state starts with the states of members 1 to 5. The delayed messages are in descending order. */
export const Slot = { history: 5, queue: 6, group: 7, delayed: 8 } as const;
export type State = Int32Array;

/** `input` is the number of an action or a message. */
export type Verb = "act" | "deliver" | "deliverLate" | "lose" | "delay";

/** Receives a successor, which it must not keep, or a violation. */
export type StepListener = (
  next: State | string,
  verb: Verb,
  member: number,
  input: number,
) => void;

const maxStalledWrites = 2;

export class Cluster {
  readonly space: MemberSpace;
  readonly width: number;
  readonly #scenario: Scenario;
  readonly #memberCount: number;
  readonly #histories = new Interner<History>();
  /** The outcome for each pair of a history and an observation. */
  readonly #observed = new TupleTable(2);
  readonly #outcomes: (number | string)[] = [];
  readonly #pair = new Int32Array(2);
  /** The groups that can take part in a round, with a bit for each member. */
  readonly #groups: readonly number[];
  readonly #next: State;
  readonly #started: State;
  /** These limits apply from the end of the opening on. */
  #maxTerm = Number.POSITIVE_INFINITY;
  #maxIndex = Number.POSITIVE_INFINITY;

  constructor(scenario: Scenario, core: Core) {
    this.#scenario = scenario;
    this.space = new MemberSpace(scenario, core);
    this.width = Slot.delayed + (scenario.delays ?? 0);
    this.#next = new Int32Array(this.width);
    this.#started = new Int32Array(this.width);
    const members = membersOf(scenario);
    this.#memberCount = members.length;
    const size = scenario.broadcasts ? members.length : Math.floor(members.length / 2) + 1;
    this.#groups = subsetsOf(members)
      .filter((group) => group.length === size && group.every((id) => id !== scenario.down))
      .map((group) => group.reduce((bits: number, id) => bits | (1 << id), 0));
  }

  history(state: State): History {
    return this.#histories.at(state[Slot.history] as number);
  }

  views(state: State): View[] {
    const views: View[] = [];
    for (let at = 0; at < this.#memberCount; at++) views.push(this.space.view(state[at] as number));
    return views;
  }

  /** Plays the first election and the scenario's opening. Returns the state, or a violation. */
  open(): State | string {
    const scenario = this.#scenario;
    const state = new Int32Array(this.width);
    for (let at = 0; at < this.#memberCount; at++) state[at] = this.space.create(at + 1);
    state[Slot.history] = this.#number(firstHistory(scenario)) as number;
    const moves: Move[] = [[1, "campaign"], ...(scenario.opening ?? [])];
    for (const move of moves) {
      const violation = this.#play(state, move);
      if (violation) return violation;
    }
    const { writes = 0, faults = 0, elections = 1, extraTerms = 0, kinds = [] } = scenario;
    const history = { ...this.history(state), writes, faults, elections };
    state[Slot.history] = this.#number(history) as number;
    const views = this.views(state);
    // A member that has lost its term needs a term after the one it learns, and asks for an entry.
    const isLearning = views.some((view) => view.isInDoubt && view.doubtTerm === undefined);
    const asked = isLearning || kinds.some((kind) => !["torn", "cut", "gap"].includes(kind));
    const maxOf = (key: "term" | "lastIndex") => Math.max(...views.map((view) => view[key]));
    this.#maxTerm = maxOf("term") + elections + faults + extraTerms + Number(isLearning);
    this.#maxIndex = maxOf("lastIndex") + elections + writes + history.changes + Number(asked);
    return state;
  }

  #play(state: State, [id, name, among, fateOf]: Move): string | undefined {
    const action = typeof name === "string" ? ({ kind: name } as Action) : name;
    let result = this.#act(state, id, { action, input: this.space.number(action) });
    while (result === true && state[Slot.queue] !== 0) {
      const input = this.#pop(state);
      const info = this.space.message(input);
      const fate = fateOf?.(info) || (among?.every((one) => one !== info.to) && "lose");
      if (fate === "delay") state[state.indexOf(0, Slot.delayed)] = input;
      else if (fate === "findsLeader") result = this.#step(state, info.to, info.withLeader);
      else if (!fate) result = this.#step(state, info.to, input);
    }
    assert(result !== false, `nothing is promised after the opening of "${this.#scenario.name}"`);
    this.#finish(state);
    return result === true ? undefined : result;
  }

  /** Reports every step that is possible in `state`. */
  expand(state: State, listener: StepListener): void {
    if (state[Slot.queue] !== 0) {
      this.#expandQueue(state, listener);
      return;
    }
    const history = this.history(state);
    for (let id = 1; id <= this.#memberCount; id++) {
      for (const one of this.space.actions(state[id - 1] as number)) {
        if (this.#isAllowed(state, history, id, one.action))
          this.#startRounds(this.#act(this.#copy(state), id, one), listener, "act", id, one.input);
      }
    }
    for (let slot = Slot.delayed; slot < this.width && state[slot] !== 0; slot++) {
      const { to, withLeader } = this.space.message(state[slot] as number);
      for (const input of withLeader
        ? [state[slot] as number, withLeader]
        : [state[slot] as number]) {
        this.#copy(state)[slot] = 0;
        this.#startRounds(this.#step(this.#next, to, input), listener, "deliverLate", to, input);
      }
    }
  }

  /** Reports the step that has produced `#next`, once for each group that includes member `id`. */
  #startRounds(
    result: boolean | string,
    to: StepListener,
    verb: Verb,
    id: number,
    input: number,
  ): void {
    if (result !== true || this.#next[Slot.queue] === 0) {
      this.#report(result, to, verb, id, input);
      return;
    }
    this.#started.set(this.#next);
    for (const group of this.#groups) {
      if (!(group & (1 << id))) continue;
      this.#copy(this.#started)[Slot.group] = group;
      this.#report(true, to, verb, id, input);
    }
  }

  #expandQueue(state: State, listener: StepListener): void {
    const next = this.#next;
    const input = this.space.head(state[Slot.queue] as number);
    const { to, withLeader } = this.space.message(input);
    if (this.#isReachable(state, input)) {
      for (const variant of withLeader ? [input, withLeader] : [input]) {
        this.#pop(this.#copy(state));
        this.#report(this.#step(next, to, variant), listener, "deliver", to, variant);
      }
    }
    this.#pop(this.#copy(state));
    this.#report(true, listener, "lose", to, input);
    if (!this.#mayDelay(state, input)) return;
    this.#pop(this.#copy(state));
    next[this.width - 1] = input;
    this.#report(true, listener, "delay", to, input);
  }

  #isReachable(state: State, input: number): boolean {
    const { to } = this.space.message(input);
    return ((state[Slot.group] as number) & (1 << to)) !== 0 && !this.#isBeyondBounds(state, input);
  }

  #isBeyondBounds(state: State, input: number): boolean {
    const { kind, message, to } = this.space.message(input);
    if (to === this.#scenario.down) return true;
    const { finalTerm } = this.history(state);
    return kind === "append" && finalTerm !== 0 && message.term === finalTerm;
  }

  #mayDelay(state: State, input: number): boolean {
    if (this.width === Slot.delayed || state[this.width - 1] !== 0) return false;
    if (this.#isBeyondBounds(state, input)) return false;
    return this.#scenario.delayedKinds?.includes(this.space.message(input).kind) ?? true;
  }

  #isAllowed(state: State, history: History, id: number, action: Action): boolean {
    if (history.finalTerm !== 0) {
      const { role, term } = this.space.status(state[id - 1] as number);
      const isCrash = action.kind === "restart" || action.kind === "backup" || isFault(action);
      if (role !== "leader" || term >= history.finalTerm || isCrash) return false;
    }
    if (action.kind === "backup")
      return history.faults > 0 && this.views(state).every(({ backup }) => !backup);
    const budget = isFault(action) ? "faults" : budgetOf(action);
    return budget === undefined || history[budget] > 0;
  }

  /** Like `#step`, for an action. */
  #act(state: State, id: number, { action, input }: NumberedAction): boolean | string {
    const before = state[id - 1] as number;
    const result = this.#step(state, id, input);
    if (result !== true) return result;
    const history = this.history(state);
    const budget = budgetOf(action);
    if (budget)
      return this.#record(state, this.#number({ ...history, [budget]: history[budget] - 1 }));
    if (action.kind !== "restart" && !isFault(action)) return true;
    for (let slot = Slot.delayed; slot < this.width && state[slot] !== 0; slot++)
      state[slot] = this.space.afterRestart(state[slot] as number, id);
    if (action.kind === "restart") return true;
    const victim = this.space.view(before);
    const outcome = afterFault(history, action, victim, this.views(state), this.#scenario);
    return this.#record(state, this.#number(outcome));
  }

  /** Gives a member an input. Returns a violation, or whether the search continues from `state`. */
  #step(state: State, id: number, input: number): boolean | string {
    const before = state[id - 1] as number;
    const { next, sent, observation } = this.space.step(before, input);
    const { role, term, lastIndex, stalledWrites } = this.space.status(next);
    if (term > this.#maxTerm || lastIndex > this.#maxIndex || stalledWrites > maxStalledWrites)
      return false;
    const isCampaign = role === "candidate" && term > this.space.status(before).term;
    if (isCampaign && this.#maxTerm !== Number.POSITIVE_INFINITY) {
      const history = this.history(state);
      if (history.elections === 0) return false;
      const elections = history.elections - 1;
      this.#record(
        state,
        this.#number({ ...history, elections, finalTerm: elections > 0 ? 0 : term }),
      );
    }
    state[id - 1] = next;
    state[Slot.queue] = this.space.concat(state[Slot.queue] as number, sent);
    if (observation === 0) return true;
    this.#pair[0] = state[Slot.history] as number;
    this.#pair[1] = observation;
    const at = this.#observed.add(this.#pair);
    this.#outcomes[at] ??= this.#number(
      afterObservation(
        this.history(state),
        this.space.observations.at(observation),
        this.#scenario,
      ),
    );
    return this.#record(state, this.#outcomes[at] as number | string);
  }

  /** Returns a violation, the number of a history, or 0 if nothing more is promised. */
  #number(outcome: Outcome): number | string {
    if (outcome === "unpromised") return 0;
    if ("violation" in outcome) return outcome.violation;
    return this.#histories.add(JSON.stringify(outcome), () => outcome);
  }

  #record(state: State, outcome: number | string): boolean | string {
    if (typeof outcome === "string") return outcome;
    state[Slot.history] = outcome;
    return outcome !== 0;
  }

  #report(result: boolean | string, to: StepListener, verb: Verb, id: number, input: number): void {
    if (result === true) this.#finish(this.#next);
    if (result !== false) to(result === true ? this.#next : result, verb, id, input);
  }

  /** Orders the delayed messages, drops those that can only be lost, and ends an empty round. */
  #finish(state: State): void {
    if (this.width > Slot.delayed + 1) state.subarray(Slot.delayed).sort().reverse();
    for (
      let queue = state[Slot.queue] as number;
      queue !== 0;
      queue = state[Slot.queue] as number
    ) {
      const input = this.space.head(queue);
      if (this.#isReachable(state, input) || this.#mayDelay(state, input)) return;
      this.#pop(state);
    }
    state[Slot.group] = 0;
    let awaited = 0;
    for (let slot = Slot.delayed; slot < this.width && state[slot] !== 0; slot++) {
      const { kind, from, to } = this.space.message(state[slot] as number);
      if (kind === "vote" || kind === "preVote") awaited |= (1 << from) | (1 << to);
    }
    for (let at = 0; at < this.#memberCount; at++)
      state[at] = this.space.endRound(state[at] as number, (awaited & (2 << at)) !== 0);
  }

  #pop(state: State): number {
    const queue = state[Slot.queue] as number;
    state[Slot.queue] = this.space.tail(queue);
    return this.space.head(queue);
  }

  #copy(state: State): State {
    for (let slot = 0; slot < this.width; slot++) this.#next[slot] = state[slot] as number;
    return this.#next;
  }
}
