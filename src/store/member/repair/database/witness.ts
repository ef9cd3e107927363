// A member without a state machine. It votes and acknowledges entries while its database is being
// replaced. Its core has an empty configuration, so it never campaigns. It drops committed entries
// from memory instead of applying them, and releases none from the WAL.

import { assert } from "../../../../base/assert.ts";
import { closeAll } from "../../../../base/async/close-all.ts";
import { repeat } from "../../../../base/async/repeat.ts";
import type { Timer } from "../../../../io/time/clock.ts";
import type { Transport, TransportHandler } from "../../../peer/types.ts";
import { LogStorage } from "../../../raft/log-storage.ts";
import {
  emptyConfState,
  localAppendThread,
  localApplyThread,
  type Message,
  MessageType,
} from "../../../raft/message.ts";
import type { LogPosition } from "../../../raft/raft-log.ts";
import { RawNode } from "../../../raft/raw-node.ts";
import type { HardState } from "../../../raft/types.ts";
import type { WalSnapshot } from "../../../wal/format.ts";
import type { Log } from "../../log/log.ts";
import { LogWriter } from "../../log/log-writer.ts";
import { coreConfig } from "../../replica/core-config.ts";
import type { MemberDependencies, MemberOptions } from "../../replica/member-options.ts";
import type { DonorSearch } from "../../state-transfer/donor-search.ts";
import { damagedToo } from "../../state-transfer/unavailable.ts";
import type { OpenedLog } from "../log/open-log.ts";

export interface WitnessDependencies extends MemberDependencies {
  /** The log after `start`. The witness closes it and the transport. */
  readonly opened: OpenedLog;
  readonly start: LogPosition;
  readonly transport: Transport;
  readonly peers: DonorSearch;
  offerHistory: NonNullable<TransportHandler["offerDatabase"]>;
  onFailed(error: Error): void;
  onRemoved(): void;
}

export class Witness {
  readonly #raw: RawNode;
  readonly #storage: LogStorage;
  readonly #log: Log;
  readonly #writer: LogWriter;
  readonly #transport: Transport;
  readonly #peers: DonorSearch;
  readonly #ticker: Timer;
  readonly #onFailed: (error: Error) => void;
  #isStopped = false;
  #onIdle: ((error?: Error) => void) | undefined;

  constructor(options: MemberOptions, dependencies: WitnessDependencies) {
    const { clock, opened, start, transport, peers, onFailed, onRemoved } = dependencies;
    const { nodeId: memberId, entries, hardState: written } = opened.recovered;
    const hardState = atLeast(written ?? { term: 0, vote: 0n, commit: 0 }, start);
    const snapshot = { ...start, confState: emptyConfState };
    this.#storage = new LogStorage({ hardState, snapshot, entries });
    const state = { memberId, applied: start, doubt: opened.doubt, absences: opened.absences };
    this.#raw = new RawNode(coreConfig(options, dependencies, state, this.#storage));
    this.#log = opened.log;
    this.#transport = transport;
    this.#peers = peers;
    this.#onFailed = onFailed;
    const refuse = () => Promise.reject(damagedToo());
    this.#writer = new LogWriter(opened.log, hardState, clock, {
      onWritten: (message) => this.#onWritten(message),
      onBatchWritten: () => this.#writer.isIdle && this.#onIdle?.(),
      installSnapshot: refuse,
      onRefused: (error) => {
        this.#onIdle?.(error);
        return false;
      },
      onFailed: (error) => this.#fail(error),
    });
    this.#ticker = repeat(clock, options.heartbeatMs, () => this.#run(() => this.#raw.tick()));
    transport.start({
      onMessages: (messages) => this.#run(() => this.#receive(messages)),
      onGone: (id) => this.#run(() => id === this.#raw.leader && this.#raw.forgetLeader()),
      onUnreachable: () => {},
      onSnapshotSent: () => {},
      isRemoved: (id) => peers.isRemoved(id),
      onUnknownPeer: (id, urls) => peers.add({ ID: id, peerURLs: [...urls] }),
      onRemovedFromCluster: onRemoved,
      snapshotPath: () => undefined,
      onSnapshot: refuse,
      offerDatabase: (request, signal) =>
        request.history ? dependencies.offerHistory(request, signal) : refuse(),
      onInvitation: refuse,
    });
    peers.connect(transport);
  }

  /**
   * Leaves Raft and makes the log continue a database at `point`, which a member in `raftTerm` has
   * sent. The snapshot record keeps the entries after it if they match, and otherwise discards them.
   */
  async adopt(point: WalSnapshot, raftTerm: number): Promise<void> {
    this.#isStopped = true;
    await new Promise<void>((resolve, reject) => {
      this.#onIdle = (error) => (error ? reject(error) : resolve());
      if (this.#writer.isIdle) resolve();
    });
    const { hardState } = this.#storage.initialState();
    const isAhead = point.index > hardState.commit;
    // A leader of a term before the donor's may lack entries that the donor has applied.
    const adopted = isAhead ? atLeast(hardState, { ...point, term: raftTerm }) : hardState;
    await this.#log.append([], adopted, !isAhead);
    if (isAhead) await this.#log.saveSnapshot(point);
  }

  close(): Promise<void> {
    this.#isStopped = true;
    this.#ticker.cancel();
    this.#writer.stop();
    return closeAll(
      () => this.#transport.close(),
      () => this.#log.close(),
    );
  }

  #receive(messages: readonly Message[]): void {
    for (const message of messages) {
      if (message.type === MessageType.app && this.#writer.isBacklogged) continue;
      if (message.type !== MessageType.timeoutNow) this.#raw.step(message);
      else if (message.from === this.#raw.leader) {
        // The leader wants to step down, so the request is forwarded to a member that can lead.
        const to = this.#peers.healthyVoterBesides(message.from);
        if (to !== undefined) this.#transport.send([{ ...message, from: this.#raw.id, to }]);
      }
    }
  }

  #onWritten({ entries, term, vote, commit, responses }: Message): void {
    if (entries.length > 0) this.#storage.append(entries);
    if (term !== 0) this.#storage.setHardState({ term, vote, commit });
    this.#run(() => this.#route(responses));
  }

  /** Gives the core an input, and carries out the work that results. */
  #run(input: () => unknown): void {
    if (this.#isStopped) return;
    try {
      input();
      while (this.#raw.hasReady()) this.#route(this.#raw.ready().messages);
      assert(this.#raw.role === "follower", "a witness must never campaign");
      this.#storage.compact(Math.min(this.#raw.applied, this.#storage.lastIndex()));
    } catch (error) {
      this.#fail(error as Error);
    }
  }

  #route(messages: readonly Message[]): void {
    for (const message of messages) {
      if (message.to === localAppendThread) this.#writer.add(message);
      else if (message.to === localApplyThread) this.#route(message.responses);
      else if (message.to === this.#raw.id) this.#raw.step(message);
      else this.#transport.send([message]);
    }
  }

  #fail(error: Error): void {
    this.#isStopped = true;
    this.#onIdle?.(error);
    this.#onFailed(error);
  }
}

function atLeast(state: HardState, { index, term }: LogPosition): HardState {
  const commit = Math.max(state.commit, index);
  return term > state.term ? { term, vote: 0n, commit } : { ...state, commit };
}
