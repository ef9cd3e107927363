// Damages one member of a cluster whose other two members run etcd or Portal 0.2.0. Repairing a log
// needs nothing new from those peers. They cannot send a database for a repair, however.
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { rmSync } from "node:fs";
import { join } from "node:path";
import { buildCommit } from "../../tools/build-commit.mjs";
import { root } from "../../tools/support.mjs";
import { createChecks } from "../support/checks.mjs";
import { startCluster } from "../support/cluster.mjs";
import { flipBit, spotIn, zeroWalTail } from "../support/damage.mjs";
import {
  assertWhole,
  fill,
  flush,
  loseSharedWrites,
  readRepairs,
  revealDamage,
} from "../support/repair.mjs";
import { Seeded } from "../support/seeded.mjs";
import { retry } from "../support/until.mjs";
import { binary } from "./binaries.mjs";

const release = "5b1fbb6f2a9586fa1254bebfaa0c1078edd728d6";
const electionMs = 500;
const checks = createChecks("repair");
const losses = {
  "a torn tail": { damage: ({ dataDir }) => zeroWalTail(dataDir, 8) },
  "a wiped directory and --rejoin": {
    damage: ({ dataDir }) => rmSync(dataDir, { recursive: true }),
    args: ["--rejoin"],
  },
};

await checkBeside("etcd", { etcdBinary: binary("etcd") });
if (spawnSync("git", ["cat-file", "-e", release], { cwd: root }).status === 0) {
  const releasedCommand = [join(buildCommit(release), "bin/portal"), "server"];
  await checkBeside("released", { releasedCommand });
} else {
  checks.skip("beside released members", "the git history does not contain the release");
}
checks.finish();

async function checkBeside(kind, options) {
  const check = async (name, body) => {
    const cluster = await startCluster({
      kinds: ["portal", kind, kind],
      args: [`--heartbeat-interval=${electionMs / 10}`, `--election-timeout=${electionMs}`],
      ...options,
    });
    await checks.check(
      `beside ${kind} members, ${name}`,
      () => body(cluster, ...cluster.members),
      180_000,
    );
    await cluster.stop();
  };
  for (const [name, loss] of Object.entries(losses)) {
    await check(`a member with ${name} recovers under a running leader`, (cluster) =>
      recoverUnderLeader(cluster, loss),
    );
    await check(`a member with ${name} waits for the other holder`, (cluster, victim) =>
      loseSharedWrites(cluster, { victim, electionMs, ...loss }),
    );
  }
  await check(
    "a member with a damaged database keeps serving and says why",
    serveWithoutCapablePeer,
  );
}

/** The leader remembers acknowledgements of entries that the victim no longer has. */
async function recoverUnderLeader(cluster, { damage, args }) {
  const [victim, peer] = cluster.members;
  await retry(async () =>
    (await cluster.leader()).client.call("moveLeader", { targetID: peer.id }),
  );
  const written = await fill(victim, 20);
  await victim.kill();
  damage(victim);
  await victim.start({ args });
  await assertWhole(cluster, written);
}

async function serveWithoutCapablePeer(_cluster, victim, peer) {
  await fill(victim, 20);
  await flush(victim);
  const spot = spotIn.table(victim.dataDir, new Seeded(1));
  flipBit(spot);
  await revealDamage(victim);
  await retry(async () => {
    const [{ finding, activity }] = (await readRepairs(victim)).damages;
    assert.ok(finding.includes(spot.path), finding);
    assert.match(activity, /runs etcd or another release of Portal.*cannot rebuild.*--rejoin/);
  });
  const put = { key: Buffer.from("sound"), value: Buffer.from("value") };
  await victim.client.call("put", put);
  assert.equal((await victim.client.call("range", { key: put.key })).kvs.length, 1);
  await fill(peer, 1);
}
