// Entry point of the single executable that `npm run package` builds. It runs as `portal`, as
// `etcd` when invoked by that name, or as one of the agent's helper programs. It never loads code
// from the surrounding directories.

import { createRequire } from "node:module";
import { basename } from "node:path";
import { ChunkLoader } from "./chunk-loader.ts";
import { CodeCache } from "./code-cache.ts";
import { installation, ownProgramFlag } from "./executable-installation.ts";

new ChunkLoader(
  { folder: process.execPath },
  {
    readChunk: (name) => installation.read(`program/${name}`),
    require: requireBuiltin,
    cache: CodeCache.open(process.env),
  },
).runMain(`${chooseProgram(process.argv)}.cjs`);

/**
 * Returns the name of the program to run, and edits `argv` into the form that the program expects.
 */
function chooseProgram(argv: string[]): string {
  if (argv[2] === ownProgramFlag) return argv.splice(2, 2)[1] ?? "main";
  // Names such as etcd-v3.5.21 match too, because installers that keep several versions use them.
  if (/^etcd($|[-.])/.test(basename(process.argv0))) argv.splice(2, 0, "etcd");
  return "main";
}

function requireBuiltin(name: string): unknown {
  return createRequire(process.execPath)(name.startsWith("node:") ? name : `node:${name}`);
}
