// Grows two machines that version 0.3.0 has set up into a cluster while their site has visitors. The
// cluster then gets a fourth server, and shrinks to one. The laptop keeps its old token.
import assert from "node:assert/strict";
import { acme, DataCentre, download, publicAddress } from "./cluster/data-centre.mjs";
import { domain, shopTest } from "./cluster/shop.mjs";

export { download };

const deployWorker = "portal worker deploy shop .";

export async function run({ checks, folder }) {
  const centre = new DataCentre();
  try {
    await centre.open(folder);
    const test = shopTest(centre, checks, "cluster growth");
    if (!(await checkGrowth(test))) return;
    await checkTokens(test);
    await checkRepairs(test);
    await checkShrinking(test);
  } finally {
    await centre.close();
  }
}

function checkGrowth(test) {
  const { centre, on, check } = test;
  return check("the machines of 0.3.0 become a cluster without a failed visit", async () => {
    for (const name of ["one", "two"]) await centre.addServer(name, centre.packages.released);
    await centre.addServer("three");
    centre.pointDomain(domain, ["one"]);
    test.setUp("one");
    const joinFile = on("one", "cat /etc/portal/setup/join.env");
    test.join("two", joinFile, acme);
    test.createProject();
    centre.laptop(`portal login ${on("one", "portal token create shop 2>/dev/null")}`, "released");
    await test.deploy(
      "one",
      `${deployWorker} --domain ${domain} --count 2 -- node server.js`,
      "released",
    );

    await test.underLoad(["one"], 0, async () => {
      on("one", centre.packages.current);
      assert.throws(() => test.join("three", joinFile), /run `sudo portal setup`/);
      assert.match(on("one", "portal setup"), /portal user delete portal-agent/);
      // The second machine still runs 0.3.0.
      await test.deploy("one", deployWorker, "released");
      on("two", `${centre.packages.current}; portal setup`);
      await test.expectMembers("two", { one: "voter", two: "learner" });
      await centre.followMembers(["one", "two"]);
      test.join("three", joinFile);
      await test.expectMembers("one", { one: "voter", two: "voter", three: "voter" });
      await centre.followMembers(["one", "two", "three"]);
      on("one", "portal user delete portal-agent --yes");
      await test.deploy("three", deployWorker, "released");
    });
    await centre.addServer("four");
    assert.throws(() => test.join("four", joinFile), /authentication failed/);
  });
}

async function checkTokens(test) {
  const { centre, on, check } = test;
  await check("a join token expires, can be revoked, and does not deploy", () => {
    const brief = test.joinToken("two", "--expires 1s");
    const { id, token } = JSON.parse(
      on("three", `portal token create --join --address ${publicAddress("three")} -w json`),
    );
    assert.throws(() => centre.laptop(`portal login ${token}`), /created for adding a server/);
    on("one", `portal token revoke ${id}; sleep 1`);
    assert.throws(() => test.join("four", brief), /expired at/);
    assert.throws(() => test.join("four", token), /revoked/);
    on("four", "test ! -e /etc/portal");
  });

  await check("a fourth server gets no member, even if its setup is killed", async () => {
    const token = test.joinToken("one");
    on(
      "four",
      `portal setup --join ${token} & until test -e /etc/portal/setup/agent.env; do kill -0 $!; sleep 0.02; done; kill -KILL $!`,
    );
    test.join("four", token);
    await test.expectMembers("four", { one: "voter", two: "voter", three: "voter", four: "none" });
    assert.match(on("four", "portal setup"), /^Nothing needs to change/);
  });
}

async function checkRepairs(test) {
  const { centre, on, check } = test;
  const members = { one: "voter", two: "voter", three: "voter", four: "none" };
  await check("the first server's member gets a lost directory back from the others", async () => {
    on(
      "one",
      "portal servers sync; systemctl stop portal; rm -r /var/lib/portal/data; systemctl start --no-block portal",
    );
    await test.expectMembers("one", members);
  });

  await check("a reinstalled server replaces itself", async () => {
    await centre.destroy("three");
    await centre.addServer("three");
    const token = test.joinToken("four");
    assert.throws(() => test.join("three", token), /--replace three/);
    test.join("three", token, "--replace three");
    await test.expectMembers("three", members);
    await centre.followMembers(Object.keys(members));
  });
}

async function checkShrinking(test) {
  const { centre, on, check } = test;
  const expectStopped = (name) =>
    centre.machines[name].until("test ! -e /etc/portal/setup; ! pgrep -x 'portal|caddy'");
  await check("when the first server leaves, the fourth takes its place", () =>
    test.underLoad(["two"], 0, async () => {
      await test.deploy("two", deployWorker);
      on("one", "portal servers remove one");
      await expectStopped("one");
      await test.expectMembers("four", { two: "voter", three: "voter", four: "voter" });
      await centre.followMembers(["two", "three", "four"]);
      await test.deploy("two", deployWorker);
    }),
  );

  await check(
    "two servers that remain have one voter, and survive the loss of either member",
    async () => {
      await centre.destroy("four");
      assert.throws(() => on("two", "portal servers remove three"), /member of four is down/);
      on("three", "portal servers remove four");
      await test.expectMembers("three", { two: "voter", three: "learner" });
      // The voter's agent has to notice that the other member is a learner again.
      on("two", "portal agents drain three --wait; portal servers sync; sleep 12");
      await test.underLoad(["two"], 0, () =>
        on("two", "systemctl stop portal; sleep 65; systemctl start portal"),
      );
      on("two", "portal agents drain three --off");
      await centre.cutPower("three");
      on("two", "systemctl restart portal; portal put greeting hello");
      await centre.powerOn("three");
      await test.expectMembers("three", { two: "voter", three: "learner" });
    },
  );

  await check("the only voter can leave, and its machine can be set up alone", async () => {
    on("two", "portal servers remove two");
    await expectStopped("two");
    await test.expectMembers("three", { three: "voter" });
    await test.deploy("three", deployWorker);
    assert.throws(() => on("three", "portal servers remove three"), /only member/);
    assert.match(on("two", "portal setup"), /This server is ready/);
  });
}
