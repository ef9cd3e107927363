// Runs applications with etcd's Go client (go/etcd/clientview) against three members on loop disks,
// while one fault lasts. The tests in this directory and the benchmark share it.
import { spawn } from "node:child_process";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import { startCluster } from "../../support/cluster.mjs";
import { until } from "../../support/until.mjs";
import { binary } from "../binaries.mjs";
import { createObjects } from "./faults.mjs";

/** Each application has one call in flight, one watch and one lease. */
export const applicationCount = 6;

/** The client renews after a third of the TTL, so this is the shortest that allows for a wait of 3 s. */
const leaseTtlMs = 6_000;
/** This is longer than the TTL, and than the 7 s after which a member fails a call. */
const faultMs = 8_000;
const callTimeoutMs = 10_000;
const warmUpCalls = 200;

/**
 * Resolves to the applications' report on one of `faults`. `command` starts a member and defaults to
 * Portal's, `args` are further flags, and `stretch` multiplies the durations above.
 */
export async function observeFault(fault, { command, args = [], stretch = 1 }) {
  const cluster = await startCluster({
    kinds: ["portal", "portal", "portal"],
    portalCommand: command,
    args,
    hasLoopDisks: true,
    hasProxies: fault.needsProxies === true,
  });
  const ended = new AbortController();
  let applications;
  try {
    if (fault.isFlood) await createObjects(await cluster.leader());
    applications = startApplications(cluster.endpoints, stretch);
    await until("the first calls", async () => (await applications.report()).calls >= warmUpCalls);
    const [leader, follower] = [await cluster.leader(), await cluster.follower()];
    const observe = async () => {
      await sleep(faultMs * stretch);
      return applications.finish().finally(() => ended.abort());
    };
    const scene = { cluster, leader, follower, signal: ended.signal };
    const [report] = await Promise.all([observe(), fault.inject(scene)]);
    return report;
  } finally {
    ended.abort();
    applications?.kill();
    await cluster.stop();
  }
}

function startApplications(endpoints, stretch) {
  const flags = [`-ttl=${leaseTtlMs * stretch}ms`, `-timeout=${callTimeoutMs * stretch}ms`];
  const child = spawn(binary("clientview"), [...flags, ...endpoints], {
    stdio: ["pipe", "pipe", "inherit"],
  });
  child.stdin.on("error", () => {}); // `nextReport` reports an early exit.
  const lines = createInterface(child.stdout)[Symbol.asyncIterator]();
  const nextReport = async () => {
    const { value, done } = await lines.next();
    if (done) throw new Error("clientview exited without a report");
    return JSON.parse(value);
  };
  return {
    report() {
      child.stdin.write("\n");
      return nextReport();
    },
    finish() {
      child.stdin.end();
      return nextReport();
    },
    kill: () => child.kill(),
  };
}
