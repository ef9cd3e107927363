// The fixture and the tests that the outage and shutdown test files share. They run the recorded server
// of version 0.3.0 under real systemd. Its /var is a small ext4 file system without blocks for root.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { copyFileSync, mkdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, test } from "vitest";
import { root } from "../../tools/support.mjs";
import { logOnFailure, useFolder } from "../support/hooks.mjs";
import { onExit } from "../support/on-exit.mjs";
import { condaPrograms } from "./conda.mjs";
import { buildDeb } from "./packaged.mjs";
import {
  bootServer,
  commitOf,
  releasedPackages,
  restoreServer,
  visit,
  withVisitor,
} from "./released-server.mjs";

const recording = join(root, "test/released/4/server");
const page = readFileSync(join(recording, "page.txt"), "utf8").trim();
export const appPids = "pgrep --uid portal-app-shop";
const forwarderPid =
  "$(grep -o '\"pid\":[0-9]*' /var/lib/portal-agent/forwarder.json | cut -d : -f 2)";
/** Writes until not even one block is left. */
const fill = `for size in 1M 4k 1k; do dd if=/dev/zero bs=$size >> /var/filler 2>/dev/null || sync -f /var; done`;
/** Notes its signals in a file, and takes a second to exit. */
const slowApp = `const note = (text) => fs.appendFileSync("/notes/order", text + "\\n");
  for (const signal of ["SIGINT", "SIGTERM"])
    process.on(signal, () => { note(signal); setTimeout(() => process.exit(note("exited")), 1000); });
  http.createServer((_, reply) => reply.end("slow")).listen(process.env.PORT);`;

/**
 * Returns the recorded server, which runs while the suite does. It has the given version of Caddy from
 * conda-forge, or otherwise Debian's. `cgroups` is passed to `bootMachine`.
 */
export function useRecordedServer({ caddyVersion, cgroups } = {}) {
  const folder = useFolder("outages");
  const shared = { "/shared": join(folder, "shared"), "/recording": recording };
  let unmount;
  const server = {
    caddyVersion: caddyVersion ?? "2.6",
    notes: join(folder, "server/rootfs/notes/order"),
    async boot() {
      server.machine = await bootServer(folder, shared, cgroups);
    },
    sh: (script) => server.machine.sh(script),
    until: (script) => server.machine.until(script),
  };
  beforeAll(async () => {
    shared["/release"] = releasedPackages(commitOf(recording));
    const caddy = caddyVersion && join(condaPrograms({ caddy: caddyVersion }), "caddy");
    server.upgrade = buildDeb(shared["/shared"], "1");
    unmount = mountDisk(join(folder, "disk"), join(folder, "server/rootfs/var"));
    await restoreServer(folder, shared);
    if (caddy) copyFileSync(caddy, join(folder, "server/upper/usr/local/bin/caddy"));
    await server.boot();
  });
  afterAll(async () => {
    await server.machine?.close();
    unmount?.();
  });
  logOnFailure(() => server.sh("journalctl --no-pager --lines 40 --unit 'portal*' | cut -c 1-300"));
  return server;
}

/** Returns a function that unmounts the disk, which also releases its loop device. */
function mountDisk(image, path) {
  mkdirSync(path, { recursive: true });
  execFileSync("mkfs.ext4", ["-q", "-m", "0", "-b", "4096", image, "600M"]);
  const unmount = onExit(["umount", "--lazy", path]).run;
  execFileSync("mount", ["-o", "loop", image, path]);
  return unmount;
}

/** Defines the tests that upgrade the server. They also deploy `slowApp` on port 81. */
export function testUpgrade(server) {
  const { sh, until } = server;
  const undisturbed = async (action) => {
    const before = sh(appPids);
    await withVisitor(server, action);
    assert.deepEqual([sh(appPids), sh(visit)], [before, page]);
  };

  test("an upgrade from 0.3.0 fails no request and ends root's part in the traffic", async () => {
    assert.equal(await until(visit), page);
    assert(sh("/proc/$(pgrep -x caddy)/exe version").includes(server.caddyVersion));
    await until("portal worker start shop --wait");
    const old = sh(`echo ${forwarderPid}`);
    await undisturbed(async () => {
      sh(server.upgrade);
      await until(`test ! -e /proc/${old}; portal worker start shop --wait`);
    });
    assert.match(sh(`grep Uid: /proc/${forwarderPid}/status`), /^Uid:(\s65530){4}$/);
  });

  test("the apps and the forwarder do not depend on the agent's unit", async () => {
    for (const pid of sh(`${appPids}; echo ${forwarderPid}`).split("\n"))
      assert.doesNotMatch(sh(`cat /proc/${pid}/cgroup`), /portal-agent/);
    await undisturbed(async () => {
      sh("systemctl restart portal-agent; systemctl kill --signal KILL portal-agent; sleep 3");
      await until("systemctl is-active portal-agent; portal worker start shop --wait");
    });
  });

  test("the forwarder opens a low port, also after a second upgrade", async () => {
    const old = sh(`echo ${forwarderPid}`);
    await undisturbed(async () => {
      sh(server.upgrade);
      await until(`test ! -e /proc/${old}`);
    });
    sh(`mkdir -m 777 /notes /slow; touch /slow/file; portal worker deploy slow /slow --port 81 stop.signal=SIGINT \\
      update.healthyMs=1s -- node -e '${slowApp}'`);
    assert.equal(sh("curl -sSf http://127.0.0.1:81"), "slow");
  });
}

/** Defines the tests that fill the disk of the upgraded server. */
export function testFullDisk(server) {
  const { sh, until, boot } = server;
  const expectSite = async () => {
    assert.equal(await until(visit), page);
    await withVisitor(server, () => sh("sleep 3"));
  };

  test("the site answers while the disk fills up, and while every service restarts", () =>
    withVisitor(server, async () => {
      // Like an app's uploads, this takes any space that becomes free, also after a reboot.
      sh(`echo '${fill}' > /fill.sh; sh /fill.sh; units=/etc/systemd/system
        printf '[Service]\\nExecStart=sh -c "while sleep 1; do sh /fill.sh; done"\\n' > $units/filler.service
        systemctl add-wants multi-user.target filler.service; systemctl start filler; sleep 5`);
      assert.throws(() => sh("echo text | dd of=/var/lib/probe"), /No space left/);
      sh("systemctl restart portal portal-agent portal-transfer; sleep 5");
    }));

  test("the site returns after its processes and the forwarder have crashed", async () => {
    sh(`kill -KILL $(${appPids}) ${forwarderPid}`);
    await expectSite();
  });

  for (const [name, stop] of [
    ["reboot", "powerOff"],
    ["crash", "close"],
  ]) {
    test(`the site returns after a ${name} on the full disk`, async () => {
      await server.machine[stop]();
      await boot();
      await expectSite();
    });
  }

  test("a deploy works when there is space again", async () => {
    sh("systemctl stop filler; rm /etc/systemd/system/*/filler.service /var/filler");
    await until("portal put probe 1");
    await withVisitor(server, () =>
      server.machine.laptop("sed -i s/version-2/version-3/ server.js; portal worker deploy shop ."),
    );
    assert.match(sh(visit), /^version-3 /);
  });
}
