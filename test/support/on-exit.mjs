// Runs cleanup commands after this process has exited, however it exits.
//
// `process.on("exit")` is not enough, because Vitest stops its workers with signals, and nothing
// catches SIGKILL. A separate shell therefore holds the pending commands, and runs them when its
// pipe from this process closes. Test runners kill by process group, ancestry and TMPDIR, so the
// shell shares none of these.
import { spawn, spawnSync } from "node:child_process";

/** Each line of input replaces the script. */
const keeper = '(while IFS= read -r line; do script=$line; done; eval "$script") <&3 &';
const pending = new Set();
let pipe;

/**
 * Schedules a command for the exit of this process. Commands run in the reverse order of these
 * calls, and their failures are ignored. The result's `run` executes the command now instead, and
 * `cancel` drops it.
 */
export function onExit(command) {
  const entry = { line: command.map(quote).join(" ") };
  pending.add(entry);
  sendScript();
  const cancel = () => {
    if (pending.delete(entry)) sendScript();
  };
  const run = () => {
    if (pending.has(entry)) spawnSync("/bin/sh", ["-c", entry.line], { stdio: "ignore" });
    cancel();
  };
  return { run, cancel };
}

function sendScript() {
  pipe ??= startKeeper();
  const lines = [...pending].map(({ line }) => line).reverse();
  pipe.write(`${lines.join("; ")}\n`);
}

function startKeeper() {
  const { stdio } = spawn("/bin/sh", ["-c", keeper], {
    cwd: "/",
    detached: true,
    env: { PATH: process.env.PATH },
    stdio: ["ignore", "ignore", "ignore", "pipe"],
  });
  return stdio[3].unref();
}

function quote(word) {
  return `'${String(word).replaceAll("'", "'\\''")}'`;
}
