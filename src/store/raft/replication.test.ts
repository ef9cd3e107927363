// Scenario tests of log replication and commitment.

import { describe, expect, it } from "vitest";
import { Random } from "../../base/random.ts";
import { type Message, MessageType } from "./message.ts";
import { TestGroup } from "./testing/test-group.ts";

const three = [1n, 2n, 3n];
const five = [1n, 2n, 3n, 4n, 5n];

describe("a leader", () => {
  it("commits entries that a majority has stored, and the others catch up", () => {
    const group = new TestGroup({ voters: five });
    group.elect(1n);
    group.isolate(4n);
    group.isolate(5n);
    group.propose(1n, "a");
    for (const id of three) expect(group.texts(id)).toEqual(["a"]);
    group.isolate(3n);
    group.propose(1n, "b");
    expect(group.texts(1n)).toEqual(["a"]);
    group.heal();
    group.tick(1n, 2);
    for (const id of five) expect(group.texts(id)).toEqual(["a", "b"]);
  });

  it("commits through its followers before its own write finishes", () => {
    const group = new TestGroup({ voters: three });
    group.elect(1n);
    group.holdDisk(1n);
    group.propose(1n, "a");
    expect(group.texts(2n)).toEqual(["a"]);
    // The leader does not apply an entry that it could lose in a crash.
    expect(group.texts(1n)).toEqual([]);
    group.heal();
    group.settle();
    expect(group.texts(1n)).toEqual(["a"]);
  });

  it("does not commit entries from earlier terms by counting replicas (figure 8)", () => {
    const group = new TestGroup({ voters: five, settings: { maxSizePerMsg: 0 } });
    group.elect(1n);
    // Member 1 replicates an entry only to 2. Member 5 then leads with another entry, and 1 leads
    // again and replicates to 3.
    for (const id of [3n, 4n, 5n]) group.isolate(id);
    group.propose(1n, "old");
    const old = group.raft(1n).lastIndex;
    group.heal();
    for (const id of [1n, 2n]) group.isolate(id);
    group.lose(MessageType.app);
    group.elect(5n);
    expect(group.raft(5n).role).toBe("leader");
    group.restart(1n);
    group.heal();
    for (const id of [4n, 5n]) group.isolate(id);
    for (let i = 0; i < 2; i++) group.elect(1n);
    expect(group.raft(1n).role).toBe("leader");
    const { term } = group.raft(1n);
    expect(group.texts(1n)).toEqual(["old"]);
    // Each message holds one entry, so the old entry reached a majority before the first entry of
    // the new term did.
    const told = group.delivered.filter(
      (message) => message.type === MessageType.app && message.term === term,
    );
    expect(told.some(({ entries }) => entries[0]?.index === old)).toBe(true);
    for (const { commit } of told) expect(commit < old || commit > old).toBe(true);
    group.heal();
    group.tick(1n, 5);
    for (const id of five) expect(group.texts(id)).toEqual(["old"]);
  });

  it("never sends a heartbeat with a commit index beyond the follower's log", () => {
    const group = new TestGroup({ voters: three });
    group.elect(1n);
    group.isolate(2n);
    group.propose(1n, "a", "b");
    group.heal();
    group.lose(MessageType.app);
    group.tick(1n, 3);
    const heartbeats = group.delivered.filter(
      ({ type, to }) => type === MessageType.heartbeat && to === 2n,
    );
    for (const { commit } of heartbeats) {
      expect(commit).toBeLessThanOrEqual(group.raft(2n).lastIndex);
    }
    expect(group.texts(2n)).toEqual([]);
  });
});

describe("a follower", () => {
  it("with a divergent log is repaired with one probe per term", () => {
    const group = new TestGroup({ voters: five });
    group.elect(1n);
    group.propose(1n, "kept");
    group.isolate(1n);
    // Member 1 appends 30 unreplicated entries, while the others go through three leaders with a
    // few entries each.
    for (let i = 0; i < 30; i++) group.propose(1n, `lost${i}`);
    for (const id of [2n, 3n, 4n]) {
      group.elect(id);
      group.propose(id, `by${id}`);
    }
    group.delivered.length = 0;
    group.heal();
    group.tick(4n, 2);
    const refusals = group.delivered.filter(
      ({ type, from, reject }) => type === MessageType.appResp && from === 1n && reject,
    );
    expect(refusals.length).toBeLessThanOrEqual(2);
    for (const id of five) expect(group.texts(id)).toEqual(["kept", "by2", "by3", "by4"]);
  });

  it("converges to the leader's log after random divergence (figure 7)", () => {
    for (let seed = 1; seed <= 25; seed++) {
      const random = new Random(seed);
      const group = new TestGroup({ voters: five });
      // In each round, a random subset of the group elects a leader and appends entries.
      for (let round = 0; round < 8; round++) {
        group.heal();
        const parts = random.shuffle([...five]).slice(0, random.below(4));
        for (const id of parts) group.isolate(id);
        const id = random.pick(five);
        group.elect(id);
        if (group.raft(id).role === "leader") {
          for (let i = random.below(4); i >= 0; i--) group.propose(id, `${seed}.${round}.${i}`);
        }
        if (random.chance(0.3)) group.restart(random.pick(five));
      }
      group.heal();
      group.tickAll(80);
      const last = group.members.map(({ state }) => `${state.index} ${state.hash}`);
      expect(new Set(last).size, `seed ${seed}: ${last.join(", ")}`).toBe(1);
    }
  });

  it("loses no entries on duplicated, late or partial appends", () => {
    const group = new TestGroup({ voters: three });
    group.elect(1n);
    group.propose(1n, "a", "b", "c");
    group.propose(1n, "d");
    const appends = group.delivered.filter(({ type, to }) => type === MessageType.app && to === 2n);
    for (const message of [...appends].reverse()) {
      const half: Message = { ...message, entries: message.entries.slice(0, 1) };
      group.raft(2n).step(half);
      group.settle();
    }
    expect(group.member(2n).disk.lastIndex()).toBe(group.raft(1n).lastIndex);
    expect(group.texts(2n)).toEqual(["a", "b", "c", "d"]);
  });

  it("that needs compacted entries gets a snapshot and then the remaining entries", () => {
    const group = new TestGroup({ voters: three });
    group.elect(1n);
    group.isolate(3n);
    group.propose(1n, "a", "b");
    group.member(1n).compact();
    group.propose(1n, "c");
    group.heal();
    group.tick(1n, 3);
    expect(group.delivered.some(({ type }) => type === MessageType.snap)).toBe(true);
    expect(group.member(3n).state).toEqual(group.member(1n).state);
    group.propose(1n, "d");
    expect(group.texts(3n)).toEqual(["d"]);
    expect(group.raft(1n).status().progress[2]).toMatchObject({ state: "replicate" });
  });

  it("gets another snapshot when the first one is lost", () => {
    const group = new TestGroup({ voters: three });
    group.elect(1n);
    group.isolate(3n);
    group.propose(1n, "a");
    group.member(1n).compact();
    group.heal();
    group.lose(MessageType.snap);
    group.tick(1n, 2);
    expect(group.member(3n).state.index).toBeLessThan(group.member(1n).state.index);
    group.heal();
    group.tick(1n, 4);
    expect(group.member(3n).state).toEqual(group.member(1n).state);
  });

  it("ignores a stale snapshot", () => {
    const group = new TestGroup({ voters: three });
    group.elect(1n);
    group.propose(1n, "a");
    const snapshot = group.member(1n).disk.snapshotSource();
    group.propose(1n, "b");
    const { lastIndex } = group.raft(2n);
    const old = group.delivered.find(({ type, to }) => type === MessageType.app && to === 2n);
    group.raft(2n).step({ ...(old as Message), type: MessageType.snap, snapshot });
    group.settle();
    expect(group.raft(2n).lastIndex).toBe(lastIndex);
    expect(group.texts(2n)).toEqual(["a", "b"]);
  });
});

describe("with a small in-flight window", () => {
  const settings = { maxInflightMsgs: 2, maxSizePerMsg: 0 };

  it("the leader respects the window and still delivers every entry", () => {
    const group = new TestGroup({ voters: three, settings });
    group.elect(1n);
    group.cut(1n, 3n);
    const texts = Array.from({ length: 9 }, (_, i) => `${i}`);
    for (const text of texts) group.propose(1n, text);
    expect(group.raft(1n).status().progress[2]).toMatchObject({ inflight: 2, isPaused: true });
    group.heal();
    group.tick(1n, 3);
    expect(group.texts(3n)).toEqual(texts);
  });
});

describe("a group that omits redundant messages", () => {
  function electedGroup(electionTick = 10) {
    const settings = { omitsRedundantMessages: true, checkQuorum: true, electionTick };
    const group = new TestGroup({ voters: three, settings });
    group.elect(1n);
    group.tick(1n, 1);
    group.delivered.length = 0;
    const count = (type: MessageType) => group.delivered.filter((one) => one.type === type).length;
    return { group, count };
  }

  it("acknowledges each entry once and sends no heartbeats while entries flow", () => {
    const { group, count } = electedGroup();
    for (let i = 0; i < 50; i++) {
      group.propose(1n, "a");
      for (const id of three) expect(group.texts(id)).toHaveLength(i + 1);
      group.tickAll(1);
    }
    expect([count(MessageType.appResp), count(MessageType.heartbeat)]).toEqual([100, 0]);
    expect(group.raft(1n).role).toBe("leader");
    group.tickAll(1);
    expect(count(MessageType.heartbeat)).toBe(2);
  });

  it("keeps sending heartbeats to a follower whose acknowledgements lag", () => {
    const { group } = electedGroup();
    group.holdDisk(3n);
    group.propose(1n, "a");
    group.tickAll(1);
    group.heal();
    group.tickAll(1);
    const heartbeats = group.delivered.filter(({ type }) => type === MessageType.heartbeat);
    expect(heartbeats.map(({ to }) => to)).toEqual([3n, 2n, 3n]);
  });

  it("sends a slow follower the entries of a probe only once", () => {
    const { group } = electedGroup();
    group.raft(1n).reportUnreachable(3n);
    group.holdDisk(3n);
    group.propose(1n, "a");
    group.tickAll(5);
    const appends = group.delivered.filter(({ to, entries }) => to === 3n && entries.length > 0);
    expect(appends).toHaveLength(1);
  });

  it("recovers from the loss of a probe", () => {
    const { group } = electedGroup();
    group.raft(1n).reportUnreachable(3n);
    group.isolate(3n);
    group.propose(1n, "a");
    group.heal();
    group.tickAll(2);
    expect(group.texts(3n)).toEqual(["a"]);
  });

  it("skips no heartbeat if the election timeout is short", () => {
    const { group, count } = electedGroup(4);
    group.propose(1n, "a");
    group.tickAll(1);
    expect(count(MessageType.heartbeat)).toBe(2);
  });

  it("repeats a lost heartbeat that confirms a read", () => {
    const { group } = electedGroup();
    group.propose(1n, "a");
    group.lose(MessageType.heartbeat);
    group.read(1n, "r");
    group.heal();
    group.tick(1n, 1);
    expect(group.answersAt(1n)).toEqual(["r"]);
  });

  it("recovers from lost acknowledgements with the next heartbeat", () => {
    const { group } = electedGroup();
    group.lose(MessageType.appResp);
    group.propose(1n, "a");
    group.heal();
    group.tick(1n, 1);
    for (const id of three) expect(group.texts(id)).toEqual(["a"]);
  });
});
