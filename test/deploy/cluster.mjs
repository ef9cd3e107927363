// Follows docs/apps/servers.md on servers under real systemd, with certificates from Pebble.
// While the site has visitors and a schedule, each server loses its power, one is cut off from the
// others, one is replaced, and all are upgraded.
import assert from "node:assert/strict";
import { join } from "node:path";
import { DataCentre, download } from "./cluster/data-centre.mjs";
import { domain, shopTest } from "./cluster/shop.mjs";
import { buildDeb } from "./packaged.mjs";

export { download };

const maxFailingMs = 5000;
const founders = ["one", "two", "three"];
const voters = (names) => Object.fromEntries(names.map((name) => [name, "voter"]));

export async function run({ checks, folder }) {
  const centre = new DataCentre();
  try {
    await centre.open(folder);
    const test = shopTest(centre, checks, "cluster");
    if (!(await checkSetup(test))) return;
    for (const name of founders) await checkPowerCut(test, name);
    await checkPartition(test);
    await checkReplacement(test);
    await checkUpgrade(test, buildDeb(join(folder, "shared"), "2"));
    await test.check("no scheduled run has started twice", test.expectNoRepeatedRun);
  } finally {
    await centre.close();
  }
}

function checkSetup(test) {
  const { centre, on, check } = test;
  return check("three servers form a cluster, and each serves the site", async () => {
    for (const name of founders) await centre.addServer(name);
    centre.pointDomain(domain, founders.toReversed());
    test.setUp("one");
    test.createProject();
    // This token names only the first server.
    centre.laptop(`portal login ${on("one", "portal token create shop 2>/dev/null")}`);
    assert.match(test.join("two", on("one", "cat /etc/portal/setup/join.env")), /two .* learner/);
    assert.match(test.join("three", test.joinToken("two")), /survives the loss of any server/);
    await centre.followMembers(founders);
    for (const name of founders) assert.match(on(name, "portal setup"), /^Nothing needs to change/);
    await test.deploy("one");
    for (const name of founders) await test.expectSite(name);
  });
}

function checkPowerCut(test, name) {
  const { centre, on, check } = test;
  const [survivor] = founders.filter((other) => other !== name);
  return check(`the site and its deploys survive a power cut of ${name}`, async () => {
    await test.underLoad(founders, maxFailingMs, async () => {
      await centre.cutPower(name);
      assert.match(on(survivor, "sleep 5; portal servers list"), new RegExp(`${name} .* down`));
      // The token names this server. The deploy begins while the server's agent still has its lease.
      if (name === "one") await test.deploy(survivor);
      if (name === "one") await test.expectInstancesAwayFrom(name, survivor);
      else centre.laptop("cd shop; portal status");
    });
    await test.underLoad(founders, maxFailingMs, async () => {
      await centre.powerOn(name);
      await test.expectMembers(name, voters(founders));
      await test.expectSite(name);
      await centre.machines[name].until(
        `portal agents show ${name}; portal agents rebalance --wait`,
      );
    });
  });
}

function checkPartition(test) {
  const { centre, on, check } = test;
  return check("a server that visitors reach, but the others do not, harms neither", async () => {
    await test.underLoad(founders, maxFailingMs, async () => {
      centre.disconnect("one", ["private"]);
      await test.expectInstancesAwayFrom("one", "two");
      await test.deploy("two");
    });
    await test.underLoad(founders, maxFailingMs, async () => {
      centre.reconnect("one");
      await test.expectMembers("one", voters(founders));
      await test.expectSite("one");
      on("two", "portal agents rebalance --wait");
    });
  });
}

async function checkReplacement(test) {
  const { centre, on, check } = test;
  await check("one command replaces a dead server, but not a running one", async () => {
    await centre.addServer("four");
    const token = test.joinToken("two");
    assert.throws(() => test.join("four", token, "--replace one"), /one is still running/);
    await test.underLoad([...founders, "four"], maxFailingMs, async () => {
      await centre.cutPower("one");
      centre.pointDomain(domain, ["four", "two", "three"]);
      assert.match(test.join("four", token, "--replace one"), /survives the loss of any server/);
      await test.expectMembers("two", voters(["two", "three", "four"]));
      await test.expectInstancesAwayFrom("one", "two");
      await test.deploy("four");
    });
  });

  await check("the replaced server stops if it returns", async () => {
    const { until } = await centre.powerOn("one");
    await until("test ! -e /etc/portal/setup; ! pgrep -x 'portal|caddy'");
    on("one", 'test -z "$(pgrep --uid portal-app-shop)"');
    await centre.destroy("one");
  });
}

function checkUpgrade(test, upgrade) {
  const servers = ["two", "three", "four"];
  return test.check("an upgrade of one server after the other fails no visit", () =>
    test.underLoad(servers, 0, async () => {
      for (const name of servers) {
        test.on(name, upgrade);
        await test.expectMembers(name, voters(servers));
      }
      await test.deploy("two");
    }),
  );
}
