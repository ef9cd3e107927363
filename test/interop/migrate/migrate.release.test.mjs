// Tests the ways back from Portal to etcd, and variations of migrate.test.mjs.
import { strict as assert } from "node:assert";
import { test } from "vitest";
import { portalScript } from "../../support/servers.mjs";
import { binary } from "../binaries.mjs";
import { startServerForTest } from "../fixtures.mjs";
import {
  done,
  fill,
  migrate,
  migrateAcrossRestarts,
  migrateUnderLoad,
  newPath,
  open,
  run,
  same,
  startPair,
} from "./migration-steps.mjs";

test("migrates from portal to etcd under write load", () => migrateUnderLoad("portal", "etcd"));

test("survives restarts of the source", () => migrateAcrossRestarts("source"));

test("migrates maximum-size values, and to a destination with a lower --max-txn-ops", async () => {
  const source = await startServerForTest("etcd");
  const destination = await startServerForTest("portal", { args: ["--max-txn-ops=10"] });
  const [a, b] = [source, destination].map((server) => open(server));
  for (let i = 0; i < 400; i++) await a.put(`k/${i}`, "x".repeat(i * 20));
  const most = 1.5 * 1024 * 1024 - 120;
  for (let i = 0; i < 3; i++) await a.put(`large/${i}`, Buffer.alloc(most, i));
  const pair = { source, destination, a, b };
  // A busy machine can need more than the default 5 s to read these values.
  const migration = migrate(pair, "--command-timeout=60s");
  await migration.waitFor(/caught up with the source/);
  await a.put("large/later", Buffer.alloc(most, 7));
  for (let i = 0; i < 50; i++) await a.delete(`k/${i}`);
  await a.delete({ prefix: "k/1" });
  migration.cutOver();
  await done(migration, pair);
});

test("resumes an interrupted migration with --replace", async () => {
  const pair = await startPair("etcd", "portal");
  await fill(pair.a, 1_000);
  const first = migrate(pair);
  await first.waitFor(/caught up with the source/);
  first.child.kill("SIGINT");
  assert.equal(await first.exited, 5);
  assert.match(first.stderr, /interrupted before the cutover.*\nHint: .*--replace/);
  await pair.a.delete("base/000007");
  await pair.a.put("base/000008", "new");
  await pair.b.put("stray", "1");
  const second = migrate(pair, "--replace", "--cut-over", "-w", "json");
  assert.equal(await second.exited, 0, second.stderr);
  const events = second.events();
  assert.equal(events.find(({ event }) => event === "copied").changed, 3);
  assert.equal(events.at(-1).event, "done");
  assert.equal(events.at(-1).keys, await same(pair.a, pair.b));
});

test("moves data and users from Portal back to etcd by snapshot", async () => {
  const portal = await startServerForTest("portal");
  const client = open(portal);
  const file = newPath("back.db");
  const dataDir = newPath("back");
  await fill(client, 500);
  const { auth } = client;
  await auth.userAdd("root", { password: "rp" });
  await auth.roleAdd("root");
  await auth.userGrantRole("root", "root");
  await auth.enable();
  const asRoot = { auth: { name: "root", password: "rp" } };
  const admin = open(portal, asRoot);
  const flags = [`--endpoints=${portal.endpoint}`, "--user=root:rp"];
  await run(portalScript, "snapshot", "save", file, ...flags);
  await run(portalScript, "snapshot", "verify", file);
  await run(binary("etcdutl"), "snapshot", "restore", file, "--data-dir", dataDir);
  const etcd = await startServerForTest("etcd", { dataDir });
  const there = open(etcd, asRoot);
  await same(admin, there);
  const [ours, theirs] = await Promise.all([
    admin.maintenance.hashKv(),
    there.maintenance.hashKv(),
  ]);
  assert.deepEqual([theirs.hash, theirs.hashRevision], [ours.hash, ours.hashRevision]);
  assert.deepEqual((await there.auth.userList()).users, ["root"]);
});
