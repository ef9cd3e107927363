// Runs the same etcdctl commands against Portal and against a real etcd. The output and exit status
// must be identical, apart from ids, addresses, sizes and times.
import assert from "node:assert/strict";
import { afterAll, beforeAll, test } from "vitest";
import { until } from "../support/until.mjs";
import { binary } from "./binaries.mjs";
import { closedEndpoint, runProgram, serverKinds, startProgram, startServer } from "./fixtures.mjs";

const servers = {};
/** The endpoint that replaces the word CLOSED in a step's arguments. */
let closed;
beforeAll(async () => {
  closed = await closedEndpoint();
  for (const kind of serverKinds) servers[kind] = await startServer(kind);
});
afterAll(() => Promise.all(Object.values(servers).map((server) => server.stop())));

/**
 * Each step has a name, arguments and optional standard input. The steps run in this order on both
 * servers.
 */
const steps = [
  ["version of the client", ["version"]],
  ["put", ["put", "a", "1"]],
  ["put again, with the previous value", ["put", "a", "2", "--prev-kv"]],
  ["put from standard input", ["put", "stdin"], "from a pipe"],
  ["put, ignoring the value", ["put", "a", "--ignore-value"]],
  ["put a missing key with --ignore-value", ["put", "absent", "--ignore-value"]],
  ["put as JSON", ["put", "b", "3", "-w", "json"]],
  ["put as fields", ["put", "c", "4", "-w", "fields", "--prev-kv"]],
  ["get", ["get", "a"]],
  ["get a missing key", ["get", "nothing"]],
  ["get as JSON", ["get", "a", "-w", "json"]],
  ["get as fields", ["get", "", "--prefix", "-w", "fields"]],
  ["get hex", ["get", "a", "--hex"]],
  ["get a range", ["get", "a", "c"]],
  ["get with a prefix, limited", ["get", "", "--prefix", "--limit=2"]],
  ["get keys only", ["get", "", "--from-key", "--keys-only"]],
  ["get count only", ["get", "", "--prefix", "--count-only", "-w", "fields"]],
  [
    "get sorted by value, descending",
    ["get", "", "--prefix", "--sort-by=value", "--order=DESCEND"],
  ],
  ["get sorted by modification", ["get", "", "--prefix", "--sort-by=modify", "--order=ASCEND"]],
  ["get at an old revision", ["get", "a", "--rev=2"]],
  ["get at a future revision", ["get", "a", "--rev=9999"]],
  ["get serializable", ["get", "a", "--consistency=s"]],
  ["get values only", ["get", "", "--prefix", "--print-value-only"]],
  ["txn that succeeds", ["txn"], 'val("a") = "2"\n\nput t 1\nget a\n\nput t 2\n\n'],
  ["txn that fails", ["txn"], 'ver("a") = "99"\n\nput t 1\n\nget t\ndel b\n\n'],
  ["txn with a create revision", ["txn", "-w", "json"], 'c("zzz") = "0"\n\nput zzz new\n\n\n'],
  ["txn with a duplicate key", ["txn"], "\nput d 1\nput d 2\n\n\n"],
  ["del", ["del", "a"]],
  ["del with the previous value", ["del", "b", "--prev-kv"]],
  ["del a missing key", ["del", "nothing"]],
  ["del with a prefix", ["del", "t", "--prefix"]],
  ["del as JSON", ["del", "zzz", "-w", "json"]],
  ["lease grant", ["lease", "grant", "600", "-w", "fields"]],
  ["lease revoke of an unknown lease", ["lease", "revoke", "1234abcd"]],
  ["lease timetolive of an unknown lease", ["lease", "timetolive", "1234abcd"]],
  ["lease keep-alive of an unknown lease", ["lease", "keep-alive", "--once", "1234abcd"]],
  ["put with an unknown lease", ["put", "k", "v", "--lease=1234abcd"]],
  ["compact", ["compact", "5"]],
  ["compact again", ["compact", "5"]],
  ["compact at a future revision", ["compact", "99999"]],
  ["compact, physical", ["compact", "8", "--physical"]],
  ["get at a compacted revision", ["get", "a", "--rev=3"]],
  ["watch from a compacted revision", ["watch", "a", "--rev=3"]],
  ["endpoint health", ["endpoint", "health"]],
  ["endpoint health as JSON", ["endpoint", "health", "-w", "json"]],
  ["endpoint status", ["endpoint", "status"]],
  ["endpoint status as fields", ["endpoint", "status", "-w", "fields"]],
  ["endpoint hashkv", ["endpoint", "hashkv"]],
  ["endpoint hashkv at a revision", ["endpoint", "hashkv", "--rev=10", "-w", "json"]],
  ["member list", ["member", "list"]],
  ["member list as JSON", ["member", "list", "-w", "json"]],
  ["alarm list", ["alarm", "list"]],
  [
    "get from an unreachable endpoint",
    ["get", "a", "--endpoints=CLOSED", "--dial-timeout=300ms", "--command-timeout=500ms"],
  ],
];

test.for(steps)("%s", ([, args, input]) => {
  const words = args.map((word) => word.replace("CLOSED", closed));
  return compare((server) => run(server, words, input));
});

test("lease with keys, from grant to revoke", () => compare(leaseWithKeys));

test("watch: puts, deletes, previous values", () =>
  compare((server) => watched(server, "live", ["w", "--prefix", "--prev-kv"])));

test("watch from an old revision", () =>
  compare((server) => watched(server, "old", ["w", "--prefix", "--rev=10"])));

test("watch as JSON", () => compare((server) => watched(server, "json", ["w1", "-w", "json"])));

test("a key is deleted when its lease expires", () =>
  Promise.all(Object.values(servers).map(expiry)));

async function compare(act) {
  const [ours, theirs] = await Promise.all([act(servers.portal), act(servers.etcd)]);
  assert.equal(ours, theirs);
}

/**
 * Runs etcdctl, and resolves to its exit status and output with the server-specific values masked.
 */
async function run(server, args, input) {
  const { status, stdout, stderr } = await etcdctlRaw(server, args, input);
  return `status ${status}\n${comparable(stdout, server)}\n${comparable(stderr, server)}`;
}

function etcdctlRaw(server, args, input) {
  return runProgram(binary("etcdctl"), args, { env: envFor(server), input });
}

function envFor({ endpoint }) {
  return { ...process.env, ETCDCTL_ENDPOINTS: endpoint };
}

function comparable(text, { port, peerPort }) {
  return text
    .split("\n")
    .filter((line) => !/^\d{4}\/\d\d\/\d\d .*(INFO|WARNING)/.test(line))
    .join("\n")
    .replace(/LocalAddr: '[^']+'/g, "LocalAddr")
    .replace(/\b\d+%/g, "PERCENT")
    .replaceAll(`:${port}`, ":PORT")
    .replaceAll(`:${peerPort}`, ":PEERPORT")
    .replace(/"ts":"[^"]+"/g, '"ts":TIME')
    .replace(/retry_interceptor\.go:\d+|0x[0-9a-f]+/g, "X")
    .replace(/took = [\d.]+[µm]?s|"took":"[^"]+"/g, "TOOK")
    .replace(/\b\d{16,20}\b|\b[0-9a-f]{12,16}\b/g, "ID")
    .replace(/[\d.]+ [kM]B|"(DBSize|DBSizeInUse|DbSize|DbSizeInUse)" : \d+/g, "SIZE")
    .replace(/"(RaftIndex|RaftAppliedIndex|RaftTerm|DBSizeQuota|DbSizeQuota)" : \d+/gi, "$1")
    .replace(/(, \d+){3}, (?=, )/, ", RAFT, ")
    .replace(/"(raft_term|raftTerm)":\d+/g, "TERM");
}

async function leaseWithKeys(server) {
  const { stdout } = await etcdctlRaw(server, ["lease", "grant", "600"]);
  const [, id] = /lease (\w+) granted/.exec(stdout) ?? [];
  if (!id) throw new Error(`lease grant printed no lease id: ${stdout}`);
  const outputs = [];
  for (const args of [
    ["put", "leased", "1", `--lease=${id}`],
    ["put", "leased", "--ignore-value", "--ignore-lease"],
    ["lease", "timetolive", id, "--keys"],
    ["lease", "keep-alive", "--once", id],
    ["lease", "list"],
    ["get", "leased", "-w", "fields"],
    ["lease", "revoke", id],
    ["get", "leased"],
    ["lease", "list"],
  ]) {
    // Mask the remaining TTL, which depends on timing.
    outputs.push((await run(server, args)).replaceAll(/remaining\(\d+s\)/g, "remaining"));
  }
  return outputs.join("\n");
}

/**
 * Returns the output of a watch while other commands write. `name` distinguishes this run's marker
 * values from those of earlier runs.
 */
async function watched(server, name, args) {
  const watch = startProgram(binary("etcdctl"), ["watch", ...args], { env: envFor(server) });
  const printed = (value) => (args.includes("json") ? btoa(value) : value);
  const [begin, end] = [`begin-${name}`, `end-${name}`];
  // The watch starts asynchronously, so put the start marker until the watch prints it.
  await until("the watch has started", async () => {
    await etcdctlRaw(server, ["put", "w1", begin]);
    return watch.stdout.includes(printed(begin));
  });
  for (const write of [
    ["put", "w1", "1"],
    ["put", "w1", "2"],
    ["put", "w2", "x"],
    ["del", "w", "--prefix"],
    ["put", "w1", end],
  ]) {
    await etcdctlRaw(server, write);
  }
  await until(
    "the watch has printed all events",
    () => watch.stdout.includes(printed(end)) && watch.stdout.endsWith("\n"),
  );
  watch.child.kill("SIGTERM");
  await watch.exited;
  // The servers may have needed different numbers of start markers, so compare from the last one.
  const text = comparable(watch.stdout.slice(watch.stdout.lastIndexOf(printed(begin))), server);
  return text.replace(/(create_|mod_)?revision":\d+|version":\d+/g, "REV");
}

async function expiry(server) {
  const { stdout } = await etcdctlRaw(server, ["lease", "grant", "4"]);
  const [, id] = /lease (\w+) granted/.exec(stdout) ?? [];
  await etcdctlRaw(server, ["put", "short", "1", `--lease=${id}`]);
  const isGone = async () => (await etcdctlRaw(server, ["get", "short"])).stdout === "";
  assert.equal(await isGone(), false);
  await until(`${server.name} has deleted the key`, isGone);
}
