// Tests when a read may be served while the members are still applying committed entry 11.

import { expect, test } from "vitest";
import { ManualClock } from "../../../io/testing/manual-clock.ts";
import type { Message } from "../../raft/message.ts";
import { RequestIds } from "../apply/request-id.ts";
import { MemberMetrics } from "../metrics/member-metrics.ts";
import { AppliedPoll } from "./applied-poll.ts";
import { ReadRounds } from "./read-rounds.ts";

const confState = {
  voters: [1n, 2n],
  learners: [3n],
  votersOutgoing: [],
  learnersNext: [],
  autoLeave: false,
};

function openCluster({ learnersLogAtStart = 5, etcd = 0n } = {}) {
  const clock = new ManualClock();
  const sent: Message[] = [];
  const transport = {
    send: (messages: readonly Message[]) => sent.push(...messages),
    answersPolls: (id: bigint) => id !== etcd,
  };
  const open = (id: bigint, lastIndex: number) => {
    const ids = new RequestIds(id, 0);
    const reads = new ReadRounds(10, ids, new MemberMetrics());
    const raw = { id, lastIndex, confState };
    const applier = { index: 5, isIdle: false, unfinishedIndex: 11 };
    const poll = new AppliedPoll({ clock, raw, transport, applier, reads, ids });
    poll.isEnabled = true;
    applier.index = 10;
    raw.lastIndex = 11;
    return { raw, applier, reads, poll };
  };
  const members = [open(1n, 5), open(2n, 5), open(3n, learnersLogAtStart)] as const;
  const [poller, , learner] = members;
  const served: string[] = [];
  const read = (name = "read") => {
    poller.reads.add({ onReadable: () => served.push(name), fail() {} }, 0);
    poller.reads.confirm(poller.reads.nextRequest(0) as Uint8Array, 11);
    poller.poll.run();
  };
  const deliver = (messages = sent.splice(0)) => {
    for (const message of messages) members[Number(message.to) - 1]?.poll.handleMessage(message);
    poller.poll.run();
  };
  const roundTrip = () => {
    deliver();
    deliver();
    return served;
  };
  return { clock, sent, poller, learner, served, read, deliver, roundTrip };
}

test("serves a read ahead of an unapplied entry, using only a poll sent after the read began", () => {
  const { read, roundTrip } = openCluster();
  read("first");
  read("second");
  expect(roundTrip()).toEqual(["first"]);
  expect(roundTrip()).toEqual(["first", "second"]);
});

test("polls in parallel with ReadIndex, but still waits for the leader's confirmation", () => {
  const { poller, served, roundTrip } = openCluster();
  poller.reads.add({ onReadable: () => served.push("read"), fail() {} }, 0);
  const context = poller.reads.nextRequest(0) as Uint8Array;
  poller.poll.run();
  expect(roundTrip()).toEqual([]);
  poller.reads.confirm(context, 11);
  poller.poll.run();
  expect(served).toEqual(["read"]);
});

test("waits for the highest applied index, even if a learner reported it", () => {
  const { poller, read, roundTrip, learner } = openCluster();
  learner.applier.index = 11;
  read();
  expect(roundTrip()).toEqual([]);
  poller.applier.index = 11;
  expect(roundTrip()).toEqual(["read"]);
});

test("assumes that a restarted member had applied its whole log", () => {
  const { read, roundTrip } = openCluster({ learnersLogAtStart: 11 });
  read();
  expect(roundTrip()).toEqual([]);
});

test("requires an answer from every member, and counts a late answer only for earlier reads", () => {
  const { clock, sent, read, deliver, served } = openCluster();
  read("first");
  deliver();
  const late = sent.splice(1);
  deliver();
  clock.advance(500);
  read("second");
  deliver();
  const fresh = sent.splice(1);
  deliver();
  expect(served).toEqual([]);
  deliver(late);
  expect(served).toEqual(["first"]);
  deliver(fresh);
  expect(served).toEqual(["first", "second"]);
});

test("combines the answers to a poll and its repetition", () => {
  const { clock, sent, read, deliver, roundTrip } = openCluster();
  read();
  sent.pop();
  expect(roundTrip()).toEqual([]);
  clock.advance(500);
  deliver();
  sent.shift();
  expect(roundTrip()).toEqual(["read"]);
});

test("after a configuration change, discards the answers and waits for the whole log", () => {
  const { poller, read, roundTrip } = openCluster();
  read();
  poller.poll.onConfigChange(10);
  roundTrip();
  expect(roundTrip()).toEqual([]);
});

test("waits for the whole log of a member that has not applied the configuration change", () => {
  const { poller, learner, read, roundTrip } = openCluster();
  poller.raw.lastIndex = 10;
  poller.poll.onConfigChange(10);
  learner.applier.index = 9;
  read();
  expect(roundTrip()).toEqual([]);
});

test("sends no poll if a peer is etcd or the applier is idle", () => {
  const [mixed, idle] = [openCluster({ etcd: 2n }), openCluster()];
  idle.poller.applier.isIdle = true;
  for (const { read, sent, served } of [mixed, idle]) {
    read();
    expect([sent, served]).toEqual([[], []]);
  }
});

test.each(["is ready", "falls silent"])(
  "other members hold back an entry until the poller %s",
  (how) => {
    const { clock, poller, learner, read, roundTrip } = openCluster();
    read();
    roundTrip();
    expect([learner.poll.hasReadersBefore(11), learner.poll.hasReadersBefore(12)]).toEqual([
      true,
      false,
    ]);
    if (how === "is ready") poller.applier.unfinishedIndex = 0;
    else clock.advance(250);
    roundTrip();
    expect(learner.poll.hasReadersBefore(11)).toBe(false);
  },
);
