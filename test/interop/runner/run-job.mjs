// Runs a suite, or one part of it, in its own process group, and kills that group afterwards.
// Reports the counts, output and CPU time. The output goes to a file in ../.cache/logs, which can
// be followed during the run.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { closeSync, mkdirSync, openSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { root } from "../../../tools/support.mjs";

const logFolder = join(root, "test/interop/.cache/logs");
/**
 * Time between SIGTERM and SIGKILL, in which a suite can stop the process groups that it started.
 */
const graceMs = 3_000;
/**
 * A shell wrapper that reports the job's CPU time, which Node does not expose for children. The
 * trap lets the shell survive SIGTERM.
 */
const timed = 'trap : TERM; "$0" "$@" 3>&-; status=$?; times >&3; exit $status';

/**
 * Runs a job and resolves to its result. A job that reports no failure still counts as one if
 * nothing passed, if its exit status is not 0, or if `signal` or `limitMs` stopped it.
 */
export async function runJob({ name, script, args }, { env, signal, limitMs }) {
  const started = performance.now();
  mkdirSync(logFolder, { recursive: true });
  const logFile = join(logFolder, `${name.replace(/\W/g, "-")}.log`);
  const log = openSync(logFile, "w");
  const child = spawn("sh", ["-c", timed, process.execPath, script, ...args], {
    cwd: root,
    env,
    detached: true,
    stdio: ["ignore", log, log, "pipe"],
  });
  closeSync(log);
  let stopReason;
  const end = (why) => {
    stopReason = why;
    signalGroup(child, "SIGTERM");
    timers.push(setTimeout(() => signalGroup(child, "SIGKILL"), graceMs));
  };
  const timers = [setTimeout(() => end("timed out"), limitMs)];
  const interrupt = () => end("interrupted");
  signal.addEventListener("abort", interrupt);
  const [[status], times] = await Promise.all([once(child, "exit"), text(child.stdio[3])]);
  signal.removeEventListener("abort", interrupt);
  timers.forEach(clearTimeout);
  signalGroup(child, "SIGKILL");
  const output = readFileSync(logFile, "utf8");
  return {
    name,
    output,
    stopReason,
    ...countsOf(output, status === 0 && stopReason === undefined),
    seconds: (performance.now() - started) / 1000,
    cpuSeconds: secondsOf(times),
  };
}

function countsOf(output, exitedCleanly) {
  const line = [...output.matchAll(/^(\d+) passed, (\d+) failed(?:, (\d+) skipped)?/gm)].at(-1);
  const [passed, failed, skipped] = [1, 2, 3].map((at) => Number(line?.[at] ?? 0));
  return { passed, failed: failed || (exitedCleanly && passed > 0 ? 0 : 1), skipped };
}

/** Returns the total seconds in the output of `times`, such as "0m1.50s 0m0.25s ...". */
function secondsOf(times) {
  const all = [...times.matchAll(/(\d+)m([\d.]+)s/g)];
  return all.reduce((sum, [, minutes, seconds]) => sum + 60 * Number(minutes) + Number(seconds), 0);
}

function signalGroup(child, name) {
  try {
    process.kill(-child.pid, name);
  } catch {
    // The process group has already exited.
  }
}
