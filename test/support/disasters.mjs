// Fault injection for a cluster of real processes. Each disaster takes the cluster, a seeded random
// number generator and a duration, and restores the cluster before it resolves. Disasters that
// target the leader first wait for one to be elected.
import { setTimeout as sleep } from "node:timers/promises";

const crashFailpoints = [
  "raftBeforeSave",
  "raftAfterSave",
  "walBeforeSync",
  "walAfterSync",
  "raftBeforeLeaderSend",
  "raftBeforeFollowerSend",
  "beforeStartDBTxn",
  "beforeCommit",
  "afterCommit",
  "beforeWritebackBuf",
  "afterWritebackBuf",
  "commitBeforePreCommitHook",
  "commitAfterPreCommitHook",
];

export const disasters = {
  async killLeader(cluster, _random, durationMs) {
    await killFor([await cluster.leader()], durationMs);
  },
  async killFollower(cluster, _random, durationMs) {
    await killFor([await cluster.follower()], durationMs);
  },
  async killMajority(cluster, random, durationMs) {
    const count = Math.floor(cluster.members.length / 2) + 1;
    await killFor(random.shuffled(cluster.members).slice(0, count), durationMs);
  },
  async killAll(cluster) {
    await killFor(cluster.members, 0);
  },
  async stopLeaderGracefully(cluster) {
    const leader = await cluster.leader();
    await leader.terminate();
    await leader.start();
  },
  async pauseLeader(cluster, _random, durationMs) {
    await pauseFor([await cluster.leader()], durationMs);
  },
  async pauseFollower(cluster, _random, durationMs) {
    await pauseFor([await cluster.follower()], durationMs);
  },
  async pauseAll(cluster, _random, durationMs) {
    await pauseFor(cluster.members, durationMs);
  },
  /**
   * Delays every WAL sync by 20 to 120 ms. An etcd leader has no failpoints and is stalled instead.
   */
  async slowDiskOfLeader(cluster, random, durationMs) {
    const leader = await cluster.leader();
    if (!leader.hasFailpoints) return disasters.stallLeader(cluster, random, durationMs);
    await leader.setFailpoint("walBeforeSync", `sleep("${random.between(20, 120)}ms")`);
    await sleep(durationMs);
    await leader.setFailpoint("walBeforeSync", "off");
  },
  async slowDiskOfFollower(cluster, random, durationMs) {
    const follower = await cluster.follower();
    if (!follower.hasFailpoints) return pauseFor([follower], durationMs);
    await follower.setFailpoint("walAfterSync", `sleep("${random.between(50, 400)}ms")`);
    await sleep(durationMs);
    await follower.setFailpoint("walAfterSync", "off");
  },
  /** Crashes a random member at a random failpoint in its write, send or flush path. */
  async crashAtFailpoint(cluster, random, durationMs) {
    const member = random.pick(cluster.members);
    if (!member.hasFailpoints) return killFor([member], durationMs);
    await member.setFailpoint(random.pick(crashFailpoints), "panic");
    const end = performance.now() + durationMs * 2;
    while (member.isRunning && performance.now() < end) await sleep(10);
    // The member may not have reached the failpoint in time, so kill it in any case.
    await killFor([member], 0);
  },
  /** Pauses the leader repeatedly, for 20 to 150 ms each time. */
  async stallLeader(cluster, random, durationMs) {
    const leader = await cluster.leader();
    const end = performance.now() + durationMs;
    while (performance.now() < end) {
      leader.pause();
      await sleep(random.between(20, 150));
      leader.resume();
      await sleep(random.between(5, 60));
    }
  },
  async partitionLeader(cluster, random, durationMs) {
    const leader = await cluster.leader();
    const others = cluster.names.filter((name) => name !== leader.name);
    cluster.network.partition([[leader.name], others], random.pick(["hold", "drop", "cut"]));
    await healAfter(cluster, durationMs);
  },
  async partitionMinority(cluster, random, durationMs) {
    const names = random.shuffled(cluster.names);
    const size = Math.floor((names.length - 1) / 2);
    const mode = random.pick(["hold", "drop", "cut"]);
    cluster.network.partition([names.slice(0, size), names.slice(size)], mode);
    await healAfter(cluster, durationMs);
  },
  /** Blocks either all messages to the leader or all messages from it. */
  async oneWayAtLeader(cluster, random, durationMs) {
    const leader = await cluster.leader();
    const blocksInbound = random.chance(0.5);
    const mode = random.pick(["hold", "drop"]);
    for (const name of cluster.names) {
      if (name === leader.name) continue;
      if (blocksInbound) cluster.network.setRule(name, leader.name, { mode });
      else cluster.network.setRule(leader.name, name, { mode });
    }
    await healAfter(cluster, durationMs);
  },
  /** Arranges the members in a ring, in which each can reach only its neighbours. */
  async ring(cluster, random, durationMs) {
    const names = random.shuffled(cluster.names);
    for (const [index, a] of names.entries()) {
      for (const [other, b] of names.entries()) {
        const distance = Math.abs(index - other);
        const isNear = distance <= 1 || distance === names.length - 1;
        // A ring of three is fully connected, so cut the link between the first and the last.
        const isCut = names.length === 3 ? distance === 2 : !isNear;
        if (isCut) cluster.network.setRule(a, b, { mode: "cut" });
      }
    }
    await healAfter(cluster, durationMs);
  },
  async slowNetwork(cluster, random, durationMs) {
    for (const a of cluster.names) {
      for (const b of cluster.names) {
        if (a === b) continue;
        const rule = random.chance(0.3)
          ? { bytesPerSecond: 200_000 }
          : { delayMs: random.between(0, 60), jitterMs: random.between(0, 120) };
        cluster.network.setRule(a, b, rule);
      }
    }
    await healAfter(cluster, durationMs);
  },
  async moveLeader(cluster) {
    const leader = await cluster.leader();
    const target = cluster.members.find((member) => member !== leader);
    // A leadership transfer may time out, which is harmless.
    await leader.client
      .call("moveLeader", { targetID: target.id }, { timeoutMs: 10_000 })
      .catch(() => {});
  },
  async replaceMember(cluster, random) {
    const leader = await cluster.leader();
    const choice = random.chance(0.3) ? leader : await cluster.follower();
    await cluster.replace(choice);
  },
};

async function killFor(members, durationMs) {
  await Promise.all(members.map((member) => member.kill()));
  await sleep(durationMs);
  await Promise.all(members.map((member) => member.start({ wait: false })));
  await Promise.all(members.map((member) => member.waitUntilHealthy()));
}

async function pauseFor(members, durationMs) {
  for (const member of members) member.pause();
  await sleep(durationMs);
  for (const member of members) member.resume();
}

async function healAfter(cluster, durationMs) {
  await sleep(durationMs);
  cluster.network.heal();
}

/**
 * Runs the disasters in order, with a pause after each, and calls `onStep(name)` before each. An
 * error lists the disasters that have run so far.
 */
export async function injectDisasters(
  cluster,
  names,
  random,
  { durationMs = 1_500, calmMs, onStep },
) {
  const completed = [];
  for (const name of names) {
    completed.push(name);
    onStep?.(name);
    try {
      await disasters[name](cluster, random, durationMs);
      await cluster.waitUntilHealthy();
      await sleep(calmMs ?? 300);
    } catch (error) {
      throw new Error(`failed after the disasters ${completed.join(", ")}: ${error.stack}`, {
        cause: error,
      });
    }
  }
}
