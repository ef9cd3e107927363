// Runs a test cluster of real Portal or etcd processes, on free loopback ports and in a temporary
// directory. Peer traffic passes through a `PeerNetwork`, which can partition, hold and delay it.
// The cluster kills only the processes that it started.
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { connect } from "./etcd-client.mjs";
import { freePorts } from "./free-ports.mjs";
import { dieWithParent, LoopDisk } from "./loop-disk.mjs";
import { PeerNetwork } from "./peer-network.mjs";
import { isHealthy, isTest, portalScript, ServerStartError, spawnServer } from "./servers.mjs";
import { retry, until } from "./until.mjs";

/** Only catches hangs. On a busy machine a member can take a hundred times longer to start. */
const readyTimeoutMs = 120_000;
/** The pause saves CPU time in tests. Benchmarks omit it, because it would add to their timings. */
const readyPauseMs = isTest ? 150 : 0;

/** Starts a cluster and resolves when every member is healthy. See ClusterOptions in cluster.d.mts. */
export async function startCluster(options) {
  const cluster = new Cluster(options);
  try {
    for (const kind of options.kinds) await cluster.define(kind);
    await Promise.all(cluster.members.map((member) => member.start()));
    await cluster.identifyMembers();
  } catch (error) {
    await cluster.stop();
    throw error;
  }
  return cluster;
}

export class Cluster {
  members = [];
  network = new PeerNetwork();
  #options;
  #folder = mkdtempSync(join(tmpdir(), "portal-cluster-"));
  #token = `token-${process.pid}`;
  #defined = 0;

  constructor(options) {
    this.#options = { hasProxies: true, args: [], ...options };
  }

  /** Allocates a new member's ports, data directory and proxy, without starting it. */
  async define(kind) {
    const [port, peerPort, proxyPort, failpointPort] = await freePorts(4);
    this.#defined += 1;
    const name = `m${this.#defined}`;
    const { hasProxies, hasLoopDisks } = this.#options;
    const disk = hasLoopDisks ? await LoopDisk.mount() : undefined;
    if (hasProxies) await this.network.addProxy(name, proxyPort, peerPort);
    const member = new Member({
      name,
      kind,
      port,
      peerPort,
      failpointPort,
      peerUrl: `http://127.0.0.1:${hasProxies ? proxyPort : peerPort}`,
      disk,
      dataDir: join(disk?.folder ?? this.#folder, name),
      options: this.#options,
      token: this.#token,
      initialCluster: () => this.initialCluster,
    });
    this.members.push(member);
    return member;
  }

  get initialCluster() {
    return this.members.map(({ name, peerUrl }) => `${name}=${peerUrl}`).join(",");
  }

  get names() {
    return this.members.map(({ name }) => name);
  }

  get endpoints() {
    return this.members.map(({ endpoint }) => endpoint);
  }

  get running() {
    return this.members.filter((member) => member.isRunning);
  }

  /** Resolves to the leader once a majority agrees on it. */
  async leader(timeoutMs = readyTimeoutMs) {
    const agreedLeader = async () => {
      const statuses = await Promise.all(this.running.map((member) => member.tryStatus()));
      const known = statuses.filter((status) => status !== undefined);
      const highest = Math.max(...known.map((status) => Number(status.raftTerm)));
      const current = known.filter(({ raftTerm }) => Number(raftTerm) === highest);
      const votesFor = (id) =>
        current.filter(({ leader }) => leader !== 0n && leader === id).length;
      return this.running.find(({ id }) => votesFor(id) > this.members.length / 2);
    };
    const describe = () => `no leader was elected:\n${this.members.map(describeMember).join("\n")}`;
    return until(describe, agreedLeader, timeoutMs);
  }

  async follower() {
    const leader = await this.leader();
    return this.running.find((member) => member !== leader);
  }

  /** Resolves when every running member serves linearizable reads. */
  async waitUntilHealthy(timeoutMs = readyTimeoutMs) {
    await Promise.all(this.running.map((member) => member.waitUntilHealthy(timeoutMs)));
  }

  /** Resolves to each member's hash at the same revision, once all members have applied it. */
  async hashes() {
    // The proxies stall while this process computes, which cuts the members off from each other.
    await this.waitUntilHealthy();
    const revision = Math.max(
      ...(await Promise.all(
        this.members.map(async ({ client }) => {
          const { header } = await client.call("range", { key: Buffer.from("x") });
          return header.revision;
        }),
      )),
    );
    return Promise.all(
      this.members.map(async ({ client }) => {
        await client.call("range", { key: Buffer.from("x") });
        const { hash, compactRevision } = await client.call("hashKV", { revision });
        return { hash, compactRevision, revision };
      }),
    );
  }

  /** Fetches the member ids, which the network rules and `leader()` need. */
  async identifyMembers() {
    await Promise.all(
      this.members.map(async (member) => {
        if (!member.isRunning) return;
        await member.identify();
        this.network.identify(member.id, member.name);
      }),
    );
  }

  /** Removes a member, deletes its data and adds it again with the same addresses. */
  async replace(member) {
    const helper = this.running.find((other) => other !== member);
    await retry(() => helper.client.call("memberRemove", { ID: member.id }));
    await member.kill();
    rmSync(member.dataDir, { recursive: true, force: true });
    const added = await retry(() =>
      helper.client.call("memberAdd", { peerURLs: [member.peerUrl], isLearner: false }),
    );
    this.network.identify(added.member.ID, member.name);
    await member.start({ state: "existing" });
    await this.identifyMembers();
  }

  /** Adds a voter or a learner and starts it. */
  async grow(kind, { isLearner = false, wait = true, args } = {}) {
    const [helper] = this.running;
    const member = await this.define(kind);
    const peerURLs = [member.peerUrl];
    const added = await retry(() => helper.client.call("memberAdd", { peerURLs, isLearner }));
    this.network.identify(added.member.ID, member.name);
    await member.start({ state: "existing", args, isLearner, wait });
    member.id = added.member.ID;
    return member;
  }

  /** Removes a member from the cluster and kills it. */
  async shrink(member) {
    const helper = this.running.find((other) => other !== member);
    await retry(() => helper.client.call("memberRemove", { ID: member.id }));
    this.members = this.members.filter((other) => other !== member);
    await member.kill();
    member.close();
  }

  /** Kills the members, closes the proxies and deletes the data. */
  async stop() {
    for (const member of this.members) member.close();
    // Removing a disk also thaws it, without which its member might never exit.
    await Promise.all(this.members.flatMap((member) => [member.kill(), member.disk?.remove()]));
    await this.network.close();
    rmSync(this.#folder, { recursive: true, force: true });
  }
}

class Member {
  id = 0n;
  #config;
  #server;
  #client;
  #isPaused = false;

  constructor(config) {
    this.#config = config;
    this.name = config.name;
    this.kind = config.kind;
    this.port = config.port;
    this.peerUrl = config.peerUrl;
    this.disk = config.disk;
    this.dataDir = config.dataDir;
    this.endpoint = `127.0.0.1:${config.port}`;
  }

  get isRunning() {
    return this.#server !== undefined;
  }

  get isPaused() {
    return this.#isPaused;
  }

  get pid() {
    return this.#server?.pid;
  }

  /** The tail of the member's output, without the errors that readiness polling causes. */
  get output() {
    const lines = (this.#server?.output ?? "").split("\n");
    return lines.filter((line) => !line.includes("/health error")).join("\n");
  }

  /** A client that connects only to this member. */
  get client() {
    this.#client ??= connect(this.endpoint);
    return this.#client;
  }

  /** Starts the process; resolves when it is healthy, unless `wait` is false. */
  async start({
    state = "new",
    args = [],
    env: more,
    wait = true,
    isLearner = false,
    kind = this.kind,
  } = {}) {
    const { name, port, peerPort, peerUrl, dataDir, options } = this.#config;
    const clientUrl = `http://127.0.0.1:${port}`;
    const words = [
      ...(this.disk ? dieWithParent : []),
      ...commandOf(kind, options),
      `--name=${name}`,
      `--data-dir=${dataDir}`,
      `--listen-client-urls=${clientUrl}`,
      `--advertise-client-urls=${clientUrl}`,
      `--listen-peer-urls=http://127.0.0.1:${peerPort}`,
      `--initial-advertise-peer-urls=${peerUrl}`,
      `--initial-cluster=${this.#config.initialCluster()}`,
      `--initial-cluster-state=${state}`,
      `--initial-cluster-token=${this.#config.token}`,
      `--log-level=${process.env.PORTAL_TEST_LOGS ? "info" : "warn"}`,
      ...options.args,
      ...args,
    ];
    const failpoints = this.hasFailpoints
      ? { GOFAIL_HTTP: `127.0.0.1:${this.#config.failpointPort}` }
      : {};
    const env = { ...failpoints, ...options.env, ...more };
    const onLine = options.onLine && ((line) => options.onLine(this, line));
    const server = spawnServer({ name, command: words, env, port, dataDir, onLine });
    this.#server = server;
    server.exited.then((result) => {
      if (this.#server !== server) return;
      this.#server = undefined;
      this.lastExit = { ...result, output: server.output };
    });
    // A learner rejects linearizable reads and so fails /health. It is ready once it answers
    // Status.
    if (!wait) return;
    if (isLearner) await this.#waitFor(async () => (await this.tryStatus()) !== undefined);
    else await this.waitUntilHealthy();
  }

  /** Resolves when the member serves linearizable reads and `client` is connected to it. */
  async waitUntilHealthy(timeoutMs = readyTimeoutMs) {
    await this.#waitFor(() => isHealthy(this.port), timeoutMs);
    // After a failed connection, the client rejects calls until it reconnects, up to 240 ms later.
    await this.client.connected(timeoutMs);
  }

  async #waitFor(isDone, timeoutMs = readyTimeoutMs) {
    const isReady = async () => {
      if (await isDone()) return true;
      if (this.isRunning) return sleep(readyPauseMs, false);
      const exit = this.lastExit ?? { status: null, signal: null, output: "" };
      throw new ServerStartError(this.name, exit, exit.output);
    };
    await until(() => `${this.name} is not ready:\n${this.output}`, isReady, timeoutMs);
  }

  async identify() {
    const { header } = await retry(() => this.client.call("status", {}, { timeoutMs: 2_000 }));
    this.id = header.memberId;
  }

  /** Resolves to the member's status, or to undefined if it does not answer within 500 ms. */
  tryStatus() {
    return this.client.call("status", {}, { timeoutMs: 500 }).catch(() => undefined);
  }

  /** Whether the member supports failpoints. etcd's release binaries do not. */
  get hasFailpoints() {
    return this.kind === "portal";
  }

  /** Sets a failpoint to a gofail term, such as `sleep("30ms")`, `panic` or `off`. */
  async setFailpoint(name, term) {
    const url = `http://127.0.0.1:${this.#config.failpointPort}/${name}`;
    const response = await fetch(url, { method: "PUT", body: term });
    if (response.status !== 204) throw new Error(`${name}: ${await response.text()}`);
  }

  pause() {
    this.#isPaused = true;
    this.#server?.signal("SIGSTOP");
  }

  resume() {
    this.#isPaused = false;
    this.#server?.signal("SIGCONT");
  }

  /** Kills the process with SIGKILL and keeps its data. */
  async kill() {
    const server = this.#server;
    this.#server = undefined;
    this.#isPaused = false;
    await server?.kill();
  }

  /** Sends SIGTERM, waits for the process to exit and keeps its data. */
  async terminate() {
    const server = this.#server;
    this.#server = undefined;
    return server?.terminate();
  }

  close() {
    this.#client?.close();
    this.#client = undefined;
  }
}

function commandOf(kind, options) {
  if (kind === "etcd") return [options.etcdBinary];
  if (kind === "released") return options.releasedCommand;
  return options.portalCommand ?? [portalScript, "server"];
}

function describeMember(member) {
  return `${member.name} ${member.isRunning ? "is running" : "is down"} ${member.output.slice(-400)}`;
}
