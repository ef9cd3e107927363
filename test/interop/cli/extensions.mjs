// Tests the features that Portal's CLI adds to etcdctl's.
import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { beforeAll, test } from "vitest";
import { portalScript } from "../../support/servers.mjs";
import { until } from "../../support/until.mjs";
import { closedEndpoint, runProgram, startServer } from "../fixtures.mjs";
import { plainEnv, portal, runInProcess } from "./tools.mjs";

/** Defines the tests against a server of this kind. */
export function testExtensions(kind) {
  let endpoint;
  let closed;
  beforeAll(async () => {
    const server = await startServer(kind);
    endpoint = server.endpoint;
    closed = await closedEndpoint();
    return () => server.stop();
  });
  const run = (args, input) => portal.run(endpoint, args, input);
  const output = async (args) => (await run(args)).stdout;

  test("reads flags from the environment, preferring PORTAL_X to ETCDCTL_X", async () => {
    await run(["put", "v", "1"]);
    const get = async (env) =>
      (await runProgram(portalScript, ["get", "v"], { env: { ...plainEnv, ...env } })).stdout;
    assert.equal(await get({ PORTAL_ENDPOINTS: endpoint }), "v\n1\n");
    const env = {
      PORTAL_ENDPOINTS: endpoint,
      ETCDCTL_ENDPOINTS: closed,
      ETCDCTL_HEX: "true",
    };
    assert.equal(await get(env), "\\x76\n\\x31\n");
  });

  test("reports cluster status and health", async () => {
    const { status, stdout } = await run(["cluster", "status", "-w", "json"]);
    const report = JSON.parse(stdout);
    assert.equal(status, 0);
    assert.equal(report.members.length, 1);
    const [{ role, lag, roundTripMs, dbSize }] = report.members;
    assert.deepEqual([role, lag], ["leader", 0]);
    assert.ok(roundTripMs > 0 && dbSize > 0);
    assert.match(await output(["cluster", "status"]), /^cluster [0-9a-f]+: 1 member, leader /);
    const health = await run(["cluster", "health"]);
    assert.equal(health.status, 0);
    assert.match(health.stdout, /^ok +quorum +1 of 1 voting members respond/);
    const nobody = await portal.run(closed, ["cluster", "health"]);
    assert.equal(nobody.status, 1);
  });

  test("prints tables with -w table", async () => {
    await run(["put", "t", "0"]);
    for (const args of [
      ["get", "--prefix", ""],
      ["put", "t", "1", "--prev-kv"],
      ["lease", "list"],
      ["member", "list"],
      ["endpoint", "status"],
      ["endpoint", "health"],
      ["cluster", "status"],
      ["cluster", "health"],
      ["endpoint", "hashkv"],
      ["get", "t", "--count-only"],
    ]) {
      const { status, stdout } = await runInProcess(endpoint, [...args, "-w", "table"]);
      assert.equal(status, 0);
      assert.ok(Buffer.from(stdout, "latin1").toString().includes("│"), args.join(" "));
    }
  });

  test("returns all keys of a range that spans several pages", async () => {
    for (let start = 0; start < 2_000; start += 100) {
      const puts = Array.from(
        { length: 100 },
        (_, index) => `put big/${String(start + index).padStart(5, "0")} ${"x".repeat(500)}`,
      );
      assert.equal((await runInProcess(endpoint, ["txn"], `\n${puts.join("\n")}\n\n\n`)).status, 0);
    }
    const keys = (await output(["get", "--prefix", "big/", "--keys-only"])).split("\n");
    assert.equal(keys.filter((key) => key !== "").length, 2_000);
    const values = await output(["get", "--prefix", "big/", "--print-value-only"]);
    assert.equal(values.length, 2_000 * 501);
    const json = JSON.parse(await output(["get", "--prefix", "big/", "-w", "json"]));
    assert.deepEqual([json.kvs.length, json.count, json.more], [2_000, 2_000, undefined]);
    assert.equal(await output(["get", "--prefix", "big/", "--count-only"]), "2000\n");
    assert.equal(await output(["del", "--prefix", "big/"]), "2000\n");
  });

  test("exits quietly when its output pipe is closed early", async () => {
    await run(["put", "lines", "line\n".repeat(20_000)]);
    const command = `"${portalScript}" get --prefix '' --endpoints=${endpoint} | head -1`;
    const { stderr, status } = await runProgram("sh", ["-c", command], { env: plainEnv });
    assert.deepEqual([stderr, status], ["", 0]);
  });

  test("watch runs a command for every event", async () => {
    const rev = JSON.parse(await output(["put", "x/k", "v 1", "-w", "json"])).header.revision;
    const script =
      'echo "$PORTAL_WATCH_EVENT_TYPE $PORTAL_WATCH_KEY=$PORTAL_WATCH_VALUE $ETCD_WATCH_KEY"';
    const watch = portal.start(endpoint, [
      "watch",
      "x/k",
      `--rev=${rev}`,
      "--",
      "sh",
      "-c",
      script,
    ]);
    await watch.waitForOutput(/"x\/k"\n/);
    await sleep(200);
    assert.equal(watch.stdout, 'PUT\nx/k\nv 1\nPUT x/k=v 1 "x/k"\n');
  });

  test("watch -i reads watch and progress commands from stdin", async () => {
    const watch = portal.start(endpoint, ["watch", "-i"]);
    const { child } = watch;
    const askForProgress = (answer) =>
      until(`the command prints ${answer}`, () => {
        if (answer.test(watch.stdout)) return true;
        child.stdin.write("progress\n");
        return sleep(200, false);
      });
    child.stdin.write("watch --prefix i/\n");
    // A progress notification shows that the watch has been created.
    await askForProgress(/progress notify/);
    await run(["put", "i/1", "one"]);
    await askForProgress(/one\nprogress notify/);
    child.stdin.end();
    const code = await watch.exited;
    assert.match(watch.stdout, /^(progress notify: \d+\n)+PUT\ni\/1\none\nprogress notify: \d+\n/);
    assert.equal(code, 3);
  });

  test("keep-alive renews a lease until it is revoked", async () => {
    const granted = await output(["lease", "grant", "5"]);
    const id = /lease (\w+) granted/.exec(granted)[1];
    const keeper = portal.start(endpoint, ["lease", "keep-alive", id]);
    await keeper.waitForOutput(/keepalived.*keepalived/s);
    await run(["lease", "revoke", id]);
    const code = await keeper.exited;
    assert.match(
      keeper.stdout,
      /^(lease \w+ keepalived with TTL\(\d+\)\n){2,}lease \w+ expired or revoked\.\n$/,
    );
    assert.equal(code, 0);
  });

  test("errors include a hint about the next step", async () => {
    const nobody = await portal.run(closed, ["get", "a"]);
    assert.match(nobody.stderr, new RegExp(`nothing is listening on ${closed}\\n.*portal server`));
    const future = await run(["get", "a", "--rev", "99999999"]);
    assert.match(future.stderr, /future revision\nHint: /);
    const health = await portal.run(`${endpoint},${closed}`, ["endpoint", "health"]);
    assert.equal(health.status, 1);
    assert.match(health.stdout, /is healthy/);
    assert.match(health.stderr, new RegExp(`${closed} is unhealthy`));
  });
}
