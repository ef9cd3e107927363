// Takes the Debian package through its life under real systemd: install, crash, upgrade, removal and
// purge. It is then installed beside Debian's etcd, and replaces that under etcd's own unit.
import assert from "node:assert/strict";
import { cpSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, describe, test } from "vitest";
import { downloadPackages, needPackages } from "../../tools/debian-packages.mjs";
import { root } from "../../tools/support.mjs";
import { buildOnce } from "../support/build-once.mjs";
import { logOnFailure, useFolder } from "../support/hooks.mjs";
import { buildDeb } from "./packaged.mjs";
import { packagesFor } from "./packages.mjs";
import { bootMachine } from "./systemd-machine.mjs";

const folder = useFolder("debian");
let machine;
let install;
let upgrade;
const sh = (script) => machine.sh(script);
const until = (script) => machine.until(script);

beforeAll(async () => {
  needPackages(packagesFor.machine);
  const etcdPackages = buildOnce(join(root, "node_modules/.cache/portal/etcd-debs"), (cwd) =>
    downloadPackages(["etcd-server", "etcd-client"], cwd),
  );
  const shared = join(folder, "shared");
  cpSync(etcdPackages, shared, { recursive: true });
  [install, upgrade] = ["1", "2"].map((revision) => buildDeb(shared, revision));
  machine = await bootMachine(folder, { "/shared": shared });
});
afterAll(() => machine?.close());
logOnFailure(() => sh("journalctl --no-pager --lines 25 | cut -c 1-300"));

const get = "portal get greeting --print-value-only";

describe("the life of the package", () => {
  const show = (property) => sh(`systemctl show --value --property ${property} portal`);
  const ready = () => until("systemctl is-active portal");

  test("the installed member serves as its own user, in a sandbox", async () => {
    sh(install);
    await ready();
    assert.equal(show("UnitFileState"), "enabled");
    assert.equal(sh("portal put greeting hello"), "OK");
    assert.equal(sh("portal member list").split(", ")[2], sh("uname -n"));
    assert.equal(sh("stat -c '%U %a' /var/lib/portal/data"), "portal 700");
    const process = `/proc/${show("MainPID")}`;
    assert.equal(sh(`stat -c %U ${process}`), "portal");
    assert.match(sh(`cat ${process}/status`), /CapBnd:\s0+\n.*NoNewPrivs:\s1\nSeccomp:\s2/s);
    assert.match(sh(`cat ${process}/mounts`), / \/etc overlay ro,/);
    // A busy machine causes warnings about slow requests, so only refusals count.
    const refusal = /"level":"error"|EACCES|EPERM|EROFS|denied|not permitted|addon|failed to/;
    assert.doesNotMatch(sh("journalctl --unit portal"), refusal);
    assert.equal(sh("dpkg --verify portal"), "");
  });

  test("logins and snapshots work in the sandbox", () => {
    sh("portal user add root:secret; portal user grant-role root root; portal auth enable");
    sh("portal --user root:secret snapshot save /tmp/saved.db");
    sh("portal --user root:secret auth disable");
  });

  test("systemd restarts a killed member", async () => {
    sh(`kill -KILL ${show("MainPID")}`);
    await until('test "$(systemctl show --value --property NRestarts portal)" = 1');
    await ready();
    assert.equal(sh(get), "hello");
  });

  test("an upgrade restarts the member with its data and settings", async () => {
    sh("echo ETCD_NAME=renamed >> /etc/default/portal");
    const before = show("MainPID");
    sh(upgrade);
    await ready();
    assert.notEqual(show("MainPID"), before);
    assert.match(sh("portal member list"), /started, renamed,/);
    assert.equal(sh(get), "hello");
  });

  test("a removal stops the member, and a new install resumes it", async () => {
    sh("dpkg --no-triggers --remove portal");
    assert.equal(show("ActiveState"), "inactive");
    sh(upgrade);
    await ready();
    assert.match(sh("portal member list"), /started, renamed,/);
    assert.equal(sh(get), "hello");
  });

  test("a purge deletes the settings, and says that it kept the data", () => {
    assert.match(sh("dpkg --no-triggers --purge portal"), /\/var\/lib\/portal .* were kept/);
    assert.equal(sh("find /etc/default /etc/systemd /var/cache -name 'portal*'"), "");
    assert.equal(sh("stat -c %U /var/lib/portal/data/member/wal"), "portal");
  });

  test("a masked unit is not started, so that it can be configured first", () => {
    sh(`systemctl mask portal; ${install}`);
    assert.equal(show("ActiveState"), "inactive");
    sh("systemctl unmask portal; dpkg --no-triggers --purge portal");
  });
});

describe("with Debian's etcd", () => {
  test("beside etcd's packages, the member is not started on etcd's port", async () => {
    sh("dpkg --no-triggers --install /shared/etcd-*.deb");
    await until("etcdctl put greeting from-etcd");
    assert.match(sh(upgrade), /portal.service is not enabled/);
    sh(upgrade);
    assert.equal(
      sh("systemctl is-enabled portal || systemctl is-active portal || true"),
      "disabled\ninactive",
    );
    assert.equal(sh(get), "from-etcd");
  });

  test("on other ports, it runs beside etcd with the data that the purge kept", () => {
    sh(`echo ETCD_LISTEN_CLIENT_URLS=http://127.0.0.1:2479 >> /etc/default/portal
      echo DAEMON_ARGS=--listen-peer-urls http://127.0.0.1:2480 >> /etc/default/portal
      systemctl enable --now portal`);
    assert.equal(sh(`${get} --endpoints 127.0.0.1:2479`), "hello");
    sh("systemctl stop portal");
    assert.equal(sh("systemctl show --value --property Result portal"), "success");
  });

  test("etcd's own unit runs the executable on etcd's data, without helper programs", () => {
    const dropIn = [
      "[Service]",
      "ExecStart=",
      "ExecStart=/usr/lib/portal/bin/etcd $DAEMON_ARGS",
      "InaccessiblePaths=-/usr/bin/perl /usr/bin/systemd-notify",
      "Environment=ETCD_DISCOVERY_SRV=gone.invalid",
    ];
    sh(`mkdir /etc/systemd/system/etcd.service.d
      echo '${dropIn.join("\n")}' > /etc/systemd/system/etcd.service.d/portal.conf
      systemctl daemon-reload
      systemctl restart etcd`);
    const pid = sh("systemctl show --value --property MainPID etcd");
    assert.equal(sh(`readlink /proc/${pid}/exe`), "/usr/bin/portal");
    assert.equal(sh("etcdctl get greeting --print-value-only"), "from-etcd");
  });
});
