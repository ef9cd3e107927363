// Runs one test of a compiled Go test program within a Vitest test, and parses its verdicts.
//
// Each test gets a process of its own, so the servers and goroutines that a failed test leaves behind
// cannot affect another test. Where permitted, the process also gets its own network and PID namespaces,
// because the programs use fixed ports and start servers in separate sessions.
//
// A test's directory and output are kept if it fails, or if PORTAL_TEST_KEEP is set.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { closeSync, mkdirSync, mkdtempSync, openSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { root } from "../../../tools/support.mjs";
import { binary } from "../binaries.mjs";
import { namespacePrefix } from "./network-namespace.mjs";
import { spawnTogether } from "./process-group.mjs";

/** This is outside the temporary directory, which is removed at the end of a run. */
const testFolders = join(root, "test/interop/.cache/go-tests");
/**
 * Some of etcd's tests hang instead of failing. The limit is below Vitest's timeout, so that the
 * failure shows their output. TestAuthority starts etcdctl 2,000 times and needs minutes.
 */
const limitMs = 9 * 60_000;
const maxQuotedLines = 40;
const maxQuotedLineLength = 600;
const routineLine = /logger\.go:\d+: \S+\s+(INFO|DEBUG)\s|Changing working directory to|^=== NAME/;

/** Whether the suites run on the real etcd instead of Portal, which validates the suites. */
export const isOnEtcd = process.env.PORTAL_TEST_SERVER === "etcd";

/** Returns the names of a program's top-level tests. */
export function listGoTests(program) {
  return execFileSync(binary(program), ["-test.list=^Test"], { cwd: tmpdir(), encoding: "utf8" })
    .split("\n")
    .filter((line) => line.startsWith("Test"));
}

/** Returns the value of -test.run or -test.skip that matches exactly one test or subtest. */
export function patternOf(name) {
  return name.replace(/[^/]+/g, "^$&$");
}

/** Creates a directory for the current attempt of the Vitest test that `context` belongs to. */
export function createTestFolder(context) {
  mkdirSync(testFolders, { recursive: true });
  const folder = mkdtempSync(join(testFolders, "test-"));
  context.onTestFinished(({ task }) => {
    if (process.env.PORTAL_TEST_KEEP) console.log(`The files of ${task.name} are in ${folder}`);
    else if (task.result.state !== "fail") rmSync(folder, { recursive: true, force: true });
  });
  return folder;
}

/** Runs a test program with its output in `folder`, and resolves to a `GoTestRun`. */
export async function runGoTests(program, args, { folder, cwd = folder, env }) {
  const [command, ...words] = [...namespacePrefix(), binary(program), "-test.v", ...args];
  const logFile = join(folder, "output.log");
  const log = openSync(logFile, "w");
  const child = spawnTogether(command, words, {
    cwd,
    env: { ...process.env, ...env },
    stdio: ["ignore", log, log],
  });
  closeSync(log);
  let isTimedOut = false;
  const timer = setTimeout(() => {
    isTimedOut = true;
    child.endAll();
  }, limitMs);
  try {
    const [status, signal] = await once(child, "close");
    return new GoTestRun(logFile, isTimedOut ? "a timeout" : (signal ?? status));
  } finally {
    clearTimeout(timer);
    child.endAll();
  }
}

/** The result of one run of a test program. */
export class GoTestRun {
  /** Maps each test and subtest that reported a result to PASS, FAIL or SKIP. */
  verdicts = new Map();
  lines;
  #logFile;
  #ending;

  /** `ending` is the exit status, or the name of what stopped the program. */
  constructor(logFile, ending) {
    this.#logFile = logFile;
    this.#ending = ending;
    this.lines = readFileSync(logFile, "utf8").split("\n");
    for (const line of this.lines) {
      const [, verdict, name] = /^ *--- (PASS|FAIL|SKIP): (\S+) \([\d.]+s\)/.exec(line) ?? [];
      if (verdict !== undefined) this.verdicts.set(name, verdict);
    }
  }

  /** Returns the output of a top-level test and its subtests. */
  linesOf(name) {
    let current;
    return this.lines.filter((line) => {
      current = /^=== (?:RUN|NAME|CONT) +([^/]+)/.exec(line)?.[1] ?? current;
      return current === name;
    });
  }

  /**
   * Throws unless the test reported one of these verdicts and the program exited cleanly. A program
   * also exits cleanly if no test has that name, so its exit status alone proves nothing.
   */
  assertVerdict(name, allowed = ["PASS"]) {
    const verdict = this.verdicts.get(name) ?? "no verdict";
    if (allowed.includes(verdict) && (this.#ending === 0 || this.#endedBeforeItsServer())) return;
    this.fail(`${name} reported ${verdict}, and its program ended with ${this.#ending}`);
  }

  /**
   * Some of etcd's tests send SIGTERM to a server and return at once. etcd's programs look for leaked
   * goroutines after their last test, and then find the ones that wait for that server.
   */
  #endedBeforeItsServer() {
    const report = this.lines.indexOf("Unexpected goroutines running after all test(s).");
    if (this.#ending !== 1 || this.lines[report - 1] !== "PASS") return false;
    const creators = this.lines.slice(report).filter((line) => line.startsWith("created by "));
    return creators.every((line) => line.includes("/expect.NewExpect"));
  }

  /** Throws an error that quotes the end of the output, without routine log lines. */
  fail(problem) {
    const quoted = this.lines
      .filter((line) => !routineLine.test(line))
      .slice(-maxQuotedLines)
      .map((line) => `    ${line.slice(0, maxQuotedLineLength)}`);
    assert.fail([`${problem}. All output is in ${this.#logFile}`, ...quoted].join("\n"));
  }
}
