// One member of a test group: a RawNode, a simulated disk, and a state machine that hashes the
// applied entries. Work for the append and apply threads stays queued until the test runs it, so a
// crash can occur between any two steps. Only completed writes are guaranteed to survive a crash.

import { Random } from "../../../base/random.ts";
import { ConfChange, ConfChangeV2 } from "../../../wire/generated/raft.ts";
import { applyChange } from "../confchange/changer.ts";
import { decodeMembershipChange } from "../confchange/conf-change.ts";
import type { Absences } from "../doubt/absences.ts";
import { LogStorage } from "../log-storage.ts";
import {
  type ConfState,
  emptyConfState,
  localAppendThread,
  localApplyThread,
  type Message,
  MessageType,
  type Snapshot,
} from "../message.ts";
import { type RaftConfig, RawNode } from "../raw-node.ts";
import type { ReadState, Ready } from "../ready.ts";
import { type Entry, EntryType } from "../types.ts";

/** The state machine after it has applied entry `index`. */
export interface MachineState {
  readonly index: number;
  readonly term: number;
  readonly hash: number;
  readonly confState: ConfState;
}

export interface MemberEvents {
  handledReady(member: TestMember, ready: Ready): void;
  applied(member: TestMember, state: MachineState, entry: Entry): void;
  mayRead(member: TestMember, read: ReadState): void;
}

export type MemberSettings = Partial<Omit<RaftConfig, "id" | "storage" | "random" | "applied">>;

const defaults = {
  electionTick: 10,
  heartbeatTick: 1,
  maxSizePerMsg: Number.POSITIVE_INFINITY,
  maxInflightMsgs: 256,
  asyncStorageWrites: true,
};

export class TestMember {
  readonly id: bigint;
  readonly #settings: MemberSettings;
  readonly #events: MemberEvents;
  readonly #random: Random;
  disk = new LogStorage();
  raft: RawNode;
  /** The history of states, starting with the one in the last snapshot on disk. */
  states: MachineState[];
  appendWork: Message[] = [];
  applyWork: Message[] = [];
  /** The absences on the disk, and those that are waiting to replace them. */
  absences: Absences | undefined;
  absenceWork: Absences | undefined;
  isUp = true;

  /**
   * A founding member starts with `confState` in a snapshot at index 1. Other members start empty.
   */
  constructor(
    id: bigint,
    confState: ConfState,
    settings: MemberSettings,
    events: MemberEvents,
    seed: number,
  ) {
    this.id = id;
    this.#settings = settings;
    this.#events = events;
    this.absences = settings.absences;
    this.#random = new Random(seed * 31 + Number(id));
    const isFounder = confState.voters.length > 0;
    const first = { index: isFounder ? 1 : 0, term: isFounder ? 1 : 0, hash: 0, confState };
    this.states = [first];
    if (isFounder) {
      const { metadata: snapshot } = toSnapshot(first);
      const hardState = { term: 1, vote: 0n, commit: 1 };
      this.disk = new LogStorage({ hardState, snapshot, entries: [] });
    }
    this.raft = this.#start(first.index);
  }

  get state(): MachineState {
    return this.states.at(-1) as MachineState;
  }

  /**
   * Takes a Ready and queues its storage work, or runs it immediately in synchronous mode. Returns
   * the messages for peers.
   */
  handleReady(): readonly Message[] {
    const ready = this.raft.ready();
    this.#events.handledReady(this, ready);
    this.absenceWork = ready.absences ?? this.absenceWork;
    for (const read of ready.readStates) this.#events.mayRead(this, read);
    const toPeers: Message[] = [];
    for (const message of ready.messages) {
      if (message.to === localAppendThread) this.appendWork.push(message);
      else if (message.to === localApplyThread) this.applyWork.push(message);
      else toPeers.push(message);
    }
    if (this.#settings.asyncStorageWrites === false) {
      this.#write(ready);
      if (ready.hardState !== undefined) this.disk.setHardState(ready.hardState);
      this.#apply(ready.committedEntries);
      this.raft.advance();
    }
    return toPeers;
  }

  /** Completes the next queued write. Returns the responses that can now be sent to peers. */
  writeNext(): readonly Message[] {
    const work = this.appendWork.shift();
    if (work === undefined) return [];
    const { term, vote, commit, responses } = work;
    // The state machine installs a snapshot only after it has applied all entries queued before it.
    if (work.snapshot !== undefined) while (this.applyWork.length > 0) this.applyNext();
    this.#write(work);
    if (term !== 0) this.disk.setHardState({ term, vote, commit });
    return responses.filter((response) => !this.#stepIfLocal(response));
  }

  /** Completes the pending write of absences, if there is one. */
  storeAbsences(isDurable = true): void {
    if (this.absenceWork === undefined) return;
    if (isDurable) this.absences = this.absenceWork;
    this.absenceWork = undefined;
    this.raft.reportAbsencesStored(isDurable);
  }

  /** Applies the next queued batch of entries. */
  applyNext(): void {
    const work = this.applyWork.shift();
    if (work === undefined) return;
    this.#apply(work.entries);
    for (const response of work.responses) this.#stepIfLocal(response);
  }

  /**
   * Simulates a crash. Queued work is lost, but a prefix of the write in progress may reach the
   * disk.
   */
  crash(): void {
    const entries = this.appendWork[0]?.entries ?? [];
    if (this.appendWork[0]?.snapshot === undefined && entries.length > 0) {
      this.disk.append(entries.slice(0, this.#random.below(entries.length + 1)));
    }
    this.appendWork = [];
    this.applyWork = [];
    this.absenceWork = undefined;
    this.isUp = false;
  }

  /**
   * Restarts from the contents of the disk. The state machine may have lost its most recent
   * entries.
   */
  restart(doubt?: RaftConfig["doubt"]): void {
    this.states.length = 1 + this.#random.below(this.states.length);
    const { index, confState } = this.state;
    const { hardState } = this.disk.initialState();
    const first = this.disk.firstIndex();
    const last = this.disk.lastIndex();
    this.disk = new LogStorage({
      hardState: { ...hardState, commit: Math.max(hardState.commit, index) },
      snapshot: { index: first - 1, term: this.disk.term(first - 1) ?? 0, confState },
      entries: this.disk.entries(first, last + 1, Number.POSITIVE_INFINITY) ?? [],
    });
    this.raft = this.#start(index, doubt);
    this.isUp = true;
  }

  /** Takes a snapshot of the current state and compacts the log up to it. */
  compact(): void {
    this.states = [this.state];
    this.disk.compact(this.state.index);
  }

  #start(applied: number, doubt?: RaftConfig["doubt"]): RawNode {
    this.disk.snapshotSource = () => (this.state.index === 0 ? undefined : toSnapshot(this.state));
    const { id, disk: storage, absences } = this;
    const random = this.#random.fork();
    const state = { id, storage, random, applied, doubt, absences };
    return new RawNode({ ...defaults, ...this.#settings, ...state });
  }

  #write({ snapshot, entries }: Pick<Message, "snapshot" | "entries">): void {
    if (snapshot !== undefined) {
      this.disk.applySnapshot(snapshot);
      this.states = [fromSnapshot(snapshot)];
    }
    this.disk.append(entries);
  }

  #apply(entries: readonly Entry[]): void {
    for (const entry of entries) {
      // Skip entries that a snapshot has already covered.
      if (entry.index <= this.state.index) continue;
      const { hash, confState } = this.state;
      const state = {
        index: entry.index,
        term: entry.term,
        hash: hashOf(hash, entry),
        confState: entry.type === EntryType.normal ? confState : this.#changeConfig(entry),
      };
      this.states.push(state);
      this.#events.applied(this, state, entry);
    }
  }

  /**
   * Applies a configuration change. As in etcd, every member skips a change that is invalid at
   * apply time.
   */
  #changeConfig({ type, data }: Entry): ConfState {
    const { confState } = this.state;
    const result = applyChange(confState, decodeMembershipChange(type, data));
    if ("refused" in result) return confState;
    const codec = type === EntryType.confChange ? ConfChange : ConfChangeV2;
    return this.raft.applyConfChange(codec.decode(data));
  }

  #stepIfLocal(response: Message): boolean {
    if (response.to !== this.id) return false;
    this.raft.step(response);
    return true;
  }
}

function toSnapshot({ index, term, hash, confState }: MachineState): Snapshot {
  const data = Buffer.alloc(4);
  data.writeUInt32LE(hash);
  return { metadata: { index, term, confState }, data };
}

function fromSnapshot({ metadata, data }: Snapshot): MachineState {
  return { ...metadata, hash: Buffer.from(data).readUInt32LE() };
}

function hashOf(before: number, entry: Entry): number {
  let hash = Math.imul(before ^ entry.term ^ (entry.type << 20), 0x9e37_79b1);
  for (const byte of entry.data) hash = Math.imul(hash ^ byte, 0x0100_0193);
  return (hash ^ (hash >>> 15)) >>> 0;
}

/** Returns a simple configuration with these voters and learners. */
export function configOf(voters: readonly bigint[], learners: readonly bigint[] = []): ConfState {
  return { ...emptyConfState, voters, learners };
}

/** Returns whether a message carries a snapshot, whose outcome must be reported to the sender. */
export function isSnapshotMessage(message: Message): boolean {
  return message.type === MessageType.snap;
}
