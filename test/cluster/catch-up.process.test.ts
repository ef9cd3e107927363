// Tests a member that rejoins while clients keep writing and the leader retains very little log.
// The leader must keep the entries that are written while the member installs a snapshot. Otherwise
// the member needs one snapshot after another and never serves.
import { randomBytes } from "node:crypto";
import { existsSync, readdirSync, statSync } from "node:fs";
import { readdir } from "node:fs/promises";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { isDeepStrictEqual } from "node:util";
import { expect, test } from "vitest";
import { type Member, type MemberStatus, startCluster } from "../support/cluster.mjs";
import { isLong } from "../support/length.ts";
import { steadyLeaderFlags } from "../support/stretch.ts";
import { retry } from "../support/until.mjs";

const writers = 8;
/** The writers still replace the retained log several times during one installation. */
const writePauseMs = 80;
/** One snapshot is enough, but a leader change on a slow machine can cause a second. */
const maxSnapshots = 2;

async function snapshotsSentBy({ endpoint }: Member): Promise<number> {
  const page = await (await fetch(`http://${endpoint}/metrics`)).text();
  const counts = page.matchAll(/^etcd_network_snapshot_send_success\{.*\} (\d+)$/gm);
  return [...counts].reduce((sum, [, count]) => sum + Number(count), 0);
}

test("a member catches up by snapshot although the log advances faster than it installs one", async () => {
  const cluster = await startCluster({
    kinds: ["portal", "portal", "portal"],
    hasProxies: false,
    args: ["--snapshot-count=10", "--snapshot-catchup-entries=5", ...steadyLeaderFlags],
    // Delay the installation, so that it finishes long after the leader has sent the snapshot.
    env: { GOFAIL_FAILPOINTS: 'raftBeforeSaveSnap=sleep("1s")' },
  });
  let isOver = false;
  let written = 0;
  try {
    const leader = await cluster.leader();
    const follower = await cluster.follower();
    const write = async (lane: number) => {
      while (!isOver) {
        await leader.client.call("put", { key: Buffer.from(`k${lane}`), value: Buffer.alloc(100) });
        written += 1;
        await sleep(writePauseMs);
      }
    };
    const load = Promise.all(Array.from({ length: writers }, (_, lane) => write(lane)));
    try {
      await follower.kill();
      const writtenBefore = written;
      await expect.poll(() => written).toBeGreaterThan(writtenBefore + 50);
      await follower.start();
    } finally {
      isOver = true;
      await load;
    }
    const sent = await snapshotsSentBy(leader);
    expect(sent).toBeGreaterThan(0);
    expect(sent).toBeLessThanOrEqual(maxSnapshots);
  } finally {
    await cluster.stop();
  }
});

test.runIf(isLong)(
  "a learner needs only one snapshot although the writes during the transfer exceed the leader's in-memory log",
  async () => {
    const cluster = await startCluster({
      kinds: ["portal"],
      args: [
        "--snapshot-catchup-entries=5",
        "--max-wals=1",
        "--unsafe-no-fsync",
        "--log-level=info",
        ...steadyLeaderFlags,
      ],
    });
    try {
      const leader = await cluster.leader();
      const key = Buffer.from("key");
      const put = (bytes: number) => leader.client.call("put", { key, value: randomBytes(bytes) });
      for (let i = 0; i < 20; i++) await put(10_000);
      const learner = await cluster.grow("portal", { isLearner: true, wait: false });
      // The slow link leaves ten seconds in which to pause the learner in the middle of the transfer.
      cluster.network.setRule(leader.name, learner.name, { bytesPerSecond: 20_000 });
      await expect.poll(() => leader.output).toContain("sending database snapshot");
      learner.pause();
      for (let i = 0; i < 100; i++) await put(1024 * 1024);
      cluster.network.heal();
      learner.resume();
      const { raftIndex } = await leader.client.call<MemberStatus>("status");
      const appliedIndex = async () => (await learner.tryStatus())?.raftAppliedIndex ?? 0;
      await expect.poll(appliedIndex).toBeGreaterThanOrEqual(raftIndex);
      expect(await snapshotsSentBy(leader)).toBe(1);
      const segments = async ({ dataDir }: Member) =>
        (await readdir(join(dataDir, "member", "wal"))).filter((name) => name.endsWith(".wal"));
      for (const member of [leader, learner])
        await expect.poll(() => segments(member)).toHaveLength(1);
    } finally {
      await cluster.stop();
    }
  },
);

test.runIf(isLong)(
  "a download resumes after a kill of either end and after a leader change",
  async () => {
    const resumed: number[] = [];
    const cluster = await startCluster({
      kinds: ["portal", "portal"],
      args: ["--snapshot-catchup-entries=5", "--log-level=info", ...steadyLeaderFlags],
      onLine(_, line) {
        if (line.includes("resumed-bytes")) resumed.push(JSON.parse(line)["resumed-bytes"]);
      },
    });
    try {
      const [leader, donor] = [await cluster.leader(), await cluster.follower()];
      for (let i = 0; i < 60; i++)
        await leader.client.call("put", { key: Buffer.from(`k${i}`), value: randomBytes(500_000) });
      for (const { client } of [leader, donor]) await client.call("defragment");
      const learner = await cluster.grow("portal", { isLearner: true, wait: false });
      // Every connection stalls early, so the download cannot finish before the last interruption.
      for (const { name } of [leader, donor])
        cluster.network.setRule(name, learner.name, { maxBytes: 3_000_000 });
      const part = join(learner.dataDir, "member", "fetched.part", "tables", "0");
      const partBytes = () =>
        readdirSync(part).reduce((sum, name) => sum + statSync(join(part, name)).size, 0);
      const restart = (member: Member) =>
        member.kill().then(() => member.start({ state: "existing", wait: false }));
      for (const interrupt of [
        () => leader.client.call("moveLeader", { targetID: donor.id }),
        () => restart(learner),
        () => restart(donor),
      ]) {
        const minBytes = (resumed.at(-1) ?? 0) + 500_000;
        await expect.poll(partBytes).toBeGreaterThan(minBytes);
        await interrupt();
        await expect.poll(() => resumed.at(-1)).toBeGreaterThan(minBytes);
      }
      cluster.network.heal();
      await expect.poll(() => existsSync(part)).toBe(false);
      const request = { key: Buffer.from("k59"), serializable: true };
      const read = async ({ client }: Member) =>
        (await client.call<{ kvs: unknown }>("range", request)).kvs;
      expect(isDeepStrictEqual(await retry(() => read(learner)), await read(leader))).toBe(true);
    } finally {
      await cluster.stop();
    }
  },
);
