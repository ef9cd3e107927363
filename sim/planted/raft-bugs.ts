// Bugs that are planted in groups of bare Raft cores to test the simulator itself. A bug in the
// code around the core is a subclass of RaftMember, and a bug in the core replaces one of its
// methods. The simulator must find each bug within its stated number of seeds.

import type { Message, Snapshot } from "../../src/store/raft/message.ts";
import { MessageType } from "../../src/store/raft/message.ts";
import { RaftLog } from "../../src/store/raft/raft-log.ts";
import { ReadOnly } from "../../src/store/raft/read-only.ts";
import { Tracker } from "../../src/store/raft/tracker/tracker.ts";
import type { Entry } from "../../src/store/raft/types.ts";
import { type DurableState, RaftMember } from "../raft/raft-member.ts";
import type { RaftMemberClass } from "../raft/raft-world.ts";
import type { SeedSearch } from "./find-seed.ts";
import { replaceGetter, replaceMethod } from "./patch.ts";

export interface PlantedRaftBug extends SeedSearch {
  readonly name: string;
  readonly losesLogs?: boolean;
  readonly memberClass?: RaftMemberClass;
  /** Plants the bug and returns a function that removes it. */
  readonly plant?: () => () => void;
}

class ForgetsItsVote extends RaftMember {
  override recover(): DurableState {
    const durable = super.recover();
    return { ...durable, hardState: { ...durable.hardState, vote: 0n } };
  }
}

class AnswersBeforeItIsDurable extends RaftMember {
  protected override write(message: Message, done: () => void): void {
    super.write(message, () => {});
    // Acknowledge without delay, but asynchronously, to avoid reentering the core.
    this.world.queue.schedule(0, () => this.life.deliver(done));
  }
}

class VotesBeforeItIsDurable extends RaftMember {
  protected override write(message: Message, done: () => void): void {
    if (message.entries.length > 0 || message.snapshot !== undefined) super.write(message, done);
    else {
      super.write(message, () => {});
      this.world.queue.schedule(0, () => this.life.deliver(done));
    }
  }
}

/** Loses its last two entries in a crash, although it reported them as durable. */
class SkipsTheSync extends RaftMember {
  override recover(): DurableState {
    const durable = super.recover();
    return { ...durable, entries: durable.entries.slice(0, -2), hardState: clamp(durable) };
  }
}

function clamp({ hardState, entries, snapshot }: DurableState): DurableState["hardState"] {
  const last = entries[entries.length - 3]?.index ?? snapshot.metadata.index;
  return { ...hardState, commit: Math.min(hardState.commit, last) };
}

class LosesMembershipChanges extends RaftMember {
  protected override applyConfChange(entry: Entry): void {
    if (this.id !== 2n || entry.index <= 8) super.applyConfChange(entry);
  }
}

class SnapshotsNameTheNextEntry extends RaftMember {
  protected override makeSnapshot(): Snapshot {
    const snapshot = super.makeSnapshot();
    const { metadata } = snapshot;
    if (metadata.index >= this.storage.lastIndex()) return snapshot;
    return { ...snapshot, metadata: { ...metadata, index: metadata.index + 1 } };
  }
}

class AppliesTwiceAfterRestart extends RaftMember {
  override recover(): DurableState {
    const durable = super.recover();
    const { metadata, data } = durable.snapshot;
    if (metadata.index < this.storage.firstIndex()) return durable;
    const index = metadata.index - 1;
    const term = this.storage.term(index) ?? 0;
    return { ...durable, snapshot: { data, metadata: { ...metadata, index, term } } };
  }
}

class HeartbeatsCommitTooMuch extends RaftMember {
  protected override transmit(message: Message): void {
    const { type } = message;
    const isHeartbeat = type === MessageType.heartbeat;
    super.transmit(isHeartbeat ? { ...message, commit: this.node.commit } : message);
  }
}

export const plantedRaftBugs: readonly PlantedRaftBug[] = [
  {
    name: "a vote is forgotten at a restart",
    maxSeeds: 600,
    likelySeed: 108,
    memberClass: ForgetsItsVote,
  },
  {
    name: "entries are acknowledged before they are durable",
    maxSeeds: 10,
    memberClass: AnswersBeforeItIsDurable,
  },
  {
    name: "votes are sent before they are durable",
    maxSeeds: 10,
    memberClass: VotesBeforeItIsDurable,
  },
  { name: "the log's sync is skipped", maxSeeds: 30, memberClass: SkipsTheSync },
  {
    name: "a member loses configuration changes",
    maxSeeds: 50,
    memberClass: LosesMembershipChanges,
  },
  {
    name: "a snapshot carries the wrong index",
    maxSeeds: 30,
    memberClass: SnapshotsNameTheNextEntry,
  },
  {
    name: "the last entry is applied again after a restart",
    maxSeeds: 30,
    memberClass: AppliesTwiceAfterRestart,
  },
  {
    name: "heartbeats carry the leader's commit index",
    maxSeeds: 30,
    memberClass: HeartbeatsCommitTooMuch,
  },
  {
    name: "entries of earlier terms are committed by counting",
    maxSeeds: 10_000,
    likelySeed: 7266,
    plant: () =>
      replaceMethod(
        RaftLog,
        "maybeCommit",
        () =>
          function (this: RaftLog, index: number) {
            if (index <= this.committed) return false;
            this.commitTo(index);
            return true;
          },
      ),
  },
  {
    name: "an append without a conflict truncates the log",
    maxSeeds: 100,
    plant: () =>
      replaceMethod(
        RaftLog,
        "appendAfter",
        () =>
          function (this: RaftLog, previous, entries, committed) {
            if (!this.matches(previous.index, previous.term)) return undefined;
            this.append(entries.filter(({ index }) => index > this.committed));
            const last = previous.index + entries.length;
            this.commitTo(Math.min(committed, last));
            return last;
          },
      ),
  },
  {
    name: "a leader answers reads without confirming its leadership",
    maxSeeds: 100,
    plant: () => replaceGetter(Tracker, "isSingleton", () => true),
  },
  {
    name: "all read rounds share one context",
    maxSeeds: 1500,
    likelySeed: 127,
    plant: () =>
      replaceMethod(
        ReadOnly,
        "acknowledge",
        (original) =>
          function (this: ReadOnly, from, context) {
            original.call(this, from, context.length > 0 ? this.heartbeatContext() : context);
          },
      ),
  },
  {
    name: "a quorum is one member too small",
    maxSeeds: 50,
    plant: () =>
      replaceMethod(
        Tracker,
        "committed",
        () =>
          function (this: Tracker) {
            const matches = this.all
              .filter(({ isLearner }) => !isLearner)
              .map(({ match }) => match);
            matches.sort((a, b) => b - a);
            return matches[Math.max(0, Math.floor(matches.length / 2) - 1)] ?? 0;
          },
      ),
  },
  {
    name: "a candidate with an older log gets votes",
    maxSeeds: 30,
    plant: () => replaceMethod(RaftLog, "isUpToDate", () => () => true),
  },
];
