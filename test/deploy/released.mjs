// Upgrades each recorded server (see released-server.mjs) to this version while its site has a
// visitor. The laptop keeps the release's command line and its token. From release 5 on, this
// version also restores the server's recorded backup on an empty machine.
import assert from "node:assert/strict";
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { releases } from "../released/releases.mjs";
import { buildDeb } from "./packaged.mjs";
import { inBlog, visitBlog } from "./released-app.mjs";
import {
  backupLocation,
  bootServer,
  commitOf,
  installPackages,
  needBackupPackages,
  releasedPackages,
  restoreServer,
  unpackBackup,
  visit,
  withVisitor,
} from "./released-server.mjs";

const recordings = releases()
  .map(({ number, folder }) => ({ number, recording: join(folder, "server") }))
  .filter(({ recording }) => existsSync(recording));

export function download() {
  needBackupPackages();
  for (const { recording } of recordings) releasedPackages(commitOf(recording));
}

export async function run({ checks, folder }) {
  download();
  const upgrade = buildDeb(join(folder, "shared"), "1");
  for (const { number, recording } of recordings) {
    const shared = {
      "/shared": join(folder, "shared"),
      "/release": releasedPackages(commitOf(recording)),
      "/recording": recording,
    };
    const machine = join(folder, String(number));
    await restoreServer(machine, shared);
    const read = (name) => readFileSync(join(recording, name), "utf8").trim();
    const hasBackup = existsSync(join(recording, "backup.tar.xz"));
    const test = {
      check: (name, body) => checks.check(`released ${number}: ${name}`, body, 600_000),
      page: read("page.txt"),
      blogPage: hasBackup ? read("blog-page.txt") : undefined,
    };
    await checkUpgrade(test, () => bootServer(machine, shared), upgrade);
    if (hasBackup)
      await checkRestore(test, () => bootServer(`${machine}-new`, shared), read("backup-key.txt"));
  }
}

async function checkUpgrade({ check, page, blogPage }, boot, upgrade) {
  const visits = blogPage ? [visit, visitBlog] : [visit];
  const whileVisited = (action) => withVisitor(server, action, visits);
  let server = await boot();
  try {
    await check("the recorded server serves its site, secret and kept files", async () => {
      assert.equal(await server.until(visit), page);
      if (blogPage) assert.equal(await server.until(visitBlog), blogPage);
    });

    await check("a package upgrade fails no request", () =>
      whileVisited(async () => {
        server.sh(upgrade);
        await server.until("portal worker start shop --wait");
        assert.equal(server.sh(visit), page);
      }),
    );

    await check("the release's command line deploys and rolls back with its token", () =>
      whileVisited(() => {
        server.laptop("sed -i s/version-2/version-3/ server.js; portal worker deploy shop .");
        assert.equal(server.sh(visit), "version-3 second migrated migrated migrated recorded");
        server.laptop("portal worker rollback shop --wait; portal worker logs shop");
        assert.match(server.sh(visit), /^version-2 second (migrated )+recorded$/);
      }),
    );

    if (blogPage) await checkBlog({ check, blogPage }, server);

    await check("after a crash of the machine, the site returns", async () => {
      const before = server.sh(visits.join("; "));
      await server.close();
      server = await boot();
      assert.equal(await server.until(visits.join("; ")), before);
    });

    await check("setup accepts the upgraded server, and fails no request", () =>
      whileVisited(() => assert.match(server.sh("portal setup"), /This server is ready/)),
    );
  } finally {
    await server.close();
  }
}

async function checkBlog({ check, blogPage }, server) {
  const { sh, until, laptop } = server;
  const beforeWrite = sh("date --utc +%FT%TZ; sleep 1");
  await check("the app from portal.yaml keeps its data through a deploy and a rollback", () => {
    const deploy = () => {
      assert.equal(sh(visitBlog), blogPage);
      const written = sh(`${visitBlog}/upgraded -X POST`);
      assert.match(written, /file:recorded file:upgraded row:recorded row:upgraded$/);
      laptop(`${inBlog}; sed -i s/version-2/version-3/ server.js; portal deploy`);
      assert.equal(sh(visitBlog), written.replace("version-2", "version-3"));
      laptop(`${inBlog}; portal rollback; portal status`);
      assert.equal(sh(visitBlog), written);
      sh("pgrep --uid portal-app-blog --exact sleep");
    };
    return withVisitor(server, deploy, [visitBlog]);
  });

  await check("the app's data returns from the recorded backup, and backups continue", async () => {
    sh(`portal data restore blog --to ${beforeWrite}`);
    assert.equal(await until(visitBlog), blogPage);
    checkNewBackup(server);
  });
}

async function checkRestore({ check, page, blogPage }, boot, key) {
  const server = await boot();
  const { sh, laptop } = server;
  try {
    await check("this version restores the recorded backup on an empty server", async () => {
      await installPackages(server, "/shared/portal_*.deb");
      const restore = `RESTIC_PASSWORD=${key} portal setup --restore ${backupLocation}`;
      assert.match(sh(`${unpackBackup}; ${restore}`), /This server is ready/);
      assert.deepEqual([sh(visit), sh(visitBlog)], [page, blogPage]);
    });

    await check("the restored server accepts the recorded token, and backups continue", () => {
      sh("tar --extract --file /recording/files.tar.xz --directory / laptop");
      laptop(`${inBlog}; sed -i s/version-2/version-3/ server.js; portal deploy`);
      assert.equal(sh(visitBlog), blogPage.replace("version-2", "version-3"));
      checkNewBackup(server);
    });
  } finally {
    await server.close();
  }
}

/** Takes a backup through its unit, so that it cannot collide with one that the timer has started. */
function checkNewBackup({ sh }) {
  sh("systemctl start portal-data-backup");
  const list = sh("portal data list");
  assert.ok(list.match(/blog, shop$/gm)?.length >= 2, list);
}
