// Follows docs/apps/data.md under real systemd, with SeaweedFS as the S3 server. A server is
// destroyed and restored, and an app leaves a server that is cut off and later returns.
// restore-failures.mjs covers volumes, and restores that fail.
import assert from "node:assert/strict";
import { cpSync, realpathSync } from "node:fs";
import { join } from "node:path";
import { needPackages } from "../../tools/debian-packages.mjs";
import * as centre from "./cluster/data-centre.mjs";
import { download as downloadSeaweedFs } from "./s3.mjs";

const { acme, curl, privateAddress, publicAddress } = centre;
const location = "'s3://backups/site 1'";
export const credentials =
  "AWS_ENDPOINT_URL=http://pebble:8333 AWS_ACCESS_KEY_ID=TESTKEY AWS_SECRET_ACCESS_KEY=test/secret";
const restoreWith = (key) =>
  `${credentials} RESTIC_PASSWORD=${key} portal setup --restore ${location}`;
const wikiPage = (flags = "") =>
  `curl -sSf -m 5 ${flags} -H Host:wiki.example.com http://127.0.0.1`;
const kept = "/var/lib/portal-agent/kept";

export function download() {
  needPackages({ restic: "/usr/bin/restic", sqlite3: "/usr/bin/sqlite3" });
  centre.download();
  return downloadSeaweedFs();
}

export async function run({ checks, folder }) {
  cpSync(realpathSync(join(download(), "weed")), join(folder, "shared/weed"));
  cpSync(join(import.meta.dirname, "restore"), join(folder, "shared/shop"), { recursive: true });
  const world = new centre.DataCentre();
  const check = async (name, body) => {
    const explained = () =>
      body().catch((error) => {
        console.log(world.logs());
        throw error;
      });
    if (!(await checks.check(`restore: ${name}`, explained, 600_000)))
      throw new Error("the remaining checks depend on this one");
  };
  const sh = (script) => world.machines.one.sh(script);
  const visit = (app, path = "/", flags = "") =>
    world.machines.outside.until(`${curl} ${flags} https://${app}.example.com${path}`);
  const upload = (app, name) => visit(app, `/${name}`, "-X POST");
  const test = { world, check, sh, visit, upload };
  try {
    await world.open(folder);
    await startS3(world.machines.outside);
    await deploySites(test);
    const key = await checkBackups(test);
    await checkEarlierTime(test);
    await checkLostServer(test, key);
    await checkOtherServer(test);
    await checkLostVoter(test, key);
  } finally {
    await world.close();
  }
}

export async function startS3({ sh }) {
  const keys = { accessKey: "TESTKEY", secretKey: "test/secret" };
  const identities = [{ name: "test", credentials: [keys], actions: ["Admin"] }];
  sh(`mkdir /srv/weed; echo '${JSON.stringify({ identities })}' > /srv/s3.json
    systemd-run --unit s3 /shared/weed -logtostderr server -dir=/srv/weed -ip=127.0.0.1 -ip.bind=0.0.0.0 \
      -master.telemetry=false -master.volumeSizeLimitMB=256 -volume.max=50 -volume.minFreeSpace=0 \
      -s3 -s3.config=/srv/s3.json -s3.port.iceberg=0`);
}

async function deploySites({ world, check, sh, upload }) {
  await check("two apps with kept data run on one server", async () => {
    await world.addServer("one");
    sh(`portal setup --public-address ${publicAddress("one")} ${acme}`);
    for (const app of ["shop", "blog"]) world.pointDomain(`${app}.example.com`, ["one"]);
    world.laptop(`echo ${sh("portal token create --all-apps 2>/dev/null")} | portal login
      cp -r /shared/shop .; cd shop; portal secrets set API_KEY=secret; portal deploy
      printf 'app: blog\\ndomains: [blog.example.com]\\nkeep: [uploads]\\nprocesses: {web: node server.cjs}' > blog.yaml
      portal deploy --file blog.yaml`);
    for (const app of ["shop", "blog"]) await upload(app, "first");
  });
}

async function checkBackups({ world, check, sh, upload }) {
  const status = () => world.laptop("portal status shop");
  let key;
  await check("wrong credentials are refused, and the timer does nothing", async () => {
    const wrong = `${credentials}-wrong portal setup --backup ${location}`;
    assert.throws(() => sh(wrong), /Cannot back up to s3:.*signature/s);
    sh("systemctl is-active portal-data-backup.timer; systemctl start portal-data-backup");
    assert.throws(() => sh("portal data backup"), /Backups are off/);
  });

  await check("setup prints the key, and takes the first backup", async () => {
    key = /restored:\s+(\w+)/.exec(sh(`${credentials} portal setup --backup ${location}`))[1];
    sh("systemctl start portal-data-backup");
    assert.match(sh("portal data list shop"), /one +blog, shop/);
    assert.match(status(), /backup +\d+ s ago/);
    assert.equal(sh(`cat ${kept}/shop/dumps/all`), "portal-app-shop secret");
    assert.match(sh("portal setup"), /^Nothing needs to change/);
  });

  await check("a failed dump shows in the status until a backup succeeds", async () => {
    await upload("shop", "broken");
    assert.throws(() => sh("portal data backup"), /the backup command of shop failed/);
    assert.match(status(), /The last backup of one failed/);
    assert.match(sh("portal data list"), /blog, shop \(incomplete\)/);
    sh(`rm ${kept}/shop/uploads/broken; portal data backup`);
    assert.doesNotMatch(status(), /failed/);
  });
  return key;
}

/** Checks that the database is intact, and that its writer makes progress. */
async function checkDatabase({ world, visit }) {
  const state = await visit("shop", "/database");
  const [, balance] = /^ok\n0\|([1-9]\d*)$/.exec(state) ?? assert.fail(state);
  await world.machines.outside.until(
    `test "$(${curl} https://shop.example.com/database | grep -o '[0-9]*$')" -gt ${balance}`,
  );
}

async function checkEarlierTime(test) {
  const { check, sh, visit, upload } = test;
  await check("one app returns to an earlier time, even if the command is killed", async () => {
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
    await checkDatabase(test);
  });

  await check("the restored dump stays until the dumps are resumed", async () => {
    sh(`echo restored > ${kept}/shop/dumps/all`);
    assert.throws(() => sh("portal data backup"), /shop makes no new dump.*--resume shop/);
    assert.equal(sh(`cat ${kept}/shop/dumps/all`), "restored");
    sh("portal data backup --loaded shop");
    assert.equal(sh(`cat ${kept}/shop/dumps/all`), "portal-app-shop secret");
  });
}

async function checkLostServer(test, key) {
  const { world, check, sh, visit, upload } = test;
  const restore = restoreWith(key);
  const certificate = () =>
    world.machines.outside.sh(
      "openssl s_client -connect shop.example.com:443 </dev/null 2>/dev/null | openssl x509 -noout -serial",
    );
  const before = certificate();
  await check("a restore refuses a server that is in use, and a wrong key", async () => {
    await upload("shop", "third");
    sh("portal data backup");
    assert.throws(() => sh(restore), /this server has been set up/);
    await world.destroy("one");
    await world.addServer("one");
    assert.throws(() => sh(restore.replace(key, "wrong")), /wrong password/);
    assert.match(sh(`${restore} --dry-run`), /will be restored with the backup of one/);
    // The apps' users get other numbers than they had.
    sh("test ! -e /etc/portal; useradd --system one; useradd --system two");
  });

  await check("a killed restore can be repeated, and the sites return", async () => {
    sh(`${restore} & until test -e /etc/portal/setup/agent.env; do kill -0 $!; sleep 0.01; done
      kill -KILL $!; wait`);
    assert.throws(() => sh("portal setup"), /A restore was interrupted/);
    assert.match(sh(restore), /This server is ready.*portal token list.*--resume shop/s);
    // The sites answer as soon as the command has succeeded.
    sh("curl -sSfk -m 5 --resolve shop.example.com:443:127.0.0.1 https://shop.example.com");
    assert.deepEqual([await visit("shop"), await visit("blog")], ["first third", "first second"]);
    assert.equal(certificate(), before);
    await checkDatabase(test);
  });

  await check(
    "the old token deploys, backups continue, and a repetition loses nothing",
    async () => {
      await upload("shop", "fourth");
      world.laptop("cd shop; echo // changed >> server.cjs; portal deploy");
      assert.match(sh(restore), /restored already/);
      assert.throws(() => sh(`${restore} --to 2020-01-01`), /Cannot apply --to/);
      assert.equal(await visit("shop"), "first fourth third");
      sh("portal data backup --loaded shop; systemctl is-active portal-data-backup.timer");
    },
  );
}

async function checkOtherServer({ world, check, sh }) {
  let two;
  await check("a joined server saves its own kept data", async () => {
    two = await world.addServer("two");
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

  await check("one command starts an app elsewhere when its server is cut off", async () => {
    two.sh(`${wikiPage("-X POST")}/unsaved`);
    world.disconnect("two");
    await world.machines.one.until("portal status wiki | grep 'portal data restore wiki'");
    sh("portal data restore wiki");
    assert.equal(await world.machines.one.until(wikiPage()), "saved");
  });

  await check("the old server returns, stops its copy and sets its files aside", async () => {
    world.reconnect("two");
    await two.until("ls /var/lib/portal-agent/rescued/wiki/*/kept/uploads/unsaved");
    two.sh(`test ! -e ${kept}/wiki; ! pgrep --uid portal-app-wiki`);
    assert.equal(await two.until(wikiPage()), "saved");
    assert.match(sh("portal worker why wiki"), /was restored on one\. Its files here/);
  });

  await check("an app moves between two live servers with its last write", async () => {
    sh(`portal data backup; ${wikiPage("-X POST")}/written; portal stop --app wiki`);
    assert.throws(() => two.sh("portal data restore wiki"), /may have newer writes/);
    sh("portal data backup");
    assert.match(two.sh("portal data restore wiki 2>&1"), /portal start --app wiki/);
    two.sh("portal start --app wiki");
    assert.equal(await two.until(wikiPage()), "saved written");
    await world.machines.one.until(`test ! -e ${kept}/wiki`);
  });
}

async function checkLostVoter({ world, check, sh, visit }, key) {
  const restore = restoreWith(key);
  await check("a server is not restored beside its working cluster", async () => {
    sh("portal data backup");
    const three = await world.addServer("three");
    assert.throws(() => three.sh(restore), /the backups are those of one, two/);
    assert.throws(() => three.sh(`${restore} --name one`), /store still works at/);
    await world.destroy("three");
  });

  await check("the only voter is restored, and the surviving server joins it again", async () => {
    await world.destroy("one");
    assert.match(
      world.machines.two.sh("portal data backup 2>&1 || true"),
      /Saved the files of two/,
    );
    await world.addServer("one");
    sh(`${restore} --name one`);
    assert.equal(await visit("shop"), "first fourth third");
    await world.machines.one.until("portal servers list | grep -E '^two .* learner +up'");
    assert.equal(await world.machines.two.until(wikiPage()), "saved written");
  });
}
