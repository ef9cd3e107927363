// Spawns a program in its own process group, so that its descendants can be killed with it.
import { spawn } from "node:child_process";

/** The functions that kill each running group. */
const running = new Set();
const endAllGroups = () => {
  for (const end of running) end();
};
process.on("exit", endAllGroups);
for (const signal of ["SIGINT", "SIGTERM"]) {
  process.on(signal, () => process.exit(1));
}

/** Like `spawn`, but in a new process group. The child's `endAll()` kills the whole group. */
export function spawnTogether(command, args, options) {
  const child = spawn(command, args, {
    stdio: ["ignore", "pipe", "pipe"],
    ...options,
    detached: true,
  });
  const endAll = () => {
    try {
      process.kill(-child.pid, "SIGKILL");
    } catch {
      // The group has no processes left.
    }
  };
  running.add(endAll);
  child.on("close", () => running.delete(endAll));
  return Object.assign(child, { endAll });
}
