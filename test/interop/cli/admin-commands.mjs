// Compares Portal's CLI with etcdctl on the commands for users, roles, alarms, defragmentation,
// locks and elections. etcdctl runs a sequence of commands against a fresh etcd, and Portal's CLI
// runs it against another fresh server. Output and exit codes must be identical.
import assert from "node:assert/strict";
import { afterAll, beforeAll, test } from "vitest";
import { until } from "../../support/until.mjs";
import { cheapPasswords, startServer } from "../fixtures.mjs";
import { etcdctl, portal } from "./tools.mjs";

const root = ["--user", "root:rp"];

/** Defines the tests, with Portal's CLI against a server of this kind. They depend on their order. */
export function compareAdminCommands(kind, runPortal = portal.run) {
  const servers = {};
  beforeAll(async () => {
    const args = [cheapPasswords];
    servers.theirs = await startServer("etcd", { args });
    servers.ours = await startServer(kind, { args });
  });
  afterAll(() => Promise.all(Object.values(servers).map((server) => server.stop())));
  session(servers, runPortal);
  locks(servers);
  elections(servers);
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
function session(servers, runPortal) {
  const same = (args, { input = "", exitCodeOnly = false } = {}) =>
    test(`same as etcdctl: ${JSON.stringify(args)}`, async () => {
      // The program that `lock` starts writes to the real standard output.
      const run = args[0] === "lock" ? portal.run : runPortal;
      const [expected, actual] = await Promise.all([
        etcdctl.run(servers.theirs.endpoint, args, input),
        run(servers.ours.endpoint, args, input),
      ]);
      if (!exitCodeOnly) assert.equal(mask(actual.stdout), mask(expected.stdout));
      assert.equal(actual.status, expected.status, `${actual.stderr}\n--\n${expected.stderr}`);
    });
  same(["auth", "status"]);
  same(["auth", "status", "-w", "json"]);
  same(["auth", "enable"]); // The root user does not exist yet.
  same(["auth", "disable"]);
  same(["user", "add", "root:rp"]);
  same(["user", "add", "root:rp"]);
  same(["user", "add", "ann:ap", "-w", "json"]);
  same(["user", "add", "bob:bp", "-w", "fields"]);
  same(["user", "add", "cid", "--interactive=false"], { input: "cp\n" });
  same(["user", "add", "dan", "--new-user-password", "dp"]);
  same(["user", "add", "eve", "--no-password"]);
  same(["user", "add", ":x"]);
  // No terminal for the password prompt.
  same(["user", "add", "fay"], { exitCodeOnly: true });
  same(["user", "add"]);
  same(["user", "passwd", "cid", "--interactive=false"], { input: "cp2\n" });
  same(["user", "passwd", "nobody", "--interactive=false"], { input: "x\n" });
  same(["user", "list"]);
  same(["user", "list", "-w", "json"]);
  same(["user", "delete", "dan"]);
  same(["user", "delete", "dan"]);
  same(["user", "delete", "eve", "-w", "json"]);
  for (const w of ["simple", "json", "fields"]) {
    const format = ["-w", w];
    same(["role", "add", `r-${w}`, ...format]);
    same(["role", "grant-permission", `r-${w}`, "read", "key", ...format]);
    same(["role", "grant-permission", `r-${w}`, "write", "a", "d", ...format]);
    same(["role", "grant-permission", `r-${w}`, "readwrite", "dir/", "--prefix", ...format]);
    same(["role", "grant-permission", `r-${w}`, "READ", "from", "--from-key", ...format]);
    same(["role", "grant-permission", `r-${w}`, "read", "", "--prefix", ...format]);
    same(["role", "grant-permission", `r-${w}`, "write", "", "--from-key=true", ...format]);
    same(["role", "grant-permission", `r-${w}`, "read", "", ...format]);
    same(["role", "get", `r-${w}`, ...format]);
    same(["role", "revoke-permission", `r-${w}`, "a", "d", ...format]);
    same(["role", "revoke-permission", `r-${w}`, "key", ...format]);
    same(["role", "revoke-permission", `r-${w}`, "from", "--from-key", ...format]);
    same(["role", "revoke-permission", `r-${w}`, "none", ...format]);
    same(["role", "get", `r-${w}`, ...format]);
    same(["role", "list", ...format]);
    same(["user", "grant-role", "ann", `r-${w}`, ...format]);
    same(["user", "grant-role", "nobody", `r-${w}`, ...format]);
    if (w !== "fields") same(["user", "get", "ann", ...format]);
    same(["user", "revoke-role", "ann", `r-${w}`, ...format]);
    same(["user", "revoke-role", "ann", `r-${w}`, ...format]);
    same(["role", "delete", `r-${w}`, ...format]);
    same(["alarm", "list", ...format]);
    same(["alarm", "disarm", ...format]);
    if (w !== "fields") same(["downgrade", "validate", "3.6", ...format]);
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
    same(args, { exitCodeOnly: true });
  }
  same(["lock", "l", "echo", "held"]);
  same(["lock", "l", "--", "sh", "-c", "echo $ETCD_LOCK_KEY | cut -d/ -f1"]);
  same(["downgrade", "enable", "3.6"]);
  same(["downgrade", "enable", "3.6"]);
  same(["downgrade", "cancel"]);
  same(["downgrade", "cancel"]);
  same(["defrag"]);
  same(["role", "add", "app"]);
  same(["role", "grant-permission", "app", "readwrite", "app/", "--prefix"]);
  same(["user", "grant-role", "ann", "app"]);
  same(["auth", "enable"]);
  same(["auth", "enable"]);
  same(["auth", "status", ...root]);
  same(["role", "get", "root", ...root]);
  same(["user", "get", "root", "--detail", ...root]);
  same(["user", "get", "ann", "--detail", "--user", "ann:ap"]);
  same(["user", "get", "root", "--user", "ann:ap"]);
  same(["user", "list", "--user", "ann:ap"]);
  same(["put", "app/x", "1", "--user", "ann:ap"]);
  same(["put", "x", "1", "--user", "ann:ap"]);
  same(["put", "x", "1"]);
  same(["put", "x", "1", "--user", "ann:wrong"]);
  same(["put", "x", "1", "--user", "ann", "--password", "ap"]);
  same(["get", "app/x", "--user", "ann", "--password", "ap"]);
  same(["alarm", "list", "--user", "ann:ap"]);
  same(["user", "delete", "root", ...root]);
  same(["auth", "disable", "--user", "ann:ap"]);
  same(["auth", "disable", ...root]);
  same(["auth", "status"]);
  same(["get", "app/x", "--user", "ann:ap"]); // Authentication is disabled again.
}

/** Waits until `wanted` clients hold or are queued for the lock or election `name`. */
function untilQueued(endpoint, name, wanted) {
  const args = ["get", "--prefix", `${name}/`, "--count-only", "-w", "fields"];
  return until(`${wanted} clients are queued for ${name}`, async () =>
    (await etcdctl.run(endpoint, args)).stdout.includes(`"Count" : ${wanted}\n`),
  );
}

function locks(servers) {
  test("a lock passes between etcdctl and Portal's CLI in order", async () => {
    const { endpoint } = servers.ours;
    const first = etcdctl.start(endpoint, ["lock", "shared"]);
    await first.waitForOutput(/^shared\//);
    const second = portal.start(endpoint, ["lock", "shared"]);
    await untilQueued(endpoint, "shared", 2);
    const third = etcdctl.start(endpoint, ["lock", "shared", "--ttl=6"]);
    await untilQueued(endpoint, "shared", 3);
    assert.equal(second.stdout, "");
    first.child.kill("SIGINT");
    assert.equal(await first.exited, 0);
    await second.waitForOutput(/^shared\/[0-9a-f]+\n\n$/);
    assert.equal(third.stdout, "");
    second.child.kill("SIGTERM");
    assert.equal(await second.exited, 0);
    await third.waitForOutput(/^shared\//);
    third.child.kill("SIGKILL"); // The lock is released only when its lease expires.
    const fourth = portal.start(endpoint, ["lock", "shared", "--", "echo", "mine"]);
    await fourth.waitForOutput(/^mine\n$/);
    assert.equal(await fourth.exited, 0);
  });
  test("an interrupted waiter leaves the lock's queue", async () => {
    const { endpoint } = servers.ours;
    const holder = portal.start(endpoint, ["lock", "held"]);
    await holder.waitForOutput(/^held\//);
    const waiting = portal.start(endpoint, ["lock", "held"]);
    await untilQueued(endpoint, "held", 2);
    waiting.child.kill("SIGINT");
    assert.equal(await waiting.exited, 1);
    await untilQueued(endpoint, "held", 1);
    holder.child.kill("SIGINT");
    await holder.exited;
  });
}

function elections(servers) {
  test("etcdctl and Portal's CLI campaign in and observe one election", async () => {
    const { endpoint } = servers.ours;
    const watching = [etcdctl, portal].map((tool) =>
      tool.start(endpoint, ["elect", "e", "--listen"]),
    );
    const first = portal.start(endpoint, ["elect", "e", "one"]);
    await first.waitForOutput(/^e\/[0-9a-f]+\none\n$/);
    for (const watcher of watching) await watcher.waitForOutput(/\none\n$/);
    const second = etcdctl.start(endpoint, ["elect", "e", "two"]);
    await untilQueued(endpoint, "e", 2);
    assert.equal(second.stdout, "");
    first.child.kill("SIGINT");
    assert.equal(await first.exited, 0);
    await second.waitForOutput(/^e\/[0-9a-f]+\ntwo\n$/);
    for (const watcher of watching) {
      await watcher.waitForOutput(/^e\/[0-9a-f]+\none\ne\/[0-9a-f]+\ntwo\n$/);
      watcher.child.kill("SIGINT");
    }
    second.child.kill("SIGINT");
    await Promise.all([second.exited, ...watching.map(({ exited }) => exited)]);
  });
}
