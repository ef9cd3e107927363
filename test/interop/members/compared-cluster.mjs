// Controls a cluster through a command-line tool, and masks the parts of the output that differ
// between runs. All clusters of this process have the same names, addresses and cluster token.

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { freePorts } from "../../support/free-ports.mjs";
import { portalScript, spawnServer } from "../../support/servers.mjs";
import { until } from "../../support/until.mjs";
import { binary } from "../binaries.mjs";
import { runProgram } from "../fixtures.mjs";
import { confChanges } from "./conf-changes.mjs";

const names = ["m0", "m1", "m2", "m3", "m4"];
const ports = await freePorts(2 * names.length);
export const members = names.map((name, i) => ({
  name,
  client: `http://127.0.0.1:${ports[2 * i]}`,
  peer: `http://127.0.0.1:${ports[2 * i + 1]}`,
}));

export class ComparedCluster {
  servers = new Map();
  #kind;
  #flags;
  #tool;
  #folder;
  /** Member ids by peer URL. The ids of added members differ between runs. */
  #ids = new Map();
  #added = new Map();
  #initialIds = new Set();

  /** `tool` is the command that `ctl` runs, which is etcdctl by default. */
  constructor({ kind, flags = [], tool }) {
    this.#kind = kind;
    this.#flags = flags;
    this.#tool = tool;
    this.#folder = mkdtempSync(join(tmpdir(), `members-${kind}-`));
  }

  /** Starts the members in `group` together. With `waits`, it also waits until they are ready. */
  async start(group, initialMembers, state, waits = true, flags = []) {
    for (const member of group) {
      this.servers.set(member.name, this.#spawn(member, initialMembers, state, flags));
    }
    if (!waits) return;
    await Promise.all(
      group.map((member) =>
        this.servers.get(member.name).waitUntilReady(performance.now(), 160_000),
      ),
    );
    await this.#learnIds();
  }

  #spawn(member, initialMembers, state, flags) {
    const command = [
      ...(this.#kind === "etcd" ? [binary("etcd")] : [portalScript, "etcd"]),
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
   * Runs the command-line tool against `member`, or against all running members, and returns its
   * output.
   */
  async ctl(words, member, pick) {
    const endpoints = member ? [member.client] : this.#running().map((one) => one.client);
    const { status, stdout, stderr } = await run(words, endpoints, this.#tool);
    await this.#learnIds(endpoints);
    const output = pick && status === 0 ? pick(stdout) : stdout;
    // Compare only the error lines, because hints and log lines differ between the tools.
    const errors = stderr.split("\n").filter((line) => /^Error: /.test(line));
    return this.#comparable(`status ${status}\n${output}${errors.join("\n")}`);
  }

  /** Requests `path` from the first member's peer URL, and returns the response. */
  async request(path, options = {}) {
    const response = await fetch(`${members[0].peer}${path}`, options);
    const type = response.headers.get("content-type");
    const initialMembers = response.headers.get("x-etcd-cluster-id");
    const allow = response.headers.get("allow");
    const body = await response.text();
    return `${response.status} ${type} ${initialMembers} ${allow}\n${body}`;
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
  waitForLeader(member) {
    const isServing = async () => (await run(["get", "nothing"], [member.client])).status === 0;
    return until("the cluster has a leader", isServing);
  }

  /** Waits until `observer` reports that its connection to `peer` is active, or that it is not. */
  waitForConnection(observer, peer, isActive) {
    const gauge = new RegExp(`^etcd_network_active_peers.*Remote="${this.id(peer)}".* 1$`, "m");
    return until(`${peer.name} is ${isActive ? "active" : "inactive"}`, async () => {
      const response = await fetch(`${observer.client}/metrics`);
      return gauge.test(await response.text()) === isActive;
    });
  }

  /** Waits up to 60 s for a member to exit, and returns its exit status. */
  async waitForExit(member) {
    const server = this.servers.get(member.name);
    const { status, signal } = await Promise.race([
      server.exited,
      sleep(60_000, { status: "still runs" }, { ref: false }),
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

function run(words, endpoints, [command, ...rest] = [binary("etcdctl")]) {
  const env = { PATH: process.env.PATH, ETCDCTL_ENDPOINTS: endpoints.join(",") };
  return runProgram(command, [...rest, ...words], { env });
}
