// Entry point of the CLI in a clone or an installed package. It is built to
// dist/program/launch.cjs, next to the chunks.

import { readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { join } from "node:path";
import { ChunkLoader } from "./chunk-loader.ts";
import { CodeCache } from "./code-cache.ts";
import { resetHeapFlags } from "./reset-heap-flags.ts";

const folder = import.meta.dirname;
const requireModule = createRequire(import.meta.filename);

resetHeapFlags(requireModule);
new ChunkLoader(
  { folder },
  {
    readChunk: (name) => readFileSync(join(folder, name)),
    require: requireModule,
    cache: CodeCache.open(process.env, folder),
  },
).runMain("main.cjs");
