// Places faults where each step of docs/internals/exactly-once.md matters. A scenario that names bugs
// also runs with each of them, and must then fail.

import { describe, expect, onTestFinished, test } from "vitest";
import { type Client, compare, op, prefix } from "../../src/client/index.ts";
import { parseLimits } from "../../src/store/config/limits-file.ts";
import { MessageType } from "../../src/store/raft/message.ts";
import type { MachineOptions } from "../machine.ts";
import { sequenceBugs } from "../planted/sequence-bugs.ts";
import { ScriptedWorld } from "./scripted-world.ts";
import { enableUsers, users } from "./users.ts";

type Setup = { bugs?: (keyof typeof sequenceBugs)[]; size?: number } & Partial<MachineOptions>;

function scenario(name: string, setup: Setup, run: (world: ScriptedWorld) => Promise<void>) {
  const { bugs = [], size = 3, ...options } = setup;
  const play = async () => {
    await using world = await ScriptedWorld.start(size, options);
    await run(world);
  };
  test(name, play);
  test.each(bugs)(`${name}, but not if %s`, async (bug) => {
    onTestFinished(sequenceBugs[bug]());
    await expect(play()).rejects.toMatchObject({ name: "AssertionError", showDiff: true });
  });
}

const replies = { holds: "replies" } as const;
const requests = { holds: "requests" } as const;
const snapshots = { snapshotCount: 5, snapshotCatchupEntries: 2, flushDelayMs: 10 };
const times = <Item>(length: number, make: (at: number) => Item) =>
  Array.from({ length }, (_, at) => make(at));

async function expectVersion(world: ScriptedWorld, version: number | undefined, key = "k") {
  const reader = await world.connect("reader", [world.cluster.leader!]);
  expect((await world.run(reader.get(key)))?.version).toBe(version);
}

async function fillLog(world: ScriptedWorld, client: Client) {
  for (let at = 0; at < 40; at++) await world.run(client.put(`filler/${at}`, "1"));
  await world.cluster.pass(500);
}

/** Starts eight more sequences on the host "c". The old leader would still know those of its term. */
async function evictClient(world: ScriptedWorld) {
  for (let at = 0; at < 8; at++)
    await world.run((await world.connect("c", world.machines)).put("other", "1"));
  await world.moveLeader(world.machines[1]);
}

describe("a new key with a TTL", () => {
  scenario(
    "is sent without waiting for its lease, and survives the loss of both replies",
    {},
    async (world) => {
      const [leader, follower] = world.machines;
      const client = await world.connect("c", [follower]);
      const other = await world.connect("other", [leader]);
      const put = () => client.put("k", "1", { ttlMs: 30_000 });
      await world.interrupt("c", replies, put, async () =>
        expect(await world.run(other.get("k"))).toBeDefined(),
      );
      await expectVersion(world, 1);
      expect((await world.run(other.leases.list())).ids).toEqual([
        (await world.run(other.get("k")))?.lease,
      ]);
      await world.cluster.pass(32_000);
      await expectVersion(world, undefined);
    },
  );

  scenario(
    "is written in its place although the put that shares its lease is cancelled",
    {},
    async (world) => {
      const client = await world.connect("c", world.machines);
      const abort = new AbortController();
      client
        .put("other", "0", { ttlMs: 30_000, sharesLease: true, signal: abort.signal })
        .catch(() => {});
      const puts = [
        client.put("k", "1", { ttlMs: 30_000, sharesLease: true }),
        client.put("k", "2"),
      ];
      abort.abort();
      await world.run(Promise.all(puts));
      await expectVersion(world, 2);
    },
  );

  scenario("fails with the reason for which its lease was refused", {}, async (world) => {
    const client = await world.connect("c", world.machines);
    // A client's first keys with a long TTL wait for a read.
    for (let at = 0; at < 8; at++)
      await world.run(client.put(`first/${at}`, "1", { ttlMs: 90_000 }));
    const put = client.put("k", "1", { ttlMs: 1e15 });
    await expect(world.run(put)).rejects.toMatchObject({ reason: "leaseTTLTooLarge" });
    await expectVersion(world, undefined);
  });

  scenario("keeps its place before later writes under an older leader", {}, async (world) => {
    const [leader, follower] = world.machines;
    world.cluster.peers.takesForwards = (id) => id !== leader.memberId;
    await world.moveLeader(follower);
    await world.moveLeader(leader);
    const client = await world.connect("c", [follower]);
    const puts = times(20, (at) => [
      client.put(`k${at}`, "1", { ttlMs: 30_000 }),
      client.put(`k${at}`, "2"),
    ]);
    await world.run(Promise.all(puts.flat()));
    const { kvs } = await world.run(client.getAll(prefix("k")));
    expect(kvs.map(({ text, version }) => [text, version])).toEqual(times(20, () => ["2", 2]));
  });
});

describe("after a lost reply", () => {
  scenario("every kind of write gets its real result on another member", {}, async (world) => {
    const [leader, first, second] = world.machines;
    const client = await world.connect("c", [first, second]);
    const other = await world.connect("other", [leader]);
    // The other client changes the keys before each resend, so a second effect would show.
    const lose = <Result>(call: () => Promise<Result>) =>
      world.interrupt("c", replies, call, async () => {
        const { machine } = world.linkOf("c");
        world.network.refuses = (one) => one === machine;
        await world.run(other.put("k", "other"));
      });
    await world.run(client.put("k", "old"));
    expect(await lose(() => client.put("k", "new", { prevKv: true }))).toMatchObject({
      previous: { text: "old" },
    });
    expect(await lose(() => client.delete("k"))).toMatchObject({ deleted: 1 });
    const claim = client.txn().when(compare.missing("job/1")).do(op.put("job/1", "me"));
    expect(await lose(() => claim.do(op.getAll(prefix("job/"))).commit())).toMatchObject({
      succeeded: true,
      results: [{}, { count: 1 }],
    });
    expect(await lose(() => client.put("k", "1", { lease: 7n }))).toBe("leaseNotFound");
    await lose(() => client.lease({ ttlMs: 60_000 }));
    await lose(() => client.lease({ ttlMs: 60_000, id: 7n }));
    expect((await world.run(other.leases.list())).ids).toHaveLength(2);
    expect(await lose(() => client.leases.revoke(7n))).toHaveProperty("revision");
    expect((await world.run(other.get("k")))?.text).toBe("other");
  });

  scenario("a reply that is too large to keep is not applied again", {}, async (world) => {
    const client = await world.connect("c", world.machines);
    for (const name of "abc") await world.run(client.put(`big/${name}`, Buffer.alloc(900_000)));
    const txn = client.txn().do(op.put("k", "1"), op.getAll(prefix("big/")));
    expect(await world.interrupt("c", replies, () => txn.commit())).toBe("unavailable");
    await expectVersion(world, 1);
    for (const { replica } of world.machines) expect(replica?.sequences.bytes).toBeLessThan(8192);
  });

  scenario(
    "a lease is counted from its first copy, and replaced if it is over",
    {},
    async (world) => {
      const client = await world.connect("c", world.machines.slice(0, 1));
      const grant = () => client.lease({ ttlMs: 2000 });
      const lease = await world.interrupt("c", replies, grant, () => world.cluster.pass(3000));
      await world.cluster.pass(5000);
      expect(lease).toMatchObject({ held: true });
    },
  );

  scenario(
    "an unnumbered grant stays in flight on a member that is only slow",
    {},
    async (world) => {
      const [leader, slow, other] = world.machines;
      world.network.isCurrent = () => false;
      const client = await world.connect("c", [slow, other]);
      const observer = await world.connect("observer", [leader]);
      const { cluster } = world;
      world.linkOf("c").memberEnd.stalledUntilMs = cluster.queue.nowMs + 5000;
      const grant = client.lease({ ttlMs: 60_000 });
      await cluster.pass(100);
      const { ids } = await world.run(observer.leases.list());
      // The other member answers the client's probe, but the second copy never commits.
      cluster.peers.filter = (one) =>
        one.from === other.memberId && one.type !== MessageType.readIndex && one.entries?.length
          ? undefined
          : one;
      expect([(await world.run(grant)).id]).toEqual(ids);
    },
  );

  scenario("the reply comes although the limit is used up by then", {}, async (world) => {
    const rates = [{ prefix: "", "writes-per-second": 0.01, "write-burst": 1 }];
    world.network.limits = parseLimits({ rates }, "limits");
    const client = await world.connect("c", world.machines.slice(0, 1));
    expect(await world.interrupt("c", replies, () => client.put("k", "1"))).toHaveProperty(
      "revision",
    );
  });

  scenario("a restarted single member has the reply", { size: 1 }, async (world) => {
    const client = await world.connect("c", world.machines);
    const restart = () => world.restart(world.machines[0]);
    const result = await world.interrupt("c", replies, () => client.put("k", "1"), restart);
    expect(result).toHaveProperty("revision");
    await expectVersion(world, 1);
  });

  scenario(
    "a member that has flushed the write before its restart does not know the reply",
    { size: 1, flushDelayMs: 0 },
    async (world) => {
      const client = await world.connect("c", world.machines);
      const restart = () => world.cluster.pass(500).then(() => world.restart(world.machines[0]));
      const result = await world.interrupt("c", replies, () => client.put("k", "1"), restart);
      expect(result).toBe("unavailable");
      await world.run(client.put("next", "1"));
      await expectVersion(world, 1);
    },
  );

  scenario(
    "a new leader knows the entries that it has not applied",
    { bugs: ["a new leader does not read its log"] },
    async (world) => {
      const [leader, ...followers] = world.machines;
      const client = await world.connect("c", [leader, ...followers]);
      // The followers get the entry, but no leader can commit it until the copy has arrived.
      world.cluster.peers.filter = (one) => (one.type === MessageType.appResp ? undefined : one);
      const write = client.put("k", "1");
      await world.cluster.pass(50);
      world.crash(leader);
      await world.cluster.pass(900);
      world.cluster.peers.filter = (one) => one;
      await world.run(write);
      await expectVersion(world, 1);
    },
  );
});

describe("a late copy", () => {
  /** The first copy arrives 30 s after the call has succeeded, and after `meanwhile`. */
  async function expectHarmless(world: ScriptedWorld, meanwhile: () => Promise<unknown>) {
    const client = await world.connect("c", world.machines.slice(-1));
    const fault = { holds: "requests", heldMs: 30_000 } as const;
    expect(await world.interrupt("c", fault, () => client.put("k", "1"))).toHaveProperty(
      "revision",
    );
    await meanwhile();
    await world.cluster.pass(31_000);
    await expectVersion(world, 1);
  }

  scenario("is not applied", { bugs: ["the leader appends duplicates"] }, (world) =>
    expectHarmless(world, async () => {}),
  );

  scenario(
    "is not applied after its sequence was evicted",
    { bugs: ["the leader ignores the horizon"], maxSequenceTableBytes: 20_000 },
    (world) => expectHarmless(world, () => evictClient(world)),
  );

  scenario(
    "is not applied by a leader whose snapshot hides the write",
    { bugs: ["a snapshot keeps the table", "the leader ignores the horizon"], ...snapshots },
    async (world) => {
      const [leader, behind] = world.machines;
      const heal = world.isolate(behind);
      await expectHarmless(world, async () => {
        await fillLog(world, await world.connect("other", [leader]));
        heal();
        await world.cluster.pass(5000);
        expect(behind.replica?.metrics.snapshotsInstalled.value).toBe(1);
        await world.moveLeader(behind);
      });
    },
  );

  scenario(
    "is not applied by a leader of an earlier release",
    { bugs: ["a follower forwards numbers to an older leader"] },
    (world) =>
      expectHarmless(world, async () => {
        const [, older] = world.machines;
        world.cluster.peers.takesForwards = (id) => id !== older.memberId;
        await world.moveLeader(older);
      }),
  );
});

describe("a write that has not arrived", () => {
  scenario("moves with the client from a paused member", {}, async (world) => {
    const [leader, paused] = world.machines;
    const client = await world.connect("c", [paused, leader]);
    paused.life.pause();
    const writes = await world.run(Promise.all(times(20, (at) => client.put("k", `${at}`))));
    expect(writes.map(({ revision }) => revision)).toEqual(times(20, (at) => at + 2));
    paused.life.resume();
    await world.cluster.pass(1000);
    await expectVersion(world, 20);
  });

  scenario(
    "is applied by a single member that has restarted after a flush",
    { bugs: ["a starting member ignores its WAL"], size: 1, flushDelayMs: 0 },
    async (world) => {
      const client = await world.connect("c", world.machines);
      await world.run(client.put("earlier", "1"));
      await world.cluster.pass(500);
      const restart = () => world.restart(world.machines[0]);
      const result = await world.interrupt("c", requests, () => client.put("k", "1"), restart);
      expect(result).toEqual(expect.objectContaining({ revision: 3 }));
    },
  );

  scenario(
    "is not overtaken when its member gives it up",
    { bugs: ["the leader ignores gaps", "the client names no predecessor"] },
    async (world) => {
      const [leader, follower] = world.machines;
      const client = await world.connect("c", [follower], { timeoutMs: 30_000 });
      const heal = world.isolate(follower);
      const first = client.put("a", "1").catch(() => ({ revision: -1 }));
      await world.cluster.pass(100);
      // A follower that is cut off refuses new writes, so the second one is delayed on its way there.
      world.linkOf("c").clientEnd.stalledUntilMs = world.cluster.queue.nowMs + 9000;
      const second = client.put("b", "1");
      await world.cluster.pass(7500);
      heal();
      const revisions = (await world.run(Promise.all([first, second]))).map((one) => one.revision);
      expect([revisions, world.cluster.leader === leader]).toEqual([[2, 3], true]);
    },
  );
});

describe("where no member can know", () => {
  scenario(
    "a write is not repeated on a member of an earlier release",
    { bugs: ["the client repeats a write on an older member"] },
    async (world) => {
      const [leader, older] = world.machines;
      world.network.isCurrent = (machine) => machine !== older;
      const client = await world.connect("c", [leader, older]);
      world.network.refuses = (machine) => machine === leader;
      expect(await world.interrupt("c", replies, () => client.put("k", "1"))).toBe("unavailable");
      await world.run(client.put("next", "1"));
      world.network.refuses = () => false;
      await expectVersion(world, 1);
    },
  );

  scenario("a paused member can still answer its write", {}, async (world) => {
    const [leader, paused] = world.machines;
    world.network.isCurrent = (machine) => machine !== leader;
    const client = await world.connect("c", [paused, leader]);
    paused.life.pause();
    const write = client.put("k", "1");
    await world.cluster.pass(3000);
    await world.run(client.put("other", "1"));
    paused.life.resume();
    await world.run(write);
    await expectVersion(world, 1);
  });

  scenario(
    "writes keep their order under a leader of 0.5.0, and use numbers again later",
    {},
    async (world) => {
      const [leader, follower] = world.machines;
      world.cluster.peers.screensWrites = (id) => id !== leader.memberId;
      const client = await world.connect("c", [follower]);
      const writes = await world.run(Promise.all(times(20, (at) => client.put(`${at % 3}`, "1"))));
      expect(writes.map(({ revision }) => revision)).toEqual(times(20, (at) => at + 2));
      expect(follower.replica?.sequences.bytes).toBe(0);
      await world.moveLeader(follower);
      await world.cluster.pass(5000);
      expect(await world.interrupt("c", replies, () => client.put("k", "1"))).toHaveProperty(
        "revision",
      );
    },
  );

  scenario(
    "a forgotten client starts a new sequence, in the same order",
    { maxSequenceTableBytes: 20_000 },
    async (world) => {
      const client = await world.connect("c", world.machines, { retry: { attempts: 1 } });
      await world.run(client.put("k", "0"));
      await evictClient(world);
      const writes = await world.run(Promise.all(times(9, (at) => client.put(`${at % 2}`, "1"))));
      expect(writes.map(({ revision }) => revision)).toEqual(times(9, (at) => at + 11));
    },
  );

  scenario(
    "a write is not applied again if authentication is enabled meanwhile",
    {},
    async (world) => {
      const [leader, follower] = world.machines;
      const client = await world.connect("c", [follower], { auth: users[0]! });
      const administrator = await world.connect("administrator", [leader]);
      const enable = () => world.run(enableUsers(administrator));
      const result = await world.interrupt("c", replies, () => client.put("k", "1"), enable);
      expect(result).toHaveProperty("revision");
      await world.run(client.put("next", "1"));
      expect((await world.run(client.get("k")))?.version).toBe(1);
    },
  );
});

scenario("the answer to an earlier number does not settle a later one", {}, async (world) => {
  const [leader, paused, older] = world.machines;
  world.network.isCurrent = (machine) => machine !== older;
  world.network.refuses = (machine) => machine === older;
  const client = await world.connect("c", [paused, leader, older], { auth: users[0]! });
  await world.run(enableUsers(await world.connect("administrator", [leader])));
  // The log rejects the first number for its missing user. The reply to the next number is lost.
  paused.life.pause();
  const write = client.put("k", "1").catch(({ reason }) => reason);
  const revision = leader.replica!.store.currentRevision;
  await world.cluster.pass(5000, () => leader.replica!.store.currentRevision > revision);
  world.network.refuses = (machine) => machine !== older;
  world.linkOf("c").clientEnd.destroy(new Error("read ECONNRESET"));
  await world.cluster.pass(500);
  paused.life.resume();
  expect(await world.run(write)).toBe("unavailable");
  expect((await world.run(client.get("k")))?.version).toBe(1);
});

scenario("a write is not tried again while a later one is left in doubt", {}, async (world) => {
  const [leader, slow] = world.machines;
  const client = await world.connect("c", [slow, leader]);
  const expiring = { ttlMs: 50_000 };
  for (const value of ["1", "2"]) await world.run(client.put("k", value, expiring));
  const other = await world.connect("other", [leader]);
  await world.run(other.leases.revoke((await world.run(other.get("k")))!.lease));
  // The client moves to a member of 0.5.0. Only the first write's rejection arrives in time.
  world.network.isCurrent = () => false;
  const { memberEnd } = world.linkOf("c");
  const { nowMs } = world.cluster.queue;
  memberEnd.stalledUntilMs = nowMs + 3000;
  const first = client.put("k", "old", expiring).catch(({ reason }) => reason);
  await world.cluster.pass(50);
  memberEnd.stalledUntilMs = nowMs + 4500;
  await world.run(Promise.all([first, client.put("k", "new")]));
  expect((await world.run(client.get("k")))?.text).toBe("new");
});

scenario("writes keep their order while roles change", {}, async (world) => {
  const [leader, follower] = world.machines;
  await world.run(enableUsers(await world.connect("setup", [leader])));
  const root = await world.connect("root", [leader], { auth: { name: "root", password: "root" } });
  const client = await world.connect("c", [follower], { auth: users[0]! });
  const writes = [];
  for (let at = 0; at < 200; at++) {
    if (at % 100 === 20) void root.auth.roleAdd(`role ${at}`);
    writes.push(client.put(`k${at % 2}`, "1").then(({ revision }) => revision, String));
    await world.cluster.pass(at % 100 === 99 ? 1000 : 0.5);
  }
  expect(await world.run(Promise.all(writes))).toEqual(times(200, (at) => at + 2));
});

scenario("a lost refusal of a rate limit holds up no other write", {}, async (world) => {
  const rates = [{ prefix: "limited", "writes-per-second": 0.01, "write-burst": 1 }];
  world.network.limits = parseLimits({ rates }, "limits");
  const client = await world.connect("c", world.machines.slice(0, 1));
  await world.run(client.put("limited", "1"));
  const startMs = world.cluster.queue.nowMs;
  const put = () => client.put("limited", "2").catch(String);
  expect(await world.interrupt("c", replies, put)).toMatch(/may have taken effect.*limit reached/);
  await world.run(client.put("k", "1"));
  expect(world.cluster.queue.nowMs - startMs).toBeLessThan(1000);
});

scenario("a client over its rate limit sends each write once", {}, async (world) => {
  const rates = [{ prefix: "limited/", "writes-per-second": 0.01, "write-burst": 1 }];
  world.network.limits = parseLimits({ rates }, "limits");
  const client = await world.connect("c", world.machines.slice(1));
  let calls = 0;
  world.network.onCall = () => calls++;
  const writes = times(40, (at) => client.put(at % 2 ? `limited/${at}` : `free/${at}`, "1"));
  const results = await world.run(Promise.allSettled(writes));
  expect([calls, results.filter(({ status }) => status === "fulfilled").length]).toEqual([40, 21]);
});
