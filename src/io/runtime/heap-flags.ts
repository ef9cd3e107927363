// The V8 flags of a process that serves requests. bin/portal.sh applies the same rules before Node
// starts, and test/launchers.process.test.ts compares the two.
//
// Node's own rule is not enough for a container. It never gives the old generation less than 256 MiB
// and does not look at parent cgroups, so the kernel would kill the process before V8 collects.

import { readFileSync } from "node:fs";
import { posix } from "node:path";

/** From this limit upwards, Node's default heap size fits. */
const ampleMiB = 4096;
/**
 * By default, four threads mark the heap for a full collection. On a small machine they displace the
 * main thread for 50 ms. A smaller pool of V8 threads would avoid that too, but slows the compiler.
 */
const markingFlag = "--concurrent-marking-max-worker-num=1";

/** Returns the flags for a memory limit. Sizes that `nodeOptions` sets are left to the user. */
export function heapFlags(limitMiB: number, nodeOptions = ""): string[] {
  const share = (divisor: number) => Math.floor(limitMiB / divisor);
  const sizes = {
    "max-semi-space-size": Math.min(32, share(32)),
    "initial-old-space-size": Math.min(96, share(8)),
    ...(limitMiB < ampleMiB && { "max-old-space-size": share(2) }),
  };
  const sizeFlags = Object.entries(sizes)
    .filter(([name]) => !nodeOptions.replaceAll("_", "-").includes(`--${name}=`))
    .map(([name, size]) => `--${name}=${size}`);
  return [...sizeFlags, markingFlag];
}

/**
 * Returns the flags for the executable. Its built-in size of the young generation takes precedence
 * over NODE_OPTIONS, so the user's size is repeated as a flag.
 */
export function executableHeapFlags(limitMiB: number, nodeOptions = ""): string[] {
  const chosen = nodeOptions.replaceAll("_", "-").match(/--max-semi-space-size=\d+/g) ?? [];
  return [...heapFlags(limitMiB, nodeOptions), ...chosen];
}

/**
 * Returns the lowest memory limit of this process's cgroup and its ancestors, or Infinity. Under
 * cgroup v1, a container sees the host's path for its cgroup but has it mounted as the root, which
 * the walk also reaches.
 */
export function memoryLimitMiB(read: (path: string) => string = readOrEmpty): number {
  let limitBytes = Number.POSITIVE_INFINITY;
  for (const line of read("/proc/self/cgroup").split("\n")) {
    const [, controller, path = ""] = /^\d+:(memory|):(\/.*)$/.exec(line) ?? [];
    if (controller === undefined) continue;
    const file = controller === "memory" ? "memory.limit_in_bytes" : "memory.max";
    for (let group = path; ; group = posix.dirname(group)) {
      const text = read(posix.join("/sys/fs/cgroup", controller, group, file));
      if (/^\d+\n?$/.test(text)) limitBytes = Math.min(limitBytes, Number(text));
      if (group === "/") break;
    }
  }
  return Math.floor(limitBytes / 1024 / 1024);
}

function readOrEmpty(path: string): string {
  try {
    return readFileSync(path, "utf8");
  } catch {
    return "";
  }
}
