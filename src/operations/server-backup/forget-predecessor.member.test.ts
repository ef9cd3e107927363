import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test, vi } from "vitest";
import { Portal } from "../../portal.ts";
import { readWebhook } from "../../scheduler/commands/monitoring/webhook.ts";
import { readApp } from "../../scheduler/commands/view/app-view.ts";
import { plan } from "../../scheduler/planner/plan/plan.ts";
import { readClusterState } from "../../scheduler/planner/state/cluster-state.ts";
import { PlanWorld } from "../../scheduler/planner/testing/plan-world.ts";
import { keys, prefixes } from "../../scheduler/shared/model/keys.ts";
import { ClientStore } from "../../scheduler/shared/store/client-store.ts";
import { textOf } from "../../scheduler/shared/store/record.ts";
import { MemoryHost } from "../setup/testing/memory-host.ts";
import { writeRestoreRecord } from "./restore-record.ts";
import { adaptStore } from "./restore-server.ts";

test("a restored server neither shows nor sends the failures of its predecessor", async () => {
  const old = new PlanWorld();
  old.alertsSince = 0;
  old.agent("one");
  old.put(keys.access("one"), { user: "user agent" });
  old.put(keys.listener("shop", "one"), { machine: "", addresses: [], revision: 0, busy: [] });
  old.put(keys.webhook, { url: "http://a.test", changedAt: 0, changedBy: "", lastError: "down" });
  old.put(keys.backup("one"), { startedAt: 0, succeededAt: 0, error: "Access Denied" });
  old.worker({ name: "shop", site: {} });
  old.run();
  old.outcomes.set("shop", "restarting");
  old.run();
  expect(old.view("shop")?.problems[0]).toMatch(/^The site is down/);

  const dataDir = mkdtempSync(join(tmpdir(), "portal-predecessor-"));
  onTestFinished(() => rmSync(dataDir, { recursive: true }));
  await using portal = await Portal.start({ dataDir, flags: { "unsafe-no-fsync": "true" } });
  const { client } = portal;
  const { id: lease } = await client.leases.grant(600);
  for (const entry of old.store.read([prefixes.all]).entries) {
    const isLeased = /^scheduler\/(agents|states|listeners)\//.test(entry.key);
    await client.kv.put(entry.key, textOf(entry), isLeased ? { lease } : {});
  }
  // A restore raises the store's revision far above those of its keys.
  const get = client.kv.get.bind(client.kv);
  vi.spyOn(client.kv, "get").mockImplementation(async (key) => {
    const found = await get(key);
    return found && Object.assign(found, { modRevision: -1e9 });
  });
  const host = new MemoryHost();
  await writeRestoreRecord(host, {
    location: "",
    id: "",
    workers: [],
    notes: [],
    pendingPaths: {},
  });
  await adaptStore(client, host, { agent: "one", identity: "one" });

  const store = new ClientStore(client);
  const alertsOfPlan = async () => {
    const now = { ms: Date.now(), wallMs: Date.now(), alertsSince: 0, sendsResolved: true };
    const changes = plan(await readClusterState(store), now).actions.flatMap((it) => it.changes);
    return changes.filter((it) => "put" in it && it.put.startsWith(prefixes.alerts));
  };
  expect(await alertsOfPlan()).toEqual([]);
  await client.put(keys.agent("one"), JSON.stringify(old.json(keys.agent("one"))));
  expect(await alertsOfPlan()).toEqual([]);
  const { status, processes } = await readApp(store, "shop", Date.now());
  expect([status, processes[0]?.problems]).toEqual(["starting", []]);
  const { pending, lastError } = await readWebhook(store);
  expect([pending, lastError]).toEqual([0, undefined]);
  expect((await store.read([prefixes.openAlerts])).entries).toEqual([]);
});
