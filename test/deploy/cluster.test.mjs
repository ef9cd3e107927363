// Follows docs/apps/servers.md on servers under real systemd, with certificates from Pebble.
// While the site has visitors and a schedule, each server loses its power, one is cut off from the
// others, the private network fails, one is shut down, one is replaced, and all are upgraded.

import assert from "node:assert/strict";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { test } from "vitest";
import { skipAfterFailure, useFolder } from "../support/hooks.mjs";
import { domain, shopIn } from "./cluster/shop.mjs";
import { useDataCentre } from "./cluster/use-data-centre.mjs";
import { buildDeb } from "./packaged.mjs";

const maxFailingMs = 5000;
const founders = ["one", "two", "three"];
const voters = (names) => Object.fromEntries(names.map((name) => [name, "voter"]));

const folder = useFolder("cluster");
const centre = useDataCentre(folder);
const shop = shopIn(centre);
const { on } = shop;
skipAfterFailure({ firstOnly: true });

test("three servers form a cluster, and each serves the site", async () => {
  for (const name of founders) await centre.addServer(name);
  centre.pointDomain(domain, founders.toReversed());
  shop.setUp("one");
  shop.createProject();
  // This token names only the first server.
  centre.laptop(`portal login ${on("one", "portal token create shop 2>/dev/null")}`);
  await centre.withoutRestarts(["one"], () => {
    assert.match(shop.join("two", on("one", "cat /etc/portal/setup/join.env")), /two .* learner/);
    assert.match(shop.join("three", shop.joinToken("two")), /survives the loss of any server/);
  });
  for (const name of founders) assert.match(on(name, "portal setup"), /^Nothing needs to change/);
  await shop.deploy("one");
  for (const name of founders) await shop.expectSite(name);
});

test("the first server's services use the members that have joined since their start", async () => {
  for (const unit of ["portal-agent", "portal-transfer"])
    on("one", `journalctl --unit ${unit} | grep 'members have changed.*10.0.0.3'`);
  await centre.withoutRestarts(founders, async () => {
    on("one", "systemctl stop portal");
    await shop.deploy("one");
    on("one", "systemctl start portal");
  });
});

test.for(founders)("the site and its deploys survive a power cut of %s", async (name) => {
  const [survivor] = founders.filter((other) => other !== name);
  await shop.underLoad(founders, maxFailingMs, async () => {
    await centre.cutPower(name);
    assert.match(on(survivor, "sleep 5; portal servers list"), new RegExp(`${name} .* down`));
    // The token names this server. The deploy begins while the server's agent still has its lease.
    if (name === "one") await shop.deploy(survivor);
    if (name === "one") await shop.expectInstancesAwayFrom(name, survivor);
    else centre.laptop("cd shop; portal status");
  });
  await shop.underLoad(founders, maxFailingMs, async () => {
    await centre.powerOn(name);
    await shop.expectMembers(name, voters(founders));
    await shop.expectSite(name);
    await centre.machines[name].until(`portal agents show ${name}; portal agents rebalance --wait`);
  });
});

test("a server that visitors reach, but the others do not, harms neither", async () => {
  await shop.underLoad(founders, maxFailingMs, async () => {
    centre.disconnect("one", ["private"]);
    await shop.expectInstancesAwayFrom("one", "two");
    await shop.deploy("two");
  });
  await shop.underLoad(founders, maxFailingMs, async () => {
    centre.reconnect("one");
    await shop.expectMembers("one", voters(founders));
    await shop.expectSite("one");
    on("two", "portal agents rebalance --wait");
  });
});

test("every server keeps serving while the private network is down", async () => {
  await shop.underLoad(founders, maxFailingMs, async () => {
    for (const name of founders) centre.disconnect(name, ["private"]);
    // The agents' leases last a minute.
    await sleep(70_000);
  });
  await shop.underLoad(founders, 0, async () => {
    on("two", "systemctl restart portal-agent; sleep 5");
    for (const name of founders) await shop.expectSite(name);
    for (const name of founders) centre.reconnect(name);
    await shop.expectMembers("one", voters(founders));
    for (const name of founders) await centre.machines.one.until(`portal agents show ${name}`);
    await centre.machines.one.until("portal agents rebalance --wait");
  });
});

test("a reboot and a stop of the apps' unit fail no visit", async () => {
  await shop.underLoad(founders, 0, async () => {
    await centre.machines.three.powerOff();
    await centre.powerOn("three");
    await shop.expectSite("three");
    on("three", "systemctl stop portal-apps; sleep 12; systemctl start portal-agent");
    await shop.expectSite("three");
    await shop.expectMembers("three", voters(founders));
    await centre.machines.three.until("portal agents rebalance --wait");
  });
});

test("one command replaces a dead server, but not a running one", async () => {
  await centre.addServer("four");
  const token = shop.joinToken("two");
  assert.throws(() => shop.join("four", token, "--replace one"), /one is still running/);
  await shop.underLoad([...founders, "four"], maxFailingMs, async () => {
    await centre.cutPower("one");
    centre.pointDomain(domain, ["four", "two", "three"]);
    await centre.withoutRestarts(["two", "three"], async () => {
      assert.match(shop.join("four", token, "--replace one"), /survives the loss of any server/);
      await shop.expectMembers("two", voters(["two", "three", "four"]));
    });
    await shop.expectInstancesAwayFrom("one", "two");
    await shop.deploy("four");
  });
});

test("the replaced server stops if it returns", async () => {
  const { until } = await centre.powerOn("one");
  await until("test ! -e /etc/portal/setup; ! pgrep -x 'portal|caddy'");
  on("one", 'test -z "$(pgrep --uid portal-app-shop)"');
  await centre.destroy("one");
});

test("an upgrade of one server after the other fails no visit", async () => {
  const servers = ["two", "three", "four"];
  const upgrade = buildDeb(join(folder, "shared"), "2");
  await shop.underLoad(servers, 0, async () => {
    for (const name of servers) {
      on(name, upgrade);
      await shop.expectMembers(name, voters(servers));
    }
    await shop.deploy("two");
  });
});

test("no scheduled run has started twice", () => shop.expectNoRepeatedRun());
