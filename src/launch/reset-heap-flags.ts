// Sets V8's heap size flags back to their defaults. V8 reads them when it creates a heap, so the main
// thread keeps its sizes. Flags that stay set have two costs:
//
// - They override the `resourceLimits` of every worker thread.
// - V8 rejects the compiled code that Node ships for its built-in modules, because that code is valid
//   only for the default flags. Compiling the modules adds 20 ms to the start of the process and 30 ms
//   to the start of its first worker thread.
//
// Under a memory limit, --max-old-space-size stays set despite these costs, because worker threads
// must respect that limit too.

const sizeFlag = /^--(max-semi|initial-old)-space-size(?==)/;

/** Call this before any chunk is compiled, because the compile cache depends on the flags too. */
export function resetHeapFlags(require: (name: string) => unknown): void {
  for (const argument of process.execArgv) {
    const [flag] = sizeFlag.exec(argument) ?? [];
    // Client commands have no such flags, and do not pay for loading the module.
    if (flag) (require("node:v8") as typeof import("node:v8")).setFlagsFromString(`${flag}=0`);
  }
}
