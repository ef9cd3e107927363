// The tests of platforms other than Node on Linux x64. Each file installs what it needs. See
// docs/platforms.md.
import { suiteProject } from "../../tools/test/project.mjs";

export default [
  suiteProject("platforms", {
    include: ["test/platforms/*.test.mjs"],
    globalSetup: "test/support/shared-folder.mjs",
    env: {},
    hookTimeout: 30 * 60_000,
    maxWorkers: 1,
    sequence: { groupOrder: 20 },
  }),
];
