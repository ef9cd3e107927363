// Cuts the power of members on real file systems, which discards everything that was not synced.
// Unlike SIGKILL, this tests the syncs. `npm run soak:disks` makes many more cuts.
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, readFileSync } from "node:fs";
import { dirname } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { beforeEach, expect, onTestFinished, test } from "vitest";
import { checkHistory } from "../support/check-history.mjs";
import { startCluster } from "../support/cluster.mjs";
import { byLength, isLong } from "../support/length.ts";
import { cutPower, prepareLoopDisks } from "../support/loop-disk.mjs";
import { RecordedLoad } from "../support/recorded-load.mjs";
import { Seeded } from "../support/seeded.mjs";
import { electionFlags } from "../support/stretch.ts";

const seed = Number(process.env.PORTAL_TEST_SEED ?? 1);
const skipReason = prepareLoopDisks();
if (skipReason) console.warn(`The power cut tests are skipped: ${skipReason}.`);
beforeEach(({ skip }) => skip(skipReason !== undefined, skipReason));

test("the control, a member that does not sync, loses acknowledged writes", async () => {
  const problems = await cutSingleMember(["--unsafe-no-fsync"]);
  expect(problems).toContainEqual(expect.stringMatching(/^acknowledged write: .* is lost/));
});

const writePaths = ["--blocking-wal-writes=false", "--blocking-wal-writes=true"];

test.each(writePaths)("a single member with %s loses nothing", async (flag) => {
  expect(await cutSingleMember([flag])).toEqual([]);
});

/** The number of writes between two snapshots, by which the test measures its rounds. */
const snapshotCount = isLong ? 50 : 10;

test.each(isLong ? writePaths : writePaths.slice(0, 1))(
  "three members with %s lose nothing when all of them or the leader lose power",
  async (flag) => {
    const args = [
      flag,
      `--snapshot-count=${snapshotCount}`,
      `--snapshot-catchup-entries=${0.4 * snapshotCount}`,
      ...electionFlags(),
    ];
    const cluster = await start(3, args);
    const random = new Seeded(seed);
    const load = startLoad(cluster, isLong ? 4 : 100);
    for (let round = 0; round < byLength({ short: 1, full: 2, long: 30 }); round += 1) {
      await waitForWrites(load, random.between(snapshotCount, 4 * snapshotCount));
      const victims = round % 3 === 1 ? [await cluster.leader()] : cluster.members;
      await cutPower(victims);
      // A single victim misses so many entries that it needs a snapshot.
      if (victims.length === 1) await waitForWrites(load, 2 * snapshotCount);
      if (round % 3 > 0) {
        for (const member of victims) await member.start({ wait: false });
        await sleep(random.between(200, 1_000));
        await cutPower(victims);
      }
      await Promise.all(victims.map((member) => member.start()));
      load.switchKeys();
    }
    const { problems } = await checkHistory(cluster, await load.stop());
    expect(problems, `seed ${seed}`).toEqual([]);
    expect(new Set((await cluster.hashes()).map(({ hash }) => hash)).size).toBe(1);
  },
);

test("a test that is killed with a frozen disk leaves no mount, loop device or image", async () => {
  const program = `
    import { startCluster } from "${new URL("../support/cluster.mjs", import.meta.url)}";
    const { members: [{ disk }] } = await startCluster({ kinds: ["portal"], hasLoopDisks: true });
    await disk.freeze();
    console.log(disk.image);`;
  const child = spawn(process.execPath, ["--input-type=module", "--eval", program]);
  onTestFinished(() => child.kill("SIGKILL"));
  const root = dirname(String(await once(child.stdout, "data")));
  const findTraces = () => [
    readFileSync("/proc/self/mounts").includes(root),
    execFileSync("losetup", ["--list"]).includes(root),
    existsSync(root),
  ];
  expect(findTraces()).toEqual([true, true, true]);
  child.kill("SIGKILL");
  await expect.poll(findTraces).toEqual([false, false, false]);
});

async function cutSingleMember(args) {
  // Without a flush, the control keeps a database that it can open.
  const cluster = await start(1, ["--backend-batch-interval=1h", ...args]);
  const [member] = cluster.members;
  await member.disk.sync();
  const load = startLoad(cluster, 4);
  await waitForWrites(load, 50);
  await cutPower([member]);
  await load.stop();
  await member.start();
  return (await checkHistory(cluster, load.calls)).problems;
}

async function start(size, args) {
  const kinds = Array(size).fill("portal");
  const cluster = await startCluster({ kinds, args, hasLoopDisks: true, hasProxies: false });
  onTestFinished(() => cluster.stop());
  return cluster;
}

function startLoad({ members }, pauseMs) {
  const options = { random: new Seeded(seed), clients: 6, pauseMs, maxValueBytes: 100_000 };
  const load = new RecordedLoad({ members: () => members, ...options });
  onTestFinished(() => load.stop());
  return load;
}

async function waitForWrites(load, count) {
  const goal = load.acknowledgedWrites + count;
  await expect.poll(() => load.acknowledgedWrites).toBeGreaterThan(goal);
}
