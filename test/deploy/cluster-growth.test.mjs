// Grows two machines that version 0.3.0 has set up into a cluster while their site has visitors. The
// cluster then gets a fourth server, and shrinks to one. The laptop keeps its old token.
import assert from "node:assert/strict";
import { describe, test } from "vitest";
import { skipAfterFailure, useFolder } from "../support/hooks.mjs";
import { acme, publicAddress } from "./cluster/data-centre.mjs";
import { domain, shopIn } from "./cluster/shop.mjs";
import { useDataCentre } from "./cluster/use-data-centre.mjs";

const deployWorker = "portal worker deploy shop .";

const centre = useDataCentre(useFolder("cluster-growth"));
const shop = shopIn(centre);
const { on } = shop;
skipAfterFailure({ firstOnly: true });

test("the machines of 0.3.0 become a cluster without a failed visit", async () => {
  for (const name of ["one", "two"]) await centre.addServer(name, centre.packages.released);
  await centre.addServer("three");
  centre.pointDomain(domain, ["one"]);
  shop.setUp("one");
  const joinFile = on("one", "cat /etc/portal/setup/join.env");
  shop.join("two", joinFile, acme);
  shop.createProject();
  centre.laptop(`portal login ${on("one", "portal token create shop 2>/dev/null")}`, "released");
  await shop.deploy(
    "one",
    `${deployWorker} --domain ${domain} --count 2 -- node server.js`,
    "released",
  );

  await shop.underLoad(["one"], 0, async () => {
    on("one", centre.packages.current);
    assert.throws(() => shop.join("three", joinFile), /run `sudo portal setup`/);
    assert.match(on("one", "portal setup"), /portal user delete portal-agent/);
    // The second machine still runs 0.3.0.
    await shop.deploy("one", deployWorker, "released");
    on("two", `${centre.packages.current}; portal setup`);
    await shop.expectMembers("two", { one: "voter", two: "learner" });
    await centre.withoutRestarts(["one", "two"], async () => {
      shop.join("three", joinFile);
      await shop.expectMembers("one", { one: "voter", two: "voter", three: "voter" });
    });
    on("one", "portal user delete portal-agent --yes");
    await shop.deploy("three", deployWorker, "released");
  });
  await centre.addServer("four");
  assert.throws(() => shop.join("four", joinFile), /authentication failed/);
});

describe("joining", () => {
  test("a join token expires, can be revoked, and does not deploy", () => {
    const brief = shop.joinToken("two", "--expires 1s");
    const { id, token } = JSON.parse(
      on("three", `portal token create --join --address ${publicAddress("three")} -w json`),
    );
    assert.throws(() => centre.laptop(`portal login ${token}`), /created for adding a server/);
    on("one", `portal token revoke ${id}; sleep 1`);
    assert.throws(() => shop.join("four", brief), /expired at/);
    assert.throws(() => shop.join("four", token), /revoked/);
    on("four", "test ! -e /etc/portal");
  });

  test("a fourth server gets no member, even if its setup is killed", async () => {
    const token = shop.joinToken("one");
    on(
      "four",
      `portal setup --join ${token} & until test -e /etc/portal/setup/agent.env; do kill -0 $!; sleep 0.02; done; kill -KILL $!`,
    );
    shop.join("four", token);
    await shop.expectMembers("four", { one: "voter", two: "voter", three: "voter", four: "none" });
    assert.match(on("four", "portal setup"), /^Nothing needs to change/);
  });
});

describe("repairs", () => {
  const members = { one: "voter", two: "voter", three: "voter", four: "none" };
  test("the first server's member gets a lost directory back from the others", async () => {
    on(
      "one",
      "portal servers sync; systemctl stop portal; rm -r /var/lib/portal/data; systemctl start --no-block portal",
    );
    await shop.expectMembers("one", members);
  });

  test("a reinstalled server replaces itself", async () => {
    await centre.destroy("three");
    await centre.addServer("three");
    const token = shop.joinToken("four");
    assert.throws(() => shop.join("three", token), /--replace three/);
    await centre.withoutRestarts(["one", "two", "four"], async () => {
      shop.join("three", token, "--replace three");
      await shop.expectMembers("three", members);
    });
  });
});

describe("shrinking", () => {
  const expectStopped = (name) =>
    centre.machines[name].until("test ! -e /etc/portal/setup; ! pgrep -x 'portal|caddy'");
  test("when the first server leaves, the fourth takes its place", () =>
    shop.underLoad(["two"], 0, async () => {
      await shop.deploy("two", deployWorker);
      await centre.withoutRestarts(["two", "three", "four"], async () => {
        on("one", "portal servers remove one");
        await expectStopped("one");
        await shop.expectMembers("four", { two: "voter", three: "voter", four: "voter" });
      });
      await shop.deploy("two", deployWorker);
    }));

  test("two servers that remain have one voter, and survive the loss of either member", async () => {
    await centre.destroy("four");
    assert.throws(() => on("two", "portal servers remove three"), /member of four is down/);
    on("three", "portal servers remove four");
    await shop.expectMembers("three", { two: "voter", three: "learner" });
    // The voter's agent has to notice that the other member is a learner again.
    on("two", "portal agents drain three --wait; portal servers sync; sleep 12");
    await shop.underLoad(["two"], 0, () =>
      on("two", "systemctl stop portal; sleep 65; systemctl start portal"),
    );
    on("two", "portal agents drain three --off");
    await centre.cutPower("three");
    on("two", "systemctl restart portal; portal put greeting hello");
    await centre.powerOn("three");
    await shop.expectMembers("three", { two: "voter", three: "learner" });
  });

  test("the only voter can leave, and its machine can be set up alone", async () => {
    on("two", "portal servers remove two");
    await expectStopped("two");
    await shop.expectMembers("three", { three: "voter" });
    await shop.deploy("three", deployWorker);
    assert.throws(() => on("three", "portal servers remove three"), /only member/);
    assert.match(on("two", "portal setup"), /This server is ready/);
  });
});
