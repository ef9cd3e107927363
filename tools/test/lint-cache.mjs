// Remembers when the linter last passed, so that `npm test` lints only the files that changed since.
// This is sound because each rule in biome.json looks at one file. tidy finds the import cycles.
import { mkdirSync, statSync, utimesSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";

const stamp = "node_modules/.cache/portal/linted";
const settings = /(?:^|\/)(?:biome\.json|package-lock\.json|\.gitignore|\.editorconfig)$/;
/** More paths might not fit on a command line. */
const maxPaths = 200;
/** File systems may record a change with a coarser clock than `Date.now()`. */
const clockMarginMs = 2_000;

/** Returns the paths to lint, which are `["."]` for everything. */
export function pathsToLint(repository) {
  const stat = (path) => statSync(join(repository.root, path), { throwIfNoEntry: false });
  const lintedAt = stat(stamp)?.mtimeMs ?? 0;
  // Unlike the modification time, the change time also reveals a renamed or restored file.
  const changed = repository.versionedFiles()?.filter((path) => stat(path)?.ctimeMs >= lintedAt);
  const isFew = changed?.length <= maxPaths && !changed.some((path) => settings.test(path));
  return isFew ? changed : ["."];
}

/** Records that all files passed as they were at `startedAt`, in milliseconds since the epoch. */
export function recordLint(repository, startedAt) {
  const file = join(repository.root, stamp);
  const time = new Date(startedAt - clockMarginMs);
  mkdirSync(dirname(file), { recursive: true });
  writeFileSync(file, "");
  utimesSync(file, time, time);
}
