// Damages one member of a cluster whose other two members run etcd or Portal 0.2.0. Repairing a log
// needs nothing new from those peers. They cannot send a database for a repair, however.
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { rmSync } from "node:fs";
import { join } from "node:path";
import { beforeAll, describe, onTestFinished, test } from "vitest";
import { buildCommit } from "../../tools/build-commit.mjs";
import { root } from "../../tools/support.mjs";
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
const losses = {
  "a torn tail": { damage: ({ dataDir }) => zeroWalTail(dataDir, 8) },
  "a wiped directory and --rejoin": {
    damage: ({ dataDir }) => rmSync(dataDir, { recursive: true }),
    args: ["--rejoin"],
  },
};

const hasRelease = spawnSync("git", ["cat-file", "-e", release], { cwd: root }).status === 0;

describe("beside etcd members", () => {
  declareRepairTests("etcd", () => ({ etcdBinary: binary("etcd") }));
});

// A shallow clone does not contain the release.
describe.skipIf(!hasRelease)("beside released members", () => {
  declareRepairTests("released", () => ({
    releasedCommand: [join(buildCommit(release), "bin/portal"), "server"],
  }));
});

/** `buildPeers` returns the options of `startCluster` that name the program of the other members. */
function declareRepairTests(kind, buildPeers) {
  let peerOptions;
  beforeAll(() => {
    peerOptions = buildPeers();
  });
  const start = async () => {
    const cluster = await startCluster({
      kinds: ["portal", kind, kind],
      args: [`--heartbeat-interval=${electionMs / 10}`, `--election-timeout=${electionMs}`],
      ...peerOptions,
    });
    onTestFinished(() => cluster.stop());
    return cluster;
  };

  describe.each(Object.entries(losses))("a member with %s", (_, loss) => {
    test("recovers under a running leader", async () => {
      await recoverUnderLeader(await start(), loss);
    });

    test("waits for the other holder", async () => {
      const cluster = await start();
      await loseSharedWrites(cluster, { victim: cluster.members[0], electionMs, ...loss });
    });
  });

  test("a member with a damaged database keeps serving and says why", async () => {
    await serveWithoutCapablePeer(await start());
  });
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

async function serveWithoutCapablePeer({ members: [victim, peer] }) {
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
