// The app that the cluster's tests deploy from the laptop, and what they ask about it.
import assert from "node:assert/strict";
import { expect } from "vitest";
import { acme, curl, privateAddress, publicAddress } from "./data-centre.mjs";

export const domain = "shop.example.com";
export const url = `https://${domain}`;

const server = `require("node:http")
  .createServer((_, response) => response.end("version-1"))
  .listen(process.env.PORT);`;
/** Each scheduled run reports its slot to `outside`, which survives every outage. */
const manifest = `app: shop
domains: [${domain}]
processes:
  web: { run: node server.js, count: 3 }
  tick: { run: "curl -s -m 2 http://pebble:9000/$PORTAL_SLOT", schedule: "*/5 * * * * *" }`;
const recorder = `http.createServer((request, response) => response.end(fs.appendFileSync("/srv/runs", request.url + "\\n"))).listen(9000)`;

/** Returns the helpers with which a test sets up the servers of `centre`, and runs the app on them. */
export function shopIn(centre) {
  const on = (name, script) => centre.machines[name].sh(script);
  let version = 1;
  const expectSite = (name) =>
    centre.machines.outside.until(
      `${curl} --resolve ${domain}:443:${publicAddress(name)} ${url} | grep -x version-${version}`,
    );
  return {
    on,
    setUp: (name, flags = "") =>
      on(
        name,
        `portal setup --public-address ${publicAddress(name)} --private-address ${privateAddress(name)} ${acme} ${flags}`,
      ),
    joinToken: (name, flags = "") => on(name, `portal token create --join ${flags} 2>/dev/null`),
    join: (name, token, flags = "") => on(name, `echo '${token}' | portal setup --join - ${flags}`),
    /** Waits until `portal servers list` on a server shows these members, and all servers up. */
    expectMembers(name, members) {
      const rows = Object.entries(members).map(([one, role]) => `${one} ${role} up`);
      return centre.machines[name].until(`portal servers list | tee /srv/list
        test "$(awk '$2 ~ /^10\\./ { print $1, $4, $5 }' /srv/list | sort)" = '${rows.sort().join("\n")}'`);
    },
    createProject() {
      on("outside", `systemd-run --unit recorder node -e '${recorder}'`);
      centre.laptop(
        `mkdir shop; cd shop; echo '${server}' > server.js; echo '${manifest}' > portal.yaml`,
      );
    },
    expectSite,
    /** Waits until the web process has all its instances on the other servers. */
    expectInstancesAwayFrom: (lost, name) =>
      centre.machines[name].until(`sleep 1; portal worker show shop | tee /srv/show
        test $(grep -w ready /srv/show | grep '^ *shop/' | grep -cvw ${lost}) = 3`),
    /** Deploys the next version from the laptop, and checks that a server has it. */
    deploy(name, command = "portal deploy", cli = "current") {
      centre.laptop(
        `cd shop; sed -i 's/version-[0-9]*/version-${++version}/' server.js; ${command}`,
        cli,
      );
      return expectSite(name);
    },
    /** Runs `action` under load, and checks for how long visits fail. */
    async underLoad(servers, maxFailingMs, action) {
      const report = await centre.withVisitors(url, servers, action);
      console.log(JSON.stringify(report));
      if (report.failingMs > maxFailingMs)
        console.log(centre.logs(60, report.failures[0].startedAt + 12_000));
      // The assertion is soft, so that the test still leaves the servers as the next one needs them.
      expect
        .soft(report.failingMs, `visits fail for at most ${maxFailingMs} ms`)
        .toBeLessThanOrEqual(maxFailingMs);
    },
    expectNoRepeatedRun() {
      assert(Number(on("outside", "wc -l < /srv/runs")) > 10);
      assert.equal(on("outside", "sort /srv/runs | uniq --repeated"), "");
    },
  };
}
