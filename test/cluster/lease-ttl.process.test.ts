// Repeatedly kills the leader of a real cluster. A lease's remaining TTL must not be reset, and a
// renewal must not be lost.
import { expect, test } from "vitest";
import { startCluster } from "../support/cluster.mjs";
import { isLong } from "../support/length.ts";
import { electionFlags } from "../support/stretch.ts";
import { retry } from "../support/until.mjs";

const TTL = 3600;

test.each(isLong ? [1, 3] : [3])(
  "leases keep their remaining TTL when the leader of a %i-member cluster is killed",
  async (length) => {
    const kinds = Array.from({ length }, () => "portal" as const);
    const cluster = await startCluster({ kinds, hasProxies: false, args: electionFlags() });
    const remainingTtl = (ID: bigint) =>
      retry(
        async () =>
          (await (await cluster.leader()).client.call<{ TTL: number }>("leaseTimeToLive", { ID }))
            .TTL,
      );
    try {
      const { client } = await cluster.leader();
      for (const ID of [1n, 2n]) await client.call("leaseGrant", { ID, TTL });
      await expect.poll(() => remainingTtl(1n), { interval: 500 }).toBeLessThan(TTL - 2);
      const renewedMs = performance.now();
      const renewals = client.open("leaseKeepAlive");
      renewals.send({ ID: 2n });
      await renewals.next();
      renewals.cancel();
      for (let round = 0; round < 2; round++) {
        const leader = await cluster.leader();
        await leader.kill();
        await leader.start();
        expect(await remainingTtl(1n)).toBeLessThan(TTL - 1);
        const left = await remainingTtl(2n);
        expect(left + 1).toBeGreaterThan(TTL - (performance.now() - renewedMs) / 1000);
      }
    } finally {
      await cluster.stop();
    }
  },
);
