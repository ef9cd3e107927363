// `npm run test:search` looks for new faults for a given time. It is not a gate: it runs its parts in
// rounds on new seeds, continues after a failure, and ends with a list of the failures.
import { randomInt } from "node:crypto";
import { join } from "node:path";
import { requireNode, say } from "../support.mjs";
import { readCommandLine, readInteger, resultsFolder, uniqueName } from "./command-line.mjs";
import { describeOutcome, hasRunTests, runLogged } from "./run-logged.mjs";

const usage = `Usage: npm run test:search -- [--minutes M] [--from SEED] [PART ...]

  --minutes M  start no part after M minutes (default: 60)
  --from SEED  the first seed (default: a random one)`;

/** @type {Record<string, (seed: number, minutesLeft: number) => string>} */
const parts = {
  simulator: (seed, minutesLeft) =>
    `npm run -s sim -- --only all --from ${seed} --hours ${(Math.min(15, minutesLeft) / 60).toPrecision(2)}`,
  properties: (seed) => `PORTAL_TEST_SEED=${seed} npm test -s -- --mode=random`,
  comparisons: (seed) =>
    `PORTAL_TEST_SEED=${seed} npm run -s test:interop -- interop/auth/ bbolt/ porcupine/ interop/property raft-random`,
  // etcd's suite draws its own faults, and takes no seed.
  robustness: () => "npm run -s test:interop -- robustness.exploratory.",
  "disk-soak": (seed) => `PORTAL_TEST_SEED=${seed} npm run -s soak:disks`,
  "memory-soak": (seed) => `PORTAL_TEST_SEED=${seed} npm run -s soak`,
  model: () => "npm run -s sim -- --model --deep",
};
/** No simulation runs this many seeds in one round. */
const seedsPerRound = 1_000_000;
/** The simulator and Vitest limit each seed. This catches a hang outside of them. */
const timeoutMs = 60 * 60_000;

requireNode();
const { values, selected } = readCommandLine(
  usage,
  {
    minutes: { type: "string", default: "60" },
    from: { type: "string", default: String(randomInt(seedsPerRound, 2 ** 30)) },
  },
  Object.keys(parts),
);
const minutes = readInteger("--minutes", values.minutes, 1, 10_000);
const firstSeed = readInteger("--from", values.from, 0, 2 ** 31);
say(`searching from seed ${firstSeed} for ${minutes} min`);

const summary = [];
const unstarted = new Set(selected);
const remaining = new Set(selected);
for (const { name, command } of steps()) {
  const logFile = join(resultsFolder, "search", `${uniqueName()}-${name}.log`);
  const outcome = await runLogged(command, { logFile, timeoutMs });
  summary.push(describeOutcome(name, outcome));
  unstarted.delete(name);
  if (outcome.state !== "passed") {
    process.exitCode = 1;
    summary.push(`    The command was: ${command}`);
  }
  if (outcome.state === "interrupted") break;
  if (!hasRunTests(outcome)) summary.push("    It reported no test, so later rounds omit it.");
  // The model checker is exhaustive, so a second run would find nothing new.
  if (name === "model" || !hasRunTests(outcome)) remaining.delete(name);
}
if (unstarted.size > 0) summary.push(`No time was left for: ${[...unstarted].join(", ")}`);
console.log(`\n${summary.join("\n")}`);

/**
 * Yields the commands until the time is up.
 * @returns {Generator<{ name: string, command: string }>}
 */
function* steps() {
  for (let seed = firstSeed; remaining.size > 0; seed += seedsPerRound) {
    for (const name of remaining) {
      const minutesLeft = minutes - performance.now() / 60_000;
      if (minutesLeft <= 0) return;
      yield { name, command: parts[name](seed, minutesLeft) };
    }
  }
}
