// The tests that build and run what is in deploy/. They need Debian and root, and install their
// programs. See docs/internals/testing.md.
import { sourceProject, suiteProject } from "../../tools/test/project.mjs";

const backupPrograms = "test/deploy/backup-programs.test.mjs";

export default [
  suiteProject("deploy", {
    // An `exclude` here would override the one on the command line.
    include: ["test/deploy/**/*.test.mjs", `!${backupPrograms}`],
    globalSetup: ["test/support/shared-folder.mjs", "test/deploy/install-packages.mjs"],
    env: {},
    // The files mostly wait, but some limit how long an outage may last, so only two run at once.
    maxWorkers: 2,
    sequence: { groupOrder: 30 },
    testTimeout: 20 * 60_000,
    // The first run of a file compiles its programs.
    hookTimeout: 60 * 60_000,
  }),
  // The other projects run these tests with Debian's restic and sqlite3.
  sourceProject("deploy:backup-programs", {
    include: [backupPrograms, "src/operations/server-backup/**/*.test.ts"],
    globalSetup: ["tools/test/build.mjs", "test/deploy/install-backup-programs.mjs"],
    sequence: { groupOrder: 31 },
  }),
];
