// `npm run test:release` runs the parts of the release check that have not passed on this commit.
// See docs/internals/testing.md.
import { join } from "node:path";
import { requireNode, root, say } from "../support.mjs";
import { readCommandLine, resultsFolder } from "./command-line.mjs";
import { releaseParts } from "./release-parts.mjs";
import { ReleaseResults } from "./release-results.mjs";
import { describeOutcome, runLogged } from "./run-logged.mjs";

const usage = `Usage: npm run test:release -- [--again | --status | --list] [PART ...]

  --again   also run the parts that have passed on this commit
  --status  print the recorded results, and run nothing
  --list    print the names of the parts as JSON`;
/** This only catches hangs. With cold caches, a part first compiles its programs. */
const timeoutMs = 100 * 60_000;

requireNode();
const { values, selected } = readCommandLine(
  usage,
  { again: { type: "boolean" }, status: { type: "boolean" }, list: { type: "boolean" } },
  Object.keys(releaseParts),
);
if (values.list) console.log(JSON.stringify(selected));
else process.exitCode = (await checkRelease()) ? 0 : 1;

/** @returns {Promise<boolean>} Whether all selected parts have passed. */
async function checkRelease() {
  const folder = join(resultsFolder, "release");
  const results = new ReleaseResults({ checkout: root, folder, env: process.env });
  const outcomes = new Map(selected.map((name) => [name, results.read(name)]));
  const hasPassed = (name) => outcomes.get(name)?.state === "passed";
  for (const name of selected) {
    if (values.status || (hasPassed(name) && !values.again)) continue;
    reportDeviation(results);
    const run = (logFile) => runLogged(releaseParts[name], { logFile, timeoutMs });
    outcomes.set(name, await results.record(name, run));
    if (outcomes.get(name).state === "interrupted") break;
  }
  console.log();
  for (const [name, outcome] of outcomes) {
    console.log(outcome ? describeOutcome(name, outcome) : `${name.padEnd(22)} has not run`);
    if (outcome?.earlierFailures)
      console.log(`    Earlier failures on this commit: ${outcome.earlierFailures}`);
  }
  reportDeviation(results);
  say(`${selected.filter(hasPassed).length} of ${selected.length} parts have passed`);
  return selected.every(hasPassed);
}

/** @param {ReleaseResults} results */
function reportDeviation(results) {
  const deviation = results.findDeviation();
  if (deviation) say(`results are neither read nor recorded, because ${deviation}`);
}
