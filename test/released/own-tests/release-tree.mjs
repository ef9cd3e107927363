// Lays out a directory in which the tests of a release run against the current code.
//
// The tests, their fixtures, the manual and the examples come from the release's commit. Every module
// of its product is overwritten with one that re-exports the current code, and the rest of the root
// links to this checkout. No code of the released product remains, so no test can pass on it.
//
// Exports are matched by name, so that modules can move, merge and split. A name that no longer
// exists is undefined, which fails only the tests that use it.
import { execFileSync } from "node:child_process";
import { existsSync, mkdirSync, readdirSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { basename, dirname, join, relative } from "node:path";
import { root } from "../../../tools/support.mjs";
import { Repository } from "../../../tools/test/repository.mjs";

const releasedPaths = ["src", "test", "docs", "examples", "README*", ":!test/released"];
const currentPaths = "bin deploy dist node_modules package.json proto sim tools".split(" ");
const generatedFolder = "src/wire/generated";

/**
 * Extracts a commit's sources and tests into a new directory.
 * @param {string} commit
 * @param {string} tree
 */
export function extractRelease(commit, tree) {
  mkdirSync(tree);
  const archive = join(tree, "sources.tar");
  execFileSync("git", ["archive", "-o", archive, commit, ...releasedPaths], { cwd: root });
  execFileSync("tar", ["-xf", archive], { cwd: tree });
  rmSync(archive);
}

/**
 * Replaces the product in `tree` with that of `checkout`, which must be built.
 * @param {string} tree
 * @param {string} checkout
 */
export function replaceProduct(tree, checkout) {
  const released = new Repository(tree);
  const modulesByName = indexExports(new Repository(checkout));
  const generated = readdirSync(join(checkout, generatedFolder), { recursive: true });
  const paths = [...released.files, ...generated.map((name) => `${generatedFolder}/${name}`)];
  for (const path of paths.filter(isModule)) {
    const folder = dirname(join(tree, path));
    const from = (module) => `from ${JSON.stringify(relative(folder, join(checkout, module)))};`;
    const names = declaredExports(released.read(path));
    const lines = names
      .filter((name) => modulesByName.has(name))
      .map((name) => `export { ${name} } ${from(closest(path, modulesByName.get(name)))}`);
    // Helpers connect internal classes, so the current ones fit better, unless they lack an export.
    if (path.includes("/testing/") && lines.length < names.length) continue;
    if (existsSync(join(checkout, path))) lines.push(`export * ${from(path)}`);
    mkdirSync(folder, { recursive: true });
    writeFileSync(join(tree, path), lines.join("\n"));
  }
  for (const path of currentPaths) symlinkSync(join(checkout, path), join(tree, path));
}

/**
 * Returns the values that a module declares and exports. Types and re-exports are omitted.
 * @param {string} text
 * @returns {string[]}
 */
export function declaredExports(text) {
  const declaration = /^export (?:async |abstract )?(?:function\*?|class|const|let) ([\w$]+)/gm;
  return [...new Set([...text.matchAll(declaration)].map(([, name]) => name))];
}

/** @param {string} path */
function isModule(path) {
  return /^src\/.*(?<!\.test)\.tsx?$/.test(path);
}

/**
 * @param {Repository} repository
 * @returns {Map<string, string[]>} The modules that declare each name.
 */
function indexExports(repository) {
  const modulesByName = new Map();
  for (const path of repository.files.filter(isModule)) {
    for (const name of declaredExports(repository.read(path)))
      modulesByName.set(name, [...(modulesByName.get(name) ?? []), path]);
  }
  return modulesByName;
}

/**
 * Returns the candidate that shares the most parts with `path`. The file name decides a tie.
 * @param {string} path
 * @param {string[]} candidates
 */
function closest(path, candidates) {
  if (candidates.includes(path)) return path;
  const parts = path.split("/");
  const score = (other) =>
    other.split("/").filter((part) => parts.includes(part)).length +
    (basename(other) === basename(path) ? 0.5 : 0);
  return candidates.toSorted((a, b) => score(b) - score(a))[0];
}
