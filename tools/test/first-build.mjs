// A global setup for tests that import the sources. They need a build only for the generated codecs
// and for the bundles of threads, so an earlier build will do, and a type error does not stop them.
import { changedSinceBuild } from "../build.mjs";
import { say } from "../support.mjs";
import { buildOrExit } from "./build.mjs";

export default async function setup() {
  const changed = changedSinceBuild();
  if (changed === undefined) await buildOrExit();
  else if (changed.length > 0)
    say("threads run the code of the last build. If you have changed theirs, run npm run build.");
}
