// Checks how much salvage saves after each kind of damage. salvage-model.test.ts checks that what
// it saves is right.

import { expect, test } from "vitest";
import { writeVoteRecord } from "../../store/member/log/vote-record.ts";
import { addDoubt } from "../../store/member/repair/log/doubt-marker.ts";
import type { TableName } from "../../store/storage/backend.ts";
import { keysOf, Scenario } from "./testing/scenario.ts";

/** Each value fills a history chunk. */
function filled(value = "v"): Scenario {
  const scenario = new Scenario();
  for (let i = 10; i < 30; i++) scenario.put(`k${i}`, value.repeat(2100));
  return scenario;
}

/** Writes /a, by default with a minimal log, and damages the first block of each table. */
async function damaged(
  scenario: Scenario,
  tables: readonly TableName[],
  { flushed = scenario.index, logAfter = flushed }: { flushed?: number; logAfter?: number } = {},
): Promise<void> {
  await scenario.writeDirectory("/a", {
    flushes: [flushed],
    logAfter: Math.min(logAfter, scenario.index - 1),
    isMerged: true,
  });
  for (const table of tables)
    for (const { path, start } of scenario.sstables("/a", table).slice(0, 1))
      scenario.flip(path, start + 9);
}

async function expectComplete(
  scenario: Scenario,
  backups: string[] = [],
  dataDirs = ["/a"],
): Promise<void> {
  const { losses, restored } = await scenario.salvage(dataDirs, backups);
  expect(losses).toBeUndefined();
  expect(keysOf(restored)).toEqual(keysOf(scenario.model));
}

function putIf(scenario: Scenario, key: string, compare: object): void {
  const value = { key: Buffer.from(key), value: Buffer.from("new") };
  scenario.run("txn", {
    compare: [{ key: Buffer.from("k10"), ...compare }],
    success: [{ request: { $case: "requestPut", value } }],
  });
}
const isFirstVersion = { target: 0, targetUnion: { $case: "version", value: 1n } };

test("damage to indexes, filters, derived tables and one bit of the manifest costs nothing", async () => {
  const scenario = filled();
  await damaged(scenario, ["current", "counts"]);
  for (const { path, rootOffset, end, height } of scenario.sstables("/a", "history")) {
    if (height > 0) scenario.flip(path, rootOffset + 1);
    scenario.flip(path, end - 9);
  }
  const manifest = Buffer.from(scenario.disk.bytesOf("/a/member/db"));
  for (const at of [16, 20, 300, manifest.length - 1]) {
    scenario.disk.replace("/a/member/db", manifest);
    scenario.flip("/a/member/db", at);
    await expectComplete(scenario);
  }
});

test("a page that cannot be read costs only the keys on it", async () => {
  const scenario = filled();
  await damaged(scenario, []);
  const { disk } = scenario;
  const [bad, open] = [scenario.sstables("/a", "history")[0]?.path, disk.open.bind(disk)];
  disk.open = async (path, mode) => {
    const file = await open(path, mode);
    const read = file.read.bind(file);
    const error = Object.assign(new Error("EIO"), { code: "EIO" });
    if (path === bad)
      file.read = (buffer, at) => (at < 4096 ? Promise.reject(error) : read(buffer, at));
    return file;
  };
  expect((await scenario.salvage(["/a"])).losses).toMatchObject({
    keys: ["k10", "k11"],
    keySpans: [],
  });
});

test("a key that both tables have lost is listed as a range", async () => {
  const scenario = filled();
  await damaged(scenario, ["current", "history"]);
  const { losses, keyCount } = await scenario.salvage(["/a"]);
  expect(losses).toMatchObject({ keys: [], keySpans: [["k10", expect.any(String)]] });
  expect(keyCount).toBe(19);
});

test("a log that does not reach entry 1 still supplies the values that it holds", async () => {
  const scenario = new Scenario();
  scenario.enableAuth();
  const logAfter = scenario.index;
  for (const value of ["old", "new"]) scenario.put("k", value);
  await damaged(scenario, ["history"], { logAfter });
  expect(keysOf((await scenario.salvage(["/a"])).restored)).toEqual(keysOf(scenario.model));
});

test("a lost flush is replayed from the state before it", async () => {
  const scenario = new Scenario();
  scenario.put("k10", "1");
  putIf(scenario, "k11", isFirstVersion);
  await scenario.writeDirectory("/a", { flushes: [2, 3], logAfter: 2 });
  await scenario.disk.remove(scenario.sstables("/a", "meta")[0]?.path as string);
  await expectComplete(scenario);
});

test("a lost log position costs no key", async () => {
  const scenario = filled();
  await damaged(scenario, ["meta"]);
  expect((await scenario.salvage(["/a"])).keyCount).toBe(20);
});

test("only the transactions that depend on a lost value have an unknown outcome", async () => {
  const scenario = filled();
  const flushed = scenario.index;
  putIf(scenario, "k20", isFirstVersion);
  putIf(scenario, "k21", { target: 3, targetUnion: { $case: "value", value: Buffer.from("x") } });
  scenario.put("k22", "new");
  await damaged(scenario, ["history"], { flushed });
  expect((await scenario.salvage(["/a"])).losses).toMatchObject({
    keys: ["k10", "k21"],
    renumberedAfter: 22,
  });
});

test("a backup supplies only the values that are still current", async () => {
  const scenario = new Scenario();
  for (const key of ["changed", "deleted", "kept"]) scenario.put(key, "old");
  const backup = await scenario.backup();
  scenario.put("changed", "new");
  scenario.run("deleteRange", { key: Buffer.from("deleted") });
  await damaged(scenario, ["history"]);
  const { losses, restored } = await scenario.salvage(["/a"], [backup]);
  expect([...keysOf(restored).keys()]).toEqual(["kept"]);
  expect(losses).toMatchObject({ keys: ["changed"], keySpans: [] });
});

test("a backup of another history is refused, although its ids and revisions are the same", async () => {
  const scenario = filled();
  await damaged(scenario, ["history"]);
  const backup = await filled("w").backup(scenario.disk);
  await expect(scenario.salvage(["/a"], [backup])).rejects.toThrow("different histories");
});

test("the log exposes a backup of another history that the database cannot", async () => {
  const [scenario, other] = [new Scenario(), new Scenario()];
  scenario.put("k", "own");
  other.put("k", "foreign");
  await damaged(scenario, ["history"]);
  await expect(scenario.salvage(["/a"], [await other.backup(scenario.disk)])).rejects.toThrow(
    "different histories",
  );
});

test("without a manifest, a backup counts only if the log continues it", async () => {
  const scenario = new Scenario();
  const backups: string[] = [];
  for (const value of ["1", "2"]) {
    backups.push(await scenario.backup());
    scenario.put("k", value);
  }
  await damaged(scenario, []);
  await scenario.disk.remove("/a/member/db");
  await expect(scenario.salvage(["/a"], backups.slice(0, 1))).rejects.toThrow(
    "no readable manifest",
  );
  await expectComplete(scenario, backups);
});

test.each([0, 1])(
  "a write that the member rolled back stays out (log after entry %i)",
  async (logAfter) => {
    const scenario = new Scenario();
    for (const value of ["applied", "failed"]) scenario.put("k", value);
    await scenario.writeDirectory("/a", { logAfter, skipped: 3, isMerged: true });
    await scenario.disk.remove(scenario.sstables("/a", "history")[0]?.path as string);
    expect(keysOf((await scenario.salvage(["/a"])).restored).get("k")?.value).toBe("applied");
  },
);

test("members that are damaged in different places complete each other", async () => {
  const scenario = filled();
  await damaged(scenario, ["history"]);
  await scenario.writeDirectory("/b", { flushes: [18], logAfter: 18, isMerged: true });
  await scenario.disk.remove(scenario.sstables("/b", "history")[1]?.path as string);
  await expectComplete(scenario, [], ["/a", "/b"]);
  const { path } = await scenario.salvage(["/b"]);
  expect((await scenario.salvage(["/a"], [path])).keyCount).toBe(20);
});

test("authentication stays on when its setting and the root user are lost", async () => {
  const scenario = new Scenario();
  scenario.enableAuth();
  await damaged(scenario, ["auth", "authUsers"]);
  const { losses, restored, rootPassword } = await scenario.salvage(["/a"]);
  expect(losses?.isAuthAssumed && restored.auth.enabled).toBe(true);
  expect(restored.auth.hasRole("root", "root")).toBe(true);
  expect(rootPassword).toHaveLength(32);
});

test("a full disk fails the salvage and leaves no file", async () => {
  const scenario = filled();
  await damaged(scenario, ["history"]);
  const { disk } = scenario;
  const before = disk.files("visible");
  disk.capacityBytes = before.reduce((sum, { bytes }) => sum + bytes.length, 60_000);
  await expect(scenario.salvage(["/a"])).rejects.toThrow(/no space/);
  expect(disk.files("visible").map(({ path }) => path)).toEqual(before.map(({ path }) => path));
});

test("a WAL segment that cannot be opened is listed, or taken from another member", async () => {
  const scenario = filled();
  const { disk } = scenario;
  for (const dataDir of ["/a", "/b"]) await scenario.writeDirectory(dataDir, { flushes: [2] });
  const names = await disk.list("/a/member/wal");
  const bad = [`/a/member/wal/${names[1]}`, `/b/member/wal/${names[3]}`];
  const error = Object.assign(new Error("EIO"), { code: "EIO" });
  disk.fault = (_, path) => (bad.includes(path) ? error : undefined);
  const { losses, keyCount } = await scenario.salvage(["/a"]);
  const { first = 0, last = 0 } = losses?.entries[0] ?? {};
  expect(keyCount).toBe(20 - (last + 1 - first));
  await expectComplete(scenario, [], ["/a", "/b"]);
});

test("a backup does not bring back a key whose deletion was compacted", async () => {
  const scenario = new Scenario();
  for (const key of ["a", "deleted"]) scenario.put(key, "old");
  const backup = await scenario.backup();
  scenario.run("deleteRange", { key: Buffer.from("deleted") });
  scenario.put("z", "new");
  scenario.run("compaction", { revision: 5 });
  await damaged(scenario, ["history"]);
  expect(scenario.sstables("/a", "versions")).toEqual([]);
  await scenario.disk.remove(scenario.sstables("/a", "current")[0]?.path as string);
  expect(keysOf((await scenario.salvage(["/a"], [backup])).restored).has("deleted")).toBe(false);
});

test.each(["an unfinished repair", "the vote record"])(
  "an intact log counts as incomplete if %s shows that it was longer",
  async (sign) => {
    const scenario = filled();
    await scenario.writeDirectory("/a");
    const { disk, index } = scenario;
    const facts = { term: 2, commit: 0, held: { index: index + 3, term: 2 }, isEndKnown: true };
    const record = {
      ...facts,
      nodeId: 1n,
      clusterId: 1n,
      vote: 0n,
      segmentCreatedAt: 0,
      sequence: 99,
      segmentBytes: 0,
    };
    if (sign === "the vote record") await writeVoteRecord(disk, "/a/member/wal", record);
    else await addDoubt(disk, "/a/member/wal", facts);
    expect((await scenario.salvage(["/a"], [])).losses?.entries).toEqual([{ first: index + 1 }]);
  },
);

/** Salvages /a, and resolves to the values that were saved. */
async function savedValues(scenario: Scenario): Promise<Record<string, string>> {
  const { restored } = await scenario.salvage(["/a"]);
  return Object.fromEntries([...keysOf(restored)].map(([key, { value }]) => [key, value]));
}

function putWith(scenario: Scenario, key: string, value: string, fields: object, user?: string) {
  scenario.run("put", { key: Buffer.from(key), value: Buffer.from(value), ...fields }, user);
}

test("a put that needs an unknown key to exist does not create it", async () => {
  const scenario = filled();
  const flushed = scenario.index;
  putIf(scenario, "absent", { target: 3, targetUnion: { $case: "value", value: Buffer.of(1) } });
  putWith(scenario, "absent", "refused", { ignoreLease: true });
  await damaged(scenario, ["history"], { flushed });
  expect(await savedValues(scenario)).not.toHaveProperty("absent");
});

test("keys that a lost lease may have changed are left out", async () => {
  const scenario = new Scenario();
  for (const ID of [1n, 2n]) scenario.run("leaseGrant", { ID, TTL: 100 });
  for (const key of ["kept", "overwritten"]) scenario.put(key, "old");
  putWith(scenario, "revoked", "old", { lease: 2n });
  const flushed = scenario.index;
  putWith(scenario, "overwritten", "new", { lease: 1n });
  scenario.run("leaseRevoke", { ID: 2n });
  await damaged(scenario, ["lease"], { flushed });
  expect(await savedValues(scenario)).toEqual({ kept: "old" });
});

test("the log supplies the value of a leased put only if that put has succeeded", async () => {
  const scenario = new Scenario();
  scenario.run("leaseGrant", { ID: 1n, TTL: 100 });
  for (const key of ["leased", "refused"]) putWith(scenario, key, "right", { lease: 1n });
  putWith(scenario, "refused", "wrong", { lease: 7n });
  await damaged(scenario, ["history"], { logAfter: 2 });
  expect(await savedValues(scenario)).toEqual({ leased: "right" });
});

test("a write by a user whose role is lost does not leave the old value", async () => {
  const scenario = new Scenario();
  scenario.enableAuth();
  scenario.put("k20", "old");
  const flushed = scenario.index;
  putWith(scenario, "k20", "new", {}, "app");
  await damaged(scenario, ["authRoles"], { flushed });
  expect(await savedValues(scenario)).toEqual({});
});

test("a command that a lost user has made fail does not create that user", async () => {
  const scenario = new Scenario();
  const addUser = () => scenario.run("authUserAdd", { name: "u", options: { noPassword: true } });
  scenario.run("authRoleAdd", { name: "r" });
  addUser();
  scenario.run("authUserGrantRole", { user: "u", role: "r" });
  const flushed = scenario.index;
  addUser();
  await damaged(scenario, ["authUsers", "authRoles"], { flushed });
  expect((await scenario.salvage(["/a"])).restored.auth.user("u")).toBeUndefined();
});

test("a backup does not bring back a deleted user", async () => {
  const scenario = new Scenario();
  scenario.enableAuth();
  const backup = await scenario.backup();
  scenario.run("authUserDelete", { name: "app" });
  scenario.put("k", "later");
  await damaged(scenario, ["authUsers"]);
  expect((await scenario.salvage(["/a"], [backup])).restored.auth.user("app")).toBeUndefined();
});

test("the number of keys exposes a backup that differs only where the database is lost", async () => {
  const [scenario, other] = [new Scenario(), new Scenario()];
  for (const key of ["a", "c", "c"]) scenario.put(key, "v");
  for (const key of ["a", "b", "c"]) other.put(key, "v");
  await damaged(scenario, []);
  for (const table of ["current", "history"] as const)
    for (const { path } of scenario.sstables("/a", table)) await scenario.disk.remove(path);
  const salvaging = scenario.salvage(["/a"], [await other.backup(scenario.disk)]);
  await expect(salvaging).rejects.toThrow("the numbers of keys differ");
});
