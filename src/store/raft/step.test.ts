// Tests Raft's safety rules one message at a time. Each needs an order of messages that scenarios
// and random runs rarely produce.
import { describe, expect, it } from "vitest";
import { ConfChange } from "../../wire/generated/raft.ts";
import { makeMessage } from "./make-message.ts";
import { type Message, MessageType } from "./message.ts";
import { configOf, type MemberSettings, TestMember } from "./testing/test-member.ts";
import { EntryType } from "./types.ts";

const { app, appResp, heartbeat, preVote, preVoteResp, snap, vote, voteResp } = MessageType;
const voters = [1n, 2n, 3n];
const entry = (index: number, term: number) => ({
  index,
  term,
  type: 0 as const,
  data: Buffer.of(1),
});
const snapshotAt = (index: number, term: number, confState = configOf(voters)) => ({
  snapshot: { metadata: { index, term, confState }, data: Buffer.alloc(4) },
});

/** Returns member 1 of three, whose log ends with the committed entry 1 of term 1. */
function setUp(settings: MemberSettings = {}) {
  const events = { handledReady() {}, applied() {}, mayRead() {} };
  const member = new TestMember(1n, configOf(voters), settings, events, 1);
  const { raft } = member;
  const receive = (type: MessageType, from: bigint, term: number, fields: Partial<Message> = {}) =>
    raft.step({ ...makeMessage(type, 1n, from, term), index: 1, logTerm: 1, ...fields });
  const flush = () => [...member.handleReady(), ...member.writeNext()];
  return { member, raft, receive, flush };
}

describe("durability", () => {
  it("a new term, a vote and an entry each require a sync, but a commit does not", () => {
    const { raft, receive } = setUp();
    receive(vote, 2n, 2, { index: 0 });
    expect(raft.ready()).toMatchObject({ mustSync: true, hardState: { term: 2, vote: 0n } });
    receive(vote, 3n, 2);
    expect(raft.ready()).toMatchObject({ mustSync: true, hardState: { term: 2, vote: 3n } });
    receive(app, 3n, 2, { entries: [entry(2, 2)] });
    expect(raft.ready()).toMatchObject({ mustSync: true, hardState: undefined });
    receive(heartbeat, 3n, 2, { commit: 2 });
    expect(raft.ready()).toMatchObject({ mustSync: false, hardState: { commit: 2 } });
  });

  it.each([false, true])(
    "votes and acknowledgements wait for the disk (early requests: %s)",
    (isEarly) => {
      const { member, receive } = setUp({ voteRequestsBeforeDisk: isEarly });
      receive(preVote, 2n, 2);
      receive(vote, 2n, 2);
      receive(app, 2n, 2, { entries: [entry(2, 2)] });
      expect(member.handleReady()).toEqual([]);
      expect(member.writeNext().map(({ type }) => type)).toEqual([preVoteResp, voteResp, appResp]);
      expect(member.disk.initialState().hardState).toEqual({ term: 2, vote: 2n, commit: 1 });
    },
  );

  it("a new term is written even if no message waits for it", () => {
    const { member, raft, receive, flush } = setUp();
    receive(appResp, 2n, 5);
    expect(raft.hasReady()).toBe(true);
    flush();
    expect(member.disk.initialState().hardState.term).toBe(5);
  });

  it("an entry that was replaced and came back is applied only after its last write", () => {
    const { member, raft, receive } = setUp();
    for (const term of [2, 3, 4]) {
      receive(app, 2n, term, {
        entries: [entry(2, term === 3 ? 3 : 2)],
        commit: term === 4 ? 2 : 1,
      });
      member.handleReady();
    }
    for (const expected of [[], [], [entry(2, 2)]]) {
      member.writeNext();
      expect(raft.ready().committedEntries).toEqual(expected);
    }
  });
});

describe("votes", () => {
  it("a candidate keeps its own vote after it has lost", () => {
    const { raft, receive, flush } = setUp();
    raft.campaign();
    for (const from of [2n, 3n]) receive(voteResp, from, 2, { reject: true });
    expect(raft.role).toBe("follower");
    receive(vote, 2n, 2);
    expect(flush().at(-1)).toMatchObject({ type: voteResp, reject: true });
  });

  it("pre-votes and votes of an earlier round do not count", () => {
    const { raft, receive, flush } = setUp({ preVote: true });
    raft.campaign();
    flush();
    receive(voteResp, 2n, 1);
    expect(raft.role).toBe("preCandidate");
    receive(preVoteResp, 2n, 2);
    flush();
    receive(preVoteResp, 3n, 2);
    receive(voteResp, 3n, 1);
    expect(raft.role).toBe("candidate");
    receive(voteResp, 3n, 2);
    expect(raft.role).toBe("leader");
  });

  it("a pre-vote for a term in which the member has voted is rejected", () => {
    const { receive, flush } = setUp();
    receive(vote, 2n, 2);
    receive(preVote, 3n, 2);
    expect(flush().at(-1)).toMatchObject({ type: preVoteResp, reject: true });
  });

  it("granting a pre-vote does not replace the vote", () => {
    const { raft, receive } = setUp();
    receive(vote, 2n, 2);
    receive(preVote, 3n, 3);
    expect(raft.status()).toMatchObject({ term: 2, vote: 2n });
  });

  it.each([app, heartbeat, snap])(
    "a candidate follows the leader of its term (message %i)",
    (type) => {
      const { raft, receive, flush } = setUp();
      raft.campaign();
      flush();
      receive(type, 2n, 2, snapshotAt(5, 2));
      expect(raft.status()).toMatchObject({ role: "follower", leader: 2n, vote: 1n });
      expect(flush()).toMatchObject([{ to: 2n }]);
    },
  );
});

describe("a follower with uncommitted entries", () => {
  function follower() {
    const all = setUp();
    all.receive(app, 2n, 2, { entries: [entry(2, 2), entry(3, 2)] });
    all.flush();
    return all;
  }

  it.each([
    ["an empty append", app, { commit: 3 }, 1],
    ["an append below its commit index", app, { index: 0, logTerm: 0 }, 1],
    ["a stale snapshot", snap, snapshotAt(1, 1), 1],
    ["a snapshot that its log covers", snap, snapshotAt(2, 2), 2],
    ["a snapshot of other members", snap, snapshotAt(9, 3, configOf([2n, 3n])), 1],
  ])(
    "keeps them after %s, and acknowledges only what is known to match",
    (_, type, fields, index) => {
      const { raft, receive, flush } = follower();
      receive(type, 3n, 3, fields);
      expect(flush()).toMatchObject([{ type: appResp, index, reject: false }]);
      expect([raft.commit, raft.lastIndex]).toEqual([index, 3]);
    },
  );

  it.each([
    [3, 3],
    [2, 4],
  ])("ignores an append of the entries %i and %i after entry 1", (first, last) => {
    const { receive, flush } = follower();
    receive(app, 3n, 3, { entries: [entry(first, 3), entry(last, 3)] });
    expect(flush()).toEqual([]);
  });

  it("replaces them and its configuration with a snapshot, and does not campaign meanwhile", () => {
    const { raft, receive } = follower();
    receive(app, 2n, 2, { index: 3, logTerm: 2, entries: [entry(4, 2)] });
    receive(snap, 3n, 3, snapshotAt(2, 3, configOf([1n, 3n, 4n])));
    raft.campaign();
    expect(raft.status()).toMatchObject({ role: "follower", commit: 2, lastIndex: 2 });
    expect(raft.confState.voters).toEqual([1n, 3n, 4n]);
  });

  it("writes a second snapshot that arrives while the first is being written", () => {
    const { member, receive, flush } = follower();
    receive(snap, 3n, 3, snapshotAt(5, 3));
    member.handleReady();
    receive(snap, 3n, 3, snapshotAt(9, 3));
    member.writeNext();
    expect(flush()).toMatchObject([{ type: appResp, index: 9 }]);
    expect(member.disk.lastIndex()).toBe(9);
  });
});

describe("a leader", () => {
  function leader() {
    const all = setUp();
    all.raft.campaign();
    all.flush();
    all.receive(voteResp, 2n, 2);
    all.flush();
    const commit = (index: number) => {
      all.receive(appResp, 2n, 2, { index });
      all.flush();
      all.member.applyNext();
    };
    commit(2);
    return { ...all, commit };
  }

  it("accepts no second configuration change until one in the middle of a batch is applied", () => {
    const { raft, flush, commit } = leader();
    const add = (nodeId: bigint) => ({
      type: EntryType.confChange,
      data: ConfChange.encode({ type: 0, nodeId }).finish(),
    });
    raft.propose([entry(3, 2), add(4n), entry(5, 2)]);
    flush();
    commit(3);
    raft.propose([add(5n)]);
    expect(raft.ready().entries).toMatchObject([{ index: 6, type: EntryType.normal }]);
  });

  it("sends no appends once it has been deposed, or to an unknown member", () => {
    const { raft, receive, flush } = leader();
    raft.sendAppends(9n);
    receive(app, 3n, 3, { index: 2, logTerm: 2, entries: [entry(3, 3)] });
    raft.sendAppends(2n);
    expect(flush()).toMatchObject([{ type: appResp }]);
  });

  it("probes a follower that was reported unreachable", () => {
    const { raft } = leader();
    const state = () => raft.status().progress[1]?.state;
    expect(state()).toBe("replicate");
    raft.reportUnreachable(2n);
    expect(state()).toBe("probe");
  });
});

it("storage knows the term of both compacted and retained entries", () => {
  const { member, receive, flush } = setUp();
  receive(app, 2n, 4, { entries: [entry(2, 2), entry(3, 3), entry(4, 4)] });
  flush();
  member.disk.compact(3);
  expect([2, 3, 4, 5].map((index) => member.disk.pastTerm(index))).toEqual([2, 3, 4, undefined]);
});
