// Writes the bundles and their small entry files to dist/, after tsc has run. The rest of dist/src
// keeps one module per source file for tests and benchmarks, and the package includes only the type
// declarations that its entry points need.
import { mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import { root } from "../support.mjs";
import { packageBill } from "./bill-of-materials.mjs";
import {
  bundleAlone,
  bundleLibrary,
  bundleLibraryAsCommonJs,
  bundleProgram,
  bundleThread,
  compactionThread,
  entries,
  libraryOptions,
  provideRequire,
  threadPackages,
} from "./bundles.mjs";
import { bundledPackages, licensesOf } from "./licenses.mjs";
import { packageRules } from "./package-rules.mjs";

const dist = join(root, "dist");

const library = await libraryOptions();
const chunks = (
  await Promise.all([bundleLibrary(library), bundleLibraryAsCommonJs(library), bundleProgram()])
).flat();
const packages = bundledPackages([
  ...chunks.flatMap((chunk) => chunk.moduleIds),
  ...threadPackages,
]);
const files = new Map([
  ...chunks.map(({ fileName, code }) => [fileName, code]),
  ...entries.map((entry) => [`${entry}.d.cts`, typesForCommonJs(entry)]),
  // With the library's shared chunks, this thread would load the whole client into its heap.
  [`${compactionThread}.js`, await bundleThread(compactionThread)],
  ["program/launch.cjs", (await bundleAlone("src/launch/from-package.ts")).code],
  // The command writes its code cache beside its chunks.
  ["program/.npmignore", "/*\n!/*.cjs\n"],
  [provideRequire, readFileSync(join(root, "tools/build/provide-require.mjs"))],
  ["src/main.js", 'import "../program/launch.cjs";\n'],
  ["THIRD-PARTY-LICENSES", licensesOf(packages)],
  ["sbom.cdx.json", packageBill(packages)],
]);
for (const [name, text] of files) {
  mkdirSync(dirname(join(dist, name)), { recursive: true });
  writeFileSync(join(dist, name), text);
}
const entryFiles = [...files.keys()].filter((name) => name.startsWith("src/"));
for (const [name, text] of packageRules(dist, entryFiles)) writeFileSync(join(dist, name), text);
for (const folder of ["esm", "cjs", "program"]) {
  for (const name of readdirSync(join(dist, folder))) {
    if (/js$/.test(name) && !files.has(`${folder}/${name}`)) rmSync(join(dist, folder, name));
  }
}

/**
 * Returns CommonJS declarations that re-export the ES module's. A copy would not work, because
 * TypeScript treats copies of a class with private fields as different types.
 */
function typesForCommonJs(entry) {
  const why = "// @ts-ignore: with `module: node16`, CommonJS may not name an ES module";
  return `${why}\nexport * from "./${basename(entry)}.js";\n`;
}
