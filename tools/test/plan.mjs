// Turns the runner's arguments into a plan: the test files, their length and the source checks.
//
// `npm test` and `--rest` together always cover `--all`, because the selection for `--rest` does
// not depend on git.
import { readFileSync } from "node:fs";
import { posix } from "node:path";
import { withSlashes } from "../platform.mjs";
import { isTestFile, kindOf } from "./kinds.mjs";
import { testsNamedAfter, testsOf, testsReaching } from "./reach.mjs";

export const usage = `npm test -- [PATH...] [options] [Vitest options]

  PATH          run the tests of this source file, or the test files whose path contains this text
  --watch       after each save, run PATH or else the saved files' tests (npm run test:watch)
  --affected    run all pure tests, and every other test that your changes can affect
  --all         run every test (npm run test:all)
  --rest        run the tests that a plain npm test omits or shortens
  --long        run the variable-length tests at their longest (npm run test:long)
  --length=L    set the length to short, full or long
  --since=REF   like --affected, for the changes since this commit
  --list        print the selected files without running them`;

/**
 * The libraries that neither the store nor the scheduler imports, with their tests. They rarely
 * change, so a plain `npm test` runs only their smoke tests unless one of these files has changed.
 */
const libraries = [
  /^(?:src|test)\/micro\/|^test\/contracts\/(?:service|transport)\b/,
  /^src\/groupcache\//,
  /^src\/rpc\/grpc-js\//,
];

/** The pure tests that a plain `npm test` runs only if a file in their directory has changed. */
export const slowTests = readFileSync(new URL("slow-tests.txt", import.meta.url), "utf8")
  .split(/\r?\n/)
  .filter((line) => line !== "" && !line.startsWith("#"));

/** The tests that always run, in addition to the pure tests outside `libraries` and `slowTests`. */
export const smokeTests = [
  "src/store/server/member-auth.",
  "src/store/server/native/native-client.",
  "src/scheduler/transfer/rest/routes.member.",
  "src/dashboard/server/key-routes.",
  "src/micro/service/service.test.",
  "src/groupcache/consistency.",
  "src/rpc/grpc-js/parity.",
  "test/cluster/kill.", // A member in its own process.
  "test/start.", // `npm start`, with a worker and the dashboard.
  "tools/docs/", // The generated reference pages.
];

const lengths = ["short", "full", "long"];
const sourceChecks = ["tidy", "lint", "pageTypes"];

export class UsageError extends Error {}

/**
 * Returns `{ title, files, length, checks, vitestOptions, isListing, isWatching }`. Throws a `UsageError` for
 * invalid arguments.
 */
export function makePlan(words, repository) {
  const { options, paths, vitestOptions } = parseWords(words);
  const tests = repository.files.filter(isTestFile);
  const plan =
    paths.length > 0 ? named(paths, tests, repository) : suite(options, tests, repository);
  const length = options.length ?? (options.long ? "long" : plan.length);
  if (!lengths.includes(length)) {
    throw new UsageError(`--length is "${length}", and must be one of ${lengths.join(", ")}.`);
  }
  const title = `${plan.files.length} of ${tests.length} test files: ${plan.title}`;
  return {
    ...plan,
    title,
    length,
    vitestOptions,
    isListing: options.list,
    isWatching: options.watch,
  };
}

/** Splits the arguments into `{ options, paths, vitestOptions }`. */
export function parseWords(words) {
  const parsed = { options: {}, paths: [], vitestOptions: [] };
  let mayBeValue = false;
  for (const word of words) {
    const [, flag, name, value] =
      /^--(?:(all|rest|long|list|watch|affected)|(length|since)=(.*))$/.exec(word) ?? [];
    const isOwn = (flag ?? name) !== undefined;
    if (isOwn) parsed.options[flag ?? name] = value ?? true;
    else if (word.startsWith("-") || mayBeValue) parsed.vitestOptions.push(word);
    else parsed.paths.push(word);
    mayBeValue = !isOwn && /^-[^=]+$/.test(word);
  }
  return parsed;
}

function named(paths, tests, repository) {
  const parts = paths.map((path) =>
    withSlashes(path)
      .replace(`${withSlashes(repository.root)}/`, "")
      .replace(/^\.\//, ""),
  );
  const isSource = (part) => repository.files.includes(part) && !isTestFile(part);
  const files = parts.flatMap((part) => {
    const found = isSource(part)
      ? testsOf(part, tests, repository)
      : tests.filter((test) => test.includes(part));
    if (found.length > 0) return found;
    if (isSource(part)) throw new UsageError(`no test depends on ${part}.`);
    throw new UsageError(`no test file has "${part}" in its path; --all --list shows them.`);
  });
  const length = parts.every(isSource) ? "short" : "full";
  return { title: "selected by path", files: [...new Set(files)], length, checks: [] };
}

function suite(options, tests, repository) {
  const hasLength = (test) => /^import .*\/length\.ts";$/m.test(repository.read(test));
  if (options.long)
    return { title: "the variable-length tests", files: tests.filter(hasLength), checks: [] };
  if (options.rest) {
    const files = tests.filter((test) => !runsAlways(test) || hasLength(test));
    const title = "those that npm test omits or shortens";
    return { title, files, length: "full", checks: ["testTypes"] };
  }
  if (options.all) {
    return { title: "all", files: tests, length: "full", checks: [...sourceChecks, "testTypes"] };
  }
  return quickSuite(options, tests, repository);
}

function quickSuite({ since, affected }, tests, repository) {
  const changed = repository.changedFiles(since);
  if (changed === undefined && since !== undefined) {
    throw new UsageError(`git does not know the commit "${since}" here.`);
  }
  const others = tests.filter((test) => !runsAlways(test));
  const select = affected || since !== undefined ? affectedTests : adjacentTests;
  const reaching = select(changed ?? [], others, repository);
  const more =
    changed === undefined
      ? "changes cannot be detected without git"
      : `${reaching.length} more for ${changed.length} changed files`;
  const mayBreakTypes = changed?.some((path) => /\.m?ts$/.test(path));
  return {
    title: `the quick set; ${more} (for more: npm test -- --affected)`,
    files: [...tests.filter(runsAlways), ...reaching],
    length: "short",
    checks: mayBreakTypes ? [...sourceChecks, "testTypes"] : sourceChecks,
  };
}

/** Returns all pure tests, and the other tests that a change can affect. */
function affectedTests(changed, tests, repository) {
  const reaching = testsReaching(changed, tests, repository);
  return tests.filter((test) => kindOf(test) === "pure" || reaching.includes(test));
}

/**
 * Returns the tests that are named after a changed file, and the pure tests of its directory and its
 * library.
 */
function adjacentTests(changed, tests) {
  const namesakes = changed.flatMap((path) => testsNamedAfter(path, tests));
  const edited = libraries.filter((library) => changed.some((path) => library.test(path)));
  const directories = new Set(changed.map((path) => posix.dirname(path)));
  const isOfEdited = (test) =>
    directories.has(posix.dirname(test)) || edited.some((library) => library.test(test));
  return tests.filter(
    (test) => namesakes.includes(test) || (kindOf(test) === "pure" && isOfEdited(test)),
  );
}

function runsAlways(test) {
  if (smokeTests.some((start) => test.startsWith(start))) return true;
  const isLibrary = libraries.some((library) => library.test(test));
  return kindOf(test) === "pure" && !isLibrary && !slowTests.includes(test);
}
