// Checks when a simulated member goes out of service and, above all, when it must not.
// client-view/ checks what its clients notice.

import { afterEach, describe, expect, it, vi } from "vitest";
import { silentLogger } from "../src/base/log/logger.ts";
import { systemError } from "../src/io/testing/memory-disk.ts";
import { MaintenanceService } from "../src/store/api/admin/maintenance-service.ts";
import { CommandField } from "../src/store/member/apply/command-field.ts";
import type { ReplicaDependencies } from "../src/store/member/replica/replica-options.ts";
import {
  grantCommand,
  proposeAsClient,
  putCommand,
} from "../src/store/member/testing/member-world.ts";
import { type Message, MessageType } from "../src/store/raft/message.ts";
import { EtcdErrors, outOfService, toStatusError } from "../src/wire/errors.ts";
import { cutLinks, fillDisk, heal } from "./client-view/member-faults.ts";
import type { Machine, MachineOptions } from "./machine.ts";
import { ScriptedCluster } from "./scripted-cluster.ts";

const goCall = { headers: ["user-agent", "grpc-go/1.79", "client-api-version", "3.7"] };

let cluster: ScriptedCluster;
/** Each change of a member's fault. */
let changes: string[];

afterEach(() => cluster.stop());

const replicaOf = (machine: Machine) => machine.replica as NonNullable<Machine["replica"]>;
const faultOf = (machine: Machine) => replicaOf(machine).service.fault;
const faults = () => cluster.machines.map(faultOf).filter(Boolean);
const hasKey = (machine: Machine, key: string) =>
  Boolean(replicaOf(machine).store.viewCurrent(key));

async function start(size = 3, options: Partial<MachineOptions> = {}) {
  cluster = new ScriptedCluster(size, 1, { strictReconfigCheck: true, ...options });
  cluster.peers.falseAlarmChance = 0;
  changes = [];
  const machines = await cluster.start();
  for (const { service } of machines.map(replicaOf)) {
    let last: string | undefined;
    service.subscribe(() => {
      if (service.fault !== last) changes.push(service.fault ?? "none");
      last = service.fault;
    });
  }
  await cluster.pass(500);
  return machines as [Machine, Machine, Machine, ...Machine[]];
}

function startPut(machine: Machine, key = "key", bytes = 1): Promise<string> {
  return replicaOf(machine)
    .proposeAsync(...putCommand(key, "v".repeat(bytes)), undefined, goCall)
    .then(
      () => "ok",
      (error: Error) => error.message,
    );
}

async function put(...args: Parameters<typeof startPut>) {
  const outcomes: string[] = [];
  void startPut(...args).then((outcome) => outcomes.push(outcome));
  await cluster.pass(8000, () => outcomes.length > 0);
  return outcomes[0];
}

async function writeFor(ms: number, machine: Machine) {
  for (let passedMs = 0; passedMs < ms; passedMs += 250) {
    void startPut(machine);
    await cluster.pass(250);
  }
}

function failFlushes({ disk }: Machine) {
  disk.fault = (operation, path) =>
    operation === "write" && !path.includes("/wal") ? systemError("EIO", path) : undefined;
}

function delayMessages(ms: number, isLate: (message: Message) => boolean = () => true) {
  const nameOf = (id: bigint) =>
    cluster.machines.find(({ memberId }) => memberId === id)?.name ?? "";
  cluster.peers.filter = (message) => {
    if (!isLate(message)) return message;
    const transport = cluster.peers.transportOf(nameOf(message.to));
    cluster.queue.schedule(ms, () => transport?.receive([message], nameOf(message.from)));
    return undefined;
  };
}

describe("a member stays in service", () => {
  it("if it is alone and its disk is full", async () => {
    const [only] = await start(1);
    fillDisk(only);
    expect(await put(only)).toBe(EtcdErrors.noSpace.message);
    await writeFor(3000, only);
    expect(changes).toEqual([]);
  });

  it.each([
    [1200, 1200],
    [3000, 3000],
    [1000, 2500],
  ])("if all disks take %i to %i ms", async (minMs, maxMs) => {
    const [, via] = await start();
    for (const { speed } of cluster.machines) Object.assign(speed, { minMs, maxMs });
    await writeFor(30_000, via);
    expect(changes).toEqual([]);
  });

  it("if all disks pause and resume", async () => {
    const [, via] = await start();
    for (const { speed } of cluster.machines) speed.hungPath = "/";
    await writeFor(12_000, via);
    for (const machine of cluster.machines) heal(machine, cluster);
    await writeFor(3000, via);
    expect(changes).toEqual([]);
  });

  it.each([600, 900])("once it has learned that all links take %i ms", async (ms) => {
    const [, via] = await start();
    // A sudden change would cost the leader its quorum.
    for (let step = 1; step <= 6; step++) {
      delayMessages((step * ms) / 6);
      await cluster.pass(1000);
    }
    await writeFor(10_000, via);
    changes = [];
    await writeFor(15_000, via);
    expect([changes, faults(), await put(via)]).toEqual([[], [], "ok"]);
  });

  it("if no member can flush", async () => {
    const [, via] = await start(3, { flushBytes: 4096 });
    for (const machine of cluster.machines) failFlushes(machine);
    await put(via, "large", 200_000);
    await cluster.pass(1000);
    expect([faults(), await put(via)]).toEqual([[], EtcdErrors.tooManyRequests.message]);
  });

  it.each([0, 1])("if the others have exited (survivor %i)", async (at) => {
    const survivor = (await start())[at] as Machine;
    for (const machine of cluster.machines) if (machine !== survivor) machine.crash(false);
    await writeFor(10_000, survivor);
    for (const machine of cluster.machines) machine.start();
    await writeFor(5000, survivor);
    expect(changes).toEqual([]);
  });

  it.each([0, 1])("through a pause of its own or another process (member %i)", async (at) => {
    const machines = await start();
    machines[at]?.life.pause();
    await writeFor(6000, machines[2]);
    machines[at]?.life.resume();
    await writeFor(3000, machines[2]);
    expect(changes).toEqual([]);
  });
});

describe("a nearly full member", () => {
  it("gives up the leadership, and passes writes on until a quorum lacks space", async () => {
    const [first, second] = await start();
    first.speed.freeBytes = 0;
    await writeFor(2000, second);
    expect([faultOf(first), cluster.leader === first, await put(first)]).toEqual([
      "full",
      false,
      "ok",
    ]);
    second.speed.freeBytes = 0;
    await writeFor(2500, first);
    expect([faultOf(first), faultOf(second)]).toEqual([undefined, undefined]);
    expect(await put(first)).toBe(EtcdErrors.noSpace.message);
  });

  it("returns to service at once if another member exits", async () => {
    const [leader, full, third] = await start();
    full.speed.freeBytes = 0;
    await writeFor(2000, leader);
    third.crash(false);
    await cluster.pass(400);
    expect(changes).toEqual(["full", "none"]);
  });

  it("passes writes on while another member restarts", async () => {
    const [leader, full, third] = await start();
    full.speed.freeBytes = 0;
    await writeFor(2000, leader);
    third.crash(false);
    const outcomes = new Set<string | undefined>();
    for (let round = 0; round < 200; round++) {
      if (round === 100) third.start();
      outcomes.add(await put(full));
      await cluster.pass(30);
    }
    expect([...outcomes]).toEqual(["ok"]);
  });

  it("refuses writes if another member has exited and the last one is full too", async () => {
    const [leader, full, third] = await start();
    full.speed.freeBytes = leader.speed.freeBytes = 0;
    third.crash(false);
    await writeFor(3000, leader);
    expect(await put(full)).toBe(EtcdErrors.noSpace.message);
  });

  it.each(["leader", "full"] as const)(
    "can be removed through the %s member, but the cluster cannot be made to depend on it",
    async (via) => {
      const [leader, full, well] = await start();
      full.speed.freeBytes = 0;
      await writeFor(6000, leader);
      const { reconfigurer } = replicaOf({ leader, full }[via]);
      const errors: string[] = [];
      for (const call of [
        () => replicaOf(leader).reconfigurer.moveLeader(full.memberId),
        () => reconfigurer.removeMember(well.memberId),
        () => reconfigurer.addMember(["http://new:2380"], true),
        () => reconfigurer.removeMember(full.memberId),
      ]) {
        call().catch((error: Error) => errors.push(error.message));
        await cluster.pass(100);
      }
      const { badLeaderTransferee, unhealthy } = EtcdErrors;
      expect(errors.slice(0, 2)).toEqual([badLeaderTransferee.message, unhealthy.message]);
      const members = replicaOf(leader).members();
      expect(members.map(({ name }) => name).sort()).toEqual(["", leader.name, well.name].sort());
    },
  );

  it("passes on no more than its peers have room for", async () => {
    const [leader, full] = await start();
    for (const { speed } of cluster.machines) speed.freeBytes = 4_000_000;
    full.speed.freeBytes = 0;
    await writeFor(2500, leader);
    const puts = Promise.all(Array.from({ length: 100 }, () => startPut(full, "key", 50_000)));
    await cluster.pass(500);
    const outcomes = await puts;
    expect(new Set(outcomes)).toEqual(new Set(["ok", outOfService.message]));
    expect(outcomes.filter((outcome) => outcome === "ok").length).toBeLessThan(10);
  });

  it("passes writes on although it compacts when full", async () => {
    const [leader, full] = await start(3, { compactsWhenFull: true });
    proposeAsClient(replicaOf(full), CommandField.put);
    full.speed.freeBytes = 0;
    await writeFor(2000, leader);
    expect(await put(full)).toBe("ok");
    leader.speed.freeBytes = 0;
    await cluster.pass(2500);
    expect(await put(full)).toBe(EtcdErrors.noSpace.message);
  });

  it("sends writes away if its peers do not report their space", async () => {
    const [leader, full] = await start();
    cluster.peers.takesForwards = () => false;
    full.speed.freeBytes = 0;
    await writeFor(2000, leader);
    expect([faultOf(full), await put(full)]).toEqual(["full", outOfService.message]);
  });
});

it.each([0, 1])(
  "a write that a full WAL refuses is answered, and survives (member %i)",
  async (at) => {
    const sick = (await start())[at] as Machine;
    fillDisk(sick);
    const { fault } = sick.disk;
    sick.disk.fault = (operation, path) =>
      path.includes("/wal") ? fault(operation, path) : undefined;
    expect([await put(sick, "first"), await put(sick, "second")]).toEqual([
      "ok",
      outOfService.message,
    ]);
    await cluster.pass(5000);
    const { store, repairParts } = replicaOf(sick);
    expect(store.consistentIndex).toBeLessThanOrEqual(repairParts.raw.stableIndex);
    for (const machine of cluster.machines) machine.crash(true);
    for (const machine of cluster.machines) heal(machine, cluster);
    expect(await cluster.pass(10_000, () => sick.replica?.isReady === true)).toBe(true);
    expect([hasKey(sick, "first"), hasKey(sick, "second")]).toEqual([true, false]);
  },
);

it.each([
  ["fail", failFlushes],
  ["hang", ({ speed }: Machine) => void Object.assign(speed, { hungPath: "/member/db" })],
])("a member sends writes away once flushes that %s have used up its memory", async (_, inject) => {
  const [leader, sick] = await start(3, { flushBytes: 4096 });
  inject(sick);
  for (let i = 0; i < 20; i++) {
    await put(leader, `key${i}`, 10_000);
    await cluster.pass(250);
  }
  expect([changes, await put(sick)]).toEqual([["unflushed"], outOfService.message]);
  heal(sick, cluster);
  await cluster.pass(7000);
  expect([changes, await put(sick)]).toEqual([["unflushed", "none"], "ok"]);
});

it("a leader whose flushes fail gives up the leadership", async () => {
  const [sick, other] = await start(3, { flushBytes: 4096 });
  failFlushes(sick);
  await put(other, "large", 200_000);
  await cluster.pass(1000);
  expect([faultOf(sick), cluster.leader === sick]).toEqual(["unflushed", false]);
});

it("a follower that gets heartbeats but no entries is far behind", async () => {
  const [leader, sick] = await start();
  cluster.peers.filter = (message) =>
    message.type === MessageType.app && message.to === sick.memberId ? undefined : message;
  await put(leader);
  expect(await cluster.pass(2500, () => faultOf(sick) === "behind")).toBe(true);
});

it("both members of a minority notice that they are cut off, although they are idle", async () => {
  const [leader, follower, ...others] = await start(5);
  for (const machine of [leader, follower]) cutLinks(cluster, machine, others);
  await cluster.pass(2500);
  expect([leader, follower].map(faultOf)).toEqual(["cutOff", "cutOff"]);
  expect(changes).toHaveLength(2);
  const startedMs = cluster.queue.nowMs;
  expect(await put(follower)).toBe(outOfService.message);
  expect(100 * (cluster.queue.nowMs - startedMs)).toBeGreaterThan(6999);
});

it("a disk that hangs again and again changes the state only once", async () => {
  const [leader, sick] = await start();
  for (let round = 0; round < 5; round++) {
    sick.speed.hungPath = "/";
    await writeFor(2500, leader);
    expect(await put(sick)).toBe(outOfService.message);
    heal(sick, cluster);
    await writeFor(1000, leader);
    expect(await put(sick)).toBe("ok");
  }
  expect(changes).not.toContain("none");
  await cluster.pass(5000);
  expect(faultOf(sick)).toBeUndefined();
});

it("a member that is far behind does not return because it has stopped hearing from a peer", async () => {
  const [leader, sick, third] = await start();
  cluster.peers.filter = (message) =>
    message.type === MessageType.app && message.to === sick.memberId ? undefined : message;
  await writeFor(3000, leader);
  cutLinks(cluster, sick, [third]);
  await writeFor(5000, leader);
  expect([changes, await put(sick)]).toEqual([["behind"], outOfService.message]);
});

it("an operator can remove a hung member, but cannot make the cluster depend on it", async () => {
  const [leader, sick, well] = await start();
  const { reconfigurer } = replicaOf(leader);
  const maintenance = new MaintenanceService(replicaOf(sick), silentLogger);
  sick.speed.hungPath = "/";
  await writeFor(6000, leader);
  const errors: string[] = [];
  for (const call of [
    () => reconfigurer.moveLeader(sick.memberId),
    () => reconfigurer.removeMember(well.memberId),
    () => reconfigurer.addMember(["http://new:2380"], false),
    async () => maintenance.defragment({}, undefined as never),
    () => reconfigurer.removeMember(sick.memberId),
  ]) {
    const before = errors.length;
    call().catch((error: Error) => errors.push(error.message));
    await cluster.pass(8000, () => errors.length > before);
  }
  const { badLeaderTransferee, unhealthy } = EtcdErrors;
  const refusals = [badLeaderTransferee, unhealthy, unhealthy].map(({ message }) => message);
  expect(errors).toEqual([...refusals, expect.stringContaining("disk is hung")]);
  expect([replicaOf(leader).members().length, await put(leader)]).toEqual([2, "ok"]);
});

it("a lease query that a short partition has lost is sent again", async () => {
  const [leader, follower] = await start();
  void replicaOf(leader).proposeAsync(...grantCommand(1n, 60));
  await cluster.pass(100);
  cutLinks(cluster, follower, [leader]);
  const answers: unknown[] = [];
  void replicaOf(follower)
    .leaseCalls.times(1n, false)
    .then((times) => answers.push(times));
  await cluster.pass(300);
  heal(follower, cluster);
  await cluster.pass(2000);
  expect(answers).toMatchObject([{ grantedTtl: 60 }]);
});

it("a slow lease query is answered although its copies fail", async () => {
  const [, follower] = await start();
  const { repairParts, leaseCalls } = replicaOf(follower);
  const times = { ttl: 50, grantedTtl: 60 } as never;
  vi.spyOn((repairParts as ReplicaDependencies).calls, "leaseTimes")
    .mockRejectedValue(toStatusError(EtcdErrors.noLeader))
    .mockReturnValueOnce(
      new Promise((resolve) => cluster.queue.schedule(4000, () => resolve(times))),
    );
  const answer = leaseCalls.times(1n, false).catch(String);
  await cluster.pass(8000);
  expect(await answer).toBe(times);
});

it.each([0, 2])("a hung member relies on one that has just recovered (member %i)", async (at) => {
  const machines = await start();
  const [first, second] = [machines[1], machines[at] as Machine];
  first.speed.hungPath = "/";
  await writeFor(8000, second);
  heal(first, cluster);
  await writeFor(1000, second);
  second.speed.hungPath = "/";
  await writeFor(2250, first);
  expect([await put(second), await put(first)]).toEqual([outOfService.message, "ok"]);
});

describe("a slow follower serves", () => {
  /** Returns the outcomes of a put every 250 ms. */
  async function outcomesFor(ms: number, machine: Machine) {
    const puts: Promise<string>[] = [];
    for (; puts.length < ms / 250; await cluster.pass(250)) puts.push(startPut(machine));
    await cluster.pass(8000);
    return [...new Set(await Promise.all(puts))];
  }

  it("a read that it can answer only after the request timeout", async () => {
    const [leader, slow] = await start();
    delayMessages(10_000, ({ to, type }) => to === slow.memberId && type === MessageType.app);
    await put(leader);
    const read = replicaOf(slow)
      .readIndexAsync()
      .then(() => hasKey(slow, "key"), String);
    await cluster.pass(11_000);
    expect(await read).toBe(true);
  });

  it("from the start if its round trips take 1.2 s", async () => {
    const [, slow] = await start();
    delayMessages(600, ({ to, from }) => [to, from].includes(slow.memberId));
    expect(await outcomesFor(10_000, slow)).toEqual(["ok"]);
  });

  it.each(["to", "from"] as const)(
    "once it knows that messages %s it are 2.5 s late",
    async (side) => {
      const [, slow] = await start();
      delayMessages(2500, (message) => message[side] === slow.memberId);
      await writeFor(5000, slow);
      await cluster.pass(20_000);
      expect(await outcomesFor(10_000, slow)).toEqual(["ok"]);
    },
  );

  it.each([1000, 2000, 3000])("once it knows that its disk takes %i ms", async (ms) => {
    const [, slow] = await start(3, { flushDelayMs: 10_000 });
    Object.assign(slow.speed, { minMs: ms, maxMs: ms });
    await writeFor(3 * ms, slow);
    expect(await outcomesFor(15_000, slow)).toEqual(["ok"]);
  });

  it.each(["to", "from"] as const)(
    "unless messages %s it miss the request timeout",
    async (side) => {
      const [leader, sick] = await start();
      delayMessages(8000, (message) => message[side] === sick.memberId);
      await writeFor(3000, sick);
      expect(await outcomesFor(15_000, sick)).toEqual([outOfService.message]);
      expect([await put(leader), changes]).toEqual(["ok", ["cutOff"]]);
      cluster.peers.filter = (message) => message;
      await writeFor(15_000, sick);
      expect(faultOf(sick)).toBeUndefined();
    },
  );
});
