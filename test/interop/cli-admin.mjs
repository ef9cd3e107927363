// Compares Portal's CLI with etcdctl on the commands for users, roles, alarms, defragmentation,
// locks and elections. etcdctl runs a sequence of commands against a fresh etcd, and Portal's CLI
// runs it against another fresh server. Output and exit codes must be identical. Portal's CLI is
// tested against both etcd and Portal. Prints "N passed, N failed".
import { strict as assert } from "node:assert";
import { spawn, spawnSync } from "node:child_process";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { startPortal } from "../support/servers.mjs";
import { binary } from "./binaries.mjs";
import { startEtcd } from "./etcd-process.mjs";
import { Suite } from "./support/suite.mjs";

const suite = new Suite("cli-admin");
const portalPath = fileURLToPath(new URL("../../bin/portal", import.meta.url));
const env = { PATH: process.env.PATH, HOME: process.env.HOME };
const root = ["--user", "root:rp"];

for (const [name, start] of [
  ["etcd", startEtcd],
  ["portal", () => startPortal()],
]) {
  const servers = { theirs: await startEtcd(), ours: await start() };
  try {
    await session(name, servers);
    await locks(name, servers.ours.endpoint);
    await elections(name, servers.ours.endpoint);
  } finally {
    await Promise.all([servers.theirs.stop(), servers.ours.stop()]);
  }
}
suite.finish();

function run(path, endpoint, args, input = "") {
  const separator = args.indexOf("--");
  const flag = `--endpoints=${endpoint}`;
  const all =
    separator < 0 ? [...args, flag] : [...args.slice(0, separator), flag, ...args.slice(separator)];
  const { status, stdout, stderr } = spawnSync(path, all, { input, env, timeout: 20_000 });
  return { status, stdout: stdout.toString("latin1"), stderr: stderr.toString() };
}

/** Masks the values that differ between servers or runs. */
function mask(output) {
  return (
    output
      .replace(
        /("?(?:cluster_id|member_id|ClusterID|MemberID|raft_term|RaftTerm)"? ?: ?)\d+/g,
        "$1N",
      )
      .replace(/(AuthRevision: |"authRevision":)\d+/g, "$1N")
      .replace(/member\[[^\]]*\]\. took .*/g, "member[M]. took T")
      // Servers poll the downgrade state every few seconds, so the version here depends on timing.
      .replace(/(Downgrade cancel success, cluster version )[\d.]+/g, "$1V")
      .replace(/^(\w+\/)[0-9a-f]{16}$/gm, "$1LEASE")
  );
}

/** Runs each command with both tools, and compares the output and exit code. */
async function session(server, { theirs, ours }) {
  const same = (args, { input = "", exitCodeOnly = false } = {}) =>
    suite.test(`${server}: same as etcdctl: ${JSON.stringify(args)}`, () => {
      const expected = run(binary("etcdctl"), theirs.endpoint, args, input);
      const actual = run(portalPath, ours.endpoint, args, input);
      if (!exitCodeOnly) assert.equal(mask(actual.stdout), mask(expected.stdout));
      assert.equal(actual.status, expected.status, `${actual.stderr}\n--\n${expected.stderr}`);
    });
  await same(["auth", "status"]);
  await same(["auth", "status", "-w", "json"]);
  await same(["auth", "enable"]); // The root user does not exist yet.
  await same(["auth", "disable"]);
  await same(["user", "add", "root:rp"]);
  await same(["user", "add", "root:rp"]);
  await same(["user", "add", "ann:ap", "-w", "json"]);
  await same(["user", "add", "bob:bp", "-w", "fields"]);
  await same(["user", "add", "cid", "--interactive=false"], { input: "cp\n" });
  await same(["user", "add", "dan", "--new-user-password", "dp"]);
  await same(["user", "add", "eve", "--no-password"]);
  await same(["user", "add", ":x"]);
  // No terminal for the password prompt.
  await same(["user", "add", "fay"], { exitCodeOnly: true });
  await same(["user", "add"]);
  await same(["user", "passwd", "cid", "--interactive=false"], { input: "cp2\n" });
  await same(["user", "passwd", "nobody", "--interactive=false"], { input: "x\n" });
  await same(["user", "list"]);
  await same(["user", "list", "-w", "json"]);
  await same(["user", "delete", "dan"]);
  await same(["user", "delete", "dan"]);
  await same(["user", "delete", "eve", "-w", "json"]);
  for (const w of ["simple", "json", "fields"]) {
    const format = ["-w", w];
    await same(["role", "add", `r-${w}`, ...format]);
    await same(["role", "grant-permission", `r-${w}`, "read", "key", ...format]);
    await same(["role", "grant-permission", `r-${w}`, "write", "a", "d", ...format]);
    await same(["role", "grant-permission", `r-${w}`, "readwrite", "dir/", "--prefix", ...format]);
    await same(["role", "grant-permission", `r-${w}`, "READ", "from", "--from-key", ...format]);
    await same(["role", "grant-permission", `r-${w}`, "read", "", "--prefix", ...format]);
    await same(["role", "grant-permission", `r-${w}`, "write", "", "--from-key=true", ...format]);
    await same(["role", "grant-permission", `r-${w}`, "read", "", ...format]);
    await same(["role", "get", `r-${w}`, ...format]);
    await same(["role", "revoke-permission", `r-${w}`, "a", "d", ...format]);
    await same(["role", "revoke-permission", `r-${w}`, "key", ...format]);
    await same(["role", "revoke-permission", `r-${w}`, "from", "--from-key", ...format]);
    await same(["role", "revoke-permission", `r-${w}`, "none", ...format]);
    await same(["role", "get", `r-${w}`, ...format]);
    await same(["role", "list", ...format]);
    await same(["user", "grant-role", "ann", `r-${w}`, ...format]);
    await same(["user", "grant-role", "nobody", `r-${w}`, ...format]);
    if (w !== "fields") await same(["user", "get", "ann", ...format]);
    await same(["user", "revoke-role", "ann", `r-${w}`, ...format]);
    await same(["user", "revoke-role", "ann", `r-${w}`, ...format]);
    await same(["role", "delete", `r-${w}`, ...format]);
    await same(["alarm", "list", ...format]);
    await same(["alarm", "disarm", ...format]);
    if (w !== "fields") await same(["downgrade", "validate", "3.6", ...format]);
  }
  for (const args of [
    ["auth", "enable", "x"],
    ["auth", "status", "x"],
    ["user", "list", "x"],
    ["user", "get"],
    ["user", "get", "nobody"],
    ["user", "grant-role", "ann"],
    ["role", "add"],
    ["role", "get", "none"],
    ["role", "list", "x"],
    ["role", "grant-permission", "r"],
    ["role", "grant-permission", "r", "own", "k"],
    ["role", "grant-permission", "r", "read", "a", "b", "--prefix"],
    ["role", "grant-permission", "r", "read", "a", "--prefix", "--from-key"],
    ["role", "revoke-permission", "r"],
    ["alarm", "list", "x"],
    ["lock"],
    ["lock", "l", "false"],
    ["lock", "l", "/nowhere/such"],
    ["lock", "l", "--", "sh", "-c", "exit 7"],
    ["elect"],
    ["elect", "e"],
    ["elect", "e", "p", "-l"],
    ["downgrade", "validate"],
    ["downgrade", "enable", "3.6", "x"],
    ["downgrade", "validate", "nonsense"],
    ["downgrade", "validate", "1.0"],
    ["make-mirror"],
    ["check", "perf", "--load", "huge"],
  ]) {
    await same(args, { exitCodeOnly: true });
  }
  await same(["lock", "l", "echo", "held"]);
  await same(["lock", "l", "--", "sh", "-c", "echo $ETCD_LOCK_KEY | cut -d/ -f1"]);
  await same(["downgrade", "enable", "3.6"]);
  await same(["downgrade", "enable", "3.6"]);
  await same(["downgrade", "cancel"]);
  await same(["downgrade", "cancel"]);
  await same(["defrag"]);
  await same(["role", "add", "app"]);
  await same(["role", "grant-permission", "app", "readwrite", "app/", "--prefix"]);
  await same(["user", "grant-role", "ann", "app"]);
  await same(["auth", "enable"]);
  await same(["auth", "enable"]);
  await same(["auth", "status", ...root]);
  await same(["role", "get", "root", ...root]);
  await same(["user", "get", "root", "--detail", ...root]);
  await same(["user", "get", "ann", "--detail", "--user", "ann:ap"]);
  await same(["user", "get", "root", "--user", "ann:ap"]);
  await same(["user", "list", "--user", "ann:ap"]);
  await same(["put", "app/x", "1", "--user", "ann:ap"]);
  await same(["put", "x", "1", "--user", "ann:ap"]);
  await same(["put", "x", "1"]);
  await same(["put", "x", "1", "--user", "ann:wrong"]);
  await same(["put", "x", "1", "--user", "ann", "--password", "ap"]);
  await same(["get", "app/x", "--user", "ann", "--password", "ap"]);
  await same(["alarm", "list", "--user", "ann:ap"]);
  await same(["user", "delete", "root", ...root]);
  await same(["auth", "disable", "--user", "ann:ap"]);
  await same(["auth", "disable", ...root]);
  await same(["auth", "status"]);
  await same(["get", "app/x", "--user", "ann:ap"]); // Authentication is disabled again.
}

/** Waits until `wanted` clients hold or are queued for the lock or election `name`. */
async function untilQueued(endpoint, name, wanted) {
  for (let tries = 0; tries < 100; tries++) {
    const args = ["get", "--prefix", `${name}/`, "--count-only", "-w", "fields"];
    const { stdout } = run(binary("etcdctl"), endpoint, args);
    if (stdout.includes(`"Count" : ${wanted}\n`)) return;
    await sleep(50);
  }
  throw new Error(`timed out waiting for ${wanted} clients to queue for ${name}`);
}

async function locks(server, endpoint) {
  const test = (name, body) => suite.test(`${server}: ${name}`, body);
  await test("a lock passes between etcdctl and Portal's CLI in order", async () => {
    const first = start(binary("etcdctl"), ["lock", "shared"], endpoint);
    await first.waitForOutput(/^shared\//);
    const second = start(portalPath, ["lock", "shared"], endpoint);
    await untilQueued(endpoint, "shared", 2);
    const third = start(binary("etcdctl"), ["lock", "shared"], endpoint);
    await untilQueued(endpoint, "shared", 3);
    assert.equal(second.output(), "");
    first.child.kill("SIGINT");
    assert.equal(await first.exited, 0);
    await second.waitForOutput(/^shared\/[0-9a-f]+\n\n$/);
    assert.equal(third.output(), "");
    second.child.kill("SIGTERM");
    assert.equal(await second.exited, 0);
    await third.waitForOutput(/^shared\//);
    third.child.kill("SIGKILL"); // The lock is released only when its lease expires.
    const fourth = start(portalPath, ["lock", "shared", "--", "echo", "mine"], endpoint);
    await fourth.waitForOutput(/^mine\n$/);
    assert.equal(await fourth.exited, 0);
  });
  await test("an interrupted waiter leaves the lock's queue", async () => {
    const holder = start(portalPath, ["lock", "held"], endpoint);
    await holder.waitForOutput(/^held\//);
    const waiting = start(portalPath, ["lock", "held"], endpoint);
    await untilQueued(endpoint, "held", 2);
    waiting.child.kill("SIGINT");
    assert.equal(await waiting.exited, 1);
    await untilQueued(endpoint, "held", 1);
    holder.child.kill("SIGINT");
    await holder.exited;
  });
}

async function elections(server, endpoint) {
  await suite.test(
    `${server}: etcdctl and Portal's CLI campaign in and observe one election`,
    async () => {
      const tools = [binary("etcdctl"), portalPath];
      const watching = tools.map((path) => start(path, ["elect", "e", "--listen"], endpoint));
      const first = start(portalPath, ["elect", "e", "one"], endpoint);
      await first.waitForOutput(/^e\/[0-9a-f]+\none\n$/);
      for (const watcher of watching) await watcher.waitForOutput(/\none\n$/);
      const second = start(binary("etcdctl"), ["elect", "e", "two"], endpoint);
      await untilQueued(endpoint, "e", 2);
      assert.equal(second.output(), "");
      first.child.kill("SIGINT");
      assert.equal(await first.exited, 0);
      await second.waitForOutput(/^e\/[0-9a-f]+\ntwo\n$/);
      for (const watcher of watching) {
        await watcher.waitForOutput(/^e\/[0-9a-f]+\none\ne\/[0-9a-f]+\ntwo\n$/);
        watcher.child.kill("SIGINT");
      }
      second.child.kill("SIGINT");
      await Promise.all([second.exited, ...watching.map(({ exited }) => exited)]);
    },
  );
}

/** Starts a long-running command. Returns a handle to its output so far and its exit code. */
function start(path, args, endpoint) {
  const separator = args.indexOf("--");
  const flag = `--endpoints=${endpoint}`;
  const all =
    separator < 0 ? [...args, flag] : [...args.slice(0, separator), flag, ...args.slice(separator)];
  const child = spawn(path, all, { env, stdio: ["ignore", "pipe", "pipe"] });
  let output = "";
  let errors = "";
  child.stdout.on("data", (chunk) => {
    output += chunk;
  });
  child.stderr.on("data", (chunk) => {
    errors += chunk;
  });
  const exited = new Promise((resolve) => child.on("exit", resolve));
  return {
    child,
    exited,
    output: () => output,
    async waitForOutput(pattern) {
      for (let tries = 0; tries < 300 && !pattern.test(output); tries++) await sleep(100);
      assert.match(output, pattern, errors);
    },
  };
}
