// Several servers under real systemd, each in a network namespace of its own, and the world outside.
//
//     outside ── public network, 192.0.2.0/24 ──┬─────┬─────┬── ...
//                                              one   two  three
//               private network, 10.0.0.0/24 ──┴─────┴─────┴── ...
//
// `outside` is one more container. It holds both bridges, and runs Pebble, the visitors and the
// laptop. It has no address on the private network. Nothing reaches the real machine's network.
//
// Every neighbour entry is permanent. A connection to a server that is down therefore hangs, as it
// does in a cloud, instead of failing when ARP gives up.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { mkdirSync, renameSync } from "node:fs";
import { dirname, join } from "node:path";
import { needPackages } from "../../../tools/debian-packages.mjs";
import { root } from "../../../tools/support.mjs";
import { buildDeb } from "../packaged.mjs";
import { packagesFor } from "../packages.mjs";
import { commitOf, releasedPackages } from "../released-server.mjs";
import { bootMachine } from "../systemd-machine.mjs";

const names = ["one", "two", "three", "four", "five"];
const networks = { public: "192.0.2", private: "10.0.0" };
const outsideNumber = 100;
const numberOf = (name) => names.indexOf(name) + 1;
const macOf = (network, number) =>
  `02:00:00:00:0${network === "public" ? 1 : 2}:${number.toString(16).padStart(2, "0")}`;

export const publicAddress = (name) => `${networks.public}.${numberOf(name)}`;
export const privateAddress = (name) => `${networks.private}.${numberOf(name)}`;
/** The flags of `portal setup` that select Pebble. */
export const acme = "--acme-directory https://pebble:8443/dir --acme-ca-file /srv/pebble.pem";
/** On `outside`, this trusts the certificates that Pebble issues. */
export const curl = "curl --silent --show-error --fail --max-time 30 --cacert /srv/root.pem";

/**
 * The agent of 0.3.0 gets a /proc of its own, which shows the real machine's boot ID. Without this
 * drop-in, its successor would take the upgrade for a reboot, and restart the apps.
 */
const installReleased = `mkdir -p /run/systemd/system/portal-agent.service.d
  printf '[Service]\\nBindReadOnlyPaths=/run/boot-id:/proc/sys/kernel/random/boot_id\\n' > /run/systemd/system/portal-agent.service.d/boot.conf
  dpkg --no-triggers --install /release/portal_*.deb`;

export class DataCentre {
  /** The running machines by name, as `bootMachine` returns them. */
  machines = {};
  /** Scripts that install or upgrade Portal on a server. */
  packages = { released: installReleased };
  #folder;
  #shared;
  #cables = new Map();
  #plugged = 0;

  /** Boots `outside`. The caller must call `close`, also if this rejects. */
  async open(folder) {
    needPackages(packagesFor.dataCentre);
    this.#folder = folder;
    this.#shared = {
      "/shared": join(folder, "shared"),
      // This holds the Debian packages of Caddy and of version 0.3.0.
      "/release": releasedPackages(commitOf(join(root, "test/released/4/server"))),
      "/tests": import.meta.dirname,
      "/opt/node": dirname(dirname(process.execPath)),
    };
    this.packages.current = buildDeb(this.#shared["/shared"], "1");
    const outside = await this.#boot("outside");
    ip(outside, [
      `link add public address ${macOf("public", outsideNumber)} up type bridge`,
      "link add private up type bridge",
      ...addressLines("public", outsideNumber),
    ]);
    const pebble = {
      listenAddress: ":8443",
      managementListenAddress: "127.0.0.1:8444",
      certificate: "/srv/pebble.pem",
      privateKey: "/srv/pebble.key",
      httpPort: 80,
      tlsPort: 443,
    };
    outside.sh(`cd /srv; useradd --create-home --home-dir /laptop dev
      dpkg --extract /shared/portal_*.deb /opt/current; dpkg --extract /release/portal_*.deb /opt/released
      openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=pebble -addext subjectAltName=DNS:pebble -keyout pebble.key -out pebble.pem
      echo '${JSON.stringify({ pebble })}' > pebble.json
      systemd-run --unit pebble -E PEBBLE_VA_NOSLEEP=1 -E PEBBLE_WFE_NONCEREJECT=0 pebble -config /srv/pebble.json`);
    await outside.until("curl -sfk -o /srv/root.pem https://localhost:8444/roots/0");
  }

  /** Boots an empty server, and installs Caddy and one of `packages`. */
  async addServer(name, portal = this.packages.current) {
    const server = await this.powerOn(name);
    server.sh(`echo '${this.machines.outside.sh("cat /srv/pebble.pem")}' > /srv/pebble.pem
      dpkg --no-triggers --force-confnew --install /release/caddy_*.deb; ${portal}`);
    return server;
  }

  /** Boots a server with the files that it had. Its network comes up a moment after its services. */
  async powerOn(name) {
    const server = await this.#boot(name);
    for (const network of Object.keys(networks)) {
      // The kernel removes the cable of an earlier boot only some time later.
      const cable = `cable${this.#plugged++}`;
      const mac = macOf(network, numberOf(name));
      this.#cables.set(`${name} ${network}`, cable);
      ip(this.machines.outside, [
        `link add ${cable} up master ${network} type veth peer name ${network} address ${mac} netns ${server.pid}`,
      ]);
      ip(server, [`link set ${network} up`, ...addressLines(network, numberOf(name))]);
    }
    return server;
  }

  /** Runs `action`, which changes the members, and checks that `servers` restart no service for it. */
  async withoutRestarts(servers, action) {
    const show = `systemctl list-jobs --no-legend portal-agent.service portal-transfer.service
      systemctl show --property Id,MainPID portal-agent portal-transfer portal-front-door portal-apps`;
    const pids = () => servers.map((name) => this.machines[name].sh(show));
    const before = pids();
    await action();
    // The periodic sync must not restart them later either.
    for (const name of servers) await this.machines[name].until("portal servers sync");
    assert.deepEqual(pids(), before);
  }

  /** Kills a server after it has been disconnected, so that no peer sees its connections close. */
  async cutPower(name) {
    this.disconnect(name);
    await this.machines[name].close();
    delete this.machines[name];
  }

  /** Cuts a server's power and discards its disk. `addServer` can then reuse its name and addresses. */
  async destroy(name) {
    if (this.machines[name]) await this.cutPower(name);
    renameSync(join(this.#folder, name), join(this.#folder, `${name}-${this.#plugged}`));
  }

  /** Drops all packets of a server on the given networks. The server still sees a carrier. */
  disconnect(name, from = Object.keys(networks)) {
    const lines = from.map((one) => `link set ${this.#cables.get(`${name} ${one}`)} nomaster`);
    ip(this.machines.outside, lines);
  }

  reconnect(name) {
    const line = (one) => `link set ${this.#cables.get(`${name} ${one}`)} master ${one}`;
    ip(this.machines.outside, Object.keys(networks).map(line));
  }

  /** Sets a domain's DNS records, as Pebble and `outside` see them. Pebble uses the first one. */
  pointDomain(domain, servers) {
    const records = servers.map((name) => `echo ${publicAddress(name)} ${domain}`).join("; ");
    this.machines.outside.sh(`{ grep -v ' ${domain}$' /etc/hosts; ${records}; } > /srv/hosts
      cat /srv/hosts > /etc/hosts`);
  }

  /** Runs a script in /laptop as a user without privileges. `version` is a key of `packages`. */
  laptop(script, version = "current") {
    return this.machines.outside.sh(`cd /laptop; export HOME=/laptop PATH=/opt/${version}/usr/bin:$PATH
      setpriv --reuid dev --regid dev --clear-groups sh -e <<'END_OF_SCRIPT'\n${script}\nEND_OF_SCRIPT`);
  }

  /** Runs `action` while visitors load `url` from `servers`, and returns the report of visitors.mjs. */
  async withVisitors(url, servers, action) {
    const { sh, until } = this.machines.outside;
    sh(`rm -f /srv/visitors.log; systemd-run --collect --unit visitors -E NODE_EXTRA_CA_CERTS=/srv/root.pem \
      -p StandardOutput=file:/srv/visitors.log node /tests/visitors.mjs ${url} ${servers.map(publicAddress).join(" ")}`);
    try {
      await until("cat /srv/visitors.log; grep -q ^started /srv/visitors.log");
      await action();
    } finally {
      sh("systemctl stop visitors");
    }
    return JSON.parse(sh("tail -n 1 /srv/visitors.log"));
  }

  /** Returns the last lines before `untilMs` of Portal's services on every running server. */
  logs(lines = 30, untilMs = Date.now()) {
    const journal = `journalctl --no-pager --until @${Math.ceil(untilMs / 1000)} --unit 'portal*' | grep -v -e 'request stats' -e 'hash check' | tail -n ${lines} | cut -c 1-300`;
    const running = names.filter((name) => this.machines[name]);
    return running.map((name) => this.machines[name].sh(journal)).join("\n\n");
  }

  async close() {
    for (const machine of Object.values(this.machines)) await machine.close();
  }

  async #boot(name) {
    mkdirSync(join(this.#folder, name), { recursive: true });
    const machine = await bootMachine(join(this.#folder, name), this.#shared);
    this.machines[name] = machine;
    machine.sh(`mkdir -p /srv; ln -sf /opt/node/bin/node /opt/node/bin/npm /usr/local/bin
      printf '127.0.0.1 localhost\\n${networks.public}.${outsideNumber} pebble\\n' > /etc/hosts`);
    return machine;
  }
}

function addressLines(network, own) {
  const others = [...names.map(numberOf), outsideNumber].filter((number) => number !== own);
  // A running service may create an entry as soon as the address exists.
  const neighbour = (number) =>
    `neighbour replace ${networks[network]}.${number} lladdr ${macOf(network, number)} dev ${network}`;
  return [`address add ${networks[network]}.${own}/24 dev ${network}`, ...others.map(neighbour)];
}

/** The containers lack CAP_NET_ADMIN, so this enters only their network namespace. */
function ip({ pid }, lines) {
  execFileSync("nsenter", ["--net", `--target=${pid}`, "ip", "-batch", "-"], {
    input: `${lines.join("\n")}\n`,
  });
}
