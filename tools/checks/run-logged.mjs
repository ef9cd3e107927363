// Runs one shell command of a long check, with a time limit and a log file. The command has its own
// process group, which is stopped when the command exits, the limit passes or this process ends.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { closeSync, mkdirSync, openSync, readFileSync, writeSync } from "node:fs";
import { dirname } from "node:path";
import { formatDuration, root } from "../support.mjs";

/**
 * @typedef {object} Outcome
 * @property {"passed" | "failed" | "interrupted"} state
 * @property {number} durationMs
 * @property {string} totals The command's last line of the form "N passed, N failed", if any.
 * @property {string[]} failures The lines that the command has marked with FAIL.
 * @property {string} logFile
 */

const interruptions = ["SIGINT", "SIGTERM", "SIGHUP"];
/** A test run needs a moment to remove its processes and mounts. */
const graceMs = 60_000;
/** The pipe on descriptor 3 closes even if this process is killed. */
const stopWithParent = "(cat <&3; kill -TERM 0) >/dev/null 2>&1 & exec 3<&-";

/**
 * @param {string} command
 * @param {{ logFile: string, timeoutMs: number }} options
 * @returns {Promise<Outcome>}
 */
export async function runLogged(command, { logFile, timeoutMs }) {
  mkdirSync(dirname(logFile), { recursive: true });
  const log = openSync(logFile, "w");
  const write = (text) => {
    writeSync(log, text);
    process.stdout.write(text);
  };
  write(`\n==== ${command}\n`);
  const startedMs = performance.now();
  const child = spawn(`${stopWithParent}\n${command}`, {
    cwd: root,
    env: { ...process.env, CI: "true", NO_COLOR: "1", npm_config_update_notifier: "false" },
    stdio: ["ignore", "pipe", "pipe", "pipe"],
    shell: true,
    detached: true,
  });
  for (const output of [child.stdout, child.stderr]) output.on("data", write);
  child.on("exit", (status, signal) => {
    if (status !== 0) write(`\nThe command exited with ${signal ?? `status ${status}`}.\n`);
    stop(child);
  });
  let state;
  const interrupt = () => {
    state = "interrupted";
    stop(child);
  };
  const timer = setTimeout(() => {
    state ??= "failed";
    write(`\nFAIL the command did not finish within ${formatDuration(timeoutMs)}\n`);
    stop(child);
  }, timeoutMs);
  for (const signal of interruptions) process.on(signal, interrupt);
  // npm exits on SIGTERM without waiting for its script, so this waits for the end of the output.
  const [status] = await once(child, "close");
  for (const signal of interruptions) process.off(signal, interrupt);
  clearTimeout(timer);
  closeSync(log);
  const text = readFileSync(logFile, "utf8");
  return {
    state: state ?? (status === 0 ? "passed" : "failed"),
    durationMs: performance.now() - startedMs,
    totals: text.match(/^\d+ passed, \d+ failed.*/gm)?.at(-1) ?? "",
    failures: [...new Set(text.match(/^ *FAIL\b.*/gm))].map((line) => line.trim()),
    logFile,
  };
}

/**
 * Returns false if a command ended before its tests, for example after a typo or without Go.
 * Repeating it would be pointless.
 * @type {(outcome: Outcome) => boolean}
 */
export function hasRunTests({ totals, failures }) {
  return /^[1-9]/.test(totals) || failures.length > 0;
}

/** @type {(name: string, outcome: Outcome) => string} */
export function describeOutcome(name, { state, durationMs, totals, failures, logFile }) {
  const line = `${name.padEnd(22)} ${state} after ${formatDuration(durationMs).padEnd(12)} ${totals}`;
  const details = state === "passed" ? [] : [...failures, `The output is in ${logFile}`];
  return [line.trimEnd(), ...details].join("\n    ");
}

/** @param {import("node:child_process").ChildProcess} child */
function stop(child) {
  signalGroup(child.pid, "SIGTERM");
  const timer = setTimeout(() => {
    signalGroup(child.pid, "SIGKILL");
    // A process that has left the group could keep the output open.
    for (const output of [child.stdout, child.stderr]) output.destroy();
  }, graceMs);
  child.once("close", () => clearTimeout(timer));
}

/** @type {(group: number, signal: string) => void} */
function signalGroup(group, signal) {
  try {
    process.kill(-group, signal);
  } catch {
    // All of its processes have exited.
  }
}
