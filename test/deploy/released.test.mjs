// Upgrades each recorded server (see released-server.mjs) to this version while its site has a
// visitor. The laptop keeps the release's command line and its token. From release 5 on, this
// version also restores the server's recorded backup on an empty machine. From release 6 on, it
// loads the recorded dump on both servers.
import assert from "node:assert/strict";
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, describe, test } from "vitest";
import { needPackages } from "../../tools/debian-packages.mjs";
import { releases } from "../released/releases.mjs";
import { useFolder } from "../support/hooks.mjs";
import { buildDeb } from "./packaged.mjs";
import { packagesFor } from "./packages.mjs";
import { inBlog, visitBlog } from "./released-app.mjs";
import {
  backupLocation,
  bootServer,
  commitOf,
  installPackages,
  releasedPackages,
  restoreServer,
  unpackBackup,
  visit,
  withVisitor,
} from "./released-server.mjs";

const recordings = releases()
  .map(({ number, folder }) => ({ number, recording: join(folder, "server") }))
  .filter(({ recording }) => existsSync(recording));

const folder = useFolder("released");
let upgrade;

beforeAll(() => {
  needPackages(packagesFor.backups);
  upgrade = buildDeb(join(folder, "shared"), "1");
});

describe.for(recordings)("release $number", ({ number, recording }) => {
  const read = (name) => readFileSync(join(recording, name), "utf8").trim();
  const hasBackup = existsSync(join(recording, "backup.tar.xz"));
  const page = read("page.txt");
  const blogPage = hasBackup ? read("blog-page.txt") : undefined;
  const dumpId = existsSync(join(recording, "dump-id.txt")) ? read("dump-id.txt") : undefined;
  const machine = join(folder, String(number));
  let shared;
  beforeAll(async () => {
    shared = {
      "/shared": join(folder, "shared"),
      "/release": releasedPackages(commitOf(recording)),
      "/recording": recording,
    };
    await restoreServer(machine, shared);
  });

  describeUpgrade({ page, blogPage, dumpId }, () => bootServer(machine, shared));
  if (hasBackup) {
    const key = read("backup-key.txt");
    describeRestore({ page, blogPage, dumpId, key }, () => bootServer(`${machine}-new`, shared));
  }
});

function describeUpgrade({ page, blogPage, dumpId }, boot) {
  describe("the upgrade", () => {
    const visits = blogPage ? [visit, visitBlog] : [visit];
    const whileVisited = (action) => withVisitor(server, action, visits);
    let server;
    beforeAll(async () => {
      server = await boot();
    });
    afterAll(() => server?.close());

    test("the recorded server serves its site, secret and kept files", async () => {
      assert.equal(await server.until(visit), page);
      if (blogPage) assert.equal(await server.until(visitBlog), blogPage);
    });

    test("a package upgrade fails no request", () =>
      whileVisited(async () => {
        server.sh(upgrade);
        await server.until("portal worker start shop --wait");
        assert.equal(server.sh(visit), page);
      }));

    test("the release's command line deploys and rolls back with its token", () =>
      whileVisited(() => {
        server.laptop("sed -i s/version-2/version-3/ server.js; portal worker deploy shop .");
        assert.equal(server.sh(visit), "version-3 second migrated migrated migrated recorded");
        server.laptop("portal worker rollback shop --wait; portal worker logs shop");
        assert.match(server.sh(visit), /^version-2 second (migrated )+recorded$/);
      }));

    if (blogPage) {
      let beforeWrite;
      test("the app from portal.yaml keeps its data through a deploy and a rollback", () => {
        const { sh, laptop } = server;
        beforeWrite = sh("date --utc +%FT%TZ; sleep 1");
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

      test("the app's data returns from the recorded backup, and backups continue", async () => {
        const { sh, until } = server;
        sh(`portal data restore blog --to ${beforeWrite}`);
        assert.equal(await until(visitBlog), blogPage);
        checkNewBackup(server);
      });
    }

    if (dumpId) testDump(() => server, dumpId, blogPage);

    test("after a crash of the machine, the site returns", async () => {
      const before = server.sh(visits.join("; "));
      await server.close();
      server = await boot();
      assert.equal(await server.until(visits.join("; ")), before);
    });

    test("setup accepts the upgraded server, and fails no request", () =>
      whileVisited(() => assert.match(server.sh("portal setup"), /This server is ready/)));
  });
}

function describeRestore({ page, blogPage, dumpId, key }, boot) {
  describe("the restore", () => {
    let server;
    const sh = (script) => server.sh(script);
    const laptop = (script) => server.laptop(script);
    beforeAll(async () => {
      server = await boot();
    });
    afterAll(() => server?.close());

    test("this version restores the recorded backup on an empty server", async () => {
      await installPackages(server, "/shared/portal_*.deb");
      const restore = `RESTIC_PASSWORD=${key} portal setup --restore ${backupLocation}`;
      assert.match(sh(`${unpackBackup}; ${restore}`), /This server is ready/);
      assert.deepEqual([sh(visit), sh(visitBlog)], [page, blogPage]);
    });

    if (dumpId) testDump(() => server, dumpId, blogPage);

    test("the restored server accepts the recorded token, and backups continue", () => {
      sh("tar --extract --file /recording/files.tar.xz --directory / laptop");
      laptop(`${inBlog}; sed -i s/version-2/version-3/ server.js; portal deploy`);
      assert.equal(sh(visitBlog), blogPage.replace("version-2", "version-3"));
      checkNewBackup(server);
    });
  });
}

function testDump(getServer, dumpId, blogPage) {
  test("the recorded dump brings back the app's rows", () => {
    const { sh } = getServer();
    sh("portal run --app blog -- sqlite3 posts.db 'alter table posts rename to lost' </dev/null");
    sh(`portal data load blog 'sqlite3 -bail posts.db' --to ${dumpId} --yes`);
    assert.equal(sh(visitBlog), blogPage);
  });
}

/** Takes a backup through its unit, so that it cannot collide with one that the timer has started. */
function checkNewBackup({ sh }) {
  sh("systemctl start portal-data-backup");
  const list = sh("portal data list");
  assert.ok(list.match(/blog, shop$/gm)?.length >= 2, list);
}
