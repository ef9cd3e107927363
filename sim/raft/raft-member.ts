// The simplest possible member around the bare Raft core. It has a disk whose writes become durable
// after a delay, an apply thread, and snapshots. Its state machine is a hash chain of the applied
// entries. Subclasses plant bugs by overriding its methods.

import type { Random } from "../../src/base/random.ts";
import { decodeMembershipChange } from "../../src/store/raft/confchange/conf-change.ts";
import { type Absences, noAbsences } from "../../src/store/raft/doubt/absences.ts";
import type { LogDoubt } from "../../src/store/raft/doubt/doubt.ts";
import { LogStorage } from "../../src/store/raft/log-storage.ts";
import {
  type ConfState,
  localAppendThread,
  localApplyThread,
  type Message,
  type Snapshot,
} from "../../src/store/raft/message.ts";
import { RawNode } from "../../src/store/raft/raw-node.ts";
import { type Entry, EntryType, type HardState } from "../../src/store/raft/types.ts";
import type { EventQueue } from "../world/event-queue.ts";
import { ProcessLife } from "../world/process-life.ts";

export interface RaftMemberOptions {
  readonly id: bigint;
  readonly electionTick: number;
  readonly heartbeatTick: number;
  readonly maxSizePerMsg: number;
  readonly maxCommittedSizePerReady: number;
  readonly maxInflightMsgs: number;
  readonly maxUncommittedEntriesSize: number;
  readonly checkQuorum: boolean;
  readonly preVote: boolean;
  readonly omitsRedundantMessages: boolean;
  readonly tickMs: number;
  /** Number of applied entries between snapshots. Each snapshot compacts the log. */
  readonly snapshotEntries: number;
  readonly stepDownOnRemoval: boolean;
  readonly recordsAbsences: boolean;
}

/** The state of a member that survives a crash. */
export interface DurableState {
  hardState: HardState;
  /** The snapshot that recovery starts from. */
  snapshot: Snapshot;
  entries: readonly Entry[];
}

export interface RaftMemberWorld {
  readonly queue: EventQueue;
  readonly random: Random;
  /** Returns a random latency for the next disk write. */
  diskMs(): number;
  transmit(message: Message): void;
  onApplied(member: RaftMember, entry: Entry): void;
  onSnapshotApplied(member: RaftMember, snapshot: Snapshot): void;
  onReadState(member: RaftMember, context: string, index: number): void;
  /** Called when the core throws, for example because an assertion failed. */
  onFailure(member: RaftMember, error: Error): void;
  onDoubtEnded(): void;
  afterStep(member: RaftMember): void;
}

export const noConfState: ConfState = {
  voters: [],
  learners: [],
  votersOutgoing: [],
  learnersNext: [],
  autoLeave: false,
};

const maxReadyRounds = 10_000;
const nothing = Buffer.alloc(0);

export class RaftMember {
  readonly options: RaftMemberOptions;
  readonly world: RaftMemberWorld;
  life = new ProcessLife();
  storage = new LogStorage();
  node: RawNode;
  /** The state machine, which is a hash of all applied entries. */
  state = "";
  appliedIndex = 0;
  appliedTerm = 0;
  confState: ConfState = noConfState;
  /** The latest snapshot on disk. */
  snapshot: Snapshot = { metadata: { index: 0, term: 0, confState: noConfState }, data: nothing };
  /** The doubt that the disk records. It ends when an entry of a later term is durable. */
  doubt: LogDoubt | undefined;
  /** The absent voters that the disk records. */
  absences = noAbsences;
  /** The running core's copy of the doubt, in which it fills in a lost term. */
  #liveDoubt: LogDoubt | undefined;
  #draining = false;
  #writing: Message[] = [];
  #diskFreeMs = 0;
  #applyFreeMs = 0;
  /** Index of the latest snapshot that the core has accepted, which may not be on disk yet. */
  #arrivingIndex = 0;
  readonly #initialVoters: readonly bigint[];

  /** `initialVoters` is empty for a member that joins an existing group. */
  constructor(
    options: RaftMemberOptions,
    world: RaftMemberWorld,
    initialVoters: readonly bigint[],
  ) {
    this.options = options;
    this.world = world;
    this.#initialVoters = initialVoters;
    this.node = this.createNode();
    this.#bootstrap();
    this.#scheduleTick(this.life);
  }

  get id(): bigint {
    return this.options.id;
  }

  get name(): string {
    return `m${this.id}`;
  }

  get isRunning(): boolean {
    return !this.life.isOver;
  }

  /** Kills the process. A prefix of the writes in flight may reach the disk. */
  crash(): void {
    if (this.life.isOver) return;
    this.life.end();
    const { random } = this.world;
    for (const message of this.#writing) {
      if (random.chance(0.5)) {
        this.persist(message);
        continue;
      }
      // Tear the write: persist some of its entries, but not the hard state that follows them.
      if (message.snapshot === undefined && random.chance(0.5)) {
        const kept = random.below(message.entries.length + 1);
        this.persist({ ...message, entries: message.entries.slice(0, kept), term: 0 });
      }
      break;
    }
    this.#writing = [];
  }

  /** Replaces the durable state of a stopped member. */
  replaceDisk({ snapshot, hardState, entries }: DurableState): void {
    this.snapshot = snapshot;
    this.storage = new LogStorage({ hardState, snapshot: snapshot.metadata, entries });
  }

  /** Starts a new process from the state on disk. */
  restart(): void {
    this.replaceDisk(this.recover());
    this.life = new ProcessLife();
    this.#loadState(this.snapshot);
    this.#arrivingIndex = 0;
    this.guard(() => {
      this.node = this.createNode();
      this.#bootstrap();
    });
    if (this.life.isOver) return;
    this.#scheduleTick(this.life);
    this.drain();
  }

  /**
   * Bootstraps an initial member with an empty log. This also runs after a crash that lost the
   * bootstrap entries.
   */
  #bootstrap(): void {
    if (this.#initialVoters.length === 0 || this.storage.lastIndex() > 0 || this.doubt) return;
    this.node.bootstrap(this.#initialVoters.map((id) => ({ id, context: nothing })));
  }

  /**
   * Runs `action` on the core and processes the resulting Readys. A paused process does so when it
   * resumes.
   */
  input(action: (node: RawNode) => void): void {
    this.life.deliver(() => {
      this.guard(() => action(this.node));
      this.drain();
    });
  }

  receive(message: Message): void {
    this.input((node) => node.step(message));
  }

  /**
   * Returns the state that a restart finds on disk. Subclasses override this to simulate a faulty
   * disk.
   */
  recover(): DurableState {
    const { storage } = this;
    const entries = storage.entries(storage.firstIndex(), storage.lastIndex() + 1, Infinity) ?? [];
    const { term, vote, commit } = storage.initialState().hardState;
    // The entries in a snapshot are committed, even if the persisted commit index is lower.
    const known = Math.max(commit, this.snapshot.metadata.index);
    return { hardState: { term, vote, commit: known }, snapshot: this.snapshot, entries };
  }

  protected createNode(): RawNode {
    const { options, storage } = this;
    storage.snapshotSource = () => this.snapshotToSend();
    this.#liveDoubt = this.doubt && { ...this.doubt };
    const isCurrent = !this.doubt || this.doubt.term !== undefined;
    return new RawNode({
      ...options,
      storage,
      doubt: this.#liveDoubt,
      absences: options.recordsAbsences ? { ...this.absences, isCurrent } : undefined,
      applied: this.appliedIndex,
      asyncStorageWrites: true,
      random: this.world.random.fork(),
    });
  }

  /**
   * Creates a snapshot on demand, because the configuration in an older snapshot may not include
   * the recipient.
   */
  protected snapshotToSend(): Snapshot | undefined {
    return this.appliedIndex > 0 ? this.makeSnapshot() : undefined;
  }

  /** Writes a storage message and calls `done` once it is durable. Writes complete in order. */
  protected write(message: Message, done: () => void): void {
    const { life, world } = this;
    this.#writing.push(message);
    this.#diskFreeMs = Math.max(this.#diskFreeMs, world.queue.nowMs + world.diskMs());
    world.queue.schedule(this.#diskFreeMs - world.queue.nowMs, () => {
      if (life.isOver) return;
      this.#writing.shift();
      // The write completes even while the process is paused.
      this.persist(message);
      life.deliver(done);
    });
  }

  /** Makes the snapshot, entries and hard state of a storage message durable. */
  protected persist(message: Message): void {
    const { storage } = this;
    const { snapshot } = message;
    if (snapshot !== undefined) {
      if (snapshot.metadata.index < storage.firstIndex()) return;
      storage.applySnapshot(snapshot);
      this.snapshot = snapshot;
    }
    storage.append(message.entries);
    if (message.term !== 0) {
      const { term, vote, commit } = message;
      storage.setHardState({ term, vote, commit });
    }
    const lastTerm = (message.entries.at(-1) ?? snapshot?.metadata)?.term ?? 0;
    // A torn write can leave an entry without the hard state of its term.
    const term = Math.min(lastTerm, storage.initialState().hardState.term);
    if (this.doubt && term > (this.#liveDoubt?.term ?? term)) {
      this.doubt = undefined;
      this.world.onDoubtEnded();
    }
  }

  /** Delivers the responses of a completed write or apply. */
  protected respond(responses: readonly Message[]): void {
    for (const response of responses) {
      if (response.to === this.id) this.node.step(response);
      else this.transmit(response);
    }
  }

  protected transmit(message: Message): void {
    this.world.transmit(message);
  }

  protected apply(entry: Entry): void {
    this.world.onApplied(this, entry);
    this.appliedIndex = entry.index;
    this.appliedTerm = entry.term;
    this.state = chain(this.state, entry);
    if (entry.type !== EntryType.normal) this.applyConfChange(entry);
  }

  protected applyConfChange(entry: Entry): void {
    const change = decodeMembershipChange(entry.type, entry.data);
    const voters = new Set(this.node.confState.voters);
    for (const { kind, id } of change.changes) {
      if (kind === "addVoter") voters.add(id);
      else if (kind !== "update") voters.delete(id);
    }
    // A delayed proposal can remove the last voter. A real member's state machine refuses that too.
    if (voters.size > 0) this.confState = this.node.applyConfChange(change);
  }

  protected makeSnapshot(): Snapshot {
    const { appliedIndex: index, appliedTerm: term, confState } = this;
    return { metadata: { index, term, confState }, data: Buffer.from(this.state) };
  }

  /** Processes Readys until the core has none left. */
  drain(): void {
    if (this.#draining) return;
    this.#draining = true;
    this.guard(() => {
      for (let rounds = 0; this.isRunning && this.node.hasReady(); rounds++) {
        if (rounds === maxReadyRounds)
          throw new Error(`the Raft core still has a Ready after ${maxReadyRounds} rounds`);
        this.#handleReady();
      }
    });
    this.#draining = false;
    if (this.isRunning) this.world.afterStep(this);
  }

  /** Runs `action`. If it throws, stops this member and reports a violation. */
  protected guard(action: () => void): void {
    try {
      action();
    } catch (error) {
      this.life.end();
      this.world.onFailure(this, error as Error);
    }
  }

  #handleReady(): void {
    const ready = this.node.ready();
    for (const { context, index } of ready.readStates) {
      this.world.onReadState(this, Buffer.from(context).toString("latin1"), index);
    }
    for (const message of ready.messages) {
      if (message.to === localAppendThread) this.#handleAppend(message);
      else if (message.to === localApplyThread) this.#handleApply(message);
      else this.transmit(message);
    }
    if (ready.absences) this.#storeAbsences(ready.absences);
  }

  #storeAbsences(absences: Absences): void {
    const { life, world } = this;
    world.queue.schedule(world.diskMs(), () => {
      if (life.isOver) return;
      this.absences = absences;
      this.input((node) => node.reportAbsencesStored(true));
    });
  }

  #handleAppend(message: Message): void {
    if (message.snapshot !== undefined) this.#arrivingIndex = message.snapshot.metadata.index;
    this.write(message, () => {
      this.guard(() => {
        if (message.snapshot !== undefined) this.#loadReceived(message.snapshot);
        this.respond(message.responses);
      });
      this.drain();
    });
  }

  #loadReceived(snapshot: Snapshot): void {
    if (snapshot.metadata.index <= this.appliedIndex) return;
    this.#loadState(snapshot);
    this.world.onSnapshotApplied(this, snapshot);
  }

  #loadState({ metadata, data }: Snapshot): void {
    this.appliedIndex = metadata.index;
    this.appliedTerm = metadata.term;
    this.confState = metadata.confState;
    this.state = Buffer.from(data).toString();
  }

  #handleApply(message: Message): void {
    const { life } = this;
    const { queue, random } = this.world;
    this.#applyFreeMs = Math.max(this.#applyFreeMs, queue.nowMs + random.float() * 2);
    queue.schedule(this.#applyFreeMs - queue.nowMs, () =>
      life.deliver(() => {
        this.guard(() => {
          for (const entry of message.entries) {
            // Skip the entries that a snapshot covers, as soon as the core has accepted that
            // snapshot.
            if (entry.index > Math.max(this.appliedIndex, this.#arrivingIndex)) this.apply(entry);
          }
          this.respond(message.responses);
          this.#maybeCompact();
        });
        this.drain();
      }),
    );
  }

  #maybeCompact(): void {
    const { snapshotEntries } = this.options;
    if (this.appliedIndex - this.snapshot.metadata.index < snapshotEntries) return;
    // Entries can be applied before they are durable locally. A snapshot must only cover entries
    // that are on disk.
    if (this.appliedIndex > this.storage.lastIndex()) return;
    this.snapshot = this.makeSnapshot();
    this.storage.compact(Math.max(0, this.appliedIndex - Math.floor(snapshotEntries / 2)));
  }

  #scheduleTick(life: ProcessLife): void {
    this.world.queue.schedule(this.options.tickMs, () => {
      if (life.isOver) return;
      this.#scheduleTick(life);
      life.deliver(() => {
        this.guard(() => this.node.tick());
        this.drain();
      });
    });
  }
}

/** Returns true if the entry is a configuration change that affects at least one member. */
export function isMembershipEntry(entry: Entry): boolean {
  if (entry.type === EntryType.normal) return false;
  return decodeMembershipChange(entry.type, entry.data).changes.length > 0;
}

export function contentOf(entry: Entry): string {
  return `${entry.type}:${Buffer.from(entry.data).toString("latin1")}`;
}

/** Returns the next state, which is an FNV-1a hash of the previous state and the entry. */
function chain(state: string, entry: Entry): string {
  let hash = 0x811c_9dc5;
  const text = `${state}|${entry.index}|${contentOf(entry)}`;
  for (let i = 0; i < text.length; i++) hash = Math.imul(hash ^ text.charCodeAt(i), 0x0100_0193);
  return (hash >>> 0).toString(16);
}
