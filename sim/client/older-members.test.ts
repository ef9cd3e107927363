// Checks the client's writes during an upgrade, while its member or the leader takes no numbers.

import { expect, test } from "vitest";
import { ScriptedWorld } from "./scripted-world.ts";

test.each(["member", "leader"])(
  "a second write of a key does not hold up the other keys on a %s of 0.5.0",
  async (older) => {
    await using world = await ScriptedWorld.start();
    const [leader, follower] = world.machines;
    if (older === "member") world.network.isCurrent = () => false;
    else world.cluster.peers.screensWrites = (id) => id !== leader.memberId;
    const client = await world.connect("c", [follower]);
    const elapsedMs = async (keyOf: (at: number) => string) => {
      const { nowMs } = world.cluster.queue;
      const puts = Array.from({ length: 400 }, (_, at) => client.put(keyOf(at), "1"));
      const revisions = (await world.run(Promise.all(puts))).map(({ revision }) => revision);
      expect(revisions).toEqual(revisions.toSorted((one, other) => one - other));
      return world.cluster.queue.nowMs - nowMs;
    };
    const distinctMs = await elapsedMs((at) => `once/${at}`);
    expect(await elapsedMs((at) => `twice/${at >> 1}`)).toBeLessThan(5 * distinctMs);
  },
);
