// Damages the files of real cluster members, and observes the repair as clients and operators do.
// The simulator covers many more interleavings, and the interop suite `repair` covers mixed clusters.
import { cpSync, readdirSync, renameSync, rmSync, truncateSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { downloadFolderName } from "../../dist/src/store/member/snapshot/database-download.js";
import { checkHistory } from "../support/check-history.mjs";
import { startCluster } from "../support/cluster.mjs";
import { endOfWal, flipBit, spotIn, zeroWalTail } from "../support/damage.mjs";
import { byLength, isLong } from "../support/length.ts";
import { RecordedLoad } from "../support/recorded-load.mjs";
import {
  assertWhole,
  fill,
  flush,
  loseSharedWrites,
  readRepairs,
  revealDamage,
  runPortal,
} from "../support/repair.mjs";
import { Seeded } from "../support/seeded.mjs";
import { measureStretch } from "../support/stretch.ts";

const random = new Seeded(1);
const stretch = measureStretch();
const electionMs = 1_000 * stretch;

test.runIf(isLong)(
  "a leader under load repairs a flipped bit without a restart or a wrong answer",
  async () => {
    const cluster = await start();
    const members = () => cluster.members;
    const load = new RecordedLoad({
      members,
      random,
      clients: 4,
      pauseMs: 10,
      maxValueBytes: 9_000,
    });
    onTestFinished(() => load.stop());
    await expect.poll(() => load.acknowledgedWrites).toBeGreaterThan(100);
    const leader = await cluster.leader();
    await damageTable(leader);
    // A client's read can reach the damaged block before the scrub does.
    await revealDamage(leader);

    await expect
      .poll(() => readRepairs(leader), { interval: 100 })
      .toMatchObject({ damages: [], repaired: { database: 1 } });
    const writes = load.acknowledgedWrites;
    await expect.poll(() => load.acknowledgedWrites).toBeGreaterThan(writes + 20);
    expect((await checkHistory(cluster, await load.stop())).problems).toEqual([]);
    await assertWhole(cluster);
    expect(await runPortal(leader, "cluster", "health")).toMatchObject({ status: 0 });
  },
);

test("a member that is killed during a repair completes it after its restart", async () => {
  const cluster = await start();
  const victim = await cluster.follower();
  const written = await fill(victim, 70, 100_000);
  await damageTable(victim);
  // The download of 7 MB then takes 14 s. A link that loses data would not delay it, because it resumes.
  for (const name of cluster.names)
    cluster.network.setRule(name, victim.name, { bytesPerSecond: 500_000 });
  expect(await runPortal(victim, "endpoint", "scrub")).toMatchObject({
    status: 1,
    output: expect.stringMatching(/damaged/),
  });
  await expect
    .poll(async () => (await readRepairs(victim)).damages[0].doneBytes, { interval: 100 })
    .toBeGreaterThan(0);
  await victim.kill();
  expect(readdirSync(join(victim.dataDir, "member"))).toContain(downloadFolderName);
  cluster.network.heal();
  await victim.start();
  await assertWhole(cluster, written);
});

test.runIf(isLong)(
  "with --auto-repair=false, a damaged member stops and names the file",
  async () => {
    const cluster = await start(["--auto-repair=false"]);
    const [first, second] = cluster.members;
    await fill(first, 20);
    const table = await damageTable(first);
    await revealDamage(first);
    await expect
      .poll(() => first.lastExit)
      .toMatchObject({ status: 1, output: expect.stringContaining(table) });

    await second.kill();
    const { path, offset } = endOfWal(second.dataDir);
    flipBit({ path, offset: offset >> 1 });
    await expect(second.start()).rejects.toThrow(/\.wal.* damaged at byte \d+/);
  },
);

/** Each loss receives the data directory and an earlier copy of it. */
const losses = [
  ["a zeroed WAL tail", (dataDir) => zeroWalTail(dataDir, 8)],
  ["an old copy of its directory", (dataDir, copy) => putBack(dataDir, copy, ".")],
  [
    "a wiped directory and --rejoin",
    (dataDir) => rmSync(dataDir, { recursive: true }),
    ["--rejoin"],
  ],
  ["a truncated WAL", (dataDir) => truncateWal(dataDir, 4_000)],
  ["a missing WAL", (dataDir) => rmSync(join(dataDir, "member/wal"), { recursive: true })],
  ["an outdated WAL", (dataDir, copy) => putBack(dataDir, copy, "member/wal")],
];

for (const [name, lose, args] of losses.slice(
  0,
  byLength({ short: 1, full: 2, long: losses.length }),
)) {
  test(`a member with ${name} waits for the other holder of its writes`, async () => {
    const cluster = await start();
    const victim = await cluster.follower();
    const copy = `${victim.dataDir}.copy`;
    await flush(victim);
    victim.pause();
    cpSync(victim.dataDir, copy, { recursive: true });
    victim.resume();
    const damage = () => lose(victim.dataDir, copy);
    await loseSharedWrites(cluster, { victim, damage, args, electionMs });
  });
}

async function start(args = []) {
  const timing = [`--heartbeat-interval=${electionMs / 10}`, `--election-timeout=${electionMs}`];
  const cluster = await startCluster({
    kinds: ["portal", "portal", "portal"],
    // Without flushes, no compaction removes the damage, and recent writes are only in the WAL.
    args: ["--backend-batch-interval=1h", ...timing, ...args],
  });
  onTestFinished(() => cluster.stop());
  return cluster;
}

async function damageTable(member) {
  await flush(member);
  const spot = spotIn.table(member.dataDir, random);
  flipBit(spot);
  return spot.path;
}

function truncateWal(dataDir, lostBytes) {
  const { path, offset } = endOfWal(dataDir);
  truncateSync(path, offset - lostBytes);
}

function putBack(dataDir, copy, part) {
  rmSync(join(dataDir, part), { recursive: true });
  renameSync(join(copy, part), join(dataDir, part));
}
