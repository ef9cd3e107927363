// Takes a cluster of Portal and one of etcd through a fault, each with the applications of all clients.
import { setTimeout as sleep } from "node:timers/promises";
import { startCluster } from "../../support/cluster.mjs";
import { retry } from "../../support/until.mjs";
import { binary } from "../binaries.mjs";
import { createObjects } from "../client-view/faults.mjs";
import { Application } from "./application.mjs";
import { clients, installClients } from "./clients.mjs";
import { faultMs } from "./faults.mjs";

/**
 * @typedef {import("./application.mjs").Report} Report
 * @typedef {import("./faults.mjs").Fault} Fault
 * @typedef {{ portal: Report, etcd: Report }} Pair
 * @typedef {Awaited<ReturnType<typeof prepare>>} Side
 */

/** After the fault, the calls in flight get this long to finish. The rest count as waiting. */
const drainMs = 3_000;

/**
 * Resolves to a pair of reports for each application.
 * @type {(fault: Fault) => Promise<Pair[]>}
 */
export async function observeBoth(fault) {
  // This blocks the event loop, so it must finish before the proxies start.
  installClients();
  // A flood uses all CPU time, so it would disturb the other cluster.
  const [portal, etcd] = fault.isFlood
    ? [...(await observeTogether(["portal"], fault)), ...(await observeTogether(["etcd"], fault))]
    : await observeTogether(["portal", "etcd"], fault);
  return portal.map((report, at) => ({ portal: report, etcd: etcd[at] }));
}

/** @type {(kinds: string[], fault: Fault) => Promise<Report[][]>} */
async function observeTogether(kinds, fault) {
  const cleanups = [];
  const defer = (cleanup) => cleanups.unshift(cleanup);
  try {
    const sides = await finishAll(kinds.map((kind) => prepare(kind, fault, defer)));
    return await finishAll(sides.map((side) => observe(side, fault)));
  } finally {
    for (const cleanup of cleanups) await cleanup();
  }
}

/**
 * Starts a cluster and the drivers, which takes much more CPU time than the workload.
 * @param {string} kind
 * @param {Fault} fault
 * @param {import("./clients.mjs").Defer} defer
 */
async function prepare(kind, fault, defer) {
  const cluster = await startCluster({
    kinds: [kind, kind, kind],
    etcdBinary: binary("etcd"),
    hasLoopDisks: true,
    hasProxies: fault.needsProxies === true,
  });
  defer(() => cluster.stop());
  const leader = await cluster.leader();
  const [follower, healthy] = cluster.members.filter((member) => member !== leader);
  const [faulty, third] = fault.role === "leader" ? [leader, follower] : [follower, leader];
  if (fault.isFlood) await createObjects(leader);
  const applications = [];
  // Starting all drivers at once would starve the members.
  for (const [client, { start, usages }] of Object.entries(clients)) {
    const driver = await start(defer, faulty.endpoint);
    const create = (usage, name) =>
      new Application({ client, usage, key: `client${applications.length}-${name}` }, driver);
    await create(usages[0], "warm-up").open([healthy.endpoint]);
    applications.push(...usages.map(create));
  }
  await cluster.network.identifyProcesses(cluster.members);
  const members = { faulty: [faulty], healthy: [healthy], all: [faulty, healthy, third] };
  return { cluster, leader, follower, healthy, members, applications };
}

/** @type {(side: Side, fault: Fault) => Promise<Report[]>} */
async function observe({ cluster, leader, follower, healthy, members, applications }, fault) {
  // The load of the start may have caused an election.
  const current = await cluster.leader();
  if (current !== leader) await current.client.call("moveLeader", { targetID: leader.id });
  // The leases start only now, so that the fault always begins before their next renewal.
  const endpointsOf = ({ report }) => members[report.usage.members].map(({ endpoint }) => endpoint);
  await finishAll(applications.map((it) => it.open(endpointsOf(it)))).catch((cause) => {
    const logs = cluster.members.map(({ name, output }) => `${name}: ${output.slice(-2_000)}`);
    throw new Error(`A client of ${leader.kind} failed before the fault:\n${logs.join("\n")}`, {
      cause,
    });
  });

  const ended = new AbortController();
  const scene = { cluster, leader, follower, signal: ended.signal };
  await fault.inject?.(scene);
  for (const application of applications) void application.run(ended.signal);
  await finishAll([fault.during?.(scene), sleep(faultMs).then(() => ended.abort())]);

  cluster.network.heal();
  await Promise.all(cluster.members.map(({ disk }) => disk.thaw()));
  const deadline = performance.now() + drainMs;
  while (applications.some((it) => it.callsInFlight > 0) && performance.now() < deadline)
    await sleep(50);
  const { leases } = await retry(() => healthy.client.call("leaseLeases", {}));
  return applications.map((it) => it.finish(leases.map(({ ID }) => ID)));
}

/**
 * Like `Promise.all`, but rejects only when all have settled, so that nothing starts after the cleanup.
 * @type {<T>(promises: Promise<T>[]) => Promise<T[]>}
 */
async function finishAll(promises) {
  await Promise.allSettled(promises);
  return Promise.all(promises);
}
