// Limits a server's memory with a child of this process's cgroup. Requires Linux and root.
import { mkdirSync, readFileSync, rmdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";

/**
 * Creates the cgroup, and returns a command prefix that runs a program in it. The cgroup is removed
 * when this process exits.
 */
export function withinMemory(megabytes) {
  const groups = readFileSync("/proc/self/cgroup", "utf8");
  const [, first] = /^\d+:memory:(.*)$/m.exec(groups) ?? [];
  const [own, limit] = first
    ? [`memory${first}`, "memory.limit_in_bytes"]
    : [/^0::(.*)$/m.exec(groups)[1], "memory.max"];
  const folder = join("/sys/fs/cgroup", own, `portal-bench-${process.pid}`);
  mkdirSync(folder);
  process.on("exit", () => rmdirSync(folder));
  writeFileSync(join(folder, limit), String(megabytes * 1_000_000));
  return ["sh", "-c", 'echo $$ > "$0/cgroup.procs" && exec "$@"', folder];
}
