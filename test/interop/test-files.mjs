// Lists the interop tests. The suffix of a file's name selects its Vitest project:
//
//     x.test.mjs                 interop                  runs in CI, beside other tests
//     x.alone.test.mjs           interop:alone            runs in CI, on an idle machine
//     x.release.test.mjs         interop-release          runs before a release, beside other tests
//     x.release.alone.test.mjs   interop-release:alone    runs before a release, on an idle machine
//
// A test is in this directory, or in a subdirectory if it has helpers of its own.
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { root } from "../../tools/support.mjs";

const folder = "test/interop";

/** Returns the path from the repository's root, the group and `isAlone` for every test file. */
export function listTestFiles() {
  const list = (path) => readdirSync(join(root, path), { withFileTypes: true });
  const subfolders = list(folder)
    .filter((entry) => entry.isDirectory())
    .map(({ name }) => `${folder}/${name}`);
  return [folder, ...subfolders]
    .flatMap((path) => list(path).map(({ name }) => `${path}/${name}`))
    .filter((path) => path.endsWith(".test.mjs"))
    .map((path) => ({
      path,
      group: path.includes(".release.") ? "release" : "ci",
      isAlone: path.includes(".alone."),
    }));
}

/**
 * Returns the suites that these test files belong to. A file belongs to the suite that its name
 * starts with, and to the suite that its subdirectory is named after.
 */
export function suitesOf(paths) {
  const names = paths.flatMap((path) => path.split(`${folder}/`).at(-1).split("/"));
  return [...new Set(names.map((name) => name.split(".")[0]))];
}
