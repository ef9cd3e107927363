// Tests the front door with a real Caddy, and with certificates from Pebble. It uses the system's
// Caddy, and with --latest also that of conda-forge. Prints "N passed, N failed".
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import http from "node:http";
import https from "node:https";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { Readable } from "node:stream";
import { text } from "node:stream/consumers";
import { silentLogger } from "../../dist/src/base/log/logger.js";
import { systemDisk as disk } from "../../dist/src/io/disk/disk.js";
import { systemNetwork as network } from "../../dist/src/io/net/network.js";
import { systemProcesses } from "../../dist/src/io/process/processes.js";
import { systemClock as clock } from "../../dist/src/io/time/clock.js";
import { AddressTable } from "../../dist/src/scheduler/agent/forwarder/address-table.js";
import { CaddyAdmin } from "../../dist/src/scheduler/agent/front-door/caddy-admin.js";
import { FrontDoor } from "../../dist/src/scheduler/agent/front-door/front-door.js";
import { frontDoorOptions } from "../../dist/src/scheduler/agent/front-door/front-door-options.js";
import { condaPrograms } from "../deploy/conda.mjs";
import { createChecks } from "../support/checks.mjs";
import { freePorts } from "../support/free-ports.mjs";
import { spawnServer } from "../support/servers.mjs";
import { until } from "../support/until.mjs";
import { checkSharing } from "./front-door/shared-doors.mjs";
import { checkSettings } from "./front-door/site-settings.mjs";
import { ensurePackages } from "./packages.mjs";

ensurePackages(["front-door"]);
const host = "127.0.0.1";
const patienceMs = 50_000;
const { check, finish } = createChecks("front-door");
const app = http.createServer((request, response) => {
  if (request.url === "/refuse") return response.writeHead(413, { Connection: "close" }).end("no");
  if (request.url === "/echo") return request.pipe(response);
  if (request.url === "/extras") {
    response.writeEarlyHints({ link: "</a.css>; rel=preload" });
    response.writeHead(200, { Connection: "X-Hop", "X-Hop": "1", Trailer: "Sum" });
    response.addTrailers({ Sum: "7" });
  }
  response.end(JSON.stringify(request.headers));
});
app.on("upgrade", (_, socket) => {
  socket.write("HTTP/1.1 101 OK\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n");
  socket.on("error", () => {}).pipe(socket);
});
await once(app.listen(0, host).unref(), "listening");

/** The part of an agent that serves domains. Its address table stands for the forwarder. */
class Machine {
  #routes = new Map();
  #reports = new Map();
  #onReport;
  #table;
  #door;
  reloads = 0;
  /** The store and the lease, if the machine is one of several. */
  cluster;

  constructor(folder, flags) {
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

  async restartAgent() {
    await this.#door?.close(true);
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
    const place = { machine: "here", host, port: app.address().port, site: { domains: [domain] } };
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
    return until(problem, () => pattern.test(problem()), patienceMs);
  }

  async close() {
    await Promise.all([this.#door?.close(false), this.#table.close()]);
  }
}

async function get(client, options) {
  const [response] = await once(client.get({ host, agent: false, ...options }), "response");
  return { status: response.statusCode, headers: response.headers, body: await text(response) };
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
  await until("Pebble did not start", () => ask().catch(() => false));
  const [{ body: root }] = await ask();
  return {
    root,
    acme: { acmeDirectory: `https://${listenAddress}/dir`, acmeCaFile: certificate },
    orders: () => server.output.split("Added order").length - 1,
    resolveTo: (ip) =>
      fetch(`http://${control}/set-default-ipv4`, { method: "POST", body: JSON.stringify({ ip }) }),
  };
}

async function checkServing(machine, secure, plain) {
  await check(
    "a domain gets a certificate, and clients cannot forge forwarding headers",
    async () => {
      await machine.set("shop", "shop.example");
      await machine.reports("shop");
      const names = [
        "X-Forwarded-For",
        "X-Forwarded-Proto",
        "X-Forwarded-Host",
        "X-Real-IP",
        "Forwarded",
      ];
      const headers = {
        ...secure.headers,
        ...Object.fromEntries(names.map((name) => [name, "forged"])),
      };
      const { body } = await get(https, { ...secure, headers });
      assert.doesNotMatch(body, /forged/);
      assert.match(body, /"x-forwarded-for":"127.0.0.1".*"x-forwarded-proto":"https"/);
      assert.equal(statSync(dirname(machine.options.adminSocket)).mode & 0o77, 0);
    },
  );
  await check("HTTP redirects to HTTPS, and an unknown name reaches no site", async () => {
    const { headers } = await get(http, { ...plain("shop.example"), path: "/a?b={env.HOME}" });
    assert.equal(headers.location, `https://shop.example:${secure.port}/a?b={env.HOME}`);
    assert.equal((await get(http, plain("other.example"))).status, 503);
  });
  await check("a name with a final dot reaches its site, but not without TLS", async () => {
    const dotted = plain("shop.example.");
    assert.equal((await get(http, dotted)).status, 308);
    const options = { ...secure, servername: "shop.example", headers: dotted.headers };
    assert.equal((await get(https, options)).status, 200);
  });
  await check("a second worker does not take over a domain", async () => {
    await machine.set("another", "http://shop.example");
    await machine.reports("another", /the worker shop serves this domain/);
    await machine.set("another", undefined);
  });
}

async function checkHttp(secure) {
  const begin = (path, headers, method = "POST") =>
    https.request({
      ...{ ...secure, host, path, method, agent: new https.Agent({ keepAlive: true }) },
      headers: { ...secure.headers, ...headers },
    });
  await check("early hints and trailers pass, and hop-by-hop headers do not", async () => {
    const sent = begin("/extras", { Connection: "X-Secret", "X-Secret": "1" }, "GET").end();
    const hints = [];
    sent.on("information", ({ statusCode, headers }) => hints.push([statusCode, headers.link]));
    const [response] = await once(sent, "response");
    assert.doesNotMatch(await text(response), /secret/i);
    assert.deepEqual(hints, [[103, "</a.css>; rel=preload"]]);
    assert.deepEqual([response.headers["x-hop"], response.trailers], [undefined, { sum: "7" }]);
    assert.match(response.headers["set-cookie"][0], /; Secure$/);
  });
  await check("an early 413 reaches the client, whether the body is buffered or not", async () => {
    const piece = Buffer.alloc(1_000_000);
    for (const megabytes of [1, 20, 100, undefined]) {
      const length = megabytes && { "Content-Length": megabytes * piece.length };
      const sent = begin("/refuse", length);
      // A client reads while it writes, because Caddy closes the connection soon after a refusal.
      const upload = Readable.from(Array(megabytes ?? 100).fill(piece));
      upload.pipe(sent);
      const [response] = await once(sent, "response");
      upload.unpipe(sent.on("error", () => {}));
      assert.deepEqual([response.statusCode, await text(response)], [413, "no"]);
      sent.destroy();
    }
  });
  await check("a client that expects 100 Continue gets it", async () => {
    const sent = begin("/echo", { Expect: "100-continue", "Content-Length": 2 });
    sent.once("continue", () => sent.end("ok"));
    assert.equal(await text((await once(sent, "response"))[0]), "ok");
  });
}

async function checkChanges(machine, secure, plain) {
  let socket;
  const echoes = async () => {
    const reply = Promise.race([once(socket, "data"), once(socket, "close")]);
    socket.write("ping");
    assert.equal(String(await reply), "ping");
  };
  await check("a WebSocket survives other sites' changes and a restart of the agent", async () => {
    const headers = { ...secure.headers, Connection: "Upgrade", Upgrade: "websocket" };
    [, socket] = await once(https.get({ ...secure, host, headers }), "upgrade");
    socket.on("error", () => {});
    await machine.set("blog", "http://blog.example");
    await machine.restartAgent();
    await machine.reports("blog");
    assert.equal((await get(http, plain("Blog.example:80"))).status, 200);
    await echoes();
    assert.equal(machine.reloads, 1);
    const polls = () => readFileSync(machine.options.log, "utf8").split('"/config/"').length;
    const before = polls();
    await machine.admin.config();
    assert.equal(polls(), before, "Caddy logs the agent's polls");
  });
  await check("a refused certificate is reported with its cause", async () => {
    await machine.set("blocked", "blocked.example");
    await machine.reports("blocked", /no certificate yet.*rejectedIdentifier/);
    const version = execFileSync(machine.options.program, ["version"], { encoding: "utf8" });
    if (!/^v?2\.6\./.test(version)) await echoes();
    assert.equal((await get(https, secure)).status, 200);
  });
  socket?.destroy();
  await check("a name that disappears causes no reload", async () => {
    await machine.set("blocked", undefined);
    await machine.restartAgent();
    await machine.reports("shop");
    assert.equal(machine.reloads, 2);
  });
  await check("the agent starts Caddy again", async () => {
    await machine.admin.stop();
    await until("Caddy was not configured", () => machine.reloads > 2, patienceMs);
    await until("no certificate", () => get(https, secure).catch(() => false), patienceMs);
  });
  await check("a domain can give up TLS", async () => {
    await machine.set("shop", "http://shop.example");
    await machine.reports("shop");
    await until(
      "it redirects",
      async () => (await get(http, plain("shop.example")).catch(() => ({}))).status === 200,
      patienceMs,
    );
  });
}

async function checkCaddy(caddy, cleanups) {
  const folder = mkdtempSync(join(tmpdir(), "portal-door-"));
  cleanups.push(() => rmSync(folder, { recursive: true, force: true, maxRetries: 10 }));
  const [httpPort, httpsPort] = (await freePorts(2)).map((port) => ({ host, port }));
  const { root, acme } = await startPebble(folder, httpPort.port, httpsPort.port, cleanups);
  const open = (name, flags) => {
    const machine = new Machine(join(folder, name), {
      caddy,
      httpPort,
      httpsPort,
      ...acme,
      ...flags,
    });
    cleanups.push(() => machine.close());
    return machine;
  };
  const pair = [open("{three}"), open("four", { httpPort: { ...httpPort, host: "127.0.0.2" } })];
  await checkSettings(check, { machine: pair[0], other: pair[1], ca: root });
  await Promise.all(pair.map((one) => one.close()));
  // Caddy must not read the directory's name as a placeholder.
  const machine = open("{one}");
  const secure = { port: httpsPort.port, ca: root, headers: { Host: "shop.example" } };
  const plain = (Host) => ({ port: httpPort.port, headers: { Host } });
  await checkServing(machine, secure, plain);
  await checkHttp(secure);
  await check("a domain that Caddy cannot serve does not fail the others", async () => {
    const other = open("two", { httpPort: { host, port: (await freePorts(1))[0] } });
    await other.set("blog", "http://blog.example");
    await other.reports("blog");
    await other.set("shop", "shop.example");
    await other.reports("shop", /--https-port/);
    await other.reports("blog");
    await other.close();
  });
  await checkChanges(machine, secure, plain);
  for (const [name, flags, pattern] of [
    ["a port in use", {}, /is in use; stop the program/],
    ["a missing Caddy", { caddy: "no-such-caddy" }, /apt install caddy/],
    ["a stopped service", { frontDoorSocket: join(folder, "none") }, /start its service/],
  ]) {
    await check(`${name} is reported with its remedy`, async () => {
      const other = open(name, flags);
      await other.set("blog", "http://blog.example");
      await other.reports("blog", pattern);
    });
  }
}

async function checkSeveral(caddy, cleanups) {
  const folder = mkdtempSync(join(tmpdir(), "portal-doors-"));
  cleanups.push(() => rmSync(folder, { recursive: true, force: true, maxRetries: 10 }));
  const ports = await freePorts(2);
  const pebble = await startPebble(folder, ...ports, cleanups);
  const open = (host) => {
    const [httpPort, httpsPort] = ports.map((port) => ({ host, port }));
    const machine = new Machine(join(folder, host), { caddy, httpPort, httpsPort, ...pebble.acme });
    cleanups.push(() => machine.close());
    return machine;
  };
  await checkSharing(check, { open, pebble });
}

const programs = ["caddy"];
if (process.argv.includes("--latest"))
  programs.push(join(condaPrograms({ caddy: "2.11.2" }), "caddy"));
for (const caddy of programs) {
  const cleanups = [];
  try {
    await checkCaddy(caddy, cleanups);
    await checkSeveral(caddy, cleanups);
  } finally {
    for (const cleanup of cleanups.reverse()) await cleanup();
  }
}
finish();
