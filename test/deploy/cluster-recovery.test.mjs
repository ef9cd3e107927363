// Loses two servers of three under real systemd, and recovers the cluster on the third. The command
// is killed and the survivor loses its power on the way. Both lost servers then return together.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { join } from "node:path";
import { beforeAll, test } from "vitest";
import { needPackages } from "../../tools/debian-packages.mjs";
import { skipAfterFailure, useFolder } from "../support/hooks.mjs";
import { domain, shopIn } from "./cluster/shop.mjs";
import { useDataCentre } from "./cluster/use-data-centre.mjs";
import { packagesFor } from "./packages.mjs";

const founders = ["one", "two", "three"];
const recover = "portal servers recover --yes";
const safeRemedyFirst = /start the servers that are down.*sudo portal servers recover/s;
const note = "/var/lib/portal-agent/kept/notes/pages/first";

beforeAll(() => needPackages(packagesFor.backups));
const folder = useFolder("cluster-recovery");
const centre = useDataCentre(folder);
const shop = shopIn(centre);
const { on } = shop;
const revisionOn = (name, key) =>
  JSON.parse(on(name, `portal put ${key} value -w json`)).header.revision;
/** The revision of the last write that only the lost servers have. */
let lostRevision;
skipAfterFailure();

test("three servers run two apps, and refuse a recovery", async () => {
  for (const name of founders) await centre.addServer(name);
  centre.pointDomain(domain, founders);
  shop.setUp("one");
  await centre.withoutRestarts(["one"], () => {
    for (const name of ["two", "three"]) shop.join(name, shop.joinToken("one"));
  });
  on(
    "two",
    `portal agents drain one; portal agents drain three; mkdir /srv/notes; cd /srv/notes
      printf 'app: notes\\nkeep: [pages]\\nprocesses: {writer: sleep infinity}' > portal.yaml; portal deploy
      portal agents drain one --off; portal agents drain three --off
      echo kept > ${note}; mkdir /srv/backups; portal setup --backup /srv/backups; portal data backup`,
  );
  // The directory stands for a disk that every server mounts.
  const served = (name) => join(folder, name, "rootfs/srv");
  execFileSync("cp", ["-a", join(served("two"), "backups"), served("one")]);
  shop.createProject();
  centre.laptop(`portal login ${on("two", "portal token create shop 2>/dev/null")}`);
  await shop.deploy("one");
  assert.throws(() => on("one", recover), /the store has a quorum/);
});

test("without a quorum, the commands name the recovery", async () => {
  const token = shop.joinToken("one");
  revisionOn("one", "newest");
  centre.disconnect("one", ["private"]);
  await centre.machines.two.until("for n in 1 2 3 4 5; do portal put unseen $n; done");
  lostRevision = revisionOn("two", "unseen");
  for (const name of ["two", "three"]) await centre.cutPower(name);
  centre.reconnect("one");
  centre.pointDomain(domain, ["one"]);
  const four = await centre.addServer("four");
  four.sh(`{ portal setup --join ${token} --replace two || touch /srv/failed; } > /srv/log 2>&1 &`);
  assert.throws(() => on("one", "portal servers list"), safeRemedyFirst);
  assert.throws(
    () => on("one", "RESTIC_PASSWORD=key portal setup --restore /srv/backups"),
    ({ message }) => safeRemedyFirst.test(message) && !/purge|rm -rf/.test(message),
  );
  assert.match(await four.until("test -e /srv/failed; cat /srv/log"), safeRemedyFirst);
});

test("a recovery survives a kill and a power cut, and keeps the newest data", async () => {
  const killAt = (path) =>
    on("one", `${recover} & until ls -d ${path}; do kill -0 $!; done 2>/dev/null; kill -KILL $!`);
  killAt("/var/lib/portal/data/recovery/member");
  killAt("/var/lib/portal/data/before-recovery.*/member");
  await centre.cutPower("one");
  await centre.powerOn("one");
  assert.throws(() => on("one", "portal setup"), /complete it with `sudo portal servers recover`/);
  const output = on("one", recover);
  console.log(output);
  assert.match(output, /two is removed.*three is removed.*`sudo portal data restore notes`/s);
  const keptFolder = /stays in (\S+),/.exec(output)[1];
  on("one", `portal snapshot status ${keptFolder}`);

  assert.equal(on("one", "portal get newest --print-value-only"), "value");
  assert(revisionOn("one", "recovered") > lostRevision);
  await shop.expectSite("one");
  await shop.deploy("one");
  const state = "systemctl show -p MainPID portal portal-agent; ls /var/lib/portal/data";
  const before = on("one", state);
  assert.match(on("one", recover), /recovered already.*data restore notes/s);
  assert.equal(on("one", state), before);
  assert.match(on("one", "portal setup"), /^Nothing needs to change/);

  on("one", "portal data restore notes --yes; portal data backup");
  assert.equal(on("one", `cat ${note}`), "kept");
  await centre.machines.one.until("ls /var/lib/portal-backup | grep '^full-001'");
});

test("two lost servers that return with a quorum stop, and change nothing", async () => {
  const lost = ["two", "three"];
  centre.disconnect("one", ["private"]);
  for (const name of lost) await centre.powerOn(name);
  await centre.machines.two.until("portal put stale value; pgrep --uid portal-app-notes");
  const member = on("one", "systemctl show -p MainPID portal");
  await shop.underLoad(["one"], 0, async () => {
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
  await shop.expectMembers("one", { one: "voter" });
});

test("a new and a former server join, and stay after a restart", async () => {
  shop.join("four", shop.joinToken("one"), "--replace two");
  shop.join("three", shop.joinToken("one"));
  on("one", "systemctl restart portal");
  await shop.expectMembers("one", { one: "voter", three: "voter", four: "voter" });
  await shop.deploy("four");
});
