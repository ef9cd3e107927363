// Detects when `npm start` and `npm run cluster` should stop: on a signal, or when npm exits. Under
// nohup, they outlive the terminal.
import { isWindows } from "./platform.mjs";

/**
 * Where the shell replaces itself with the script, as bash does, one Ctrl-C arrives from both the
 * terminal and npm. A signal that follows another within this time is therefore ignored.
 */
const echoMs = 200;
const startedBy = process.ppid;
const hadLiveParent = startedBy > 0 && exists(startedBy);

/** Calls `end` with the signal to forward to child processes. It requires a built dist/. */
export async function onShutdown(end) {
  // npm exits on a signal without forwarding it, so watch for the parent process to disappear.
  const parentWatch = setInterval(() => {
    if (!isParentAlive()) stop("SIGTERM");
  }, 500).unref();
  let stoppedAtMs = -Infinity;
  // A signal to the process group also ends npm, whose exit must not count as a second signal.
  const stop = (signal) => {
    clearInterval(parentWatch);
    if (performance.now() < stoppedAtMs + echoMs) return;
    stoppedAtMs = performance.now();
    end(signal);
  };
  for (const signal of ["SIGINT", "SIGTERM", "SIGQUIT", "SIGBREAK"])
    process.on(signal, () => stop(signal));
  const { ignoresHangups, closeDeadTerminalsOnExit } = await import(
    "../dist/src/io/runtime/hangup.js"
  );
  closeDeadTerminalsOnExit();
  const outlivesTerminal = ignoresHangups(process.env);
  // SIGHUP terminates npm even under nohup, so stop watching the parent in that case.
  process.on("SIGHUP", () => (outlivesTerminal ? clearInterval(parentWatch) : stop("SIGTERM")));
}

/** Unix gives an orphan a new parent. Windows keeps reporting the PID of the one that has exited. */
function isParentAlive() {
  if (!isWindows) return process.ppid === startedBy;
  return !hadLiveParent || exists(startedBy);
}

function exists(pid) {
  try {
    return process.kill(pid, 0);
  } catch (error) {
    return error.code !== "ESRCH";
  }
}
