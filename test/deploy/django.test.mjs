// Runs Django on three servers under real systemd, with PostgreSQL and the backups' S3 server outside
// them. A server is lost while orders arrive. Later the database is lost, and its dump is loaded.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { createHash } from "node:crypto";
import { cpSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { beforeAll, test } from "vitest";
import { downloadPackages, needPackages } from "../../tools/debian-packages.mjs";
import { root } from "../../tools/support.mjs";
import { buildOnce } from "../support/build-once.mjs";
import { skipAfterFailure, useFolder } from "../support/hooks.mjs";
import { until } from "../support/until.mjs";
import { backupKeyIn, credentials, useBackupCentre } from "./backups.mjs";
import { curl, publicAddress } from "./cluster/data-centre.mjs";
import { domain, shopIn, url } from "./cluster/shop.mjs";
import { packagesFor } from "./packages.mjs";

const servers = ["one", "two", "three"];
const psql = "psql -At -v ON_ERROR_STOP=1 -h /tmp -U postgres";
const load = `portal data load shop 'psql -q -v ON_ERROR_STOP=1 --single-transaction "$DATABASE_URL"'`;

const folder = useFolder("django");
beforeAll(() => cpSync(download(), join(folder, "shared"), { recursive: true }));
const centre = useBackupCentre(folder, { app: "django/shop", hasS3: true });
beforeAll(() => startPostgres(centre.machines.outside));
const shop = shopIn(centre);
const { on } = shop;
const dumps = (name) => JSON.parse(on(name, "portal data list shop -w json")).dumps;
const orders = () =>
  on("outside", `${curl} --resolve ${domain}:443:${publicAddress("two")} ${url}/orders`)
    .split("\n")
    .sort();
/** The key of the backups. */
let key;
skipAfterFailure();

test("the app runs on three servers, whose hourly backups make one dump", async () => {
  for (const name of servers) await centre.addServer(name);
  centre.pointDomain(domain, servers.toReversed());
  shop.setUp("one");
  for (const name of ["two", "three"]) shop.join(name, shop.joinToken("one"));
  // The test starts the timer's service itself.
  for (const name of servers) on(name, "systemctl stop portal-data-backup.timer");
  centre.laptop(`portal login ${on("one", "portal token create shop 2>/dev/null")}
      cp -r /shared/shop .; cd shop
      portal secrets set DATABASE_URL=postgres://shop:secret@pebble/shop; portal deploy`);
  for (const name of servers) await shop.expectSite(name);
  const instances = on("one", "portal worker show shop | grep '^ *shop/'");
  for (const name of servers) assert.match(instances, new RegExp(`\\b${name}\\b`));
  const printed = on("one", `${credentials} portal setup --backup s3://backups/shop`);
  key = backupKeyIn(printed);
  for (const name of servers)
    on(name, "systemctl stop portal-data-backup.timer; systemctl start portal-data-backup");
  assert.equal(dumps("three").length, 1);
  assert.match(on("two", "portal data list"), /dump of shop/);
});

test("the loss of the server that made it needs no command, and loses no order", async () => {
  const { outside } = centre.machines;
  const { sh } = outside;
  const acknowledged = () => sh("cat /srv/orders").split("\n");
  const expectMoreOrders = () =>
    outside.until(`test $(wc -l < /srv/orders) -gt ${acknowledged().length + 200}`);
  // A customer on each server's address notes the orders that the app has acknowledged.
  for (const name of servers)
    sh(`touch /srv/orders; systemd-run --unit customer-${name} sh -c 'for n in $(seq 100000); do
        ${curl} -m 5 -X POST --resolve ${domain}:443:${publicAddress(name)} ${url}/orders/${name}-$n >> /srv/orders; done'`);
  await expectMoreOrders();
  await centre.cutPower("one");
  await shop.expectInstancesAwayFrom("one", "two");
  await expectMoreOrders();
  sh("systemctl stop 'customer-*'");
  const stored = new Set(orders());
  const lost = acknowledged().filter((name) => !stored.has(name));
  assert.deepEqual(lost, []);
  for (const name of servers) assert(acknowledged().some((it) => it.startsWith(name)));
  console.log(`${acknowledged().length} orders were acknowledged`);
  assert.doesNotMatch(centre.laptop("cd shop; portal status"), /data load|data restore|--resume/);
  assert.throws(() => on("two", "portal data restore shop --yes"), /shop has no kept data/);
});

test("a surviving server makes the next hourly dump, and the other skips it", () => {
  // Without the first dump, the next one is due as it would be after an hour.
  const restic = `${credentials} RESTIC_PASSWORD=${key} restic --no-cache -r s3:http://pebble:8333/backups/shop`;
  on(
    "two",
    `${restic} forget ${dumps("two")
      .map(({ id }) => id)
      .join(" ")}`,
  );
  assert.equal(dumps("two").length, 0);
  for (const name of ["three", "two"])
    on(name, "systemctl stop portal-data-backup.timer; systemctl start portal-data-backup");
  assert.equal(dumps("two").length, 1);
});

test("a backup that is killed during its dump leaves no dump and no command", async () => {
  const survivors = ["two", "three"];
  const sleeping = () => survivors.filter((name) => on(name, "pgrep -fx 'sleep 599' || true"));
  const before = dumps("two");
  for (const name of survivors) on(name, "touch /srv/hang");
  on("two", "systemd-run --unit killed portal data backup");
  const expectSleeping = (count) =>
    until(`the dump command runs on ${count} servers`, () => sleeping().length === count, 300_000);
  await expectSleeping(1);
  on("two", "kill -KILL $(systemctl show --value --property MainPID killed)");
  await expectSleeping(0);
  for (const name of survivors) on(name, "rm /srv/hang");
  assert.deepEqual(dumps("two"), before);
});

test("the dump restores every order after the database is lost", () => {
  const [before, [{ id }]] = [orders(), dumps("two")];
  on(
    "outside",
    `${psql} -c 'DROP DATABASE shop WITH (FORCE)' -c 'CREATE DATABASE shop OWNER shop'`,
  );
  on("two", "portal data backup");
  assert.equal(dumps("two").length, 2);
  assert.throws(() => on("three", `${load} --yes`), new RegExp(`empty database.*--to ${id}`, "s"));
  assert.throws(() => on("three", `${load} --to ${id}`), /ago.*pass --yes/s);
  const failing = `portal data load shop 'psql postgres://shop:wrong@pebble/shop' --to ${id} --yes`;
  assert.throws(() => on("three", failing), /authentication failed.*exited with code 2/s);
  assert.throws(orders, /500/);
  assert.match(on("three", `${load} --to ${id} --yes`), new RegExp(`Loaded the dump ${id}`));
  assert.deepEqual(orders(), before);
  centre.laptop("cd shop; echo >> settings.py; portal deploy");
});

/** Returns a directory with the Python packages, and the package of PostgreSQL's server. */
function download() {
  needPackages(packagesFor.django);
  const major = /\) (\d+)/.exec(execFileSync("/usr/bin/pg_dump", ["--version"]))[1];
  const requirements = join(import.meta.dirname, "django/requirements.txt");
  const hash = createHash("sha256").update(major).update(readFileSync(requirements)).digest("hex");
  return buildOnce(join(root, `node_modules/.cache/portal/django-${hash.slice(0, 12)}`), (out) => {
    const install = ["install", "--target", join(out, "python"), "-r", requirements];
    execFileSync("/usr/bin/pip3", install, { stdio: "pipe" });
    downloadPackages([`postgresql-${major}`], out);
  });
}

async function startPostgres({ sh, until }) {
  sh(`dpkg --extract /shared/postgresql-*.deb /srv/postgres; install -d -o nobody /srv/database
    bin=$(echo /srv/postgres/usr/lib/postgresql/*/bin)
    setpriv --reuid nobody --regid nogroup --clear-groups $bin/initdb --no-locale -E UTF8 -U postgres /srv/database
    echo 'host shop shop samenet scram-sha-256' >> /srv/database/pg_hba.conf
    systemd-run --uid nobody $bin/postgres -D /srv/database -k /tmp -h '*' -c jit=off`);
  await until(`${psql} -c "CREATE USER shop PASSWORD 'secret'"`);
  sh(`${psql} -c 'CREATE DATABASE shop OWNER shop'`);
}
