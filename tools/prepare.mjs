// What npm, pnpm and yarn run after they have installed in a clone, also in their own clone of a git URL: the only chance
// to build a package that is installed so. Their packages are taken as they are; only `npm pack` (--pack) in a bare
// clone installs first.
import { buildIfStale, ensureBuilt } from "./build.mjs";
import { fail, hasBuildTools, requireNode, say } from "./support.mjs";

// npm passes --global on to the install in its clone. That installs no tools, and leaves a link to the clone, which is then removed.
const isGlobalFromGit =
  process.env.npm_config_global === "true" && "_PACOTE_NO_PREPARE_" in process.env;

if (!hasBuildTools()) {
  if (isGlobalFromGit) {
    fail(
      "npm cannot build a git URL for --global. Run `npm pack URL`, then `npm install --global` the file that it makes.",
    );
  }
  if (process.argv.includes("--pack")) ensureBuilt();
  else say("nothing is built, since the packages for development are not installed");
} else if (process.env.PORTAL_BUILD_FOLLOWS === undefined) {
  requireNode();
  buildIfStale();
}
