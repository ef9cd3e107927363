// Makes the crashed members of a Raft group lose parts of their logs, and gives each the doubt that a
// real member would derive from its files. A loss happens only if the ledger still requires safety.

import type { Random } from "../../src/base/random.ts";
import { type Absences, noAbsences } from "../../src/store/raft/doubt/absences.ts";
import type { LogDoubt } from "../../src/store/raft/doubt/doubt.ts";
import type { Remnant } from "../../src/store/raft/doubt/remnants.ts";
import type { LogPosition } from "../../src/store/raft/raft-log.ts";
import type { EventLog } from "../event-log.ts";
import {
  CopyLedger,
  type HeldEntry,
  type Holdings,
  isWithin,
  type Outlook,
} from "../repair/copy-ledger.ts";
import { type DurableState, noConfState, type RaftMember } from "./raft-member.ts";

export interface LogLossWorld {
  readonly random: Random;
  readonly eventLog: EventLog;
  readonly members: ReadonlyMap<bigint, RaftMember>;
}

interface MemberDisk {
  readonly state: DurableState;
  readonly doubt: LogDoubt | undefined;
}

const kinds = ["cuts", "gaps", "rollbacks", "wipes"] as const;

const emptyState: DurableState = {
  hardState: { term: 0, vote: 0n, commit: 0 },
  snapshot: { metadata: { index: 0, term: 0, confState: noConfState }, data: Buffer.alloc(0) },
  entries: [],
};

export class LogLoss {
  readonly ledger = new CopyLedger();
  readonly counts = { cuts: 0, gaps: 0, rollbacks: 0, wipes: 0, doubtsEnded: 0 };
  readonly #world: LogLossWorld;
  readonly #chance: number;
  readonly #changeChance: number;
  readonly #limit: Outlook;
  readonly #backups = new Map<bigint, { state: DurableState; absences: Absences }>();
  readonly #mayLeave = new Set<bigint>();
  /** The voters at the highest applied index. */
  #latest: { readonly index: number; readonly voters: readonly bigint[] };

  constructor(world: LogLossWorld, voters: readonly bigint[]) {
    this.#world = world;
    this.#chance = world.random.pick([0.3, 0.6, 0.9]);
    this.#changeChance = world.random.pick([0, 0, 0.2]);
    this.#limit = world.random.chance(0.2) ? "mayWait" : "heals";
    this.#latest = { index: voters.length, voters };
  }

  observe({ appliedIndex: index, confState }: RaftMember): void {
    if (index > this.#latest.index) this.#latest = { index, voters: confState.voters };
  }

  /** Decides whether a change is proposed. Two voters must remain, so that each has a peer. */
  allowsChange(id: bigint, endsVoting: boolean): boolean {
    if (!this.#world.random.chance(this.#changeChance)) return false;
    if (endsVoting && this.#voters().filter((voter) => voter.id !== id).length < 2) return false;
    if (endsVoting) this.#mayLeave.add(id);
    return true;
  }

  maybeDamage(member: RaftMember): void {
    const { random, members, eventLog } = this.#world;
    for (const one of members.values()) {
      const disk = diskOf(one);
      this.ledger.noteHoldings(one.id, holdingsOf(disk));
      if (random.chance(0.3))
        this.#backups.set(one.id, { state: disk.state, absences: one.absences });
    }
    if (this.ledger.frontier.term === 0 || !random.chance(this.#chance)) return;
    const kind = random.pick(kinds);
    const { state, doubt } = this.#draw(kind, member);
    const disks = this.#voters().map((one) => (one === member ? { state, doubt } : diskOf(one)));
    const outlook = this.ledger.judge(disks.map(holdingsOf));
    if (!isWithin(outlook, this.#limit)) return;
    this.ledger.lowerTo(outlook);
    this.counts[kind]++;
    member.replaceDisk(state);
    if (kind === "wipes") member.absences = noAbsences;
    if (kind === "rollbacks")
      member.absences = this.#backups.get(member.id)?.absences ?? noAbsences;
    // A member without a configuration gets the voters from its peers when it starts.
    const isEmpty = endOf(state).term <= 1;
    member.doubt = doubt && { ...doubt, voters: isEmpty ? this.#latest.voters : undefined };
    eventLog.note(member.name, () => {
      const facts = JSON.stringify({ ...doubt, remnants: [...(doubt?.remnants.keys() ?? [])] });
      return `loss (${kind}): the log ends at ${endOf(state).index}, ${facts}, outlook ${outlook}`;
    });
  }

  #voters(): RaftMember[] {
    return [...this.#world.members.values()].filter(
      ({ id }) => this.#latest.voters.includes(id) && !this.#mayLeave.has(id),
    );
  }

  #draw(kind: (typeof kinds)[number], member: RaftMember): MemberDisk {
    if (kind === "cuts" || kind === "gaps") return this.#drawGap(diskOf(member), kind === "cuts");
    const state = (kind === "rollbacks" && this.#backups.get(member.id)?.state) || emptyState;
    const facts = {
      held: endOf(state),
      isEndKnown: false,
      commit: state.hardState.commit,
      commitTerm: commitTermOf(state),
    };
    return { state, doubt: { ...facts, term: undefined, remnants: new Map() } };
  }

  #drawGap({ state: old, doubt: earlier }: MemberDisk, reachesEnd: boolean): MemberDisk {
    const { random } = this.#world;
    const { hardState, entries } = old;
    const founding = entries.filter(({ term }) => term === 1).length;
    const kept = Math.max(founding, entries.length - random.below(random.pick([3, 10, 40])));
    const rest = reachesEnd ? [] : entries.slice(kept + random.between(1, 3));
    const shortened = { ...old, entries: entries.slice(0, kept) };
    const commit = Math.min(hardState.commit, endOf(shortened).index);
    const remnants = new Map<number, Remnant>(rest.length > 0 ? [] : earlier?.remnants);
    for (const [at, entry] of rest.entries())
      remnants.set(entry.index, { ...entry, previousTerm: (rest[at - 1] ?? entry).term });
    const ends = [endOf(rest.length > 0 ? old : shortened), ...(earlier ? [earlier.held] : [])];
    const doubt = {
      term:
        earlier && earlier.term === undefined
          ? undefined
          : Math.max(hardState.term, endOf(old).term),
      held: ends.sort((a, b) => b.term - a.term || b.index - a.index)[0] as LogPosition,
      isEndKnown: rest.length > 0 && (earlier?.isEndKnown ?? true),
      commit: Math.max(rest.length > 0 ? hardState.commit : commit, earlier?.commit ?? 0),
      commitTerm: Math.max(
        earlier?.commitTerm ?? 0,
        commitTermOf({ ...old, entries: [...shortened.entries, ...rest] }),
      ),
      remnants,
    };
    return { state: { ...shortened, hardState: { ...hardState, commit } }, doubt };
  }
}

function diskOf(member: RaftMember): MemberDisk {
  const state = member.recover();
  const entries = state.entries.filter(({ index }) => index > state.snapshot.metadata.index);
  return { state: { ...state, entries }, doubt: member.doubt };
}

function endOf({ entries, snapshot }: DurableState): LogPosition {
  const { index, term } = entries.at(-1) ?? snapshot.metadata;
  return { index, term };
}

/** Returns the term of the last readable entry that is known to be committed. */
function commitTermOf({ entries, snapshot, hardState }: DurableState): number {
  return (entries.findLast(({ index }) => index <= hardState.commit) ?? snapshot.metadata).term;
}

function holdingsOf({ state, doubt }: MemberDisk): Holdings {
  const entries = new Map<number, HeldEntry>();
  for (const { index, term, previousTerm } of doubt?.remnants.values() ?? [])
    entries.set(index, { term, followsGap: previousTerm === term });
  for (const { index, term } of state.entries) entries.set(index, { term, followsGap: false });
  const commit = Math.max(state.hardState.commit, doubt?.commit ?? 0);
  return {
    databaseIndex: state.snapshot.metadata.index,
    entries,
    term: state.hardState.term,
    commit,
  };
}
