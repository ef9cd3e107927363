// The tests that install the package and build its API reference. They need the npm registry.
import { suiteProject } from "../../tools/test/project.mjs";

export default [
  suiteProject("install", {
    include: ["test/install/*.test.mjs"],
    env: {},
    testTimeout: 15 * 60_000,
    hookTimeout: 15 * 60_000,
    // The API reference is written to dist/, which the other file packs.
    maxWorkers: 1,
    sequence: { groupOrder: 10 },
  }),
];
