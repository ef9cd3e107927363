// The runner behind `npm run test:interop`, which tests Portal against third-party clients, servers
// and test suites. It builds and installs the external programs, runs the suites concurrently and
// sums their counts. If interrupted, it stops the suites and reports the results so far.
import { setMaxListeners } from "node:events";
import { availableParallelism } from "node:os";
import { parseArgs } from "node:util";
import { ensureBuilt } from "../../tools/build.mjs";
import { fail, formatDuration, say } from "../../tools/support.mjs";
import { ensureBinaries } from "./binaries.mjs";
import { ensurePackages } from "./packages.mjs";
import { buildPrograms } from "./programs/build.mjs";
import { runConcurrently } from "./runner/run-concurrently.mjs";
import { runJob } from "./runner/run-job.mjs";
import { jobsOf, listSuites, needsPrograms } from "./runner/suites.mjs";

const usage = `npm run test:interop -- [--group G] [--long] [--cores N] [SUITE ...]
  --group G  run the suites of .ci/run ("ci") or of npm run test:release ("release")
  --long     run more seeds, rounds and minutes, and all of etcd's e2e tests
  --cores N  keep about N cores busy (default: all); 0 runs one suite at a time
Suites: ${listSuites().sort().join(", ")}`;

const { suites, isLong, cores } = readOptions();
ensureBuilt();
prepare(() => ensurePackages(suites));
if (suites.some(needsPrograms)) prepare(buildPrograms);
const env = { ...process.env, PORTAL_INTEROP_BIN: ensureBinaries(suites) };
// Loading extra CA certificates adds 50 ms to every start of Node. The suites start it thousands of
// times and use only loopback.
delete env.NODE_EXTRA_CA_CERTS;

const interruption = new AbortController();
const { signal } = interruption;
setMaxListeners(0, signal);
for (const name of ["SIGINT", "SIGTERM", "SIGHUP"]) process.on(name, () => interruption.abort());

const started = performance.now();
const limitMs = (isLong ? 90 : 25) * 60_000;
const jobs = suites.flatMap((suite) => jobsOf(suite, { isLong }));
const results = [];
say(`interop: running ${jobs.length} jobs; their output is in test/interop/.cache/logs`);
await runConcurrently(jobs, { cores, signal }, async (job) => {
  const result = await runJob(job, { env, signal, limitMs });
  results.push(result);
  printResult(result);
});
report();

function readOptions() {
  try {
    const { values, positionals: wanted } = parseArgs({
      allowPositionals: true,
      options: { group: { type: "string" }, long: { type: "boolean" }, cores: { type: "string" } },
    });
    const all = listSuites(values.group);
    const unknown = wanted.filter((name) => !all.includes(name));
    if (unknown.length > 0) throw new Error(`no such suite: ${unknown.join(", ")}`);
    const cores = Number(values.cores ?? availableParallelism());
    if (!(cores >= 0))
      throw new Error(`--cores must be a non-negative number, got ${values.cores}`);
    const suites = all.filter((name) => wanted.length === 0 || wanted.includes(name));
    return { suites, isLong: values.long, cores };
  } catch (error) {
    return fail(`${error.message}\n${usage}`);
  }
}

/**
 * Runs a setup step that suites cannot run concurrently. A failure is only logged, so the suites
 * that do not need the step still run.
 */
function prepare(work) {
  try {
    work();
  } catch (error) {
    say(error.message);
  }
}

/**
 * Prints a job's counts. It also prints all output of a failed job, and the skips and retries of a
 * passing one.
 */
function printResult({ name, passed, failed, output, stopReason }) {
  const elapsed = formatDuration(performance.now() - started);
  const outcome = stopReason ?? `${passed} passed, ${failed} failed`;
  say(`interop ${results.length}/${jobs.length} after ${elapsed}: ${name}: ${outcome}`);
  const notable = /^ {2}skip |on the second attempt|is inconclusive/;
  for (const line of output.trimEnd().split("\n")) {
    if (failed > 0 || notable.test(line)) console.log(`    ${line}`);
  }
}

function report() {
  const sum = (what) => results.reduce((total, result) => total + result[what], 0);
  const row = (name, cells) =>
    name.padEnd(18) + cells.map((cell) => String(cell).padStart(10)).join("");
  const cost = (seconds, busy) => [
    `${seconds.toFixed(0)} s`,
    `${busy.toFixed(0)} s`,
    (busy / seconds).toFixed(2),
  ];
  console.log(`\n${row("", ["passed", "failed", "skipped", "elapsed", "CPU", "cores"])}`);
  for (const result of results.toSorted((a, b) => a.name.localeCompare(b.name))) {
    const { name, passed, failed, skipped, seconds, cpuSeconds, stopReason } = result;
    const mark = failed > 0 ? `  <-- ${stopReason ?? "FAILED"}` : "";
    console.log(row(name, [passed, failed, skipped, ...cost(seconds, cpuSeconds)]) + mark);
  }
  const [passed, failed, skipped] = ["passed", "failed", "skipped"].map(sum);
  const seconds = (performance.now() - started) / 1000;
  console.log(row("all", [passed, failed, skipped, ...cost(seconds, sum("cpuSeconds"))]));
  const notStarted = jobs
    .map(({ name }) => name)
    .filter((name) => !results.some((result) => result.name === name));
  if (notStarted.length > 0)
    console.log(`\nnot started because of the interruption: ${notStarted.join(", ")}`);
  console.log(`\n${passed} passed, ${failed} failed`);
  process.exitCode = failed === 0 && !signal.aborted ? 0 : 1;
}
