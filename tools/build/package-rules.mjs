// Selects the files of dist/src that the npm package contains: the entry files of the bundles, and
// the declarations that they lead to. The other modules there serve tests and benchmarks.
//
// Patterns in the `files` of package.json cannot do this. npm 12 expands a pattern into one rule for
// each match, and then tests every file against every rule, which takes many minutes. So `files`
// names the whole of dist/src, and each directory lists its own packaged entries in an .npmignore.
// Yarn 1 lets `files` override these lists, so its install from a Git URL also has the unused files.
//
// npm tries the entries of `files` in order. Listing the largest directories first saves a third of
// the time that packing takes.
import { readFileSync } from "node:fs";
import { join, posix } from "node:path";

/** Returns the path and text of each .npmignore. All paths are relative to `dist`. */
export function packageRules(dist, entryFiles) {
  const paths = new Set(entryFiles);
  const rules = new Map();
  // The loop also visits the declarations and directories that it adds.
  for (const path of paths) {
    for (const imported of importedDeclarations(dist, path)) paths.add(imported);
    const { dir, base } = posix.parse(path);
    if (dir !== "src") paths.add(dir);
    const file = `${dir}/.npmignore`;
    rules.set(file, `${rules.get(file) ?? "/*\n"}!/${base}\n`);
  }
  return rules;
}

function importedDeclarations(dist, path) {
  if (!/\.d\.c?ts$/.test(path)) return [];
  const text = readFileSync(join(dist, path), "utf8");
  return [...text.matchAll(/(?:from |import[ (])"(\.\.?\/[^"]+)\.[jt]s"/g)].map(([, name]) =>
    posix.join(path, "..", `${name}.d.ts`),
  );
}
