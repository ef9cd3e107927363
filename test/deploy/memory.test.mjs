// Measures an idle server from `portal setup` that has one site. The app itself is not counted.
// PSS includes the pages of the programs' files, divided among the processes that share them.
import assert from "node:assert/strict";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { afterAll, beforeAll, test } from "vitest";
import { root } from "../../tools/support.mjs";
import { useFolder } from "../support/hooks.mjs";
import { buildDeb } from "./packaged.mjs";
import { bootServer, commitOf, releasedPackages, visit } from "./released-server.mjs";

const idleMs = 60_000;
const maxOwnMiB = 125;
const app = "http.createServer((_, reply) => reply.end()).listen(process.env.PORT)";
/** Prints the own memory and the PSS in KiB, and the command line, of each process of Portal's units. */
const measure = `for process in $(grep -l /portal /proc/[0-9]*/cgroup | xargs dirname); do
    test $(stat -c %U $process) = portal-app-shop ||
      echo $(grep -h '^RssAnon:\\|^Pss:' $process/status $process/smaps_rollup | tr -cd '0-9\\n') $(head -c 48 $process/cmdline | tr '\\0' ' ')
  done 2>/dev/null`;

const folder = useFolder("memory");
let server;

beforeAll(async () => {
  const caddyPackage = releasedPackages(commitOf(join(root, "test/released/4/server")));
  const shared = { "/shared": join(folder, "shared"), "/release": caddyPackage };
  const install = buildDeb(shared["/shared"], "1");
  server = await bootServer(folder, shared);
  const { sh, until } = server;
  sh(`echo 127.0.0.1 localhost > /etc/hosts; ln -sf /opt/node/bin/node /usr/local/bin
      dpkg --no-triggers --force-confnew --install /release/caddy_*.deb; ${install}`);
  await until("portal endpoint health");
  sh(`portal setup --public-address localhost
      portal worker create shop --wait --domain http://shop.example.com -- node -e '${app}'`);
  await until(visit);
});
afterAll(() => server?.close());

test(`an idle server owns at most ${maxOwnMiB} MiB`, async () => {
  await sleep(idleMs);
  const rows = [...server.sh(measure).matchAll(/^(\d+) (\d+) (.*)$/gm)];
  const sum = (column, among = rows) =>
    Math.round(among.reduce((total, row) => total + Number(row[column]), 0) / 1024);
  for (const row of rows)
    console.log(`own ${sum(1, [row])} MiB, PSS ${sum(2, [row])} MiB: ${row[3]}`);
  console.log(`own ${sum(1)} MiB, PSS ${sum(2)} MiB in total`);
  assert(sum(1) > 0 && sum(1) <= maxOwnMiB);
});
