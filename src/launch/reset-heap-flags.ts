// Sets V8's heap flags back to their defaults. V8 reads them when it creates a heap, so the main
// thread keeps its sizes. Flags that stay set have two costs:
//
// - They override the `resourceLimits` of every worker thread.
// - V8 rejects the compiled code that Node ships for its built-in modules, because that code is valid
//   only for the default flags. Compiling the modules adds 20 ms to the start of the process and 30 ms
//   to the start of its first worker thread.
//
// Under a memory limit, --max-old-space-size stays set despite these costs, because worker threads
// must respect that limit too.

const defaults = new Map([
  ["--max-semi-space-size", 0],
  ["--initial-old-space-size", 0],
  ["--concurrent-marking-max-worker-num", 7],
]);

/** Call this before any chunk is compiled, because the compile cache depends on the flags too. */
export function resetHeapFlags(require: (name: string) => unknown): void {
  for (const argument of process.execArgv) {
    const [flag = ""] = argument.split("=");
    // Client commands have no such flags, and do not pay for loading the module.
    if (!defaults.has(flag)) continue;
    const v8 = require("node:v8") as typeof import("node:v8");
    v8.setFlagsFromString(`${flag}=${defaults.get(flag)}`);
  }
}
