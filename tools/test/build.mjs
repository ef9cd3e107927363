// A global setup that brings dist/ up to date before the tests run, and before each rerun in watch mode.
import { run } from "../support.mjs";

export default async function setup(project) {
  project.onTestsRerun(build);
  const { status } = await build();
  if (status !== 0) throw new Error("The build failed, so no test can run.");
}

/** The build runs in its own process, because it exits if the sources do not compile. */
function build() {
  return run(process.execPath, ["tools/build.mjs"]);
}
