// Checks an assumption of the cluster tests: a member answers as soon as `start()` resolves.
import { setTimeout as sleep } from "node:timers/promises";
import { expect, test } from "vitest";
import { startCluster } from "../support/cluster.mjs";
import { isLong } from "../support/length.ts";

const rounds = isLong ? 4 : 1;

test("a restarted member immediately answers the client that was created before the restart", async () => {
  const cluster = await startCluster({ kinds: ["portal"], hasProxies: false });
  try {
    const [member] = cluster.members;
    if (member === undefined) throw new Error("no member");
    for (let round = 0; round < rounds; round += 1) {
      await member.kill();
      let isOver = false;
      // Calls that fail while the member is down increase the client's reconnect backoff.
      const polling = (async () => {
        while (!isOver) {
          await member.tryStatus();
          await sleep(10); // Leave CPU time for the member that is starting.
        }
      })();
      await sleep(600);
      await member.start();
      const read = member.client.call("range", { key: Buffer.from("k") });
      isOver = true;
      await expect(read).resolves.toBeDefined();
      await polling;
    }
  } finally {
    await cluster.stop();
  }
});
