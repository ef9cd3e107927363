// Holds a member of a cluster with authentication at each kind of start, and records what it answers
// there and after it has caught up. The scenarios run on Portal and on etcd.
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { startCluster } from "./cluster.mjs";
import { connect } from "./etcd-client.mjs";
import { freePorts } from "./free-ports.mjs";
import { probeMember, secretKey, withheld } from "./probe-member.mjs";
import { portalScript } from "./servers.mjs";
import { retry } from "./until.mjs";

const args = ["--bcrypt-cost=4", "--enable-pprof", "--strict-reconfig-check=false"];
const shortLog = ["--snapshot-count=5", "--snapshot-catchup-entries=2"];

/**
 * Each scenario starts `world.member` so that it cannot catch up, and resolves to a function that
 * lets it continue.
 */
export const scenarios = {
  async "a join"(world) {
    await world.add();
    return world.startCutOff();
  },

  async "a join that was killed and restarted"(world) {
    await world.add();
    await world.startCutOff();
    await world.member.kill();
    return world.startCutOff();
  },

  async "a replacement"(world) {
    await world.addAndCatchUp();
    await world.call("memberRemove", { ID: world.id });
    await world.member.kill();
    rmSync(world.member.dataDir, { recursive: true });
    await world.add();
    return world.startCutOff();
  },

  async "a snapshot installation"(world) {
    const { cluster, first, kind } = world;
    await first.terminate();
    await first.start({ args: shortLog });
    const value = Buffer.alloc(50_000);
    for (let i = 0; i < 20; i++) await world.call("put", { key: Buffer.from(`key${i}`), value });
    await world.add();
    // etcd's binary has no failpoints, so the network delivers only the start of the snapshot.
    if (kind === "etcd")
      cluster.network.setRule(first.name, world.member.name, { maxBytes: 200_000 });
    await world.start({ GOFAIL_FAILPOINTS: 'raftBeforeApplySnap=sleep("1000s")' });
    const gauge = kind === "etcd" ? "receive_inflights" : "apply_in_progress";
    await world.until("/metrics", new RegExp(`snapshot_${gauge}_total\\S* 1`));
    return async () => {
      await world.member.kill();
      cluster.network.heal();
      await world.start();
    };
  },

  async "a restore"(world) {
    const { cluster, first } = world;
    const file = `${first.dataDir}.db`;
    writeFileSync(file, await world.snapshotOf(first));
    await first.kill();
    rmSync(first.dataDir, { recursive: true });
    const restore = ({ name, dataDir, peerUrl }) =>
      promisify(execFile)(world.restoreTool, [
        ...["snapshot", "restore", file, `--name=${name}`, `--data-dir=${dataDir}`],
        `--initial-cluster=${cluster.initialCluster}`,
        `--initial-advertise-peer-urls=${peerUrl}`,
      ]);
    await Promise.all(cluster.members.map(restore));
    await world.start();
    return () => first.start({ wait: false });
  },

  /** On etcd, this is a restart without a quorum. */
  async "a takeover"(world) {
    const { first, member } = world;
    await world.addAndCatchUp(world.hasEtcd ? "etcd" : "portal");
    const database = world.hasEtcd ? undefined : await world.snapshotOf(member);
    await Promise.all([member.kill(), first.kill()]);
    if (database) {
      // Portal's WAL and snapshots have etcd's formats. A snapshot ends with a checksum.
      for (const own of ["db", "tables", "snap/db"])
        rmSync(join(member.dataDir, "member", own), { recursive: true, force: true });
      writeFileSync(join(member.dataDir, "member/snap/db"), database.subarray(0, -32));
    }
    await world.start();
    return () => first.start({ wait: false });
  },
};

/**
 * Runs a scenario. Resolves to the outcomes of all requests while the member was held, to those of
 * anonymous requests afterwards, and to the first response to an anonymous watch that was opened
 * while it was held.
 */
export async function runScenario(name, { kind, etcdBinary, etcdutl, portalCommand }) {
  const cluster = await startCluster({ kinds: [kind], etcdBinary, portalCommand, args });
  let early;
  try {
    const world = new World(cluster, kind, etcdutl);
    await world.setUp();
    const release = await scenarios[name](world);
    // Portal refuses every request explicitly. etcd stays silent, and runs the abandoned requests
    // once it is ready. With root's token, one of them would disable authentication.
    const held = await (kind === "etcd"
      ? probeMember(world.target, [undefined, world.guestToken], 5000)
      : probeMember(world.target, [undefined, world.token], 100_000));
    early = connect(world.member.endpoint);
    const watched = retry(() => {
      const watch = early.open("watch");
      const value = { key: secretKey, startRevision: 1 };
      watch.send({ requestUnion: { $case: "createRequest", value } });
      return watch.next();
    });
    await release();
    await world.until("/readyz", /^ok/);
    // On a busy machine, an election can interrupt the requests.
    const serving = await retry(async () => {
      const outcomes = await probeMember(world.target, [undefined], 20_000);
      const unanswered = Object.keys(outcomes).filter((probe) => outcomes[probe] === withheld);
      assert.deepEqual(unanswered, []);
      return outcomes;
    });
    return { held, serving, watched: await watched };
  } finally {
    early?.close();
    await cluster.stop();
  }
}

class World {
  constructor(cluster, kind, etcdutl) {
    this.cluster = cluster;
    this.kind = kind;
    this.hasEtcd = etcdutl !== undefined;
    this.restoreTool = kind === "etcd" ? etcdutl : portalScript;
    [this.first] = cluster.members;
  }

  /** Writes the secret, enables authentication and defines the member under test. */
  async setUp() {
    const { client } = this.first;
    await client.call("put", { key: secretKey, value: secretKey });
    await client.call("userAdd", { name: "root", password: "root" });
    await client.call("userGrantRole", { user: "root", role: "root" });
    const guest = { name: "guest", password: "guest" };
    await client.call("userAdd", guest);
    await client.call("authEnable");
    ({ token: this.guestToken } = await client.call("authenticate", guest));
    await this.#logIn();
    this.member = await this.cluster.define(this.kind);
    const [metricsPort, nativePort] = await freePorts(2);
    this.target = {
      endpoint: this.member.endpoint,
      peerUrl: this.member.peerUrl,
      metricsUrl: `http://127.0.0.1:${metricsPort}`,
      nativePort: this.kind === "portal" ? nativePort : undefined,
    };
  }

  /** Calls the first member as root. */
  call(name, request) {
    return retry(async () => {
      await this.#logIn();
      return this.first.client.call(name, request, { token: this.token });
    });
  }

  async add() {
    const { member } = await this.call("memberAdd", { peerURLs: [this.member.peerUrl] });
    this.id = member.ID;
    this.cluster.network.identify(this.id, this.member.name);
  }

  async addAndCatchUp(kind = this.kind) {
    await this.add();
    await this.member.start({ state: "existing", kind });
  }

  /** Starts the member under test, and resolves when its replica is open. */
  async start(env = {}) {
    const { metricsUrl, nativePort } = this.target;
    const args = [`--listen-metrics-urls=${metricsUrl}`];
    if (nativePort) args.push(`--listen-native-urls=tcp://127.0.0.1:${nativePort}`);
    await this.member.start({ state: "existing", wait: false, args, env });
    await this.until("/metrics", /etcd_server_has_leader/);
  }

  async startCutOff() {
    const { network } = this.cluster;
    network.separate(this.first.name, this.member.name, "cut");
    await this.start();
    return () => network.heal();
  }

  until(path, pattern) {
    return retry(async () => {
      const response = await fetch(this.target.metricsUrl + path);
      assert.match(await response.text(), pattern);
    });
  }

  async snapshotOf({ client }) {
    await this.#logIn();
    const chunks = await client.collect("snapshot", {}, { token: this.token });
    return Buffer.concat(chunks.map(({ blob }) => blob));
  }

  async #logIn() {
    const login = { name: "root", password: "root" };
    ({ token: this.token } = await retry(() => this.first.client.call("authenticate", login)));
  }
}
