// Runs one of etcd's test programs (common, e2e, robustness) against bin/etcd or the real etcd, and
// parses its verdicts. The programs use fixed ports and start servers in separate sessions. Where
// permitted, they run in their own network and PID namespaces, which prevents port conflicts and
// leaked processes. Kubernetes' test programs are run in the same way.
import { execFileSync } from "node:child_process";
import { createWriteStream, mkdirSync, mkdtempSync, rmSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { spawnTogether } from "../../support/process-group.mjs";
import { binary } from "../binaries.mjs";
import { goModuleFolder } from "../go.mjs";
import { namespacePrefix } from "./network-namespace.mjs";

const interop = dirname(dirname(fileURLToPath(import.meta.url)));
/** Number of output lines kept for a failed test. The suite's routine log lines are excluded. */
const lastLines = 40;
const lineLength = 600;
const leftover = /Found leaked goroutine/;
const routine = /logger\.go:\d+: \S+\s+(INFO|DEBUG)\s|Changing working directory to|^=== NAME/;

/**
 * Creates the temporary directory for one run. `programs` holds links to etcd, etcdctl and etcdutl.
 * `work` is an empty working directory next to the suite's fixtures, because some tests create
 * files and Go's module cache is read-only.
 */
export function prepareFolder(suite, server) {
  const folder = mkdtempSync(join(tmpdir(), `portal-${suite}-`));
  const programs = join(folder, "programs");
  mkdirSync(programs);
  symlinkSync(server ?? join(interop, "../../bin/etcd"), join(programs, "etcd"));
  for (const name of ["etcdctl", "etcdutl"]) symlinkSync(binary(name), join(programs, name));
  const work = join(folder, "tests", suite);
  mkdirSync(work, { recursive: true });
  symlinkSync(
    join(goModuleFolder("go.etcd.io/etcd/tests/v3", "etcd-tests"), "fixtures"),
    join(folder, "tests/fixtures"),
  );
  // One test reads this file from the root of etcd's repository, outside the tests module.
  const sample = "etcd.conf.yml.sample";
  symlinkSync(
    join(goModuleFolder("go.etcd.io/etcd/v3", "benchmark"), sample),
    join(folder, sample),
  );
  const remove = () => rmSync(folder, { recursive: true, force: true });
  return { folder, programs, work, log: join(folder, "output.log"), remove };
}

/** Returns the names of the matching top-level tests, in run order. */
export function listTests(program, { work }, pattern = ".", skipped = undefined) {
  const output = execFileSync(binary(program), [`-test.list=${pattern}`], {
    cwd: work,
    encoding: "utf8",
  });
  const names = output.split("\n").filter((line) => /^Test/.test(line));
  return skipped === undefined ? names : names.filter((name) => !new RegExp(skipped).test(name));
}

/**
 * Returns the tests of one part, such as "2/3". Tests are dealt round-robin, so that the parts take
 * similar time.
 */
export function partOf(names, part) {
  const [index, count] = part.split("/").map(Number);
  if (!(index >= 1 && index <= count))
    throw new Error(`--part must have the form I/N with 1 <= I <= N, got ${part}`);
  return names.filter((_, position) => position % count === index - 1);
}

/** Returns a pattern that matches exactly these top-level tests. */
export function patternOf(names) {
  return `^(${names.join("|")})$`;
}

/**
 * Runs a test program, and resolves to every test and subtest in order of completion. Each is {
 * verdict, name, seconds, lines }, where `verdict` is PASS, FAIL or SKIP and `lines` is the last
 * output of a failed top-level test. A crash or an overall timeout is reported as a failed test
 * whose name describes it.
 *
 * `limitMs` limits the whole run. A top-level test that exceeds `testLimitMs` fails and stops the
 * program. With `endsOnFailure`, the program also stops after the first failed top-level test.
 */
export async function runTests(program, args, options) {
  const { prepared, env = {}, limitMs, testLimitMs = limitMs, endsOnFailure, onLine } = options;
  const [command, ...before] = [...namespacePrefix(), binary(program)];
  const programs = prepared.programs === undefined ? [] : [`-bin-dir=${prepared.programs}`];
  const child = spawnTogether(command, [...before, "-test.v", ...args, ...programs], {
    cwd: prepared.work,
    env: { ...process.env, ...env },
  });
  const log = createWriteStream(prepared.log, { flags: "a" });
  const verdicts = new Verdicts();
  const reportOnExit = () => {
    console.log(
      `${program} was interrupted during ${verdicts.running}; all output is in ${prepared.log}`,
    );
    report(topLevel(verdicts.found));
    process.exitCode = 1;
  };
  process.on("exit", reportOnExit);
  let rest = "";
  const take = (chunk) => {
    log.write(chunk);
    rest += chunk;
    const lines = rest.split("\n");
    rest = lines.pop();
    for (const line of lines) {
      verdicts.take(line);
      onLine?.(line);
    }
    if (endsOnFailure && verdicts.hasFailed) child.endAll();
  };
  child.stdout.setEncoding("utf8").on("data", take);
  child.stderr.setEncoding("utf8").on("data", take);
  const started = performance.now();
  const timer = setInterval(() => {
    const now = performance.now();
    if (now - started > limitMs) {
      verdicts.fail(`timed out after ${Math.round(limitMs / 60_000)} minutes`);
    } else if (verdicts.running && now - verdicts.runningSince > testLimitMs) {
      verdicts.fail(verdicts.running);
    } else {
      return;
    }
    clearInterval(timer);
    child.endAll();
  }, 1000);
  const status = await new Promise((resolve) => child.on("close", resolve));
  process.off("exit", reportOnExit);
  clearInterval(timer);
  child.endAll();
  await new Promise((resolve) => log.end(resolve));
  if (status !== 0 && verdicts.found.every(({ verdict }) => verdict !== "FAIL")) {
    verdicts.fail(`${program} exited with status ${status}`);
  }
  return verdicts.found;
}

/** Parses the output of a Go test program line by line, and collects the verdicts. */
class Verdicts {
  found = [];
  /** Name of the top-level test that is running. */
  running = undefined;
  runningSince = 0;
  hasFailed = false;
  #current = [];

  take(line) {
    const startLine = /^=== RUN {3}([^/]+)$/.exec(line);
    if (startLine) {
      this.#current = [];
      this.running = startLine[1];
      this.runningSince = performance.now();
    }
    if (!routine.test(line)) this.#current.push(line.slice(0, lineLength));
    if (this.#current.length > lastLines) this.#current.shift();
    const match = /^ *--- (PASS|FAIL|SKIP): (\S+) \(([\d.]+)s\)/.exec(line);
    if (match) {
      const [, verdict, name, seconds] = match;
      const lines = verdict === "FAIL" && !name.includes("/") ? [...this.#current] : [];
      // A skip caused by another test's leaked goroutines is not a result for this test.
      const isInconclusive = verdict === "SKIP" && this.#current.some((one) => leftover.test(one));
      this.found.push({ verdict, name, seconds: Number(seconds), lines, isInconclusive });
      if (name !== this.running) return;
      this.running = undefined;
      this.hasFailed ||= verdict === "FAIL";
    }
    if (/^panic: /.test(line)) this.fail(line);
  }

  fail(name) {
    const isTest = name === this.running;
    const seconds = isTest ? Math.round((performance.now() - this.runningSince) / 1000) : 0;
    const note = isTest ? "timed out" : undefined;
    this.found.push({ verdict: "FAIL", name, seconds, lines: [...this.#current], note });
  }
}

/** Returns the tests that have no subtests. */
export function leaves(tests) {
  return tests.filter(({ name }) => !tests.some((other) => other.name.startsWith(`${name}/`)));
}

export function topLevel(tests) {
  return tests.filter(({ name }) => !name.includes("/") || name.includes(" "));
}

/**
 * Prints the counts and the tests that did not pass, and sets the exit status. With `showPassed`,
 * it prints all tests.
 */
export function report(tests, { showPassed = false } = {}) {
  const count = (verdict) => tests.filter((test) => test.verdict === verdict).length;
  for (const { verdict, name, seconds, lines, note } of tests) {
    if (verdict === "PASS" && !showPassed && note === undefined) continue;
    console.log(`  ${verdict}  ${name} (${seconds} s)${note === undefined ? "" : `  ${note}`}`);
    for (const line of lines ?? []) console.log(`        ${line}`);
  }
  const skipped = count("SKIP") > 0 ? `, ${count("SKIP")} skipped` : "";
  console.log(`${count("PASS")} passed, ${count("FAIL")} failed${skipped}`);
  process.exitCode = count("FAIL") === 0 && count("PASS") > 0 ? 0 : 1;
}
