// Installs and builds the external programs that the selected interop tests need. This happens
// before any test starts, because a compiler would delay the servers of the running tests.
import { join } from "node:path";
import { root, say } from "../../tools/support.mjs";
import { installedFromLock } from "../platforms/downloads.mjs";
import { ensureBinaries } from "./binaries.mjs";
import { ensurePackages } from "./packages.mjs";
import { buildPrograms } from "./programs/build.mjs";
import { installClients } from "./side-by-side/clients.mjs";
import { suitesOf } from "./test-files.mjs";

/** The suites that run the programs in programs/. */
const suitesWithPrograms = ["conformance", "grpc-client", "grpc-server", "matrix"];
/** Maps a suite to the directory with the lockfile of its npm packages. */
const lockfileFolders = { adapters: "adapters", "grpc-js": "grpc-js-programs" };

export function setup(project) {
  const selected = project.vitest.state.getPaths();
  const suites = suitesOf(
    project.config.include.filter((path) => selected.some((file) => file.endsWith(`/${path}`))),
  );
  if (suites.length === 0) return;
  attempt(() => ensurePackages(suites));
  attempt(() => ensureBinaries(suites));
  for (const folder of suites.flatMap((suite) => lockfileFolders[suite] ?? []))
    attempt(() => installedFromLock(join(root, "test/interop", folder)));
  if (suites.some((suite) => suitesWithPrograms.includes(suite))) attempt(buildPrograms);
  if (suites.includes("side-by-side")) attempt(installClients);
}

/** Logs a failure instead of throwing it, so that only the tests that need this step fail. */
function attempt(step) {
  try {
    step();
  } catch (error) {
    say(error.message);
  }
}
