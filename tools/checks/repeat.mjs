// `npm run test:repeat` repeats tests beside busy loops, to show whether they can fail by chance.
import { availableParallelism } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { ensureBuilt } from "../build.mjs";
import { requireNode, say } from "../support.mjs";
import { readInteger, resultsFolder, uniqueName } from "./command-line.mjs";
import { describeOutcome, hasRunTests, runLogged } from "./run-logged.mjs";

const usage = `Usage: npm run test:repeat -- [--times N] [--loops N] [ARGUMENTS OF npm test ...]

  --times N  the number of runs (default: 10)
  --loops N  the number of busy loops (default: two for each core)`;
const timeoutMs = 6 * 60 * 60_000;

const options = {
  times: { type: "string", default: "10" },
  loops: { type: "string", default: String(2 * availableParallelism()) },
  help: { type: "boolean", short: "h" },
};
const { values, tokens } = parseArgs({ options, strict: false, tokens: true });
if (values.help) {
  console.log(usage);
  process.exit();
}
const times = readInteger("--times", values.times, 1, 10_000);
const loops = readInteger("--loops", values.loops, 0, 1024);
const ownIndexes = tokens
  .filter(({ name }) => Object.hasOwn(options, name))
  .flatMap(({ index, inlineValue }) => (inlineValue ? [index] : [index, index + 1]));
const words = process.argv.slice(2).filter((_, index) => !ownIndexes.includes(index));
const command = [`PORTAL_TEST_LOOPS=${loops} npm test -s --`, ...words.map(quote)].join(" ");

requireNode();
ensureBuilt();

const outcomes = [];
while (outcomes.length < times) {
  const logFile = join(resultsFolder, "repeat", `${uniqueName()}.log`);
  const outcome = await runLogged(command, { logFile, timeoutMs });
  outcomes.push(outcome);
  if (outcome.state === "interrupted" || !hasRunTests(outcome)) break;
}
console.log();
for (const [at, outcome] of outcomes.entries())
  console.log(describeOutcome(`run ${at + 1}`, outcome));
const passes = outcomes.filter(({ state }) => state === "passed").length;
say(`${passes} of ${outcomes.length} runs passed beside ${loops} busy loops`);
process.exitCode = passes === times ? 0 : 1;

/** @type {(word: string) => string} */
function quote(word) {
  return `'${word.replaceAll("'", "'\\''")}'`;
}
