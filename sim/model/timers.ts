// The model's abstraction of time. No state records how long anything has lasted. Instead each timer
// can fire at any moment: the model sets its counter to the limit, ticks the real core once, and
// resets all counters. Apart from sharing the settings, only this file changes the core's state from
// outside.

import { assert } from "../../src/base/assert.ts";
import type { Doubt } from "../../src/store/raft/doubt/doubt.ts";
import type { Report } from "../../src/store/raft/doubt/inquiry.ts";
import type { Message } from "../../src/store/raft/message.ts";
import type { RaftCore } from "../../src/store/raft/raft-core.ts";
import type { RawNode } from "../../src/store/raft/raw-node.ts";
import type { Action, Scenario } from "./scenario.ts";

export const electionTick = 10;
/** The bounded wait for silent voters. */
export const waitTicks = 100;
/** A duration beyond every limit. A member in doubt sends inquiries at this tick, as at tick 0. */
const longTicks = 900;

const emptyWindow = { $ring: [], $start: 0 };

/** The private fields of a `Doubt` and its `Patience`, under the names that load-core.ts gives them. */
interface DoubtInternals {
  readonly patience: { $changedTick: number; $majorityTicks: number };
  $leader: object;
  $newest: Partial<Report> | undefined;
}

export function coreOf(raw: RawNode): RaftCore {
  return (raw as unknown as { $core: RaftCore }).$core;
}

export function fireTimer(raw: RawNode, action: Action): void {
  const core = coreOf(raw);
  const { doubt } = core;
  if (action.kind === "campaign") raw.campaign();
  else if (action.kind === "heartbeat") raw.tick();
  else if (action.kind === "checkQuorum") {
    for (const one of core.tracker.all) one.recentActive = !action.silent.includes(Number(one.id));
    core.electionElapsed = electionTick;
    raw.tick();
  } else if (doubt) {
    ageDoubt(doubt, action);
    core.electionElapsed = electionTick;
    raw.tick();
  }
}

/** Followers forget their leader after each step, so `hasLeader` restores one for this message. */
export function receive(raw: RawNode, message: Message, hasLeader: boolean): void {
  const core = coreOf(raw);
  if (hasLeader && core.role === "follower") core.leader = message.from;
  raw.step(message);
  if (hasLeader) raw.forgetLeader();
}

function ageDoubt(doubt: Doubt, action: Action): void {
  const { patience } = internalsOf(doubt);
  if (action.kind === "endOffers") patience.$changedTick = -longTicks;
  else if (action.kind === "expire") setAnswerTick(doubt, BigInt(action.peer), -longTicks);
  else if (action.kind === "endWait") {
    doubt.ticks = longTicks;
    patience.$majorityTicks = longTicks;
    patience.$changedTick += longTicks;
    for (const id of doubt.answers.keys()) setAnswerTick(doubt, id, longTicks);
  } else assert(action.kind === "inquire", `${action.kind} is not a timer`);
}

/** Runs when no message is in flight, apart from the delayed ones. */
export function endRound(raw: RawNode, isAwaited: boolean): void {
  const core = coreOf(raw);
  const { role } = core;
  if (role === "leader") resetFlowControl(core);
  else if (role !== "follower" && !isAwaited) core.becomeFollower(core.term, 0n);
}

/** Makes the leader probe each follower again, as it does after a connection has failed. */
function resetFlowControl({ tracker, log, id, term }: RaftCore): void {
  let termStart = log.lastIndex();
  while (log.term(termStart - 1) === term) termStart--;
  for (const one of tracker.all)
    if (one.id !== id) one.reset(one.match, one.match > 0 ? one.match + 1 : termStart);
}

/** Resets the counters of ticks, and the fields that the core overwrites before it reads them. */
export function normalize(raw: RawNode, { change }: Scenario): void {
  const core = coreOf(raw);
  core.electionElapsed = 0;
  // The next tick would end the doubt or clear its answers.
  if (core.doubt && (core.leader !== 0n || core.doubt.isAfter(core.log.lastTerm()))) {
    core.heartbeatElapsed = Number.NEGATIVE_INFINITY;
    raw.tick();
    core.electionElapsed = 0;
  }
  const { tracker, doubt } = core;
  if (core.role === "follower") core.leader = 0n;
  core.acknowledgedIndex = 0;
  core.heartbeatElapsed = 0;
  core.lastIndexAtHeartbeat = Number.POSITIVE_INFINITY;
  core.uncommittedBytes = 0;
  if (core.pendingConfIndex <= core.log.applied) core.pendingConfIndex = 0;
  for (const one of tracker.all) {
    if (core.role !== "leader") one.reset(0, 1);
    one.recentActive = false;
    if (one.inflights.count === 0) Object.assign(one.inflights, emptyWindow);
  }
  if (doubt) normalizeDoubt(core, doubt, change !== undefined);
}

function normalizeDoubt(core: RaftCore, doubt: Doubt, changesVoters: boolean): void {
  const internals = internalsOf(doubt);
  const { patience } = internals;
  patience.$changedTick = doubt.ticks - patience.$changedTick < longTicks ? 0 : -longTicks;
  patience.$majorityTicks = 0;
  doubt.ticks = 0;
  for (const id of doubt.answers.keys()) setAnswerTick(doubt, id, 0);
  const { $newest: newest } = internals;
  const isNews = newest && (changesVoters || newest.voters?.length !== core.tracker.voters.length);
  internals.$newest = isNews
    ? ({ applied: newest.applied, voters: newest.voters } as Report)
    : undefined;
  if (doubt.loss.term !== undefined) internals.$leader = { term: 0, index: 0, hasAdvanced: false };
  // The voters receive inquiries whether or not they are contacts.
  if (doubt.contacts.size === 0) return;
  for (const id of doubt.awaited(core.report(0))) doubt.contacts.delete(id);
}

function setAnswerTick({ answers }: Doubt, id: bigint, tick: number): void {
  Object.assign(answers.get(id) ?? {}, { tick });
}

function internalsOf(doubt: Doubt): DoubtInternals {
  assert(
    ["$leader", "$newest"].every((name) => name in doubt) &&
      ["$changedTick", "$majorityTicks"].every((name) => name in doubt.patience),
    "the private fields of Doubt or Patience have changed, so update sim/model/timers.ts",
  );
  return doubt as unknown as DoubtInternals;
}
