// Compares the outcomes of a release's tests with the list of expected failures.

/** @typedef {import("./outcome-reporter.mjs").Outcome} Outcome */

/**
 * @typedef {object} ExpectedFailure
 * @property {string[]} releases
 * @property {string} reason One of `reasons`.
 * @property {string} why
 * @property {Record<string, string[]>} tests Maps a file to parts of titles. "*" matches any title.
 * @property {number} [count] How many failures each title matches, so that a family cannot grow.
 * @property {boolean} [sometimes] The failure depends on timing, so the tests may also pass.
 * @property {boolean} [hangs] The tests would wait for their timeout, so they are skipped.
 */

export const reasons = ["internals", "wrong result", "contradiction"];

/**
 * Sorts the failures into expected and unexpected ones, and finds the stale titles of the list. A
 * title is stale if its file is not among `files`, or if its file ran and no such test failed. It is
 * also stale if the number of failures differs from its `count`.
 * @param {Outcome[]} outcomes
 * @param {ExpectedFailure[]} entries The entries for this release.
 * @param {string[]} files All of the release's selected files, including those that did not run.
 * @returns {{ expected: (Outcome & { reason: string })[], unexpected: Outcome[], stale: string[] }}
 */
export function judge(outcomes, entries, files) {
  const patterns = entries.flatMap(({ tests, ...entry }) =>
    Object.entries(tests).flatMap(([file, titles]) =>
      titles.map((title) => ({ ...entry, file, title })),
    ),
  );
  const failures = outcomes
    .filter(({ state }) => state === "failed")
    .map((failure) => ({
      ...failure,
      reason: patterns.find((it) => matches(it, failure))?.reason,
    }));
  const isStale = (pattern) => {
    if (!outcomes.some(({ file }) => file === pattern.file)) return !files.includes(pattern.file);
    const matching = outcomes.filter((outcome) => matches(pattern, outcome));
    const count = matching.filter(({ state }) => state === "failed").length;
    if (count > (pattern.count ?? count)) return true;
    const mayPass = pattern.sometimes || matching.some(({ state }) => state === "skipped");
    return !mayPass && count < (pattern.count ?? 1);
  };
  return {
    expected: failures.filter(({ reason }) => reason !== undefined),
    unexpected: failures.filter(({ reason }) => reason === undefined),
    stale: patterns.filter(isStale).map(({ file, title }) => `${file} > ${title}`),
  };
}

/**
 * Returns a pattern for Vitest that matches the `wanted` titles, except those of tests that hang.
 * @param {ExpectedFailure[]} entries
 * @param {string} wanted A regular expression.
 */
export function titlePattern(entries, wanted = "") {
  const titles = entries
    .filter(({ hangs }) => hangs)
    .flatMap(({ tests }) => Object.values(tests).flat());
  // Vitest matches titles whose parts are joined by spaces.
  const escaped = titles.map((title) => title.replaceAll(" > ", " ").replace(/\W/g, "\\$&"));
  return `^${escaped.map((title) => `(?!.*${title})`).join("")}.*(?:${wanted})`;
}

/**
 * @param {{ file: string, title: string }} pattern
 * @param {Outcome} outcome
 */
function matches({ file, title }, outcome) {
  return file === outcome.file && (title === "*" || outcome.title.includes(title));
}
