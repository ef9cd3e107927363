// Entry point of the single executable that `npm run package` builds. It runs as `portal`, as `etcd`,
// `etcdctl` or `etcdutl` when invoked by such a name, or as one of the agent's helper programs. It
// never loads code from the surrounding directories.

import { createRequire } from "node:module";
import { basename } from "node:path";
import { executableHeapFlags, memoryLimitMiB } from "../io/runtime/heap-flags.ts";
import { ChunkLoader } from "./chunk-loader.ts";
import { CodeCache } from "./code-cache.ts";
import { installation, ownProgramFlag } from "./executable-installation.ts";
import { resetHeapFlags } from "./reset-heap-flags.ts";
import { restartWithFlags, resumeAfterRestart } from "./restart-with-flags.ts";

/** The commands that get heap flags, as in bin/portal.sh. */
const servingCommands = ["server", "statefulset", "etcd", "grpc-proxy"];

const resumed = resumeAfterRestart();
const command = resumed ?? [process.argv0, ...process.argv.slice(2)];
const program = chooseProgram(basename(command[0] ?? ""), process.argv);
if (!resumed && program === "main" && servingCommands.includes(process.argv[2] ?? ""))
  restartWithFlags(executableHeapFlags(memoryLimitMiB(), process.env.NODE_OPTIONS), command);
if (program === "main") resetHeapFlags(requireBuiltin);

new ChunkLoader(
  { folder: process.execPath },
  {
    readChunk: (name) => installation.read(`program/${name}`),
    require: requireBuiltin,
    cache: CodeCache.open(process.env),
  },
).runMain(`${program}.cjs`);

/**
 * Returns the name of the program to run, and edits `argv` into the form that the program expects.
 */
function chooseProgram(invokedAs: string, argv: string[]): string {
  if (argv[2] === ownProgramFlag) return argv.splice(2, 2)[1] ?? "main";
  // Names such as etcd-v3.5.21 match too, because installers that keep several versions use them.
  const [tool] = /^etcd(ctl|utl)?(?=$|[-.])/.exec(invokedAs) ?? [];
  if (tool !== undefined) argv.splice(2, 0, tool);
  return "main";
}

function requireBuiltin(name: string): unknown {
  return createRequire(process.execPath)(name.startsWith("node:") ? name : `node:${name}`);
}
