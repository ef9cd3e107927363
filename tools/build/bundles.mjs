// What runs is bundled: finding, reading and linking 500 modules costs three times what running them does.
//
// Rolldown, because it splits CommonJS into chunks that are loaded when they are needed, and leaves classes and
// constants as they are written; esbuild does neither. Nothing is minified, so that stack traces can be read.

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { build } from "rolldown";
import { root } from "../support.mjs";
import { groupedBy } from "./chunk-groups.mjs";

const manifest = JSON.parse(readFileSync(join(root, "package.json"), "utf8"));

/** What programs import: "src/index", "src/micro/index" ... */
export const entries = Object.values(manifest.exports).flatMap(
  (target) => /^\.\/dist\/(.*)\.js$/.exec(target.default)?.[1] ?? [],
);

/** Bundled with the entries, so that a thread and the module that it runs have the same `worker`. */
export const threads = [
  "src/scheduler/worker/thread-entry",
  "src/store/storage/lsm/compaction/compaction-thread",
];
export const agentPrograms = [
  "src/scheduler/agent/guard-process",
  "src/scheduler/worker/run-cluster",
  "src/scheduler/worker/run-threads",
];

export const nativePackages = ["@node-rs/bcrypt", "@node-rs/crc32"];

/** An old Node would fail with the name of some function that it lacks. `globalThis`: a chunk may have a `process` of its own. */
const nodeCheck = `{
	const [major, minor] = (globalThis.process?.versions?.node ?? "99").split(".");
	if (major < 20 || (major === "20" && minor < 19)) throw new Error("Portal needs Node 20.19 or newer; this is " + globalThis.process.versions.node);
}`;

/** The entries as ES modules, in the place of what tsc has made of them. They share chunks, and so their classes. */
export function bundleLibrary() {
  const starts = {
    client: "src/index.ts",
    worker: "src/scheduler/worker/index.ts",
    guard: "src/scheduler/agent/guard-process.ts",
  };
  return bundle(
    { input: inputsOf([...entries, ...threads, ...agentPrograms]), external: isInstalledWithUs },
    {
      format: "esm",
      entryFileNames: "[name].js",
      chunkFileNames: "esm/[name].js",
      codeSplitting: groupedBy(starts),
      // Imports run first, so it is in every chunk: one of its own would cost each start a file.
      intro: nodeCheck,
    },
  );
}

/** For what can not `require` an ES module: Jest, and Node 21 to 22.11. */
export function bundleLibraryAsCommonJs() {
  return bundle(
    { input: inputsOf(entries), external: isInstalledWithUs },
    {
      ...commonJs,
      exports: "named",
      entryFileNames: "[name].cjs",
      chunkFileNames: "cjs/[name].cjs",
      intro: (chunk) => (chunk.isEntry ? nodeCheck : ""),
    },
  );
}

/** The command, with every package in it that has no native code. CommonJS: Node's other loader takes 10 ms to start. */
export function bundleProgram(options = {}) {
  const starts = { main: "src/main.ts", cli: "src/cli/cli.ts", client: "src/client/client.ts" };
  const names = "program/[name].cjs";
  return bundle(
    { input: { main: "src/main.ts" }, external: nativePackages, ...options },
    { ...commonJs, entryFileNames: names, chunkFileNames: names, codeSplitting: groupedBy(starts) },
  );
}

/** One source and all that it imports, as one chunk. */
export async function bundleAlone(input, output = commonJs, plugins = []) {
  const [chunk] = await bundle({ input, plugins }, { ...output, codeSplitting: false });
  return chunk;
}

const commonJs = { format: "cjs", dynamicImportInCjs: false, strict: true };

/** Resolves to chunks, `{ fileName, code, moduleIds }`, with names from dist/ on. Writes nothing. */
async function bundle(options, output) {
  const built = await build({
    cwd: root,
    platform: "node",
    transform: { target: "node20.19" },
    preserveEntrySignatures: "allow-extension",
    onLog: (level, log, handle) => handle(log.code === "UNRESOLVED_IMPORT" ? "error" : level, log),
    ...options,
    write: false,
    output: { comments: false, minifyInternalExports: false, ...output },
  });
  return built.output;
}

/**
 * `dependencies` are the packages that have native code, or that the entries share with their users' programs. What
 * only the command, Transfer, the dashboard or --auto-tls need is among the `devDependencies`, and so bundled. That
 * keeps fastify, which is well kept and quick, and spares who embeds a client its 50 packages. (package.json holds
 * its light-my-request at the last version that takes Node 20.)
 */
function isInstalledWithUs(name) {
  // Six small files that every client needs.
  if (name === "@bufbuild/protobuf/wire") return false;
  // Not every Node and bundler imports JSON.
  if (name.endsWith(".json")) return false;
  return Object.keys(manifest.dependencies).some((one) => `${name}/`.startsWith(`${one}/`));
}

function inputsOf(names) {
  return Object.fromEntries(names.map((name) => [name, `${name}.ts`]));
}
