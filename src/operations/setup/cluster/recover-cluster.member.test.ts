import { expect, onTestFinished, test, vi } from "vitest";
import { Portal } from "../../../portal.ts";
import { keys, serverKeys } from "../../../scheduler/shared/model/keys.ts";
import { readServers, wasLostBy } from "../../../scheduler/shared/store/server-records.ts";
import {
  planServerRestore,
  type ServerRestoreDependencies,
} from "../../server-backup/restore-server.ts";
import { accounts, settingsPath } from "../layout.ts";
import { dataPath, type Machine, ModelCluster } from "../testing/model-cluster.ts";
import { converge } from "./converge.ts";
import { removeServer } from "./remove-server.ts";
import { syncServer } from "./sync-server.ts";

type Machines = [Machine, Machine, Machine, Machine];
const withHint = (pattern: RegExp) => ({ hint: expect.stringMatching(pattern) });
const safeRemedyFirst = withHint(/start the servers that are down.*sudo portal servers recover/);
const idOf = (machine: Machine) => machine.variables("member").SERVER_ID ?? "";
const stateOf = ({ files, enabled, running }: Machine) =>
  structuredClone({ files, enabled, running: new Set(running.keys()) });

/** Sets up `count` servers, of which those at the indexes in `lost` then die. */
async function startServers(count: number, lost: readonly number[]) {
  const cluster = await ModelCluster.start();
  onTestFinished(() => cluster[Symbol.asyncDispose]());
  const machines = ["one", "two", "three", "four"].map((name) => cluster.machine(name)) as Machines;
  await cluster.setUp(machines[0], { privateAddress: "10.0.0.1" });
  const join = await cluster.joinToken();
  for (const machine of machines.slice(1, count)) await cluster.setUp(machine, { join });
  for (const machine of machines.slice(0, count)) await cluster.sync(machine);
  for (const [index, machine] of machines.entries()) machine.isDead = lost.includes(index);
  cluster.skipsWaits = true;
  return { cluster, machines, join };
}

test("the survivor continues alone, names the apps to restore, and accepts new servers", async () => {
  const { cluster, machines, join } = await startServers(3, [0, 1]);
  const [one, , three, four] = machines;
  for (const [app, agent] of Object.entries({ shop: "one", blog: "three" }))
    await cluster.root.put(keys.data(app), JSON.stringify({ agent, identity: agent }));
  const lease = (await cluster.root.leases.grant(600)).id;
  await cluster.root.kv.put(keys.agent("one"), "", { lease });
  const confirm = vi.fn(async (_: string) => {});
  const { keptFolder, waiting } = await cluster.recover(three, { confirm });
  expect(confirm.mock.calls.join()).toMatch(/10.0.0.1 is removed.*10.0.0.2 is removed/s);
  expect(three.files.get(`${keptFolder}/member`)).toBe("3");
  expect(waiting).toEqual([{ app: "shop", server: "one", isLost: true }]);
  expect(await cluster.root.get(keys.agent("one"))).toBeUndefined();
  expect((await cluster.root.get(keys.drain("one")))?.text).toContain('"isGone":true');
  expect(cluster.roles).toBe("three");

  const wasLost = async (name: string, timeMs: number) =>
    wasLostBy(await readServers(cluster.store), name, timeMs);
  expect([await wasLost("one", 0), await wasLost("one", Infinity)]).toEqual([false, true]);

  const before = stateOf(three);
  expect(await cluster.recover(three, { confirm })).toMatchObject({
    keptFolder: undefined,
    waiting,
  });
  await cluster.sync(three);
  expect([stateOf(three), confirm.mock.calls.length]).toEqual([before, 1]);
  expect((await cluster.plan(three)).steps).toEqual([]);

  one.isDead = false;
  await cluster.sync(one);
  expect([...one.running.keys(), ...one.enabled]).toEqual([]);
  await cluster.setUp(four, { join, replaces: "two" });
  await cluster.root.put(keys.backup("one"), JSON.stringify({ startedAt: 0, error: "denied" }));
  await cluster.setUp(one, { join });
  await three.reboot();
  expect(cluster.roles).toBe("three four one");
  expect(await wasLost("one", Infinity)).toBe(false);
  expect(await cluster.root.get(keys.drain("one"))).toBeUndefined();
  expect(await cluster.root.get(keys.backup("one"))).toBeUndefined();
});

test("a recovery can lose its power at any change, and be repeated", async () => {
  const { cluster, machines } = await startServers(3, [1, 2]);
  const [one] = machines;
  const { members } = cluster;
  const { files, enabled } = stateOf(one);
  let refusals = 0;
  for (let changes = 0, isComplete = false; !isComplete; changes++) {
    cluster.members = members;
    one.files.clear();
    for (const [path, text] of files) one.files.set(path, text);
    for (const unit of enabled) one.enabled.add(unit);
    await one.reboot();
    one.changesLeft = changes;
    await cluster.recover(one).catch((error) => {
      expect(error.message).toMatch(/interrupted|did not start/);
    });
    isComplete = one.changesLeft >= 0;
    one.changesLeft = Number.POSITIVE_INFINITY;
    await one.reboot();
    if (!one.files.has(dataPath)) {
      refusals++;
      await expect(cluster.plan(one)).rejects.toMatchObject(withHint(/servers recover/));
      await expect(cluster.sync(one)).rejects.toThrow("was interrupted");
    }
    await cluster.recover(one);
    expect(cluster.roles, `after ${changes} changes`).toBe("one");
    const copies = [...one.files.keys()].filter((path) => path.startsWith(`${dataPath}/`));
    expect(copies).toEqual([expect.stringContaining("before-recovery")]);
    expect(one.enabled).toEqual(enabled);
    expect(one.variables("member").ETCD_INITIAL_CLUSTER).toBe("one=https://10.0.0.1:2380");
    for (const account of accounts)
      expect(one.variables(account).PORTAL_ENDPOINTS).toBe("127.0.0.1:2379");
    expect(one.running.get("portal-agent")?.get(settingsPath("agent"))).not.toContain("10.0.0.2");
  }
  expect(refusals).toBeGreaterThan(0);
});

test("a recovery that is refused, declined or fails leaves the server as it was", async () => {
  const { cluster, machines } = await startServers(3, [2]);
  const [one, two] = machines;
  const before = stateOf(one);
  const expectRefusal = async (text: string, overrides = {}) => {
    await expect(cluster.recover(one, overrides)).rejects.toThrow(text);
    expect(stateOf(one)).toEqual(before);
  };
  await expectRefusal("the store has a quorum");
  one.running.delete("portal");
  await expectRefusal("the store has a quorum");
  two.isDead = true;
  await expectRefusal("declined", { confirm: () => Promise.reject(new Error("declined")) });
  await expectRefusal("no space", { copyMember: () => Promise.reject(new Error("no space")) });
  one.files.set("/etc/default/portal", "ETCD_WAL_DIR=/srv/wal");
  await expect(cluster.recover(one)).rejects.toThrow("separate WAL directory");
  one.files.delete("/etc/default/portal");
  const confirm = async () => {
    two.isDead = false;
  };
  await expectRefusal("another member answers at 10.0.0.2", { confirm });
  await expect(cluster.recover(one, { probe: async () => undefined })).rejects.toThrow("a quorum");
});

test("a server without a member cannot recover, but stays and takes a vacant place", async () => {
  const { cluster, machines } = await startServers(4, [1, 2]);
  const [one, , , four] = machines;
  await expect(cluster.recover(four)).rejects.toThrow("another member answers at 10.0.0.1");
  one.isDead = true;
  await expect(cluster.recover(four)).rejects.toThrow("this server has no member");
  expect(four.running.has("portal")).toBe(false);
  [one.isDead, four.isDead] = [false, true];
  await cluster.root.put(keys.data("shop"), JSON.stringify({ agent: "four", identity: "four" }));
  const { waiting } = await cluster.recover(one);
  expect(waiting).toEqual([{ app: "shop", server: "four", isLost: false }]);
  four.isDead = false;
  await cluster.sync(four);
  expect(cluster.roles).toBe("one four?");
});

test("a running server whose member is down stays, and gets a new member", async () => {
  const { cluster, machines } = await startServers(3, [2]);
  const [one, two] = machines;
  two.running.delete("portal");
  await cluster.recover(one);
  await cluster.sync(two);
  expect(cluster.roles).toBe("one two?");
});

test("of two servers, the learner recovers, and the voter needs no recovery", async () => {
  const { cluster, machines } = await startServers(2, [1]);
  const [one, two] = machines;
  await expect(cluster.recover(one)).rejects.toMatchObject(withHint(/servers remove NAME/));
  [one.isDead, two.isDead] = [true, false];
  await cluster.recover(two);
  expect(cluster.roles).toBe("two");
});

test("a lost server stops even if its old cluster has removed the survivor", async () => {
  const { cluster, machines } = await startServers(3, [0]);
  const [one, two] = machines;
  await cluster.access(two, (access) => removeServer(access, idOf(one)));
  one.isDead = false;
  await using survivor = await Portal.start({ memory: true });
  const sync = () =>
    cluster.access(two, (access) => {
      const { at } = access.client;
      access.client.at = (urls) =>
        urls[0]?.includes(one.address) ? survivor.client.at(survivor.endpoints) : at(urls);
      return syncServer(access, idOf(two));
    });
  const key = serverKeys.records + idOf(two);
  const record = { ...JSON.parse((await cluster.root.get(key))?.text ?? ""), isRemoved: true };
  await survivor.client.put(key, JSON.stringify(record));
  expect(await sync()).toBe(true);
  await survivor.client.put(key, JSON.stringify({ ...record, lostAt: 1 }));
  expect(await sync()).toBe(false);
  expect([...two.running.keys(), ...two.enabled]).toEqual([]);
});

test("the survivor does not ask the servers that it has given up", async () => {
  const { cluster, machines } = await startServers(3, [1, 2]);
  await cluster.recover(machines[0]);
  const probe = vi.fn(async (_: string) => undefined);
  await cluster.access(machines[0], (it) => syncServer({ ...it, probe }, idOf(machines[0])));
  expect(probe.mock.calls.map(([address]) => address)).toEqual(["10.0.0.1"]);
});

test("without a quorum, the other commands name the recovery after the safe remedy", async () => {
  const { cluster, machines, join } = await startServers(3, [1, 2]);
  const [one, , , four] = machines;
  await expect(cluster.access(one, converge)).rejects.toMatchObject(safeRemedyFirst);
  await expect(cluster.plan(four, { join, replaces: "two" })).rejects.toMatchObject(
    safeRemedyFirst,
  );
  await expect(cluster.plan(four, { join: "" })).rejects.toMatchObject(safeRemedyFirst);
  const restore = planServerRestore({}, { host: one } as unknown as ServerRestoreDependencies);
  await expect(restore).rejects.toMatchObject(safeRemedyFirst);
  await expect(restore).rejects.not.toMatchObject(withHint(/purge|rm -rf/));
  one.running.delete("portal");
  one.onStart = () => Promise.reject(new Error("it timed out"));
  const { warnings, apply } = await cluster.plan(one);
  expect(warnings.join()).toContain("portal servers recover");
  await expect(apply()).rejects.toMatchObject(safeRemedyFirst);
});
