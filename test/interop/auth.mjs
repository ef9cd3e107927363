// Checks Portal's authentication against a real etcd. First, both receive the same random calls and
// must return identical responses and error texts. Then both run in one cluster. All members must
// store the same users and roles, and accept each other's tokens under either leader. A member that
// was down must receive the auth state in a snapshot. Prints "N passed, N failed".
//
//     node test/interop/auth.mjs [--seed N] [--steps N] [--verbose]

import { execFile } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { systemDisk as disk } from "../../dist/src/io/disk/disk.js";
import { BboltFile } from "../../dist/src/store/storage/bbolt/bbolt-file.js";
import { createChecks } from "../support/checks.mjs";
import { startCluster } from "../support/cluster.mjs";
import { hasOverlookedOverlap } from "../support/etcd/commands.mjs";
import { connect } from "../support/etcd-client.mjs";
import { Seeded } from "../support/seeded.mjs";
import { startEtcd, startPortal } from "../support/servers.mjs";
import { retry } from "../support/until.mjs";
import { AuthSteps, outcomeOf } from "./auth/auth-steps.mjs";
import { binary } from "./binaries.mjs";

const checks = createChecks("auth");
const option = (name, otherwise) => {
  const at = process.argv.indexOf(`--${name}`);
  return at < 0 ? otherwise : Number(process.argv[at + 1]);
};
const seeds = option("seed") === undefined ? [1, 2, 3] : [option("seed")];
const steps = option("steps", 700);
/**
 * Uses the lowest bcrypt cost that both servers accept, because hashing speed is not under test.
 */
const args = ["--bcrypt-cost=4", "--auth-token-ttl=3600"];
const run = promisify(execFile);
const bytes = (text) => Buffer.from(text);
const folder = mkdtempSync(join(tmpdir(), "portal-auth-"));

try {
  for (const seed of seeds) {
    await checks.check(
      `returns the same responses as etcd to ${steps} calls with seed ${seed}`,
      () => compare(seed),
      300_000,
    );
  }
  await checkMixedCluster();
} finally {
  rmSync(folder, { recursive: true, force: true });
}
checks.finish();

async function compare(seed) {
  const random = new Seeded(seed);
  const servers = await Promise.all([
    startEtcd({ binary: binary("etcd"), args }),
    startPortal({ args }),
  ]);
  const clients = servers.map(({ endpoint }) => connect(endpoint));
  /** Pairs of an etcd token and a Portal token for the same user, oldest first. */
  const tokens = [];
  const source = new AuthSteps(random);
  const history = [];
  const send = async (step, pair) => {
    const [theirs, ours] = await Promise.all(
      clients.map((client, i) => outcomeOf(client, step, pair?.[i])),
    );
    history.push(`${pair ? pair.user : "nobody"} ${stepText(step)} -> ${theirs}`);
    if (theirs !== ours) {
      throw new Error(
        `step ${history.length}: Portal returned ${ours}\n${history.slice(-25).join("\n")}`,
      );
    }
    return theirs;
  };
  const authenticate = async ([name, request]) => {
    const outcome = await send([name, request]);
    if (!outcome.startsWith("ok")) return;
    const replies = await Promise.all(clients.map((client) => client.call(name, request)));
    tokens.push(
      Object.assign(
        replies.map(({ token }) => token),
        { user: request.name },
      ),
    );
  };
  const pickTokens = () => {
    const roll = random.next();
    if (roll < 0.05) return undefined;
    if (roll < 0.07) return Object.assign(["bad.1", "bad.1"], { user: "bad" });
    const roots = tokens.filter(({ user }) => user === "root");
    if (roll < 0.5) return roots.at(-1) ?? tokens.at(-1);
    return tokens.length > 0 ? random.pick(tokens.slice(-8)) : undefined;
  };
  try {
    for (const step of source.setupSteps()) await send(step);
    for (const name of ["root", "ada", "bob"])
      await authenticate(["authenticate", { name, password: "p" }]);
    for (let i = 0; i < steps; i++) {
      const step = source.next();
      if (step[0] === "txn" && hasOverlookedOverlap(step[1])) continue;
      if (step[0] === "authenticate") {
        await authenticate(step);
        continue;
      }
      const outcome = await send(step, pickTokens());
      // Status 16 (UNAUTHENTICATED) means that the tokens were invalidated, for example by
      // disabling authentication. Get new ones.
      if (!outcome.startsWith("16")) continue;
      for (const name of ["root", "ada", "bob"]) {
        await authenticate(["authenticate", { name, password: source.passwordOf(name) }]);
      }
    }
  } finally {
    for (const client of clients) client.close();
    await Promise.all(servers.map((server) => server.stop()));
  }
}

async function checkMixedCluster() {
  let cluster;
  await checks.check("one Portal and two etcd members form a cluster", async () => {
    cluster = await startCluster({
      kinds: ["portal", "etcd", "etcd"],
      etcdBinary: binary("etcd"),
      args: [...args, "--snapshot-count=100", "--snapshot-catchup-entries=50"],
    });
  });
  if (!cluster) return;
  const [ours, ...theirs] = cluster.members;
  const check = (name, body) => checks.check(name, body, 120_000);
  try {
    await check(
      "users and roles created through any member are identical on all members",
      async () => {
        const source = new AuthSteps(new Seeded(5));
        for (const [i, step] of source.setupSteps().entries()) {
          await cluster.members[i % 3].client.call(...step);
        }
        await signInAsRoot(cluster);
        await sameRows(cluster);
      },
    );
    await check("every member accepts tokens issued by the others", () =>
      tokensEverywhere(cluster),
    );
    for (const leader of [ours, theirs[0]]) {
      const leaderKind = leader === ours ? "Portal" : "etcd";
      await check(
        `with ${leaderKind} as leader, random calls leave all members in the same state`,
        async () => {
          await moveLeader(cluster, leader);
          await randomCalls(cluster, leader === ours ? 11 : 12);
          await signInAsRoot(cluster);
          await sameRows(cluster);
          await equalHashes(cluster);
        },
      );
      await check(`with ${leaderKind} as leader, a lease on root's keys expires`, () =>
        checkLeaseExpiry(cluster, leader),
      );
    }
    for (const [lagging, leader] of [
      [ours, theirs[0]],
      [theirs[0], ours],
    ]) {
      const [a, l] = [lagging, leader].map(({ kind }) => (kind === "etcd" ? "etcd" : "Portal"));
      await check(`${a} receives users and roles in a snapshot from ${l} after downtime`, () =>
        lagAndReturn(cluster, lagging, leader),
      );
    }
    await check("every member keeps its auth state across a restart", async () => {
      for (const member of cluster.members) {
        await member.kill();
        await member.start();
      }
      await signInAsRoot(cluster);
      await tokensEverywhere(cluster);
      await sameRows(cluster);
    });
  } finally {
    await cluster.stop();
  }
}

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
    await retry(() => client.call("authEnable").catch(ignoreAlreadyEnabled), 15_000);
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
      same(kvs.length, 1, `keys read at ${name} with the token of member ${i}`);
    }
  }
  // A user must have exactly the same permissions on every member.
  await addVisitor(cluster.members[0].client);
  for (const { client, name } of cluster.members) {
    const visitor = { name: "visitor", password: "p" };
    const { token } = await retry(() => client.call("authenticate", visitor), 5_000);
    await untilEtcdKnowsTokens(cluster);
    for (const other of cluster.members) {
      const put = (key) => outcomeOf(other.client, ["put", { key: bytes(key) }], token);
      const what = `a put at ${other.name} with ${name}'s token`;
      same(await put("a"), "7: etcdserver: permission denied", what);
      same((await put("visitor/1")).slice(0, 2), "ok", what);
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

async function moveLeader(cluster, target) {
  await signInAsRoot(cluster);
  const leader = await cluster.leader();
  if (leader === target) return;
  await retry(() =>
    leader.client.call("moveLeader", { targetID: target.id }, { timeoutMs: 10_000 }),
  );
  await retry(async () => same((await cluster.leader()).name, target.name, "the leader"));
}

async function equalHashes(cluster) {
  const hashes = await cluster.hashes();
  for (const hash of hashes) same(hash, hashes[0], "hash");
}

async function checkLeaseExpiry(cluster, leader) {
  await moveLeader(cluster, leader);
  const writer = cluster.members.find((member) => member !== leader);
  const { ID } = await writer.client.call("leaseGrant", { TTL: 2 });
  await writer.client.call("put", { key: bytes("q/root"), value: bytes("1"), lease: ID });
  await retry(async () => {
    const { kvs } = await leader.client.call("range", { key: bytes("q/root") });
    same(kvs.length, 0, "keys of the lease");
  }, 15_000);
}

/**
 * Kills `lagging`, adds a user and writes more entries than the log retains. Then restarts `lagging` and
 * checks its state.
 */
async function lagAndReturn(cluster, lagging, leader) {
  await moveLeader(cluster, leader);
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
  same(roles, [name], "roles");
  await sameRows(cluster);
  await equalHashes(cluster);
}

/** Checks that the auth buckets are byte-identical in the snapshots of all members. */
async function sameRows(cluster) {
  const rows = [];
  for (const [i, { client, endpoint }] of cluster.members.entries()) {
    await client.call("range", { key: bytes("x") });
    const path = join(folder, `member-${i}.db`);
    // Peer traffic passes through proxies in this process, so etcdctl must run asynchronously.
    const user = client.token === undefined ? [] : ["--user=root:p"];
    await run(binary("etcdctl"), [`--endpoints=${endpoint}`, "snapshot", "save", path, ...user]);
    rows.push(await authRowsOf(path));
  }
  for (const each of rows) same(each, rows[0], "rows");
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

function stepText([name, request]) {
  const plain = (_key, one) => {
    if (typeof one === "bigint") return `${one}n`;
    return one?.type === "Buffer" ? Buffer.from(one.data).toString("latin1") : one;
  };
  return `${name} ${JSON.stringify(request, plain)}`;
}

function same(found, expected, what) {
  const [a, b] = [JSON.stringify(found), JSON.stringify(expected)];
  if (a !== b) throw new Error(`${what}: ${a}, expected ${b}`);
}
