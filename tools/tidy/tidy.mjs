// Checks every source file against the rules in rules.mjs and prints one line per problem.
//
//     node tools/tidy/tidy.mjs [PREFIX ...]      Checks only the files whose path has such a prefix.

import { existsSync, readdirSync, readFileSync } from "node:fs";
import { join, relative } from "node:path";
import { withSlashes } from "../platform.mjs";
import { root } from "../support.mjs";
import { checkKind, isTestFile } from "../test/kinds.mjs";
import { checkCycles } from "./cycles.mjs";
import { checkFile } from "./rules.mjs";

const topFolders = [
  "src",
  "sim",
  "test",
  "bench",
  "examples",
  "tools",
  "bin",
  "proto",
  ".ci",
  "deploy",
];
const skippedFolders = new Set([
  "node_modules",
  "dist",
  ".cache",
  "generated",
  "testdata",
  "target",
]);
const checkedNames = /\.(?:ts|tsx|mts|mjs|js|md|json|proto|go|sh|ya?ml)$|^[^.]+$/;

const wanted = process.argv.slice(2).map(withSlashes);
const exceptions = JSON.parse(readFileSync(join(root, "tools/tidy/exceptions.json"), "utf8"));
const files = listFiles().filter(
  (path) => wanted.length === 0 || wanted.some((prefix) => path.startsWith(prefix)),
);
const problems = files.flatMap((path) => checkFile(path, read(path), exceptions[path]));
problems.push(...files.filter(isTestFile).flatMap((path) => checkKind(path, read)));
const sources = files.filter((path) => /\.(?:tsx?|m?js)$/.test(path));
problems.push(...checkCycles(new Map(sources.map((path) => [path, read(path)]))));
for (const path of Object.keys(exceptions)) {
  if (!existsSync(join(root, path))) {
    problems.push({
      path,
      line: 1,
      message: "no longer exists; remove its entry from tools/tidy/exceptions.json",
    });
  }
}
for (const { path, line, message } of problems) console.error(`${path}:${line}: ${message}`);
if (problems.length > 0) {
  console.error(`tidy: ${problems.length} problem${problems.length === 1 ? "" : "s"}`);
  process.exit(1);
}
console.log(`tidy: ${files.length} files checked, no problems`);

function read(path) {
  return existsSync(join(root, path)) ? readFileSync(join(root, path), "utf8") : undefined;
}

function listFiles() {
  const found = [];
  const walk = (folder) => {
    if (!existsSync(folder)) return;
    for (const entry of readdirSync(folder, { withFileTypes: true })) {
      const path = join(folder, entry.name);
      if (entry.isDirectory()) {
        if (!skippedFolders.has(entry.name)) walk(path);
      } else if (checkedNames.test(entry.name)) {
        found.push(withSlashes(relative(root, path)));
      }
    }
  };
  for (const folder of topFolders) walk(join(root, folder));
  for (const entry of readdirSync(root, { withFileTypes: true })) {
    if (entry.isFile() && /\.(?:md|ts)$/.test(entry.name)) found.push(entry.name);
  }
  return found.sort();
}
