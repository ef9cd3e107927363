// Tests that periodic maintenance reports the alarm proposals that fail.

import { expect, onTestFinished, test, vi } from "vitest";
import { createLogger } from "../../../base/log/logger.ts";
import { EtcdErrors, toStatusError } from "../../../wire/errors.ts";
import { noPeerClient } from "../../peer/no-peers.ts";
import { AlarmType } from "../apply/alarm-set.ts";
import { MemberWorld } from "../testing/member-world.ts";
import { PeriodicMaintenance, type PeriodicMaintenanceOptions } from "./periodic-maintenance.ts";

const disabled: PeriodicMaintenanceOptions = {
  autoCompaction: undefined,
  corruptCheckMs: 0,
  compactHashCheckMs: 0,
  autoDisarm: false,
  requestTimeoutMs: 7000,
};

/** Starts maintenance on a member whose proposals time out and whose peers are ahead of it. */
async function startMaintenance(options: Partial<PeriodicMaintenanceOptions>) {
  const world = new MemberWorld();
  const replica = await world.open();
  const lines: unknown[] = [];
  const write = (line: string) => void lines.push(JSON.parse(line));
  const log = createLogger({ level: "warn", format: "json", write, now: () => 0 });
  const hashKv = async () => ({
    hash: 1,
    hashRevision: 1,
    compactRevision: -1,
    currentRevision: 1000,
  });
  const peerClient = { ...noPeerClient, hashKv, downgradeEnabled: async () => false };
  const propose = vi.spyOn(replica, "proposeAsync");
  propose.mockRejectedValue(toStatusError(EtcdErrors.timeout));
  const dependencies = { replica, clock: world.clock, log, peerClient };
  const maintenance = new PeriodicMaintenance({ ...disabled, ...options }, dependencies);
  maintenance.start();
  onTestFinished(() => {
    maintenance.stop();
    return world.crash();
  });
  return { world, replica, lines, propose };
}

test("logs an error when the CORRUPT alarm cannot be raised, and retries", async () => {
  const { world, replica, lines, propose } = await startMaintenance({ corruptCheckMs: 1000 });
  vi.spyOn(replica, "members").mockReturnValue([
    { ID: 0xabn, name: "peer", peerURLs: ["http://peer.test"], clientURLs: [], isLearner: false },
  ]);
  await world.pass(1500);
  expect(lines).toContainEqual(
    expect.objectContaining({
      level: "error",
      msg: "failed to raise the CORRUPT alarm; the cluster may still accept writes",
      "member-id": "ab",
      error: EtcdErrors.timeout.message,
    }),
  );
  await world.pass(1000);
  expect(propose).toHaveBeenCalledTimes(2);
});

test("logs a warning when the NOSPACE alarm cannot be disarmed, and retries", async () => {
  const { world, replica, lines, propose } = await startMaintenance({ autoDisarm: true });
  const alarm = { memberId: replica.memberId, type: AlarmType.noSpace };
  vi.spyOn(replica, "alarms").mockReturnValue([alarm]);
  await world.pass(1500);
  expect(lines).toEqual([
    expect.objectContaining({
      level: "warn",
      msg: "failed to disarm the NOSPACE alarm; it will be retried",
      error: EtcdErrors.timeout.message,
    }),
  ]);
  await world.pass(1000);
  expect(propose).toHaveBeenCalledTimes(2);
});
