// Checks what a cluster with a healthy quorum promises to a client that has all endpoints.
import { setTimeout as sleep } from "node:timers/promises";
import { expect } from "vitest";
import { prepareLoopDisks } from "../../support/loop-disk.mjs";
import { electionFlags, measureStretch } from "../../support/stretch.ts";
import { faults } from "./faults.mjs";
import { applicationCount, observeFault } from "./observe-fault.mjs";

const maxWaitMs = 3_000;
/** This is the request timeout of 7 s, and the time that a member takes to notice it. */
const maxStrandedMs = 8_000;

/** `slack` multiplies the permitted wait, the TTL and the length of the fault. */
export async function expectUnnoticed(name, { skip }, slack = 1) {
  const skipReason = prepareLoopDisks();
  skip(skipReason !== undefined, skipReason);
  const [fault, slowdown] = [faults[name], measureStretch()];
  const stretch = slack * slowdown;
  const report = await observeFault(fault.strandsWrites ? withWriter(fault) : fault, {
    args: electionFlags(slowdown),
    stretch,
  });
  const details = JSON.stringify(report);
  expect(report, details).toMatchObject({ lostLeases: 0, eventsOutOfOrder: 0 });
  expect(report.failedCalls, details).toBeLessThanOrEqual(fault.losesCalls ? applicationCount : 0);
  const maxCallMs = fault.strandsWrites ? maxStrandedMs : maxWaitMs;
  expect(report.slowestCallMs, details).toBeLessThanOrEqual(maxCallMs * stretch);
  expect(report.slowestOtherMs, details).toBeLessThanOrEqual(maxWaitMs * stretch);
  expect(report.longestSilenceMs, details).toBeLessThanOrEqual(maxWaitMs * stretch);
}

/** Adds a writer on a healthy member, so that the watches get events even if all applications wait. */
function withWriter(fault) {
  const inject = async (scene) => {
    const { cluster, leader, follower, signal } = scene;
    const { client } = cluster.members.find((member) => member !== leader && member !== follower);
    await fault.inject(scene);
    while (!signal.aborted) {
      // Failures show as a silence of the watches.
      client.call("put", { key: Buffer.from("applications/writer") }).catch(() => {});
      await sleep(100);
    }
  };
  return { ...fault, inject };
}
