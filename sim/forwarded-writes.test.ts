// Injects one fault while writes are on their way to the leader. Each write must be applied once, in
// order, and without waiting for its timeout.

import { describe, expect, it, onTestFinished } from "vitest";
import { CommandField } from "../src/store/member/apply/command-field.ts";
import { type Message, MessageType } from "../src/store/raft/message.ts";
import { EtcdErrors } from "../src/wire/errors.ts";
import { PutRequest, PutResponse } from "../src/wire/generated/rpc.ts";
import { AppliedOnce } from "./checkers/applied-once.ts";
import type { Machine, MachineOptions } from "./machine.ts";
import {
  acceptLateCopies,
  appendDuplicates,
  repeatAfterSnapshots,
} from "./planted/forwarding-bugs.ts";
import { ScriptedCluster } from "./scripted-cluster.ts";

/** A put that is proposed at once. Its result is a revision or an error message. */
class Write {
  cancelled = false;
  result: number | string | undefined;

  constructor({ replica }: Machine, valueBytes = 1) {
    const fields = { key: Buffer.from("k"), value: Buffer.alloc(valueBytes) };
    const message = PutRequest.encode(PutRequest.fromPartial(fields)).finish();
    replica?.propose(CommandField.put, this, message, 0, message.length);
  }

  reply(source: Uint8Array, start: number, end: number): void {
    this.result = Number(PutResponse.decode(source.subarray(start, end)).header?.revision);
  }

  fail(_code: number, message: string): void {
    this.result = message;
  }
}

async function start(size = 3, options: Partial<MachineOptions> = {}) {
  const repeats: string[] = [];
  const checker = new AppliedOnce(({ text }) => repeats.push(text));
  const cluster = new ScriptedCluster(size, 1, { requestTimeoutMs: 7000, ...options });
  onTestFinished(() => cluster.stop());
  const [leader, ...followers] = await cluster.start();
  // After an exit of the leader, the follower with the lowest id campaigns first.
  followers.sort((a, b) => (a.memberId < b.memberId ? -1 : 1));
  for (const { replica } of cluster.machines)
    if (replica) checker.attach(replica.repairParts.stateMachine);
  await cluster.pass(100);

  /** Drops the matching messages until the next call, and collects them in the returned array. */
  const intercept = (matches: (message: Message) => boolean): Message[] => {
    const held: Message[] = [];
    cluster.peers.filter = (message) => (matches(message) ? void held.push(message) : message);
    return held;
  };
  return {
    cluster,
    leader,
    successor: followers[0],
    follower: followers.at(-1) as Machine,
    repeats,
    intercept,
    heal: () => intercept(() => false),
    isolate: ({ memberId }: Machine) =>
      intercept(({ from, to }) => from === memberId || to === memberId),
    deliver: (messages: Message[], from: Machine, to: Machine) =>
      cluster.peers.transportOf(to.name)?.receive(messages, from.name),
    async moveLeader(to: Machine) {
      void cluster.leader?.replica?.reconfigurer.moveLeader(to.memberId).catch(() => {});
      await cluster.pass(100);
    },
    /** Proposes writes 2 ms apart, without waiting for their results. */
    async pipeline(machine: Machine, count: number, valueBytes?: number) {
      const writes: Write[] = [];
      while (writes.length < count) {
        writes.push(new Write(machine, valueBytes));
        cluster.queue.schedule(2, () => {});
        await cluster.pass(2);
      }
      return writes;
    },
    /** Expects that the store's history consists of exactly these writes, at most `ms` from now. */
    async expectApplied(writes: Write[], ms: number) {
      await cluster.pass(ms, () => writes.every(({ result }) => result !== undefined));
      expect(writes.map(({ result }) => result)).toEqual(writes.map((_, at) => at + 2));
      await cluster.pass(500);
      const revisions = cluster.machines.map(({ replica }) => replica?.store.currentRevision ?? 0);
      expect(Math.max(...revisions)).toBe(writes.length + 1);
    },
  };
}

const isForward = ({ type }: Message) => type === MessageType.forward;

describe("after a leader change", () => {
  it.each(["follower", "successor"] as const)(
    "the %s loses no write to a killed leader",
    async (role) => {
      const world = await start();
      const before = await world.pipeline(world[role], 10);
      world.leader.crash(false);
      await world.expectApplied([...before, ...(await world.pipeline(world[role], 100))], 100);
    },
  );

  it("a follower does not lose its first write of a term to a leader that has just exited", async () => {
    const { leader, follower, successor, moveLeader, pipeline, expectApplied } = await start();
    await moveLeader(successor);
    await moveLeader(leader);
    leader.crash(false);
    await expectApplied(await pipeline(follower, 5), 300);
  });

  it("a follower loses no write to a leader that stops gracefully", async () => {
    const { leader, follower, pipeline, expectApplied } = await start();
    void leader.close();
    await expectApplied(await pipeline(follower, 50), 100);
  });

  it("a paused leader does not pass on the writes that it reads when it resumes", async () => {
    const { leader, follower, pipeline, expectApplied } = await start();
    leader.life.pause();
    const writes = await pipeline(follower, 5);
    await expectApplied(writes, 2500);
    leader.life.resume();
    await expectApplied(writes, 0);
  });

  it("a follower loses no write to a partitioned leader, which later repeats its own", async () => {
    const { leader, follower, isolate, heal, pipeline, expectApplied } = await start();
    isolate(leader);
    const [own, forwarded] = [await pipeline(leader, 5), await pipeline(follower, 5)];
    await expectApplied(forwarded, 2500);
    heal();
    await expectApplied([...forwarded, ...own], 500);
  });

  it("a follower loses no write to a leader whose disk hangs", async () => {
    const { cluster, leader, follower, pipeline, expectApplied } = await start();
    Object.assign(leader.speed, { minMs: 60_000, maxMs: 60_000 });
    const writes: Write[] = [];
    while (leader.replica?.isLeader && writes.length < 2000)
      writes.push(...(await pipeline(follower, 10)));
    await expectApplied(writes, 300);
    expect(cluster.leader === leader).toBe(false);
  });

  it("writes survive the loss of two leaders in a row", async () => {
    const { cluster, follower, intercept, heal, pipeline, expectApplied } = await start(5);
    intercept(isForward);
    const writes: Write[] = [];
    for (let kills = 0; kills < 2; kills++) {
      writes.push(...(await pipeline(follower, 5)));
      cluster.leader?.crash(false);
      await cluster.pass(300);
    }
    heal();
    await expectApplied(writes, 300);
  });

  it("writes do not wait for the election timeout if the first pre-votes are ignored", async () => {
    const { cluster, leader, follower, intercept, heal, pipeline, expectApplied } = await start();
    intercept(({ type }) => type === MessageType.preVote);
    leader.crash(false);
    const writes = await pipeline(follower, 3);
    await cluster.pass(200);
    heal();
    await expectApplied(writes, 200);
  });

  it("a cancelled write is not repeated", async () => {
    const { leader, follower, pipeline, expectApplied } = await start();
    leader.crash(false);
    const [first, ...rest] = (await pipeline(follower, 3)) as [Write];
    first.cancelled = true;
    await expectApplied(rest, 300);
  });

  it("a plain proposal is not repeated, and does not delay later writes", async () => {
    const { cluster, leader, follower, pipeline, expectApplied } = await start();
    cluster.peers.takesForwards = (id) => id !== leader.memberId;
    await cluster.pass(200);
    leader.crash(false);
    const lost = new Write(follower);
    await cluster.pass(200);
    await expectApplied(await pipeline(follower, 3), 100);
    await cluster.pass(8000);
    expect(lost.result).toBe(EtcdErrors.timeoutDueToLeaderFail.message);
  });

  it("a lost write is repeated to a successor that takes only plain proposals", async () => {
    const { cluster, leader, follower, pipeline, expectApplied } = await start();
    cluster.peers.takesForwards = (id) => id === leader.memberId;
    leader.crash(false);
    await expectApplied(await pipeline(follower, 5), 300);
  });
});

describe("within one term", () => {
  it.each([1, 400_000])(
    "dropped writes of %i bytes are repeated before later ones",
    async (bytes) => {
      const { follower, intercept, heal, pipeline, expectApplied } = await start();
      intercept(isForward);
      const dropped = await pipeline(follower, 10, bytes);
      heal();
      await expectApplied([...dropped, ...(await pipeline(follower, 5))], 300);
    },
  );

  it("a cancelled write is skipped, and its late copy is ignored", async () => {
    const { leader, follower, intercept, heal, deliver, pipeline, expectApplied } = await start();
    const held = intercept(isForward);
    for (const write of await pipeline(follower, 1)) write.cancelled = true;
    heal();
    const later = await pipeline(follower, 3);
    await expectApplied(later, 300);
    deliver(held, follower, leader);
    await expectApplied(later, 0);
  });

  it("writes survive an aborted leadership transfer", async () => {
    const { successor, follower, intercept, moveLeader, pipeline, expectApplied } = await start();
    intercept(({ type }) => type === MessageType.timeoutNow);
    await moveLeader(successor);
    await expectApplied(await pipeline(follower, 5), 1300);
  });

  it("the leader tells a restarted follower's writes from its earlier ones", async () => {
    const { cluster, follower, pipeline, expectApplied } = await start();
    const before = await pipeline(follower, 5);
    await expectApplied(before, 100);
    follower.crash(false);
    follower.start();
    await cluster.pass(1000, () => follower.replica?.isReady === true);
    await expectApplied([...before, ...(await pipeline(follower, 5))], 100);
  });
});

describe.each([
  { title: "no write is applied twice", hasBug: false },
  { title: "the checker finds a planted repetition", hasBug: true },
])("$title", ({ hasBug }) => {
  it("if a message is duplicated", async () => {
    if (hasBug) onTestFinished(appendDuplicates());
    const { cluster, follower, pipeline, repeats } = await start();
    const { network } = cluster.peers;
    network.conditions = { ...network.conditions, duplicate: 1 };
    await pipeline(follower, 3);
    await cluster.pass(300);
    expect(repeats.length > 0).toBe(hasBug);
  });

  it.each(["follows", "leads again"])(
    "if a late copy reaches a former leader that %s",
    async (role) => {
      if (hasBug) onTestFinished(acceptLateCopies());
      const { cluster, leader, successor, follower, repeats, ...world } = await start();
      const held = world.intercept(
        (message) => isForward(message) && message.to === leader.memberId,
      );
      const writes = await world.pipeline(follower, 3);
      await world.moveLeader(successor);
      if (role === "leads again") await world.moveLeader(leader);
      world.deliver(held, follower, leader);
      await cluster.pass(300);
      expect(writes.map(({ result }) => result)).toEqual([2, 3, 4]);
      expect(repeats.length > 0).toBe(hasBug);
    },
  );

  it("if a snapshot hides its entry", async () => {
    if (hasBug) onTestFinished(repeatAfterSnapshots());
    const retention = {
      snapshotCount: 5,
      snapshotCatchupEntries: 2,
      flushDelayMs: 10,
    };
    const { cluster, successor, follower, repeats, ...world } = await start(3, retention);
    world.intercept(({ to }) => to === follower.memberId);
    await world.pipeline(follower, 50);
    await world.moveLeader(successor);
    await cluster.pass(500);
    world.heal();
    await cluster.pass(4000);
    expect(follower.replica?.metrics.snapshotsInstalled.value).toBeGreaterThan(0);
    expect(repeats.length > 0).toBe(hasBug);
  });
});
