// Hosts the programs of docs/apps/programs.md under real systemd. They were not written for Portal,
// and each goes through a deploy, a changed secret and a failed deploy while a client writes to it.
// The server is then lost and restored.
import assert from "node:assert/strict";
import { cpSync, readFileSync } from "node:fs";
import { mkdir } from "node:fs/promises";
import { dirname, join } from "node:path";
import { afterAll, beforeAll, describe, test } from "vitest";
import { needPackages } from "../../tools/debian-packages.mjs";
import { root } from "../../tools/support.mjs";
import { logOnFailure, skipAfterFailure, useFolder } from "../support/hooks.mjs";
import { backupKeyIn } from "./backups.mjs";
import { downloadCaddy, downloadPrograms } from "./download-programs.mjs";
import { buildDeb } from "./packaged.mjs";
import { packagesFor } from "./packages.mjs";
import { bootMachine } from "./systemd-machine.mjs";

/** `config` is the file that the failed deploy breaks. */
const programs = [
  { name: "node-red", app: "flows", secret: "ADMIN_PASSWORD", config: "settings.cjs" },
  { name: "verdaccio", app: "registry", secret: "NPM_TOKEN", config: "config.yaml" },
  { name: "datasette", app: "notes", secret: "DATASETTE_SECRET", config: "metadata.yaml" },
];

const folder = useFolder("programs");
const shared = join(folder, "shared");
/** The entries that each program has confirmed. */
const confirmed = new Map(programs.map(({ name }) => [name, []]));
let machine;
let install;
let key;
const sh = (script) => machine.sh(script);
const client = (words) => sh(`node /programs/client.mjs ${words}`);

beforeAll(async () => {
  needPackages({ ...packagesFor.programs, ...packagesFor.backups });
  install = buildDeb(shared, "1");
  await boot("first");
  key = backupKeyIn(sh("portal setup --yes --public-address 127.0.0.1 --backup /srv/backups"));
});
afterAll(() => machine?.close());
logOnFailure(() => sh("journalctl --no-pager --lines 40 --unit 'portal*' | cut -c 1-300"));
skipAfterFailure();

test("the manual shows the files that are tested", () => {
  const page = readFileSync(join(root, "docs/apps/programs.md"), "utf8");
  for (const path of [
    ...programs.map(({ name }) => `${name}/portal.yaml`),
    "node-red/settings.cjs",
  ])
    assert(page.includes(readFileSync(join(import.meta.dirname, "programs", path))), path);
});

describe.each(programs)("$name", ({ name, app, secret, config }) => {
  const inProject = (script) => sh(`cd /srv/${name}; ${script}`);

  test("is deployed", () => {
    // The server has no network, so the builds use the downloaded packages, and the sites plain HTTP.
    const offline = `npm_config_offline=true npm_config_audit=false npm_config_cache=/srv/cache/${app} PIP_NO_INDEX=true PIP_FIND_LINKS=/downloads/wheels`;
    sh(
      `cp -r /programs/${name} /srv; cp /downloads/projects/${name}/* /srv/${name} 2>/dev/null || true`,
    );
    inProject(`sed -i 's|domains: .|&http://|' portal.yaml
      portal secrets set ${secret}=first-value ${offline}; portal deploy`);
    client(`${name} login first-value`);
  });

  test("loses no write and fails no request in a deploy", async () => {
    const deploy = () => inProject("echo 2 > version; portal deploy");
    assert.deepEqual(await underWrites(name, deploy), []);
  });

  test("loses no write and fails no request when a secret changes", async () => {
    const change = () => inProject(`portal secrets set ${secret}=second-value`);
    assert.deepEqual(await underWrites(name, change), []);
    sh(`grep -qz ^${secret}=second-value /proc/$(pgrep --oldest --uid portal-app-${app})/environ`);
  });

  test("loses no write in a deploy that fails", async () => {
    const deploy = () => inProject(`echo '}{' >> ${config}; portal deploy`);
    await underWrites(name, () => assert.throws(deploy, /rolling back to release/));
  });
});

describe("a lost server", () => {
  test("is restored with every write that preceded its last backup", async () => {
    const names = programs.map(({ name }) => name);
    const tokens = names.map((name) => sh(`cat /srv/${name}.token`));
    for (const name of names) await startWrites(name);
    for (const name of names) noteWrites(name);
    sh("portal data backup");
    await machine.close();
    cpSync(join(folder, "first/rootfs/srv/backups"), join(shared, "backups"), { recursive: true });

    await boot("second");
    // The apps' users get other numbers than they had.
    sh(`cp -r /shared/backups /srv; useradd --system other
      RESTIC_PASSWORD=${key} portal setup --yes --restore /srv/backups`);
    // The logins are in Node-RED's home directory, and in Verdaccio's kept file.
    for (const [at, name] of names.entries()) {
      sh(`printf %s '${tokens[at]}' > /srv/${name}.token`);
      assert.deepEqual(await underWrites(name, () => {}), []);
    }
  });

  test("returns a home to an earlier time, and does not pin its app", async () => {
    sh("portal data backup");
    const saved = client("node-red list");
    await underWrites("node-red", () => {});
    assert.match(sh("portal data list flows"), /home of flows/);
    sh("portal data restore flows --yes");
    assert.equal(client("node-red list"), saved);
    assert.doesNotMatch(sh("portal worker data list"), /flows/);
  });
});

/** Boots an empty server, and installs the packages. */
async function boot(name) {
  await mkdir(join(folder, name));
  machine = await bootMachine(join(folder, name), {
    "/shared": shared,
    "/caddy": downloadCaddy(),
    "/downloads": downloadPrograms(),
    "/programs": join(import.meta.dirname, "programs"),
    "/opt/node": dirname(dirname(process.execPath)),
  });
  const hosts = programs.map(({ app }) => `${app}.example.com`).join(" ");
  sh(`echo 127.0.0.1 localhost ${name} ${hosts} > /etc/hosts
    ln -sf /opt/node/bin/node /opt/node/bin/npm /usr/local/bin; mkdir -p /srv/cache
    for app in flows registry; do cp -r /downloads/npm /srv/cache/$app; done; chmod -R a+rwX /srv/cache
    dpkg --no-triggers --force-confnew --install /caddy/caddy_*.deb; ${install}`);
}

/** Runs `action` while a client writes, and checks that no confirmed write is lost. Returns the errors. */
async function underWrites(name, action) {
  await startWrites(name);
  action();
  await awaitWrites(name, Number(sh(`wc -l < /srv/${name}.log`)) + 5);
  sh(`systemctl stop client-${name}`);
  const requests = noteWrites(name);
  const stored = new Set(JSON.parse(client(`${name} list`)));
  const lost = confirmed.get(name).filter((id) => !stored.has(id));
  const errors = requests.flatMap(({ error }) => error ?? []);
  const longestMs = Math.max(...requests.map(({ ms }) => ms));
  console.log(
    `${name}: ${requests.length} requests, ${errors.length} failed, the longest took ${longestMs} ms. ${lost.length} of ${confirmed.get(name).length} confirmed writes are lost`,
  );
  assert.deepEqual(lost, []);
  assert.equal(requests.at(-1).error, undefined);
  return errors;
}

function startWrites(name) {
  sh(`rm -f /srv/${name}.log; systemd-run --collect --unit client-${name} \
    -p StandardOutput=file:/srv/${name}.log node /programs/client.mjs ${name} write`);
  return awaitWrites(name, 5);
}

function awaitWrites(name, count) {
  return machine.until(`test $(wc -l < /srv/${name}.log) -ge ${count}`);
}

/** Returns the requests that the client has finished, and remembers the confirmed ones. */
function noteWrites(name) {
  const requests = sh(`cat /srv/${name}.log`)
    .split("\n")
    .map((line) => JSON.parse(line));
  confirmed.get(name).push(...requests.flatMap(({ id, error }) => (error ? [] : id)));
  return requests;
}
