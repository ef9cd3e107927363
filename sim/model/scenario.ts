// The bounds of one exploration, and the inputs that a member can receive.

import type { Message } from "../../src/store/raft/message.ts";

export type MemberId = 1 | 2 | 3 | 4 | 5;
export const maxMembers = 5;

/**
 * - `torn`: The write in flight is torn. Nothing durable is lost.
 * - `cut`: Durable entries vanish from the end of the log, which looks the same as `torn`.
 * - `gap`: One entry is unreadable. The entries after it become remnants.
 * - `lostVote`: The term and the vote are unreadable.
 * - `moved`: The directory is a current copy.
 * - `restored`: The directory is the copy that the action `backup` has taken.
 * - `wiped`: The directory is empty, and a peer has named the founders as voters.
 * - `wipedAlone`: The directory is empty, and no peer answered at the start.
 */
export const faultKinds = [
  "torn",
  "cut",
  "gap",
  "lostVote",
  "moved",
  "restored",
  "wiped",
  "wipedAlone",
] as const;

export type FaultKind = (typeof faultKinds)[number];

const faultKindSet: ReadonlySet<string> = new Set(faultKinds);

export interface Fault {
  readonly kind: FaultKind;
  /** The first entry that a `cut` or a `gap` loses. */
  readonly index?: number;
  /** If true, the commit index is lost too, as far as the log alone recorded it. */
  readonly losesCommit?: boolean;
}

/** The events that start a round. A `slowWrite` stalls the leader's disk, and occurs only in openings. */
export type Action =
  | Fault
  | {
      readonly kind:
        | "write"
        | "slowWrite"
        | "change"
        | "heartbeat"
        | "campaign"
        | "inquire"
        | "endOffers"
        | "endWait"
        | "finishWrites"
        | "storeAbsences"
        | "backup";
    }
  | { readonly kind: "restart"; readonly losesCommit?: boolean }
  | { readonly kind: "checkQuorum"; readonly silent: readonly number[] }
  | { readonly kind: "expire"; readonly peer: number };

export type MessageKind =
  | "append"
  | "ack"
  | "vote"
  | "preVote"
  | "heartbeat"
  | "inquiry"
  | "report";

/**
 * One round of a scenario's opening. Messages reach only the members in `among`, or else all, and
 * `fateOf` can lose or delay some of them, or let an inquiry find a follower that has a leader.
 */
export type Move = readonly [
  member: MemberId,
  action: Action | Action["kind"],
  among?: readonly MemberId[] | undefined,
  fateOf?: (message: MessageInfo) => "lose" | "delay" | "findsLeader" | false,
];

export interface MessageInfo {
  readonly message: Message;
  readonly from: number;
  readonly to: number;
  readonly kind: MessageKind;
  /** For an inquiry, the number of the same input for a follower that has a leader. Otherwise 0. */
  withLeader: number;
}

/**
 * Each founder has one entry in term 1, and member 1 commits the next one in term 2. The opening
 * continues from there, and the search starts where it ends.
 */
export interface Scenario {
  readonly name: string;
  /** The default is 3. */
  readonly founders?: 5;
  /** These rounds use up no budget. */
  readonly opening?: readonly Move[];
  /**
   * Number of campaigns that get past the pre-vote, 1 by default. After the last one, only delayed
   * messages and earlier leaders continue. The fair run covers what follows.
   */
  readonly elections?: number;
  /** Each election and each fault allows one more term. This allows further ones. */
  readonly extraTerms?: number;
  /** The members that can start a round, by default all. The others only respond. */
  readonly actors?: readonly MemberId[];
  /** The members that take an inquiry for an ordinary pre-vote, as etcd does. */
  readonly plain?: readonly MemberId[];
  /** Number of client writes. */
  readonly writes?: number;
  /** Number of faults, their kinds, and the members that they can hit (by default, all). */
  readonly faults?: number;
  readonly kinds?: readonly FaultKind[];
  readonly targets?: readonly MemberId[];
  /** Number of messages that can be delayed at one time, and their kinds (by default, all). */
  readonly delays?: number;
  readonly delayedKinds?: readonly MessageKind[];
  /** One membership change that a leader can propose. Member 4 exists only if it is added. */
  readonly change?: { readonly add: 4 } | { readonly remove: MemberId };
  /** If true, leaders record absent voters. With `slow`, storing a record is a step of its own. */
  readonly absences?: boolean | "slow";
  /** How long a member in doubt waits for silent voters. The default is `unlimited`. */
  readonly wait?: "unlimited" | "bounded" | "acceptsLoss";
  /** If true, the evidence rules out every harmless cause, so an assumption is a violation. */
  readonly forbidsAssumptions?: boolean;
  /** This member is down during the search, and the others must serve from every state. */
  readonly down?: MemberId;
  /** If true, a member can stop waiting for remnants of a later term before an offer has arrived. */
  readonly endsOffers?: boolean;
  /** If true, each restart or fault can also lose the commit index, which is not synced. */
  readonly losesCommit?: boolean;
  /** If true, followers learn the commit index. Otherwise it stays at the base index. */
  readonly spreadsCommit?: boolean;
  /** If true, every round includes all members. Otherwise it includes at most a bare majority. */
  readonly broadcasts?: boolean;
  /** If true, an append carries one entry instead of all that are due. */
  readonly splitsAppends?: boolean;
  readonly skipsPreVote?: boolean;
}

export function foundersOf({ founders }: Scenario): readonly MemberId[] {
  return founders === 5 ? [1, 2, 3, 4, 5] : [1, 2, 3];
}

/** The databases hold the entries up to this index, so only a wipe can lose them. */
export function baseIndexOf({ founders }: Scenario): number {
  return (founders ?? 3) + 1;
}

export function membersOf(scenario: Scenario): readonly MemberId[] {
  const { change } = scenario;
  return change && "add" in change ? [...foundersOf(scenario), change.add] : foundersOf(scenario);
}

/** Returns the voters after the scenario's membership change. */
export function changedVoters(scenario: Scenario): readonly MemberId[] {
  const { change } = scenario;
  return membersOf(scenario).filter(
    (id) => !(change && "remove" in change && id === change.remove),
  );
}

export function isFault(action: Action): action is Fault {
  return faultKindSet.has(action.kind);
}
