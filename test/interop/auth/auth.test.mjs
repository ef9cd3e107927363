// Checks Portal's authentication against a real etcd. First, both receive the same random calls and
// must return identical responses and error texts. Then both run in one cluster. All members must
// store the same users and roles, and accept each other's tokens under either leader. A member that
// was down must receive the auth state in a snapshot.
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { promisify } from "node:util";
import { beforeAll, describe, test } from "vitest";
import { systemDisk as disk } from "../../../dist/src/io/disk/disk.js";
import { BboltFile } from "../../../dist/src/store/storage/bbolt/bbolt-file.js";
import { startCluster } from "../../support/cluster.mjs";
import { equalHashes, moveLeader } from "../../support/etcd/cluster-steps.mjs";
import { firstSeed } from "../../support/length.ts";
import { Seeded } from "../../support/seeded.mjs";
import { retry } from "../../support/until.mjs";
import { binary } from "../binaries.mjs";
import { temporaryPaths } from "../fixtures.mjs";
import { AuthSteps, outcomeOf } from "./auth-steps.mjs";
import { authArgs, testRandomCalls } from "./random-calls.mjs";

const run = promisify(execFile);
const bytes = (text) => Buffer.from(text);
const newPath = temporaryPaths("auth");

testRandomCalls([firstSeed], 250);

describe("in a cluster of one Portal and two etcd members", () => {
  let cluster;
  beforeAll(async () => {
    cluster = await startCluster({
      kinds: ["portal", "etcd", "etcd"],
      etcdBinary: binary("etcd"),
      args: [...authArgs, "--snapshot-count=100", "--snapshot-catchup-entries=50"],
    });
    return () => cluster.stop();
  });
  const memberOf = (kind) => cluster.members.find((member) => member.kind === kind);

  test("users and roles created through any member are identical on all members", async () => {
    const source = new AuthSteps(new Seeded(5));
    for (const [i, step] of source.setupSteps().entries()) {
      await cluster.members[i % 3].client.call(...step);
    }
    await signInAsRoot(cluster);
    await sameRows(cluster);
  });

  test("every member accepts tokens issued by the others", () => tokensEverywhere(cluster));

  describe.each([
    ["portal", 11],
    ["etcd", 12],
  ])("with %s as leader", (kind, seed) => {
    test("random calls leave all members in the same state", async () => {
      await signInAndMoveLeader(cluster, memberOf(kind));
      await randomCalls(cluster, seed);
      await signInAsRoot(cluster);
      await sameRows(cluster);
      await equalHashes(cluster);
    });

    test("a lease on root's keys expires", () => checkLeaseExpiry(cluster, memberOf(kind)));
  });

  test.each([
    ["portal", "etcd"],
    ["etcd", "portal"],
  ])("%s receives users and roles in a snapshot from %s after downtime", (lagging, leader) =>
    lagAndReturn(cluster, memberOf(lagging), memberOf(leader)),
  );

  test("every member keeps its auth state across a restart", async () => {
    for (const member of cluster.members) {
      await member.kill();
      await member.start();
    }
    await signInAsRoot(cluster);
    await tokensEverywhere(cluster);
    await sameRows(cluster);
  });
});

async function randomCalls(cluster, seed) {
  const random = new Seeded(seed);
  const source = new AuthSteps(random);
  const passwordOf = (name) => ({ name, password: "p" });
  const tokens = [];
  for (let i = 0; i < 300; i++) {
    if (i % 30 === 0) tokens.push(...(await signInAsRoot(cluster)));
    const step = source.next();
    // Leave root unchanged, so that later steps can still authenticate as root.
    const { name, user, role } = step[1];
    if (name === "root" || user === "root" || role === "root") continue;
    const { client } = random.pick(cluster.members);
    if (step[0] === "authenticate") {
      const signedIn = await client.call("authenticate", passwordOf(name)).catch(() => undefined);
      if (signedIn) tokens.push(signedIn.token);
    } else {
      await outcomeOf(client, step, random.pick(tokens.slice(-6)));
    }
  }
}

/**
 * Enables authentication if necessary, and sets a root token on every member's client. Returns the
 * tokens.
 */
async function signInAsRoot(cluster) {
  const tokens = [];
  for (const { client } of cluster.members) {
    client.token = undefined;
    await retry(() => client.call("authEnable").catch(ignoreAlreadyEnabled));
    const { token } = await retry(() =>
      client.call("authenticate", { name: "root", password: "p" }),
    );
    client.token = token;
    tokens.push(token);
  }
  return tokens;
}

/**
 * Ignores the error that AuthEnable returns without a token when authentication is already enabled.
 */
function ignoreAlreadyEnabled(error) {
  if (!error.details.includes("user name is empty")) throw error;
}

async function tokensEverywhere(cluster) {
  const tokens = await signInAsRoot(cluster);
  await untilEtcdKnowsTokens(cluster);
  for (const [i, token] of tokens.entries()) {
    for (const [n, { client, name }] of cluster.members.entries()) {
      const key = bytes(`k/token-${i}-${n}`);
      await client.call("put", { key, value: bytes(name) }, { token });
      const { kvs } = await client.call("range", { key }, { token });
      assert.deepEqual(kvs.length, 1, `keys read at ${name} with the token of member ${i}`);
    }
  }
  // A user must have exactly the same permissions on every member.
  await addVisitor(cluster.members[0].client);
  for (const { client, name } of cluster.members) {
    const visitor = { name: "visitor", password: "p" };
    const { token } = await retry(() => client.call("authenticate", visitor));
    await untilEtcdKnowsTokens(cluster);
    for (const other of cluster.members) {
      const put = (key) => outcomeOf(other.client, ["put", { key: bytes(key) }], token);
      const what = `a put at ${other.name} with ${name}'s token`;
      assert.deepEqual(await put("a"), "7: etcdserver: permission denied", what);
      assert.deepEqual((await put("visitor/1")).slice(0, 2), "ok", what);
    }
  }
}

/**
 * Waits until every etcd member has applied the latest tokens. etcd waits only for the entry before
 * the one that creates a token, so a lagging member rejects a new token. After a linearizable read,
 * it has applied both entries.
 */
async function untilEtcdKnowsTokens(cluster) {
  for (const { kind, client } of cluster.members) {
    if (kind === "etcd") await retry(() => client.call("range", { key: bytes("a") }));
  }
}

/** Adds a user that the random calls never modify. It may read and write keys under visitor/. */
async function addVisitor(client) {
  const perm = { permType: 2, key: bytes("visitor/"), rangeEnd: bytes("visitor0") };
  for (const step of [
    ["userAdd", { name: "visitor", password: "p" }],
    ["roleAdd", { name: "visitor" }],
    ["roleGrantPermission", { name: "visitor", perm }],
    ["userGrantRole", { user: "visitor", role: "visitor" }],
  ]) {
    await outcomeOf(client, step, client.token);
  }
}

async function signInAndMoveLeader(cluster, target) {
  await signInAsRoot(cluster);
  await moveLeader(cluster, target);
}

async function checkLeaseExpiry(cluster, leader) {
  await signInAndMoveLeader(cluster, leader);
  const writer = cluster.members.find((member) => member !== leader);
  const { ID } = await writer.client.call("leaseGrant", { TTL: 3 });
  await writer.client.call("put", { key: bytes("q/root"), value: bytes("1"), lease: ID });
  await retry(async () => {
    const { kvs } = await leader.client.call("range", { key: bytes("q/root") });
    assert.deepEqual(kvs.length, 0, "keys of the lease");
  });
}

/**
 * Kills `lagging`, adds a user and writes more entries than the log retains. Then restarts `lagging` and
 * checks its state.
 */
async function lagAndReturn(cluster, lagging, leader) {
  await signInAndMoveLeader(cluster, leader);
  await lagging.kill();
  const { client } = leader;
  const name = `made-while-${lagging.name}-was-away`;
  await client.call("userAdd", { name, password: "p" });
  await client.call("roleAdd", { name });
  await client.call("userGrantRole", { user: name, role: name });
  for (let i = 0; i < 400; i++) {
    await client.call("put", { key: bytes(`lag/${i % 20}`), value: bytes(`${i}`) });
  }
  await lagging.start();
  await signInAsRoot(cluster);
  const { roles } = await lagging.client.call("userGet", { name });
  assert.deepEqual(roles, [name], "roles");
  await sameRows(cluster);
  await equalHashes(cluster);
}

/** Checks that the auth buckets are byte-identical in the snapshots of all members. */
async function sameRows(cluster) {
  const rows = [];
  for (const { client, endpoint } of cluster.members) {
    await client.call("range", { key: bytes("x") });
    const path = newPath("snapshot.db");
    // Peer traffic passes through proxies in this process, so etcdctl must run asynchronously.
    const user = client.token === undefined ? [] : ["--user=root:p"];
    await run(binary("etcdctl"), [`--endpoints=${endpoint}`, "snapshot", "save", path, ...user]);
    rows.push(await authRowsOf(path));
  }
  for (const each of rows) assert.deepEqual(each, rows[0], "rows");
}

async function authRowsOf(path) {
  const rows = {};
  const file = await BboltFile.open({ disk, path });
  for (const bucket of ["auth", "authUsers", "authRoles"]) {
    for await (const batch of file.scan(bucket)) {
      for (let i = 0; i < batch.count; i++) {
        rows[`${bucket} ${batch.key(i)}`] = batch.value(i).toString("hex");
      }
    }
  }
  await file.close();
  return rows;
}
