// Compares membership changes on Portal and etcd. The real etcdctl runs the same steps on three
// etcd members and on three Portal members with the same names, addresses and cluster token. The
// output, exit status, peer HTTP endpoints and first log entries must be identical.

import { spawn } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { createChecks } from "../support/checks.mjs";
import { freePorts } from "../support/free-ports.mjs";
import { mainScript, spawnServer } from "../support/servers.mjs";
import { binary } from "./binaries.mjs";
import { confChanges } from "./members/conf-changes.mjs";

/** The command-line tools that can run the steps. */
const etcdctlTool = [binary("etcdctl")];
const portalTool = [process.execPath, mainScript];
const checks = createChecks("members");
/**
 * Time to wait for the strict reconfiguration check, which requires peers to have been connected
 * for 5 s.
 */
const healthyMs = 5500;
const names = ["m0", "m1", "m2", "m3", "m4"];
const ports = await freePorts(2 * names.length);
const members = names.map((name, i) => ({
  name,
  client: `http://127.0.0.1:${ports[2 * i]}`,
  peer: `http://127.0.0.1:${ports[2 * i + 1]}`,
}));

const commands = {
  etcd: [binary("etcd")],
  portal: [process.execPath, mainScript, "etcd"],
};

/** Runs `body` on a new cluster, and resolves to the recorded output of each step. */
async function runAll(kind, body, options) {
  const cluster = new RecordedCluster(kind, options);
  try {
    await body(cluster);
  } catch (error) {
    cluster.seen.set("unexpected error", String(error?.stack ?? error));
    for (const [name, server] of cluster.servers) {
      console.log(`        ${kind} ${name}: ${server.output.slice(-2000)}`);
    }
  } finally {
    await cluster.stop();
  }
  return cluster.seen;
}

async function steps(cluster) {
  const [m0, m1, m2, m3, m4] = members;
  await cluster.start([m0, m1, m2], [m0, m1, m2], "new");
  // This step must come first, while the connections are less than 5 s old.
  await cluster.ctl("add before the peers have been connected for 5 s", add(m3));
  await cluster.ctl("members of a new cluster", ["member", "list"]);
  await cluster.ctl("members as JSON", ["member", "list", "-w", "json"]);
  await cluster.ctl("members as a table", ["member", "list", "-w", "table"]);
  await cluster.ctl("put", ["put", "a", "1"]);
  await cluster.request("GET /members", "/members");
  await cluster.request("GET /version", "/version");
  await cluster.request("GET /downgrade/enabled", "/downgrade/enabled");
  await cluster.request("GET an unknown path", "/nothing");
  await cluster.request("POST /members", "/members", { method: "POST" });
  await cluster.request("GET /leases", "/leases");
  await cluster.request("POST /members/promote with an unknown id", "/members/promote/77", {
    method: "POST",
  });
  await cluster.request("POST /members/promote with a malformed id", "/members/promote/x", {
    method: "POST",
  });
  await sleep(healthyMs);
  await cluster.ctl("add at an address in use", add({ name: "x", peer: m0.peer }));
  await cluster.ctl("add a learner", add(m3, "--learner"));
  await cluster.ctl("add one learner too many", add(m4, "--learner"));
  await cluster.ctl("promote a learner that has not started", [
    "member",
    "promote",
    cluster.id(m3),
  ]);
  await cluster.start([m3], [m0, m1, m2, m3], "existing");
  await cluster.ctl("members with a learner", ["member", "list", "-w", "table"]);
  await cluster.ctl("a learner rejects writes", ["put", "b", "2"], m3);
  await cluster.ctl("a learner rejects linearizable reads", ["get", "a"], m3);
  await cluster.ctl("a learner serves serializable reads", ["get", "a", "--consistency=s"], m3);
  await cluster.ctl("move leadership to a learner", ["move-leader", cluster.id(m3)]);
  const follower = await cluster.follower();
  await cluster.ctl("promote through a follower", ["member", "promote", cluster.id(m3)], follower);
  await cluster.ctl("promote a voter", ["member", "promote", cluster.id(m3)]);
  await cluster.ctl("promote an unknown member", ["member", "promote", "77"]);
  await cluster.ctl("a promoted learner accepts writes", ["put", "b", "2"], m3);
  await cluster.ctl(
    "move leadership with only a follower as endpoint",
    moveTo(cluster, m3),
    follower,
  );
  await cluster.ctl("move leadership to an unknown member", ["move-leader", "77"]);
  await cluster.ctl("move leadership", moveTo(cluster, m3));
  await cluster.ctl(
    "the target member is the leader",
    ["endpoint", "status", "-w", "json"],
    m3,
    leaderOnly,
  );
  await cluster.ctl("move leadership to the current leader", moveTo(cluster, m3), m3);
  await cluster.ctl("update", update(cluster, m3, `${m3.peer},${m4.peer}`));
  await cluster.ctl("update to an address in use", update(cluster, m3, m1.peer));
  await cluster.ctl("update an unknown member", [
    "member",
    "update",
    "77",
    `--peer-urls=${m4.peer}`,
  ]);
  await cluster.ctl("members after an update", ["member", "list", "-w", "fields"]);
  await sleep(healthyMs);
  // Send this to another member, because a removed leader may exit before it responds.
  await cluster.ctl("remove the leader", ["member", "remove", cluster.id(m3)], m0);
  cluster.record("a removed member exits", `status ${await cluster.waitForExit(m3)}`);
  await cluster.waitForLeader(m0);
  await cluster.ctl("remove again", ["member", "remove", cluster.id(m3)]);
  await cluster.ctl("write after the removal", ["put", "c", "3"]);
  await sleep(healthyMs);
  await cluster.kill(m2);
  await cluster.waitForLeader(m0);
  await cluster.ctl("add while one is down", add(m4));
  await cluster.ctl("remove one of the two running members", ["member", "remove", cluster.id(m1)]);
  await cluster.ctl("remove the one that is down", ["member", "remove", cluster.id(m2)]);
  await cluster.ctl("add with two left", add(m4));
  await cluster.ctl("add while one has not started", add({ name: "x", peer: m3.peer }));
  await cluster.ctl("members with one that has not started", ["member", "list"]);
  await cluster.ctl("remove the member that has not started", ["member", "remove", cluster.id(m4)]);
  await cluster.start([m2], [m0, m1, m2], "new", false);
  // Exit status 0 and 1 are both valid. Like Portal, etcd may learn of its removal during startup.
  cluster.record(
    "a removed member exits when it is restarted",
    `${(await cluster.waitForExit(m2)) <= 1}`,
  );
  await cluster.ctl(
    "hashes agree",
    ["endpoint", "hashkv", "--cluster", "-w", "json"],
    m0,
    hashOnly,
  );
  await cluster.stop(false);
  cluster.record("configuration change entries in the log", cluster.logOf(m0));
  await cluster.start([m0], [m0, m1, m2], "new", true, ["--force-new-cluster"]);
  await cluster.ctl("members after --force-new-cluster", ["member", "list"]);
  await cluster.ctl("the forced cluster keeps its data", ["get", "", "--prefix"]);
  await cluster.ctl("the forced cluster accepts writes", ["put", "d", "4"]);
  await cluster.ctl("add a member to the forced cluster", add(m4));
}

/** Runs the member commands in each output format, to compare Portal's CLI with etcdctl. */
async function printing(cluster) {
  const [m0, m1, m2, m3, m4] = members;
  await cluster.start([m0, m1, m2], [m0, m1, m2], "new");
  await cluster.ctl("list (fields)", ["member", "list", "-w", "fields"]);
  for (const format of ["simple", "json"]) {
    // A member id is derived from the current second, and a removed id cannot be reused.
    await sleep(1100);
    const ctl = (name, words, member) =>
      cluster.ctl(`${name} (${format})`, [...words, "-w", format], member);
    await ctl("list", ["member", "list"]);
    await ctl("add", add(m3));
    await ctl("update", update(cluster, m3, `${m3.peer},${m4.peer}`));
    await ctl("promote a voter", ["member", "promote", cluster.id(m3)]);
    await ctl("remove", ["member", "remove", cluster.id(m3)]);
    await ctl("add a learner", add(m4, "--learner"));
    await ctl("remove a learner", ["member", "remove", cluster.id(m4)]);
    await ctl("remove again", ["member", "remove", cluster.id(m4)]);
    await ctl("move leadership", moveTo(cluster, await cluster.follower()));
    await cluster.waitForLeader(m0);
  }
  await cluster.ctl("add without an address", ["member", "add", "x"]);
  await cluster.ctl("add without a name", ["member", "add"]);
  await cluster.ctl("remove without an id", ["member", "remove"]);
  await cluster.ctl("move leadership without an id", ["move-leader"]);
}

const add = (member, ...flags) => [
  "member",
  "add",
  member.name,
  `--peer-urls=${member.peer}`,
  ...flags,
];
const moveTo = (cluster, member) => ["move-leader", cluster.id(member)];
const update = (cluster, member, urls) => [
  "member",
  "update",
  cluster.id(member),
  `--peer-urls=${urls}`,
];
const leaderOnly = (text) =>
  JSON.stringify(JSON.parse(text).map(({ Status }) => Status.leader === Status.header.member_id));
const hashOnly = (text) => {
  const all = JSON.parse(text).map(({ HashKV }) => `${HashKV.hash} at ${HashKV.hash_revision}`);
  return [...new Set(all)].join(", ");
};

/** Controls one cluster and records the output of each step. */
class RecordedCluster {
  seen = new Map();
  servers = new Map();
  #kind;
  #flags;
  #tool;
  #folder;
  /** Member ids by peer URL. The ids of added members differ between runs. */
  #ids = new Map();
  #added = new Map();
  #initialIds = new Set();

  constructor(kind, { flags = [], tool = etcdctlTool } = {}) {
    this.#kind = kind;
    this.#flags = flags;
    this.#tool = tool;
    this.#folder = mkdtempSync(join(tmpdir(), `members-${kind}-`));
  }

  record(name, text) {
    this.seen.set(name, text);
  }

  /** Starts the members in `group` together. With `waits`, it also waits until they are ready. */
  async start(group, initialMembers, state, waits = true, flags = []) {
    for (const member of group) {
      this.servers.set(member.name, this.#spawn(member, initialMembers, state, flags));
    }
    if (!waits) return;
    await Promise.all(
      group.map((member) =>
        this.servers.get(member.name).waitUntilReady(performance.now(), 30_000),
      ),
    );
    await this.#learnIds();
  }

  #spawn(member, initialMembers, state, flags) {
    const command = [
      ...commands[this.#kind],
      `--name=${member.name}`,
      `--data-dir=${this.#dataDir(member)}`,
      `--listen-client-urls=${member.client}`,
      `--advertise-client-urls=${member.client}`,
      `--listen-peer-urls=${member.peer}`,
      `--initial-advertise-peer-urls=${member.peer}`,
      `--initial-cluster=${initialMembers.map((one) => `${one.name}=${one.peer}`).join(",")}`,
      `--initial-cluster-state=${state}`,
      "--initial-cluster-token=members",
      ...this.#flags,
      ...flags,
    ];
    const port = Number(new URL(member.client).port);
    return spawnServer({ name: `${this.#kind}-${member.name}`, command, port });
  }

  /**
   * Runs the command-line tool against `member`, or against all running members, and records its
   * output.
   */
  async ctl(name, words, member, pick) {
    const endpoints = member ? [member.client] : this.#running().map((one) => one.client);
    const { status, stdout, stderr } = await run(words, endpoints, this.#tool);
    await this.#learnIds(endpoints);
    const output = pick && status === 0 ? pick(stdout) : stdout;
    // Compare only the error lines, because hints and log lines differ between the tools.
    const errors = stderr.split("\n").filter((line) => /^Error: /.test(line));
    this.record(name, this.#comparable(`status ${status}\n${output}${errors.join("\n")}`));
  }

  /** Requests `path` from the first member's peer URL, and records the response. */
  async request(name, path, options = {}) {
    const response = await fetch(`${members[0].peer}${path}`, options);
    const type = response.headers.get("content-type");
    const initialMembers = response.headers.get("x-etcd-cluster-id");
    const allow = response.headers.get("allow");
    const body = await response.text();
    this.record(name, `${response.status} ${type} ${initialMembers} ${allow}\n${body}`);
  }

  id(member) {
    const id = this.#ids.get(member.peer);
    if (id === undefined) throw new Error(`${member.name} is not a member`);
    return id;
  }

  async follower() {
    const { stdout } = await run(
      ["endpoint", "status", "-w", "json"],
      members.slice(0, 3).map((one) => one.client),
    );
    const index = JSON.parse(stdout).findIndex(
      ({ Status }) => Status.leader !== Status.header.member_id,
    );
    return members[index];
  }

  /** Waits until `member` serves a linearizable read, which shows that the cluster has a leader. */
  async waitForLeader(member) {
    for (let i = 0; i < 100; i++) {
      const { status } = await run(["get", "nothing"], [member.client]);
      if (status === 0) return;
      await sleep(100);
    }
    throw new Error("the cluster did not elect a leader");
  }

  /** Waits up to 20 s for a member to exit, and returns its exit status. */
  async waitForExit(member) {
    const server = this.servers.get(member.name);
    const { status, signal } = await Promise.race([
      server.exited,
      sleep(20_000, { status: "still runs" }, { ref: false }),
    ]);
    this.servers.delete(member.name);
    return status ?? signal;
  }

  async kill(member) {
    await this.servers.get(member.name).kill();
    this.servers.delete(member.name);
  }

  async stop(removes = true) {
    await Promise.all([...this.servers.values()].map((server) => server.terminate()));
    this.servers.clear();
    if (removes) rmSync(this.#folder, { recursive: true, force: true });
  }

  logOf(member) {
    const lines = confChanges(join(this.#dataDir(member), "member", "wal")).map((change) => {
      // The initial members' entries are byte-identical. Later entries contain ids that depend on
      // the time.
      return change.index <= 3
        ? `${change.index} ${change.hex}`
        : `${change.fields} ${change.type} ${change.context}`;
    });
    // Mask all ids, because the id in a rejected change never appeared in a member list.
    return this.#comparable(lines.join("\n")).replaceAll(/"id":(\d{17,20}|ADDED\d)/g, '"id":ID');
  }

  #dataDir(member) {
    return join(this.#folder, member.name);
  }

  #running() {
    return members.filter((member) => this.servers.has(member.name));
  }

  async #learnIds(endpoints = this.#running().map((one) => one.client)) {
    const list = ["member", "list", "-w", "json"];
    // Prefer a linearizable list, which includes a member that was just added. Without a quorum,
    // fall back to a serializable one.
    const asked = await run([...list, "--command-timeout=2s"], endpoints);
    const { status, stdout } =
      asked.status === 0 ? asked : await run([...list, "--consistency=s"], endpoints);
    if (status !== 0) return;
    // Quote the ids, which exceed the precision of a JavaScript number.
    const text = stdout.replace(/"(ID|cluster_id|member_id)":(\d+)/g, '"$1":"$2"');
    for (const { ID, peerURLs } of JSON.parse(text).members) {
      for (const url of peerURLs) this.#recordId(url, BigInt(ID));
    }
  }

  #recordId(url, id) {
    this.#ids.set(url, id.toString(16));
    if (this.#initialIds.size < 3) this.#initialIds.add(id);
    if (this.#initialIds.has(id) || this.#added.has(id)) return;
    this.#added.set(id, `ADDED${this.#added.size}`);
  }

  /**
   * Masks the ids of added members, which depend on the time, and sorts the lists that are ordered
   * by id.
   */
  #comparable(text) {
    let result = text.replace(/"member_id":\d+|"MemberID" : \d+/g, "ASKED");
    for (const [id, word] of this.#added) {
      const hex = id.toString(16);
      result = result
        .replaceAll(new RegExp(` *\\b${hex}\\b`, "g"), ` ${word}`)
        .replaceAll(String(id), word);
    }
    return result
      .replace(/"raft_term":\d+/g, "TERM")
      .replace(/"RaftTerm" : \d+/g, "TERM")
      .replace(/ETCD_INITIAL_CLUSTER="(.*)"/, (_, list) => list.split(",").sort().join(","))
      .replace(/Leadership transferred from \w+ to \w+/, "Leadership transferred")
      .replace(/given at \[[^\]]+\]/, "given")
      .split("\n")
      .map((line) => line.replace(/[│┌└├┬┼┴─┐┘┤]+/g, "|").replace(/ +/g, " "))
      .sort()
      .join("\n")
      .replace(/"members":\[.*\]/g, (list) => list.slice(11, -2).split("},").sort().join("},"));
  }
}

function run(words, endpoints, [command, ...rest] = etcdctlTool) {
  return new Promise((resolve, reject) => {
    const child = spawn(command, [...rest, ...words], {
      env: { PATH: process.env.PATH, ETCDCTL_ENDPOINTS: endpoints.join(",") },
      stdio: ["ignore", "pipe", "pipe"],
      timeout: 30_000,
    });
    const output = { stdout: "", stderr: "" };
    for (const name of ["stdout", "stderr"]) {
      child[name].on("data", (chunk) => {
        output[name] += chunk;
      });
    }
    child.on("error", reject);
    child.on("close", (status) => resolve({ status, ...output }));
  });
}

await compare("", await runAll("portal", steps), await runAll("etcd", steps));
const loose = ["--strict-reconfig-check=false"];
const ours = await runAll("portal", printing, { flags: loose, tool: portalTool });
await compare("portal: ", ours, await runAll("portal", printing, { flags: loose }));
checks.finish();

/** Compares the recorded outputs, with one check per step. */
async function compare(prefix, ours, theirs) {
  for (const [name, expected] of theirs) {
    await checks.check(prefix + name, async () => {
      const seen = ours.get(name);
      if (seen === expected) return;
      throw new Error(`the outputs differ\n--- Portal\n${seen}\n--- etcd\n${expected}`);
    });
  }
  await checks.check(`${prefix}all steps`, async () => {
    if (ours.size !== theirs.size) throw new Error(`${ours.size} of ${theirs.size} steps`);
    if (theirs.has("unexpected error")) throw new Error(theirs.get("unexpected error"));
  });
}
