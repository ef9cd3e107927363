// Salvages random histories after random damage. Everything must be either right or listed.

import { expect, test } from "vitest";
import { byLength } from "../../../test/support/length.ts";
import { tableNames } from "../../store/storage/backend.ts";
import { leaseName } from "./combine-sources.ts";
import { changesAdmission, footprintOf } from "./footprint.ts";
import { Spans } from "./spans.ts";
import { keysOf, Scenario } from "./testing/scenario.ts";

const seeds = Array.from({ length: byLength({ short: 4, full: 20, long: 1000 }) }, (_, i) => i + 1);

test.each(seeds)("every key is right or listed (seed %i)", async (seed) => {
  const scenario = new Scenario(seed);
  const { random } = scenario;
  const length = random.between(30, 160);
  const [authAt, backupAt] = [random.below(3 * length), random.below(3 * length)];
  const backups: string[] = [];
  for (let i = 0; i < length; i++) {
    if (i === authAt) scenario.enableAuth();
    if (i === backupAt) backups.push(await scenario.backup());
    addCommand(scenario);
  }
  const dataDirs = random.chance(0.25) ? ["/a", "/b"] : ["/a"];
  let manifests = 0;
  let hasWholeLog = true;
  for (const dataDir of dataDirs) {
    const flushed = scenario.index - random.pick([0, 5, 20]);
    const flushes = [
      flushed,
      ...Array.from({ length: random.below(7) }, () => random.between(2, flushed)),
    ];
    const logAfter = random.chance(0.15) ? 0 : random.between(2, flushed);
    await scenario.writeDirectory(dataDir, { flushes, logAfter, isMerged: random.chance(0.2) });
    await damageTables(scenario, dataDir);
    const isLogDamaged = random.chance(0.2);
    if (isLogDamaged) await damageLog(scenario, dataDir);
    hasWholeLog &&= logAfter === 0 && !isLogDamaged;
    if (random.chance(0.05)) await scenario.disk.remove(`${dataDir}/member/db`);
    else manifests++;
  }
  const result = await scenario.salvage(dataDirs, backups).catch((error: Error) => {
    if (manifests > 0 || hasWholeLog) throw error;
    expect(error.message).toContain("no readable manifest");
  });
  if (!result) return;
  if (hasWholeLog) expect(result.losses).toBeUndefined();
  check(scenario, result);
  if (dataDirs.length === 2 && manifests === 2) {
    const { path } = await scenario.salvage(["/b"]);
    check(scenario, await scenario.salvage(["/a"], [path]));
  }
});

function addCommand(scenario: Scenario): void {
  const { random, model } = scenario;
  const key = () =>
    Buffer.from(`k${random.chance(0.03) ? "2".repeat(960) : ""}${random.between(10, 45)}`);
  const lease = () => BigInt(random.between(1, 4));
  const range = () => ({ key: key(), ...(random.chance(0.15) && { rangeEnd: key() }) });
  const put = () => ({
    key: key(),
    lease: random.chance(0.2) ? lease() : 0n,
    ...(random.chance(0.05)
      ? { ignoreValue: true }
      : { value: Buffer.from(`${random.uint32()}`.repeat(random.pick([1, 1, 120]))) }),
  });
  const operation = () => ({
    request: random.chance(0.8)
      ? { $case: "requestPut", value: put() }
      : { $case: "requestDeleteRange", value: range() },
  });
  const compare = () => {
    const keys = range();
    const { value = "", modRevision = 0, version = 0 } = keysOf(model).get(String(keys.key)) ?? {};
    const target = random.pick([
      { target: 0, targetUnion: { $case: "version", value: BigInt(version) } },
      { target: 2, targetUnion: { $case: "modRevision", value: BigInt(modRevision) } },
      { target: 3, targetUnion: { $case: "value", value: Buffer.from(value) } },
    ]);
    return { ...keys, ...target, result: random.pick([0, 0, 3]) };
  };
  const user = random.pick(["root", "root", "app"]);
  const roll = random.below(100);
  if (roll < 50) scenario.run("put", put(), user);
  else if (roll < 60) scenario.run("deleteRange", range(), user);
  else if (roll < 80)
    scenario.run(
      "txn",
      {
        compare: [compare()],
        success: [operation(), operation()],
        failure: [operation()].slice(random.below(2)),
      },
      user,
    );
  else if (roll < 87) scenario.run("leaseGrant", { ID: lease(), TTL: random.between(100, 900) });
  else if (roll < 91) scenario.run("leaseRevoke", { ID: lease() }, user);
  else if (roll < 94)
    scenario.run("compaction", {
      revision: Math.max(1, model.store.currentRevision - random.below(9)),
    });
  else if (roll < 96)
    scenario.run(
      random.pick(["authUserAdd", "authUserDelete"]),
      { name: "guest", options: { noPassword: true } },
      user,
    );
  else if (roll < 99)
    scenario.run("alarm", { action: random.pick([1, 2, 2, 2]), memberID: 1n, alarm: 1 });
  else scenario.term++;
}

async function damageTables(scenario: Scenario, dataDir: string): Promise<void> {
  const { random } = scenario;
  for (let left = random.between(1, 7); left > 0; left--) {
    const table = random.pick(
      random.chance(0.6) ? (["current", "history", "versions"] as const) : tableNames,
    );
    const [sstable] = random.shuffle(scenario.sstables(dataDir, table));
    if (sstable) await damage(scenario, sstable.path, random.between(sstable.start, sstable.end));
  }
}

async function damageLog(scenario: Scenario, dataDir: string): Promise<void> {
  const { random, disk } = scenario;
  const folder = `${dataDir}/member/wal`;
  const path = `${folder}/${random.pick((await disk.list(folder)).filter((name) => name.endsWith(".wal")))}`;
  if (random.chance(0.1)) await disk.remove(folder);
  else await damage(scenario, path, random.below(disk.bytesOf(path).findLastIndex(Boolean)));
}

async function damage(scenario: Scenario, path: string, at: number): Promise<void> {
  const { random, disk } = scenario;
  if (!(await disk.exists(path))) return;
  const bytes = Buffer.from(disk.bytesOf(path));
  const roll = random.below(10);
  if (roll < 7) scenario.flip(path, at);
  else if (roll < 8) {
    bytes
      .subarray(at - (at % 512))
      .subarray(0, 512)
      .fill(0);
    disk.replace(path, bytes);
  } else if (roll < 9) disk.replace(path, bytes.subarray(0, at));
  else await disk.remove(path);
}

function check(scenario: Scenario, result: Awaited<ReturnType<Scenario["salvage"]>>): void {
  const { model, entries, changed } = scenario;
  const { restored, losses, revision, rootPassword } = result;
  expect(restored.store.currentRevision).toBe(revision);
  if (losses) expect(restored.store.compactRevision).toBeGreaterThan(model.store.currentRevision);
  else {
    const oldest = Math.max(1, model.store.compactRevision);
    expect(revision).toBe(model.store.currentRevision);
    expect(keysOf(restored, oldest)).toEqual(keysOf(model, oldest));
  }
  const lostEntries = entries.filter(({ index }) =>
    losses?.entries.some(({ first, last = index }) => first <= index && index <= last),
  );
  // Such an entry decides the outcome of all later ones.
  if (lostEntries.some((entry) => changesAdmission(footprintOf(entry)))) return;
  const overwritten = new Set(lostEntries.flatMap(({ index }) => changed.get(index) ?? []));
  const [saved, wanted] = [keysOf(restored), keysOf(model)];
  for (const key of new Set([...saved.keys(), ...wanted.keys()])) {
    const found = saved.get(key);
    if (overwritten.has(key)) continue;
    if (!found)
      expect(
        losses?.keys.includes(key) || new Spans(losses?.keySpans).has(key),
        `${key} is listed`,
      ).toBe(true);
    else if (found.modRevision <= (losses?.renumberedAfter ?? revision))
      expect(found, key).toEqual(wanted.get(key));
    else expect(wanted.get(key), key).toMatchObject({ value: found.value, lease: found.lease });
    if (found?.lease) expect(restored.lessor.has(found.lease)).toBe(true);
  }
  expect(restored.auth.enabled).toBe(model.auth.enabled || losses?.isAuthAssumed === true);
  for (const name of [...(rootPassword ? [] : ["root"]), "app", "guest"]) {
    const [user, role] = [restored.auth.user(name), restored.auth.role(name)];
    if (user || !new Spans(losses?.userSpans).has(name))
      expect(user).toEqual(model.auth.user(name));
    if (role || !new Spans(losses?.roleSpans).has(name))
      expect(role?.permissions.length).toBe(model.auth.role(name)?.permissions.length);
  }
  for (const id of lostEntries.length === 0 ? [1n, 2n, 3n, 4n] : []) {
    if (losses?.leases.includes(id) || new Spans(losses?.leaseSpans).has(leaseName(id))) continue;
    expect(restored.lessor.has(id)).toBe(model.lessor.has(id));
  }
}
