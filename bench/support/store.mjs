// Starts one or three members of etcd or Portal with identical flags, on loopback.
//
// The flags follow etcd's advice. It warns at startup against serving gRPC and HTTP on one port,
// and its documentation suggests a quota of at most 8 GiB. Everything else has its default.
import { execFileSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { Client } from "../../dist/src/index.js";
import { connect } from "../../test/support/etcd-client.mjs";
import { freePorts } from "../../test/support/free-ports.mjs";
import { spawnServer } from "../../test/support/servers.mjs";
import { fileReloader } from "./page-cache.mjs";

const readyTimeoutMs = 300_000;

export class Store {
  /** Each member has `endpoint`, `dataDir`, `args` and, once it has started, `process`. */
  members = [];
  #command;
  #options;
  #clients = [];

  /**
   * `options.size` is the number of members. `tls` is "server" or "mutual". `args` are further
   * flags. `dataDir` names a single member's data directory, which `stop` then keeps.
   */
  constructor(command, parentFolder, options = {}) {
    this.#command = command;
    this.#options = { size: 1, args: [], ...options };
    this.folder = mkdtempSync(join(parentFolder, "store-"));
    this.reloadFiles = fileReloader(this.folder);
  }

  get pids() {
    return this.members.map((member) => member.process.pid);
  }

  async start() {
    const { size, tls, args, dataDir } = this.#options;
    for (let index = 0; index < size; index += 1) {
      const [grpcPort, httpPort, peerPort] = await freePorts(3);
      const name = `m${index}`;
      const [endpoint, peerUrl] = [`127.0.0.1:${grpcPort}`, `http://127.0.0.1:${peerPort}`];
      const url = `${tls ? "https" : "http"}://${endpoint}`;
      const directory = dataDir ?? join(this.folder, name);
      this.members.push({ name, endpoint, url, httpPort, peerUrl, dataDir: directory });
    }
    const cluster = this.members.map(({ name, peerUrl }) => `${name}=${peerUrl}`).join(",");
    const tlsArgs = tls ? this.#createCertificates() : [];
    for (const member of this.members) {
      member.args = [
        `--name=${member.name}`,
        `--data-dir=${member.dataDir}`,
        `--listen-client-urls=${member.url}`,
        `--advertise-client-urls=${member.url}`,
        `--listen-client-http-urls=http://127.0.0.1:${member.httpPort}`,
        `--listen-peer-urls=${member.peerUrl}`,
        `--initial-advertise-peer-urls=${member.peerUrl}`,
        `--initial-cluster=${cluster}`,
        `--quota-backend-bytes=${8 * 2 ** 30}`,
        "--log-level=error",
        ...tlsArgs,
        ...args,
      ];
    }
    await Promise.all(this.members.map((member) => this.startMember(member)));
  }

  /** Starts or restarts a member. Resolves to the milliseconds until it was healthy. */
  async startMember(member) {
    const startedMs = performance.now();
    const command = [...this.#command, ...member.args];
    member.process = spawnServer({ name: member.name, command, port: member.httpPort });
    await member.process.waitUntilReady(startedMs, readyTimeoutMs);
    return member.process.readyAfterMs;
  }

  /** Returns the PEM files of `name`, which is "ca", "server", "root" or "apiserver". */
  certificate(name) {
    return { cert: join(this.folder, `${name}.crt`), key: join(this.folder, `${name}.key`) };
  }

  /** Returns the options of a `Client` of one member. With TLS, it authenticates as `user`. */
  clientOptions(member = this.members[0], user = "apiserver") {
    const options = { endpoints: [member.url], timeoutMs: 60_000, maxReceiveMessageBytes: 2 ** 30 };
    if (!this.#options.tls) return options;
    const files = { ...this.certificate(user), ca: this.certificate("ca").cert };
    const contents = Object.entries(files).map(([name, file]) => [
      name,
      readFileSync(file, "utf8"),
    ]);
    return { ...options, tls: Object.fromEntries(contents) };
  }

  /** Returns a new `Client`, which `stop` closes. */
  client(member, user) {
    this.#clients.push(new Client(this.clientOptions(member, user)));
    return this.#clients.at(-1);
  }

  /** Resolves to the leader and the followers. It does not support TLS. */
  async roles() {
    for (let attempt = 0; attempt < 100; attempt += 1) {
      for (const member of this.members) {
        const client = connect(member.endpoint);
        const { header, leader } = await client.call("status").finally(() => client.close());
        if (leader !== header.memberId) continue;
        return { leader: member, followers: this.members.filter((other) => other !== member) };
      }
      await sleep(100);
    }
    throw new Error("the cluster has had no leader for 10 s");
  }

  async stop() {
    await Promise.all(this.#clients.splice(0).map((client) => client.close()));
    await Promise.all(this.members.map((member) => member.process?.kill()));
    rmSync(this.folder, { recursive: true, force: true });
  }

  /** Creates a CA and the certificates that it signs, and returns the members' TLS flags. */
  #createCertificates() {
    const [ca, server] = [this.certificate("ca"), this.certificate("server")];
    const create = (name, ...more) => {
      const { cert, key } = this.certificate(name);
      const request = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes".split(" ");
      const files = ["-subj", `/CN=${name}`, "-out", cert, "-keyout", key];
      execFileSync("openssl", [...request, ...files, ...more], { stdio: "pipe" });
    };
    create("ca");
    const extensions = ["subjectAltName=IP:127.0.0.1", "basicConstraints=CA:FALSE"];
    const leaf = ["-CA", ca.cert, "-CAkey", ca.key, ...extensions.flatMap((x) => ["-addext", x])];
    for (const name of ["server", "root", "apiserver"]) create(name, ...leaf);
    const mutual = ["--client-cert-auth", `--trusted-ca-file=${ca.cert}`];
    const args = [`--cert-file=${server.cert}`, `--key-file=${server.key}`];
    return this.#options.tls === "mutual" ? [...args, ...mutual] : args;
  }
}
