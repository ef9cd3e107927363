// Runs front doors with a real Caddy, and Pebble as their certificate authority. Caddy is the system's,
// unless PORTAL_TEST_CADDY_VERSION names a version from conda-forge.
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import http from "node:http";
import https from "node:https";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { silentLogger } from "../../../src/base/log/logger.ts";
import { systemDisk as disk } from "../../../src/io/disk/disk.ts";
import { systemNetwork as network } from "../../../src/io/net/network.ts";
import { systemProcesses } from "../../../src/io/process/processes.ts";
import { systemClock as clock } from "../../../src/io/time/clock.ts";
import { AddressTable } from "../../../src/scheduler/agent/forwarder/address-table.ts";
import { CaddyAdmin } from "../../../src/scheduler/agent/front-door/caddy-admin.ts";
import { FrontDoor } from "../../../src/scheduler/agent/front-door/front-door.ts";
import { frontDoorOptions } from "../../../src/scheduler/agent/front-door/front-door-options.ts";
import { condaPrograms } from "../../deploy/conda.mjs";
import { freePorts } from "../../support/free-ports.mjs";
import { spawnServer } from "../../support/servers.mjs";
import { retry, until } from "../../support/until.mjs";

export const host = "127.0.0.1";

/** Starts Pebble and the HTTP server `app`, which stands for every worker. */
export async function startTestbed(app) {
  const version = process.env.PORTAL_TEST_CADDY_VERSION;
  const caddy = version ? join(condaPrograms({ caddy: version }), "caddy") : "caddy";
  const folder = mkdtempSync(join(tmpdir(), "portal-door-"));
  const cleanups = [() => rmSync(folder, { recursive: true, force: true, maxRetries: 10 })];
  const stop = async () => {
    for (const cleanup of cleanups.reverse()) await cleanup();
  };
  await once(app.listen(0, host).unref(), "listening");
  const ports = await freePorts(2);
  const pebble = await startPebble(folder, ...ports, cleanups).catch(async (error) => {
    await stop();
    throw error;
  });
  /** Returns a new machine. All machines use the same two ports, by default on the same address. */
  const open = (name, { address = host, ...flags } = {}) => {
    const [httpPort, httpsPort] = ports.map((port) => ({ host: address, port }));
    const allFlags = { caddy, httpPort, httpsPort, ...pebble.acme, ...flags };
    const machine = new Machine(join(folder, name), allFlags, app.address().port);
    cleanups.push(() => machine.close());
    return machine;
  };
  return { folder, pebble, open, stop };
}

export async function get(client, options) {
  const [response] = await once(client.get({ host, agent: false, ...options }), "response");
  return { status: response.statusCode, headers: response.headers, body: await text(response) };
}

/** The part of an agent that serves domains. Its address table stands for the forwarder. */
class Machine {
  #routes = new Map();
  #reports = new Map();
  #onReport;
  #table;
  #door;
  #appPort;
  reloads = 0;
  /** The store and the lease, if the machine is one of several. */
  cluster;

  /** Every instance on this machine is served by the app at `appPort`. */
  constructor(folder, flags, appPort) {
    this.#appPort = appPort;
    mkdirSync(folder);
    this.options = frontDoorOptions(flags, folder, join(folder, "sites"));
    this.admin = new CaddyAdmin(this.options.adminSocket);
    const onReport = (...report) => this.#onReport(...report);
    const { siteSocket } = this.options;
    this.#table = new AddressTable("here", {
      network,
      clock,
      log: silentLogger,
      onReport,
      siteSocket,
    });
    void this.#table.listenForDomains();
  }

  /** Caddy keeps running. */
  async stopAgent() {
    await this.#door?.close(true);
  }

  async restartAgent() {
    await this.stopAgent();
    this.#reports.clear();
    const info = (line) => {
      if (line.startsWith("configured")) this.reloads++;
    };
    this.#door = new FrontDoor(this.options, {
      ...{
        network,
        clock,
        disk,
        processes: systemProcesses(),
        log: { ...silentLogger, info, warn() {}, named: () => silentLogger },
      },
      store: this.cluster?.store.client(),
      ensureFolder: async () => {},
      onReport: (worker, report) => this.#reports.set(worker, report),
      openForwarder: (onReport) => {
        this.#onReport = onReport;
        return { update: (routes) => this.#table.update(routes), close() {} };
      },
    });
    const { http } = this.options;
    if (this.cluster) this.#door.joinDoors(http.host, http, this.cluster.lease);
    this.#door.update([...this.#routes.values()]);
  }

  /** Starts an instance, or removes it if `domain` is undefined. `more` has fields of its record. */
  async set(worker, domain, more = {}, id = worker) {
    if (!this.#door) await this.restartAgent();
    const place = { machine: "here", host, port: this.#appPort, site: { domains: [domain] } };
    const record = domain && {
      ...place,
      state: "ready",
      generation: 1,
      fencingToken: this.#routes.size,
      ...more,
    };
    this.#routes.set(id, { id, agent: "one", worker, record, modRevision: 1 });
    this.#door.update([this.#routes.get(id)]);
  }

  /** Waits until the problem of the worker's domain matches. By default it must have none. */
  reports(worker, pattern = /^$/) {
    const problem = () => {
      const state = this.#reports.get(worker)?.addresses[0];
      return state ? (state.error?.message ?? state.warning ?? "") : "no report";
    };
    return until(
      () => `${worker} reports ${pattern}, not "${problem()}"`,
      () => pattern.test(problem()),
    );
  }

  async close() {
    await Promise.all([this.#door?.close(false), this.#table.close()]);
  }
}

/** Pebble validates challenges for real, with a DNS server that resolves every name to loopback. */
async function startPebble(folder, httpPort, tlsPort, cleanups) {
  const ports = await freePorts(4);
  const [listenAddress, managementListenAddress, dns, control] = ports.map(
    (port) => `${host}:${port}`,
  );
  const [certificate, privateKey, config] = ["pem", "key", "json"].map((end) =>
    join(folder, `pebble.${end}`),
  );
  const request = `req -x509 -newkey rsa:2048 -nodes -subj /CN=pebble -addext subjectAltName=IP:${host}`;
  execFileSync("openssl", [...request.split(" "), "-keyout", privateKey, "-out", certificate], {
    stdio: "pipe",
  });
  const pebble = {
    listenAddress,
    managementListenAddress,
    certificate,
    privateKey,
    httpPort,
    tlsPort,
  };
  writeFileSync(
    config,
    JSON.stringify({ pebble: { ...pebble, domainBlocklist: ["blocked.example"] } }),
  );
  let server;
  for (const command of [
    `pebble-challtestsrv -dns01=${dns} -management=${control} -http01= -https01= -tlsalpn01= -defaultIPv6=`.split(
      " ",
    ),
    ["pebble", "-config", config, "-dnsserver", dns],
  ]) {
    const started = spawnServer({
      command,
      env: { PEBBLE_VA_NOSLEEP: "1", PEBBLE_WFE_NONCEREJECT: "0" },
    });
    cleanups.push(() => started.kill());
    server = started;
  }
  const ca = readFileSync(certificate);
  const ask = () =>
    Promise.all([
      get(https, { port: ports[1], path: "/roots/0", ca }),
      get(https, { port: ports[0], ca }),
      get(http, { port: ports[3] }),
    ]);
  const [{ body: root }] = await retry(ask);
  return {
    root,
    acme: { acmeDirectory: `https://${listenAddress}/dir`, acmeCaFile: certificate },
    orders: () => server.output.split("Added order").length - 1,
    resolveTo: (ip) =>
      fetch(`http://${control}/set-default-ipv4`, { method: "POST", body: JSON.stringify({ ip }) }),
  };
}
