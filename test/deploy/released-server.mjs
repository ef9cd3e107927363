// Records a server that a release's `portal setup` has prepared, and boots it again under real
// systemd. The recording holds the server's files and backup, and the projects and logins of its
// laptop. The release's programs are not recorded, but built from their commit.
//
// The passwords, keys and tokens in a recording were generated for its container, and grant
// access to nothing else.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { copyFileSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { downloadPackages, needPackages } from "../../tools/debian-packages.mjs";
import { root } from "../../tools/support.mjs";
import { maxReserveBytes } from "../released/stored-data.mjs";
import { buildOnce } from "../support/build-once.mjs";
import { packagesFor } from "./packages.mjs";
import { deployBlog, visitBlog } from "./released-app.mjs";
import { bootMachine } from "./systemd-machine.mjs";

/** Prints the site's version, its secret and its kept files. A POST adds a line to those files. */
export const visit = "curl -sSf --max-time 30 -H Host:shop.example.com http://127.0.0.1";

/** The directory of the server's restic repository. */
export const backupLocation = "/srv/backups";

/** Puts the recorded repository at `backupLocation`. */
export const unpackBackup = "tar --extract --file /recording/backup.tar.xz --directory /";

const app = `const fs = require("node:fs");
require("node:http").createServer((request, response) => {
  if (request.method === "POST") fs.appendFileSync("data/notes", request.url.slice(1) + "\\n");
  const kept = ["data/migrations", "data/notes"].map((file) => fs.readFileSync(file, "utf8"));
  response.end(["version-1", process.env.API_KEY, ...kept].join(" ").replace(/\\s+/g, " "));
}).listen(process.env.PORT, "127.0.0.1");`;
const migration = "touch data/notes; echo migrated >> data/migrations";
const paths = "etc/portal etc/systemd var/lib/portal* laptop";

/** Returns a directory with the Debian packages of Caddy and of the release at `commit`. */
export function releasedPackages(commit) {
  needPackages(packagesFor.server);
  return buildOnce(join(root, `node_modules/.cache/portal/release-${commit}`), (out) => {
    const sources = mkdtempSync(join(tmpdir(), "portal-release-"));
    const run = (program, ...words) =>
      execFileSync(program, words, { cwd: sources, stdio: "pipe" });
    try {
      run("git", "-C", root, "archive", "--output", join(sources, "sources.tar"), commit);
      run("tar", "--extract", "--file", "sources.tar");
      run(process.execPath, "deploy/debian/build.mjs", "--out", out, "--compress", "none");
    } finally {
      rmSync(sources, { recursive: true, force: true });
    }
    downloadPackages(["caddy"], out);
  });
}

/** Returns the commit of the release whose server is recorded in `recording`. */
export function commitOf(recording) {
  return readFileSync(join(recording, "commit"), "utf8").trim();
}

/** Sets up a server with the release at `commit`, deploys two sites, backs it up and records it. */
export async function recordServer(recording, commit) {
  needPackages(packagesFor.backups);
  const folder = mkdtempSync(join(tmpdir(), "portal-server-"));
  const server = await bootServer(folder, { "/release": releasedPackages(commit) });
  const { sh, until, laptop } = server;
  try {
    await installPackages(server);
    sh(`portal setup --public-address localhost; mkdir -p /laptop/shop; cd /laptop/shop
      echo API_KEY=first > .env; echo '${migration}' > migrate.sh
      printf '%s\\n' '${app}' > server.js; chown -R dev: /laptop`);
    laptop(`echo ${sh("portal token create shop 2>/dev/null")} | portal login
      portal worker deploy shop . --domain http://shop.example.com --count 2 --keep data \
        --secret-file .env --release "sh migrate.sh" -- node server.js`);
    await until(`${visit}/recorded -X POST`);
    laptop(`sed -i s/version-1/version-2/ server.js; echo API_KEY=second > .env
      portal worker deploy shop . --secret-file .env`);
    await deployBlog(server);
    const [, key] = /restored:\s+(\w+)/.exec(sh(`portal setup --backup ${backupLocation}`));
    // This waits for the backup that setup has started.
    sh("systemctl start portal-data-backup");
    const restic = `RESTIC_PASSWORD=${key} restic --repo ${backupLocation} --no-cache --no-lock`;
    const [dump] = JSON.parse(sh(`${restic} snapshots --json --host dump:blog --path /dump`));
    mkdirSync(recording);
    writeFileSync(join(recording, "dump-id.txt"), `${dump.short_id}\n`);
    writeFileSync(join(recording, "backup-key.txt"), `${key}\n`);
    writeFileSync(join(recording, "blog-page.txt"), `${sh(visitBlog)}\n`);
    writeFileSync(join(recording, "commit"), `${commit}\n`);
    writeFileSync(join(recording, "page.txt"), `${sh(visit)}\n`);
    writeFileSync(join(recording, "users.txt"), `${sh("grep ^portal- /etc/passwd")}\n`);
    // The programs create their sockets and compile caches again.
    sh(`systemctl stop 'portal*'
      find /var/lib/portal* -name reserve -exec truncate --size '<${maxReserveBytes}' {} +
      cd /; tar --create --xz --sparse --exclude .cache --file /files.tar.xz ${paths}
      tar --create --xz --file /backup.tar.xz ${backupLocation}`);
    for (const name of ["files.tar.xz", "backup.tar.xz"])
      copyFileSync(join(folder, "server/rootfs", name), join(recording, name));
  } finally {
    await server.close();
    rmSync(folder, { recursive: true, force: true });
  }
}

/**
 * Installs the release on a new machine in `folder`, and puts the recorded files in place. The next
 * `bootServer` starts the recorded server. `shared` must map /release to the release's packages,
 * and /recording to the recording.
 */
export async function restoreServer(folder, shared) {
  const server = await bootServer(folder, shared);
  try {
    await installPackages(server);
    // The users get new IDs, which tar finds by their names.
    server.sh(`systemctl stop portal; systemctl disable --now caddy; rm -r /var/lib/portal
      while IFS=: read -r name _ _ _ comment home shell; do
        useradd --system --user-group --comment "$comment" --home-dir "$home" --shell "$shell" "$name"
      done < /recording/users.txt
      tar --extract --file /recording/files.tar.xz --directory /
      if test -e /recording/backup.tar.xz; then ${unpackBackup}; fi`);
    // tar cannot restore change times. The agent takes a file that changed after its release's marker
    // for data that the app wrote, so the markers must be the newest files again.
    server.sh("touch /var/lib/portal-agent/installed/*");
  } finally {
    await server.close();
  }
}

/** Boots the machine in `folder`. `laptop` runs a script with the release's own command line. */
export async function bootServer(folder, shared, cgroups) {
  const node = { "/opt/node": dirname(dirname(process.execPath)) };
  mkdirSync(join(folder, "server"), { recursive: true });
  const machine = await bootMachine(join(folder, "server"), { ...shared, ...node }, cgroups);
  const laptop = (script) =>
    machine.sh(`cd /laptop/shop; export HOME=/laptop PATH=/opt/release/usr/bin:$PATH
      setpriv --reuid dev --regid dev --clear-groups sh -ec '${script}'`);
  return { ...machine, laptop };
}

/** Installs Caddy and `deb` on the server, and the release's command line on the laptop. */
export async function installPackages({ sh, until }, deb = "/release/portal_*.deb") {
  sh(`echo 127.0.0.1 localhost > /etc/hosts; ln -sf /opt/node/bin/node /usr/local/bin
    useradd --home-dir /laptop dev; dpkg --extract /release/portal_*.deb /opt/release
    dpkg --no-triggers --force-confnew --install /release/caddy_*.deb ${deb}`);
  await until("portal endpoint health");
}

/** Requests each site's page continuously during `action`, and checks that no request fails. */
export async function withVisitor({ sh, until }, action, visits = [visit]) {
  const loop = `until test -e /visitor/stop; do (${visits.join("; ")}) >>/visitor/pages 2>>/visitor/errors; sleep 0.1; done`;
  sh(`rm -rf /visitor; mkdir /visitor; systemd-run --collect --unit visitor sh -c '${loop}'`);
  try {
    await until("test -s /visitor/pages");
    await action();
  } finally {
    await until("touch /visitor/stop; if systemctl is-active visitor; then exit 1; fi");
  }
  assert.equal(sh("cat /visitor/errors"), "");
}
