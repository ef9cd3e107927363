// A global setup that brings dist/ up to date before the tests run, and before each rerun in watch mode.
import { run } from "../support.mjs";

export default async function setup(project) {
  project.onTestsRerun(build);
  await buildOrExit();
}

export async function buildOrExit() {
  const { status } = await build();
  // After an exception, Vitest would bury the compiler's errors under the list of all test files.
  if (status !== 0) process.exit(status);
}

/** The build runs in its own process, because it exits if the sources do not compile. */
function build() {
  return run(process.execPath, ["tools/build.mjs"]);
}
