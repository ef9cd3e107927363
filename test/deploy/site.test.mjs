// Follows docs/apps/server.md under real systemd, with certificates from Pebble. Django,
// Express and Next.js apps are deployed and rolled back under load, and Portal is upgraded under them.
// The laptop is a user without privileges, who has only a deploy token.
//
// The servers run this machine's Debian, or Debian 13 and its Caddy with PORTAL_TEST_DEBIAN_13=1.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { mkdirSync, renameSync } from "node:fs";
import { dirname, join } from "node:path";
import { afterAll, beforeAll, describe, test } from "vitest";
import { logOnFailure, useFolder } from "../support/hooks.mjs";
import { debian13 } from "./debian-13.mjs";
import { buildDeb } from "./packaged.mjs";
import { describeProjects } from "./site/default-projects.mjs";
import { apps, download } from "./site/download.mjs";
import { bootMachine } from "./systemd-machine.mjs";

/** These sites start as plain workers. default-projects.mjs deploys the others. */
const deployFlags = {
  shop: '--count 2 --keep uploads --keep data --release "npm run migrate" --secret-file .env -- npm start',
  blog: '--env NEXT_TELEMETRY_DISABLED=1 --build "npm run build" -- npm start',
};
const pages = { shop: "server.cjs", blog: "app/page.js" };
const sites = ["shop", "blog", "api"];
const acme = "--acme-directory https://localhost:8443/dir --acme-ca-file /srv/pebble.pem";
const curl = "curl --silent --show-error --fail --max-time 30 --cacert /srv/root.pem";
const installCaddy = "dpkg --no-triggers --force-confnew --install /caddy/caddy_*.deb";
const pids =
  "systemctl show --value --property MainPID portal portal-agent portal-transfer portal-backup";

const folder = useFolder("site");
const machines = {};
let system;
let shared;
let install;
let upgrade;
const sh = (script) => machines.one.sh(script);
const until = (script) => machines.one.until(script);
const laptop = (app, script) =>
  sh(
    `cd /laptop/${app}; HOME=/laptop setpriv --reuid dev --regid dev --clear-groups sh -ec '${script}'`,
  );
const logIn = (app) =>
  laptop(app, `echo ${sh(`portal token create ${app} 2>/dev/null`)} | portal login`);
/** Returns the process IDs of the apps. */
const appPids = () => sh("find /proc -maxdepth 1 -user portal-app-shop -o -user portal-app-api");

beforeAll(async () => {
  system = process.env.PORTAL_TEST_DEBIAN_13 === "1" ? debian13() : undefined;
  shared = {
    "/caddy": system ? join(system, "opt") : download(),
    "/shared": join(folder, "shared"),
    "/apps": apps,
    "/dependencies": download(),
    "/opt/node": dirname(dirname(process.execPath)),
  };
  [install, upgrade] = ["1", "2"].map((revision) => buildDeb(shared["/shared"], revision));
  await boot("one");
  await prepareWorld();
});
afterAll(async () => {
  for (const machine of Object.values(machines)) await machine.close();
});
logOnFailure(() => {
  const logs = "journalctl --no-pager --lines 30 --unit 'portal*' | cut -c 1-300";
  return [machines.one, machines.two].map((machine) => machine?.sh(logs)).join("\n\n");
});

describe("setup", () => {
  test("the bare executable sets up an empty machine, even after it was killed", async () => {
    const bare = await boot("bare");
    bare.sh(`echo 127.0.0.1 localhost > /etc/hosts
      dpkg --extract /shared/*-1_*.deb /unpacked; mv /unpacked/usr/bin/portal /usr/bin
      portal setup & until test -e /etc/portal/setup/agent.env; do kill -0 $!; sleep 0.05; done
      kill -STOP $!; portal setup 2>&1 | grep "is running"; kill -KILL $!`);
    assert.match(bare.sh("portal setup; portal agents list"), /This server is ready.*bare/s);
    await bare.close();
  });

  test("a dry run shows the plan and changes nothing", async () => {
    sh(`${installCaddy}; ${install}`);
    await until("portal put greeting hello");
    assert.match(sh("portal setup --dry-run"), /Disable caddy.service.*Start portal-agent/s);
    sh("test ! -e /etc/portal; systemctl is-active caddy");
  });

  test("setup starts the services and keeps the store's data", () => {
    const output = sh(`umask 077; portal setup --public-address localhost ${acme}`);
    assert.match(output, /This server is ready/);
    assert.equal(sh("portal get greeting --print-value-only"), "hello");
    sh(`portal worker list; . /etc/portal/setup/admin.env
      ${curl} --user $PORTAL_USER:$PORTAL_PASSWORD http://127.0.0.1:2377/api/cluster`);
  });

  test("a second run restarts nothing", () => {
    const before = sh(pids);
    assert.match(sh("portal setup"), /^Nothing needs to change/);
    assert.equal(sh(pids), before);
  });
});

describe.for(Object.keys(deployFlags))("the worker %s", (app) => {
  const page = `${curl} https://${app}.example.com`;
  test("one command deploys it with a certificate", async () => {
    sh(`cp -a /apps/${app} /laptop; cp -a /dependencies/${app} /laptop
      echo API_KEY=secret-of-${app} > /laptop/${app}/.env; chown -R dev /laptop/${app}`);
    logIn(app);
    laptop(app, `portal worker deploy ${app} . --domain ${app}.example.com ${deployFlags[app]}`);
    assert.match(await until(page), /version-1/);
  });

  // The shop becomes an app with this deploy, and the blog stays a plain worker.
  const [deploy, rollBack] =
    app === "shop"
      ? ["portal init; portal deploy", "portal rollback"]
      : [`portal worker deploy ${app} .`, `portal worker rollback ${app} --wait`];
  test("no request fails during a deploy and a rollback", () =>
    underLoad([app], () => {
      laptop(app, `sed -i s/version-1/version-2/ ${pages[app]}; ${deploy}`);
      assert.match(sh(page), /version-2/);
      laptop(app, rollBack);
      assert.match(sh(page), /version-1/);
    }));
});

describeProjects({ sh, until, laptop, logIn, underLoad, curl });

describe("isolation", () => {
  test("an app has its own user and secrets, and none of the agent's", () => {
    const { user, protocol, environment } = JSON.parse(
      sh(`${curl} https://shop.example.com/about`),
    );
    assert.deepEqual([user, protocol], ["portal-app-shop", "https"]);
    assert.equal(environment.API_KEY, "secret-of-shop");
    assert.equal(environment.PORTAL_PASSWORD, undefined);
  });

  test("another app reaches neither that app's files nor Portal's services", () => {
    const asApp = "setpriv --reuid portal-app-api --regid portal-app-api --clear-groups";
    for (const [command, refusal] of [
      ["ls /var/lib/portal-agent/kept/shop/uploads", /Permission denied/],
      ["cat /etc/portal/setup/agent.env", /Permission denied/],
      ["cat /etc/portal/setup/machine.key", /Permission denied/],
      ["ls /run/portal-front-door/admin.sock", /Permission denied/],
      ["portal get greeting", /user name is empty/],
      [`${curl} http://127.0.0.1:2377/manage/workers`, /401/],
      [`${curl} --insecure https://127.0.0.1:2380/members`, /curl: \((16|35|52|55|56)\)/],
    ])
      assert.throws(() => sh(`${asApp} ${command}`), refusal);
  });
});

describe("maintenance", () => {
  const undisturbed = async (action) => {
    const before = appPids();
    const [shop] = await underLoad(sites, action);
    assert.equal(shop.disconnects, 0);
    assert.equal(appPids(), before);
  };
  // Each pause outlasts the agent's lease.
  test("a package upgrade fails no request and closes no WebSocket", () =>
    undisturbed(async () => {
      const forwarder = "/var/lib/portal-agent/forwarder.json";
      const { pid: oldForwarder } = JSON.parse(sh(`cat ${forwarder}`));
      const before = sh(pids).split(/\s+/);
      sh(`${upgrade}; sleep 65`);
      await until(`grep -v '"pid":${oldForwarder}\\b' ${forwarder}`);
      for (const pid of sh(pids).split(/\s+/)) assert(pid !== "0" && !before.includes(pid));
    }));

  test("the sites answer while the member is down", () =>
    undisturbed(() => sh("systemctl stop portal; sleep 65; systemctl start portal; sleep 10")));

  test("after a crash of the machine, the sites return with their files", async () => {
    const uploads = `${curl} https://shop.example.com/uploads`;
    const before = sh(uploads);
    await boot("one");
    assert.equal(await until(uploads), before);
    sh(`${curl} https://shop.example.com/uploads/${JSON.parse(before)[0]}`);
    for (const app of sites) await until(`${curl} https://${app}.example.com`);
  });
});

describe("the front door", () => {
  const state = "/var/lib/portal-front-door";
  const saved = `${state}/caddy/autosave.json`;
  const restart = "systemctl restart portal-front-door";
  const page = `${curl} https://shop.example.com`;
  const expectSite = async () => {
    await until(page);
    // 07E3 is port 2019, Caddy's default admin port, and 0A is the state LISTEN.
    assert.doesNotMatch(sh("cat /proc/net/tcp*"), /:07E3 \S+ 0A /);
  };

  test("Caddy resumes the sites without the agent", async () => {
    sh(`systemctl stop portal-agent; ${restart}; ${page}; systemctl start portal-agent`);
  });

  test("the sites return after a reboot that finds Caddy's configuration empty", async () => {
    sh(`: > ${saved}`);
    await boot("one");
    await expectSite();
  });

  test("the sites return after other damage to Caddy's files", async () => {
    for (const damage of [`truncate --size 200 ${saved}`, `echo null > ${saved}`, `rm ${saved}`]) {
      sh(`${damage}; ${restart}`);
      await expectSite();
    }
    sh(`truncate --size 0 ${state}/caddy/certificates/*/blog.example.com/*.key; ${restart}`);
    await expectSite();
  });

  test("the sites return while Caddy's disk is full", async () => {
    sh(`systemctl stop portal-front-door; cp -a ${state} /srv/state
      mount -t tmpfs -o size=1m tmpfs ${state}; cp -a /srv/state/. ${state}
      : > ${saved}; cat /dev/zero > ${state}/filler || true`);
    for (let starts = 0; starts < 2; starts++) {
      sh(restart);
      await expectSite();
      sh(`test ! -s ${saved}`);
    }
    sh(`systemctl stop portal-front-door; umount ${state}; ${restart}`);
  });

  test("an upgrade and setup both repair a Caddy that has resumed an empty file", async () => {
    const dropIn = "/run/systemd/system/portal-front-door.service.d";
    for (const repair of [upgrade, "portal setup"]) {
      sh(`mkdir ${dropIn}; printf '[Service]\\nExecStartPre=\\n' > ${dropIn}/unchecked.conf
        systemctl daemon-reload; : > ${saved}; ${restart}; grep :07E3 /proc/net/tcp*`);
      sh(`rm -r ${dropIn}; ${repair}`);
      await expectSite();
    }
  });

  test("setup fails with the cause if the front door cannot open its port", async () => {
    sh(`systemctl stop portal-front-door; rm ${saved}
      systemd-run --collect --unit squatter python3 -m http.server 80 --directory /srv/state`);
    await until(`${curl} http://127.0.0.1`);
    assert.throws(() => sh("portal setup"), /serves no site: port 80 is in use/);
    assert.match(sh("systemctl stop squatter; portal setup"), /This server is ready/);
    await expectSite();
  });
});

describe("restores", () => {
  const restore = `systemctl stop portal-agent portal-transfer portal-backup portal
    mv /var/lib/portal/data /var/lib/portal/data.old
    portal restore /var/lib/portal-backup --data-dir /var/lib/portal/data --bump-revision 1000000000 --mark-compacted --initial-cluster-token "$(date +%s)"
    chown -R portal: /var/lib/portal/data /etc/portal/setup/machine.key
    portal setup ${acme}`;

  test("a lost store is restored from the local backups", async () => {
    // The service takes a backup when it starts.
    const count = "ls /var/lib/portal-backup | grep -vc part";
    const before = sh(
      `systemctl stop portal-backup; portal put greeting again >/dev/null; ${count}`,
    );
    await until(`systemctl start portal-backup; test $(${count}) -gt ${before}`);
    sh(restore);
    await until("ls /var/lib/portal-backup/full-001*.db");
    laptop("docs", "portal worker restart docs --wait");
    await until(`${curl} https://shop.example.com`);
  });

  test("a replacement server resumes the sites from the documented files", async () => {
    const uploads = `${curl} https://shop.example.com/uploads`;
    const before = sh(uploads);
    sh(
      "tar cf /saved.tar /etc/portal /var/lib/portal-backup /var/lib/portal-agent/kept /var/lib/portal-agent/agent.json",
    );
    await machines.one.close();
    renameSync(join(folder, "one/rootfs/saved.tar"), join(folder, "shared/saved.tar"));
    renameSync(join(folder, "one"), join(folder, "lost"));
    await boot("one");
    await prepareWorld();
    sh(`${installCaddy}; ${install}; tar xf /shared/saved.tar --no-same-owner; ${restore}`);
    assert.equal(await until(uploads), before);
    sh(`${curl} -H content-type:text/plain -d new https://shop.example.com/uploads/new`);
  });
});

test("a second machine joins over TLS and runs workers", async () => {
  const two = await boot("two");
  const ip = ({ pid }, line) =>
    execFileSync("nsenter", ["-n", "-t", String(pid), "ip", ...line.split(" ")]);
  ip(machines.one, `link add lan type veth peer name lan netns ${two.pid}`);
  for (const [index, machine] of [machines.one, two].entries()) {
    ip(machine, `address add 10.0.0.${index + 1}/24 dev lan`);
    ip(machine, "link set lan up");
  }
  two.sh(`echo 127.0.0.1 localhost > /etc/hosts; ${installCaddy}; ${install}
      mkdir /srv; echo '${sh("cat /srv/pebble.pem")}' > /srv/pebble.pem`);
  sh("portal setup --private-address 10.0.0.1");
  const output = two.sh(
    `echo '${sh("cat /etc/portal/setup/join.env")}' | portal setup --join - ${acme}`,
  );
  assert.match(output, /Disable portal.service.*has joined.*learner/s);
  assert.match(two.sh("portal setup"), /^Nothing needs to change/);
  assert.throws(() => two.sh("portal get greeting --endpoints 10.0.0.1:2379"), /expects TLS/);
  sh("portal agents drain one");
  const program = "http.createServer((_, r) => r.end(os.hostname())).listen(process.env.PORT)";
  two.sh(
    `portal worker create hello --wait --domain http://hello.example.com -- node -e '${program}'`,
  );
  assert.equal(
    await machines.one.until(`${curl} -H Host:hello.example.com http://127.0.0.1`),
    "two",
  );
  sh("portal agents drain one --off");
});

describe("removal", () => {
  const uploads = `${curl} https://shop.example.com/uploads`;
  test("a removal stops the apps, and a new install resumes them", async () => {
    const before = await until(uploads);
    sh("dpkg --no-triggers --remove portal");
    assert.equal(appPids(), "");
    sh(upgrade);
    assert.equal(await until(uploads), before);
  });

  test("after a purge, setup resumes the sites with the bare executable", async () => {
    const before = sh(uploads);
    sh("cp /usr/bin/portal /usr/local/bin; dpkg --no-triggers --purge portal");
    sh("/usr/local/bin/portal setup");
    assert.equal(await until(uploads), before);
  });
});

/** Boots a machine with the files that it had. If the machine is running, it crashes first. */
async function boot(name) {
  await machines[name]?.close();
  mkdirSync(join(folder, name), { recursive: true });
  machines[name] = await bootMachine(join(folder, name), shared, "cgroup", system);
  machines[name].sh("ln -sf /opt/node/bin/node /opt/node/bin/npm /usr/local/bin");
  return machines[name];
}

/** Starts the certificate authority, and creates the DNS names, the laptop's user and package caches. */
async function prepareWorld() {
  const pebble = {
    listenAddress: "127.0.0.1:8443",
    managementListenAddress: "127.0.0.1:8444",
    certificate: "/srv/pebble.pem",
    privateKey: "/srv/pebble.key",
    httpPort: 80,
    tlsPort: 443,
  };
  sh(`mkdir /srv; cd /srv; useradd --create-home --home-dir /laptop dev
    echo 127.0.0.1 localhost shop.example.com blog.example.com api.example.com docs.example.com > /etc/hosts
    printf "[global]\\nno-index = true\\nfind-links = /dependencies/api/wheels\\n" > /etc/pip.conf
    cp -r /dependencies/npm-cache .; chmod -R a+rwX npm-cache
    openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=localhost -addext subjectAltName=DNS:localhost -keyout pebble.key -out pebble.pem
    echo '${JSON.stringify({ pebble })}' > pebble.json
    systemd-run -E PEBBLE_VA_NOSLEEP=1 -E PEBBLE_WFE_NONCEREJECT=0 pebble -config /srv/pebble.json`);
  await until("curl -sf --cacert /srv/pebble.pem -o /srv/root.pem https://localhost:8444/roots/0");
}

/** Runs `action` while the sites have visitors, checks that nothing failed, and returns the reports. */
async function underLoad(visited, action) {
  try {
    for (const app of visited) {
      sh(`rm -f /srv/${app}.log; systemd-run --collect --unit visitors-${app} -E NODE_EXTRA_CA_CERTS=/srv/root.pem \
        -p StandardOutput=file:/srv/${app}.log /opt/node/bin/node /apps/visitors.mjs https://${app}.example.com ${app === "shop" ? "--shop" : ""}`);
      await until(`cat /srv/${app}.log; grep -q ^started /srv/${app}.log`);
    }
    await action();
  } finally {
    sh("systemctl stop 'visitors-*'");
  }
  return visited.map((app) => {
    const { failures, ...report } = JSON.parse(sh(`tail -n 1 /srv/${app}.log`));
    console.log(`${app}: ${JSON.stringify({ ...report, failures: failures.length })}`);
    assert.deepEqual(failures.slice(0, 10), []);
    return report;
  });
}
