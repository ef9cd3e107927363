// Follows docs/apps/data.md under real systemd, with SeaweedFS as the S3 server. A server is
// destroyed and restored, and an app leaves a server that is cut off and later returns.
// restore-failures.test.mjs covers volumes, and restores that fail.
import assert from "node:assert/strict";
import { describe, test } from "vitest";
import { skipAfterFailure, useFolder } from "../support/hooks.mjs";
import { backupKeyIn, credentials, kept, useBackupCentre } from "./backups.mjs";
import { acme, curl, privateAddress, publicAddress } from "./cluster/data-centre.mjs";

const location = "'s3://backups/site 1'";
const restoreWith = (key) =>
  `${credentials} RESTIC_PASSWORD=${key} portal setup --restore ${location}`;
const wikiPage = (flags = "") =>
  `curl -sSf -m 5 ${flags} -H Host:wiki.example.com http://127.0.0.1`;

const centre = useBackupCentre(useFolder("restore"), { hasS3: true });
const sh = (script) => centre.machines.one.sh(script);
const visit = (app, path = "/", flags = "") =>
  centre.machines.outside.until(`${curl} ${flags} https://${app}.example.com${path}`);
const upload = (app, name) => visit(app, `/${name}`, "-X POST");
/** The key of the backups. */
let key;
skipAfterFailure();

test("two apps with kept data run on one server", async () => {
  await centre.addServer("one");
  sh(`portal setup --public-address ${publicAddress("one")} ${acme}`);
  for (const app of ["shop", "blog"]) centre.pointDomain(`${app}.example.com`, ["one"]);
  centre.laptop(`echo ${sh("portal token create --all-apps 2>/dev/null")} | portal login
      cp -r /shared/shop .; cd shop; portal secrets set API_KEY=secret; portal deploy
      printf 'app: blog\\ndomains: [blog.example.com]\\nkeep: [uploads]\\nprocesses: {web: node server.cjs}' > blog.yaml
      portal deploy --file blog.yaml`);
  for (const app of ["shop", "blog"]) await upload(app, "first");
});

describe("backups", () => {
  const status = () => centre.laptop("portal status shop");
  test("wrong credentials are refused, and the timer does nothing", async () => {
    const wrong = `${credentials}-wrong portal setup --backup ${location}`;
    assert.throws(() => sh(wrong), /Cannot back up to s3:.*signature/s);
    sh("systemctl is-active portal-data-backup.timer; systemctl start portal-data-backup");
    assert.throws(() => sh("portal data backup"), /Backups are off/);
  });

  test("setup prints the key, and takes the first backup", async () => {
    key = backupKeyIn(sh(`${credentials} portal setup --backup ${location}`));
    sh("systemctl start portal-data-backup");
    assert.match(sh("portal data list shop"), /one +blog, shop/);
    assert.match(status(), /backup +\d+ s ago/);
    assert.equal(sh(`cat ${kept}/shop/dumps/all`), "portal-app-shop secret");
    assert.match(sh("portal setup"), /^Nothing needs to change/);
  });

  test("a failed dump shows in the status until a backup succeeds", async () => {
    await upload("shop", "broken");
    assert.throws(() => sh("portal data backup"), /the backup command of shop failed/);
    assert.match(status(), /The last backup of one failed/);
    assert.match(sh("portal data list"), /blog, shop \(incomplete\)/);
    sh(`rm ${kept}/shop/uploads/broken; portal data backup`);
    assert.doesNotMatch(status(), /failed/);
  });
});

describe("an earlier time", () => {
  test("one app returns to an earlier time, even if the command is killed", async () => {
    const time = sh("date --utc +%FT%TZ; sleep 1");
    for (const app of ["shop", "blog"]) await upload(app, "second");
    sh("portal data backup");
    const blogPids = "pgrep --uid portal-app-blog";
    const before = sh(blogPids);
    const restore = `portal data restore shop --to ${time}`;
    sh(`${restore} > /srv/log & until grep -q stopping /srv/log; do kill -0 $!; sleep 0.02; done
      kill -KILL $!; wait; ${restore}`);
    assert.deepEqual([await visit("shop"), await visit("blog")], ["first", "first second"]);
    assert.equal(sh(blogPids), before);
    sh("ls /var/lib/portal-agent/rescued/shop/*/uploads/second");
    await checkDatabase();
  });

  test("the restored dump stays until the dumps are resumed", async () => {
    sh(`echo restored > ${kept}/shop/dumps/all`);
    assert.throws(() => sh("portal data backup"), /shop makes no new dump.*--resume shop/);
    assert.equal(sh(`cat ${kept}/shop/dumps/all`), "restored");
    sh("portal data backup --loaded shop");
    assert.equal(sh(`cat ${kept}/shop/dumps/all`), "portal-app-shop secret");
  });
});

describe("a lost server", () => {
  const certificate = () =>
    centre.machines.outside.sh(
      "openssl s_client -connect shop.example.com:443 </dev/null 2>/dev/null | openssl x509 -noout -serial",
    );
  let before;
  test("a restore refuses a server that is in use, and a wrong key", async () => {
    before = certificate();
    await upload("shop", "third");
    sh("portal data backup");
    assert.throws(() => sh(restoreWith(key)), /this server has been set up/);
    await centre.destroy("one");
    await centre.addServer("one");
    assert.throws(() => sh(restoreWith("wrong")), /wrong password/);
    assert.match(sh(`${restoreWith(key)} --dry-run`), /will be restored with the backup of one/);
    // The apps' users get other numbers than they had.
    sh("test ! -e /etc/portal; useradd --system one; useradd --system two");
  });

  test("a killed restore can be repeated, and the sites return", async () => {
    sh(`${restoreWith(key)} & until test -e /etc/portal/setup/agent.env; do kill -0 $!; sleep 0.01; done
      kill -KILL $!; wait`);
    assert.throws(() => sh("portal setup"), /A restore was interrupted/);
    assert.match(sh(restoreWith(key)), /This server is ready.*portal token list.*--resume shop/s);
    // The sites answer as soon as the command has succeeded.
    sh("curl -sSfk -m 5 --resolve shop.example.com:443:127.0.0.1 https://shop.example.com");
    assert.deepEqual([await visit("shop"), await visit("blog")], ["first third", "first second"]);
    assert.equal(certificate(), before);
    await checkDatabase();
  });

  test("the old token deploys, backups continue, and a repetition loses nothing", async () => {
    await upload("shop", "fourth");
    centre.laptop("cd shop; echo // changed >> server.cjs; portal deploy");
    assert.match(sh(restoreWith(key)), /restored already/);
    assert.throws(() => sh(`${restoreWith(key)} --to 2020-01-01`), /Cannot apply --to/);
    assert.equal(await visit("shop"), "first fourth third");
    sh("portal data backup --loaded shop; systemctl is-active portal-data-backup.timer");
  });
});

describe("a second server", () => {
  let two;
  test("a joined server saves its own kept data", async () => {
    two = await centre.addServer("two");
    sh(`portal setup --private-address ${privateAddress("one")}`);
    two.sh(`echo ${sh("portal token create --join 2>/dev/null")} | portal setup --join -`);
    sh(`portal agents drain one; cd /shared/shop
      portal worker deploy wiki . --domain http://wiki.example.com --keep uploads -- node server.cjs
      portal agents drain one --off`);
    await two.until(`${wikiPage("-X POST")}/saved`);
    await two.until("portal data backup");
    assert.match(sh("portal data list wiki"), /two +wiki/);
    assert.throws(() => sh("portal data restore wiki"), /its data is on two, which is online/);
  });

  test("one command starts an app elsewhere when its server is cut off", async () => {
    two.sh(`${wikiPage("-X POST")}/unsaved`);
    centre.disconnect("two");
    await centre.machines.one.until("portal status wiki | grep 'portal data restore wiki'");
    sh("portal data restore wiki");
    assert.equal(await centre.machines.one.until(wikiPage()), "saved");
  });

  test("the old server returns, stops its copy and sets its files aside", async () => {
    centre.reconnect("two");
    await two.until("ls /var/lib/portal-agent/rescued/wiki/*/kept/uploads/unsaved");
    two.sh(`test ! -e ${kept}/wiki; ! pgrep --uid portal-app-wiki`);
    assert.equal(await two.until(wikiPage()), "saved");
    assert.match(sh("portal worker why wiki"), /was restored on one\. Its files here/);
  });

  test("an app moves between two live servers with its last write", async () => {
    sh(`portal data backup; ${wikiPage("-X POST")}/written; portal stop --app wiki`);
    assert.throws(() => two.sh("portal data restore wiki"), /may have newer writes/);
    sh("portal data backup");
    assert.match(two.sh("portal data restore wiki 2>&1"), /portal start --app wiki/);
    two.sh("portal start --app wiki");
    assert.equal(await two.until(wikiPage()), "saved written");
    await centre.machines.one.until(`test ! -e ${kept}/wiki`);
  });
});

describe("a lost voter", () => {
  test("a server is not restored beside its working cluster", async () => {
    sh("portal data backup");
    const three = await centre.addServer("three");
    assert.throws(() => three.sh(restoreWith(key)), /the backups are those of one, two/);
    assert.throws(() => three.sh(`${restoreWith(key)} --name one`), /store still works at/);
    await centre.destroy("three");
  });

  test("the only voter is restored, and the surviving server joins it again", async () => {
    await centre.destroy("one");
    assert.match(
      centre.machines.two.sh("portal data backup 2>&1 || true"),
      /Saved the files of two/,
    );
    await centre.addServer("one");
    sh(`${restoreWith(key)} --name one`);
    assert.equal(await visit("shop"), "first fourth third");
    await centre.machines.one.until("portal servers list | grep -E '^two .* learner +up'");
    assert.equal(await centre.machines.two.until(wikiPage()), "saved written");
  });
});

/** Checks that the database is intact, and that its writer makes progress. */
async function checkDatabase() {
  const state = await visit("shop", "/database");
  const [, balance] = /^ok\n0\|([1-9]\d*)$/.exec(state) ?? assert.fail(state);
  await centre.machines.outside.until(
    `test "$(${curl} https://shop.example.com/database | grep -o '[0-9]*$')" -gt ${balance}`,
  );
}
