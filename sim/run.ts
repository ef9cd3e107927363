// The command line of `npm run sim`. It replays one seed and prints its event log, or runs many seeds
// and lists those that fail. The seed determines the whole run, so a failure reproduces on any
// machine with the same sources.

import { type ChildProcess, fork } from "node:child_process";
import { randomInt } from "node:crypto";
import { availableParallelism } from "node:os";
import { parseArgs } from "node:util";
import type { Violation } from "./checkers/history.ts";
import { runClientSeed } from "./client/client-world.ts";
import { runClientViewSeed } from "./client-view/client-view.ts";
import { runClusterSeed } from "./cluster.ts";
import {
  describeCase,
  listSweepCases,
  runDataSeed,
  runSweepCase,
  type SweepCase,
} from "./data/data-runs.ts";
import type { EventLog } from "./event-log.ts";
import { runRaftSeed } from "./raft/raft-world.ts";
import { runSchedulerSeed } from "./scheduler/scheduler-world.ts";
import { runSlowSeed } from "./slow/slow-world.ts";
import { lastTestedSeed } from "./tested-seeds.ts";

const usage = `Usage:
  npm run sim -- --seed N               run one seed and, if it fails, print the end of its event log
  npm run sim -- --seed N --full        run one seed and print its whole event log, including Raft messages
  npm run sim -- --seeds A..B           run seeds A to B
  npm run sim -- --hours H              run for H hours
  npm run sim -- --ci                   run the seeds for a change: 3,000 Raft groups, 256 clusters, 150 schedulers, 214 client runs, 200 apps
  npm run sim -- --release              run 5,000 Raft groups, 778 clusters, 600 schedulers, 820 client runs and 2,000 apps
  npm run sim -- --long                 run 12,000 Raft groups, 4,780 clusters, 2,000 schedulers, 4,600 client runs, 10,000 apps and the sweep
  npm run sim -- --member N             run seed N of the single-member power failure simulation
  npm run sim -- --model [--help]       explore every state of small clusters with the model checker

  --from N    the first seed of --hours, --ci, --release or --long. The default is PORTAL_TEST_SEED
              if that is set. Otherwise --release draws one, and the others start at 1
  --raft      simulate groups of bare Raft cores instead of whole clusters
  --repair    also damage the files of up to all members, or their logs with --raft
  --scheduler simulate the scheduler's agents and planners on an in-memory store
  --client    run the Node client, its recipes and the adapters against simulated members
  --view      judge what etcd's client notices while one member has a fault
  --slow      keep links, disks or processes slow, and require every call and repair to succeed
  --data      simulate an app with kept data, its deploys and its restores on a failing disk
  --sweep     inject each fault before each system call of the scripted --data scenarios. A seed
              is the number of one such case, and without seeds all cases run
  --rest      with --ci, --release or --long, omit the first seeds, which npm run test:long runs
  --jobs J    number of parallel processes (default: one per core)`;

const seedCounts = {
  ci: {
    raft: 2000,
    raftRepair: 1000,
    cluster: 150,
    repair: 80,
    scheduler: 150,
    client: 150,
    view: 64,
    slow: 26,
    data: 200,
    sweep: 0,
  },
  release: {
    raft: 3000,
    raftRepair: 2000,
    cluster: 400,
    repair: 300,
    scheduler: 600,
    client: 500,
    view: 320,
    slow: 78,
    data: 2000,
    sweep: 0,
  },
  long: {
    raft: 6000,
    raftRepair: 6000,
    cluster: 2000,
    repair: 2000,
    scheduler: 2000,
    client: 3000,
    view: 1600,
    slow: 780,
    data: 10_000,
    sweep: Number.MAX_SAFE_INTEGER,
  },
} as const;

interface SeedResult {
  readonly violation: Violation | undefined;
  readonly eventLog: EventLog;
  readonly counts: object;
}

/** The flags that select each kind of simulation. */
const kindFlags = {
  raft: " --raft",
  raftRepair: " --raft --repair",
  cluster: "",
  repair: " --repair",
  scheduler: " --scheduler",
  client: " --client",
  view: " --view",
  slow: " --slow",
  data: " --data",
  sweep: " --sweep",
} as const;

type Kind = keyof typeof kindFlags;

interface Work {
  readonly kind: Kind;
  readonly from: number;
  readonly to: number;
  readonly maxDurationMs: number;
}

/** The share of the work for one child process, which is every `jobs`-th seed. */
interface Job extends Work {
  readonly job: number;
  readonly jobs: number;
  readonly endsAtMs: number;
}

/** The result of one seed, as a child process reports it. */
interface SeedReport {
  readonly seed: number;
  readonly failure: string | undefined;
  readonly counts: object;
}

const print = (text: string): void => void process.stdout.write(`${text}\n`);

async function runSeed(kind: Kind, seed: number, recordsEvents: boolean): Promise<SeedResult> {
  switch (kind) {
    case "raft":
      return runRaftSeed(seed, { recordsEvents });
    case "raftRepair":
      return runRaftSeed(seed, { recordsEvents, losesLogs: true });
    case "repair":
      return await runClusterSeed(seed, { recordsEvents, repair: {} });
    case "scheduler":
      return await runSchedulerSeed(seed, { recordsEvents });
    case "client":
      return await runClientSeed(seed, { recordsEvents });
    case "view":
      return await runClientViewSeed(seed, { recordsEvents });
    case "slow":
      return await runSlowSeed(seed, { recordsEvents });
    case "data":
      return await runDataSeed(seed, { recordsEvents });
    case "sweep":
      return await runNumberedCase(seed, recordsEvents);
    case "cluster":
      return await runClusterSeed(seed, { recordsEvents });
  }
}

const sweep: { cases?: Promise<SweepCase[]> } = {};
const sweepCases = () => (sweep.cases ??= listSweepCases());

async function runNumberedCase(number: number, recordsEvents: boolean): Promise<SeedResult> {
  const chosen = (await sweepCases())[number - 1];
  if (!chosen) throw new Error(`the sweep has ${(await sweepCases()).length} cases`);
  const { violation, ...result } = await runSweepCase(chosen, { recordsEvents });
  const text = `${violation?.text} (${describeCase(chosen)})`;
  return { ...result, violation: violation && { ...violation, text } };
}

async function replaySeed(kind: Kind, seed: number, isFull: boolean): Promise<boolean> {
  const { violation, eventLog, counts } = await runSeed(kind, seed, true);
  const lines = eventLog.lines(isFull ? undefined : { count: 150, without: ["network"] });
  if (violation || isFull) print(lines.join("\n"));
  print(`${kind} seed ${seed}: ${JSON.stringify(counts)}`);
  if (violation) print(`${violation.property}: ${violation.text}`);
  print(violation ? "0 passed, 1 failed" : "1 passed, 0 failed");
  return violation === undefined;
}

/** Runs the seeds in `jobs` child processes and prints a summary. */
async function runSeeds(work: Work, jobs: number): Promise<{ passed: number; failed: number }> {
  const total: Record<string, number> = {};
  const counts = { passed: 0, failed: 0 };
  const startedMs = Date.now();
  let lastProgressMs = startedMs;
  const onReport = ({ seed, failure, counts: seen }: SeedReport): void => {
    for (const [name, count] of Object.entries(seen)) total[name] = (total[name] ?? 0) + count;
    if (failure === undefined) counts.passed++;
    else {
      counts.failed++;
      const flag = kindFlags[work.kind];
      print(
        `seed ${seed} failed. Replay it with: npm run sim -- --seed ${seed}${flag}\n  ${failure}`,
      );
    }
    if (Date.now() - lastProgressMs < 30_000) return;
    lastProgressMs = Date.now();
    const seconds = Math.round((lastProgressMs - startedMs) / 1000);
    print(`${seconds} s: ${counts.passed} passed, ${counts.failed} failed, up to seed ${seed}`);
  };
  const endsAtMs = startedMs + work.maxDurationMs;
  await Promise.all(
    Array.from({ length: jobs }, (_, job) => runJob({ ...work, job, jobs, endsAtMs }, onReport)),
  );
  const seconds = (Date.now() - startedMs) / 1000;
  const done = counts.passed + counts.failed;
  const perSeed = (1000 * seconds) / Math.max(1, done);
  const seeds = `${done} seeds from ${work.from}`;
  print(`${work.kind}: ${seeds}, ${seconds.toFixed(0)} s, ${perSeed.toFixed(1)} ms per seed`);
  print(`  ${JSON.stringify(total)}`);
  return counts;
}

function runJob(job: Job, onReport: (report: SeedReport) => void): Promise<void> {
  const child: ChildProcess = fork(process.argv[1] as string, ["--job", JSON.stringify(job)]);
  child.on("message", (report) => onReport(report as SeedReport));
  return new Promise((resolve, reject) => {
    child.on("exit", (status) => {
      if (status === 0) resolve();
      else reject(new Error(`a simulator process exited with status ${status}`));
    });
  });
}

async function doJob(text: string): Promise<void> {
  const { kind, from, to, endsAtMs, job, jobs }: Job = JSON.parse(text);
  let thrown: string | undefined;
  const onThrown = (error: unknown): undefined => {
    thrown ??= `exception: ${(error as Error).stack ?? error}`;
  };
  process.on("unhandledRejection", onThrown);
  const last = kind === "sweep" ? Math.min(to, (await sweepCases()).length) : to;
  for (let seed = from + job; seed <= last && Date.now() < endsAtMs; seed += jobs) {
    const { violation, counts = {} } = (await runSeed(kind, seed, false).catch(onThrown)) ?? {};
    const failure = violation ? `${violation.property}: ${violation.text.slice(0, 1000)}` : thrown;
    thrown = undefined;
    process.send?.({ seed, failure, counts } satisfies SeedReport);
  }
  process.disconnect();
}

function readOptions() {
  const { values } = parseArgs({
    options: {
      seed: { type: "string" },
      seeds: { type: "string" },
      hours: { type: "string" },
      from: { type: "string" },
      jobs: { type: "string", default: String(availableParallelism()) },
      job: { type: "string" },
      raft: { type: "boolean", default: false },
      scheduler: { type: "boolean", default: false },
      client: { type: "boolean", default: false },
      view: { type: "boolean", default: false },
      slow: { type: "boolean", default: false },
      data: { type: "boolean", default: false },
      sweep: { type: "boolean", default: false },
      repair: { type: "boolean", default: false },
      full: { type: "boolean", default: false },
      ci: { type: "boolean", default: false },
      release: { type: "boolean", default: false },
      rest: { type: "boolean", default: false },
      long: { type: "boolean", default: false },
      help: { type: "boolean", short: "h", default: false },
    },
  });
  for (const name of ["seed", "from", "jobs"] as const) checkInteger(`--${name}`, values[name]);
  const from = values.from ?? checkInteger("PORTAL_TEST_SEED", process.env.PORTAL_TEST_SEED);
  const defaultSeed = values.release ? randomInt(1, 2 ** 31) : 1;
  return { ...values, from: Number(from ?? defaultSeed) };
}

function checkInteger(name: string, text: string | undefined): string | undefined {
  // A loop over larger seeds would lose precision and never end.
  if (/^\d{1,15}$/.test(text ?? "0")) return text;
  throw new Error(`${name} must be a non-negative integer of at most 15 digits`);
}

async function main(): Promise<number> {
  let values: ReturnType<typeof readOptions>;
  try {
    values = readOptions();
  } catch (error) {
    print(`${(error as Error).message}\n\n${usage}`);
    return 2;
  }
  if (values.help) {
    print(usage);
    return 0;
  }
  if (values.job !== undefined) {
    await doJob(values.job);
    return 0;
  }
  const kind = kindOf(values);
  if (values.seed !== undefined)
    return (await replaySeed(kind, Number(values.seed), values.full)) ? 0 : 1;
  const parts = plan(kind, values);
  if (parts.length === 0) {
    print(usage);
    return 2;
  }
  if (presetOf(values))
    print(`The first seed is ${values.from}. Repeat with --from ${values.from}.`);
  let passed = 0;
  let failed = 0;
  for (const part of parts) {
    const counts = await runSeeds(part, Number(values.jobs));
    passed += counts.passed;
    failed += counts.failed;
  }
  print(`${passed} passed, ${failed} failed`);
  return failed === 0 && passed > 0 ? 0 : 1;
}

function kindOf(values: ReturnType<typeof readOptions>): Kind {
  const { raft, repair, scheduler, client, view, slow, data, sweep } = values;
  if (sweep) return "sweep";
  if (data) return "data";
  if (raft) return repair ? "raftRepair" : "raft";
  if (client) return "client";
  if (slow) return "slow";
  if (view) return "view";
  if (scheduler) return "scheduler";
  return repair ? "repair" : "cluster";
}

function presetOf(values: ReturnType<typeof readOptions>): keyof typeof seedCounts | undefined {
  return (["long", "release", "ci"] as const).find((name) => values[name]);
}

function plan(kind: Kind, values: ReturnType<typeof readOptions>): Work[] {
  const endless = Number.MAX_SAFE_INTEGER;
  const preset = presetOf(values);
  if (preset !== undefined) {
    const workOf = (kind: Kind): Work => {
      // The sweep has numbered cases instead of seeds.
      const first = kind === "sweep" ? 1 : values.from;
      const from = first + (values.rest ? lastTestedSeed[kind] : 0);
      return { kind, from, to: first - 1 + seedCounts[preset][kind], maxDurationMs: endless };
    };
    return (Object.keys(kindFlags) as Kind[]).map(workOf).filter(({ from, to }) => from <= to);
  }
  const range = /^(\d+)\.\.(\d+)$/.exec(values.seeds ?? "");
  if (range) {
    return [{ kind, from: Number(range[1]), to: Number(range[2]), maxDurationMs: endless }];
  }
  if (kind === "sweep" && values.seeds === undefined && values.hours === undefined)
    return [{ kind, from: 1, to: endless, maxDurationMs: endless }];
  const hours = Number(values.hours);
  if (!(hours > 0)) return [];
  return [{ kind, from: values.from, to: endless, maxDurationMs: hours * 3_600_000 }];
}

process.exitCode = await main();
