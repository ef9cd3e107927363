// Runs a cluster that stays slow, deterministically from a seed. The other simulations demand progress
// only after their faults have ended, so they cannot see a timeout that is always too short.

import { Random } from "../../src/base/random.ts";
import type { Violation } from "../checkers/history.ts";
import type { EventLog } from "../event-log.ts";
import type { Machine } from "../machine.ts";
import { procedures } from "./procedures.ts";
import { SlowCluster } from "./slow-cluster.ts";
import { slownesses } from "./slowness.ts";

export interface SlowSeedOptions {
  readonly recordsEvents?: boolean;
  readonly slowness?: keyof typeof slownesses;
  readonly procedure?: keyof typeof procedures;
  readonly severity?: number;
}

export interface SlowSeedResult {
  readonly violation: Violation | undefined;
  readonly eventLog: EventLog;
  readonly counts: Record<string, number>;
}

/** The sizes of the two tables are coprime, so consecutive seeds go through every pair. */
export async function runSlowSeed(
  seed: number,
  options: SlowSeedOptions = {},
): Promise<SlowSeedResult> {
  const random = new Random(seed);
  const {
    slowness = keyAt(slownesses, seed),
    procedure = keyAt(procedures, seed),
    severity = random.pick([0.4, 0.6, 0.8, 1, 1]),
  } = options;
  const cluster = new SlowCluster(slownesses[slowness], random, options.recordsEvents ?? false);
  cluster.turns.install();
  try {
    const follower = await slowDown(cluster, severity);
    await serve(cluster);
    const followers = cluster.founders.filter((one) => one !== cluster.leader);
    await procedures[procedure](cluster, follower ?? random.pick(followers));
    await serve(cluster);
    await finish(cluster);
  } catch (error) {
    if (!cluster.violation) throw error;
  } finally {
    for (const { life } of cluster.machines) life.end();
    cluster.turns.restore();
  }
  const { violation, eventLog, electionTimeoutMs } = cluster;
  const text = `${violation?.text} (${slowness} at ${severity}, ${procedure}, election timeout ${electionTimeoutMs} ms)`;
  return { violation: violation && { ...violation, text }, eventLog, counts: countsOf(cluster) };
}

/** Starts the cluster and its slowness. Resolves to the slow member if that is a single follower. */
async function slowDown(cluster: SlowCluster, severity: number): Promise<Machine | undefined> {
  const { slowness, random, machines, founders } = cluster;
  const { affects } = slowness;
  if (affects === "all" && random.chance(0.5)) {
    slowness.begin(cluster, machines, severity);
    await cluster.start(founders);
    return undefined;
  }
  await cluster.start(founders);
  await cluster.pass(random.between(1000, 2000));
  const isLeader = affects === "leader";
  const machine = random.pick(founders.filter((one) => (one === cluster.leader) === isLeader));
  cluster.eventLog.note("nemesis", () => `slows ${affects === "all" ? "all" : machine.name}`);
  slowness.begin(cluster, affects === "all" ? machines : [machine], severity);
  return affects === "follower" ? machine : undefined;
}

/** Waits until every program has made every kind of call, and one of them a burst of writes. */
async function serve(cluster: SlowCluster): Promise<void> {
  const goals = cluster.programs.map((program) => ({ program, turns: program.turns + 2 }));
  await cluster.pass(6 * cluster.electionTimeoutMs);
  const sender = cluster.random.pick(cluster.programs);
  await cluster.call("a burst", sender.machine, () => sender.burst());
  await cluster.until("a turn of every program", () =>
    goals.every(({ program, turns }) => program.turns >= turns),
  );
}

/** The watches get one request timeout to deliver the changes so far, while the writes continue. */
async function finish(cluster: SlowCluster): Promise<void> {
  const { lastRevision } = cluster.observer.state;
  await cluster.pass(cluster.options.requestTimeoutMs);
  cluster.stopPrograms(cluster.machines);
  await cluster.until("the last call", () => cluster.history.open === 0);
  cluster.checkHistory(lastRevision);
}

function countsOf({ history, observer, machines, queue }: SlowCluster): Record<string, number> {
  const sum = (count: (machine: Machine) => number) =>
    machines.reduce((total, machine) => total + count(machine), 0);
  return {
    calls: history.calls.length,
    terms: observer.elections.terms,
    snapshots: sum(({ replica }) => replica?.metrics.snapshotsInstalled.value ?? 0),
    repairs: sum(({ repairStatus: { repaired } }) => repaired.database + repaired.log),
    seconds: Math.round(queue.nowMs / 1000),
  };
}

function keyAt<Key extends string>(table: Record<Key, unknown>, at: number): Key {
  const keys = Object.keys(table) as Key[];
  return keys[at % keys.length] as Key;
}
