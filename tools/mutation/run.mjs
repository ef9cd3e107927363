// The command behind `npm run test:mutation`. It measures how many of a seeded sample of small
// faults the tests notice. See docs/internals/mutation-tests.md.
import { rmSync } from "node:fs";
import { SourceMap } from "node:module";
import { constants } from "node:os";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { parseArgs } from "node:util";
import { ensureBuilt } from "../build.mjs";
import { fail, requireNode, root, say } from "../support.mjs";
import { Repository } from "../test/repository.mjs";
import { RunScope } from "../test/run-scope.mjs";
import { areas, sourcesOf, testsOf } from "./areas.mjs";
import { Journal } from "./journal.mjs";

const usage = "npm run test:mutation -- [PATH...] [--seed=1] [--count=300] [--seconds=N] [--fresh]";
const journalFile = join(root, "node_modules/.cache/portal/mutation.jsonl");
const pausedStatus = 3;

requireNode();
const options = optionsOrExit();
ensureBuilt();
// These modules import packages, which may only just have been installed.
const { digest, mutantsOf, sample, withMutant, withProbes } = await import("./mutants.mjs");
const { judge } = await import("./judge.mjs");
const { openTrials } = await import("./trials.mjs");

if (options.fresh) rmSync(journalFile, { force: true });
const journal = new Journal(journalFile);
const repository = new Repository(root);
const scope = new RunScope();
process.on("exit", () => scope.close());
for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"]) {
  process.on(signal, () => process.exit(128 + constants.signals[signal]));
}
const trials = await openTrials(JSON.parse(repository.read("package.json")), scope.folder);
let deadline;
await measure();

async function measure() {
  const all = Object.keys(areas).flatMap(mutantsIn);
  const candidates = all.filter(({ path }) => options.paths.some((part) => path.includes(part)));
  if (candidates.length === 0) fail(`no such source in ${Object.keys(areas).join(", ")}`);
  const chosen = sample(candidates, options.seed, options.count);
  say(`${chosen.length} of ${candidates.length} mutants, seed ${options.seed}`);
  const none = { killed: 0, hung: 0, survived: 0, unreached: 0, undecided: 0 };
  const total = { ...none };
  const table = {};
  for (const area of new Set(chosen.map((mutant) => mutant.area))) {
    const mutants = chosen.filter((mutant) => mutant.area === area);
    const tests = await probeTests(area, mutants);
    table[area] = { ...none };
    for (const mutant of mutants) {
      const verdict = await judge(mutant, tests, { journal, run: runMutant });
      table[area][verdict]++;
      total[verdict]++;
      if (verdict !== "killed") console.log(`${verdict} ${describe(mutant)}`);
    }
  }
  await trials.close();
  console.table({ ...table, total });
  const detected = total.killed + total.hung;
  say(
    `${detected} of ${chosen.length} detected (${Math.round((100 * detected) / chosen.length)}%)`,
  );
  if (total.undecided > 0) pause("the machine was too busy to decide some mutants");
  // Vitest has set a failing exit code because of the mutants that were killed.
  process.exitCode = 0;
}

function mutantsIn(area) {
  return sourcesOf(area, repository).flatMap((path) => {
    const compiled = join("dist", path.replace(/\.ts$/, ".js"));
    const text = repository.read(compiled);
    const url = pathToFileURL(join(root, compiled)).href;
    const module = { area, compiled, text, url, version: digest(text) };
    return mutantsOf(path, text).map((mutant) => ({ ...mutant, ...module }));
  });
}

/** Checks that the area's tests pass unmutated, and finds their costs and the mutants they reach. */
async function probeTests(area, mutants) {
  const replacements = {};
  for (const { url, text } of mutants) {
    const inModule = mutants.filter((mutant) => mutant.url === url);
    replacements[url] ??= withProbes(text, inModule);
  }
  const probes = digest(Object.values(replacements));
  const tests = [];
  for (const path of testsOf(area, repository)) {
    const version = digest(path, repository.read(path));
    const key = digest(probes, version);
    if (journal.get(key) === undefined) {
      pauseIfDue();
      const [result] = await trials.run(replacements, [{ path, maxCostMs: 300_000 }]);
      if (result.outcome !== "passed") fail(`${path} fails without a mutant: ${result.reason}`);
      journal.set(key, { path, ...result });
    }
    tests.push({ version, ...journal.get(key) });
  }
  return tests;
}

function runMutant(mutant, tests) {
  if (mutant === undefined) return trials.run({}, tests);
  pauseIfDue();
  return trials.run({ [mutant.url]: withMutant(mutant.text, mutant) }, tests);
}

function pauseIfDue() {
  deadline ??= performance.now() + options.seconds * 1000;
  if (performance.now() > deadline) pause("the time is up");
}

function pause(reason) {
  say(`${reason}. Run the command again, without --fresh, to resume.`);
  process.exit(pausedStatus);
}

function describe({ path, compiled, text, start, original, replacement }) {
  const lines = text.slice(0, start).split("\n");
  const map = new SourceMap(JSON.parse(repository.read(`${compiled}.map`)));
  const { originalLine } = map.findEntry(lines.length - 1, lines.at(-1).length);
  const short = (code) => code.replace(/\s+/g, " ").slice(0, 100);
  return `${path}:${originalLine + 1}  ${short(original)}  →  ${short(replacement)}`;
}

function optionsOrExit() {
  try {
    const { values, positionals } = parseArgs({
      allowPositionals: true,
      options: {
        seed: { type: "string", default: "1" },
        count: { type: "string", default: "300" },
        seconds: { type: "string", default: "Infinity" },
        fresh: { type: "boolean" },
      },
    });
    for (const name of ["seed", "count", "seconds"]) {
      values[name] = Number(values[name]);
      if (!(values[name] >= 1)) throw new Error(`--${name} must be a number of at least 1.`);
    }
    return { ...values, paths: positionals.length > 0 ? positionals : [""] };
  } catch (error) {
    fail(`${error.message}\nUsage: ${usage}`);
  }
}
