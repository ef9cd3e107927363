// Loses two servers of three under real systemd, and recovers the cluster on the third. The command
// is killed and the survivor loses its power on the way. Both lost servers then return together.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { join } from "node:path";
import { needPackages } from "../../tools/debian-packages.mjs";
import { DataCentre, download as downloadServers } from "./cluster/data-centre.mjs";
import { domain, shopTest } from "./cluster/shop.mjs";

const founders = ["one", "two", "three"];
const recover = "portal servers recover --yes";
const safeRemedyFirst = /start the servers that are down.*sudo portal servers recover/s;
const note = "/var/lib/portal-agent/kept/notes/pages/first";

export function download() {
  needPackages({ restic: "/usr/bin/restic", sqlite3: "/usr/bin/sqlite3" });
  return downloadServers();
}

export async function run({ checks, folder }) {
  download();
  const centre = new DataCentre();
  try {
    await centre.open(folder);
    const test = shopTest(centre, checks, "cluster recovery");
    const revisionOn = (name, key) =>
      JSON.parse(test.on(name, `portal put ${key} value -w json`)).header.revision;
    for (const step of [checkSetup, checkLoss, checkRecovery, checkReturn, checkNewServer])
      if (!(await step(Object.assign(test, { folder, revisionOn })))) return;
  } finally {
    await centre.close();
  }
}

function checkSetup(test) {
  const { centre, on, check } = test;
  return check("three servers run two apps, and refuse a recovery", async () => {
    for (const name of founders) await centre.addServer(name);
    centre.pointDomain(domain, founders);
    test.setUp("one");
    for (const name of ["two", "three"]) test.join(name, test.joinToken("one"));
    await centre.followMembers(founders);
    on(
      "two",
      `portal agents drain one; portal agents drain three; mkdir /srv/notes; cd /srv/notes
      printf 'app: notes\\nkeep: [pages]\\nprocesses: {writer: sleep infinity}' > portal.yaml; portal deploy
      portal agents drain one --off; portal agents drain three --off
      echo kept > ${note}; mkdir /srv/backups; portal setup --backup /srv/backups; portal data backup`,
    );
    // The directory stands for a disk that every server mounts.
    const served = (name) => join(test.folder, name, "rootfs/srv");
    execFileSync("cp", ["-a", join(served("two"), "backups"), served("one")]);
    test.createProject();
    centre.laptop(`portal login ${on("two", "portal token create shop 2>/dev/null")}`);
    await test.deploy("one");
    assert.throws(() => on("one", recover), /the store has a quorum/);
  });
}

function checkLoss(test) {
  const { centre, on, check } = test;
  return check("without a quorum, the commands name the recovery", async () => {
    const token = test.joinToken("one");
    test.revisionOn("one", "newest");
    centre.disconnect("one", ["private"]);
    await centre.machines.two.until("for n in 1 2 3 4 5; do portal put unseen $n; done");
    test.lostRevision = test.revisionOn("two", "unseen");
    for (const name of ["two", "three"]) await centre.cutPower(name);
    centre.reconnect("one");
    centre.pointDomain(domain, ["one"]);
    const four = await centre.addServer("four");
    four.sh(
      `{ portal setup --join ${token} --replace two || touch /srv/failed; } > /srv/log 2>&1 &`,
    );
    assert.throws(() => on("one", "portal servers list"), safeRemedyFirst);
    assert.throws(
      () => on("one", "RESTIC_PASSWORD=key portal setup --restore /srv/backups"),
      ({ message }) => safeRemedyFirst.test(message) && !/purge|rm -rf/.test(message),
    );
    assert.match(await four.until("test -e /srv/failed; cat /srv/log"), safeRemedyFirst);
  });
}

function checkRecovery(test) {
  const { centre, on, check } = test;
  return check(
    "a recovery survives a kill and a power cut, and keeps the newest data",
    async () => {
      const killAt = (path) =>
        on(
          "one",
          `${recover} & until ls -d ${path}; do kill -0 $!; done 2>/dev/null; kill -KILL $!`,
        );
      killAt("/var/lib/portal/data/recovery/member");
      killAt("/var/lib/portal/data/before-recovery.*/member");
      await centre.cutPower("one");
      await centre.powerOn("one");
      assert.throws(
        () => on("one", "portal setup"),
        /complete it with `sudo portal servers recover`/,
      );
      const output = on("one", recover);
      console.log(output.replace(/^/gm, "        "));
      assert.match(output, /two is removed.*three is removed.*`sudo portal data restore notes`/s);
      const keptFolder = /stays in (\S+),/.exec(output)[1];
      on("one", `portal snapshot status ${keptFolder}`);

      assert.equal(on("one", "portal get newest --print-value-only"), "value");
      assert(test.revisionOn("one", "recovered") > test.lostRevision);
      await test.expectSite("one");
      await test.deploy("one");
      const state = "systemctl show -p MainPID portal portal-agent; ls /var/lib/portal/data";
      const before = on("one", state);
      assert.match(on("one", recover), /recovered already.*data restore notes/s);
      assert.equal(on("one", state), before);
      assert.match(on("one", "portal setup"), /^Nothing needs to change/);

      on("one", "portal data restore notes --yes; portal data backup");
      assert.equal(on("one", `cat ${note}`), "kept");
      await centre.machines.one.until("ls /var/lib/portal-backup | grep '^full-001'");
    },
  );
}

function checkReturn(test) {
  const { centre, on, check } = test;
  const lost = ["two", "three"];
  return check("two lost servers that return with a quorum stop, and change nothing", async () => {
    centre.disconnect("one", ["private"]);
    for (const name of lost) await centre.powerOn(name);
    await centre.machines.two.until("portal put stale value; pgrep --uid portal-app-notes");
    const member = on("one", "systemctl show -p MainPID portal");
    await test.underLoad(["one"], 0, async () => {
      centre.reconnect("one");
      for (const name of lost) {
        await centre.machines[name].until("test ! -e /etc/portal/setup; ! pgrep -x 'portal|caddy'");
        on(name, 'test -z "$(ps -eo user:32= | grep portal-app)"');
      }
    });
    // The agent rescues the files of an app that was restored elsewhere, if it runs long enough.
    const found = "find /var/lib/portal-agent/kept /var/lib/portal-agent/rescued -name first";
    assert.equal(on("two", `${found} -exec cat {} + 2>/dev/null || true`), "kept");
    assert.equal(on("one", "systemctl show -p MainPID portal"), member);
    assert.equal(on("one", "portal servers sync; portal get stale; portal get unseen"), "");
    await test.expectMembers("one", { one: "voter" });
  });
}

function checkNewServer(test) {
  const { centre, on, check } = test;
  return check("a new and a former server join, and stay after a restart", async () => {
    test.join("four", test.joinToken("one"), "--replace two");
    test.join("three", test.joinToken("one"));
    await centre.followMembers(["one", "three", "four"]);
    on("one", "systemctl restart portal");
    await test.expectMembers("one", { one: "voter", three: "voter", four: "voter" });
    await test.deploy("four");
  });
}
