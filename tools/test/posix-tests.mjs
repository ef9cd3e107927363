// Lists the test files that cannot run on Windows, with the reason. The runner omits them there and
// prints the reasons. A single test in a portable file uses `needsPosix` (src/io/testing) instead.
import { kindOf } from "./kinds.mjs";

/** The process tests that use neither a shell nor signals. */
const portableProcessTests = ["tools/docs/"];

/** Returns why a test file needs POSIX, or undefined if it does not. */
export function posixReason(path) {
  if (kindOf(path) === "process" && !portableProcessTests.some((start) => path.startsWith(start)))
    return "they start programs through /bin/sh and control them with signals";
  return undefined;
}

/** Splits test files into those that run on Windows, and one line about each group of the others. */
export function withoutPosixTests(files) {
  const counts = new Map();
  for (const reason of files.map(posixReason).filter(Boolean))
    counts.set(reason, (counts.get(reason) ?? 0) + 1);
  return {
    files: files.filter((file) => posixReason(file) === undefined),
    notes: [...counts].map(([why, count]) => `${count} test files are skipped on Windows: ${why}`),
  };
}
