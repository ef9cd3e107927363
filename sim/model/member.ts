// Runs the real Raft core of one member for one input, together with its disk and its state machine.
// A member that restarts is back at once. Being down is the same as losing all messages meanwhile.

import { assert } from "../../src/base/assert.ts";
import type { Random } from "../../src/base/random.ts";
import { type Absences, noAbsences } from "../../src/store/raft/doubt/absences.ts";
import { decodeInquiry } from "../../src/store/raft/doubt/inquiry.ts";
import type { LogStorage } from "../../src/store/raft/log-storage.ts";
import { noBytes } from "../../src/store/raft/make-message.ts";
import {
  emptyConfState,
  localAppendThread,
  localApplyThread,
  type Message,
  MessageType,
} from "../../src/store/raft/message.ts";
import type { RawNode } from "../../src/store/raft/raw-node.ts";
import { type Entry, EntryType, type Proposal } from "../../src/store/raft/types.ts";
import { ConfChange, ConfChangeType } from "../../src/wire/generated/raft.ts";
import { type Disk, damage, emptyDisk, type StoredDoubt, withCommitUpTo } from "./disk.ts";
import type { Core } from "./load-core.ts";
import { type Action, baseIndexOf, foundersOf, isFault, type Scenario } from "./scenario.ts";
import {
  coreOf,
  electionTick,
  endRound,
  fireTimer,
  normalize,
  receive,
  waitTicks,
} from "./timers.ts";

/** The whole state of a member. `storage` holds the durable log and hard state. */
export interface Member {
  readonly raw: RawNode;
  readonly storage: LogStorage;
  doubt: StoredDoubt | undefined;
  absences: Absences;
  /** The record that is being written. */
  nextAbsences: Absences | undefined;
  /** The writes that wait for a stalled disk. */
  stalled: Message[] | undefined;
  backup: Disk | undefined;
}

export type Input =
  | Action
  /** `hasLeader` means that the receiver has recently heard from a leader. */
  | { readonly kind: "message"; readonly message: Message; readonly hasLeader?: true }
  /** `isAwaited` means that a delayed message may still count in this member's campaign. */
  | { readonly kind: "endRound"; readonly isAwaited?: true };

export interface Effects {
  readonly sent: Message[];
  /** The member has warned that it supports the best remaining log. */
  hasWarned: boolean;
  /** The member has warned that it stops waiting for silent voters without a proof. */
  hasAssumed: boolean;
}

/** The nonce of every run. A restart changes it in the delayed messages instead. */
export const currentNonce = 1;
const random = { below: () => 1000, uint32: () => currentNonce } as unknown as Random;
const noSnapshot = () => undefined;
const write: Proposal = { type: EntryType.normal, data: Uint8Array.of(1) };

export class MemberDriver {
  readonly #scenario: Scenario;
  readonly #core: Core;
  #config: object | undefined;
  #effects = noEffects();
  readonly #callbacks = {
    onBestRemaining: () => {
      this.#effects.hasWarned = true;
    },
    onGivenUp: () => {
      this.#effects.hasAssumed = true;
    },
  };

  constructor(scenario: Scenario, core: Core) {
    this.#scenario = scenario;
    this.#core = core;
  }

  create(id: number): Member {
    const member = this.#start(BigInt(id), emptyDisk, undefined);
    const founders = foundersOf(this.#scenario);
    const peers = founders.map((one) => ({ id: BigInt(one), context: noBytes }));
    if (id <= founders.length) member.raw.bootstrap(peers);
    return this.run(member, { kind: "endRound" }).member;
  }

  /** Consumes `before`. It throws whatever the core throws. */
  run(before: Member, input: Input): { member: Member; effects: Effects } {
    this.#effects = noEffects();
    const member = this.#handle(before, input) ?? before;
    while (member.raw.hasReady()) this.#handleReady(member);
    normalize(member.raw, this.#scenario);
    // This only makes the core note that it has forgotten its leader.
    while (member.raw.hasReady()) this.#handleReady(member);
    return { member, effects: this.#effects };
  }

  /** Returns the new member if the input restarts it. */
  #handle(member: Member, input: Input): Member | undefined {
    const { raw, backup } = member;
    if (input.kind === "message")
      receive(raw, this.#asReceived(input.message), input.hasLeader ?? false);
    else if (input.kind === "endRound") endRound(raw, input.isAwaited ?? false);
    else if (isFault(input))
      return this.#start(
        raw.id,
        damage(diskOf(member), input, backup, this.#scenario),
        input.kind === "restored" ? undefined : backup,
      );
    else if (input.kind === "restart") {
      const disk = diskOf(member);
      return this.#start(
        raw.id,
        input.losesCommit ? withCommitUpTo(disk, baseIndexOf(this.#scenario)) : disk,
        backup,
      );
    } else this.#act(member, input);
    return undefined;
  }

  #asReceived(message: Message): Message {
    const isPlain = this.#scenario.plain?.some((id) => BigInt(id) === message.to);
    return isPlain && decodeInquiry(message.context) ? { ...message, context: noBytes } : message;
  }

  #act(member: Member, action: Action): void {
    const { raw } = member;
    if (action.kind === "slowWrite") member.stalled ??= [];
    if (action.kind === "write" || action.kind === "slowWrite") raw.propose([write]);
    else if (action.kind === "change") raw.propose([changeOf(this.#scenario)]);
    else if (action.kind === "backup") member.backup = diskOf(member);
    else if (action.kind === "storeAbsences") storeAbsences(member);
    else if (action.kind === "finishWrites") {
      const writes = member.stalled ?? [];
      member.stalled = undefined;
      for (const one of writes) this.#write(member, one);
    } else fireTimer(raw, action);
  }

  #start(id: bigint, disk: Disk, backup: Disk | undefined): Member {
    const { hardState, entries, doubt } = disk;
    const isCurrent = !doubt || doubt.term !== undefined;
    const absences = disk.absences.matches.size > 0 ? { ...disk.absences, isCurrent } : noAbsences;
    const { wait = "unlimited", splitsAppends, skipsPreVote } = this.#scenario;
    const snapshot = { index: 0, term: 0, confState: emptyConfState };
    const storage = new this.#core.LogStorage({ hardState, snapshot, entries });
    // Each new function would make the state a new one.
    storage.snapshotSource = noSnapshot;
    const raw = new this.#core.RawNode({
      id,
      storage,
      random,
      electionTick,
      heartbeatTick: 1,
      asyncStorageWrites: true,
      maxSizePerMsg: splitsAppends ? 0 : Number.POSITIVE_INFINITY,
      maxCommittedSizePerReady: Number.POSITIVE_INFINITY,
      maxInflightMsgs: 256,
      checkQuorum: true,
      preVote: !skipsPreVote,
      stepDownOnRemoval: true,
      omitsRedundantMessages: true,
      absences: this.#scenario.absences ? absences : undefined,
      absentVoterTicks: wait === "bounded" ? waitTicks : Number.POSITIVE_INFINITY,
      doubt: doubt && {
        ...doubt,
        ...this.#callbacks,
        voters: entries.length === 0 ? doubt.voters : undefined,
        acceptsLoss: wait === "acceptsLoss",
      },
    });
    this.#shareConfig(raw);
    return { raw, storage, doubt, absences, nextAbsences: undefined, stalled: undefined, backup };
  }

  /** After the start, the core reads only constants from its settings. They need no encoding. */
  #shareConfig(raw: RawNode): void {
    const core = coreOf(raw);
    const absences = core.config.absences && noAbsences;
    this.#config ??= Object.freeze({
      ...core.config,
      id: undefined,
      storage: undefined,
      doubt: undefined,
      absences,
    });
    Object.assign(core, { config: this.#config });
  }

  #handleReady(member: Member): void {
    const { messages, absences } = member.raw.ready();
    for (const message of messages) {
      if (message.to === localApplyThread) apply(member.raw, message);
      else if (message.to !== localAppendThread) this.#send(message);
      else if (member.stalled) member.stalled.push(message);
      else this.#write(member, message);
    }
    member.nextAbsences = absences ?? member.nextAbsences;
    if (this.#scenario.absences !== "slow") storeAbsences(member);
  }

  #send(message: Message): void {
    const { spreadsCommit, change } = this.#scenario;
    const baseIndex = baseIndexOf(this.#scenario);
    const { type, entries, index, commit } = message;
    if (spreadsCommit || change) this.#effects.sent.push(message);
    // Any other empty append only announces the commit index.
    else if (type !== MessageType.app || entries.length > 0 || index <= baseIndex)
      this.#effects.sent.push({ ...message, commit: Math.min(commit, baseIndex) });
  }

  #write(member: Member, { entries, term, vote, commit, responses }: Message): void {
    const { raw, storage } = member;
    storage.append(entries);
    if (term !== 0) storage.setHardState({ term, vote, commit });
    if ((entries.at(-1)?.term ?? 0) > (raw.doubt?.term ?? Number.POSITIVE_INFINITY))
      member.doubt = undefined;
    for (const response of responses) {
      if (response.to === raw.id) raw.step(response);
      else this.#send(response);
    }
  }
}

export function diskOf({ storage, doubt, absences }: Member): Disk {
  const entries = storage.entries(1, storage.lastIndex() + 1, Number.POSITIVE_INFINITY) ?? [];
  return { hardState: storage.initialState().hardState, entries, doubt, absences };
}

/** Returns the log in memory, which includes the entries that are not durable yet. */
export function logOf({ raw }: Member): readonly Entry[] {
  return coreOf(raw).log.entriesFrom(1, Number.POSITIVE_INFINITY) ?? [];
}

function noEffects(): Effects {
  return { sent: [], hasWarned: false, hasAssumed: false };
}

function storeAbsences(member: Member): void {
  if (member.nextAbsences === undefined) return;
  member.absences = member.nextAbsences;
  member.nextAbsences = undefined;
  member.raw.reportAbsencesStored(true);
}

function apply(raw: RawNode, { entries, responses }: Message): void {
  for (const { type, data } of entries)
    if (type === EntryType.confChange) raw.applyConfChange(ConfChange.decode(data));
  for (const response of responses) raw.step(response);
}

function changeOf({ change }: Scenario): Proposal {
  assert(change !== undefined, "the scenario has no membership change");
  const fields =
    "add" in change
      ? { type: ConfChangeType.ConfChangeAddNode, nodeId: BigInt(change.add) }
      : { type: ConfChangeType.ConfChangeRemoveNode, nodeId: BigInt(change.remove) };
  return { type: EntryType.confChange, data: ConfChange.encode(fields).finish() };
}
