// The command line of `npm run sim`. It replays one seed and prints its event log, or runs many seeds
// and lists those that fail. The seed determines the whole run, so a failure reproduces on any
// machine with the same sources.

import { availableParallelism } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { runInPool, type SeedReport } from "./seed-pool.ts";
import { type Kind, simulations, sweepCases } from "./simulations.ts";
import { lastTestedSeed } from "./tested-seeds.ts";

const kinds = Object.keys(simulations) as Kind[];
/** The sweep has numbered cases instead of seeds. */
const seededKinds = kinds.filter((kind) => kind !== "sweep");

const usage = `Usage:
  npm run sim -- --seed N               run one seed and, if it fails, print the end of its event log
  npm run sim -- --seed N --full        run one seed and print its whole event log, including Raft messages
  npm run sim -- --seeds A..B           run seeds A to B
  npm run sim -- --hours H              run for H hours
  npm run sim -- --ci                   run a preset number of seeds of every simulation, for a change
  npm run sim -- --release              run a larger preset
  npm run sim -- --long                 run the largest preset, which includes the sweep
  npm run sim -- --member N             run seed N of the single-member power failure simulation
  npm run sim -- --model [--help]       explore every state of small clusters with the model checker

  --from N    the first seed of --hours or a preset (default: PORTAL_TEST_SEED, or else 1)
  --raft      simulate groups of bare Raft cores instead of whole clusters
  --repair    also damage the files of up to all members, or their logs with --raft
  --scheduler simulate the scheduler's agents and planners on an in-memory store
  --client    run the Node client, its recipes and the adapters against simulated members
  --view      judge what etcd's client notices while one member has a fault
  --slow      keep links, disks or processes slow, and require every call and repair to succeed
  --data      simulate an app with kept data, its deploys and its restores on a failing disk
  --sweep     inject each fault before each system call of the scripted --data scenarios. A seed
              is the number of one such case, and without seeds all cases run
  --only A,B  run these simulations of a preset, or divide --hours among them. "all" selects
              ${seededKinds.join(",")}
  --rest      with a preset, omit the first seeds, which npm run test:long runs
  --jobs J    number of parallel processes (default: one per core)
  --limit S   fail one of many seeds after S seconds, and continue with the next (default: 300)`;

interface Work {
  readonly kind: Kind;
  readonly from: number;
  readonly to: number;
  readonly maxDurationMs: number;
}

type Options = ReturnType<typeof readOptions>;

const print = (text: string): void => void process.stdout.write(`${text}\n`);

async function replaySeed(kind: Kind, seed: number, isFull: boolean): Promise<boolean> {
  const { violation, eventLog, counts } = await simulations[kind].run(seed, {
    recordsEvents: true,
  });
  const lines = eventLog.lines(isFull ? undefined : { count: 150, without: ["network"] });
  if (violation || isFull) print(lines.join("\n"));
  print(`${kind} seed ${seed}: ${JSON.stringify(counts)}`);
  if (violation) print(`${violation.property}: ${violation.text}`);
  print(violation ? "0 passed, 1 failed" : "1 passed, 0 failed");
  return violation === undefined;
}

/** Runs the seeds in child processes and prints a summary. Each failure is a command that replays it. */
async function runSeeds(
  work: Work,
  options: Options,
): Promise<{ passed: number; failures: string[] }> {
  const { kind, from, maxDurationMs } = work;
  const to = kind === "sweep" ? Math.min(work.to, (await sweepCases()).length) : work.to;
  const total: Record<string, number> = {};
  const failures: string[] = [];
  let passed = 0;
  const startedMs = performance.now();
  const elapsedMs = (): number => performance.now() - startedMs;
  function* seeds(): Generator<number> {
    for (let seed = from; seed <= to && elapsedMs() < maxDurationMs; seed++) yield seed;
  }
  const onReport = ({ seed, failure, counts }: SeedReport): void => {
    for (const [name, count] of Object.entries(counts)) total[name] = (total[name] ?? 0) + count;
    if (failure === undefined) passed++;
    else {
      failures.push(["npm run sim -- --seed", seed, ...simulations[kind].flags].join(" "));
      print(`FAIL ${failures.at(-1)}\n  ${failure}`);
    }
  };
  const printProgress = (): void => {
    const seeds = `${passed + failures.length} seeds from ${from}`;
    print(`${kind}: ${seeds} in ${Math.round(elapsedMs() / 1000)} s, ${failures.length} failed`);
  };
  const progress = setInterval(printProgress, 30_000);
  const command = [join(import.meta.dirname, "seed-process.js"), kind] as const;
  await runInPool(
    seeds(),
    { command, jobs: options.jobs, seedTimeoutMs: options.limitMs },
    onReport,
  );
  clearInterval(progress);
  printProgress();
  print(`  ${JSON.stringify(total)}`);
  return { passed, failures };
}

function readOptions() {
  const { values } = parseArgs({
    options: {
      seed: { type: "string" },
      seeds: { type: "string" },
      hours: { type: "string" },
      from: { type: "string" },
      jobs: { type: "string", default: String(availableParallelism()) },
      limit: { type: "string", default: "300" },
      only: { type: "string" },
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
  for (const name of ["seed", "from"] as const) checkInteger(`--${name}`, values[name]);
  const selectors = ["--seed", ...Object.values(simulations).flatMap(({ flags }) => flags)];
  const rival = selectors.find((flag) => values[flag.slice(2) as keyof typeof values]);
  if (values.only !== undefined && rival)
    throw new Error(`--only cannot be combined with ${rival}`);
  const from = values.from ?? checkInteger("PORTAL_TEST_SEED", process.env.PORTAL_TEST_SEED);
  return {
    ...values,
    from: Number(from ?? 1),
    jobs: readCount("--jobs", values.jobs, 1024),
    limitMs: 1000 * readCount("--limit", values.limit, 86_400),
    only: values.only === "all" ? seededKinds : values.only?.split(",").map(readKind),
  };
}

function readCount(name: string, text: string, max: number): number {
  if (/^[1-9]\d*$/.test(text) && Number(text) <= max) return Number(text);
  throw new Error(`${name} must be an integer from 1 to ${max}`);
}

function readKind(name: string): Kind {
  if (Object.hasOwn(simulations, name)) return name as Kind;
  throw new Error(`there is no simulation "${name}"`);
}

function checkInteger(name: string, text: string | undefined): string | undefined {
  // A loop over larger seeds would lose precision and never end.
  if (/^\d{1,15}$/.test(text ?? "0")) return text;
  throw new Error(`${name} must be a non-negative integer of at most 15 digits`);
}

async function main(): Promise<number> {
  let values: Options;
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
  const kind = kindOf(values);
  if (values.seed !== undefined)
    return (await replaySeed(kind, Number(values.seed), values.full)) ? 0 : 1;
  const parts = plan(kind, values);
  if (parts.length === 0) {
    print(`No seeds are selected.\n\n${usage}`);
    return 2;
  }
  let passed = 0;
  const failures: string[] = [];
  for (const part of parts) {
    const result = await runSeeds(part, values);
    passed += result.passed;
    failures.push(...result.failures);
  }
  if (failures.length > 0) print(["These commands replay the failures:", ...failures].join("\n  "));
  print(`${passed} passed, ${failures.length} failed`);
  return failures.length === 0 && passed > 0 ? 0 : 1;
}

function kindOf(values: Options): Kind {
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

function plan(kind: Kind, values: Options): Work[] {
  const endless = Number.MAX_SAFE_INTEGER;
  const preset = (["long", "release", "ci"] as const).find((name) => values[name]);
  if (preset !== undefined) {
    const workOf = (kind: Kind): Work => {
      const first = kind === "sweep" ? 1 : values.from;
      const from = first + (values.rest ? lastTestedSeed[kind] : 0);
      return {
        kind,
        from,
        to: first - 1 + simulations[kind].seeds[preset],
        maxDurationMs: endless,
      };
    };
    return (values.only ?? kinds).map(workOf).filter(({ from, to }) => from <= to);
  }
  const chosen = values.only ?? [kind];
  const range = /^(\d+)\.\.(\d+)$/.exec(values.seeds ?? "");
  if (range) {
    const [from, to] = [Number(range[1]), Number(range[2])];
    return chosen.map((kind) => ({ kind, from, to, maxDurationMs: endless }));
  }
  if (kind === "sweep" && values.seeds === undefined && values.hours === undefined)
    return [{ kind, from: 1, to: endless, maxDurationMs: endless }];
  const hours = Number(values.hours);
  if (!(hours > 0)) return [];
  const maxDurationMs = (hours * 3_600_000) / chosen.length;
  return chosen.map((kind) => ({ kind, from: values.from, to: endless, maxDurationMs }));
}

process.exitCode = await main();
