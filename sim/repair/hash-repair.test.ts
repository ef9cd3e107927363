// Simulates the repair of a member whose data is readable but wrong, while members crash and the network
// is partitioned. The other runs cannot cover it, because their checkers forbid any divergence.

import { expect, it, onTestFinished } from "vitest";
import { Random } from "../../src/base/random.ts";
import { CommandField } from "../../src/store/member/apply/command-field.ts";
import { dump, putCommand } from "../../src/store/member/testing/member-world.ts";
import { AlarmRequest } from "../../src/wire/generated/rpc.ts";
import { byLength } from "../../test/support/length.ts";
import { ScriptedCluster } from "../scripted-cluster.ts";

const seeds = Array.from({ length: byLength({ short: 2, full: 20 }) }, (_, at) => at + 1);

it.each(seeds)(
  "repairs only the member that differs, and ends the alarm (seed %i)",
  async (seed) => {
    const random = new Random(seed);
    const cluster = new ScriptedCluster(random.pick([3, 3, 5]), seed, { flushDelayMs: 0 });
    onTestFinished(() => cluster.stop());
    const [leader, odd] = await cluster.start();
    const { machines, peers } = cluster;
    const change = (data: Uint8Array) =>
      Buffer.from(Buffer.from(data).toString("latin1").replace("right", "wrong"), "latin1");
    peers.filter = (message) => {
      if (message.to !== odd.memberId) return message;
      return {
        ...message,
        entries: message.entries.map((one) => ({ ...one, data: change(one.data) })),
      };
    };
    void leader.replica?.proposeAsync(...putCommand("key", "right"));
    await cluster.pass(1000);
    expect(odd.replica && dump(odd.replica)).toMatchObject([{ value: "wrong" }]);
    // The periodic check names a follower even if the leader is the member that differs.
    if (random.chance(0.5)) void leader.replica?.reconfigurer.moveLeader(odd.memberId);
    await cluster.pass(500);
    const memberID = random.pick([0n, ...machines.map(({ memberId }) => memberId)]);
    const alarm = AlarmRequest.encode({ action: 1, memberID, alarm: 2 }).finish();
    const raise = () =>
      cluster.leader?.replica?.proposeAsync(CommandField.alarm, alarm).catch(() => {});
    void raise();
    await cluster.pass(1000, () => leader.replica?.alarms().length === 1);

    for (let fault = 0; fault < 5; fault++) {
      await cluster.pass(random.pick([20, 200, 250, 1000]));
      const victim = random.pick([odd, ...machines]);
      if (random.chance(0.6)) victim.crash(random.chance(0.5));
      else for (const { name } of machines) peers.network.cut(victim.name, name);
      await cluster.pass(random.below(1500));
      peers.network.heal();
      victim.start();
    }

    const isWhole = () =>
      machines.every(
        ({ replica, repairStatus }) =>
          replica?.isReady && replica.alarms().length === 0 && repairStatus.damages.length === 0,
      );
    expect(await cluster.pass(120_000, isWhole)).toBe(true);
    // An alarm that names another member ends if the odd one is away. The next check raises it again.
    if (memberID !== odd.memberId && !odd.repairStatuses.some(({ found }) => found.hash > 0)) {
      void raise();
      await cluster.pass(1000, () => !isWhole());
      expect(await cluster.pass(120_000, isWhole)).toBe(true);
    }
    for (const machine of machines) {
      expect(machine.replica && dump(machine.replica)).toMatchObject([{ value: "right" }]);
      expect(machine.repairStatuses.some(({ found }) => found.hash > 0)).toBe(machine === odd);
    }
  },
);
