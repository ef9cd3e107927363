// Orders test files with the long ones first, so that none runs alone at the end. Files that share
// a process are adjacent, because Vitest reuses a process only if the next file can use it.

import { relative } from "node:path";
import { BaseSequencer } from "vitest/node";
import { withSlashes } from "../platform.mjs";
import { root } from "../support.mjs";

/**
 * The long tests are listed by hand, because a fresh clone has no timings. The order alternates
 * tests that mostly wait with CPU-bound ones.
 */
export const longTests = [
  "test/cluster/disasters.",
  "test/cluster/kill.",
  "test/security/attacks.",
  "test/scheduler/",
  "test/cluster/failpoints.",
  "sim/",
  "test/dashboard/",
  "test/operate.",
  "test/cluster/",
];

export class LongestFirst extends BaseSequencer {
  async sort(files) {
    return (await super.sort(files)).sort((a, b) => rankOf(a) - rankOf(b));
  }
}

function rankOf({ moduleId, project }) {
  const rank = longTests.findIndex((start) =>
    withSlashes(relative(root, moduleId)).startsWith(start),
  );
  const offset = project.config.isolate ? 0 : longTests.length + 1;
  return offset + (rank >= 0 ? rank : longTests.length);
}
