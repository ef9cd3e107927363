// Tests how a member whose database differs from its peers' is detected, and what happens next.
// These tests mirror etcd's corruption tests, which open etcd's database file and therefore cannot
// run on Portal.
import { join } from "node:path";
import { afterEach, expect, test } from "vitest";
import { WriteBatch } from "../../src/store/storage/backend.ts";
import { LsmDatabaseFiles } from "../../src/store/storage/lsm/lsm-database-files.ts";
import { type Cluster, type Member, startCluster } from "../support/cluster.mjs";
import { isLong } from "../support/length.ts";
import { steadyLeaderFlags } from "../support/stretch.ts";
import { until } from "../support/until.mjs";

const portals = ["portal", "portal", "portal"] as const;
const corrupt = 2;
const keys = 10;
const noRepair = "--auto-repair=false";

interface Alarms {
  readonly alarms: readonly { readonly memberID: bigint; readonly alarm: number }[];
}

let cluster: Cluster | undefined;
afterEach(async () => {
  await cluster?.stop();
  cluster = undefined;
});

async function start(args: readonly string[]): Promise<{ cluster: Cluster; victim: Member }> {
  cluster = await startCluster({
    kinds: portals,
    hasProxies: false,
    args: [...args, ...steadyLeaderFlags],
  });
  const [victim] = cluster.members;
  for (let i = 0; i < keys; i++) await put(cluster.members[1] as Member, `key-${i}`, `value-${i}`);
  return { cluster, victim: victim as Member };
}

function put(member: Member, key: string, value: string) {
  return member.client.call("put", { key: Buffer.from(key), value: Buffer.from(value) });
}

/** Stops the member, changes one byte of a value in its database, and starts it again. */
async function damage(victim: Member, options: Parameters<Member["start"]>[0] = {}) {
  await victim.terminate();
  const backend = await new LsmDatabaseFiles().open(join(victim.dataDir, "member", "db"));
  const batch = new WriteBatch();
  backend.scan("history", {}, (key, chunk) => {
    const at = chunk.indexOf("value-7");
    if (at < 0) return undefined;
    const changed = Buffer.from(chunk);
    changed[at] = 0x56;
    batch.put("history", Buffer.from(key), changed);
    return false;
  });
  expect(batch.operations.length).toBe(1);
  await backend.commit(batch);
  await backend.close();
  await victim.start(options);
}

async function waitForAlarms(member: Member): Promise<Alarms["alarms"]> {
  return until("an alarm is raised", async () => {
    const { alarms } = await member.client.call<Alarms>("alarm", {});
    return alarms.length > 0 ? alarms : undefined;
  });
}

test.runIf(isLong)(
  "the periodic hash check finds the corrupt member, and the cluster rejects further writes",
  async () => {
    const { cluster, victim } = await start([noRepair, "--corrupt-check-time=300ms"]);
    // Do not wait for the member: if the check finds it first, it never becomes healthy.
    await damage(victim, { wait: false });
    const other = cluster.members[1] as Member;
    expect(await waitForAlarms(other)).toEqual([{ memberID: victim.id, alarm: corrupt }]);
    await expect(put(other, "more", "no")).rejects.toThrow("corrupt cluster");
  },
);

test("the compaction hash check finds the corrupt member without being enabled explicitly", async () => {
  const { cluster, victim } = await start([noRepair, "--compact-hash-check-time=300ms"]);
  await damage(victim);
  const other = cluster.members[1] as Member;
  await other.client.call("compact", { revision: 9, physical: true });
  expect(await waitForAlarms(other)).toEqual([{ memberID: victim.id, alarm: corrupt }]);
  await expect(put(other, "more", "no")).rejects.toThrow("corrupt cluster");
});

test("a corrupt member with InitialCorruptCheck does not start", async () => {
  const { cluster, victim } = await start([noRepair, "--feature-gates=InitialCorruptCheck=true"]);
  const id = (victim.id as bigint).toString(16);
  await expect(damage(victim)).rejects.toThrow(`${id} found data inconsistency with peers`);
  expect((await (cluster.members[1] as Member).client.call<Alarms>("alarm", {})).alarms).toEqual(
    [],
  );
});

const checks = ["--corrupt-check-time=300ms", "--feature-gates=InitialCorruptCheck=true"];

test.each(isLong ? checks : checks.slice(0, 1))(
  "by default, a corrupt member that %s finds is repaired, and writes continue",
  async (flag) => {
    const { cluster, victim } = await start([flag]);
    await damage(victim, { wait: false });
    await expect.poll(() => victim.output).toContain("repaired the database");
    await cluster.waitUntilHealthy();
    await expect.poll(() => put(victim, "more", "yes")).toBeDefined();
    expect((await victim.client.call<Alarms>("alarm", {})).alarms).toEqual([]);
    expect(await victim.client.call("range", { key: Buffer.from("key-7") })).toMatchObject({
      kvs: [{ value: Buffer.from("value-7") }],
    });
    expect(new Set((await cluster.hashes()).map(({ hash }) => hash)).size).toBe(1);
  },
);

test("identical members raise no alarm during writes and compactions", async () => {
  const args = ["--corrupt-check-time=100ms", "--compact-hash-check-time=100ms"];
  const { cluster } = await start(args);
  const [a, b] = cluster.members as [Member, Member];
  for (let i = 0; i < 600; i++) {
    await put(i % 2 ? a : b, `key-${i % 7}`, "x".repeat(i));
    if (i % 100 === 99) await a.client.call("compact", { revision: i - 20 });
  }
  expect((await a.client.call<Alarms>("alarm", {})).alarms).toEqual([]);
});
