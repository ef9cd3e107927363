// Restores data that is on volumes, and makes restores fail, under real systemd. The server is then
// replaced by one with other addresses and other volumes. restore.test.mjs covers S3 and clusters.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { join } from "node:path";
import { beforeAll, describe, test } from "vitest";
import { skipAfterFailure, useFolder } from "../support/hooks.mjs";
import { backupKeyIn, kept, useBackupCentre } from "./backups.mjs";
import { acme, privateAddress, publicAddress } from "./cluster/data-centre.mjs";

const restore = "portal data restore shop";
const page = (path = "", flags = "") =>
  `curl -sSfk -m 5 ${flags} --resolve shop.example.com:443:127.0.0.1 https://shop.example.com/${path}`;
const web = "processes: {web: {run: node server.cjs, update: {healthyMs: 500}}}";
/** The build of blog needs a program that only the first server has. No DNS record leads to it. */
const apps = {
  shop: `domains: [shop.example.com]\nkeep: [uploads, db.sqlite3]\n${web}`,
  blog: `domains: [blog.example.com]\nkeep: [uploads]\nbuild: /srv/compiler\n${web}`,
  wiki: `keep: [uploads]\n${web}`,
};
const installCompiler = "ln -s /bin/true /srv/compiler";

const folder = useFolder("restore-failures");
const centre = useBackupCentre(folder);
/** The server that runs the apps. */
let server;
const sh = (script) => server.sh(script);
const until = (script) => server.until(script);
/** The key of the backups. */
let key;
skipAfterFailure({ firstOnly: true });

test("three apps run on a server with backups", async () => {
  server = await centre.addServer("one");
  centre.pointDomain("shop.example.com", ["one"]);
  const addresses = `--public-address ${publicAddress("one")} --private-address ${privateAddress("one")}`;
  const output = sh(`portal setup ${addresses} ${acme} --backup /srv/backups; ${installCompiler}`);
  for (const [app, settings] of Object.entries(apps))
    sh(`mkdir /srv/${app}; cd /srv/${app}; cp /shared/shop/server.cjs .
      echo 'app: ${app}\n${settings}' > portal.yaml; portal deploy`);
  sh(`portal stop --app wiki; portal run --app shop -- sqlite3 db.sqlite3 'CREATE TABLE t(n)'`);
  await until(page("first", "-X POST"));
  key = backupKeyIn(output);
});

/** Runs a script that must fail with a message and without a stack trace, and returns its output. */
function failure(script) {
  const output = sh(`if (${script}); then exit 1; fi`);
  assert.match(output, /^Error: /m);
  assert.doesNotMatch(output, /^\s+at |\/proc\//m);
  return output;
}

describe("volumes", () => {
  const mount = (
    path,
    volume,
  ) => `mkdir ${volume}; mount -t tmpfs -o size=16m,mode=755 none ${volume}
    cp -a ${path}/. ${volume}; rm -r ${path}; mkdir ${path}; mount --bind ${volume} ${path}`;
  const link = (path, target) => `mv ${path} ${target}; ln -s ${target} ${path}`;
  const layouts = {
    "kept/ is a mount point and an entry is a link": `${mount(kept, "/srv/all")}
      ${link(`${kept}/shop/db.sqlite3+`, "/srv/database")}`,
    "kept/shop is a link and an entry is a mount point": `${link(`${kept}/shop`, "/srv/shop-data")}
      ${mount(`${kept}/shop/uploads`, "/srv/uploads")}`,
  };
  const sql = (statement) => sh(`portal run --app shop -- sqlite3 db.sqlite3 '${statement}'`);
  const layout = `findmnt -rno TARGET | grep -e kept -e /srv; find ${kept}/ ${kept}/shop/ -maxdepth 1 -type l`;
  for (const [name, move] of Object.entries(layouts))
    test(`an app is restored where ${name}`, async () => {
      sh(`portal stop --app shop; portal stop --app blog; ${move}
        portal start --app shop; portal start --app blog; portal data backup`);
      const before = sh(layout);
      await until(page("later", "-X POST"));
      sql("INSERT INTO t VALUES (1)");
      const folders = /stay in (.*) for 14 days/.exec(sh(restore))[1].split(" and ");
      assert.deepEqual([await until(page()), sql("SELECT count(*) FROM t")], ["first", "0"]);
      assert.equal(sh(layout), before);
      assert.equal(sh(`realpath -e ${folders.join(" ")}`), folders.join("\n"));
      assert.match(sh(`find ${folders.join(" ")} -type f`), /uploads\/later$/m);
    });

  test("a restore does not fill a bare mount point", async () => {
    sh(`portal stop --app shop; umount ${kept}/shop/uploads`);
    assert.match(failure(restore), /uploads is not mounted/);
    assert.equal(sh(`ls -A ${kept}/shop/uploads`), "");
    sh(`mount --bind /srv/uploads ${kept}/shop/uploads; portal start --app shop`);
  });
});

describe("restores that fail", () => {
  const pids = "pgrep --uid portal-app-shop";
  const leftovers = `find ${kept}/shop/ /srv/database /var/lib/portal-agent/restores -name '.portal,restore' -o -name 'shop.*'`;
  const whileStopping = (action) => `: > /srv/log; ${restore} > /srv/log 2>&1 &
    until grep -q stopping /srv/log; do kill -0 $!; sleep 0.01; done
    ${action}; wait $! && exit 1; cat /srv/log`;
  const expectOldData = async () => {
    assert.equal(await until(page()), "first unsaved");
    await until(`test -z "$(${leftovers})"`);
  };

  test("a volume without room fails the restore before the app stops", async () => {
    const before = sh(pids);
    sh("head -c 10M /dev/urandom > /srv/uploads/large; portal data backup");
    assert.match(
      failure(restore),
      /disk is full at \/srv\/shop-data\/uploads\n.*data of shop is unchanged/s,
    );
    assert.deepEqual([sh(pids), sh(leftovers)], [before, ""]);
    sh(`rm /srv/uploads/large; portal data backup; ${page("unsaved", "-X POST")}`);
  });

  test("an interrupted restore starts the app again", async () => {
    assert.match(sh(whileStopping("kill -TERM $!")), /interrupted.*unchanged, and it runs again/s);
    await expectOldData();
  });

  test("the agent starts the app after the restore was killed", async () => {
    sh(whileStopping("kill -KILL $!"));
    await until("portal worker why shop | grep 'A restore of shop on agent one was interrupted'");
    await expectOldData();
  });

  test("the app returns with the store, if that went away during the restore", async () => {
    const output = sh(
      whileStopping("systemctl stop --no-block portal; systemctl kill -s KILL portal"),
    );
    assert.match(output, /may still be stopped.*the agent starts it/s);
    sh("systemctl start portal");
    await expectOldData();
  });
});

describe("a new server", () => {
  let setup;
  let own;
  beforeAll(async () => {
    setup = `RESTIC_PASSWORD=${key} portal setup --restore /srv/backups`;
    own = `${setup} --private-address ${privateAddress("three")}`;
    sh("portal data backup");
    await centre.cutPower("one");
    server = await centre.addServer("three");
    const backups = (name) => join(folder, name, "rootfs/srv/backups");
    execFileSync("cp", ["--archive", backups("one"), backups("three")]);
  });

  test("a server is not restored without its private address or its volume", async () => {
    assert.match(failure(setup), /had the private address 10.0.0.1/);
    sh(`mkdir -p ${kept}; echo none ${kept} tmpfs nofail,mode=755 0 0 > /etc/fstab`);
    assert.match(failure(own), /kept is in \/etc\/fstab, but is not mounted/);
    sh(`test ! -e /etc/portal; mount ${kept}`);
  });

  test("a restore fails while the build of an app does", async () => {
    const output = failure(`${own} --backup off`);
    assert.match(output, /not all of its apps answer.\s+blog:.*compiler.*portal logs --app blog/s);
    assert.doesNotMatch(output, /This server is ready|^ +(shop|wiki):/m);
    assert.match(output, /wiki is stopped.*changed from 10.0.0.1 to 10.0.0.3.*address 192.0.2.1/s);
    assert.equal(sh(page()), "first unsaved");
    sh(`mountpoint ${kept}; test -f ${kept}/shop/db.sqlite3+/db.sqlite3`);
  });

  test("a second run refuses the flags that it cannot apply", async () => {
    for (const flags of ["--to 2020-01-01", "--name three", "--restore /srv/other"])
      assert.match(failure(`${setup} ${flags}`), new RegExp(`Cannot apply ${flags}`));
  });

  test("a second run succeeds once the sites answer, and applies a new address", async () => {
    sh(`${installCompiler}; portal restart --app blog; ${page("new", "-X POST")}`);
    const output = sh(`${setup} --public-address ${publicAddress("three")}`);
    assert.match(output, /This server is ready.*blog.example.com has no certificate yet/s);
    assert.match(output, /changed from 192.0.2.1 to 192.0.2.3/);
    assert.match(sh("portal token create shop"), /@192.0.2.3:/);
    assert.equal(sh(page()), "first new unsaved");
    assert.match(failure("portal data backup"), /Backups are off/);
    sh(`${setup} --backup /srv/backups; portal data backup`);
  });
});
