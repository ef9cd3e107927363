// The scenarios that the model checker explores. Each is exhaustive within its own bounds, which
// scenario.ts explains. With three founders, entry 5 is the first that a scenario writes.

import { MessageType } from "../../src/store/raft/message.ts";
import type { MemberId, Move, Scenario } from "./scenario.ts";

type Bounds = Omit<Scenario, "name">;

const write = (leader: MemberId, ...followers: MemberId[]): Move => [
  leader,
  "write",
  [leader, ...followers],
];
const elect = (leader: MemberId, voter: MemberId): Move => [leader, "campaign", [leader, voter]];
const away = (leader: MemberId, voter: MemberId): Move => [
  leader,
  { kind: "checkQuorum", silent: [voter] },
  [leader],
];
const cut = (member: MemberId, index: number): Move => [member, { kind: "cut", index }];
/** The member also loses the commit index, which would otherwise reveal the loss. */
const gap = (member: MemberId, index: number): Move => [
  member,
  { kind: "gap", index, losesCommit: true },
];

const losesAppends: Move[3] = ({ kind }) => kind === "append" && "lose";

/** Entry 5 is committed on members 1 and 2 only. */
const withoutThird = write(1, 2);
/** All members hold entries 5 and 6, and member 1 also holds entry 7. */
const longLog: Move[] = [write(1, 2, 3), write(1, 2, 3), write(1)];

/** These run in CI. Most start close to the situation that one rule exists for. */
export const shortScenarios = named({
  tail: { writes: 1, faults: 1, kinds: ["cut"], targets: [1, 2] },
  "two tails": { opening: [withoutThird, cut(1, 5), cut(2, 5)] },
  "three tails": { opening: [write(1, 3), cut(1, 5), [2, "torn"], [3, "torn"], [3, "torn"]] },
  "later term": { opening: [[2, "torn"], [1, "restart"], elect(3, 1)] },
  "catching up": {
    opening: [withoutThird, cut(2, 5), [2, "inquire", [1, 2], losesAppends]],
    splitsAppends: true,
    actors: [1, 3],
  },
  "early report": {
    founders: 5,
    opening: [
      write(1, 2),
      cut(2, 7),
      [2, "inquire", [2, 3, 4, 5], ({ to }) => to === 3 && "findsLeader"],
      [1, "heartbeat", [1, 3]],
      cut(1, 7),
      [2, "inquire", [1, 2]],
    ],
    actors: [2, 4],
  },
  gap: { opening: [write(1, 2, 3), write(1, 2, 3), gap(2, 5)] },
  "gap and tail": { opening: [withoutThird, withoutThird, gap(1, 5), cut(2, 6)] },
  "interleaved gaps": { opening: [withoutThird, withoutThird, write(1), gap(1, 6), gap(2, 5)] },
  "damaged copies": { opening: [withoutThird, gap(1, 5), gap(2, 5)] },
  "known commit": { opening: [withoutThird, [1, { kind: "gap", index: 5 }], cut(2, 5)] },
  "known commit term": {
    opening: [
      write(1),
      write(1),
      [1, "restart"],
      elect(2, 3),
      write(2, 3),
      [2, { kind: "gap", index: 5 }],
      cut(3, 5),
    ],
    endsOffers: true,
  },
  "diverged logs": {
    opening: [...longLog, [1, "restart"], elect(2, 3), gap(2, 5), cut(3, 5)],
    extraTerms: 1,
  },
  "replaced entry": {
    opening: [
      ...longLog,
      [1, "restart"],
      [2, "campaign", [2, 3], losesAppends],
      gap(2, 5),
      elect(1, 3),
      [1, "campaign", [1, 3], ({ kind, message }) => kind === "ack" && !message.reject && "delay"],
    ],
    splitsAppends: true,
    delays: 1,
    delayedKinds: [],
    actors: [2],
    elections: 0,
    extraTerms: 1,
  },
  "outdated offer": {
    opening: [...longLog, gap(1, 5), [1, "inquire", [1, 3]], elect(2, 3), elect(2, 3)],
    actors: [1, 3],
    extraTerms: 1,
  },
  wipe: { opening: [withoutThird, [2, "wipedAlone"]], actors: [2, 3] },
  "forgotten term": { opening: [elect(3, 2), [2, "wiped"]], actors: [1, 2] },
  "stale report": {
    opening: [
      [2, "lostVote"],
      [2, "inquire", undefined, ({ kind, from }) => kind === "report" && from === 1 && "delay"],
      [2, "inquire"],
      [2, "inquire", [1, 2]],
      [2, "wiped"],
    ],
    delays: 1,
    delayedKinds: [],
    actors: [2],
  },
  replay: {
    opening: [
      [1, "wiped"],
      elect(2, 3),
      [1, "inquire", undefined, losesAppends],
      [1, "inquire", undefined, ({ message }) => message.entries[0]?.index === 2 && "lose"],
    ],
    splitsAppends: true,
    actors: [1],
  },
  "wipe among etcd": { opening: [withoutThird, [2, "wiped"]], plain: [1, 3] },
  "tails beside etcd": { opening: [withoutThird, cut(2, 5), [3, "torn"]], plain: [1] },
  join: {
    change: { add: 4 },
    opening: [
      [1, "change", [1, 2, 4]],
      write(1, 2, 4),
      [1, { kind: "cut", index: 6, losesCommit: true }],
      [2, { kind: "cut", index: 6, losesCommit: true }],
    ],
    actors: [1],
  },
  leave: {
    change: { remove: 3 },
    opening: [
      [1, "change", [1, 3]],
      [2, "torn"],
    ],
  },
  "lost removal": { change: { remove: 3 }, opening: [[1, "change", [1, 3]], cut(1, 5)] },
  "power cut, one away": {
    opening: [away(1, 3)],
    absences: true,
    down: 3,
    writes: 1,
    faults: 1,
    kinds: ["torn"],
  },
  return: {
    opening: [away(1, 3), [1, "storeAbsences"], write(1, 3), cut(1, 5)],
    absences: "slow",
    actors: [1, 2],
  },
  "absent holder": { opening: [write(1, 3), away(1, 3), cut(1, 5)], absences: true },
  "old record": { opening: [away(1, 3), [1, "restart"], elect(2, 3), cut(2, 5)], absences: true },
  "old log": {
    opening: [write(1), [1, "restart"], elect(2, 3), away(2, 3), cut(2, 5)],
    absences: true,
  },
  "copied record": {
    opening: [away(1, 3), [1, "backup"], write(1, 3), [1, "restored"]],
    absences: true,
    actors: [1, 2],
  },
  "power cut, one stays down": {
    opening: [withoutThird, [1, "restart"]],
    wait: "bounded",
    down: 3,
    faults: 2,
    kinds: ["torn"],
  },
  "bounded wait": {
    opening: [withoutThird],
    wait: "bounded",
    faults: 1,
    kinds: ["cut", "gap"],
    targets: [2],
  },
  "move, one away": {
    opening: [away(1, 3), withoutThird],
    absences: true,
    wait: "bounded",
    down: 3,
    faults: 1,
    kinds: ["moved"],
  },
  "move of a lagging member": {
    opening: [write(1, 3), [1, { kind: "checkQuorum", silent: [2, 3] }], [2, "moved"]],
    absences: true,
    wait: "bounded",
    actors: [2],
  },
  "move without a bound": { opening: [away(1, 3), [2, "moved"]], absences: true, actors: [2] },
  "move, none away": unexplained([away(1, 2), [2, "moved"]]),
  "move after a later term": unexplained([away(1, 3), [1, "restart"], elect(3, 2), [2, "moved"]]),
  "outdated copy": unexplained([away(1, 3), [2, "backup"], withoutThird, [2, "restored"]]),
  "accepted loss": {
    opening: [withoutThird, [1, { kind: "gap", index: 5 }], cut(2, 5)],
    wait: "acceptsLoss",
    actors: [1, 3],
  },
});

/** A move of member 2 does not explain the evidence after this opening. */
function unexplained(opening: readonly Move[]): Bounds {
  return { opening, absences: true, wait: "bounded", forbidsAssumptions: true, actors: [2] };
}

/** These run before a release. They leave more to the search. */
export const deepScenarios = named({
  "any damaged log": { writes: 2, faults: 1, kinds: ["torn", "cut", "gap"], targets: [1, 2] },
  "two faults": {
    opening: [withoutThird],
    faults: 2,
    kinds: ["cut", "gap"],
    targets: [1, 2],
    losesCommit: true,
  },
  "two elections": {
    opening: [withoutThird],
    elections: 2,
    faults: 1,
    kinds: ["cut"],
    targets: [2],
  },
  "full rounds": {
    writes: 1,
    faults: 1,
    kinds: ["cut"],
    targets: [1, 2],
    broadcasts: true,
    spreadsCommit: true,
    skipsPreVote: true,
  },
  "stalled disk": {
    opening: [[1, "slowWrite", [1, 2]]],
    faults: 1,
    kinds: ["torn", "cut"],
    targets: [1, 2],
  },
  "delayed message": { opening: [write(1)], faults: 1, kinds: ["cut"], targets: [2], delays: 1 },
  "delayed vote": {
    opening: [
      [1, "restart"],
      [3, "campaign", [2, 3], ({ message }) => message.type === MessageType.voteResp && "delay"],
    ],
    faults: 1,
    kinds: ["wiped"],
    targets: [2],
    delays: 1,
    delayedKinds: [],
  },
  "any wipe": { opening: [withoutThird], faults: 1, kinds: ["wiped"], targets: [1, 2] },
  "any lost vote": { opening: [elect(3, 2)], faults: 1, kinds: ["lostVote"], targets: [2] },
  "any absence": { writes: 1, faults: 1, kinds: ["cut"], targets: [1, 2], absences: true },
  "any backup": { writes: 1, faults: 1, kinds: ["restored"], targets: [2] },
  "any return": {
    opening: [away(1, 3), [1, "storeAbsences"], write(1)],
    absences: "slow",
    faults: 1,
    kinds: ["cut"],
    actors: [1],
  },
  "any assumption": {
    opening: [withoutThird],
    wait: "bounded",
    faults: 1,
    kinds: ["torn", "cut", "moved"],
    targets: [1, 2],
  },
  "two faults, one away": {
    opening: [away(1, 3), withoutThird],
    absences: true,
    faults: 2,
    kinds: ["cut"],
    targets: [1, 2],
    actors: [1, 2],
  },
  "any join": {
    change: { add: 4 },
    opening: [[1, "change", [1, 2, 4]], write(1, 2, 4)],
    faults: 1,
    kinds: ["cut"],
    targets: [2],
    losesCommit: true,
    actors: [2, 3],
  },
  "any removal": { change: { remove: 3 }, faults: 1, kinds: ["cut"], targets: [1, 2] },
});

function named<Name extends string>(all: Record<Name, Bounds>): Record<Name, Scenario> {
  const entries = Object.entries<Bounds>(all).map(([name, bounds]) => [name, { name, ...bounds }]);
  return Object.fromEntries(entries);
}
