import { X509Certificate } from "node:crypto";
import { expect, test, vi } from "vitest";
import { sweepStride } from "../../../../test/support/length.ts";
import { silentLogger } from "../../../base/log/logger.ts";
import { Status } from "../../../base/status.ts";
import { PortalError } from "../../../client/errors.ts";
import { ManualClock } from "../../../io/testing/manual-clock.ts";
import { keys } from "../../../scheduler/shared/model/keys.ts";
import { makeSelfSigned } from "../../../store/config/tls/self-signed.ts";
import { pinnedPath } from "../compat/release-0-3.ts";
import { accounts, certificatePath, settingsPath, setupFolder, trustedPath } from "../layout.ts";
import { dataPath, type Machine, ModelCluster } from "../testing/model-cluster.ts";
import { converge } from "./converge.ts";
import { followMembers } from "./follow-members.ts";
import { findServer, removeServer } from "./remove-server.ts";
import { readRoster } from "./roster.ts";

const names = ["one", "two", "three", "four"];
type Machines = [Machine, Machine, Machine, Machine];

async function startServers(count: number) {
  const cluster = await ModelCluster.start();
  const machines = names.map((name) => cluster.machine(name)) as Machines;
  await cluster.setUp(machines[0], { privateAddress: "10.0.0.1" });
  const join = await cluster.joinToken();
  for (const machine of machines.slice(1, count)) await cluster.setUp(machine, { join });
  const remove = (from: Machine, name: string) =>
    cluster.access(from, async (access) =>
      removeServer(access, findServer(await readRoster(access), name)?.id),
    );
  return {
    cluster,
    machines,
    join,
    remove,
    [Symbol.asyncDispose]: () => cluster[Symbol.asyncDispose](),
  };
}

test("the second member is a learner until the third runs, and the fourth server gets none", async () => {
  await using servers = await startServers(2);
  const { cluster, machines, join } = servers;
  const [one, two, three, four] = machines;
  expect(cluster.roles).toBe("one two?");
  expect(two.variables("agent").PORTAL_ENDPOINTS).toBe(
    "https://10.0.0.1:2379,https://127.0.0.1:2379",
  );
  await Promise.all([three, four].map((machine) => cluster.setUp(machine, { join })));
  expect(cluster.roles).toMatch(/^one two (three|four)$/);
  expect(cluster.voterCounts).toEqual([1, 1, 1, 2, 3]);
  expect([three, four].filter(({ running }) => running.has("portal"))).toHaveLength(1);
  for (const machine of machines) {
    const started = new Map(machine.running);
    await cluster.sync(machine);
    for (const [unit, start] of started) expect(machine.running.get(unit), unit).toBe(start);
    expect(machine.running.has("portal-transfer")).toBe(true);
    expect(machine.variables("agent").PORTAL_ENDPOINTS?.split(",")).toHaveLength(3);
    expect((await cluster.plan(machine, machine === one ? {} : { join })).steps).toEqual([]);
    const certificate = new X509Certificate(machine.files.get(certificatePath) ?? "");
    expect(
      certificate.verify(new X509Certificate(one.files.get(trustedPath) ?? "").publicKey),
    ).toBe(true);
    expect(certificate.checkIP(machine.address)).toBe(machine.address);
  }
});

test("a running service follows joins and removals, also after a failed read", async () => {
  await using servers = await startServers(1);
  const { cluster, machines, join, remove } = servers;
  const [one, two, three] = machines;
  await cluster.access(one, async ({ client }) => {
    const clock = new ManualClock();
    const timers = vi.spyOn(clock, "setTimer");
    const moves = vi.spyOn(client, "setEndpoints");
    moves.mockImplementation((endpoints) => void Object.assign(client, { endpoints }));
    let address = "192.0.2.1";
    followMembers({ client, clock, log: silentLogger, ownAddresses: () => [address] });
    const nextMove = async () => {
      for (const spy of [timers, moves]) spy.mockClear();
      clock.advance(5_000);
      await expect.poll(() => timers).toHaveBeenCalled();
      return moves.mock.lastCall?.[0].join();
    };
    expect(await nextMove(), "on a machine that is not a server").toBeUndefined();
    address = one.address;
    for (const machine of [two, three]) await cluster.setUp(machine, { join });
    vi.spyOn(client.cluster, "memberList").mockRejectedValueOnce(new Error("no leader"));
    expect(await nextMove()).toBeUndefined();
    expect(await nextMove()).toBe("127.0.0.1:2379,10.0.0.2:2379,10.0.0.3:2379");
    expect(await nextMove()).toBeUndefined();
    await remove(one, "two");
    for (const machine of [three, one]) await cluster.sync(machine);
    expect(await nextMove()).toBe("127.0.0.1:2379,10.0.0.3:2379");
    expect(one.variables("agent").PORTAL_ENDPOINTS).toBe(client.endpoints.join());
  });
});

test("no learner is promoted while the other one is down", async () => {
  await using servers = await startServers(2);
  const { cluster, machines, join } = servers;
  machines[1].isDead = true;
  await cluster.setUp(machines[2], { join });
  expect(cluster.roles).toBe("one two? three?");
  machines[1].isDead = false;
  await cluster.sync(machines[0]);
  expect(cluster.roles).toBe("one two three");
});

test("a replacement with the same name and address can be interrupted at any change", async () => {
  await using servers = await startServers(3);
  const { cluster, machines, join } = servers;
  let current = machines[2];
  for (let changes = 0, isComplete = false; !isComplete; changes += sweepStride) {
    current.isDead = true;
    current = cluster.machine("three", "10.0.0.3");
    current.changesLeft = changes;
    await cluster.setUp(current, { join, replaces: "three" }).catch((error) => {
      expect(error.message).toMatch(/interrupted|did not start/);
    });
    isComplete = current.changesLeft >= 0;
    current.changesLeft = Number.POSITIVE_INFINITY;
    await cluster.setUp(current, { join, replaces: "three" });
    expect(cluster.roles).toBe("one two three");
    expect((await cluster.plan(current)).steps).toEqual([]);
  }
  expect(cluster.voterCounts.slice(5)).not.toContain(1);
});

test("a server without a member can be interrupted at any change while it joins", async () => {
  await using servers = await startServers(3);
  const { cluster, join } = servers;
  for (let changes = 0, isComplete = false; !isComplete; changes += sweepStride) {
    const machine = cluster.machine(`spare-${changes}`);
    machine.changesLeft = changes;
    await cluster.setUp(machine, { join }).catch((error) => {
      expect(error.message).toMatch(/interrupted|did not start/);
    });
    isComplete = machine.changesLeft >= 0;
    machine.changesLeft = Number.POSITIVE_INFINITY;
    await cluster.setUp(machine, { join });
    for (const account of accounts) {
      const endpoints = machine.variables(account).PORTAL_ENDPOINTS?.split(",");
      expect(endpoints?.sort(), `${account} after ${changes} changes`).toEqual(
        [1, 2, 3].map((host) => `https://10.0.0.${host}:2379`),
      );
    }
  }
});

test("a machine is refused before it changes if it would clash with a server", async () => {
  await using servers = await startServers(3);
  const { cluster, machines, join } = servers;
  const plan = (name: string, address: string, replaces?: string) =>
    cluster.plan(cluster.machine(name, address), { join, replaces });
  await expect(plan("two", "10.0.0.9")).rejects.toThrow("two has the same name");
  await expect(plan("new", "10.0.0.2")).rejects.toThrow("two has the same address");
  await expect(plan("new", "10.0.0.9", "two")).rejects.toThrow("two is still running");
  await expect(plan("new", "10.0.0.9", "none")).rejects.toThrow('no server "none"');
  await cluster.root.put(keys.agent("new"), "");
  await expect(plan("new", "10.0.0.9")).rejects.toThrow("an agent is already named new");
  await expect(cluster.plan(machines[3], { join: "" })).rejects.toThrow("not a join token");
  machines[3].files.set(dataPath, "a store in use");
  await expect(cluster.plan(machines[3], { join })).rejects.toThrow("runs a store with data");
  machines[0].files.set(trustedPath, "another authority");
  await expect(cluster.plan(machines[0], { join })).rejects.toThrow("its own store");
});

test("a spare server takes the place of one that is removed, which stops when it returns", async () => {
  await using servers = await startServers(4);
  const { cluster, machines, remove } = servers;
  const [one, two, , four] = machines;
  one.isDead = true;
  await cluster.sync(four);
  expect(cluster.roles).toBe("one two three");
  await expect(remove(two, "three")).rejects.toThrow("the member of one is down");
  await remove(two, "one");
  await remove(two, "one");
  await cluster.sync(four);
  expect(cluster.roles).toBe("two three four");
  one.isDead = false;
  await expect(cluster.plan(one)).rejects.toThrow("has been removed");
  await cluster.sync(one);
  expect([...one.running.keys(), ...one.enabled]).toEqual([]);
  expect([...one.files.keys()].filter((path) => path.startsWith(setupFolder))).toEqual([]);
});

test("a removed server can join again while its agent still has its lease", async () => {
  await using servers = await startServers(3);
  const { cluster, machines, join, remove } = servers;
  await remove(machines[0], "three");
  await cluster.sync(machines[2]);
  await cluster.sync(machines[1]);
  expect((await cluster.root.kv.count(keys.agent("three"))).count).toBe(1);
  await cluster.setUp(machines[2], { join });
  expect(cluster.roles).toBe("one two three");
});

test("a cluster shrinks to one voter and a learner, and then to the learner", async () => {
  await using servers = await startServers(3);
  const { cluster, machines, remove } = servers;
  const [, two, three] = machines;
  await remove(three, "one");
  expect(cluster.roles).toBe("two");
  // Setup must not start the removed member.
  await cluster.setUp(three);
  expect(cluster.roles).toBe("two three?");
  await remove(two, "two");
  expect(cluster.roles).toBe("three");
  await expect(remove(three, "three")).rejects.toThrow("the only member");
});

test("without a quorum, setup starts a disabled member, but not the store of a server that has none", async () => {
  await using servers = await startServers(4);
  const { cluster, machines } = servers;
  for (const machine of machines) await machine.run("systemctl", "disable", "--now", "portal");
  const startsMember = async (machine: Machine) =>
    (await cluster.plan(machine)).steps.some(({ text }) => text.startsWith("Start portal.service"));
  expect(await Promise.all(machines.map(startsMember))).toEqual([true, true, true, false]);
});

test("members that an operator has added are left alone", async () => {
  await using servers = await startServers(3);
  const { cluster, machines } = servers;
  await cluster.root.delete(`scheduler/servers/${machines[2].variables("member").SERVER_ID}`);
  await cluster.sync(machines[0]);
  await expect(cluster.sync(machines[2])).rejects.toThrow("no record of this server");
  await cluster.setUp(machines[2]);
  expect([cluster.roles, cluster.voterCounts.length]).toEqual(["one two three", 5]);
});

test("a server joins again after the store was restored at another address", async () => {
  await using servers = await startServers(3);
  const { cluster, machines, join } = servers;
  const [one, two, three] = machines;
  two.isDead = true;
  one.address = "10.0.0.9";
  cluster.members = cluster.members.slice(0, 1);
  await cluster.setUp(one, { privateAddress: "10.0.0.9" });
  const { settings, apply } = await cluster.plan(three, { join });
  expect(settings.files.admin.get("PORTAL_ENDPOINTS")).toBe("https://10.0.0.9:2379");
  await apply();
  expect(cluster.roles).toBe("one three?");
});

test("a failed read after a step that took minutes is retried", async () => {
  await using servers = await startServers(1);
  await servers.cluster.access(servers.machines[0], async (access) => {
    let nowMs = 0;
    const apply = async () => {
      nowMs += 300_000;
      const failure = new PortalError(Status.UNAVAILABLE, "no leader");
      vi.spyOn(access.client.cluster, "memberList").mockRejectedValueOnce(failure);
    };
    const clock = { ...access.clock, now: () => nowMs };
    const nextStep = () => (nowMs === 0 ? { text: "Catch up", apply } : undefined);
    await expect(converge({ ...access, clock }, nextStep)).resolves.toBeDefined();
  });
});

test("a server keeps its member when its address changes", async () => {
  await using servers = await startServers(3);
  const { cluster, machines } = servers;
  const [, two] = machines;
  two.address = "10.0.0.9";
  await expect(cluster.plan(two)).rejects.toThrow("no longer has the address 10.0.0.2");
  await cluster.setUp(two, { privateAddress: "10.0.0.9" });
  expect(cluster.members[1]).toMatchObject({ id: 2n, peerUrls: ["https://10.0.0.9:2380"] });
  expect(two.files.get(settingsPath("member"))).not.toContain("10.0.0.2");
});

test("a server of 0.3.0 keeps its pinned certificate, and its join file works until it is revoked", async () => {
  await using cluster = await ModelCluster.start();
  const [one, two, three] = names.map((name) => cluster.machine(name)) as Machines;
  const { certificate } = await makeSelfSigned(["127.0.0.1", "10.0.0.1"], 1, new Date());
  const login =
    "PORTAL_ENDPOINTS=https://10.0.0.1:2379\nPORTAL_USER=portal-agent\nPORTAL_PASSWORD=old\n";
  const join = `${login}CERTIFICATE="${certificate}"\n`.replaceAll("\n", "\r\n");
  await cluster.root.auth.userAdd("portal-agent", { password: "old" });
  await cluster.root.auth.userGrantRole("portal-agent", "root");
  for (const { files } of [one, two])
    files
      .set(pinnedPath, certificate)
      .set(settingsPath("agent"), `${login}PORTAL_CACERT=${pinnedPath}\n`);
  const member = `ETCD_CERT_FILE=${pinnedPath}\nETCD_PEER_CERT_FILE=${pinnedPath}\nPRIVATE_ADDRESS=10.0.0.1\n`;
  one.files.set(settingsPath("member"), member).set(settingsPath("join"), join);
  await expect(cluster.plan(two)).rejects.toThrow("not ready for other members");
  await cluster.setUp(one);
  expect(one.variables("member")).toMatchObject({
    ETCD_CERT_FILE: pinnedPath,
    ETCD_PEER_CERT_FILE: certificatePath,
  });
  await cluster.setUp(two);
  expect(two.files.get(two.variables("agent").PORTAL_CACERT ?? "")).toContain(certificate);
  await cluster.plan(three, { join });
  await cluster.root.auth.userDelete("portal-agent");
  await expect(cluster.plan(three, { join })).rejects.toThrow("authentication failed");
  await cluster.setUp(three, { join: await cluster.joinToken() });
  expect(cluster.roles).toBe("one two three");
});
