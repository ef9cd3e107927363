// When `npm start` and `npm run cluster` end: by a signal, or with npm. Under nohup they outlive the terminal.
const startedBy = process.ppid;

/** Calls `end` with the signal to pass on. Needs the build. */
export async function onEnding(end) {
  // npm itself does not pass on a signal, it just ends.
  const parentWatch = setInterval(() => {
    if (process.ppid === startedBy) return;
    clearInterval(parentWatch);
    end("SIGTERM");
  }, 500).unref();
  for (const signal of ["SIGINT", "SIGTERM", "SIGQUIT"]) process.on(signal, () => end(signal));
  const { ignoresHangups, closeDeadTerminalsOnExit } = await import(
    "../dist/src/io/runtime/hangup.js"
  );
  closeDeadTerminalsOnExit();
  const outlivesTerminal = ignoresHangups(process.env);
  // A hangup ends npm even under nohup.
  process.on("SIGHUP", () => (outlivesTerminal ? clearInterval(parentWatch) : end("SIGTERM")));
}
